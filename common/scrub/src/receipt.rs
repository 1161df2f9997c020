//! The receipt of a scrub, and the counters that it is built from.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use dnc_core::number::area::Area;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::LeadTable;
use dnc_proto::v1::{self, PackedVerdict};
use jiff::Timestamp;
use ring::digest::{Context, SHA256};
use serde::Serialize;

use crate::checker::BatchOutcomes;
use crate::decision::{PhoneResult, RowDecision, ScrubOutcome, ScrubVerdict, is_blocked, warnings};
use crate::explain::{BlockCause, Expiration};
use crate::{Scrub, ScrubMode};

/// Printed on every receipt: the limits of `valid_until`.
const DISCLAIMER: &str = "The results reflect the lists and opt-outs at the time of the scrub. Later opt-outs, list updates and revoked \
    exemptions are not covered, and calling hours are not checked. Check each number again when you call it.";
/// The limit on distinct causes of UNKNOWN, and separately on notes.
const MAX_MESSAGES: usize = 100;

/// The record of a scrub. It contains no phone number.
#[derive(Clone, Debug, Serialize)]
pub struct Receipt {
    /// The `call_id` of the scrub's checks in the audit log.
    pub scrub_id: String,
    /// The tenant that the numbers were checked for; empty if no number was checked.
    pub tenant: String,
    /// The person or system that scrubbed.
    pub checked_by: String,
    /// The brand, if one was given.
    pub brand: String,
    /// The campaign, if one was given.
    pub campaign: String,
    /// How rows were distributed among the result files.
    pub mode: ScrubMode,
    /// When the scrub started.
    pub started_at: Timestamp,
    /// When the scrub finished.
    pub finished_at: Timestamp,
    /// When the first list or exemption that a clean row relies on expires. `None` if none does, or if a router did not
    /// report it.
    pub valid_until: Option<Timestamp>,
    /// What sets `valid_until`, or why there is none, as a sentence.
    pub valid_until_reason: String,
    /// A disclaimer that states the limits of the results.
    pub limits: &'static str,
    /// The lead file.
    pub input: FileDigest,
    /// The result files.
    pub outputs: Vec<FileDigest>,
    /// The tables of the input.
    pub tables: Vec<TableSummary>,
    /// Rows by result.
    pub rows: RowCounts,
    /// Blocked rows by cause, most frequent first. They add up to `rows.blocked`.
    pub blocked_rows: Vec<BlockedRows>,
    /// Blocked rows by reason. A row counts once, for its first reason.
    pub blocked_by_reason: BTreeMap<String, u64>,
    /// Blocked rows by list. A row counts for each list that has the number that determined its verdict.
    pub blocked_by_list: BTreeMap<String, u64>,
    /// By area code, the numbers that are UNKNOWN because a required list does not cover them.
    pub uncovered_area_codes: BTreeMap<String, u64>,
    /// The clean rows that the consent or state rules policy would block if it were enforced.
    pub rows_with_warnings: u64,
    /// What those policies found in clean rows, including waivers.
    pub warnings: Vec<PolicyWarning>,
    /// The numbers that were checked, including duplicates.
    pub numbers_checked: u64,
    /// The numbers among them that are UNKNOWN.
    pub numbers_unknown: u64,
    /// The UNKNOWN numbers that lack a list or a response. A policy blocks the others.
    pub numbers_unverified: u64,
    /// The most frequent cause of UNKNOWN, preferably of an unverified number, and how to fix it.
    pub unknown_advice: Option<String>,
    /// The same cause with a code, and without advice for the command line.
    pub unknown_cause: Option<Diagnostic>,
    /// The numbers and invalid values that were removed from clean rows.
    pub numbers_blanked: u64,
    /// The cells that got an apostrophe so that a spreadsheet does not run them.
    pub formulas_escaped: u64,
    /// The list versions that numbers were checked against.
    pub lists: Vec<ListUsed>,
    /// What was skipped or assumed, and conditions of the verdicts such as waivers.
    pub notes: Vec<String>,
    /// The same as `notes`, with codes and parameters.
    pub diagnostics: Vec<Diagnostic>,
}

#[derive(Clone, Debug, Serialize)]
pub struct BlockedRows {
    #[serde(flatten)]
    pub cause: BlockCause,
    pub rows: u64,
}

/// One finding of a policy, and the count of clean rows that have it.
#[derive(Clone, Debug, Serialize)]
pub struct PolicyWarning {
    pub rows: u64,
    pub finding: Diagnostic,
}

/// A file's name, size and checksum.
#[derive(Clone, Debug, Serialize)]
pub struct FileDigest {
    /// The file name, without a directory.
    pub name: String,
    /// The file size in bytes.
    pub bytes: u64,
    /// The SHA-256 in hexadecimal.
    pub sha256: String,
}

