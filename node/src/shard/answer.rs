//! The hot path: what a replica knows of some numbers.
//!
//! The caller notes the replica's standing in the log first. Then this reads the overlay, and then
//! the live index: an entry that the standing names is in the overlay, or was applied before the overlay
//! let go of it, and then the index has it.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use dnc_core::bits::Bits;
use dnc_core::command::Seal;
use dnc_core::exemption::Exemption;
use dnc_core::ids::{RegistryId, RequestId, TenantId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::LiveFinding;
use dnc_core::view::View;
use dnc_planted::Bug;
use smallvec::SmallVec;

use super::live_index::{Effect, LiveIndex};
use super::overlay::Pending;
use super::quotients::Probe;
use super::versions::{Prepared, Wanted};
use super::{Shard, ShardError};

/// Numbers of which what a list holds is brought from memory at once, while it is seen whether they belong here: a processor has some ten
/// lines of memory on their way, and whoever asks for more waits.
const FETCHED: usize = 8;

/// What a replica knows of the numbers of a question.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// What the versions of the view list, for each that lists any; `None` if a version of the view is not resident here.
    pub bulk: Option<Vec<Listed>>,
    /// Suppressions that stand, or will as soon as the log is applied.
    pub live: Vec<LiveHit>,
    /// Exemptions that stand, that no entry of the log revokes, and that have not ended by the given time.
    pub exemptions: Vec<ExemptHit>,
}

/// An answer in which what lists hold is missing yet.
pub struct Begun<'a> {
    numbers: &'a [PhoneNumber],
    found: Found,
    /// The versions of the view, if all are resident here.
    residents: Option<Prepared>,
    /// Where each of these looks for the numbers.
    probes: SmallVec<[Vec<Probe>; 2]>,
}

/// The numbers that a bulk registry lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The registry.
    pub registry: RegistryId,
    /// Which of the question.
    pub numbers: Bits,
}

/// A suppression of a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveHit {
    /// Position in the question.
    pub at: usize,
    /// As much of it as judges.
    pub finding: LiveFinding,
}

/// An exemption of a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExemptHit {
    /// Position in the question.
    pub at: usize,
    /// As much of it as judges: without its texts and the time of its grant.
    pub exemption: Exemption,
}

/// What the log's tail does to the numbers of a question.
#[derive(Default)]
struct Tail {
    listed: HashSet<(usize, RegistryId, TenantId, RequestId)>,
    /// Tenants of which an opt-out or a revocation ends exemptions.
    ended: HashSet<(usize, TenantId)>,
}

// === impl Shard ===

impl Shard {
    /// What this replica knows of these numbers, by this view and at this time (by this node's clock:
    /// it can end exemptions, never suppressions). Called after the replica's standing was noted.
    pub fn answer(&self, numbers: &[PhoneNumber], view: Option<&View>, now_ms: u64) -> Result<Found, ShardError> {
        self.begin(numbers, view, now_ms).map(Begun::finish)
    }

