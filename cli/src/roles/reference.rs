//! Generates `docs/reference/settings.md`: keys and defaults from the code, descriptions from the example files in
//! `deploy/`.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::Serialize;
use serde_json::Value;

use super::{meta, node, router};
use crate::args::grammar;

const INTRODUCTION: &str = "# Settings

Generated from the code and the example files in `deploy/` by `make reference`.

Set a key in the TOML file that `--config` names, or as an environment variable: `DNC_` and the key in uppercase, with `__` for the dot \
(`tls.cert` is `DNC_TLS__CERT`). Flags override environment variables, which override the file. An unknown key in the file is an error.

`DNC_LOG` sets the log level: a level, or comma-separated `target=level` pairs such as `info,dnc_router=debug`. \
`info` includes only the warnings of the Raft library; `openraft=info` adds the rest.
";

/// Consecutive lines of an example file that share a comment.
#[derive(Default)]
struct Group {
    comment: String,
    keys: Vec<String>,
}

#[test]
fn the_settings_reference_is_current_and_describes_every_setting() {
    let mut page = INTRODUCTION.to_owned();
    write_section(&mut page, "router", &router::defaults(), include_str!("../../../deploy/router.toml"));
    write_section(&mut page, "node", &node::defaults(), include_str!("../../../deploy/node.toml"));
    write_section(&mut page, "meta", &meta::defaults(), include_str!("../../../deploy/meta.toml"));
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/settings.md")].assert_eq(&page);
}

fn write_section(page: &mut String, role: &str, defaults: &impl Serialize, example: &str) {
    let mut undescribed = BTreeMap::new();
    for part in serde_json::to_value(defaults).unwrap().as_array().unwrap() {
        flatten("", part, &mut undescribed);
    }
    let dnc = grammar();
    let flags: Vec<&str> =
        dnc.find_subcommand(role).unwrap().get_arguments().filter_map(|arg| arg.get_long()).collect();
    writeln!(page, "\n## dnc {role}\n\n| key and default | description |\n| --- | --- |").unwrap();
    for Group { comment, keys } in parse_groups(example) {
        let mut cell = |key: &String| {
            if key.starts_with('[') {
                return format!("**`{key}`**");
            }
            let default = undescribed.remove(key).unwrap_or_else(|| panic!("{role}.toml: `{key}` is not a setting"));
            let flag = key.replace('_', "-");
            let flag = if flags.contains(&flag.as_str()) { format!(" (`--{flag}`)") } else { String::new() };
            // The temporary directory depends on the machine.
            let is_unset = default.is_null() || default.as_str().is_some_and(|text| std::env::temp_dir() == *text);
            if is_unset { format!("`{key}`{flag}") } else { format!("`{key} = {default}`{flag}") }
        };
        let cells: Vec<String> = keys.iter().map(&mut cell).collect();
        assert!(!comment.is_empty(), "{role}.toml has no comment on {keys:?}");
        writeln!(page, "| {} |{comment} |", cells.join("<br>")).unwrap();
    }
    assert!(undescribed.is_empty(), "{role}.toml lacks {undescribed:?}");
}

fn flatten(prefix: &str, table: &Value, into: &mut BTreeMap<String, Value>) {
    for (key, value) in table.as_object().unwrap() {
        if value.as_object().is_some_and(|table| !table.is_empty()) {
            flatten(&format!("{prefix}{key}."), value, into);
        } else {
            into.insert(format!("{prefix}{key}"), value.clone());
        }
    }
}

fn parse_groups(example: &str) -> Vec<Group> {
    let is_name = |text: &&str| text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    let (mut groups, mut group, mut table) = (Vec::new(), Group::default(), String::new());
    for line in example.lines().chain([""]) {
        let text = line.trim_start_matches(['#', ' ']);
        if let Some(key) = text.split_once(" = ").map(|(key, _)| key).filter(is_name) {
            group.keys.push(format!("{table}{key}"));
        } else if let Some(name) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).filter(is_name) {
            table = format!("{name}.");
            groups.push(Group { keys: vec![text.to_owned()], ..std::mem::take(&mut group) });
        } else {
            if line.is_empty() || !group.keys.is_empty() {
                groups.push(std::mem::take(&mut group));
            }
            if !text.is_empty() {
                write!(group.comment, " {}", text.replace('*', "\\*")).unwrap();
            }
        }
    }
    groups.retain(|group| !group.keys.is_empty());
    groups
}