/// A table of the input.
#[derive(Clone, Debug, Serialize)]
pub struct TableSummary {
    /// The sheet or file name.
    pub name: String,
    /// The columns whose numbers were checked.
    pub phone_columns: Vec<String>,
    /// How the table was read.
    pub layout: dnc_files::Layout,
}

/// Counts of rows. `total` is `clean` plus `blocked`, and `blocked` is the sum of the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RowCounts {
    pub total: u64,
    pub clean: u64,
    pub blocked: u64,
    pub listed: u64,
    pub unknown: u64,
    pub invalid: u64,
    pub no_number: u64,
    pub excluded: u64,
}

/// A list version that numbers were checked against.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ListUsed {
    /// The registry name.
    pub registry: String,
    /// The version number within the registry.
    pub version: u64,
    /// The list's date. A version has several if its area codes were loaded on different days.
    pub list_date: String,
}

/// The counts of a scrub in progress.
#[derive(Default)]
pub struct Tally {
    tenant: String,
    tables: Vec<TableSummary>,
    rows: RowCounts,
    blocked_rows: Vec<BlockedRows>,
    blocked_by_list: BTreeMap<String, u64>,
    uncovered_areas: BTreeMap<Area, u64>,
    rows_with_warnings: u64,
    warnings: Vec<PolicyWarning>,
    numbers_checked: u64,
    numbers_unknown: u64,
    numbers_unverified: u64,
    numbers_blanked: u64,
    /// The rows that were checked without their address.
    pub unreadable_addresses: u64,
    pub formulas_escaped: u64,
    expiration: Option<Expiration>,
    /// A router of release 0.2 responded, which does not report expiry times.
    has_old_router: bool,
    /// By whether the numbers are unverified, the cause and its fix.
    unknown_causes: BTreeMap<(bool, (Diagnostic, String)), u64>,
    lists: BTreeSet<ListUsed>,
    notes: BTreeSet<Diagnostic>,
}

impl Receipt {
    /// The labels of [`Self::blocked_rows`] with their rows. A missing list can cause two entries with one label.
    pub fn blocked_by_label(&self) -> Vec<(&str, u64)> {
        let labels = dnc_diagnostic::distinct(self.blocked_rows.iter().map(|blocked| blocked.cause.label.as_str()));
        let rows = |label| self.blocked_rows.iter().filter(|it| it.cause.label == label).map(|it| it.rows).sum();
        labels.into_iter().map(|label| (label, rows(label))).collect()
    }
}

impl FileDigest {
    pub(crate) fn compute(name: &str, mut file: impl Read) -> io::Result<Self> {
        // On a CPU without SHA instructions, this is a large share of a scrub, and `ring` is faster than `sha2`.
        let (mut hash, mut bytes, mut buffer) = (Context::new(&SHA256), 0, vec![0; 256 << 10]);
        while let length @ 1.. = file.read(&mut buffer)? {
            hash.update(&buffer[..length]);
            bytes += length as u64;
        }
        let sha256 = hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(Self { name: name.into(), bytes, sha256 })
    }
}

impl TableSummary {
    pub(crate) fn new(table: &LeadTable) -> Self {
        let name = |column: &usize| table.names.get(*column).cloned().unwrap_or_else(|| "column 1".into());
        let phone_columns = table.phone_columns.iter().map(name).collect();
        Self { name: table.sheet.as_ref().unwrap_or(&table.file).clone(), phone_columns, layout: table.layout.clone() }
    }
}

impl Tally {
    pub fn add_table(&mut self, table: &LeadTable) {
        self.tables.push(TableSummary::new(table));
        self.notes.extend(table.notes.clone());
    }

