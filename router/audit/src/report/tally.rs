//! Counts what blocks say: pure.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::RangeInclusive;
use std::sync::Arc;

use dnc_core::catalog::Catalog;
use dnc_core::suppression::Scope;
use dnc_proof::block::Block;
use dnc_proof::entry::{Cause, Gap, Kind};
use dnc_proof::facts::Outcome;
use dnc_proto::v1;
use foldhash::HashMap;
use jiff::Span;
use jiff::civil::Date;

use super::calls::{Call, Candidates, Check, Number, Said, UNCHECKED, WINDOW_DAYS};
use crate::archive::name::{BlockName, RecordId};
use crate::search::Facts;
use crate::{Error, words};

/// Calls and opt-outs that a report holds in memory: some 300 bytes each.
const MAX_HELD: usize = 2_000_000;
/// Violations that it names.
const MAX_NAMED: usize = 1_000;

/// A report in the making.
pub struct Tally {
    period: RangeInclusive<Date>,
    /// The registries that the tenant is told of.
    registries: BTreeSet<String>,
    /// The maximum age, in days, of each registry whose lists expire. Only for checks that do not say when they expire.
    max_ages: BTreeMap<String, u16>,
    report: v1::AuditReport,
    opt_outs: v1::OptOutReport,
    numbers: HashMap<u64, Number>,
    held: usize,
    has_calls: bool,
    /// By day and registry, the oldest list and its version.
    lists: BTreeMap<(Date, String), (Date, u64)>,
    gaps: Vec<Gap>,
}

// === impl Tally ===

impl Tally {
    pub fn new(period: RangeInclusive<Date>, lists: &[v1::ListAge], catalog: &Catalog) -> Tally {
        let expiring = catalog.registries.values().filter(|registry| registry.kind.ages());
        Tally {
            period,
            registries: lists.iter().map(|list| list.registry.clone()).collect(),
            max_ages: expiring.map(|registry| (registry.name.clone(), registry.settings.max_age_days)).collect(),
            report: v1::AuditReport::default(),
            opt_outs: v1::OptOutReport::default(),
            numbers: HashMap::default(),
            held: 0,
            has_calls: false,
            lists: BTreeMap::new(),
            gaps: Vec::new(),
        }
    }

    /// Whether calls were reported.
    pub fn has_calls(&self) -> bool {
        self.has_calls
    }

    /// Takes a block. Those of calls come first, and those of checks after all opt-outs.
    pub fn take(&mut self, name: &BlockName, block: &Block) -> Result<(), Error> {
        let facts = Facts::of(block.records());
        match name.shelf.kind {
            Kind::Calls => self.calls(name, block, facts),
            Kind::Changes => self.changes(name, block, &facts),
            Kind::Checks => self.checks(name, block, &facts),
        }
        if self.held > MAX_HELD { Err(Error::TooMany(MAX_HELD)) } else { Ok(()) }
    }

    fn calls(&mut self, name: &BlockName, block: &Block, facts: Facts) {
        let contexts: Vec<_> = facts.contexts.into_iter().map(Arc::new).collect();
        for head in block.records().heads() {
            for row in head.rows.filter(|row| !block.is_erased(*row)) {
                let (record, by) = (RecordId(name.index, row), Arc::clone(&contexts[head.context]));
                let call =
                    Call { record, at_ms: head.at_ms, call_id: head.id.into(), by, checks: Candidates::default() };
                self.numbers.entry(block.records().row(row).0).or_default().called(call);
                (self.held, self.has_calls) = (self.held + 1, true);
            }
        }
    }

    fn changes(&mut self, name: &BlockName, block: &Block, facts: &Facts) {
        let is_within = self.period.contains(&name.shelf.day);
        for head in block.records().heads() {
            for (number, outcome) in head.rows.map(|row| block.records().row(row)) {
                let outcome = &facts.outcomes[outcome];
                match outcome.event.as_str() {
                    // Of the days before the period, only those are needed that somebody has called.
                    words::SUPPRESSED | words::RELEASED if is_within || self.numbers.contains_key(&number) => {
                        self.opt_out(number, head.id, head.at_ms, outcome, is_within);
                    }
                    words::SYNCED if is_within && self.registries.contains(outcome.detail("registry")) => {
                        self.report.syncs.push(sync(outcome));
                    }
                    words::GAP if is_within => {
                        let gap = serde_json::from_str(outcome.detail("gap")).ok();
                        self.gaps.extend(gap.filter(|gap| !self.gaps.contains(gap)));
                    }
                    words::RESUMED => {
                        self.gaps.retain(|gap| gap.cause != Cause::Silent || gap.run != outcome.detail("run"))
                    }
                    _ => {}
                }
            }
        }
    }

    fn opt_out(&mut self, number: u64, id: &str, at_ms: u64, outcome: &Outcome, is_within: bool) {
        self.held += 1;
        let opt_out = self.numbers.entry(number).or_default().opt_out(id);
        if outcome.event == words::RELEASED {
            opt_out.until_ms = opt_out.until_ms.min(at_ms);
            self.opt_outs.removed += u64::from(is_within);
            return;
        }
        opt_out.from_ms = opt_out.from_ms.min(at_ms);
        opt_out.until_ms = opt_out.until_ms.min(time_of(outcome, "expires_at").unwrap_or(u64::MAX));
        opt_out.scope = Some(match outcome.detail("scope").split_once(' ') {
            Some(("brand", name)) => Scope::Brand(name.into()),
            Some(("campaign", name)) => Scope::Campaign(name.into()),
            _ => Scope::Tenant,
        });
        self.opt_outs.added += u64::from(is_within);
    }

