//! When a tenant's checks were not recorded, according to the changes of its audit policy.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use dnc_core::audit::Recording;
use dnc_proof::block::Block;
use dnc_proof::facts::Outcome;

use super::events;

/// From each of these times on, whether recording was off.
#[derive(Default)]
pub struct RecordingTimeline(BTreeMap<u64, bool>);

impl RecordingTimeline {
    /// Adds the policies in a block of changes.
    pub fn take(&mut self, block: &Block, outcomes: &[Outcome]) {
        let settings = events::timed(block, outcomes).map(|(at_ms, it)| (at_ms, it.detail("recording")));
        let settings = settings.filter(|(_, recording)| !recording.is_empty());
        self.0.extend(settings.map(|(at_ms, recording)| (at_ms, recording == Recording::Off.as_str())));
    }

    /// Whether recording was off at any of these times.
    pub fn was_off(&self, times: RangeInclusive<u64>) -> bool {
        let at_start = self.0.range(..times.start()).next_back();
        at_start.into_iter().chain(self.0.range(times)).any(|(_, is_off)| *is_off)
    }
}
