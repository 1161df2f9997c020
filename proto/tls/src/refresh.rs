//! Takes changed files into use while the process runs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::files::{Contents, LoadError};
use crate::material::Material;
use crate::{Mode, Shared, Tls, chain, clear};

/// How often it is looked whether the files have changed. By what is in them: a folder that is mounted says little by its times.
const LOOK: Duration = Duration::from_secs(2);

/// What was found at the last look, if it was no good.
#[derive(Default)]
pub(crate) struct Refused {
    found: Option<Result<Contents, String>>,
    told: bool,
}

// === impl Tls ===

impl Tls {
    /// Takes changed files into use, for ever. Files that are no good change nothing, and it is said once what is wrong with them.
    pub async fn keep_fresh(&self) {
        let Some(shared) = &self.0 else { return std::future::pending().await };
        shared.current.load().complain();
        if shared.mode == Mode::Permitted {
            clear::initialize();
        }
        let mut refused = Refused::default();
        loop {
            tokio::time::sleep(LOOK).await;
            shared.look(&mut refused).await;
        }
    }
}

// === impl Shared ===

impl Shared {
    pub(crate) async fn look(&self, refused: &mut Refused) {
        self.take_changes(refused).await;
        // Open connections are held against what is there now.
        self.looks.fetch_add(1, Ordering::Relaxed);
    }

    async fn take_changes(&self, refused: &mut Refused) {
        let source = self.source.clone();
        let Ok(read) = tokio::task::spawn_blocking(move || source.read()).await else { return };
        if read.as_ref().is_ok_and(|contents| *contents == self.current.load().contents) {
            *refused = Refused::default();
            return;
        }
        let found = read.as_ref().map(Clone::clone).map_err(ToString::to_string);
        match read.and_then(|contents| Material::of(contents, self.roles)) {
            Ok(material) => {
                tracing::info!(certificate = %material.own, "reloaded the TLS files; new connections will use them");
                material.complain();
                self.current.store(Arc::new(material));
                *refused = Refused::default();
            }
            Err(why) => refused.note(found, &why),
        }
    }
}

// === impl Refused ===

impl Refused {
    /// Files are changed one after the other: only what is still so at the next look is wrong.
    fn note(&mut self, found: Result<Contents, String>, why: &LoadError) {
        if self.found.as_ref() != Some(&found) {
            *self = Refused { found: Some(found), told: false };
        } else if !self.told {
            self.told = true;
            tracing::error!("failed to reload the TLS files; keeping the previous ones: {}", chain(why));
        }
    }
}
