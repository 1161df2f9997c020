//! Finds the time of a withdrawn call whose disposition still counts: a request not to be called, or a wrong number. Logs
//! are often withdrawn for their time zone, so that time is unknown unless a current log has the same call.

use dnc_core::base::ids::RequestId;

use super::dictionary::Dictionary;
use super::events::StopRequest;
use super::facts::TextHash;
use super::readings::CallReport;
use super::withdrawn::{WithdrawnReports, has_same_id};
use crate::calls::{MAX_ZONE_SHIFT, latest_start_ms, may_be_same_time};

/// How far the real time of such a call can be from its logged one.
pub const MAX_SHIFT_MS: u64 = MAX_ZONE_SHIFT.as_millis() as u64;

/// One number's pairs of a withdrawn call and a similar current one.
pub struct CallPairs<'a>(Vec<CallPair<'a>>);

struct CallPair<'a> {
    old: CallReport<'a>,
    new: CallReport<'a>,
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
            withdrawn.matching(dictionary, new).map(move |old| CallPair {
                old,
                new,
                has_same_file_name: file(old).is_some() && file(old) == file(new),
            })
        });
        Self(pairs.filter(|pair| has_disposition(pair.old, times_ms)).collect())
    }

    /// How far a current log has moved an import's call with a disposition at `at_ms`, or `None` if none has that call.
    /// The current logs have the same disposition at `current_ms`.
    pub fn shift_ms(&self, import: Option<RequestId>, at_ms: u64, current_ms: &[u64]) -> Option<i64> {
        let own = self.0.iter().filter(|pair| pair.old.stored.import == import && has_disposition(pair.old, &[at_ms]));
        own.filter(|pair| pair.is_same_call(current_ms)).map(CallPair::shift_ms).min()
    }
}

impl CallPair<'_> {
    fn shift_ms(&self) -> i64 {
        end_ms(self.new) as i64 - end_ms(self.old) as i64
    }

    /// Redials share IDs and line numbers, and dialers schedule them in quarter hours, so those prove nothing alone.
    fn is_same_call(&self, current_ms: &[u64]) -> bool {
        let (old, new) = (self.old, self.new);
        let has_seconds = [old, new].iter().all(|call| !call.at_ms.is_multiple_of(60_000));
        let is_same_row =
            old.event.line == new.event.line && (self.has_same_file_name || has_same_id(old.event, new.event));
        match has_disposition(new, current_ms) {
            _ if !may_be_same_time((old.at_ms / 1_000) as i64, (new.at_ms / 1_000) as i64) => false,
            is_repeated if self.shift_ms().abs() < 60_000 => is_repeated || has_seconds,
            _ if !TextHash::new(&old.event.call_id).matches(TextHash::new(&new.event.call_id)) => false,
            true => has_seconds || is_same_row,
            // A log with the same columns would have the disposition.
            false => has_seconds && old.stored.columns != new.stored.columns,
        }
    }
}

fn end_ms(call: CallReport<'_>) -> u64 {
    latest_start_ms(call.at_ms, call.stored.lacks_seconds)
}

/// Whether a disposition at one of the times is that of the call.
fn has_disposition(call: CallReport<'_>, times_ms: &[u64]) -> bool {
    times_ms.iter().any(|at_ms| at_ms.abs_diff(end_ms(call)) <= StopRequest::MARGIN_MS)
}
