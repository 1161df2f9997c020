//! A tenant's settings for the calling hours and consent policies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{CallProfile, PolicyRules};
use crate::scope_name;
use crate::tenant::TenantOptions;

named_enum! {
    /// How a policy affects checks.
    #[derive(Default)]
    PolicyMode, "off, report or enforce" {
        /// The policy is not evaluated.
        Off = "off",
        /// Results include the policy's findings, but the verdict is unchanged.
        #[default]
        Report = "report",
        /// Like `Report`, but a violation also turns CLEAR into UNKNOWN.
        Enforce = "enforce",
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicySettings {
    /// The mode for calling hours.
    pub hours: PolicyMode,
    /// The mode for consent.
    pub consent: PolicyMode,
    /// The default call profile, which a campaign or a request can override.
    pub defaults: CallProfile,
    /// Each campaign's display name and default profile, keyed by [`scope_name::key`].
    pub campaigns: BTreeMap<String, (String, CallProfile)>,
    /// The tenant's own rules and no-call periods.
    pub rules: PolicyRules,
}

impl PolicySettings {
    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl TenantOptions {
    /// Fills in a call's profile from the defaults of its campaign, then of its tenant.
    ///
    /// An undeclared campaign may be a misspelling of any declared one, so it does not get a tenant default that some
    /// campaign overrides.
    pub fn resolve_profile(&self, requested: CallProfile, campaign: Option<&str>) -> CallProfile {
        let PolicySettings { mut defaults, ref campaigns, .. } = self.policies;
        let Some(name) = campaign.filter(|_| !campaigns.is_empty()) else { return requested.or(defaults) };
        if let Some((_, configured)) = scope_name::key(name).and_then(|key| campaigns.get(&key)) {
            return requested.or(*configured).or(defaults);
        }
        if self.campaigns.spellings().len() == 0 || self.campaigns.resolve(name).is_none() {
            for (_, other) in campaigns.values() {
                let other = other.or(defaults);
                defaults.channel.take_if(|configured| other.channel != Some(*configured));
                defaults.purpose.take_if(|configured| other.purpose != Some(*configured));
                defaults.technology.take_if(|configured| other.technology != Some(*configured));
            }
        }
        requested.or(defaults)
    }
}
