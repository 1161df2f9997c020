//! Batches that are being filled, or wait to be sent. This is on the way of every check, under a lock: it copies, and leaves all
//! words to [`Filling::into_batch`].

use std::collections::VecDeque;
use std::sync::Arc;

use dnc_clock::now_ms;
use dnc_cluster::actor;
use dnc_core::ids::TenantId;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proof::entry::Kind;
use dnc_proof::facts::{Context, Fact};
use dnc_proof::records::Records;
use dnc_read::judgement::SharedJudgement;
use dnc_read::policy::{PolicyResults, SharedConsent, SharedHours};
use foldhash::HashMap;

use super::batch::{Batch, Dropped, Part};
use super::{AuditIds, CheckRecord};
use crate::words;

/// A batch is full at so many bytes in memory. It has fewer when it is sent, and a command may have twice as many.
const FULL: usize = 1 << 20;
/// Full batches that wait at most.
const MAX_FULL: usize = 64;
/// What a record, a head, and a text or a piece of evidence take, about.
const ROW: usize = 12;
const HEAD: usize = 32;
const TEXT: usize = 256;

/// All that is not sent yet.
#[derive(Default)]
pub struct Queue {
    full: VecDeque<Filling>,
    open: Filling,
}

/// A batch in memory.
#[derive(Default)]
pub struct Filling {
    first: u64,
    records: u64,
    bytes: usize,
    through_ms: u64,
    dropped: Option<Dropped>,
    checks: HashMap<TenantId, Checks>,
    others: Vec<(Option<TenantId>, Kind, Records)>,
}

/// A tenant's checks. Their outcomes are still judgements.
#[derive(Default)]
struct Checks {
    records: Records,
    /// By their fields, one after the other.
    contexts: HashMap<Vec<u8>, u32>,
    fields: Vec<u8>,
    judgements: Vec<(Arc<SharedJudgement>, PolicyResults)>,
    /// By their addresses, which stay theirs as long as they are held here.
    outcomes: HashMap<[usize; 3], u32>,
}

// === impl Queue ===

impl Queue {
    /// Records of this run, dropped ones included.
    pub fn count(&self) -> u64 {
        self.open.first + self.open.records
    }

    /// Whether a batch is full.
    pub fn has_full(&self) -> bool {
        !self.full.is_empty()
    }

    /// Adds checks, if there is room.
    pub fn checks(&mut self, checked: &CheckRecord<'_>) -> bool {
        if !self.has_room(checked.numbers.len()) {
            return false;
        }
        let mut next = 0;
        while next < checked.numbers.len() {
            next = self.open.checks(checked, next);
            self.close_if_full();
        }
        true
    }

    /// Adds other records, if there is room.
    pub fn others(&mut self, tenant: Option<TenantId>, kind: Kind, records: Records) -> bool {
        if !self.has_room(records.len()) {
            return false;
        }
        self.open.records += records.len() as u64;
        let texts = records.contexts().iter().chain(records.outcomes()).map(String::len).sum::<usize>();
        self.open.bytes += (records.len() * 2 * TEXT).max(records.len() * TEXT + texts);
        self.open.others.push((tenant, kind, records));
        self.close_if_full();
        true
    }

    /// The oldest batch: a full one, or else the open one if it has records or is `wanted` all the same.
    pub fn next(&mut self, wanted: bool) -> Option<Filling> {
        self.full.pop_front().or_else(|| (wanted || self.open.records > 0).then(|| self.close()))
    }

    /// Whether there is room for more; if there is not, so many records are dropped.
    fn has_room(&mut self, records: usize) -> bool {
        if self.full.len() < MAX_FULL {
            return true;
        }
        let (records, now) = (records as u64, now_ms());
        let dropped = self.open.dropped.get_or_insert(Dropped { records: 0, from_ms: now, until_ms: now });
        (dropped.records, dropped.until_ms) = (dropped.records + records, now);
        self.open.records += records;
        dnc_pipeline::telemetry::audit_records("dropped", records);
        false
    }

    fn close_if_full(&mut self) {
        if self.open.bytes >= FULL {
            let full = self.close();
            self.full.push_back(full);
        }
    }

    fn close(&mut self) -> Filling {
        let next = Filling { first: self.count(), ..Filling::default() };
        Filling { through_ms: now_ms(), ..std::mem::replace(&mut self.open, next) }
    }
}

// === impl Filling ===

