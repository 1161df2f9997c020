//! Reloads the TLS files at runtime when they change.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dnc_retry::Periodic;

use crate::files::{LoadError, PemContents};
use crate::material::TlsMaterial;
use crate::{Shared, Tls, TlsMode, error_chain, plaintext};

/// How often the files are polled. Their contents are compared, because modification times on mounted volumes are
/// unreliable.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The invalid contents or read error from the previous poll, if any, and the error once it has been logged.
#[derive(Default)]
pub(crate) struct ReloadFailure {
    observed: Option<Result<PemContents, String>>,
    logged: Option<Arc<String>>,
}

// === impl Tls ===

impl Tls {
    /// Whether clients get a certificate that the operator supplied. `dnc server` creates its own files.
    pub fn has_supplied_certificate(&self, is_server: bool) -> bool {
        self.0.as_ref().is_some_and(|shared| shared.source.has_public() || !(is_server || shared.source.is_issued()))
    }

    /// Why clients reject the certificate that they get, if it is a separate one.
    pub fn public_error(&self) -> Option<String> {
        self.0.as_ref()?.check_public().err().map(|error| error.to_string())
    }

    /// Why the certificate files, as they are now, could not be loaded.
    pub fn reload_error(&self) -> Option<String> {
        self.0.as_ref()?.reload_error.load().as_deref().cloned()
    }

    /// Reloads the files whenever they change, and never returns. Invalid files are ignored, and their error is logged
    /// once.
    pub async fn run_reloader(&self) {
        let Some(shared) = &self.0 else { return std::future::pending().await };
        shared.current.load().log_validity_errors();
        if shared.mode == TlsMode::Permitted {
            plaintext::init_metrics();
        }
        let round = |mut last_failure| async move {
            shared.poll_files(&mut last_failure).await;
            last_failure
        };
        Periodic::every(POLL_INTERVAL).run_with(ReloadFailure::default(), round).await;
    }
}

// === impl Shared ===

impl Shared {
    pub(crate) async fn poll_files(&self, last_failure: &mut ReloadFailure) {
        self.reload_if_changed(last_failure).await;
        self.reload_error.store(last_failure.logged.clone());
        // Makes open connections revalidate their peers against the current CAs.
        self.poll_count.fetch_add(1, Ordering::Relaxed);
    }

    fn check_public(&self) -> Result<(), LoadError> {
        self.source.check_public(&self.current.load().contents)
    }

    async fn reload_if_changed(&self, last_failure: &mut ReloadFailure) {
        let source = self.source.clone();
        let Ok(result) = tokio::task::spawn_blocking(move || source.read()).await else { return };
        if result.as_ref().is_ok_and(|contents| *contents == self.current.load().contents) {
            *last_failure = ReloadFailure::default();
            return;
        }
        let observed = result.as_ref().map(Clone::clone).map_err(ToString::to_string);
        let load = |contents| {
            self.source.check_public(&contents).or_else(|error| match self.check_public() {
                Ok(()) => Err(error),
                Err(_) => Ok(()),
            })?;
            TlsMaterial::from_pem(contents, self.roles, &self.named)
        };
        match result.and_then(load) {
            Ok(material) => {
                tracing::info!(certificate = %material.certificate, "reloaded the TLS files; new connections will use them");
                material.log_validity_errors();
                self.current.store(Arc::new(material));
                *last_failure = ReloadFailure::default();
            }
            Err(error) => last_failure.record(observed, &error),
        }
    }
}

// === impl ReloadFailure ===

impl ReloadFailure {
    /// Logs a failure only if the next poll finds the same contents, because the files are replaced one at a time.
    fn record(&mut self, observed: Result<PemContents, String>, error: &LoadError) {
        if self.observed.as_ref() != Some(&observed) {
            *self = ReloadFailure { observed: Some(observed), logged: None };
        } else if self.logged.is_none() {
            self.logged = Some(Arc::new(error_chain(error)));
            tracing::error!("failed to reload the TLS files; keeping the previous ones: {}", error_chain(error));
        }
    }
}
