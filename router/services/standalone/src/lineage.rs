//! Lets a server and its replacement find each other over the network. A mark in the backup location is not enough: a
//! restore can use a copy of the backups, or a disk that was taken from the running server.
//!
//! Each server sends its [`Lineage`] to its own URL, which a replacement may have taken over, and to the URLs of the servers
//! that it replaces. The receiver responds with its own. See `docs/contributing/adr/0038`.

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_api::rest::{Body, Problem, body_problem};
use dnc_api::{Call, Error, Result};
use dnc_cluster::SharedCluster;
use dnc_core::base::failure::FailureKind;
use dnc_core::catalog::Fence;
use dnc_diagnostic::reason;
use dnc_keyring::Keyring;
use dnc_retry::{RetryPolicy, retry_until_done};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::late_changes::Predecessor;
use crate::recovery::RecoveryFile;
use crate::{ServerDir, StandaloneApi};

const PATH: &str = "/api/v1/setup/lineage";
/// The interval of exchanges, and the time limit of each.
const INTERVAL: Duration = Duration::from_secs(3);
/// Long enough for a replacement's next exchange.
const START_DELAY: Duration = Duration::from_secs(5);
const MAX_MESSAGE_BYTES: usize = 64 << 10;
const MAX_KEPT_MESSAGES: usize = 16;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Lineage {
    pub cluster: u128,
    replaced: Vec<u128>,
    is_fenced: bool,
    /// The backup location, and the number of changes that the server has written there or has yet to write.
    pub location: String,
    pub logged_changes: u64,
    /// The catalog revision of its last change of a list, a rule or a setting.
    pub settings_revision: u64,
    #[serde(default)]
    pub changed_settings: Vec<(u64, String)>,
    /// The revision of its last change of a user or an API key.
    pub keys_revision: u64,
    /// Release 0.4 omits it, and reports only what it has written.
    #[serde(default)]
    pub backlog: Backlog,
}

/// What a replaced server has not written to its backup location.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Backlog {
    #[default]
    Empty,
    /// The positions of its lineage include these changes.
    Counted,
    /// Any number of changes. The start of its process tells one return of the server from the next.
    Uncounted { started_ms: u64 },
}

/// A server's ID and those of the servers that it replaces.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SealedLineage {
    /// Encrypted with the backup key.
    sealed: String,
}

impl Lineage {
    fn of(cluster: &SharedCluster) -> Option<Self> {
        let catalog = &cluster.snapshot().catalog;
        Some(Self {
            cluster: catalog.bootstrap.as_ref()?.cluster,
            replaced: catalog.replaced_clusters().chain(catalog.watched_predecessors()).collect(),
            is_fenced: catalog.fence().is_some(),
            settings_revision: catalog.history.steps.by_revision().last().map_or(0, |step| step.revision),
            ..Self::default()
        })
    }

    fn seal(&self, keys: &Keyring) -> Option<SealedLineage> {
        let message = keys.seal(PATH.as_bytes(), &serde_json::to_vec(self).ok()?)?;
        Some(SealedLineage { sealed: STANDARD.encode([&message.nonce[..], &message.ciphertext].concat()) })
    }

    /// Returns the lineage of the server at `url`, if one responds and has the same backup key.
    async fn exchange(&self, keys: &Keyring, url: &str) -> Option<Self> {
        let _ = rustls::crypto::ring::default_provider().install_default();
        // The key protects both messages. The certificate can be from a company's own CA, or have expired.
        let client = reqwest::Client::builder().danger_accept_invalid_certs(true).no_proxy().timeout(INTERVAL);
        let request = client.redirect(reqwest::redirect::Policy::none()).build().ok()?.post([url, PATH].concat());
        let request =
            request.header("content-type", "application/json").body(serde_json::to_vec(&self.seal(keys)?).ok()?);
        let (mut response, mut body) = (request.send().await.ok()?, Vec::new());
        while let Some(chunk) = response.chunk().await.ok()?.filter(|_| body.len() < MAX_MESSAGE_BYTES) {
            body.extend_from_slice(&chunk);
        }
        serde_json::from_slice::<SealedLineage>(&body).ok()?.open(keys)
    }
}

impl SealedLineage {
    fn open(&self, keys: &Keyring) -> Option<Lineage> {
        let bytes = STANDARD.decode(&self.sealed).ok()?;
        let (nonce, ciphertext) = bytes.split_first_chunk()?;
        serde_json::from_slice(&keys.open(PATH.as_bytes(), *nonce, ciphertext)?).ok()
    }
}

