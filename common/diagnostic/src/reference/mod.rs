//! Generates `docs/reference/reasons.md` from the declarations of the codes, and validates the front ends against them.
//! Advice is a hint that the CLI or the REST API appends to an error with a given code.

mod scan;

use std::fs;
use std::path::{Path, PathBuf};

use self::scan::{Entries, Entry};
use crate::AdviceTable;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

const INTRODUCTION: &str = "# Reasons

Generated from the code by `make reference`. These are the values of an error's `reason`, and of `code` in diagnostics, findings and \
cluster problems. [The API](api.md#reasons-and-diagnostics) explains where they appear. A parameter may be absent, \
and any error about a file may have `file`.

| code | parameters | description |
| --- | --- | --- |
";

/// The Rust files under a directory, without tests and generators of reference pages.
fn source_files(directory: &str) -> Vec<PathBuf> {
    let mut pending = vec![Path::new(ROOT).join(directory)];
    let mut files = Vec::new();
    while let Some(path) = pending.pop() {
        if path.file_stem().is_some_and(|stem| stem == "tests" || stem == "reference") {
            continue;
        }
        if path.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// Every code that the product declares.
fn codes() -> Entries {
    let mut entries = Entries::new();
    for path in ["common", "core/src", "router"].into_iter().flat_map(source_files) {
        if let Err(sentence) = scan::add_file(&mut entries, &fs::read_to_string(&path).unwrap()) {
            panic!("{}: no code follows this comment: {sentence}", path.display());
        }
    }
    entries
}

fn row((code, entry): (String, Entry)) -> String {
    let params: Vec<String> = entry.params.iter().map(|name| format!("`{name}`")).collect();
    format!("| `{code}` | {} | {} |\n", params.join(", "), entry.sentences.join(" "))
}

#[test]
fn reference_is_current() {
    let page = INTRODUCTION.to_owned() + &codes().into_iter().map(row).collect::<String>();
    expect_test::expect_file![format!("{ROOT}/docs/reference/reasons.md")].assert_eq(&page);
}

#[test]
fn every_code_is_described_by_exactly_one_sentence() {
    let is_sentence = |text: &str| text.ends_with('.') && !text.contains(". ") && !text.contains('|');
    let mut codes = codes();
    codes.retain(|_, entry| !matches!(&entry.sentences[..], [text] if is_sentence(text)));
    assert!(codes.is_empty(), "each code needs one `Reference:` comment, with one sentence, above one use: {codes:#?}");
}

#[test]
fn advice_uses_only_codes_and_parameters_that_exist() {
    let codes = codes();
    for path in ["cli/commands/src/advice.tsv", "router/api/src/rest/advice.tsv"] {
        let table = AdviceTable(fs::read_to_string(format!("{ROOT}/{path}")).unwrap().leak());
        for (code, template) in table.rows() {
            let entry = codes.get(code).unwrap_or_else(|| panic!("{path}: no such code: {code}"));
            for name in template.split(['{', '}']).skip(1).step_by(2) {
                assert!(entry.params.contains(name), "{path}: {code} has no parameter {name}");
            }
        }
    }
}

/// The web console's type checker allows only the codes in `reasons.d.ts`, so validating that file is enough.
#[test]
fn the_console_uses_only_codes_that_exist() {
    let codes = codes();
    let types = fs::read_to_string(format!("{ROOT}/tests/console/types/reasons.d.ts")).unwrap();
    let used: Vec<&str> = types.split('\'').skip(1).step_by(2).collect();
    assert!(used.contains(&"list_may_be_incomplete"));
    assert_eq!(used.into_iter().filter(|code| !codes.contains_key(*code)).collect::<Vec<_>>(), [""; 0]);
}
