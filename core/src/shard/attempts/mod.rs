//! Counts a tenant's call attempts to one number in rolling windows. A shard applies these operations in log order, so
//! the test of a limit and the reservation are one step. Needs feature level 6.
//!
//! Times are Unix milliseconds. The stored field names are short, because every limited call writes them.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::base::ids::{RequestId, TenantId};
use crate::base::scope_name;
use crate::catalog::tenant::TenantOptions;
use crate::number::PhoneNumber;
use crate::policy::{AttemptRule, CallProfile};

/// A call starts within this time after its reservation. Until then, a request with the same call ID reuses it.
pub const DIAL_TIME_MS: u64 = 60_000;
/// A reported call belongs to a reservation with its call ID that is at most this much older.
const MAX_DIAL_DELAY_MS: u64 = 3_600_000;
/// How far a wrong time zone can have moved the calls of a replaced import.
pub const MAX_ZONE_SHIFT: jiff::SignedDuration = jiff::SignedDuration::from_hours(16);
/// Time zones differ by multiples of this.
const ZONE_STEP_S: i64 = 900;
/// The tolerated difference between two clocks.
const MAX_SKEW_MS: u64 = 2_000;
/// The most attempts that are stored for one number and tenant.
const MAX_ATTEMPTS: usize = 200;
/// The bits of a tag that hash a name. Those above have its generation, and names of different generations match.
const NAME_BITS: u32 = 24;

/// A call's brand, campaign, channel, purpose and technology. 0 matches every value, and a hash collision only makes a
/// limit stricter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallTags([u32; 5]);

/// The hash of a call ID, or 0 without one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallKey(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    #[serde(rename = "m")]
    pub max: u32,
    #[serde(rename = "w")]
    pub window_ms: u64,
    /// The attempts that count.
    #[serde(rename = "f")]
    pub filter: CallTags,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttemptAction {
    Read,
    /// Reserves an attempt unless a limit is reached.
    Reserve,
    /// Reserves an attempt even beyond a limit, because the policy only reports.
    Count,
    /// Counts a call that was made, and started by this time.
    Report(u64),
    /// Frees the reservation of a call that was not dialed.
    Release,
    /// Like `Report`, for a call in a log. Needs feature level 7.
    ReportFromLog(u64, LogTags),
}

/// The hashes of a call log's import, and of the one that it corrects or 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogTags {
    #[serde(rename = "l")]
    own: u32,
    #[serde(rename = "r")]
    replaced: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptRequest {
    #[serde(rename = "o")]
    pub tenant: TenantId,
    #[serde(rename = "n")]
    pub number: PhoneNumber,
    #[serde(rename = "a")]
    pub action: AttemptAction,
    /// A retry has the same ID. For a report, it identifies the call's time.
    #[serde(rename = "i")]
    pub id: u64,
    #[serde(rename = "c")]
    pub call: CallKey,
    #[serde(rename = "t")]
    pub at_ms: u64,
    #[serde(rename = "g")]
    pub tags: CallTags,
    #[serde(rename = "l")]
    pub limits: Vec<Limit>,
}

/// The result of a request. `limit` is the index of the limit that is closest to being reached, or that blocks the longest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AttemptReply {
    /// `used` includes the request's own reservation.
    Within {
        limit: usize,
        used: u32,
    },
    Reached {
        limit: usize,
        used: u32,
        next_ms: u64,
    },
    /// Whether a report or a release took effect, now or earlier.
    Applied(bool),
}

