//! Alerts: findings by email and webhook, and a heartbeat. This file has their settings. [`sender`] runs on every router,
//! [`lease`] lets one of them send, [`digest`] decides what to send, [`summary`] adds the daily figures, and [`delivery`] sends it.

mod delivery;
mod digest;
mod email;
mod lease;
mod mailer;
mod sender;
mod summary;

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_api::{Call, Error, Result};
use dnc_cluster::commit;
use dnc_core::base::failure::FailureKind::Precondition;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::{Catalog, Change};
use dnc_diagnostic::reason;
use dnc_events::EventOptions;
use dnc_events::webhooks::TargetClients;
use dnc_keyring::secrets::{SecretError, SecretOwner, Secrets};
use dnc_proto::v1::{self, SetAlertsRequest as Settings};
use prost::Message as _;

use self::delivery::Channel;
use self::digest::Message;
pub(crate) use self::digest::is_complete;
pub use self::mailer::AccountMailer;
pub use self::summary::{ActivitySource, MAX_COUNT, TenantActivity, VIOLATION_DAYS};
use crate::OperateApi;

const MAX_FIELD_BYTES: usize = 256;

#[derive(Clone)]
pub struct Alerts {
    secrets: Secrets,
    targets: Arc<TargetClients>,
}

struct SettingsOwner;

impl SecretOwner for SettingsOwner {
    fn associated_data(self) -> Vec<u8> {
        b"dnc/alert-settings".into()
    }
}

impl Alerts {
    pub fn new(secrets: Secrets, options: &EventOptions) -> Self {
        Self { secrets, targets: Arc::new(TargetClients::new(&options.private_targets)) }
    }

    fn settings(&self, catalog: &Catalog) -> std::result::Result<Settings, SecretError> {
        let Some(sealed) = &catalog.alerts else { return Ok(Settings::default()) };
        let bytes = STANDARD.decode(self.secrets.open(SettingsOwner, sealed)?).ok();
        bytes.and_then(|bytes| Settings::decode(&bytes[..]).ok()).ok_or(SecretError::Undecryptable)
    }

    pub(crate) fn are_off(&self, catalog: &Catalog) -> bool {
        self.settings(catalog).is_ok_and(|settings| settings.smtp_url.is_empty() && settings.webhook_url.is_empty())
    }
}

impl OperateApi {
    pub(crate) async fn get_alerts(&self, call: &Call, _: v1::GetAlertsRequest) -> Result<v1::AlertSettings> {
        let Settings { console_url, smtp_url, smtp_user, sender, recipients, webhook_url, heartbeat_url, .. } =
            self.alerts.settings(&call.cluster.snapshot().catalog).map_err(secret_error)?;
        // These URLs are credentials.
        let (webhook_url, heartbeat_url) =
            call.require_admin().map(|()| (webhook_url, heartbeat_url)).unwrap_or_default();
        Ok(v1::AlertSettings { console_url, smtp_url, smtp_user, sender, recipients, webhook_url, heartbeat_url })
    }

    pub(crate) async fn set_alerts(&self, call: &Call, mut new: Settings) -> Result<v1::AlertSettings> {
        InvalidField::require("console_url", &new.console_url, MAX_FIELD_BYTES)?;
        call.require_admin()?;
        if !["https://", "http://"].iter().any(|scheme| new.console_url.starts_with(scheme)) {
            return Err(InvalidField::new("console_url", "must start with https:// or http://").into());
        }
        for (field, text) in [
            ("smtp_url", &new.smtp_url),
            ("smtp_user", &new.smtp_user),
            ("smtp_password", &new.smtp_password),
            ("sender", &new.sender),
        ] {
            InvalidField::check_len(field, text, MAX_FIELD_BYTES)?;
        }
        Channel::enabled(&new).into_iter().try_for_each(|channel| channel.validate(&new, &self.alerts.targets))?;
        call.require_level(LEVEL_6).await?;
        let old = self.alerts.settings(&call.cluster.snapshot().catalog).unwrap_or_default();
        if new.smtp_password.is_empty() && (&new.smtp_url, &new.smtp_user) == (&old.smtp_url, &old.smtp_user) {
            new.smtp_password = old.smtp_password;
        }
        let settings =
            self.alerts.secrets.seal(SettingsOwner, &STANDARD.encode(new.encode_to_vec())).map_err(secret_error)?;
        commit::propose(&call.cluster, &Change::SetAlerts { settings }, commit::deadline()).await?;
        self.get_alerts(call, v1::GetAlertsRequest {}).await
    }

    pub(crate) async fn test_alerts(&self, call: &Call, _: v1::TestAlertsRequest) -> Result<v1::AlertTest> {
        let catalog = &call.cluster.snapshot().catalog;
        let settings = self.alerts.settings(catalog).map_err(secret_error)?;
        let (channels, mut problems) = (Channel::enabled(&settings), Vec::new());
        if channels.is_empty() || catalog.may_be_duplicate() {
            let cause = if channels.is_empty() {
                "no destination is saved"
            } else {
                "this system is a restored copy, was replaced, or has an unconfirmed restore"
            };
            return Err(Error::of(
                Precondition,
                // Reference: No alerts are sent, so no one is notified before a list expires; set up a destination.
                reason!("alerts_off").message(format!("no alerts are sent, because {cause}")),
            ));
        }
        let label = "dnc: test message";
        let message = Message { label, subject: label.into(), lines: vec!["Alerts reach this destination.".into()] };
        for channel in channels {
            problems.extend(channel.send(&settings, &self.alerts.targets, &message).await.unwrap_or_else(Some));
        }
        Ok(v1::AlertTest { problems })
    }
}

fn secret_error(error: SecretError) -> Error {
    match error {
        SecretError::InvalidLength => {
            InvalidField::new("recipients", "the settings must be at most 3 KiB in all").into()
        }
        _ => Error::of(Precondition, reason!("secret_unavailable").message(format!("alert settings: {error}"))),
    }
}
