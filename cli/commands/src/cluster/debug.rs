//! `dnc cluster debug`: writes a support bundle, one JSON file with the cluster's status, software versions and
//! history. It contains no opt-outs, rules or list contents, and phone numbers in its string values are redacted.

use std::fs::File;
use std::io::Write;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use anyhow::{Context, Result};
use dnc_client::{Client, Error};
use dnc_core::base::release::VERSION;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::{ListVersionsRequest, StatsRequest};
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::args::ClientArgs;
use crate::{connect, output};

/// The number of recent syncs to include for each registry.
const MAX_SYNCS: u32 = 20;
/// The replacement for a phone number.
const REDACTED: &str = "(number)";
/// The most digit groups that one phone number can be written in.
const MAX_DIGIT_GROUPS: usize = 8;

#[derive(clap::Args)]
pub struct DebugArgs {
    /// Output file (JSON). It must not exist yet.
    file: PathBuf,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Writes the support bundle.
pub async fn run(args: DebugArgs) -> Result<()> {
    let path = args.file.display();
    let api_client = connect(&args.client_args)?;
    let file = output::open(&args.file, File::options().write(true).create_new(true).mode(0o600));
    let mut file = file.with_context(|| format!("failed to create {path}"))?;
    let mut bundle = collect_bundle(&api_client).await;
    redact_json(&mut bundle);
    file.write_all(&serde_json::to_vec_pretty(&bundle)?).with_context(|| format!("failed to write {path}"))?;
    output::line(format_args!("wrote {path}, without phone numbers; review it before you share it"))
}

/// Collects all sections of the bundle. All requests are read-only: `upgrade` only returns the upgrade status. A failed
/// request is recorded as its error.
async fn collect_bundle(client: &Client) -> Value {
    let mut sections = Map::new();
    sections.insert("dnc".into(), json!({ "release": VERSION, "at": Timestamp::now() }));
    sections.insert("status".into(), section(client.cluster_status().await));
    sections.insert("upgrade".into(), section(client.upgrade().await));
    sections.insert("nodes".into(), section(client.list_nodes().await));
    sections.insert("shards".into(), section(client.list_shards().await));
    sections.insert("plans".into(), section(client.plan_history().await));
    sections.insert("recovery".into(), section(client.preview_recovery().await));
    sections.insert("stats".into(), section(client.stats(StatsRequest::default()).await));
    let registries = client.list_registries().await;
    let names: Vec<String> =
        registries.iter().flat_map(|list| &list.registries).map(|registry| registry.name.clone()).collect();
    sections.insert("registries".into(), section(registries));
    for name in names {
        let syncs = section(client.list_syncs(&name, MAX_SYNCS).await);
        let request = ListVersionsRequest { registry: name.clone() };
        let versions = section(client.list_versions(request).await);
        sections.insert(format!("registry {}", redact(&name)), json!({ "syncs": syncs, "versions": versions }));
    }
    sections.into()
}

fn section<T: Serialize>(response: Result<T, Error>) -> Value {
    match response.map(|response| serde_json::to_value(&response)) {
        Ok(Ok(value)) => value,
        Ok(Err(error)) => json!({ "error": error.to_string() }),
        Err(error) => json!({ "error": error.to_string() }),
    }
}

/// Redacts phone numbers in string values, because a name or message may contain one. Object keys and JSON numbers are
/// not changed.
fn redact_json(value: &mut Value) {
    match value {
        Value::String(text) => *text = redact(text),
        Value::Array(values) => values.iter_mut().for_each(redact_json),
        Value::Object(fields) => fields.values_mut().for_each(redact_json),
        _ => {}
    }
}

/// Replaces the phone numbers in `text`. Digits inside a longer word, such as an ID, are kept. Ambiguous cases are
/// redacted.
fn redact(text: &str) -> String {
    let groups = digit_groups(text);
    let mut out = String::with_capacity(text.len());
    let (mut copied, mut first) = (0, 0);
    while first < groups.len() {
        let limit = groups.len().min(first + MAX_DIGIT_GROUPS);
        let Some(last) = (first..limit).rev().find(|last| is_phone_number(text, &groups[first..=*last])) else {
            first += 1;
            continue;
        };
        out.push_str(text[copied..groups[first].start].trim_end_matches(['+', '(']));
        out.push_str(REDACTED);
        (copied, first) = (groups[last].end, last + 1);
    }
    out + &text[copied..]
}

/// Returns the byte ranges of the words that consist only of digits.
fn digit_groups(text: &str) -> Vec<Range<usize>> {
    let is_separator = |c: char| !c.is_alphanumeric();
    let mut end = 0;
    let mut groups = Vec::new();
    for piece in text.split_inclusive(is_separator) {
        let (start, word) = (end, piece.trim_end_matches(is_separator));
        end += piece.len();
        if !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit()) {
            groups.push(start..start + word.len());
        }
    }
    groups
}

/// Whether these digit groups form a phone number. A single group of 10 to 15 digits counts even without a leading `+`.
fn is_phone_number(text: &str, groups: &[Range<usize>]) -> bool {
    let [first, .., last] = groups else {
        return groups.iter().any(|group| (10..=15).contains(&group.len()));
    };
    let has_plus = text[..first.start].ends_with('+');
    let has_paren = text[..first.start].ends_with('(');
    let candidate = &text[first.start - usize::from(has_plus || has_paren)..last.end];
    candidate.parse::<Ipv4Addr>().is_err() && PhoneNumber::parse(candidate).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_only_phone_numbers() {
        for (text, expected) in [
            ("call 201-555-0100 back", "call (number) back"),
            ("+12015550100", "(number)"),
            ("(201) 555-0100, then +44 20 7183 8750.", "(number), then (number)."),
            ("2026-12-20T16:43:56.668Z", "2026-12-20T16:43:56.668Z"),
            ("10.0.0.4:7520", "10.0.0.4:7520"),
            ("01a29456a77c71c7ae3db3d7c292d230", "01a29456a77c71c7ae3db3d7c292d230"),
            ("a2015550100", "a2015550100"),
            ("no number", "no number"),
            ("ticket 4711 201-555-0100", "ticket 4711 (number)"),
            ("2015550100 2015550101,442071838750", "(number) (number),(number)"),
            ("201/555/0100", "(number)"),
            ("172.16.205.123:7520", "172.16.205.123:7520"),
        ] {
            assert_eq!(redact(text), expected, "{text}");
        }
        let mut value = json!({ "a": ["2015550100", 2015550100_u64], "b": { "c": "x" } });
        redact_json(&mut value);
        assert_eq!(value, json!({ "a": ["(number)", 2015550100_u64], "b": { "c": "x" } }));
    }
}
