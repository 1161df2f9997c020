//! Generates `docs/reference/reasons.md` from the uses of `reason!`, and validates the advice tables against it. Advice
//! is a hint that the CLI or the REST API appends to an error with a given code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

use crate::AdviceTable;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

const INTRODUCTION: &str = "# Reasons

Generated from the code by `make reference`. These are the values of an error's `reason`, and of `code` in diagnostics, findings and \
cluster problems. [The API](../calling.md#reasons-and-diagnostics) explains where they appear. A parameter may be absent.

| code | parameters |
| --- | --- |
";

/// The text of each source file under a directory, without tests and comment lines.
fn sources(directory: &str, extension: &str) -> Vec<String> {
    let (mut paths, mut texts): (Vec<PathBuf>, _) = (vec![Path::new(ROOT).join(directory)], Vec::new());
    while let Some(path) = paths.pop() {
        if path.file_stem().is_some_and(|stem| stem == "tests" || stem == "reference") {
            continue;
        }
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == extension) {
            let text = fs::read_to_string(path).unwrap();
            let non_test_lines = text.lines().take_while(|line| *line != "mod tests {");
            texts.push(non_test_lines.filter(|line| !line.trim_start().starts_with("//")).collect());
        }
    }
    texts
}

/// The parameter names of every code.
fn codes() -> BTreeMap<String, BTreeSet<String>> {
    let code_pattern = Regex::new(r#"reason!\( *"([a-z0-9_]+)"|\.with_code\( *"([a-z0-9_]+)""#).unwrap();
    let mut codes = BTreeMap::<String, BTreeSet<String>>::new();
    for text in ["common", "core/src", "router"].into_iter().flat_map(|directory| sources(directory, "rs")) {
        for captures in code_pattern.captures_iter(&text) {
            let params = codes.entry(captures.extract::<1>().1[0].into()).or_default();
            params.extend(captures.get(2).map(|_| "field".into()));
            let (rest, mut depth) = (&text[captures.get(0).unwrap().end()..], 0);
            for (offset, character) in rest.char_indices() {
                match character {
                    '(' => depth += 1,
                    ')' if depth == 0 => break,
                    ')' => depth -= 1,
                    ',' if depth == 0 => {
                        params.extend(rest[offset + 1..].trim_start().split([' ', ',', ')']).next().map(String::from))
                    }
                    _ => {}
                }
            }
            params.remove("");
        }
    }
    codes
}

#[test]
fn reference_is_current() {
    let row = |(code, params): (String, BTreeSet<String>)| {
        format!("| `{code}` | {} |\n", params.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", "))
    };
    let page = INTRODUCTION.to_owned() + &codes().into_iter().map(row).collect::<String>();
    expect_test::expect_file![format!("{ROOT}/docs/reference/reasons.md")].assert_eq(&page);
}

#[test]
fn advice_uses_only_codes_and_parameters_that_exist() {
    let codes = codes();
    for path in ["cli/commands/src/advice.tsv", "router/api/src/rest/advice.tsv"] {
        let table = AdviceTable(fs::read_to_string(format!("{ROOT}/{path}")).unwrap().leak());
        for (code, template) in table.rows() {
            let params = codes.get(code).unwrap_or_else(|| panic!("{path}: no such code: {code}"));
            for name in template.split(['{', '}']).skip(1).step_by(2) {
                assert!(params.contains(name), "{path}: {code} has no parameter {name}");
            }
        }
    }
}

/// The web console's type checker allows only the codes in `reasons.d.ts`, so validating that file is enough.
#[test]
fn the_console_uses_only_codes_that_exist() {
    let (codes, types) = (codes(), fs::read_to_string(format!("{ROOT}/tests/console/types/reasons.d.ts")).unwrap());
    let used: Vec<&str> = types.split('\'').skip(1).step_by(2).collect();
    assert!(used.contains(&"list_may_be_incomplete"));
    assert_eq!(used.into_iter().filter(|code| !codes.contains_key(*code)).collect::<Vec<_>>(), [""; 0]);
}