pub fn routes() -> OpenApiRouter<Arc<StandaloneApi>> {
    OpenApiRouter::new().routes(routes!(exchange_lineage))
}

/// Tells `dnc server` that another one has replaced it. Only servers send this request.
#[utoipa::path(
    post,
    path = "/api/v1/setup/lineage",
    tag = "cluster",
    request_body = SealedLineage,
    responses(
        (status = 200, description = "The receiver's lineage.", body = SealedLineage),
        (status = 404, description = "This is not `dnc server`."),
    )
)]
async fn exchange_lineage(
    State(api): State<Arc<StandaloneApi>>,
    call: Call,
    Body(sender): Body<SealedLineage>,
) -> std::result::Result<Json<SealedLineage>, Problem> {
    let respond = |dir: &ServerDir| {
        let keys = dir.peers().keys.get()?;
        let Some(peer) = sender.open(keys) else {
            dir.peers().keep(sender);
            return None;
        };
        let own = api.lineage(dir, &call.cluster)?;
        dir.observe(&call.cluster, &own, peer);
        own.seal(keys)
    };
    let rejection = || {
        let message = "this message is not encrypted with this server's backup key";
        // Reference: The message between servers is not encrypted with this server's backup key.
        Error::of(FailureKind::Unauthenticated, reason!("unrelated_server").message(message))
    };
    api.dir().and_then(|dir| respond(dir).ok_or_else(rejection)).map(Json).map_err(|error| body_problem(error, &[]))
}

/// Fails while the server of a recovery file is running, because it still accepts opt-outs that a restore would lack.
pub async fn require_stopped(dir: &ServerDir, file: &RecoveryFile, cluster: &SharedCluster) -> Result<()> {
    let (keys, own) = (file.backup_keys(), Lineage::of(cluster).unwrap_or_default());
    // This probe can reach this server itself, and must not count as a running one.
    let stranger = Lineage { is_fenced: true, ..Lineage::default() };
    let peers = futures::future::join_all(file.urls.iter().map(|url| stranger.exchange(&keys, url))).await;
    let mut peers = peers.into_iter().flatten().chain(dir.peers().recent_senders(&keys));
    if peers.all(|peer| peer.is_fenced || peer.cluster == own.cluster) {
        return Ok(());
    }
    let message = "the old server is still running; shut it down with its backup location connected, and then restore \
                   from that location or a new copy of it";
    // Reference: The server that made this backup is still running; stop it before you restore.
    Err(Error::of(FailureKind::Precondition, reason!("server_still_running").message(message)))
}

/// What this process knows of the servers that share its backup key.
#[derive(Default)]
pub struct Peers {
    keys: std::sync::OnceLock<Keyring>,
    successor: parking_lot::Mutex<Option<u128>>,
    predecessors: parking_lot::Mutex<BTreeMap<u128, Predecessor>>,
    /// This server's count of all its changes, once it knows that it is replaced.
    change_count: parking_lot::Mutex<Option<ChangeCount>>,
    /// The latest messages under another key. An old server sends them here if its URL is repointed before the restore.
    unopened: parking_lot::Mutex<VecDeque<(Instant, SealedLineage)>>,
}

#[derive(Clone, Copy)]
struct ChangeCount {
    changes: u64,
    /// Whether the server already rejected writes, so that the count holds even if the next one fails.
    is_final: bool,
}

impl Peers {
    fn keep(&self, message: SealedLineage) {
        if message.sealed.len() <= MAX_MESSAGE_BYTES {
            let mut unopened = self.unopened.lock();
            unopened.push_front((Instant::now(), message));
            unopened.truncate(MAX_KEPT_MESSAGES);
        }
    }

    fn recent_senders(&self, keys: &Keyring) -> Vec<Lineage> {
        let unopened = self.unopened.lock();
        unopened
            .iter()
            .filter(|(at, _)| at.elapsed() < 2 * INTERVAL)
            .filter_map(|(_, message)| message.open(keys))
            .collect()
    }

    pub fn predecessors(&self) -> Vec<Predecessor> {
        self.predecessors.lock().values().cloned().collect()
    }
}

