//! Decides whether the process behind each safe harbor requirement was in place. 16 CFR 310.4(b)(3) excuses errors, so a
//! few failures are exceptions. What is not known is never one, until a person has reviewed it. Does no I/O.

use std::collections::BTreeMap;

use dnc_core::base::digits::thousands;
use dnc_core::policy::Compliance;
use dnc_proto::v1;

use crate::html::{NOT_MET, UNDETERMINED};
use crate::record_gaps::{MissingRecords, RecordGap};
use crate::violations::assessment::{Assessment, FederalAge, OptOutStatus};
use crate::violations::review::ReviewResult;
use crate::violations::{AssessedCall, UndeterminedCause, ViolationKind};

/// The names of [`Assessment::policies`].
const POLICIES: [&str; 4] = ["hours", "consent", "state_rules", "attempts"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Requirement {
    FederalList,
    Scrub,
    InternalList,
    Records,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Certainty {
    Failed,
    Unknown,
    /// A gap that no call depends on.
    Harmless,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ExceptionKind {
    certainty: Certainty,
    code: &'static str,
    label: &'static str,
}

#[derive(Clone, Copy, Default)]
struct ExceptionCount {
    all: u64,
    explained: u64,
    confirmed: u64,
    /// Those that count against the process, and those that keep it from being known.
    failed: u64,
    unknown: u64,
}

#[derive(Clone, Default)]
pub struct ProcessTally {
    exceptions: BTreeMap<(Requirement, ExceptionKind), ExceptionCount>,
    rules: [v1::RuleResult; 4],
    calls: u64,
}

/// Whether this many failures are errors, and not the routine: 1 in 1,000 calls, or up to 3 that are at most 10%.
fn is_isolated(failures: u64, calls: u64) -> bool {
    failures * 1_000 <= calls || (failures <= 3 && failures * 10 <= calls)
}

impl Requirement {
    const ALL: [Self; 4] = [Self::FederalList, Self::Scrub, Self::InternalList, Self::Records];

    fn exception(self, call: &Assessment) -> Option<ExceptionKind> {
        use UndeterminedCause::*;
        let failed = |code, label| Some(ExceptionKind { certainty: Certainty::Failed, code, label });
        let unknown = |code, label| Some(ExceptionKind { certainty: Certainty::Unknown, code, label });
        let doubt = |concerns: &dyn Fn(UndeterminedCause) -> bool| {
            call.doubts.iter().find(|cause| concerns(*cause)).and_then(|cause| unknown(cause.as_str(), cause.label()))
        };
        let is_request =
            |cause| matches!(cause, RequestTime | RequestDate | ReplyInReview | RequestNotEntered | OtherCampaign);
        let scrub_fault = call.violations.iter().find(|kind| is_scrub_fault(*kind));
        match self {
            Self::FederalList => match call.federal_age {
                FederalAge::NoList => failed("no_federal_list", "No National DNC list covered the area code"),
                age if age.fails() => failed("old_federal_list", "The National DNC list was more than 31 days old"),
                // A call that was not scrubbed and CLEAR relied on no list.
                FederalAge::Unknown if scrub_fault.is_none() => {
                    unknown("unknown_federal_list", "The National DNC list of that time is not known")
                }
                _ => None,
            },
            Self::Scrub => match scrub_fault {
                Some(kind) => failed(kind.as_str(), kind.label()),
                None if call.possible_violations.iter().any(is_scrub_fault) || call.verdict.is_undetermined() => {
                    doubt(&|_| true).or_else(|| unknown("facts", "A fact of the call is missing or in conflict"))
                }
                None => doubt(&|cause| {
                    // A check for another campaign also gives `Campaign`.
                    let is_policy =
                        matches!(cause, Technology | Purpose | Channel | Address | LineType | StateList | AttemptCount)
                            || (cause == BeforeHistory && call.is_by_check);
                    !is_policy && !is_request(cause)
                }),
            },
            Self::InternalList => match call.opt_out {
                OptOutStatus::None => None,
                OptOutStatus::InForce => failed(ViolationKind::OptedOut.as_str(), ViolationKind::OptedOut.label()),
                OptOutStatus::Requested => {
                    failed(ViolationKind::AfterRequest.as_str(), ViolationKind::AfterRequest.label())
                }
                OptOutStatus::Unknown | OptOutStatus::OtherCampaign => doubt(&is_request)
                    .or_else(|| doubt(&|_| true))
                    .or_else(|| unknown("opt_outs", "The opt-outs of that time are not known")),
            },
            Self::Records => doubt(&|cause| matches!(cause, ChecksExpired | CheckNotLogged)),
        }
    }

    fn depends_on(self, missing: MissingRecords) -> bool {
        match missing {
            MissingRecords::Checks => self == Self::Records,
            MissingRecords::Calls { .. } | MissingRecords::LaterOptOuts => {
                matches!(self, Self::Scrub | Self::InternalList)
            }
            MissingRecords::Late(_) => self == Self::InternalList,
            MissingRecords::Any => true,
        }
    }
}

fn is_scrub_fault(kind: ViolationKind) -> bool {
    use ViolationKind::*;
    matches!(kind, OptedOut | Listed | Unknown | Stale | Unchecked)
}

impl ExceptionCount {
    fn add(&mut self, count: u64, certainty: Certainty, review: Option<ReviewResult>) {
        self.all += count;
        match review {
            Some(ReviewResult::Explained) => self.explained += count,
            Some(ReviewResult::Confirmed) => self.confirmed += count,
            None => {}
        }
        match (certainty, review) {
            (_, Some(ReviewResult::Explained)) | (Certainty::Harmless, _) => {}
            (Certainty::Unknown, None) => self.unknown += count,
            _ => self.failed += count,
        }
    }
}

impl ProcessTally {
    pub fn add_call(&mut self, call: &AssessedCall) {
        let (result, review) = (&call.result, call.review_result());
        self.calls += 1;
        for (rule, compliance) in self.rules.iter_mut().zip(result.policies) {
            rule.calls += u64::from(compliance.is_some());
            rule.broken += u64::from(compliance == Some(Compliance::Violated));
            rule.possibly_broken += u64::from(compliance == Some(Compliance::Indeterminate));
            rule.explained +=
                u64::from(compliance > Some(Compliance::Compliant) && review == Some(ReviewResult::Explained));
        }
        for requirement in Requirement::ALL {
            if let Some(kind) = requirement.exception(result) {
                self.exceptions.entry((requirement, kind)).or_default().add(1, kind.certainty, review);
            }
        }
    }

    /// Returns whether the gap keeps a process from being known. A call whose check was lost is an exception of its own.
    pub fn add_gap(&mut self, gap: &RecordGap) -> bool {
        let review = gap.review_result();
        let (certainty, count) = match gap.missing {
            MissingRecords::Checks if self.calls > 0 => (Certainty::Harmless, 1),
            MissingRecords::Late(count) | MissingRecords::Calls { count, .. } => (Certainty::Unknown, count),
            _ => (Certainty::Unknown, 1),
        };
        // To confirm that records are missing does not say what was in them.
        let is_unbounded = certainty == Certainty::Unknown && !matches!(gap.missing, MissingRecords::Late(_));
        let is_open = is_unbounded && review == Some(ReviewResult::Confirmed);
        for requirement in Requirement::ALL.into_iter().filter(|requirement| requirement.depends_on(gap.missing)) {
            let kind = ExceptionKind { certainty, code: gap.kind, label: gap.label() };
            let total = self.exceptions.entry((requirement, kind)).or_default();
            total.add(count, if is_open { Certainty::Harmless } else { certainty }, review);
            total.unknown += u64::from(is_open);
        }
        is_open || (certainty == Certainty::Unknown && review.is_none())
    }

    pub fn rules(&self) -> Vec<v1::RuleResult> {
        let named =
            self.rules.iter().zip(POLICIES).map(|(rule, name)| v1::RuleResult { policy: name.into(), ..rule.clone() });
        named.filter(|rule| rule.calls > 0).collect()
    }

    /// `failure` is one that is not about single calls, and `obstacles` are the reasons why records may be missing.
    pub fn assess(&self, requirement: Requirement, failure: Option<String>, obstacles: Vec<String>) -> v1::Safeguard {
        let own = Vec::from_iter(self.exceptions.iter().filter(|((of, _), _)| *of == requirement));
        let sum = |part: fn(&ExceptionCount) -> u64| own.iter().map(|(_, count)| part(count)).sum::<u64>();
        let (process, words) = match () {
            () if failure.is_some() || !is_isolated(sum(|count| count.failed), self.calls) => ("not_met", NOT_MET),
            () if !obstacles.is_empty() || sum(|count| count.unknown) > 0 => ("no_evidence", UNDETERMINED),
            () => ("met", "met"),
        };
        let (all, reviewed) = (sum(|count| count.all), sum(|count| count.explained + count.confirmed));
        let noun = if all == 1 { "exception" } else { "exceptions" };
        let result = match reviewed {
            _ if all == 0 || process != "met" => words.into(),
            0 => format!("met, with {} {noun}", thousands(all)),
            _ if reviewed == all => format!("met, with {} reviewed {noun}", thousands(all)),
            _ => format!("met, with {} {noun} ({} reviewed)", thousands(all), thousands(reviewed)),
        };
        let exceptions = own.iter().map(|((_, kind), count)| v1::SafeguardException {
            kind: kind.code.into(),
            label: kind.label.into(),
            count: count.all,
            explained: count.explained,
            confirmed: count.confirmed,
        });
        v1::Safeguard {
            process: process.into(),
            result,
            exceptions: exceptions.collect(),
            obstacles: failure.into_iter().chain(obstacles).collect(),
            ..Default::default()
        }
    }
}
