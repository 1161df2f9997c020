//! A shard's retained history of phone numbers, used to reconstruct which listings, opt-outs and exemptions were in
//! effect at a past time.

use serde::{Deserialize, Serialize};

use crate::base::ids::{RegistryId, TenantId, VersionId};
use crate::number::PhoneNumber;
use crate::optouts::exemption::Exemption;
use crate::optouts::suppression::{Removal, Suppression, request_effective_ms};
use crate::verdict::{Matches, OptOutMatch};

/// A query for the history of numbers in one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryQuery {
    /// The tenant whose opt-outs and exemptions to return.
    pub tenant: TenantId,
    /// The numbers to look up.
    pub numbers: Vec<PhoneNumber>,
    /// The list versions to look them up in.
    pub versions: Vec<(RegistryId, VersionId)>,
}

/// The response to a [`HistoryQuery`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryPage {
    /// The histories of a non-empty prefix of the queried numbers, in order.
    pub numbers: Vec<NumberHistory>,
    /// The queried versions that the shard no longer has.
    pub deleted: Vec<VersionId>,
    /// The newest catalog revision that has been announced to the shard.
    pub revision: u64,
}

/// The history of one number. Details are omitted, except for an exemption's source and brand.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberHistory {
    /// The queried versions that list the number.
    pub listed: Vec<VersionId>,
    /// The number's opt-outs, including removed ones.
    pub opt_outs: Vec<(RegistryId, Suppression, Option<Removal>)>,
    /// The number's exemptions, including revoked ones.
    pub exemptions: Vec<(Exemption, Option<Removal>)>,
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub answers: crate::optouts::reassigned::AnswerLog,
}

impl NumberHistory {
    /// Returns what a check at `at_ms` would have found with the `active` list versions.
    pub fn matches(&self, at_ms: u64, active: impl Iterator<Item = (RegistryId, VersionId)>) -> Matches {
        let exemptions = self
            .exemptions
            .iter()
            .filter(|(exemption, removal)| exemption.granted_ms <= at_ms && is_not_removed_at(removal, at_ms));
        Matches {
            lists: active.filter(|(_, version)| self.listed.contains(version)).map(|(registry, _)| registry).collect(),
            opt_outs: self.opt_outs_at(at_ms, |opt_out| opt_out.added_ms <= at_ms),
            exemptions: exemptions.map(|(exemption, _)| exemption.clone()).collect(),
        }
    }

    /// Returns the opt-outs that had been requested by `at_ms` but were entered later, and not undone.
    pub fn pending_opt_outs(&self, at_ms: u64) -> Vec<OptOutMatch> {
        let was_requested =
            |opt_out: &Suppression| opt_out.requested_ms.is_some_and(|ms| request_effective_ms(ms) <= at_ms);
        let is_undone = |id| {
            self.opt_outs.iter().any(|(_, entry, end)| entry.id == id && end.as_ref().is_some_and(Removal::is_undone))
        };
        self.opt_outs_at(at_ms, |opt_out| at_ms < opt_out.added_ms && was_requested(opt_out) && !is_undone(opt_out.id))
    }

    /// Returns when an opt-out or exemption was last added or removed, in Unix milliseconds, or 0 if there are none.
    pub fn last_changed_ms(&self) -> u64 {
        let opt_outs = self.opt_outs.iter().map(|(_, opt_out, removal)| (opt_out.added_ms, removal));
        let exemptions = self.exemptions.iter().map(|(exemption, removal)| (exemption.granted_ms, removal));
        let last = |(start_ms, end): (u64, &Option<Removal>)| {
            start_ms.max(end.as_ref().map_or(0, |removal| removal.removed_ms))
        };
        opt_outs.chain(exemptions).map(last).max().unwrap_or(0)
    }

    fn opt_outs_at(&self, at_ms: u64, has_started: impl Fn(&Suppression) -> bool) -> Vec<OptOutMatch> {
        let active = self.opt_outs.iter().filter(|(_, opt_out, removal)| {
            has_started(opt_out)
                && is_not_removed_at(removal, at_ms)
                && opt_out.expires_ms.is_none_or(|end| at_ms < end)
        });
        active.map(|(registry, opt_out, _)| OptOutMatch::new(*registry, opt_out)).collect()
    }
}

fn is_not_removed_at(removal: &Option<Removal>, at_ms: u64) -> bool {
    removal.as_ref().is_none_or(|removal| at_ms < removal.removed_ms)
}
