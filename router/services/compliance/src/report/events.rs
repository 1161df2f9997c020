//! What the evaluation of calls needs from each record, in a form that is small and sorts by number.

use dnc_audit::archive::name::{BlockName, RecordId};
use dnc_audit::words::{self, time_of};
use dnc_core::catalog::Catalog;
use dnc_core::past::request_counts_from;
use dnc_core::registry::RegistryKind;
use dnc_core::scope_name;
use dnc_core::verdict::{Cause, Reason};
use dnc_proof::block::Block;
use dnc_proof::entry::Kind;
use dnc_proof::facts::{Fact, Outcome};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::policy::PolicyRecord;
use crate::calls::verdict::{CAUSE, Doubt, PENDING, UNDETERMINED, VERDICT, is_opt_out};
use crate::calls::{REPORTED_AT, REQUIRED};

/// A check so shortly after a call was before it: dialers count whole seconds, on clocks of their own.
pub const TOLERANCE_MS: u64 = 2_000;
const DAY_MS: u64 = 86_400_000;
const REASONS: [Reason; 8] = [
    Reason::ConsumerOptOut,
    Reason::InternalSuppression,
    Reason::LitigationList,
    Reason::MatchedSuppressionRule,
    Reason::StateDncRegistry,
    Reason::FederalDncRegistry,
    Reason::WirelessList,
    Reason::PartnerList,
];
const CAUSES: [Cause; 4] = [Cause::NotCovered, Cause::Stale, Cause::Unavailable, Cause::Restored];

/// One record. The events of a number sort so that each call follows all opt-outs, and all checks that can count for it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Event {
    pub number: u64,
    order: u64,
    pub record: RecordId,
    pub kind: EventKind,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EventKind {
    Check(Check),
    Call(Box<Call>),
    OptOut(Box<OptOut>),
    Removal { id: Hashed, at_ms: u64 },
}

/// A hash that stands for a text; 0 for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Hashed(u64);

/// The date of the oldest federal list behind a verdict, in days since 1970.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ListDay(u32);

/// A brand and a campaign, in any spelling.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Names(Hashed, Hashed);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Check {
    pub at_ms: u64,
    pub call_id: Hashed,
    pub names: Names,
    pub result: CheckResult,
    pub policy: PolicyRecord,
    pub federal_list: Option<ListDay>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CheckResult {
    /// From this time on, one of its lists or exemptions has expired.
    Clear(Option<u64>),
    Listed,
    Unknown,
    /// UNKNOWN only because of an enforced policy.
    Withheld,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Call {
    pub at_ms: u64,
    pub call_id: Box<str>,
    pub names: Names,
    pub stored: Stored,
}

/// What was stored when a call was reported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stored {
    pub verdict: StoredVerdict,
    pub federal_list: Option<ListDay>,
    pub policy: PolicyRecord,
    pub reported_ms: u64,
    /// Whether an opt-out had been requested but not entered.
    pub is_after_request: bool,
    /// A bit for each of the [`REQUIRED`] fields that it lacks.
    pub missing: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StoredVerdict {
    Clear,
    /// A bit for each reason.
    Listed(u8),
    /// A bit for its cause.
    Unknown(u8),
    Undetermined(Doubt),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OptOut {
    pub id: Hashed,
    pub names: Names,
    /// When it was entered into this system.
    pub entered_ms: u64,
    /// From when it is in force, which is earlier for an imported one.
    pub from_ms: u64,
    /// From when a call comes after the consumer's request.
    pub requested_ms: u64,
    pub until_ms: u64,
}

/// Reads the events of blocks.
pub struct EventReader {
    /// The names of the federal registries. A name never changes its type.
    federal: Vec<String>,
}

/// The part of a context that events need. Calls seldom share a context, so reading the rest would dominate a report.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct BrandAndCampaign {
    brand: String,
    campaign: String,
}

impl Fact for BrandAndCampaign {}

impl Hashed {
    pub fn of(text: &str) -> Hashed {
        Hashed(if text.is_empty() { 0 } else { xxh3_64(text.as_bytes()).max(1) })
    }

    pub fn is_none(self) -> bool {
        self.0 == 0
    }
}

impl ListDay {
    pub fn age_days(self, at_ms: u64) -> i64 {
        (at_ms / DAY_MS) as i64 - i64::from(self.0)
    }
}

impl Names {
    pub fn of(brand: &str, campaign: &str) -> Names {
        let hashed = |name: &str| {
            Some(name).filter(|it| !it.is_empty()).and_then(scope_name::key).map_or(Hashed(0), |key| Hashed::of(&key))
        };
        Names(hashed(brand), hashed(campaign))
    }

    /// Whether both can be about the same call. A missing name could be any.
    pub fn fit(self, other: Names) -> bool {
        let fits = |one: Hashed, other: Hashed| one.is_none() || other.is_none() || one == other;
        fits(self.0, other.0) && fits(self.1, other.1)
    }
}

impl Event {
    pub fn new(number: u64, record: RecordId, kind: EventKind) -> Event {
        let order = match &kind {
            EventKind::Check(check) => check.at_ms.saturating_mul(2) | 1,
            EventKind::Call(call) => call.at_ms.saturating_add(TOLERANCE_MS + 1).saturating_mul(2),
            EventKind::OptOut(_) | EventKind::Removal { .. } => 0,
        };
        Event { number, order, record, kind }
    }
}

fn bits<'a>(names: impl Iterator<Item = &'a str>, is_set: impl Fn(&str) -> bool) -> u16 {
    names.enumerate().map(|(at, name)| u16::from(is_set(name)) << at).sum()
}

