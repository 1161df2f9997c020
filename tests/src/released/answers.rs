//! What a cluster answered, and whether another one says the same.
//!
//! Questions change nothing, so what one release was asked can be asked of every later one. Answers are compared field by
//! field: what is new is fine, what is gone or different is not. A number that was CLEAR and no longer is counts as a
//! correction, unless most of them do.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http;

/// Fields that say when something was asked, not what is so: a registry with a schedule is fetched as soon as its time is past.
const OF_THE_MOMENT: [&str; 8] =
    ["revision", "checked_at", "age_days", "stale_in_days", "state", "last_sync", "next_sync", "problem"];

/// The fields of a check's `hours` that depend on the time of the request.
const TIME_OF_DAY: [&str; 6] = ["allowed", "until", "next_allowed", "rule", "reason", "rule_place"];

/// After this time lists are too old unless their registry allows more, and one that is too old is enough.
const LIST_AGE_MAX: SignedDuration = SignedDuration::from_hours(31 * 24);

/// How many differences an error names.
const NAMED: usize = 20;

/// A path that a tenant gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// Who asks.
    pub tenant: String,
    /// What for, such as `/api/v1/dnc/tenants`.
    pub path: String,
}

/// What was answered.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// To what.
    #[serde(flatten)]
    pub question: Question,
    /// The body.
    pub answer: Value,
}

/// How answers differ from those that were given before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Numbers that were CLEAR.
    pub clear: usize,
    /// Those among them that are LISTED or UNKNOWN now.
    pub corrected: Vec<String>,
    /// Everything else that is gone or different.
    pub broken: Vec<String>,
}

/// Asks a router, by REST.
pub async fn ask(router: SocketAddr, questions: impl IntoIterator<Item = Question>) -> Result<Vec<Answer>> {
    let mut answers = Vec::new();
    for question in questions {
        let headers = [("x-dnc-tenant", question.tenant.as_str())];
        let response = http::send(router, "GET", &question.path, &headers, "").await?;
        ensure!(response.status == 200, "{question:?}: {} {}", response.status, response.text());
        let answer = response.json()?;
        answers.push(Answer { question, answer });
    }
    Ok(answers)
}

/// Asks a router what was answered before, and fails if something is gone or different.
pub async fn ask_again(router: SocketAddr, before: &[Answer]) -> Result<Comparison> {
    let now = ask(router, before.iter().map(|answer| answer.question.clone())).await?;
    let compared = Comparison::of(before, &now);
    compared.verify()?;
    Ok(compared)
}

/// Reads answers, one a line.
pub fn read(text: &str) -> Result<Vec<Answer>> {
    text.lines().map(|line| serde_json::from_str(line).with_context(|| format!("read the answer {line}"))).collect()
}

/// Writes answers as [`read`] takes them.
pub fn write(answers: &[Answer]) -> Result<String> {
    answers.iter().map(|answer| Ok(serde_json::to_string(answer)? + "\n")).collect()
}

