//! Records one release's REST responses, and compares them with those of a later release.
//!
//! The queries are read-only, so they can be replayed against any later release. Responses are compared field by field:
//! new fields are allowed, but missing or changed ones are not. A number that was CLEAR and no longer is counts as a
//! correction, unless that applies to more than 25% of the CLEAR numbers.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http;

/// Fields that depend on when the query ran, not on stored data. For example, a scheduled registry syncs as soon as it
/// is due.
const TIME_DEPENDENT_FIELDS: [&str; 8] =
    ["revision", "checked_at", "age_days", "stale_in_days", "state", "last_sync", "next_sync", "problem"];

/// The fields of a check's `hours` that depend on the time of the request.
const TIME_OF_DAY_FIELDS: [&str; 6] = ["allowed", "until", "next_allowed", "rule", "reason", "rule_place"];

/// After this time, lists are stale unless their registry allows more. One stale list is enough to make a number
/// UNKNOWN.
const MAX_LIST_AGE: SignedDuration = SignedDuration::from_hours(31 * 24);

const MAX_REPORTED_DIFFERENCES: usize = 20;

/// A GET request on behalf of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestQuery {
    /// The tenant that sends the request.
    pub tenant: String,
    /// The request path, such as `/api/v1/dnc/tenants`.
    pub path: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RecordedResponse {
    #[serde(flatten)]
    pub query: RestQuery,
    #[serde(rename = "answer")]
    pub body: Value,
}

/// The differences between recorded and current responses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// How many numbers were CLEAR.
    pub clear: usize,
    /// The formerly CLEAR numbers that are now LISTED or UNKNOWN.
    pub corrected: Vec<String>,
    /// All other missing or changed values.
    pub breaking: Vec<String>,
}

/// Sends the queries to a router over REST, and returns the responses.
pub async fn record(router: SocketAddr, queries: impl IntoIterator<Item = RestQuery>) -> Result<Vec<RecordedResponse>> {
    let mut responses = Vec::new();
    for query in queries {
        let headers = [("x-dnc-tenant", query.tenant.as_str())];
        let response = http::send(router, "GET", &query.path, &headers, "").await?;
        ensure!(response.status == 200, "{query:?}: {} {}", response.status, response.text());
        let body = response.json()?;
        responses.push(RecordedResponse { query, body });
    }
    Ok(responses)
}

/// Repeats the recorded queries, and fails if a value is missing or has changed.
pub async fn replay(router: SocketAddr, before: &[RecordedResponse]) -> Result<Comparison> {
    let current = record(router, before.iter().map(|response| response.query.clone())).await?;
    let comparison = Comparison::new(before, &current);
    comparison.verify()?;
    Ok(comparison)
}

/// Parses recorded responses from JSON Lines.
pub fn read(text: &str) -> Result<Vec<RecordedResponse>> {
    text.lines().map(|line| serde_json::from_str(line).with_context(|| format!("parse the response {line}"))).collect()
}

/// Serializes responses in the format that [`read`] parses.
pub fn write(responses: &[RecordedResponse]) -> Result<String> {
    responses.iter().map(|response| Ok(serde_json::to_string(response)? + "\n")).collect()
}

/// Converts recorded responses into those expected from a new cluster that was restored from a backup. A backup
/// contains only active versions, without parents, and no API keys, users or audit records. The new cluster's audit log has
/// its own key.
pub fn expected_after_restore(mut responses: Vec<RecordedResponse>) -> Vec<RecordedResponse> {
    fn keep_active(response: &mut Value) {
        match response {
            Value::Array(items) => items.iter_mut().for_each(keep_active),
            Value::Object(fields) => {
                if let Some(Value::Array(versions)) = fields.get_mut("versions") {
                    versions.retain(|version| version["active"] == true);
                }
                fields.remove("parent");
                fields.remove("public_key");
                fields.values_mut().for_each(keep_active);
            }
            _ => {}
        }
    }
    responses.retain(|response| {
        !["/audit/records", "/dnc/keys", "/dnc/users"].iter().any(|path| response.query.path.contains(path))
    });
    responses.iter_mut().for_each(|response| keep_active(&mut response.body));
    responses
}

// === impl Comparison ===

impl Comparison {
    /// Compares two sets of responses to the same queries, in the same order.
    pub fn new(before: &[RecordedResponse], current: &[RecordedResponse]) -> Comparison {
        assert_eq!(before.len(), current.len(), "each query needs one response");
        let mut comparison = Comparison::default();
        for (before, current) in before.iter().zip(current) {
            let RestQuery { tenant, path } = &before.query;
            comparison.compare_values(&format!("{tenant}: {path}"), &before.body, &current.body);
        }
        comparison
    }