impl StoredVerdict {
    fn of(outcome: &Outcome) -> StoredVerdict {
        let cause = outcome.detail(CAUSE);
        match outcome.detail(VERDICT) {
            "CLEAR" => Self::Clear,
            "LISTED" => Self::Listed(bits(REASONS.map(Reason::as_str).into_iter(), |it| {
                outcome.reasons.iter().any(|own| own == it)
            }) as u8),
            "UNKNOWN" => Self::Unknown(bits(CAUSES.map(Cause::as_str).into_iter(), |it| it == cause) as u8),
            _ => Self::Undetermined(Doubt::parse(cause).unwrap_or(Doubt::NotRecorded)),
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Clear => "CLEAR",
            Self::Listed(_) => "LISTED",
            Self::Unknown(_) => "UNKNOWN",
            Self::Undetermined(_) => UNDETERMINED,
        }
    }

    /// Its reasons, or its cause.
    pub fn reasons(self) -> impl Iterator<Item = &'static str> {
        let (reasons, causes, doubt) = match self {
            Self::Clear => (0, 0, None),
            Self::Listed(bits) => (bits, 0, None),
            Self::Unknown(bits) => (0, bits, None),
            Self::Undetermined(doubt) => (0, 0, Some(doubt.as_str())),
        };
        let reasons =
            REASONS.into_iter().enumerate().filter(move |(at, _)| reasons >> at & 1 == 1).map(|(_, it)| it.as_str());
        let causes =
            CAUSES.into_iter().enumerate().filter(move |(at, _)| causes >> at & 1 == 1).map(|(_, it)| it.as_str());
        reasons.chain(causes).chain(doubt)
    }

    pub fn is_opted_out(self) -> bool {
        matches!(self, Self::Listed(_)) && self.reasons().any(is_opt_out)
    }

    pub fn is_stale(self) -> bool {
        matches!(self, Self::Unknown(_)) && self.reasons().any(|cause| cause == Cause::Stale.as_str())
    }
}

impl EventReader {
    pub fn new(catalog: &Catalog) -> EventReader {
        let federal = catalog.registries.values().filter(|registry| registry.kind == RegistryKind::Federal);
        EventReader { federal: federal.map(|registry| registry.name.clone()).collect() }
    }

    pub fn is_federal(&self, registry: &str) -> bool {
        self.federal.iter().any(|name| name == registry)
    }

