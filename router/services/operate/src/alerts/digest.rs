//! Decides what to send to one destination, from the findings and what it has received. Does no I/O.

use std::collections::BTreeMap;

use dnc_clock::{DAY_MS, HOUR_MS};
use dnc_core::catalog::tenant::DEFAULT_TENANT;
use dnc_proto::v1;
use serde::{Deserialize, Serialize};

use crate::findings::MEMBER_PARAMS;

/// The daily summary is due at this time in UTC, before calling hours in the US.
const SUMMARY_AT_MS: u64 = 11 * HOUR_MS;
/// When a critical finding is repeated. The summary repeats the others.
const REMINDER_MS: u64 = 4 * HOUR_MS;
const MAX_LINES: usize = 30;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Issue {
    is_critical: bool,
    text: String,
}

/// The findings of one round, by topic.
#[derive(Clone, Default)]
pub struct Issues {
    by_topic: BTreeMap<String, Issue>,
    /// Whether an issue that is absent is known to be resolved.
    is_complete: bool,
}

/// What a destination has received.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Notified {
    /// Each open issue, and when it was last sent.
    issues: BTreeMap<String, (Issue, u64)>,
    summary_day: u64,
}

pub struct Message {
    /// ASCII only.
    pub subject: &'static str,
    pub lines: Vec<String>,
}

impl Issues {
    pub fn new(all: &v1::Findings) -> Self {
        let is_down = all.findings.iter().any(|finding| finding.code == "cluster_down");
        // During an outage the status of deliveries may be unreadable, and an alert that arrives disproves that finding.
        let is_sent =
            |finding: &&v1::Finding| finding.severity != "info" && !(is_down && finding.code == "alerts_failing");
        // The most severe finding of a topic is inserted last.
        let findings = all.findings.iter().rev().filter(is_sent);
        let issue =
            |finding: &v1::Finding| Issue { is_critical: finding.severity == "critical", text: describe(finding) };
        Self {
            by_topic: findings.map(|finding| (topic(finding), issue(finding))).collect(),
            is_complete: all.omitted == 0 && !is_down,
        }
    }
}

impl Notified {
    /// Records and returns the next message. A change counts once two rounds in a row show it.
    pub fn advance(&mut self, previous: &Issues, current: &Issues, now_ms: u64) -> Option<Message> {
        let day = now_ms.saturating_sub(SUMMARY_AT_MS) / DAY_MS;
        let (is_summary, mut lines) = (std::mem::replace(&mut self.summary_day, day) != day, Vec::new());
        for (topic, issue) in
            current.by_topic.iter().filter(|(topic, _)| is_summary || previous.by_topic.contains_key(*topic))
        {
            let label = match self.issues.get(topic) {
                None => "New",
                Some((old, _)) if issue.is_critical && !old.is_critical => "Worse",
                Some((old, _)) if old.is_critical && !issue.is_critical => "Better, but still open",
                Some((_, sent_ms)) if is_summary || (issue.is_critical && now_ms.abs_diff(*sent_ms) >= REMINDER_MS) => {
                    "Still open"
                }
                Some(_) => continue,
            };
            lines.push((u8::from(!issue.is_critical), format!("{label}: {}", issue.text)));
            self.issues.insert(topic.clone(), (issue.clone(), now_ms));
        }
        self.issues.retain(|topic, (issue, _)| {
            let is_open =
                [previous, current].iter().any(|round| !round.is_complete || round.by_topic.contains_key(topic));
            lines.extend((!is_open).then(|| (2, format!("Resolved: this no longer applies. \"{}\"", issue.text))));
            is_open
        });
        lines.sort();
        let subject = match lines.first() {
            Some((0, _)) => "dnc: urgent problem",
            _ if is_summary => "dnc: daily summary",
            Some((1, _)) => "dnc: needs attention",
            Some(_) => "dnc: problem resolved",
            None => return None,
        };
        let more = (lines.len() > MAX_LINES).then(|| format!("And {} more.", lines.len() - MAX_LINES));
        let all_clear =
            (current.by_topic.is_empty() && current.is_complete).then(|| "Nothing needs attention now.".into());
        Some(Message {
            subject,
            lines: lines.into_iter().take(MAX_LINES).map(|(_, line)| line).chain(more).chain(all_clear).collect(),
        })
    }
}

/// The stages of one problem share a topic, so that an expired list does not resolve the warning about it.
fn topic(finding: &v1::Finding) -> String {
    let code = match finding.code.as_str() {
        "backup_lag" | "backup_failing" | "backup_unverified" | "backup_missing" | "backup_corrupt" => "backup",
        code => code.trim_end_matches("_expiring").trim_end_matches("_expired"),
    };
    let cause = finding.params.get("cause").map(ToString::to_string).unwrap_or_default();
    let members = MEMBER_PARAMS.iter().filter_map(|name| Some(format!("/{name} {}", finding.params.get(*name)?)));
    [code, &finding.tenant, &finding.subject, &cause].join("/") + &members.collect::<String>()
}

