//! A tenant's policy settings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{CallProfile, CustomRules};
use crate::scope_name;
use crate::tenant::TenantOptions;

named_enum! {
    /// What a policy does.
    #[derive(Default)]
    Mode, "off, report or enforce" {
        /// Nothing.
        Off = "off",
        /// Results show what it found.
        #[default]
        Report = "report",
        /// It also turns CLEAR into UNKNOWN.
        Enforce = "enforce",
    }
}

/// A tenant's policy settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicySettings {
    /// The mode for calling hours.
    pub hours: Mode,
    /// The mode for consent.
    pub consent: Mode,
    /// The kind of its calls, unless the campaign or the request says otherwise.
    pub defaults: CallProfile,
    /// The spelling and defaults of campaigns, by their [`scope_name::key`].
    pub campaigns: BTreeMap<String, (String, CallProfile)>,
    /// Its own rules and closures.
    pub rules: CustomRules,
}

impl PolicySettings {
    /// Whether nothing is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl TenantOptions {
    /// The profile of a call, with the defaults of its campaign and tenant.
    ///
    /// A campaign that is not among the declared ones may be a misspelling of any, so it gets no default that one of them changes.
    pub fn profile_of(&self, given: CallProfile, campaign: Option<&str>) -> CallProfile {
        let PolicySettings { mut defaults, ref campaigns, .. } = self.policies;
        let Some(name) = campaign.filter(|_| !campaigns.is_empty()) else { return given.or(defaults) };
        if let Some((_, own)) = scope_name::key(name).and_then(|key| campaigns.get(&key)) {
            return given.or(*own).or(defaults);
        }
        if self.campaigns.spellings().len() == 0 || self.campaigns.resolve(name).is_none() {
            for (_, other) in campaigns.values() {
                let other = other.or(defaults);
                defaults.channel.take_if(|own| other.channel != Some(*own));
                defaults.purpose.take_if(|own| other.purpose != Some(*own));
                defaults.technology.take_if(|own| other.technology != Some(*own));
            }
        }
        given.or(defaults)
    }
}
