//! Parses the results in the records of calls and checks, from any release.

use dnc_audit::archive::name::RecordId;
use dnc_audit::convert::policy::*;
use dnc_audit::convert::{self, detail_ms};
use dnc_clock::DAY_MS;
use dnc_core::base::ids::RequestId;
use dnc_core::optouts::exemption::Basis;
use dnc_core::policy::{Compliance, Consent, LineType, PolicyMode};
use dnc_core::verdict::{Cause, Reason};
use dnc_proof::facts::{Fact, RecordOutcome};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::UndeterminedCause;
use super::attempts::StoredLimit;
use super::facts::{ScopeHash, TextHash};
use super::profiles::{ProfileSet, ProfileTable};
use crate::calls::details::*;
use crate::calls::verdict::is_opt_out;
use crate::calls::{REQUIRED_FIELDS, RowKind};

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

/// The date of the oldest federal list behind a verdict, in days since 1970.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ListDay(u32);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum StoredVerdict {
    #[default]
    Clear,
    /// A bit for each reason.
    Listed(u8),
    /// A bit for its cause.
    Unknown(u8),
    Undetermined(UndeterminedCause),
}

/// The results that were stored when a call was reported.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoredCall {
    /// One for each brand, campaign and moment that can make a difference.
    pub cases: Vec<Case>,
    /// See [`ASSUMED_CASES`].
    pub assumed: [Vec<Case>; 2],
    /// Whether the record is from release 0.3 or earlier, which has results only for the facts in the call's own report.
    pub is_legacy: bool,
    pub defaults: ProfileSet,
    /// For a legacy record, whether the client stated any part of `defaults`.
    pub has_profile: bool,
    pub has_address: bool,
    /// The states, and the jurisdictions and time zones, that the policies were evaluated for.
    pub states: TextHash,
    pub location: TextHash,
    pub rules: TextHash,
    /// Set if the call's brand was declared when the call was reported.
    pub brand_generation: Option<u8>,
    pub is_campaign_declared: bool,
    /// Whether the tenant had declared other brands, or other campaigns, but not the call's.
    pub is_undeclared: [bool; 2],
    pub opt_outs_across_campaigns: bool,
    pub has_other_seller: bool,
    pub hints: StoredHints,
    /// Empty if that policy was off.
    pub attempt_limits: Vec<StoredLimit>,
    pub enforces_attempts: bool,
    /// Whether the user chose to ignore a column of the call's log.
    pub ignores_columns: bool,
    /// See [`COLUMNS`].
    pub columns: TextHash,
    pub lacks_seconds: bool,
    /// A bit for each of the [`REQUIRED_FIELDS`] that the call lacks.
    pub missing: u16,
    pub import: Option<RequestId>,
    /// See [`FILE_CHECKSUM`].
    pub file: TextHash,
    /// See [`super::AssessedCall::explanation`].
    pub explanation: TextHash,
    /// The withdrawn report that these results are from, if the lists of the call's time were gone when it was replaced.
    pub results_from: Option<RecordId>,
    /// Set for a skipped row of a call log.
    pub skipped: Option<RowKind>,
}

/// What a call's report suggests outside the fields for it. See [`crate::calls::hints`].
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoredHints {
    pub brands: Vec<TextHash>,
    pub brand_column: Box<str>,
    pub has_unmatched_text: bool,
    pub kinds: ProfileSet,
}

