//! The policy modes with which a new tenant starts.

use serde::{Deserialize, Serialize};

use super::{DEFAULT_TENANT_ID, Tenants};
use crate::policy::{PolicyMode, PolicySettings};

/// The modes of a tenant's policies, without its waivers and declared facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyModes {
    pub hours: PolicyMode,
    pub consent: PolicyMode,
    pub state_rules: PolicyMode,
    pub attempts: PolicyMode,
    pub enforces_recorded_voice: bool,
}

impl PolicyModes {
    pub fn of(settings: &PolicySettings) -> Self {
        let &PolicySettings { hours, consent, state_rules, attempts, enforces_recorded_voice, .. } = settings;
        Self { hours, consent, state_rules, attempts: attempts.mode, enforces_recorded_voice }
    }

    pub fn apply_to(self, settings: &mut PolicySettings) {
        (settings.hours, settings.consent, settings.state_rules) = (self.hours, self.consent, self.state_rules);
        (settings.attempts.mode, settings.enforces_recorded_voice) = (self.attempts, self.enforces_recorded_voice);
    }
}

impl Default for PolicyModes {
    fn default() -> Self {
        Self::of(&PolicySettings::default())
    }
}

impl Tenants {
    /// Unless they were set, the defaults of `dnc server` are the modes of its first tenant.
    pub fn default_modes(&self, is_server: bool) -> PolicyModes {
        let Some(options) = self.get(&DEFAULT_TENANT_ID).map(|tenant| &tenant.options) else {
            return PolicyModes::default();
        };
        options.new_tenant_modes.or(is_server.then(|| PolicyModes::of(&options.policies))).unwrap_or_default()
    }
}
