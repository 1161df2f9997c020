//! Finds the time of a withdrawn call whose disposition still counts: a request not to be called, or a wrong number. Logs
//! are often withdrawn for their time zone, so that time is unknown unless a current log has the same call.

use dnc_core::ids::RequestId;

use super::dictionary::Dictionary;
use super::events::StopRequest;
use super::facts::TextHash;
use super::readings::CallReport;
use super::withdrawn::{WithdrawnReports, has_same_id};
use crate::calls::{MAX_ZONE_SHIFT, latest_start_ms, may_be_same_time};

/// The difference between a withdrawn call's real time and its logged one.
pub struct TimeShift {
    /// 0 unless a current log has the call.
    pub known_ms: i64,
    /// How much earlier than that the call may have been.
    pub uncertainty_ms: u64,
    /// The largest shift that a current call suggests.
    pub max_ms: i64,
}

/// One number's pairs of a withdrawn call and a similar current one.
pub struct CallPairs<'a>(Vec<CallPair<'a>>);

struct CallPair<'a> {
    old: CallReport<'a>,
    new: CallReport<'a>,
    similarities: usize,
    has_same_file_name: bool,
}

impl<'a> CallPairs<'a> {
    /// Keeps the pairs whose withdrawn call has one of the dispositions at `times_ms`.
    pub fn new(
        withdrawn: &'a WithdrawnReports,
        dictionary: &'a Dictionary,
        current: impl Iterator<Item = CallReport<'a>>,
        times_ms: &[u64],
    ) -> Self {
        let file = |call: CallReport<'_>| dictionary.files.get(&call.stored.import?);
        let pairs = current.flat_map(|new| {
            withdrawn.matching(dictionary, new).map(move |(similarities, old)| CallPair {
                old,
                new,
                similarities,
                has_same_file_name: file(old).is_some() && file(old) == file(new),
            })
        });
        Self(pairs.filter(|pair| has_disposition(pair.old, times_ms)).collect())
    }

    /// The shift of an import's disposition at `at_ms`. The current logs have the same disposition at `current_ms`.
    pub fn shift(&self, import: Option<RequestId>, at_ms: u64, current_ms: &[u64]) -> TimeShift {
        let own = self.0.iter().filter(|pair| pair.old.stored.import == import && has_disposition(pair.old, &[at_ms]));
        let same = own.clone().filter(|pair| pair.is_same_call(current_ms));
        let known = same.clone().max_by_key(|pair| (pair.similarities, -pair.shift_ms()));
        let known_ms = known.map_or(0, CallPair::shift_ms);
        // Without seconds or an ID, the best match can be a coincidence.
        let rivals = own.filter(|pair| match known {
            Some(known) if has_same_id(known.old.event, known.new.event) => pair.is_same_call(current_ms),
            _ => pair.is_zone_shift() || pair.similarities > 1,
        });
        let shifts = rivals.map(CallPair::shift_ms);
        let uncertainty_ms = match known {
            Some(_) => shifts.clone().fold(known_ms, i64::min).abs_diff(known_ms),
            None => MAX_ZONE_SHIFT.as_millis() as u64,
        };
        let max_ms = same.map(CallPair::shift_ms).max().or(shifts.max()).unwrap_or(0);
        TimeShift { known_ms, uncertainty_ms, max_ms }
    }
}

impl CallPair<'_> {
    fn shift_ms(&self) -> i64 {
        end_ms(self.new) as i64 - end_ms(self.old) as i64
    }

    fn is_zone_shift(&self) -> bool {
        may_be_same_time((self.old.at_ms / 1_000) as i64, (self.new.at_ms / 1_000) as i64)
    }

    /// A later call may be a redial. Redials share IDs, and dialers schedule them in quarter hours, so it needs more
    /// similarities than an earlier one.
    fn is_same_call(&self, current_ms: &[u64]) -> bool {
        let is_repeated = has_disposition(self.new, current_ms);
        if self.shift_ms() <= 0 {
            return self.similarities > 1 || (self.is_zone_shift() && is_repeated);
        }
        TextHash::new(&self.old.event.call_id).matches(TextHash::new(&self.new.event.call_id))
            && self.is_zone_shift()
            && self.similarities + usize::from(self.has_same_file_name && is_repeated) > 2
    }
}

fn end_ms(call: CallReport<'_>) -> u64 {
    latest_start_ms(call.at_ms, call.stored.lacks_seconds)
}

/// Whether a disposition at one of the times is that of the call.
fn has_disposition(call: CallReport<'_>, times_ms: &[u64]) -> bool {
    times_ms.iter().any(|at_ms| at_ms.abs_diff(end_ms(call)) <= StopRequest::MARGIN_MS)
}
