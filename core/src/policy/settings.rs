//! A tenant's settings for the policies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{CallProfile, PolicyRules, Technology};
use crate::base::scope_name;
use crate::number::jurisdiction::Jurisdiction;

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
    /// Whether consent is enforced, instead of reported, for a call that itself names a recording or an AI voice. Needs
    /// feature level 7.
    #[serde(skip_serializing_if = "crate::codec::is_default")]
    pub enforces_recorded_voice: bool,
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

/// Identifies the losses of attempts up to some moment, so that accepting them does not accept a later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptGap {
    pub(crate) restored_ms: u64,
    pub(crate) recoveries: usize,
}

impl Default for AttemptSettings {
    /// The policy is off, because it writes.
    fn default() -> Self {
        Self { mode: PolicyMode::Off, accepted_gap: AttemptGap::default(), brand_generation: 0 }
    }
}

impl PolicyMode {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl PolicySettings {
    /// The mode for the consent of a call, by what its request stated.
    #[inline]
    pub fn consent_mode(&self, stated: CallProfile) -> PolicyMode {
        let is_recorded = stated.technology.map(Technology::legal_category) == Some(Technology::Prerecorded);
        if is_recorded && self.may_enforce_consent() { PolicyMode::Enforce } else { self.consent }
    }

    /// Whether consent is enforced for any call.
    #[inline]
    pub fn may_enforce_consent(&self) -> bool {
        self.consent == PolicyMode::Enforce || (self.consent == PolicyMode::Report && self.enforces_recorded_voice)
    }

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