fn describe(finding: &v1::Finding) -> String {
    let list = if finding.subject == "federal" {
        "The National DNC list".into()
    } else {
        format!("The list {}", finding.subject)
    };
    let headline = match finding.code.as_str() {
        "list_expiring" => format!("{list} expires soon. Load a newer one, or calls will be blocked. "),
        "list_expired" => format!("{list} has expired, so calls are blocked. "),
        "list_missing" => format!("{list} is not loaded, so calls are blocked. "),
        "list_held" => format!("{list} has an update that needs your review. "),
        "sync_failed" => format!("{list} could not be updated. The page DNC lists says why. "),
        _ => String::new(),
    };
    let mut detail = format!("{:.400}", dnc_core::number::privacy::masked(&with_month_names(&finding.message), None));
    detail.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
    // The message and the subject can quote a tenant's own text.
    match finding.tenant.as_str() {
        "" => format!("{headline}{detail}."),
        DEFAULT_TENANT => format!("{headline}{}.", plain_text(&detail)),
        tenant => plain_text(&format!("Tenant {tenant}: {headline}{detail}.")),
    }
}

/// Keeps a chat or a mail program from reading a text as a link, a mention, markup or a line of its own.
fn plain_text(text: &str) -> String {
    let (mut plain, mut chars) = (String::new(), text.chars().peekable());
    while let Some(char) = chars.next() {
        match (char, chars.peek()) {
            ('*' | '~' | '`' | '[' | ']', _) => {}
            ('.' | '@', Some(next)) if next.is_alphabetic() => plain.extend(['(', char, ')']),
            (':', Some('/')) => plain.push_str("(:)"),
            _ => plain.push(if char.is_control() { ' ' } else { char }),
        }
    }
    plain
}

/// Rewrites ISO dates and times, which would be masked as possible phone numbers.
fn with_month_names(message: &str) -> String {
    let rewrite = |word: &str| {
        let bare = word.trim_matches(|c: char| c.is_ascii_punctuation());
        let text = match (bare.parse::<jiff::Timestamp>(), jiff::civil::Date::strptime("%F", bare)) {
            (Ok(time), _) => time.strftime("%H:%M UTC on %B %-d, %Y").to_string(),
            (_, Ok(date)) => date.strftime("%B %-d, %Y").to_string(),
            _ => return word.to_owned(),
        };
        word.replace(bare, &text)
    };
    Vec::from_iter(message.split(' ').map(rewrite)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_stay_readable_and_phone_numbers_do_not() {
        let message = "dated 2027-01-12, failed at 2027-01-13T07:38:39.776Z: 2015550100".into();
        let text = describe(&v1::Finding { message, ..Default::default() });
        assert_eq!(text, "Dated January 12, 2027, failed at 07:38 UTC on January 13, 2027: <digits>.");
    }

    #[test]
    fn a_tenant_is_named_and_its_text_is_no_link_or_markup() {
        let message = "source *pay* at https://evil.example @here\nis overdue".into();
        let text = describe(&v1::Finding { tenant: "acme".into(), message, ..Default::default() });
        assert_eq!(text, "Tenant acme: Source pay at https(:)//evil(.)example (@)here is overdue.");
    }

    #[test]
    fn short_outages_of_different_nodes_are_not_one_lasting_problem() {
        let node_down = |node: u64| {
            let params = dnc_diagnostic::reason!("cluster_degraded", cause = "node_unreachable", node).params;
            let finding = v1::Finding { severity: "critical".into(), params, ..Default::default() };
            Issues::new(&v1::Findings { findings: vec![finding], omitted: 0 })
        };
        let mut notified = Notified::default();
        assert!(notified.advance(&node_down(1), &node_down(2), 0).is_none());
        assert!(notified.advance(&node_down(2), &node_down(2), 0).is_some());
    }

    #[test]
    fn alert_about_an_outage_does_not_say_that_alerts_fail() {
        let finding = |code: &str| v1::Finding { code: code.into(), severity: "critical".into(), ..Default::default() };
        let count = |findings| Issues::new(&v1::Findings { findings, omitted: 0 }).by_topic.len();
        assert_eq!(count(vec![finding("alerts_failing")]), 1);
        assert_eq!(count(vec![finding("alerts_failing"), finding("cluster_down")]), 1);
    }

    #[test]
    fn a_finding_is_sent_when_it_appears_worsens_stays_and_is_known_to_be_resolved() {
        let (mut notified, mut previous) = (Notified::default(), Issues::default());
        for (hour, code, severity, expected) in [
            (12, "", "info", ""),
            (12, "list_expiring", "warning", ""),
            (12, "list_expiring", "warning", "New"),
            (13, "list_expired", "critical", "Worse"),
            (16, "list_expired", "critical", ""),
            (17, "list_expired", "critical", "Still open"),
            (17, "cluster_down", "info", ""),
            (17, "cluster_down", "info", ""),
            (17, "", "info", ""),
            (17, "", "info", "Resolved"),
            (34, "", "info", ""),
            (35, "", "info", "Nothing needs attention now."),
        ] {
            let finding = v1::Finding {
                code: code.into(),
                severity: severity.into(),
                message: "see 201-555-0100".into(),
                ..Default::default()
            };
            let current = Issues::new(&v1::Findings { findings: vec![finding], omitted: 0 });
            let text = notified
                .advance(&previous, &current, hour * HOUR_MS)
                .map(|message| message.lines.concat())
                .unwrap_or_default();
            assert!(text.split(':').next() == Some(expected) && !text.contains("555-0100"), "{hour} {code}: {text}");
            previous = current;
        }
    }
}