    /// The same in two steps, for who asks many shards: what lists hold is on its way from memory after the first, and there for the second
    /// if something else is done between them.
    pub fn begin<'a>(
        &self,
        numbers: &'a [PhoneNumber],
        view: Option<&View>,
        now_ms: u64,
    ) -> Result<Begun<'a>, ShardError> {
        let residents = view.and_then(|view| self.versions.prepared(view));
        let lists = || residents.iter().flat_map(|all| all.iter()).map(|(_, resident)| resident);
        let mut probes: SmallVec<[_; 2]> = lists().map(|list| list.room(numbers.len())).collect();
        let mut before = None;
        let state = self.loaded.load();
        let filter = state.as_ref().map(|loaded| loaded.standing.current()).filter(|filter| !filter.is_empty());
        for some in numbers.chunks(FETCHED) {
            lists().zip(&mut probes).for_each(|(list, probes)| list.seek(some, probes));
            if let Some(filter) = &filter {
                some.iter().for_each(|number| filter.fetch(*number));
            }
            // Numbers that come in order share their block, and with it their shard, with the one before them.
            let is_ours =
                |number: &PhoneNumber| before.replace(number.block()) == Some(number.block()) || self.owns(*number);
            if !some.iter().all(is_ours) {
                return Err(ShardError::Foreign);
            }
        }
        let mut found = Found::default();
        let tail = match dnc_planted::is(Bug::IgnoreLogTail) {
            true => Tail::default(),
            false => self.read_tail(numbers, &mut found.live)?,
        };
        // Only now the state: the overlay lets go of what the state has.
        let loaded = self.loaded.load();
        let loaded = loaded.as_ref().ok_or(ShardError::Starting)?;
        let (mut hits, mut false_hits) = (0, 0);
        let filter = loaded.standing.current();
        if !filter.is_empty() {
            for (at, number) in numbers.iter().enumerate() {
                if filter.may_contain(*number) {
                    let any = read_standing(&loaded.index.read(), at, *number, &tail, now_ms, &mut found);
                    hits += 1;
                    false_hits += u64::from(!any);
                }
            }
        }
        self.filtered.misses.fetch_add(numbers.len() as u64 - hits, Ordering::Relaxed);
        if hits > 0 {
            self.filtered.hits.fetch_add(hits, Ordering::Relaxed);
            self.filtered.false_hits.fetch_add(false_hits, Ordering::Relaxed);
        }
        Ok(Begun { numbers, found, residents, probes })
    }

    /// Newest catalog revision that a barrier in the log names, applied or not.
    pub fn barrier(&self) -> u64 {
        self.barrier.load(Ordering::Acquire)
    }

    /// What a sealed and resident version holds here.
    pub fn seal_of(&self, registry: RegistryId, version: VersionId) -> Option<Seal> {
        self.versions.resident((registry, version)).map(|resident| resident.seal())
    }

    /// Says which sealed versions must be resident.
    pub fn want(&self, wanted: Wanted) -> Result<(), ShardError> {
        let loaded = self.loaded.load_full();
        self.versions.want(loaded.as_ref().map(|loaded| &loaded.state), wanted)
    }

    fn read_tail(&self, numbers: &[PhoneNumber], live: &mut Vec<LiveHit>) -> Result<Tail, ShardError> {
        if let Some(index) = self.overlay.unreadable() {
            return Err(ShardError::Unreadable(index));
        }
        let mut tail = Tail::default();
        self.overlay.find(numbers, |at, pending| match pending {
            Pending::Listed(finding) => {
                if finding.origin.ends_exemptions() {
                    tail.ended.insert((at, finding.tenant));
                }
                // The same request may be in the log more than once.
                if tail.listed.insert((at, finding.registry, finding.tenant, finding.id)) {
                    live.push(LiveHit { at, finding: finding.clone() });
                }
            }
            Pending::Revoked(tenant) => {
                tail.ended.insert((at, *tenant));
            }
        });
        Ok(tail)
    }
}

// === impl Begun ===

impl Begun<'_> {
    /// Looks up what lists hold.
    pub fn finish(self) -> Found {
        let bulk = self.residents.map(|residents| {
            let listed = residents.iter().zip(&self.probes).map(|((registry, resident), probes)| Listed {
                registry: *registry,
                numbers: resident.holding_probed(self.numbers, probes),
            });
            listed.filter(|listed| listed.numbers.any()).collect()
        });
        Found { bulk, ..self.found }
    }
}

/// Reads what stands for a number, but for what the tail has shown or hides; whether anything does.
fn read_standing(
    index: &LiveIndex,
    at: usize,
    number: PhoneNumber,
    tail: &Tail,
    now_ms: u64,
    found: &mut Found,
) -> bool {
    let standing = index.of(number);
    for (name, effect) in &standing {
        let id = name.id();
        match **effect {
            Effect::Suppression { registry, tenant, ref scope, origin } => {
                if !tail.listed.contains(&(at, registry, tenant, id)) {
                    let finding = LiveFinding { registry, id, tenant, scope: scope.clone(), origin };
                    found.live.push(LiveHit { at, finding });
                }
            }
            Effect::Exemption { tenant, ground, since, expires_ms, ref details } => {
                let details = details.to_vec();
                let exemption = Exemption { id, tenant, ground, since, expires_ms, granted_ms: 0, details };
                if !tail.ended.contains(&(at, tenant)) && !exemption.has_expired(now_ms) {
                    found.exemptions.push(ExemptHit { at, exemption });
                }
            }
        }
    }
    !standing.is_empty()
}