    /// Fails on any breaking difference, or if more than 25% of the CLEAR numbers were corrected.
    pub fn verify(&self) -> Result<()> {
        let Comparison { clear, corrected, breaking } = self;
        let summarize =
            |differences: &[String]| differences[..differences.len().min(MAX_REPORTED_DIFFERENCES)].join("\n");
        ensure!(
            breaking.is_empty(),
            "{} response values are missing or changed:\n{}",
            breaking.len(),
            summarize(breaking)
        );
        ensure!(
            corrected.len() <= clear / 4,
            "{} of {clear} numbers are no longer CLEAR, too many for a correction:\n{}",
            corrected.len(),
            summarize(corrected)
        );
        Ok(())
    }

    fn compare_values(&mut self, location: &str, before: &Value, current: &Value) {
        match (before, current) {
            (Value::Object(fields), Value::Object(_)) => {
                if before["verdict"] == "CLEAR" {
                    self.clear += 1;
                    if current["verdict"] != "CLEAR" {
                        return self.record_no_longer_clear(location, before, current);
                    }
                }
                for (name, before) in fields.iter().filter(|(name, _)| !is_time_dependent(fields, name)) {
                    match current.get(name) {
                        Some(current) if is_intended_change(fields, name, before, current) => {}
                        Some(current) => self.compare_values(&format!("{location} {name}"), before, current),
                        None => self.breaking.push(format!("{location} {name}: gone")),
                    }
                }
            }
            (Value::Array(before), Value::Array(current)) if before.len() == current.len() => {
                for (index, (before, current)) in before.iter().zip(current).enumerate() {
                    self.compare_values(&format!("{location}[{index}]"), before, current);
                }
            }
            (Value::Array(before), Value::Array(current)) => {
                let is_present = |expected: &&Value| current.iter().any(|actual| is_compatible(expected, actual));
                let missing = before.iter().filter(|expected| !is_present(expected));
                self.breaking.extend(missing.map(|missing| format!("{location}: {missing} is gone")));
            }
            _ if before == current => {}
            _ => self.breaking.push(format!("{location}: was {before}, is {current}")),
        }
    }

    fn record_no_longer_clear(&mut self, location: &str, before: &Value, current: &Value) {
        let difference = format!("{location}: was CLEAR, is {current}");
        match current["unknown_cause"].as_str() {
            // Unavailable replicas are a failure, not a correction.
            Some("unavailable") => self.breaking.push(difference),
            Some("stale") if time_between(before, current) > Some(MAX_LIST_AGE) => {}
            _ => self.corrected.push(difference),
        }
    }
}

/// Whether a field can change with time alone. A registry's `state` can, but the `state` of an API key (recognized by
/// its `role` field) or a webhook (by its `kind` field) is stored.
fn is_time_dependent(object: &Map<String, Value>, name: &str) -> bool {
    let is_stored = name == "state" && (object.contains_key("role") || object.contains_key("kind"));
    let is_hours = object.contains_key("next_allowed");
    (TIME_DEPENDENT_FIELDS.contains(&name) && !is_stored) || (is_hours && TIME_OF_DAY_FIELDS.contains(&name))
}

/// Whether later releases changed this field on purpose because it was misleading: any verdict other than CLEAR now
/// reads as "do not call", and state registries limit business relationships according to their own laws. `edition` is
/// a registry's resource version.
fn is_intended_change(object: &Map<String, Value>, name: &str, before: &Value, current: &Value) -> bool {
    let field_equals = |field: &str, expected: &str| object.get(field).is_some_and(|value| value == expected);
    match name {
        "on_dnc_list" => before.is_null() && *current == true,
        "reasons" => field_equals("verdict", "UNKNOWN"),
        "exemption_months" | "edition" => field_equals("type", "state"),
        // The version of the policy rules starts with the date of the built-in ones, which may only advance.
        "version" | "rules_version" => rules_date(before).is_some() && rules_date(before) < rules_date(current),
        _ => false,
    }
}

fn rules_date(version: &Value) -> Option<jiff::civil::Date> {
    version.as_str()?.split_once('.')?.0.parse().ok()
}

fn is_compatible(before: &Value, current: &Value) -> bool {
    let mut comparison = Comparison::default();
    comparison.compare_values("", before, current);
    comparison.breaking.is_empty()
}