impl ServerDir {
    fn observe(&self, cluster: &SharedCluster, own: &Lineage, peer: Lineage) {
        if peer.replaced.contains(&own.cluster) {
            *self.peers().successor.lock() = Some(peer.cluster);
        }
        if own.replaced.contains(&peer.cluster) {
            let mut predecessors = self.peers().predecessors.lock();
            let previous = predecessors.remove(&peer.cluster);
            predecessors.insert(peer.cluster, Predecessor::new(peer, previous, Instant::now()));
        }
        self.refresh_handover(cluster);
    }

    /// Withholds CLEAR while a replaced server has changes that are neither applied here nor reported to an admin.
    pub(crate) fn refresh_handover(&self, cluster: &SharedCluster) {
        // The lock keeps an older result from overwriting a newer one.
        let (predecessors, state) = (self.peers().predecessors.lock(), self.state());
        let is_pending = !state.subdirectory.is_empty()
            && predecessors.values().any(|old| old.lineage.has_unhandled_changes(&state, cluster));
        cluster.cache().update_local(|local| local.awaits_handover = is_pending);
    }

    /// The cluster that has notified this server that it replaces it.
    pub fn successor(&self) -> Option<u128> {
        *self.peers().successor.lock()
    }

    /// Gives a replacement time to be heard before this server allows a call.
    pub async fn wait_for_successor(&self, cluster: &SharedCluster) {
        if self.can_have_peers() {
            while Lineage::of(cluster).is_none() || self.peers().keys.get().is_none() {
                tokio::time::sleep(INTERVAL / 30).await;
            }
            tokio::time::sleep(START_DELAY).await;
        }
    }

    /// A restore needs a recovery file.
    fn can_have_peers(&self) -> bool {
        !self.state().saved_recovery_file.is_empty()
    }
}

impl StandaloneApi {
    fn lineage(&self, dir: &ServerDir, cluster: &SharedCluster) -> Option<Lineage> {
        let (status, revision) = (self.backups.status(), cluster.snapshot().catalog.keys.revision);
        let count = dir.peers().change_count.lock().map(|count| count.changes);
        let backlog = match count {
            None => Backlog::Uncounted { started_ms: dir.runtime().started_ms },
            Some(count) if count > status.logged_changes || revision > status.logged_revision => Backlog::Counted,
            Some(_) => Backlog::Empty,
        };
        Some(Lineage {
            location: dir.access().url,
            changed_settings: crate::late_changes::changed_settings(&cluster.snapshot().catalog),
            logged_changes: status.logged_changes.max(count.unwrap_or(0)),
            keys_revision: revision,
            backlog,
            ..Lineage::of(cluster)?
        })
    }

    async fn count_changes(dir: &ServerDir, cluster: &SharedCluster) {
        if dir.successor().is_none() {
            return;
        }
        let is_final = matches!(cluster.snapshot().fence, Some(Fence::Replaced { .. }));
        let counted = tokio::time::timeout(INTERVAL, dnc_backup::count_changes(cluster)).await;
        let mut count = dir.peers().change_count.lock();
        match counted.map_err(|error| error.to_string()).and_then(|it| it.map_err(|error| error.to_string())) {
            Ok(changes) => *count = Some(ChangeCount { changes, is_final }),
            Err(_) if is_final && count.is_some_and(|count| count.is_final) => {}
            Err(error) => {
                tracing::warn!(error, "failed to count the changes for the replacement; retrying");
                *count = None;
            }
        }
    }

    /// Never returns.
    pub(crate) async fn contact_peers(&self, dir: &ServerDir, cluster: &SharedCluster) {
        let read_file = || async {
            match RecoveryFile::read(dir).await {
                Ok(file) => return ControlFlow::Break(file),
                Err(error) => tracing::error!(%error, "failed to read the server's keys; retrying"),
            }
            ControlFlow::Continue(())
        };
        let file = retry_until_done(RetryPolicy::fixed(INTERVAL), read_file).await;
        let keys = dir.peers().keys.get_or_init(move || file.backup_keys());
        loop {
            let Some(own) = self.lineage(dir, cluster).filter(|_| dir.can_have_peers()) else {
                tokio::time::sleep(INTERVAL / 10).await;
                continue;
            };
            let own = &own;
            let contact = |url: String| async move {
                if let Some(peer) = own.exchange(keys, &url).await {
                    dir.observe(cluster, own, peer);
                }
            };
            tokio::join!(
                futures::future::join_all(dir.state().urls.into_iter().map(contact)),
                Self::count_changes(dir, cluster),
                tokio::time::sleep(INTERVAL)
            );
        }
    }
}