    fn checks(&mut self, name: &BlockName, block: &Block, facts: &Facts) {
        let (records, day) = (block.records(), name.shelf.day);
        let said: Vec<Said> = facts.outcomes.iter().map(|outcome| self.said(outcome)).collect();
        let (mut counts, mut honoured) = (vec![0; said.len()], 0);
        for head in records.heads() {
            for row in head.rows {
                let (number, outcome) = records.row(row);
                counts[outcome] += 1;
                if let Some(known) = self.numbers.get_mut(&number) {
                    let check = Check { record: RecordId(name.index, row), at_ms: head.at_ms, said: said[outcome] };
                    honoured = known.checked(check, head.id, &facts.contexts[head.context]).unwrap_or(0).max(honoured);
                }
            }
        }
        if self.period.contains(&day) {
            self.opt_outs.honoured_within_ms = self.opt_outs.honoured_within_ms.max(honoured);
            facts.outcomes.iter().zip(counts).for_each(|(outcome, count)| self.count(day, outcome, count));
        }
    }

    fn said(&self, outcome: &Outcome) -> Said {
        let stale = |(registry, date, _): (&str, Date, u64)| {
            let days = i32::from(*self.max_ages.get(registry)?);
            Some(words::midnight(date.saturating_add(Span::new().days(days + 1))))
        };
        let expiry = || time_of(outcome, words::VALID_UNTIL).or_else(|| lists(outcome).filter_map(stale).min());
        match outcome.verdict.as_str() {
            "CLEAR" => Said::Clear { stale_ms: expiry().unwrap_or(u64::MAX) },
            "LISTED" => Said::Listed,
            _ => Said::Unknown,
        }
    }

    fn count(&mut self, day: Date, outcome: &Outcome, count: u64) {
        let report = &mut self.report;
        match outcome.verdict.as_str() {
            "CLEAR" => {
                report.clear += count;
                for (registry, date, version) in lists(outcome) {
                    let oldest = self.lists.entry((day, registry.into())).or_insert((date, version));
                    *oldest = (date, version).min(*oldest);
                }
            }
            "LISTED" => {
                report.listed += count;
                outcome
                    .reasons
                    .iter()
                    .for_each(|reason| *report.listed_by_reason.entry(reason.clone()).or_default() += count);
            }
            "UNKNOWN" => {
                report.unknown += count;
                *report.unknown_by_cause.entry(outcome.cause.clone()).or_default() += count;
            }
            _ => report.erased_checks += count,
        }
    }

    /// The report, and the count of calls that it excludes because their check may have been on one of the `expired` days.
    pub fn finish(self, expired: &BTreeSet<Date>) -> (v1::AuditReport, u64) {
        let Tally { mut report, mut opt_outs, numbers, lists, gaps, .. } = self;
        let (mut first, mut unjudged) = (BinaryHeap::new(), 0);
        for (digits, number) in &numbers {
            for (at, call) in number.calls.iter().enumerate() {
                opt_outs.calls_after += u64::from(number.has_opted_out(call));
                let (violation, day) = (number.violation(call), words::day(call.at_ms));
                let window = || day.saturating_sub(Span::new().days(WINDOW_DAYS))..=day;
                if violation == Some(UNCHECKED) && expired.range(window()).next().is_some() {
                    unjudged += 1;
                    continue;
                }
                report.calls += 1;
                let Some(kind) = violation else { continue };
                report.violations += 1;
                *report.violations_by_kind.entry(kind.into()).or_default() += 1;
                first.push((call.at_ms, *digits, at, kind));
                if first.len() > MAX_NAMED {
                    first.pop();
                }
            }
        }
        let named = |(_, digits, at, kind): (u64, u64, usize, &str)| numbers[&digits].calls[at].shown(digits, kind);
        let used = |((day, registry), (date, version)): ((Date, String), (Date, u64))| v1::ListUse {
            date: day.to_string(),
            registry,
            version,
            list_date: date.to_string(),
            age_days: (day - date).get_days().into(),
        };
        report.syncs.sort_by(|one, other| one.started_at.cmp(&other.started_at));
        let report = v1::AuditReport {
            complete: true,
            checks: report.clear + report.listed + report.unknown,
            first_violations: first.into_sorted_vec().into_iter().map(named).collect(),
            list_ages: lists.into_iter().map(used).collect(),
            opt_outs: Some(opt_outs),
            gaps: gaps.iter().map(words::gap).collect(),
            ..report
        };
        (report, unjudged)
    }
}

/// The time in a detail of a record, if it has one.
fn time_of(outcome: &Outcome, detail: &str) -> Option<u64> {
    outcome.detail(detail).parse().ok().map(words::millis)
}

/// The lists of a verdict: registry, date and version.
fn lists(outcome: &Outcome) -> impl Iterator<Item = (&str, Date, u64)> {
    outcome
        .evidence
        .iter()
        .filter_map(|list| Some((list.registry.as_str(), list.list_date.parse().ok()?, list.version)))
}

fn sync(outcome: &Outcome) -> v1::SyncShown {
    let (text, count) = (|name| outcome.detail(name).to_owned(), |name| outcome.detail(name).parse().ok());
    v1::SyncShown {
        registry: text("registry"),
        trigger: text("trigger"),
        started_at: text("started_at"),
        completed_at: text("completed_at"),
        status: text("status"),
        added: count("added").unwrap_or(0),
        removed: count("removed").unwrap_or(0),
        unchanged: count("unchanged").unwrap_or(0),
        version: count("version"),
        message: text("message"),
    }
}