fn time_between(before: &Value, current: &Value) -> Option<SignedDuration> {
    let time = |body: &Value| body["checked_at"].as_str()?.parse::<Timestamp>().ok();
    Some(time(current)?.duration_since(time(before)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn compare(before: Value, current: Value) -> Comparison {
        let response = |response| {
            let query = RestQuery { tenant: "default".into(), path: "/".into() };
            [RecordedResponse { query, body: response }]
        };
        Comparison::new(&response(before), &response(current))
    }

    fn check_response(verdict: &str, cause: Option<&str>, day: &str) -> Value {
        json!({ "verdict": verdict, "unknown_cause": cause, "checked_at": format!("{day}T12:00:00Z") })
    }

    #[test]
    fn ignores_additions_and_time_dependent_fields() {
        let before = json!({ "revision": 4, "rules": [{ "id": "a" }, { "id": "b" }] });
        let current = json!({ "revision": 9, "rules": [{ "id": "b", "new": 1 }, { "id": "c" }, { "id": "a" }] });
        assert_eq!(compare(before, current), Comparison::default());
    }

    #[test]
    fn reports_missing_and_changed_values() {
        let before = json!({ "name": "tx", "numbers": 2, "versions": [{ "id": 1 }, { "id": 2 }] });
        let current = json!({ "numbers": 3, "versions": [{ "id": 2 }] });
        let comparison = compare(before, current);
        let breaking = ["/ name: gone", "/ numbers: was 2, is 3", "/ versions: {\"id\":1} is gone"];
        assert_eq!(comparison.breaking, breaking.map(|difference| format!("default: {difference}")));
        assert!(comparison.verify().is_err());
    }

    #[test]
    fn a_calling_window_may_open_but_its_mode_and_consent_must_not_change() {
        let hours = |allowed: bool, mode: &str| json!({ "allowed": allowed, "next_allowed": null, "mode": mode });
        assert_eq!(compare(hours(false, "report"), hours(true, "report")), Comparison::default());
        assert_eq!(compare(hours(true, "enforce"), hours(true, "report")).breaking.len(), 1);
        let consent = |allowed: bool| json!({ "allowed": allowed, "required": "written" });
        assert_eq!(compare(consent(false), consent(true)).breaking.len(), 1);
    }

    #[test]
    fn the_rules_version_changes_only_with_newer_built_in_rules() {
        for (version, breaking) in [("2026-12-31.b", 0), ("2026-12-29.b", 1), ("2026-12-01.a", 1)] {
            assert_eq!(
                compare(json!({ "version": "2026-12-29.a" }), json!({ "version": version })).breaking.len(),
                breaking
            );
        }
    }

    #[test]
    fn a_paused_webhook_must_stay_paused() {
        let webhook = |state: &str| json!({ "kind": "outbound", "state": state });
        assert_eq!(compare(webhook("paused"), webhook("active")).breaking.len(), 1);
        assert_eq!(compare(json!({ "state": "fresh" }), json!({ "state": "stale" })), Comparison::default());
    }

    #[test]
    fn unknown_verdict_may_gain_do_not_call_fields() {
        let before = json!({ "verdict": "UNKNOWN", "on_dnc_list": null, "reasons": [] });
        let current = json!({ "verdict": "UNKNOWN", "on_dnc_list": true, "reasons": ["unknown_stale"] });
        assert_eq!(compare(before.clone(), current), Comparison::default());
        let clear = json!({ "verdict": "UNKNOWN", "on_dnc_list": false, "reasons": [] });
        assert_eq!(compare(before, clear).breaking.len(), 1);
    }

    #[test]
    fn listed_becoming_clear_is_breaking() {
        let comparison =
            compare(check_response("LISTED", None, "2026-12-20"), check_response("CLEAR", None, "2026-12-20"));
        assert_eq!(comparison.breaking.len(), 1);
    }

    #[test]
    fn losing_clear_is_a_correction_unless_unavailable_or_expired() {
        let clear = || check_response("CLEAR", None, "2026-12-20");
        assert_eq!(compare(clear(), check_response("LISTED", None, "2026-12-21")).corrected.len(), 1);
        assert_eq!(compare(clear(), check_response("UNKNOWN", Some("unavailable"), "2026-12-21")).breaking.len(), 1);
        assert_eq!(compare(clear(), check_response("UNKNOWN", Some("stale"), "2026-12-21")).corrected.len(), 1);
        let next_year = compare(clear(), check_response("UNKNOWN", Some("stale"), "2027-12-22"));
        assert_eq!((next_year.clear, next_year.corrected.len(), next_year.breaking.len()), (1, 0, 0));
    }

    #[test]
    fn too_many_corrections_fail_verification() {
        let responses = |clear: usize| -> Value {
            (0..8)
                .map(|index| check_response(if index < clear { "CLEAR" } else { "LISTED" }, None, "2026-12-20"))
                .collect()
        };
        assert!(compare(responses(8), responses(6)).verify().is_ok());
        assert!(compare(responses(8), responses(5)).verify().is_err());
    }
}