/// A tenant's recent attempts to one number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptLog {
    #[serde(rename = "a")]
    attempts: Vec<Attempt>,
    /// Until this time, an attempt that did not fit would still count.
    #[serde(rename = "o")]
    overflow_until_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Attempt {
    /// The request that made, reported or released it.
    #[serde(rename = "i")]
    id: u64,
    #[serde(rename = "c")]
    call: CallKey,
    #[serde(rename = "t")]
    at_ms: u64,
    /// The latest time at which the call can have started. Windows count from here.
    #[serde(rename = "d")]
    dialed_by_ms: u64,
    /// The longest window that it counts in.
    #[serde(rename = "w")]
    window_ms: u64,
    #[serde(rename = "g")]
    tags: CallTags,
    #[serde(rename = "s")]
    state: AttemptState,
    /// The hash of the only call log that has it, or 0.
    #[serde(rename = "l", default, skip_serializing_if = "crate::codec::is_default")]
    log: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum AttemptState {
    Reserved,
    /// A later call had the same call ID, so a release is not about this one.
    Pinned,
    Dialed,
    /// It no longer counts, and is kept to recognize a retry of the release.
    Released,
}

impl AttemptRule {
    /// The limit for a call, unless the call is certainly of another kind or campaign.
    pub fn limit(&self, options: &TenantOptions, call: CallTags) -> Option<Limit> {
        let filter = CallTags::new(options, ["", &self.campaign], self.profile).with_brand_of(call);
        filter.overlaps(call).then_some(Limit { max: self.max, window_ms: self.window_ms(), filter })
    }
}

impl CallTags {
    /// A name that the tenant has not declared may be a misspelling, so it matches every name.
    pub fn new(options: &TenantOptions, [brand, campaign]: [&str; 2], profile: CallProfile) -> Self {
        let tag = |key: Option<String>, generation: u8| {
            key.map_or(0, |key| {
                u32::from(generation) << NAME_BITS | (xxh3_64(key.as_bytes()) >> (64 - NAME_BITS)) as u32
            })
        };
        let brand = tag(options.brands.declared_key(brand), options.policies.attempts.brand_generation);
        let campaign = tag(options.campaigns.declared_key(campaign), 0);
        let technology = profile.technology.map(|technology| technology.legal_category());
        // The values of each field have different initials.
        let [channel, purpose, technology] =
            CallProfile { technology, ..profile }.names().map(|name| name.bytes().next().map_or(0, u32::from));
        Self([brand, campaign, channel, purpose, technology])
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.0
            .into_iter()
            .zip(other.0)
            .all(|(own, other)| own == 0 || other == 0 || own == other || (own ^ other) >> NAME_BITS != 0)
    }

    pub fn with_brand_of(mut self, call: Self) -> Self {
        self.0[0] = call.0[0];
        self
    }

    fn union(self, other: Self) -> Self {
        Self(std::array::from_fn(|index| if self.0[index] == other.0[index] { self.0[index] } else { 0 }))
    }
}

impl CallKey {
    /// A placeholder such as `null` or `${UNIQUEID}` is no ID, because different calls share it.
    pub fn new(call_id: &str) -> Self {
        let has_digits = call_id.bytes().filter(|byte| (b'1'..=b'9').contains(byte)).count() > 2;
        let is_id = has_digits || (!call_id.is_empty() && scope_name::exact_key(call_id).is_some());
        Self(if is_id { xxh3_64(call_id.trim().as_bytes()) } else { 0 })
    }

    pub fn is_none(self) -> bool {
        self.0 == 0
    }

    fn is_same(self, other: Self) -> bool {
        self == other && !self.is_none()
    }
}

impl LogTags {
    pub fn new(own: RequestId, replaced: Option<RequestId>) -> Self {
        let hash = |id: RequestId| xxh3_64(&id.0.to_be_bytes()) as u32 | 1;
        Self { own: hash(own), replaced: replaced.filter(|id| *id != own).map_or(0, hash) }
    }

    pub fn is_correction(self) -> bool {
        self.replaced != 0
    }
}

/// Whether two times, in seconds, differ at most by a time zone and by missing seconds.
pub fn may_be_same_time(old_s: i64, new_s: i64) -> bool {
    let unit_s = if old_s % 60 == 0 || new_s % 60 == 0 { 60 } else { 1 };
    let shift_s = (new_s / unit_s).saturating_sub(old_s / unit_s).saturating_mul(unit_s);
    shift_s % ZONE_STEP_S == 0 && shift_s.saturating_abs() <= MAX_ZONE_SHIFT.as_secs()
}

impl AttemptRequest {
    pub fn longest_window_ms(&self) -> u64 {
        self.limits.iter().map(|limit| limit.window_ms).max().unwrap_or(0)
    }

    fn to_attempt(&self, dialed_by_ms: u64, state: AttemptState) -> Attempt {
        let Self { id, call, at_ms, tags, .. } = *self;
        Attempt { id, call, at_ms, dialed_by_ms, window_ms: self.longest_window_ms(), tags, state, log: 0 }
    }
}

impl Attempt {
    fn expires_ms(&self) -> u64 {
        self.dialed_by_ms.saturating_add(self.window_ms)
    }

    fn is_reservation(&self) -> bool {
        matches!(self.state, AttemptState::Reserved | AttemptState::Pinned)
    }

    /// Adds what another request says about the same call. It can only make the attempt count for more.
    fn widen(&mut self, other: Self) {
        self.dialed_by_ms = self.dialed_by_ms.max(other.dialed_by_ms);
        self.window_ms = self.window_ms.max(other.window_ms);
        if other.state != AttemptState::Dialed || !self.tags.overlaps(other.tags) {
            self.tags = self.tags.union(other.tags);
        }
    }
}

impl AttemptLog {
    pub fn apply(&mut self, request: &AttemptRequest) -> AttemptReply {
        match request.action {
            AttemptAction::Read => self.test(request, self.own_reservation(request)),
            AttemptAction::Reserve | AttemptAction::Count => self.reserve(request),
            AttemptAction::Report(dialed_by_ms) => self.report(request.to_attempt(dialed_by_ms, AttemptState::Dialed)),
            AttemptAction::ReportFromLog(dialed_by_ms, logs) => {
                let new = Attempt { log: logs.own, ..request.to_attempt(dialed_by_ms, AttemptState::Dialed) };
                self.remove_replaced(new, logs.replaced);
                self.report(new)
            }
            AttemptAction::Release => AttemptReply::Applied(self.release(request)),
        }
    }

    /// When the last attempt stops counting; 0 if there is none.
    pub fn expires_ms(&self) -> u64 {
        self.attempts.iter().map(Attempt::expires_ms).fold(self.overflow_until_ms, u64::max)
    }

    pub fn remove_expired(&mut self, now_ms: u64) {
        self.attempts.retain(|attempt| attempt.expires_ms() > now_ms);
    }

    fn own_reservation(&self, request: &AttemptRequest) -> Option<usize> {
        self.attempts.iter().position(|old| {
            let is_same_call = old.call.is_same(request.call) && old.at_ms.abs_diff(request.at_ms) < DIAL_TIME_MS;
            old.is_reservation() && (old.id == request.id || is_same_call)
        })
    }

    fn test(&self, request: &AttemptRequest, own: Option<usize>) -> AttemptReply {
        let results = request.limits.iter().enumerate().map(|(index, limit)| {
            let counts = |(position, old): &(usize, &Attempt)| {
                Some(*position) != own && old.state != AttemptState::Released && old.tags.overlaps(limit.filter)
            };
            let ends = self.attempts.iter().enumerate().filter(counts);
            let ends = ends.map(|(_, old)| old.dialed_by_ms.saturating_add(limit.window_ms));
            let mut ends = Vec::from_iter(ends.filter(|end| *end > request.at_ms));
            ends.sort_unstable();
            let next_ms = ends.len().checked_sub(limit.max.max(1) as usize).map_or(0, |oldest| ends[oldest]);
            (next_ms, ends.len() as i64 - i64::from(limit.max), index, ends.len() as u32)
        });
        let (next_ms, _, limit, used) = results.max().unwrap_or_default();
        match next_ms.max(self.overflow_until_ms) {
            next_ms if next_ms > request.at_ms => AttemptReply::Reached { limit, used, next_ms },
            _ => AttemptReply::Within {
                limit,
                used: used + u32::from(own.is_some() || request.action != AttemptAction::Read),
            },
        }
    }

    fn reserve(&mut self, request: &AttemptRequest) -> AttemptReply {
        let own = self.own_reservation(request);
        let reply = self.test(request, own);
        let is_dialed = request.action == AttemptAction::Count || matches!(reply, AttemptReply::Within { .. });
        for (position, old) in self.attempts.iter_mut().enumerate() {
            if old.is_reservation() && old.call.is_same(request.call) && Some(position) != own {
                old.state = AttemptState::Pinned;
            }
        }
        if is_dialed {
            let new = request.to_attempt(request.at_ms.saturating_add(DIAL_TIME_MS), AttemptState::Reserved);
            match own {
                Some(own) => self.attempts[own].widen(new),
                None => self.push(new),
            }
        }
        reply
    }

    /// Removes the same call of a replaced log, whose time zone may have been wrong. A retry removes no other.
    fn remove_replaced(&mut self, new: Attempt, replaced: u32) {
        let seconds = |attempt: &Attempt| (attempt.at_ms / 1_000) as i64;
        let is_retry = self.attempts.iter().any(|old| (old.id, old.call, old.log) == (new.id, new.call, new.log));
        let is_same = |old: &Attempt| {
            old.log == replaced
                && (old.call == new.call || old.call.is_none())
                && may_be_same_time(seconds(old), seconds(&new))
        };
        if let Some(index) = self.attempts.iter().position(is_same).filter(|_| replaced != 0 && !is_retry) {
            self.attempts.remove(index);
        }
    }

    fn report(&mut self, new: Attempt) -> AttemptReply {
        let rank = |old: &Attempt| {
            let (is_same_id, lacks_id) = (old.call.is_same(new.call), old.call.is_none() || new.call.is_none());
            let max_delay_ms = if is_same_id { MAX_DIAL_DELAY_MS } else { DIAL_TIME_MS };
            let times = new.at_ms.saturating_sub(max_delay_ms)..=new.dialed_by_ms.saturating_add(MAX_SKEW_MS);
            let is_repeat = old.state == AttemptState::Dialed && old.id == new.id;
            let fits = is_repeat || (old.is_reservation() && times.contains(&old.at_ms));
            (fits && (is_same_id || (lacks_id && old.tags.overlaps(new.tags)))).then_some((
                !is_repeat,
                !is_same_id,
                old.at_ms.abs_diff(new.at_ms),
            ))
        };
        match self.attempts.iter_mut().filter_map(|old| Some((rank(old)?, old))).min_by_key(|(rank, _)| *rank) {
            Some((_, old)) => {
                old.widen(new);
                // A reservation or another report shows that the call was made at this time.
                old.log = if old.log == new.log { new.log } else { 0 };
                (old.id, old.state) = (new.id, new.state);
                old.call = if new.call.is_none() { old.call } else { new.call };
            }
            None => self.push(new),
        }
        AttemptReply::Applied(true)
    }

    fn release(&mut self, request: &AttemptRequest) -> bool {
        let mut own = Vec::from_iter(self.attempts.iter_mut().filter(|old| old.call.is_same(request.call)));
        if own.iter().any(|old| old.state == AttemptState::Released && old.id == request.id) {
            return true;
        }
        own.retain(|old| old.state == AttemptState::Reserved && old.at_ms <= request.at_ms.saturating_add(MAX_SKEW_MS));
        own.pop().map(|old| (old.id, old.state) = (request.id, AttemptState::Released)).is_some()
    }

    fn push(&mut self, new: Attempt) {
        self.attempts.push(new);
        if self.attempts.len() > MAX_ATTEMPTS {
            let end_ms = |old: &Attempt| if old.state == AttemptState::Released { 0 } else { old.expires_ms() };
            self.attempts.sort_by_key(end_ms);
            self.overflow_until_ms = self.overflow_until_ms.max(end_ms(&self.attempts.remove(0)));
        }
    }
}