/// What a cluster answers into which a backup of the asked one was restored: only active versions are in it, made from no other.
/// A backup contains no API keys or audit records, and the new cluster's audit log has its own key.
pub fn restored(mut answers: Vec<Answer>) -> Vec<Answer> {
    fn keep_active(answer: &mut Value) {
        match answer {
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
    answers.retain(|answer| !["/audit/records", "/dnc/keys"].iter().any(|path| answer.question.path.contains(path)));
    answers.iter_mut().for_each(|answer| keep_active(&mut answer.answer));
    answers
}

// === impl Comparison ===

impl Comparison {
    /// Compares the answers to the same questions.
    pub fn of(before: &[Answer], now: &[Answer]) -> Comparison {
        assert_eq!(before.len(), now.len(), "one answer for each question");
        let mut compared = Comparison::default();
        for (before, now) in before.iter().zip(now) {
            let Question { tenant, path } = &before.question;
            compared.value(&format!("{tenant}: {path}"), &before.answer, &now.answer);
        }
        compared
    }

    /// Fails unless everything is still answered.
    pub fn verify(&self) -> Result<()> {
        let Comparison { clear, corrected, broken } = self;
        let named = |differences: &[String]| differences[..differences.len().min(NAMED)].join("\n");
        ensure!(broken.is_empty(), "{} answers are gone or different:\n{}", broken.len(), named(broken));
        ensure!(
            corrected.len() <= clear / 4,
            "{} of {clear} numbers are no longer CLEAR, too many for a correction:\n{}",
            corrected.len(),
            named(corrected)
        );
        Ok(())
    }

    fn value(&mut self, at: &str, before: &Value, now: &Value) {
        match (before, now) {
            (Value::Object(fields), Value::Object(_)) => {
                if before["verdict"] == "CLEAR" {
                    self.clear += 1;
                    if now["verdict"] != "CLEAR" {
                        return self.no_longer_clear(at, before, now);
                    }
                }
                for (name, before) in fields.iter().filter(|(name, _)| !is_of_the_moment(fields, name)) {
                    match now.get(name) {
                        Some(now) if is_corrected(fields, name, before, now) => {}
                        Some(now) => self.value(&format!("{at} {name}"), before, now),
                        None => self.broken.push(format!("{at} {name}: gone")),
                    }
                }
            }
            (Value::Array(before), Value::Array(now)) if before.len() == now.len() => {
                for (index, (before, now)) in before.iter().zip(now).enumerate() {
                    self.value(&format!("{at}[{index}]"), before, now);
                }
            }
            (Value::Array(before), Value::Array(now)) => {
                let is_there = |wanted: &&Value| now.iter().any(|found| same(wanted, found));
                let gone = before.iter().filter(|wanted| !is_there(wanted));
                self.broken.extend(gone.map(|gone| format!("{at}: {gone} is gone")));
            }
            _ if before == now => {}
            _ => self.broken.push(format!("{at}: was {before}, is {now}")),
        }
    }

    fn no_longer_clear(&mut self, at: &str, before: &Value, now: &Value) {
        let difference = format!("{at}: was CLEAR, is {now}");
        match now["unknown_cause"].as_str() {
            // Nobody answered: that corrects nothing.
            Some("unavailable") => self.broken.push(difference),
            Some("stale") if time_between(before, now) > Some(LIST_AGE_MAX) => {}
            _ => self.corrected.push(difference),
        }
    }
}

/// The `state` of a registry changes over time. That of an API key (which has a role) or a webhook (which has a kind) is stored.
fn is_of_the_moment(of: &Map<String, Value>, name: &str) -> bool {
    let is_stored = name == "state" && (of.contains_key("role") || of.contains_key("kind"));
    let is_hours = of.contains_key("next_allowed");
    (OF_THE_MOMENT.contains(&name) && !is_stored) || (is_hours && TIME_OF_DAY.contains(&name))
}

/// What later releases say otherwise because it misled: all that is not CLEAR reads as "do not call", and states count business
/// relationships by their own laws.
fn is_corrected(of: &Map<String, Value>, name: &str, before: &Value, now: &Value) -> bool {
    let is = |field: &str, word: &str| of.get(field).is_some_and(|value| value == word);
    match name {
        "on_dnc_list" => before.is_null() && *now == true,
        "reasons" => is("verdict", "UNKNOWN"),
        "exemption_months" | "edition" => is("type", "state"),
        _ => false,
    }
}

fn same(before: &Value, now: &Value) -> bool {
    let mut compared = Comparison::default();
    compared.value("", before, now);
    compared.broken.is_empty()
}

fn time_between(before: &Value, now: &Value) -> Option<SignedDuration> {
    let time = |answer: &Value| answer["checked_at"].as_str()?.parse::<Timestamp>().ok();
    Some(time(now)?.duration_since(time(before)?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn compare(before: Value, now: Value) -> Comparison {
        let answer = |answer| {
            let question = Question { tenant: "default".into(), path: "/".into() };
            [Answer { question, answer }]
        };
        Comparison::of(&answer(before), &answer(now))
    }

    fn check(verdict: &str, cause: Option<&str>, day: &str) -> Value {
        json!({ "verdict": verdict, "unknown_cause": cause, "checked_at": format!("{day}T12:00:00Z") })
    }

    #[test]
    fn new_fields_and_elements_are_fine_and_the_moment_does_not_count() {
        let before = json!({ "revision": 4, "rules": [{ "id": "a" }, { "id": "b" }] });
        let now = json!({ "revision": 9, "rules": [{ "id": "b", "new": 1 }, { "id": "c" }, { "id": "a" }] });
        assert_eq!(compare(before, now), Comparison::default());
    }

    #[test]
    fn what_is_gone_or_different_is_named() {
        let before = json!({ "name": "tx", "numbers": 2, "versions": [{ "id": 1 }, { "id": 2 }] });
        let now = json!({ "numbers": 3, "versions": [{ "id": 2 }] });
        let compared = compare(before, now);
        let broken = ["/ name: gone", "/ numbers: was 2, is 3", "/ versions: {\"id\":1} is gone"];
        assert_eq!(compared.broken, broken.map(|what| format!("default: {what}")));
        assert!(compared.verify().is_err());
    }

    #[test]
    fn a_calling_window_may_open_but_its_mode_and_consent_must_not_change() {
        let hours = |allowed: bool, mode: &str| json!({ "allowed": allowed, "next_allowed": null, "mode": mode });
        assert_eq!(compare(hours(false, "report"), hours(true, "report")), Comparison::default());
        assert_eq!(compare(hours(true, "enforce"), hours(true, "report")).broken.len(), 1);
        let consent = |allowed: bool| json!({ "allowed": allowed, "required": "written" });
        assert_eq!(compare(consent(false), consent(true)).broken.len(), 1);
    }

    #[test]
    fn a_paused_webhook_must_stay_paused() {
        let webhook = |state: &str| json!({ "kind": "outbound", "state": state });
        assert_eq!(compare(webhook("paused"), webhook("active")).broken.len(), 1);
        assert_eq!(compare(json!({ "state": "fresh" }), json!({ "state": "stale" })), Comparison::default());
    }

    #[test]
    fn what_is_not_clear_may_say_so_in_more_fields() {
        let before = json!({ "verdict": "UNKNOWN", "on_dnc_list": null, "reasons": [] });
        let now = json!({ "verdict": "UNKNOWN", "on_dnc_list": true, "reasons": ["unknown_stale"] });
        assert_eq!(compare(before.clone(), now), Comparison::default());
        let clear = json!({ "verdict": "UNKNOWN", "on_dnc_list": false, "reasons": [] });
        assert_eq!(compare(before, clear).broken.len(), 1);
    }

    #[test]
    fn a_number_is_never_clear_where_it_was_not() {
        let compared = compare(check("LISTED", None, "2026-12-20"), check("CLEAR", None, "2026-12-20"));
        assert_eq!(compared.broken.len(), 1);
    }

    #[test]
    fn a_number_that_is_no_longer_clear_is_corrected_but_not_by_silence_or_age() {
        let clear = || check("CLEAR", None, "2026-12-20");
        assert_eq!(compare(clear(), check("LISTED", None, "2026-12-21")).corrected.len(), 1);
        assert_eq!(compare(clear(), check("UNKNOWN", Some("unavailable"), "2026-12-21")).broken.len(), 1);
        assert_eq!(compare(clear(), check("UNKNOWN", Some("stale"), "2026-12-21")).corrected.len(), 1);
        let next_year = compare(clear(), check("UNKNOWN", Some("stale"), "2027-12-22"));
        assert_eq!((next_year.clear, next_year.corrected.len(), next_year.broken.len()), (1, 0, 0));
    }

    #[test]
    fn when_most_numbers_are_no_longer_clear_something_is_lost() {
        let answers = |clear: usize| -> Value {
            (0..8).map(|at| check(if at < clear { "CLEAR" } else { "LISTED" }, None, "2026-12-20")).collect()
        };
        assert!(compare(answers(8), answers(6)).verify().is_ok());
        assert!(compare(answers(8), answers(5)).verify().is_err());
    }
}