impl Filling {
    /// Adds checks from this one on, until it is full. The first that is left.
    fn checks(&mut self, checked: &CheckRecord<'_>, first: usize) -> usize {
        let checks = self.checks.entry(checked.asker.tenant).or_default();
        let (distinct, before) = (checked.judgements.distinct(), checks.records.len());
        let (policies, mut next, mut bytes) = (checked.judgements.policies(), first, self.bytes);
        let (mut has_head, each) = (false, checked.asked.len() > 1);
        for (number, place) in checked.numbers[first..].iter().zip(checked.judgements.places().skip(first)) {
            let hours = policies.hours(next).filter(|_| !checked.call_later);
            next += 1;
            if checked.asks_again && distinct[place].verdict() == Verdict::Unknown(Cause::Unavailable) {
                continue;
            }
            let outcome = checks.outcome(&distinct[place], hours, policies.consent(place), &mut bytes);
            if each || !has_head {
                let asked = &checked.asked[if each { next - 1 } else { 0 }];
                let context = checks.context(checked, asked, &mut bytes);
                checks.records.begin(checked.at_ms, checked.micros, context, asked.call_id);
                (has_head, bytes) = (true, bytes + HEAD + asked.call_id.len());
            }
            checks.records.push(number.to_u64(), outcome);
            bytes += ROW;
            if bytes >= FULL {
                break;
            }
        }
        self.records += (checks.records.len() - before) as u64;
        self.bytes = bytes;
        next
    }

    /// Words it and compresses it. Blocks for some milliseconds.
    pub fn into_batch(self, run: u128, is_last: bool) -> Batch {
        let checks = self.checks.into_iter().map(|(tenant, Checks { mut records, judgements, .. })| {
            for (judged, results) in &judgements {
                records.add_outcome(words::policy::checked(words::check(judged), results).encode());
            }
            (Some(tenant), Kind::Checks, records)
        });
        let parts = checks.chain(self.others).filter(|(_, _, records)| !records.is_empty());
        Batch {
            run,
            router: actor::router().into(),
            first: self.first,
            end: self.first + self.records,
            through_ms: self.through_ms,
            is_last,
            dropped: self.dropped,
            parts: parts.map(|(tenant, kind, records)| Part { tenant, kind, records: records.encode() }).collect(),
        }
    }
}

// === impl Checks ===

impl Checks {
    #[inline]
    fn outcome(
        &mut self,
        judged: &Arc<SharedJudgement>,
        hours: Option<&SharedHours>,
        consent: Option<&SharedConsent>,
        bytes: &mut usize,
    ) -> u32 {
        let key = [
            Arc::as_ptr(judged).addr(),
            hours.map_or(0, |it| Arc::as_ptr(it).addr()),
            consent.map_or(0, |it| Arc::as_ptr(it).addr()),
        ];
        *self.outcomes.entry(key).or_insert_with(|| {
            let (judgement, policies) =
                (judged.judgement(), 2 * usize::from(hours.is_some()) + usize::from(consent.is_some()));
            *bytes += TEXT * (1 + judgement.evidence.len() + judgement.missing.len() + policies);
            self.judgements
                .push((Arc::clone(judged), PolicyResults { hours: hours.cloned(), consent: consent.cloned() }));
            (self.judgements.len() - 1) as u32
        })
    }

    fn context(&mut self, checked: &CheckRecord<'_>, asked: &AuditIds<'_>, bytes: &mut usize) -> u32 {
        let [brand, campaign] =
            [&checked.asker.brand, &checked.asker.campaign].map(|said| said.as_deref().unwrap_or(""));
        self.fields.clear();
        self.fields.extend_from_slice(&checked.revision.to_le_bytes());
        for field in [asked.key, asked.checked_by, brand, campaign, checked.api] {
            // No text holds this byte.
            self.fields.push(0xff);
            if !field.is_empty() {
                self.fields.extend_from_slice(field.as_bytes());
            }
        }
        if let Some(known) = self.contexts.get(&self.fields) {
            return *known;
        }
        let context = Context {
            key: asked.key.into(),
            checked_by: asked.checked_by.into(),
            brand: brand.into(),
            campaign: campaign.into(),
            router: actor::router().into(),
            api: checked.api.into(),
            revision: checked.revision,
            ..Context::default()
        };
        *bytes += TEXT + self.fields.len();
        let at = self.records.add_context(context.encode());
        self.contexts.insert(self.fields.clone(), at);
        at
    }
}
