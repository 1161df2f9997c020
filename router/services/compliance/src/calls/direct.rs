//! Tracks the unknown dispositions of *direct* calls, which are those without an import. A person must confirm that
//! these hide no request not to be called, as for the notes of a call log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dnc_audit::Error;
use dnc_audit::archive::{Log, ScanScope};
use dnc_clock::{DAY_MS, format_rfc3339};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_files::{Dispositions, is_routine_disposition, is_stop_disposition};
use dnc_proof::block::Block;
use dnc_proof::entry::RecordKind;
use dnc_proof::facts::{Fact, RecordOutcome};
use jiff::civil::Date;
use parking_lot::Mutex;

use super::ReportedCall;
use super::details::{CALL, FIRST_NOTE_AT, IMPORT_ID, PROCESS, TIME_PRECISION, UNKNOWN_DISPOSITION};
use crate::ComplianceService;
use crate::period::Period;
use crate::violations::event_reader::EventContext;
use crate::violations::events::decode_outcomes;

/// Reports and dismissals treat all direct calls as one import with this ID and name.
pub const DIRECT_ID: RequestId = RequestId(0);
pub const DIRECT_NAME: &str = "(calls sent by API or before an upgrade)";
/// A marker also stands for the calls that its process receives in this time. Every report reads all markers.
pub const MARKER_SPAN_MS: u64 = 600_000;
/// With more calls than this from an earlier release, their dispositions count as unread without being searched.
const MAX_SEARCHED_CALLS: usize = 100_000;
const MAX_CODE_BYTES: usize = 20;

/// An audit record that says that direct calls from a day on have unknown dispositions.
#[derive(Clone, Copy, Default)]
pub struct Marker {
    pub written_ms: u64,
    pub first_day_ms: u64,
}

/// The markers of this process.
pub struct Markers {
    pub process: u64,
    /// Each tenant's latest marker, and the time of its latest confirmation.
    latest: Mutex<BTreeMap<TenantId, (Marker, u64)>>,
}

impl Markers {
    pub fn new() -> Self {
        Self { process: rand::random(), latest: Mutex::default() }
    }

    /// The marker to write with these calls, unless the latest one covers them.
    pub fn needed_for(
        &self,
        tenant: TenantId,
        calls: &[ReportedCall],
        known: &Dispositions,
        now_ms: u64,
    ) -> Option<(Marker, RecordOutcome)> {
        let mut unknown = BTreeSet::from_iter(calls.iter().filter_map(ReportedCall::disposition));
        unknown.retain(|text| {
            !is_routine_disposition(text) && !is_stop_disposition(text) && known.meaning(text).is_none()
        });
        let calls = calls.iter().filter(|call| call.disposition().is_some_and(|text| unknown.contains(text)));
        let first_day_ms = calls.map(|call| call.at_ms / DAY_MS * DAY_MS).min()?;
        let (latest, confirmed_ms) = self.latest.lock().get(&tenant).copied().unwrap_or_default();
        let is_covered = confirmed_ms < latest.written_ms
            && now_ms.abs_diff(latest.written_ms) < MARKER_SPAN_MS
            && latest.first_day_ms <= first_day_ms;
        // A marker cannot be erased, so its example must be a code, and not a note or a phone number.
        let is_code =
            |text: &&str| text.len() <= MAX_CODE_BYTES && text.bytes().filter(u8::is_ascii_digit).count() <= 4;
        let outcome = RecordOutcome::new(UNKNOWN_DISPOSITION)
            .with(IMPORT_ID, DIRECT_ID)
            .with(PROCESS, self.process)
            .with(FIRST_NOTE_AT, format_rfc3339(first_day_ms))
            .with("disposition", unknown.into_iter().find(is_code).unwrap_or_default());
        (!is_covered).then_some((Marker { written_ms: now_ms, first_day_ms }, outcome))
    }

    /// Call this once the marker is replicated.
    pub fn remember(&self, tenant: TenantId, marker: Marker) {
        self.latest.lock().entry(tenant).or_default().0 = marker;
    }

    pub fn confirm(&self, tenant: TenantId, now_ms: u64) {
        self.latest.lock().entry(tenant).or_default().1 = now_ms;
    }
}

impl ComplianceService {
    /// Whether calls that an earlier release recorded may have a request that the period's own records do not show.
    pub(crate) async fn has_unmarked_notes(&self, log: &Arc<Log>, dir: &str, period: &Period) -> Result<bool, Error> {
        let days = Date::MIN..=dnc_clock::utc_date(*period.times.end());
        let scope = ScanScope::new(dir, days, Some(RecordKind::Calls));
        let first_recorded = {
            let inventory = self.audit.archiver()?.inventory(log).await?;
            let first_of = |day| Some((inventory.unexpired(&scope, day, log.size()).first()?.index, day));
            inventory.days(&scope).into_iter().filter_map(first_of).min()
        };
        let Some((from_index, day)) = first_recorded else { return Ok(false) };
        let mut scan = self.audit.scan(log, ScanScope { days: day..=day, from_index, ..scope.clone() }).await?;
        if !scan.next().await?.and_then(|(_, block)| block).is_some_and(|block| may_be_from_earlier_release(&block)) {
            return Ok(false);
        }
        let (mut scan, mut searched, start_ms) = (self.audit.scan(log, scope).await?, 0, *period.times.start());
        while let Some((_, Some(block))) = scan.next().await? {
            searched += block.records().len();
            if searched > MAX_SEARCHED_CALLS || tokio::task::spawn_blocking(move || has_note(&block, start_ms)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// An erased record has no event.
fn may_be_from_earlier_release(block: &Block) -> bool {
    let first = decode_outcomes(block).into_iter().find(|outcome| !outcome.event.is_empty());
    first.is_none_or(|outcome| outcome.event == CALL && outcome.detail(TIME_PRECISION).is_empty())
}

/// From `start_ms` on, the report finds a call's clear request by itself.
fn has_note(block: &Block, start_ms: u64) -> bool {
    let (records, outcomes) = (block.records(), decode_outcomes(block));
    let is_direct = |row| outcomes[records.row(row).1].detail(IMPORT_ID).is_empty();
    let heads = records.heads().filter(|head| head.rows.clone().any(is_direct));
    BTreeSet::from_iter(heads.map(|head| (head.context, head.at_ms < start_ms))).into_iter().any(
        |(index, is_earlier)| {
            let text = EventContext::decode(&records.contexts()[index]).unwrap_or_default().call.disposition;
            !is_routine_disposition(&text) && (is_earlier || !is_stop_disposition(&text))
        },
    )
}
