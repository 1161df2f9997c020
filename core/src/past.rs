//! What a shard still knows about the past of some numbers, and what of it was in force at a time.

use serde::{Deserialize, Serialize};

use crate::exemption::Exemption;
use crate::ids::{RegistryId, TenantId, VersionId};
use crate::number::PhoneNumber;
use crate::suppression::{Removal, Suppression};
use crate::verdict::{Findings, LiveFinding};

const HOUR_MS: u64 = 3_600_000;

/// A query for the past of numbers of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastQuery {
    /// Whose opt-outs and exemptions.
    pub tenant: TenantId,
    /// The numbers.
    pub numbers: Vec<PhoneNumber>,
    /// The list versions to look them up in.
    pub versions: Vec<(RegistryId, VersionId)>,
}

/// The response to a [`PastQuery`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastPage {
    /// One for each of the first numbers of the query; at least one.
    pub numbers: Vec<NumberPast>,
    /// The versions of the query that the shard no longer has.
    pub deleted: Vec<VersionId>,
    /// The newest catalog revision that the shard knows to be in force.
    pub revision: u64,
}

/// The past of one number. Details are omitted, except for an exemption's source and brand.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberPast {
    /// The versions of the query that list it.
    pub listed: Vec<VersionId>,
    /// Its opt-outs, including removed ones.
    pub opt_outs: Vec<(RegistryId, Suppression, Option<Removal>)>,
    /// Its exemptions, including ended ones.
    pub exemptions: Vec<(Exemption, Option<Removal>)>,
}

/// The time from which a call comes after an opt-out request. Midnight UTC stands for a date without a time; the request was made
/// during a call on that date, perhaps, so it counts from the end of that date in Hawaii.
pub fn request_counts_from(requested_ms: u64) -> u64 {
    if requested_ms.is_multiple_of(24 * HOUR_MS) { requested_ms + 34 * HOUR_MS } else { requested_ms }
}

impl NumberPast {
    /// What a check at this time would have found, with these versions active.
    pub fn findings(&self, at_ms: u64, active: impl Iterator<Item = (RegistryId, VersionId)>) -> Findings {
        let exemptions = self.exemptions.iter().filter(|(it, removal)| it.granted_ms <= at_ms && lasts(removal, at_ms));
        Findings {
            bulk: active.filter(|(_, version)| self.listed.contains(version)).map(|(registry, _)| registry).collect(),
            live: self.opt_outs_at(at_ms, |opt_out| opt_out.added_ms <= at_ms),
            exemptions: exemptions.map(|(exemption, _)| exemption.clone()).collect(),
        }
    }

    /// The opt-outs that had been requested at this time, and were entered later.
    pub fn pending(&self, at_ms: u64) -> Vec<LiveFinding> {
        let was_requested = |it: &Suppression| it.requested_ms.is_some_and(|ms| request_counts_from(ms) <= at_ms);
        self.opt_outs_at(at_ms, |opt_out| at_ms < opt_out.added_ms && was_requested(opt_out))
    }

    /// The time of the last change.
    pub fn latest_ms(&self) -> u64 {
        let opt_outs = self.opt_outs.iter().map(|(_, opt_out, removal)| (opt_out.added_ms, removal));
        let exemptions = self.exemptions.iter().map(|(exemption, removal)| (exemption.granted_ms, removal));
        let last = |(start_ms, end): (u64, &Option<Removal>)| start_ms.max(end.as_ref().map_or(0, |it| it.removed_ms));
        opt_outs.chain(exemptions).map(last).max().unwrap_or(0)
    }

    fn opt_outs_at(&self, at_ms: u64, has_started: impl Fn(&Suppression) -> bool) -> Vec<LiveFinding> {
        let all = self.opt_outs.iter().filter(|(_, it, removal)| {
            has_started(it) && lasts(removal, at_ms) && it.expires_ms.is_none_or(|end| at_ms < end)
        });
        all.map(|(registry, opt_out, _)| LiveFinding::of(*registry, opt_out)).collect()
    }
}

fn lasts(removal: &Option<Removal>, at_ms: u64) -> bool {
    removal.as_ref().is_none_or(|removal| at_ms < removal.removed_ms)
}
