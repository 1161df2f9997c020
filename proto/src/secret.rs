//! `Debug` implementations that hide the secrets in messages.

use std::fmt;

use crate::internal::JoinRequest;
use crate::v1::{CreateWebhookRequest, CreatedKey, CreatedWebhook, RegistrySettings, UpdateWebhookRequest};

impl fmt::Debug for JoinRequest {
    /// Omits the join token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let JoinRequest { role, name, hosts, .. } = self;
        f.debug_struct("JoinRequest")
            .field("role", role)
            .field("name", name)
            .field("hosts", hosts)
            .finish_non_exhaustive()
    }
}

/// Implements `Debug` to show only the given field of each message.
macro_rules! debug_only_field {
    ($($message:ident.$field:ident),+) => {$(
        impl fmt::Debug for $message {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($message)).field(stringify!($field), &self.$field).finish_non_exhaustive()
            }
        }
    )+};
}

debug_only_field!(CreatedKey.key, CreatedWebhook.webhook, CreateWebhookRequest.name, UpdateWebhookRequest.name);

impl fmt::Debug for RegistrySettings {
    /// Shows only the main settings, and redacts the provider's API key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistrySettings")
            .field("jurisdiction", &self.jurisdiction)
            .field("enabled", &self.enabled)
            .field("max_age_days", &self.max_age_days)
            .field("keep_versions", &self.keep_versions)
            .field("url", &self.url)
            .field("schedule", &self.schedule)
            .field("api_key", &self.api_key.as_ref().map(|_| "…"))
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_secrets() {
        let settings = RegistrySettings { api_key: Some("hush-hush".into()), ..RegistrySettings::default() };
        let request = crate::v1::UpdateRegistryRequest { settings: Some(settings), ..Default::default() };
        assert!(!format!("{request:?}").contains("hush"));
        let created = CreatedKey { secret: "hush-hush".into(), ..CreatedKey::default() };
        assert!(!format!("{created:?}").contains("hush"));
        let join = JoinRequest { token: "hush-hush".into(), ..JoinRequest::default() };
        assert!(!format!("{join:?}").contains("hush"));
    }
}
