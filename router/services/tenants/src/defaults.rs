//! The policy modes with which new tenants start.

use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, PolicyModes, TenantOptions};
use dnc_core::policy::PolicyMode;
use dnc_proto::v1;

use crate::{Error, Tenants};

impl Tenants {
    pub fn defaults(&self) -> v1::TenantDefaults {
        let modes = self.cluster.snapshot().catalog.tenants.default_modes(self.is_server);
        let PolicyModes { hours, consent, state_rules, attempts, enforces_recorded_voice } = modes;
        let [hours, consent, state_rules, attempts] =
            [hours, consent, state_rules, attempts].map(|mode| mode.as_str().into());
        v1::TenantDefaults {
            hours,
            consent,
            state_rules,
            attempts,
            enforce_recorded_voice: Some(enforces_recorded_voice),
        }
    }

    /// Needs feature level 7.
    pub async fn patch_defaults(&self, patch: &v1::TenantDefaults) -> Result<v1::TenantDefaults, Error> {
        let edit = |options: &mut TenantOptions| {
            let mut modes = self.cluster.snapshot().catalog.tenants.default_modes(self.is_server);
            for (field, text, mode) in [
                ("hours", &patch.hours, &mut modes.hours),
                ("consent", &patch.consent, &mut modes.consent),
                ("state_rules", &patch.state_rules, &mut modes.state_rules),
                ("attempts", &patch.attempts, &mut modes.attempts),
            ] {
                *mode = if text.is_empty() { *mode } else { PolicyMode::parse(field, text)? };
            }
            modes.enforces_recorded_voice = patch.enforce_recorded_voice.unwrap_or(modes.enforces_recorded_voice);
            options.new_tenant_modes = Some(modes);
            Ok(())
        };
        if *patch != v1::TenantDefaults::default() {
            self.edit_options(DEFAULT_TENANT_ID, edit).await?;
        }
        Ok(self.defaults())
    }
}
