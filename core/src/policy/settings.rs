//! A tenant's settings for the policies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{CallProfile, PolicyRules};
use crate::base::scope_name;
use crate::catalog::tenant::TenantOptions;
use crate::number::jurisdiction::Jurisdiction;
use crate::shard::attempts::AttemptGap;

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
    /// Each campaign's display name and default profile, keyed by [`scope_name::key`]. From feature level 6, further
    /// campaigns with the same key have `#` and their [`scope_name::exact_key`] appended.
    pub campaigns: BTreeMap<String, (String, CallProfile)>,
    /// The tenant's own rules and no-call periods.
    pub rules: PolicyRules,
    /// The mode for state rules. This and the next field need feature level 6.
    #[serde(skip_serializing_if = "PolicyMode::is_default")]
    pub state_rules: PolicyMode,
    /// The states whose own lists the tenant does not need, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub waived_states: BTreeMap<Jurisdiction, String>,
    #[serde(skip_serializing_if = "crate::codec::is_default")]
    pub attempts: AttemptSettings,
}

/// Needs feature level 6.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptSettings {
    pub mode: PolicyMode,
    /// The losses of counts that no longer block calls.
    pub accepted_gap: AttemptGap,
    /// Changes when a brand is removed. It may have been renamed, so earlier attempts then count for every brand.
    #[serde(default)]
    pub brand_generation: u8,
}

impl Default for AttemptSettings {
    /// The policy is off, because it writes.
    fn default() -> Self {
        Self { mode: PolicyMode::Off, accepted_gap: AttemptGap::default(), brand_generation: 0 }
    }
}

impl PolicyMode {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl PolicySettings {
    /// The key under which a campaign's defaults are stored, or would be. `None` for a placeholder.
    pub fn campaign_key(&self, name: &str) -> Option<String> {
        let (key, exact) = (scope_name::key(name)?, scope_name::exact_key(name)?);
        let is_other =
            |(stored, _): &(String, _)| stored != name && scope_name::exact_key(stored).as_ref() != Some(&exact);
        let longer = format!("{key}#{exact}");
        Some(if self.campaigns.contains_key(&longer) || self.campaigns.get(&key).is_some_and(is_other) {
            longer
        } else {
            key
        })
    }

    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl TenantOptions {
    /// Whether a policy setting is one that a process below feature level 6 would drop or misread.
    pub fn has_level_6_policies(&self) -> bool {
        let PolicySettings { state_rules, waived_states, campaigns, rules, attempts, .. } = &self.policies;
        let mut consent = rules.consent.iter().chain(&self.global_rules.consent);
        !state_rules.is_default()
            || *attempts != AttemptSettings::default()
            || rules.attempts.len() + self.global_rules.attempts.len() > 0
            || !waived_states.is_empty()
            || campaigns.keys().any(|key| key.contains('#'))
            || consent.any(|rule| rule.state.is_some() || rule.channel.is_some() || rule.unless.is_some())
    }

    /// Fills in a call's profile from the defaults of its campaign, then of its tenant.
    ///
    /// An undeclared campaign may be a misspelling of any declared one, so it does not get a tenant default that some
    /// campaign overrides. Neither does one whose name differs from such a campaign's only by a word like "Inc".
    pub fn resolve_profile(&self, requested: CallProfile, campaign: Option<&str>) -> CallProfile {
        let PolicySettings { mut defaults, ref campaigns, .. } = self.policies;
        let Some(name) = campaign.filter(|_| !campaigns.is_empty()) else { return requested.or(defaults) };
        if let Some((_, configured)) = self.policies.campaign_key(name).and_then(|key| campaigns.get(&key)) {
            return requested.or(*configured).or(defaults);
        }
        let declared = self.campaigns.resolve(name).filter(|_| self.campaigns.spellings().len() > 0);
        for (key, (_, other)) in campaigns {
            if declared.is_none() || key.split('#').next() == declared.as_deref() {
                let other = other.or(defaults);
                defaults.channel.take_if(|configured| other.channel != Some(*configured));
                defaults.purpose.take_if(|configured| other.purpose != Some(*configured));
                defaults.technology.take_if(|configured| other.technology != Some(*configured));
            }
        }
        requested.or(defaults)
    }
}
