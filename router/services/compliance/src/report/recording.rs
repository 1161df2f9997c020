//! When a tenant's checks were not recorded, according to the changes of its audit policy.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use dnc_core::audit::RecordingMode;
use dnc_proof::block::Block;
use dnc_proof::facts::RecordOutcome;

use super::events;

/// Maps the time of each policy change to whether recording was off from then on.
#[derive(Default)]
pub struct RecordingTimeline(BTreeMap<u64, bool>);

impl RecordingTimeline {
    /// Adds the policies in a block of changes.
    pub fn add_block(&mut self, block: &Block, outcomes: &[RecordOutcome]) {
        let settings =
            events::timed_outcomes(block, outcomes).map(|(at_ms, outcome)| (at_ms, outcome.detail("recording")));
        let settings = settings.filter(|(_, recording)| !recording.is_empty());
        self.0.extend(settings.map(|(at_ms, recording)| (at_ms, recording == RecordingMode::Off.as_str())));
    }

    /// Whether recording was off at any of these times.
    pub fn was_off(&self, times: RangeInclusive<u64>) -> bool {
        let at_start = self.0.range(..times.start()).next_back();
        at_start.into_iter().chain(self.0.range(times)).any(|(_, is_off)| *is_off)
    }
}