/// The results for one brand, campaign and moment. An empty name stands for every name that has no case of its own.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Case {
    pub names: ScopeHash,
    pub verdict: StoredVerdict,
    pub federal_list: Option<ListDay>,
    /// See [`LISTS`].
    pub lists: TextHash,
    /// The ID of an opt-out that had been requested but not entered.
    pub pending_opt_out: TextHash,
    pub has_other_campaign_opt_out: bool,
    /// Whether a consent overrode a listing, or made up for a state's list.
    pub is_exempt_by_consent: bool,
    /// Whether any exemption did.
    pub is_exempt: bool,
    /// See [`EXEMPTION_IMPORTS`].
    pub exemption_imports: [TextHash; 2],
    pub hours: Option<ProfileTable>,
    pub consent: Option<StoredConsent>,
    pub state_rules: Option<Compliance>,
    /// For hours, consent and state rules.
    pub is_enforced: [bool; 3],
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoredConsent {
    pub results: ProfileTable,
    /// The results without the states' rules.
    pub federal: ProfileTable,
    /// The results if no consent had been on record.
    pub without_consent: ProfileTable,
    /// The consent on record for marketing, and for informational calls.
    pub recorded: [Consent; 2],
    pub knows_line_type: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CheckResult {
    /// The lists allowed the call, whatever the policies said. Contains the time when the first list or exemption expires.
    Clear(Option<u64>),
    Listed,
    #[default]
    Unknown,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StoredCheck {
    pub result: CheckResult,
    pub federal_list: Option<ListDay>,
    /// The names of the lists that it used.
    pub lists: TextHash,
    /// Whether its verdict was CLEAR, and no policy had a finding.
    pub is_faultless: bool,
    /// Whether the federal list is a reason for its verdict.
    pub is_on_federal_list: bool,
    /// Whether it allowed a single call, which a call log should then have.
    pub awaits_call: bool,
    /// Whether dnc itself made it, for a lead list in use.
    pub is_recheck: bool,
    /// See [`convert::BEFORE_DIALING`].
    pub is_before_dialing: bool,
    /// Whether an exemption overrode a listing.
    pub overrides_listing: bool,
    /// Whether that is so, or the number had a consent.
    pub is_exempt: bool,
    /// The stated profile with its defaults, if consent was evaluated.
    pub profile: ProfileSet,
    pub hours: Option<Compliance>,
    /// When `hours` stops being valid, in minutes since the Unix epoch.
    pub hours_change_at: u32,
    pub location: TextHash,
    /// Whether the location is one state and one time zone.
    pub is_one_place: bool,
    pub rules: TextHash,
    /// The result, and the consent that was needed.
    pub consent: Option<(Compliance, Consent)>,
    pub state_rules: Option<Compliance>,
    pub enforces_state_rules: bool,
    /// Until when an attempt limit was reached, in seconds since the Unix epoch; 0 if none was.
    pub attempts_reached_until_s: u32,
}

impl ListDay {
    pub fn new(date: Date) -> Self {
        Self((convert::midnight_ms(date) / DAY_MS) as u32)
    }

    pub fn age_days(self, at_ms: u64) -> i64 {
        (at_ms / DAY_MS) as i64 - i64::from(self.0)
    }
}

fn bitmask<'a>(names: impl Iterator<Item = &'a str>, is_set: impl Fn(&str) -> bool) -> u16 {
    names.enumerate().map(|(index, name)| u16::from(is_set(name)) << index).sum()
}

impl StoredVerdict {
    fn from_outcome(outcome: &RecordOutcome) -> StoredVerdict {
        let cause = outcome.detail(CAUSE);
        match outcome.detail(VERDICT) {
            "CLEAR" => Self::Clear,
            "LISTED" => Self::Listed(bitmask(REASONS.map(Reason::as_str).into_iter(), |name| {
                outcome.reasons.iter().any(|reason| reason == name)
            }) as u8),
            "UNKNOWN" => Self::Unknown(bitmask(CAUSES.map(Cause::as_str).into_iter(), |name| name == cause) as u8),
            _ => Self::Undetermined(UndeterminedCause::parse(cause).unwrap_or(UndeterminedCause::NotRecorded)),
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

    /// The reasons for LISTED, or the cause of an UNKNOWN or undetermined verdict.
    pub fn reasons(self) -> impl Iterator<Item = &'static str> {
        let (reasons, causes, undetermined) = match self {
            Self::Clear => (0, 0, None),
            Self::Listed(bits) => (bits, 0, None),
            Self::Unknown(bits) => (0, bits, None),
            Self::Undetermined(undetermined) => (0, 0, Some(undetermined.as_str())),
        };
        let reasons = REASONS
            .into_iter()
            .enumerate()
            .filter(move |(index, _)| reasons >> index & 1 == 1)
            .map(|(_, reason)| reason.as_str());
        let causes = CAUSES
            .into_iter()
            .enumerate()
            .filter(move |(index, _)| causes >> index & 1 == 1)
            .map(|(_, cause)| cause.as_str());
        reasons.chain(causes).chain(undetermined)
    }

    pub fn is_opted_out(self) -> bool {
        matches!(self, Self::Listed(_)) && self.reasons().any(is_opt_out)
    }

    pub fn is_undetermined(self) -> bool {
        matches!(self, Self::Undetermined(_))
    }

    pub fn is_on_federal_list(self) -> bool {
        self.reasons().any(|reason| reason == Reason::FederalDncRegistry.as_str())
    }

    pub fn is_on_federal_list_only(self) -> bool {
        self.reasons().eq([Reason::FederalDncRegistry.as_str()])
    }

    /// Whether nothing blocks the number that an exemption cannot override.
    pub fn is_on_official_lists_only(self) -> bool {
        let official = [Reason::FederalDncRegistry, Reason::StateDncRegistry].map(Reason::as_str);
        !matches!(self, Self::Listed(_)) || self.reasons().all(|reason| official.contains(&reason))
    }

    pub fn is_stale(self) -> bool {
        matches!(self, Self::Unknown(_)) && self.reasons().any(|cause| cause == Cause::Stale.as_str())
    }
}

fn compliance(outcome: &RecordOutcome, name: &str) -> Option<Compliance> {
    Compliance::ALL.iter().copied().find(|value| value.as_str() == outcome.detail(name))
}

fn consent_level(name: &str) -> Consent {
    Consent::ALL.iter().copied().find(|value| value.as_str() == name).unwrap_or_default()
}

fn profile(outcome: &RecordOutcome, name: &str) -> ProfileSet {
    ProfileSet::with_values(outcome.detail(name).split(", "))
}

fn location(outcome: &RecordOutcome) -> TextHash {
    TextHash::new(&[outcome.detail(JURISDICTIONS), outcome.detail(TIME_ZONES)].concat())
}

impl StoredCall {
    /// `federal_list` is from the record's evidence.
    pub fn from_outcome(outcome: &RecordOutcome, federal_list: Option<ListDay>) -> Self {
        let (has, missing) = (|name| !outcome.detail(name).is_empty(), outcome.detail(convert::MISSING_FIELDS));
        let (is_legacy, cases) = (!has(TIME_PRECISION), Cases::decode(outcome.detail(CASES)).unwrap_or_default().0);
        let cases = if cases.is_empty() { std::slice::from_ref(outcome) } else { &cases };
        Self {
            cases: cases.iter().map(|case| Case::from_outcome(case, federal_list.filter(|_| is_legacy))).collect(),
            assumed: ASSUMED_CASES.map(|name| {
                let cases = Cases::decode(outcome.detail(name)).unwrap_or_default().0;
                cases.iter().map(|case| Case::from_outcome(case, None)).collect()
            }),
            is_legacy,
            defaults: profile(outcome, if is_legacy { CALL_PROFILE } else { DEFAULT_PROFILE }),
            has_profile: is_legacy && has(PROFILE_PROVIDED),
            has_address: has(ADDRESS_PROVIDED),
            states: TextHash::new(outcome.detail(STATES)),
            location: location(outcome),
            rules: TextHash::new(outcome.detail(RULES_VERSION)),
            brand_generation: outcome.detail(BRAND_GENERATION).parse().ok(),
            is_campaign_declared: has(CAMPAIGN_DECLARED),
            is_undeclared: UNDECLARED_NAMES.map(has),
            attempt_limits: outcome
                .detail(ATTEMPT_LIMITS)
                .lines()
                .filter_map(|line| StoredLimit::parse(line, outcome.detail(PRESUMING_STATES)))
                .collect(),
            enforces_attempts: outcome.detail(ATTEMPTS_MODE) == PolicyMode::Enforce.as_str(),
            has_other_seller: has(OTHER_SELLER),
            hints: StoredHints {
                brands: outcome
                    .detail(POSSIBLE_BRANDS)
                    .split_terminator(BRAND_SEPARATOR)
                    .map(|name| ScopeHash::new(name, "").0[0])
                    .collect(),
                brand_column: outcome.detail(BRAND_COLUMN).into(),
                has_unmatched_text: has(UNMATCHED_TEXT),
                kinds: profile(outcome, POSSIBLE_KINDS),
            },
            columns: TextHash::new(outcome.detail(COLUMNS)),
            ignores_columns: has(COLUMNS_IGNORED),
            opt_outs_across_campaigns: has(ACROSS_CAMPAIGNS),
            lacks_seconds: outcome.detail(TIME_PRECISION) == MINUTE,
            missing: bitmask(REQUIRED_FIELDS.into_iter(), |field| {
                missing.is_empty() || missing.split(", ").any(|name| name == field)
            }),
            import: outcome.detail(IMPORT_ID).parse().ok(),
            file: TextHash::new(outcome.detail(FILE_CHECKSUM)),
            explanation: TextHash::default(),
            results_from: None,
            skipped: RowKind::from_event(&outcome.event),
        }
    }

    /// Whether the call can be evaluated together with its check, although lists of its time were deleted.
    pub fn has_assumed_cases(&self) -> bool {
        self.assumed.iter().any(|cases| !cases.is_empty())
    }

    pub fn has_verdict(&self) -> bool {
        self.cases.iter().any(|case| !matches!(case.verdict, StoredVerdict::Undetermined(_)))
    }
}

/// The cases of a brand and campaign, one for each moment.
pub fn cases_for(cases: &[Case], names: ScopeHash) -> impl Iterator<Item = Case> + Clone {
    let own = |part: usize| Some(names.0[part]).filter(|name| cases.iter().any(|case| case.names.0[part] == *name));
    let names = ScopeHash([0, 1].map(|part| own(part).unwrap_or_default()));
    cases.iter().copied().filter(move |case| case.names == names)
}

impl Case {
    fn from_outcome(outcome: &RecordOutcome, federal_list: Option<ListDay>) -> Self {
        let table = |name| ProfileTable::parse(outcome.detail(name));
        let legacy =
            |name| Some(ProfileTable::default().with(profile(outcome, CALL_PROFILE), compliance(outcome, name)?));
        let recorded = outcome
            .detail(CONSENTS)
            .split_once(", ")
            .map_or([outcome.detail(CONSENT_RECORDED); 2], Into::into)
            .map(consent_level);
        let replaces_list = !outcome.detail(CONSENT_INSTEAD_OF_LIST).is_empty();
        let knows_line_type = outcome.detail(LINE_TYPE) != LineType::Unknown.as_str();
        let consent = table(CONSENT_TABLE).or_else(|| legacy(CONSENT)).map(|results| {
            let is_unaffected =
                table(CONSENT_TABLE).is_some() || consent_level(outcome.detail(CONSENT_REQUIRED)) == Consent::None;
            let without_consent =
                table(NO_CONSENT_TABLE).unwrap_or(if is_unaffected { results } else { results.violations() });
            StoredConsent {
                results,
                federal: table(FEDERAL_CONSENT_TABLE).unwrap_or(results),
                without_consent,
                recorded,
                knows_line_type,
            }
        });
        Self {
            names: ScopeHash::new(outcome.detail(CASE_NAMES[0]), outcome.detail(CASE_NAMES[1])),
            verdict: StoredVerdict::from_outcome(outcome),
            federal_list: outcome.detail(FEDERAL_LIST_DATE).parse().ok().map(ListDay::new).or(federal_list),
            lists: TextHash::new(outcome.detail(LISTS)),
            pending_opt_out: TextHash::new(outcome.detail(PENDING_OPT_OUT)),
            has_other_campaign_opt_out: !outcome.detail(OTHER_CAMPAIGN_OPT_OUT).is_empty(),
            is_exempt: replaces_list || !outcome.detail("ground").is_empty(),
            is_exempt_by_consent: replaces_list || outcome.detail("ground") == Basis::WrittenConsent.as_str(),
            exemption_imports: EXEMPTION_IMPORTS.map(|name| TextHash::new(outcome.detail(name))),
            hours: table(HOURS_TABLE).or_else(|| legacy(HOURS)),
            consent,
            state_rules: compliance(outcome, STATE_RULES),
            is_enforced: [HOURS_MODE, CONSENT_MODE, STATE_RULES_MODE]
                .map(|mode| outcome.detail(mode) == PolicyMode::Enforce.as_str()),
        }
    }
}

impl StoredCheck {
    pub fn from_outcome(outcome: &RecordOutcome, federal_list: Option<ListDay>) -> Self {
        let policies =
            [Cause::OutsideHours, Cause::NoConsent, Cause::StateRules, Cause::AttemptLimit].map(Cause::as_str);
        let change_ms = detail_ms(outcome, HOURS_UNTIL).or_else(|| detail_ms(outcome, NEXT_ALLOWED));
        Self {
            result: match outcome.verdict.as_str() {
                "CLEAR" => CheckResult::Clear(detail_ms(outcome, convert::VALID_UNTIL)),
                "LISTED" => CheckResult::Listed,
                _ if policies.contains(&outcome.cause.as_str()) => CheckResult::Clear(None),
                _ => CheckResult::Unknown,
            },
            federal_list,
            lists: TextHash::new(&super::events::list_names(outcome)),
            is_faultless: outcome.verdict == "CLEAR"
                && [HOURS, CONSENT, STATE_RULES, ATTEMPTS]
                    .iter()
                    .all(|name| compliance(outcome, name) <= Some(Compliance::Compliant)),
            is_on_federal_list: outcome.reasons.iter().any(|reason| reason == Reason::FederalDncRegistry.as_str()),
            awaits_call: false,
            is_recheck: false,
            is_before_dialing: false,
            overrides_listing: !outcome.detail("ground").is_empty(),
            is_exempt: !outcome.detail("ground").is_empty()
                || !outcome.detail(CONSENT_INSTEAD_OF_LIST).is_empty()
                || consent_level(outcome.detail(CONSENT_RECORDED)) > Consent::None,
            profile: profile(outcome, CALL_PROFILE),
            hours: compliance(outcome, HOURS),
            hours_change_at: change_ms.and_then(|ms| u32::try_from(ms / 60_000).ok()).unwrap_or(u32::MAX),
            location: location(outcome),
            is_one_place: [JURISDICTIONS, TIME_ZONES].iter().all(|name| !outcome.detail(name).contains(',')),
            rules: TextHash::new(outcome.detail(RULES_VERSION)),
            consent: compliance(outcome, CONSENT)
                .map(|result| (result, consent_level(outcome.detail(CONSENT_REQUIRED)))),
            state_rules: compliance(outcome, STATE_RULES),
            attempts_reached_until_s: detail_ms(outcome, ATTEMPTS_NEXT_ALLOWED)
                .filter(|_| compliance(outcome, ATTEMPTS) == Some(Compliance::Violated))
                .map_or(0, |ms| u32::try_from(ms / 1_000).unwrap_or(u32::MAX)),
            enforces_state_rules: outcome.detail(STATE_RULES_MODE) == PolicyMode::Enforce.as_str(),
        }
    }
}
