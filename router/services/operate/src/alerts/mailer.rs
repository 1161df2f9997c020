//! Sends invitations and password resets through the mail server of the alerts.

use dnc_api::mail::Mailer;
use dnc_cluster::SharedCluster;
use futures::future::BoxFuture;

use super::{Alerts, Settings, delivery, email};

pub struct AccountMailer {
    pub alerts: Alerts,
    pub cluster: SharedCluster,
    /// The `--url` of `dnc server`. A cluster uses the console's address in the alert settings.
    pub url: Option<String>,
}

impl AccountMailer {
    /// A restored copy must not send links to the original's users.
    fn settings(&self) -> Option<Settings> {
        let catalog = &self.cluster.snapshot().catalog;
        self.alerts
            .settings(catalog)
            .ok()
            .filter(|settings| !settings.smtp_url.is_empty() && !catalog.may_be_duplicate())
    }
}

impl Mailer for AccountMailer {
    fn is_set_up(&self) -> bool {
        self.settings().is_some()
    }

    fn console_url(&self) -> Option<String> {
        let url = self.url.clone().or_else(|| Some(self.settings()?.console_url))?;
        Some(url.trim_end_matches('/').into())
    }

    fn send(&self, address: String, subject: &'static str, text: String) -> BoxFuture<'static, Result<(), String>> {
        let settings = Settings { recipients: vec![address], ..self.settings().unwrap_or_default() };
        let targets = self.alerts.targets.clone();
        Box::pin(async move {
            delivery::limited("mail server", email::send(&settings, &targets, subject, &text)).await.map(drop)
        })
    }
}
