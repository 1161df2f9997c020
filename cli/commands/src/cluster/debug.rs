//! What a maintainer needs to understand a cluster from afar, in one file: how it stands, who runs what, what was done to it. No
//! opt-out, no rule and no list is in it, and a text that looks like a phone number is left out of all others.

use std::fs::File;
use std::io::Write;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use anyhow::{Context, Result};
use dnc_client::{Client, Error};
use dnc_core::number::PhoneNumber;
use dnc_core::release::VERSION;
use dnc_proto::v1::{ListVersionsRequest, StatsRequest};
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::args::Caller;
use crate::{client, output};

/// Syncs and versions of each registry that are told.
const RECENT: u32 = 20;
/// What stands in place of a phone number.
const HIDDEN: &str = "(number)";
/// Groups of digits that a phone number is written in, at most.
const MAX_GROUPS: usize = 8;

#[derive(clap::Args)]
pub struct Debug {
    /// Output file (JSON). It must not exist yet.
    file: PathBuf,
    #[command(flatten)]
    caller: Caller,
}

/// Writes the file.
pub async fn run(asked: Debug) -> Result<()> {
    let shown = asked.file.display();
    let caller = client(&asked.caller)?;
    let file = output::open(&asked.file, File::options().write(true).create_new(true).mode(0o600));
    let mut file = file.with_context(|| format!("failed to create {shown}"))?;
    let mut found = gathered(&caller).await;
    hide(&mut found);
    file.write_all(&serde_json::to_vec_pretty(&found)?).with_context(|| format!("failed to write {shown}"))?;
    output::line(format_args!("wrote {shown}, without phone numbers; review it before you share it"))
}

/// All that can be asked; of what is not answered, why.
async fn gathered(client: &Client) -> Value {
    let mut parts = Map::new();
    parts.insert("dnc".into(), json!({ "release": VERSION, "at": Timestamp::now() }));
    parts.insert("status".into(), part(client.cluster_status().await));
    parts.insert("upgrade".into(), part(client.upgrade().await));
    parts.insert("nodes".into(), part(client.list_nodes().await));
    parts.insert("shards".into(), part(client.list_shards().await));
    parts.insert("plans".into(), part(client.plan_history().await));
    parts.insert("recovery".into(), part(client.preview_recovery().await));
    parts.insert("stats".into(), part(client.stats(StatsRequest::default()).await));
    let registries = client.list_registries().await;
    let names: Vec<String> =
        registries.iter().flat_map(|found| &found.registries).map(|registry| registry.name.clone()).collect();
    parts.insert("registries".into(), part(registries));
    for name in names {
        let syncs = part(client.list_syncs(&name, RECENT).await);
        let request = ListVersionsRequest { registry: name.clone() };
        let versions = part(client.list_versions(request).await);
        parts.insert(format!("registry {name}"), json!({ "syncs": syncs, "versions": versions }));
    }
    parts.into()
}

fn part<T: Serialize>(answer: Result<T, Error>) -> Value {
    match answer.map(|answer| serde_json::to_value(&answer)) {
        Ok(Ok(value)) => value,
        Ok(Err(why)) => json!({ "error": why.to_string() }),
        Err(why) => json!({ "error": why.to_string() }),
    }
}

/// Takes phone numbers out of all texts: a name or a message may have one.
fn hide(value: &mut Value) {
    match value {
        Value::String(text) => *text = hidden(text),
        Value::Array(values) => values.iter_mut().for_each(hide),
        Value::Object(fields) => fields.values_mut().for_each(hide),
        _ => {}
    }
}

/// A text without the phone numbers in it. What belongs to a longer word, such as an id, is none; in doubt it is one.
fn hidden(text: &str) -> String {
    let groups = digits(text);
    let mut out = String::with_capacity(text.len());
    let (mut told, mut at) = (0, 0);
    while at < groups.len() {
        let longest = groups.len().min(at + MAX_GROUPS);
        let Some(last) = (at..longest).rev().find(|last| is_number(text, &groups[at..=*last])) else {
            at += 1;
            continue;
        };
        out.push_str(text[told..groups[at].start].trim_end_matches(['+', '(']));
        out.push_str(HIDDEN);
        (told, at) = (groups[last].end, last + 1);
    }
    out + &text[told..]
}

/// The words of a text that are digits alone.
fn digits(text: &str) -> Vec<Range<usize>> {
    let between = |c: char| !c.is_alphanumeric();
    let mut end = 0;
    let mut found = Vec::new();
    for piece in text.split_inclusive(between) {
        let (start, word) = (end, piece.trim_end_matches(between));
        end += piece.len();
        if !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit()) {
            found.push(start..start + word.len());
        }
    }
    found
}

/// Whether these words make a phone number, as it is written here or without what tells its country.
fn is_number(text: &str, groups: &[Range<usize>]) -> bool {
    let [first, .., last] = groups else {
        return groups.iter().any(|only| (10..=15).contains(&only.len()));
    };
    let plus = text[..first.start].ends_with('+');
    let open = text[..first.start].ends_with('(');
    let found = &text[first.start - usize::from(plus || open)..last.end];
    found.parse::<Ipv4Addr>().is_err() && PhoneNumber::parse(found).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phone_numbers_are_taken_out_of_texts_and_nothing_else() {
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
            assert_eq!(hidden(text), expected, "{text}");
        }
        let mut value = json!({ "a": ["2015550100", 2015550100_u64], "b": { "c": "x" } });
        hide(&mut value);
        assert_eq!(value, json!({ "a": ["(number)", 2015550100_u64], "b": { "c": "x" } }));
    }
}