    pub fn add_batch(&mut self, outcomes: &BatchOutcomes) {
        if outcomes.index.is_empty() {
            return;
        }
        self.notes.extend(outcomes.lacks_warnings.then(|| {
            // Reference: A router is too old to report missing consent or state rules.
            reason!("policy_warnings_unknown").warning("a router is too old to report missing consent or state rules")
        }));
        self.has_old_router |= outcomes.tenant.is_empty();
        self.tenant = outcomes.tenant.clone().max(std::mem::take(&mut self.tenant));
        self.numbers_checked += outcomes.index.len() as u64;
        let mut counts = vec![0; outcomes.distinct.len()];
        outcomes.index.iter().for_each(|index| counts[*index] += 1);
        for (outcome @ ScrubOutcome { verdict, result, .. }, count) in
            outcomes.distinct.iter().zip(counts).filter(|outcome_count| outcome_count.1 > 0)
        {
            for v1::Evidence { registry, version, list_date, .. } in
                result.evidence.iter().filter(|evidence| evidence.version > 0)
            {
                self.lists.insert(ListUsed {
                    registry: registry.clone(),
                    version: *version,
                    list_date: list_date.clone(),
                });
            }
            self.notes.extend(
                dnc_diagnostic::from_response(&result.diagnostics, &result.notes)
                    .into_iter()
                    .take(MAX_MESSAGES.saturating_sub(self.notes.len())),
            );
            if *verdict == ScrubVerdict::Unknown {
                self.numbers_unknown += count;
                let is_unverified = !outcome.is_blocked_by_policy();
                self.numbers_unverified += if is_unverified { count } else { 0 };
                let cause = (is_unverified, explain_unknown(result));
                if self.unknown_causes.len() < MAX_MESSAGES || self.unknown_causes.contains_key(&cause) {
                    *self.unknown_causes.entry(cause).or_default() += count;
                }
            }
        }
    }

