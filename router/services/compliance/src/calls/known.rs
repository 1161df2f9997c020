//! Tells a client whether its calls were reported before, and with which facts.
//!
//! This is a router's cache of the archive's calls on the days that clients report, and of the calls that it has recorded
//! since. It affects only the response: reports compare all records.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Duration;

use dnc_audit::archive::{Log, ScanScope};
use dnc_audit::{Error, convert};
use dnc_clock::DAY_MS;
use dnc_core::base::ids::TenantId;
use dnc_proof::block::Block;
use dnc_proof::entry::RecordKind;
use dnc_proof::facts::{Fact, RecordContext};
use dnc_proto::v1;
use foldhash::HashMap;
use foldhash::quality::FixedState;
use tokio::time::{Instant, timeout_at};

use super::details::{CALL, HAS_NOTE, LINE, REJECTED_IMPORT};
use crate::ComplianceService;
use crate::violations::events::decode_outcomes;

/// About 18 MB. Each tenant in the cache gets an equal share.
const MAX_CALLS: usize = 900_000;
/// A tenant's cache is dropped at this age.
const MAX_AGE: Duration = Duration::from_secs(3_600);
/// The longest that a request waits for the archive, and the shortest time between two reads of its checkpoint.
const READ_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub struct Fingerprint {
    /// The hash of the number, the call ID and the second. With an ID, the hour counts as a fact instead, so that a call in
    /// another time zone is recognized.
    call: u64,
    facts: u64,
    day: u64,
}

#[derive(Default)]
pub struct KnownCalls {
    tenants: BTreeMap<TenantId, TenantCalls>,
    log: Option<(Instant, Arc<Log>)>,
}

struct TenantCalls {
    created: Instant,
    /// The facts of each call's first report. For a later report, the key also has its facts.
    facts: HashMap<u64, u64>,
    /// By day, the first log entry that is not read yet.
    next_entries: BTreeMap<u64, u64>,
    is_full: bool,
    /// Lets one request at a time read the archive.
    reading: Arc<tokio::sync::Mutex<()>>,
}

impl Fingerprint {
    pub fn new(number: u64, id: &str, at_ms: u64, context: &RecordContext) -> Self {
        let (hasher, details) = (FixedState::default(), context.call.iter());
        let details = details.filter(|(name, _)| ![LINE, REJECTED_IMPORT, HAS_NOTE].contains(&name.as_str()));
        let (second, day) = (at_ms / 1_000, at_ms / DAY_MS);
        let first = hasher.hash_one((second, &context.brand, &context.campaign));
        let facts = details.fold(first, |all, detail| hasher.hash_one((all, detail)));
        let is_exact = !id.is_empty() && !second.is_multiple_of(60);
        Self { call: hasher.hash_one((number, id, if is_exact { second % 3_600 } else { second })), facts, day }
    }

    fn of_block(block: &Block) -> Vec<Self> {
        let (records, outcomes, mut all) = (block.records(), decode_outcomes(block), Vec::new());
        for head in records.heads() {
            let context = RecordContext::decode(&records.contexts()[head.context]).unwrap_or_default();
            let rows = head.rows.map(|row| records.row(row)).filter(|(_, outcome)| outcomes[*outcome].event == CALL);
            all.extend(rows.map(|(number, _)| Self::new(number, head.id, head.at_ms, &context)));
        }
        all
    }
}

impl KnownCalls {
    fn tenant(&mut self, tenant: TenantId) -> &mut TenantCalls {
        if !self.tenants.contains_key(&tenant) {
            let share = MAX_CALLS / (self.tenants.len() + 1);
            for calls in self.tenants.values_mut().filter(|calls| calls.facts.len() > share) {
                (calls.facts, calls.is_full) = (HashMap::default(), true);
            }
        }
        self.tenants.entry(tenant).or_insert_with(|| {
            let (facts, next_entries, reading) = Default::default();
            TenantCalls { created: Instant::now(), facts, next_entries, is_full: false, reading }
        })
    }

    fn insert(&mut self, tenant: TenantId, fingerprints: &[Fingerprint]) -> &mut TenantCalls {
        let (share, calls) = (MAX_CALLS / self.tenants.len().max(1), self.tenant(tenant));
        calls.is_full |= calls.facts.len() + fingerprints.len() > share;
        for Fingerprint { call, facts, .. } in fingerprints.iter().filter(|_| !calls.is_full) {
            if calls.facts.entry(*call).or_insert(*facts) != facts {
                calls.facts.insert(call ^ facts, *facts);
            }
        }
        calls
    }
}

impl ComplianceService {
    /// Sets the counts of repeated and changed calls.
    pub(super) async fn compare_with_known(
        &self,
        tenant: TenantId,
        fingerprints: &[Fingerprint],
        response: &mut v1::ReportCallsResponse,
        deadline: Instant,
    ) {
        self.known.lock().tenants.retain(|_, calls| calls.created.elapsed() < MAX_AGE);
        let days = fingerprints.iter().map(|fingerprint| fingerprint.day).collect();
        let is_read = matches!(
            timeout_at(deadline.min(Instant::now() + READ_TIME), self.read_known(tenant, days)).await,
            Ok(Ok(()))
        );
        let mut known = self.known.lock();
        let calls = known.tenant(tenant);
        for Fingerprint { call, facts, .. } in fingerprints {
            match calls.facts.get(call) {
                Some(first) if first == facts || calls.facts.contains_key(&(call ^ facts)) => response.repeated += 1,
                Some(_) => response.changed += 1,
                None => response.not_compared += u64::from(!is_read || calls.is_full),
            }
        }
    }

    pub(super) fn remember_calls(&self, tenant: TenantId, fingerprints: &[Fingerprint]) {
        self.known.lock().insert(tenant, fingerprints);
    }

    /// Cancel safe: the next request continues where this one stopped.
    async fn read_known(&self, tenant: TenantId, days: BTreeSet<u64>) -> Result<(), Error> {
        let reading = Arc::clone(&self.known.lock().tenant(tenant).reading);
        let _reading = reading.lock().await;
        let recent = self.known.lock().log.clone().filter(|(read, _)| read.elapsed() < READ_TIME);
        let (read, log) = match recent {
            Some(recent) => recent,
            None => (Instant::now(), self.audit.archiver()?.read_log().await?),
        };
        self.known.lock().log = Some((read, Arc::clone(&log)));
        let dir = convert::archive_dir(&self.cluster.snapshot().catalog, Some(tenant))?;
        let is_full = || self.known.lock().tenant(tenant).is_full;
        for day in days {
            let from_index = self.known.lock().tenant(tenant).next_entries.get(&day).copied().unwrap_or(0);
            if from_index >= log.size() || is_full() {
                continue;
            }
            let date = dnc_clock::utc_date(day * DAY_MS);
            let mut scan = self
                .audit
                .scan(&log, ScanScope { from_index, ..ScanScope::new(&dir, date..=date, Some(RecordKind::Calls)) })
                .await?;
            while !is_full()
                && let Some((name, Some(block))) = scan.next().await?
            {
                let fingerprints = tokio::task::spawn_blocking(move || Fingerprint::of_block(&block)).await?;
                self.known.lock().insert(tenant, &fingerprints).next_entries.insert(day, name.index + 1);
            }
            self.known.lock().tenant(tenant).next_entries.insert(day, log.size());
        }
        Ok(())
    }
}