    /// Passes on the events of a block's records that are `wanted` by their number and time.
    pub fn read<E>(
        &self,
        (name, block): (&BlockName, &Block),
        outcomes: &[Outcome],
        mut wanted: impl FnMut(u64, u64) -> bool,
        mut each: impl FnMut(Event) -> Result<(), E>,
    ) -> Result<(), E> {
        let records = block.records();
        let (mut names, mut results, mut stored) =
            (vec![None; records.contexts().len()], vec![None; outcomes.len()], vec![None; outcomes.len()]);
        for head in records.heads() {
            let at_ms = head.at_ms;
            for row in head.rows {
                let (number, at) = records.row(row);
                // An erased record has no number.
                if number == 0 || !wanted(number, at_ms) {
                    continue;
                }
                let names = *names[head.context].get_or_insert_with(|| {
                    let context = BrandAndCampaign::decode(&records.contexts()[head.context]).unwrap_or_default();
                    Names::of(&context.brand, &context.campaign)
                });
                let outcome = &outcomes[at];
                let kind = match (name.shelf.kind, outcome.event.as_str()) {
                    (Kind::Checks, _) => {
                        let read = || (CheckResult::of(outcome), PolicyRecord::of(outcome), self.federal_list(outcome));
                        let (result, policy, federal_list) = *results[at].get_or_insert_with(read);
                        EventKind::Check(Check {
                            at_ms,
                            call_id: Hashed::of(head.id),
                            names,
                            result,
                            policy,
                            federal_list,
                        })
                    }
                    (Kind::Calls, _) => {
                        let stored = *stored[at].get_or_insert_with(|| Stored::of(outcome, self.federal_list(outcome)));
                        EventKind::Call(Box::new(Call { at_ms, call_id: head.id.into(), names, stored }))
                    }
                    (Kind::Changes, words::SUPPRESSED) => {
                        EventKind::OptOut(Box::new(OptOut::of(head.id, at_ms, outcome)))
                    }
                    (Kind::Changes, words::RELEASED) => EventKind::Removal { id: Hashed::of(head.id), at_ms },
                    (Kind::Changes, _) => continue,
                };
                each(Event::new(number, RecordId(name.index, row), kind))?;
            }
        }
        Ok(())
    }

    fn federal_list(&self, outcome: &Outcome) -> Option<ListDay> {
        let dates = lists(outcome).filter(|(registry, ..)| self.is_federal(registry)).map(|(_, date, _)| date);
        dates.min().map(|date| ListDay((words::midnight(date) / DAY_MS) as u32))
    }
}

impl CheckResult {
    fn of(outcome: &Outcome) -> CheckResult {
        match outcome.verdict.as_str() {
            "CLEAR" => CheckResult::Clear(time_of(outcome, words::VALID_UNTIL)),
            "LISTED" => CheckResult::Listed,
            _ if [Cause::OutsideHours, Cause::NoConsent].iter().any(|it| it.as_str() == outcome.cause) => {
                CheckResult::Withheld
            }
            _ => CheckResult::Unknown,
        }
    }
}

impl Stored {
    fn of(outcome: &Outcome, federal_list: Option<ListDay>) -> Stored {
        let missing = outcome.detail(words::MISSING_FIELDS);
        Stored {
            verdict: StoredVerdict::of(outcome),
            federal_list,
            policy: PolicyRecord::of(outcome),
            reported_ms: time_of(outcome, REPORTED_AT).unwrap_or(0),
            is_after_request: !outcome.detail(PENDING).is_empty(),
            missing: bits(REQUIRED.into_iter(), |field| {
                missing.is_empty() || missing.split(", ").any(|it| it == field)
            }),
        }
    }
}

impl OptOut {
    fn of(id: &str, entered_ms: u64, outcome: &Outcome) -> OptOut {
        let from_ms = time_of(outcome, "added_at").unwrap_or(entered_ms).min(entered_ms);
        OptOut {
            id: Hashed::of(id),
            names: match outcome.detail("scope").split_once(' ') {
                Some(("brand", name)) => Names::of(name, ""),
                Some(("campaign", name)) => Names::of("", name),
                _ => Names::default(),
            },
            entered_ms,
            from_ms,
            requested_ms: time_of(outcome, "requested_at").map_or(from_ms, request_counts_from).min(from_ms),
            until_ms: time_of(outcome, "expires_at").unwrap_or(u64::MAX),
        }
    }
}

/// The outcomes of a block. Those of erased records are empty.
pub fn outcomes(block: &Block) -> Vec<Outcome> {
    block.records().outcomes().iter().map(|text| Outcome::decode(text).unwrap_or_default()).collect()
}

/// The time and the outcome of each record of a block.
pub fn timed<'a>(block: &'a Block, outcomes: &'a [Outcome]) -> impl Iterator<Item = (u64, &'a Outcome)> {
    let records = block.records();
    records.heads().flat_map(move |head| head.rows.map(move |row| (head.at_ms, &outcomes[records.row(row).1])))
}

/// The original time of an opt-out that was restored or imported from an export at `entered_ms`.
pub fn restored_from(added_at: &str, entered_ms: u64) -> Option<u64> {
    added_at.parse().ok().map(words::millis).filter(|added_ms| added_ms + 60_000 < entered_ms)
}

/// The lists of a verdict: registry, date and version.
pub fn lists(outcome: &Outcome) -> impl Iterator<Item = (&str, Date, u64)> {
    outcome
        .evidence
        .iter()
        .filter_map(|list| Some((list.registry.as_str(), list.list_date.parse().ok()?, list.version)))
}