    /// Counts a row. `outcome` is the worst among its numbers.
    pub fn add_row(&mut self, decision: RowDecision, outcome: &ScrubOutcome, phones: &[PhoneResult<'_>]) {
        self.rows.total += 1;
        let uncovered = phones.iter().filter(|phone| phone.outcome.result.verdict() == PackedVerdict::NotCovered);
        for number in uncovered.filter_map(|phone| phone.number) {
            *self.uncovered_areas.entry(number.area()).or_default() += 1;
        }
        if decision != RowDecision::Blocked {
            self.rows.clean += 1;
            self.add_warnings(phones);
            let mut is_expiring = false;
            for phone in phones {
                if is_blocked(phones, phone.column) {
                    self.numbers_blanked += 1;
                } else if let Some(expiry) = phone.outcome.result.valid_until {
                    self.expiration.take_if(|earliest| expiry.seconds < earliest.at);
                    let new = || Expiration::new(expiry.seconds, &phone.outcome.result);
                    is_expiring |= self.expiration.get_or_insert_with(new).at == expiry.seconds;
                }
            }
            self.expiration.iter_mut().for_each(|earliest| earliest.rows += u64::from(is_expiring));
            return;
        }
        self.rows.blocked += 1;
        *match outcome.verdict {
            ScrubVerdict::Listed => &mut self.rows.listed,
            ScrubVerdict::Unknown => &mut self.rows.unknown,
            ScrubVerdict::Excluded => &mut self.rows.excluded,
            ScrubVerdict::Invalid => &mut self.rows.invalid,
            ScrubVerdict::NoNumber | ScrubVerdict::Clear => &mut self.rows.no_number,
        } += 1;
        match self.blocked_rows.iter_mut().find(|known| known.cause == outcome.cause) {
            Some(known) => known.rows += 1,
            None => self.blocked_rows.push(BlockedRows { cause: outcome.cause.clone(), rows: 1 }),
        }
        outcome.lists.iter().for_each(|list| increment(&mut self.blocked_by_list, list));
    }

    fn add_warnings(&mut self, phones: &[PhoneResult<'_>]) {
        let mut is_warned = false;
        for finding in warnings(phones) {
            is_warned |= finding.code != "state_list_waived";
            match self.warnings.iter().position(|known| known.finding.message == finding.message) {
                Some(index) => self.warnings[index].rows += 1,
                None if self.warnings.len() < MAX_MESSAGES => {
                    self.warnings.push(PolicyWarning { rows: 1, finding: finding.clone() })
                }
                None => {}
            }
        }
        self.rows_with_warnings += u64::from(is_warned);
    }

    pub fn into_receipt(
        mut self,
        scrub: &Scrub,
        started_at: Timestamp,
        input: FileDigest,
        outputs: Vec<FileDigest>,
        notes: Vec<String>,
    ) -> Receipt {
        self.notes.extend(dnc_files::reading_notes(notes));
        // Reference: The lead file has no rows.
        self.notes.extend((self.rows.total == 0).then(|| reason!("no_rows").warning("the file has no rows")));
        if let count @ 1.. = self.unreadable_addresses {
            // Reference: Some rows follow their area code, because their state or ZIP code cannot be read.
            self.notes.insert(reason!("addresses_unreadable", count).warning(format!(
                "rows that follow their area code, because their state or ZIP code cannot be read: {count}"
            )));
        }
        let unknown =
            self.unknown_causes.into_iter().max_by_key(|((is_unverified, _), count)| (*is_unverified, *count));
        let unknown = unknown.map(|((_, cause), _)| cause);
        self.blocked_rows.sort_by_key(|blocked| std::cmp::Reverse(blocked.rows));
        let mut blocked_by_reason = BTreeMap::new();
        for BlockedRows { cause, rows } in &self.blocked_rows {
            let reason = if cause.state.is_empty() { &cause.reason } else { "state_rules" };
            *blocked_by_reason.entry(reason.into()).or_default() += rows;
        }
        if self.has_old_router {
            self.expiration = None;
            self.notes.insert(
                // Reference: A router is too old to report when lists expire; see the list dates.
                reason!("expiration_unknown")
                    .warning("a router is too old to report when lists expire; see the list dates"),
            );
        }
        Receipt {
            scrub_id: scrub.id.clone(),
            tenant: self.tenant,
            checked_by: scrub.checked_by.clone(),
            brand: scrub.brand.clone(),
            campaign: scrub.campaign.clone(),
            mode: scrub.mode,
            started_at,
            finished_at: Timestamp::now(),
            valid_until: self.expiration.as_ref().and_then(|first| Timestamp::from_second(first.at).ok()),
            valid_until_reason: match self.expiration {
                Some(first) => first.sentence(),
                None if self.has_old_router => "A router is too old to report when lists expire.".into(),
                None if self.rows.clean == 0 => "No row is clean.".into(),
                None => "No clean row relies on a list or exemption that expires.".into(),
            },
            limits: DISCLAIMER,
            input,
            outputs,
            tables: self.tables,
            rows: self.rows,
            blocked_rows: self.blocked_rows,
            blocked_by_reason,
            blocked_by_list: self.blocked_by_list,
            uncovered_area_codes: self
                .uncovered_areas
                .into_iter()
                .map(|(area, count)| (area.to_string(), count))
                .collect(),
            rows_with_warnings: self.rows_with_warnings,
            warnings: self.warnings,
            numbers_checked: self.numbers_checked,
            numbers_unknown: self.numbers_unknown,
            numbers_unverified: self.numbers_unverified,
            unknown_advice: unknown.as_ref().map(|(cause, advice)| format!("{cause}; {advice}")),
            unknown_cause: unknown.map(|(cause, _)| cause),
            numbers_blanked: self.numbers_blanked,
            formulas_escaped: self.formulas_escaped,
            lists: self.lists.into_iter().collect(),
            notes: dnc_diagnostic::messages(&self.notes),
            diagnostics: self.notes.into_iter().collect(),
        }
    }
}

/// Allocates only for a new name.
fn increment(counts: &mut BTreeMap<String, u64>, name: &str) {
    match counts.get_mut(name) {
        Some(count) => *count += 1,
        None => drop(counts.insert(name.into(), 1)),
    }
}

/// Returns why a number is UNKNOWN, and a suggested fix.
fn explain_unknown(result: &v1::PackedAnswer) -> (Diagnostic, String) {
    let (reason, message, advice) = match (result.missing.first(), result.verdict()) {
        (Some(missing), _) => (
            // Reference: A required registry has no current list for some area codes, so numbers there are UNKNOWN;
            // load one.
            reason!(
                "list_missing",
                registry = missing.registry,
                fault = missing.fault,
                days_too_old = missing.days_too_old
            ),
            &*missing.message,
            &*missing.remedy,
        ),
        (None, PackedVerdict::Unavailable) => {
            (reason!("shard_unavailable"), "a shard is unavailable", "see `dnc cluster status`, then scrub again")
        }
        (None, PackedVerdict::Restored) => (
            // Reference: Unlisted numbers are UNKNOWN after a restore or recovery; re-enter the later opt-outs, and
            // then confirm it.
            reason!("restore_unconfirmed"),
            "the cluster was restored from a backup, or its shards were recovered",
            "re-enter the later opt-outs, then confirm as `dnc cluster status` advises",
        ),
        (None, PackedVerdict::NoConsent) => (
            reason!("no_consent"),
            "the consent that this kind of call needs is not on record",
            "import your consents, or name the calls' brand or technology",
        ),
        (None, PackedVerdict::AttemptLimit) => (
            reason!("attempt_limit"),
            "the number has reached an attempt limit, or its count is not known",
            "scrub these leads again later; `dnc check` shows when a number may be called",
        ),
        (None, PackedVerdict::StateRules) => (
            // Reference: A state's rules do not allow the call, for example because its own DNC list was not checked.
            reason!("state_rules"),
            result.warnings.first().map_or("a state's rules do not allow the call", |finding| &*finding.message),
            "see `dnc policy rules --state STATE`; load a missing list, or waive it with `dnc policy waive`",
        ),
        (None, _) => {
            (reason!("unspecified"), "the cause was not reported", "check one of these numbers with `dnc check`")
        }
    };
    (reason.message(message), advice.into())
}
