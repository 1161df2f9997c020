//! Finds or opens the cluster's audit log, and ensures that the archive contains every committed entry.
//!
//! Entries are committed in the head, which a shard stores, and then published to the archive's files.

use dnc_cluster::commit::{self, ChangeError};
use dnc_cluster::{can_serve, predecessor};
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::{Catalog, CatalogRejection, Change, PredecessorEvidence, RestoreKind, audit};
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::{Entry, LogEvent};
use dnc_proof::merkle::{self, Tree};
use dnc_proof::note::SigningKey;
use dnc_proof::tiles::Edge;

use super::Archiver;
use super::head::LogHead;
use crate::Error;
use crate::archive::log::{self, CHECKPOINT_FILE};
use crate::archive::name::BlockName;
use crate::archive::{Log, OWNER_FILE, PUBLIC_KEY_FILE, keys};

/// The identity of the currently open log.
pub struct LogSession {
    /// Signs the log's checkpoints.
    pub key: SigningKey,
    /// The catalog revision at which the log was opened.
    pub opened_revision: u64,
    /// This cluster's ID, in hex.
    pub cluster: String,
}

// === impl Archiver ===

impl Archiver {
    /// The ID of the cluster that owns the archive.
    pub async fn owner(&self) -> Result<Option<String>, Error> {
        Ok(self.archive.storage.read(OWNER_FILE).await?.map(|id| String::from_utf8_lossy(&id).trim().to_owned()))
    }

    /// Returns the open log, or opens one in this router's archive. Fails if the archive belongs to another log or
    /// cluster.
    pub(super) async fn open(&self) -> Result<LogSession, Error> {
        let snapshot = self.cluster.snapshot();
        let catalog = &snapshot.catalog;
        let bootstrap = catalog.bootstrap.as_ref().filter(|_| can_serve(catalog)).ok_or(Error::NotReady)?;
        if catalog.level < audit::AUDIT_LEVEL {
            return Err(ChangeError::Rejected(CatalogRejection::LevelTooLow {
                current: catalog.level,
                needed: audit::AUDIT_LEVEL,
            })
            .into());
        }
        let (storage, cluster) = (&self.archive.storage, format!("{:032x}", bootstrap.cluster));
        let owner = self.owner().await?;
        // An archive with another owner shows that this cluster replaces an earlier one (its predecessor). Report it
        // before a takeover, which removes the only trace of that cluster.
        if let Some(other) = owner.as_deref().and_then(|id| u128::from_str_radix(id, 16).ok())
            && catalog.audit.log.is_none()
        {
            predecessor::report(&self.cluster, other, PredecessorEvidence::Archive).await?;
        }
        let signing_key = self.archive.keys.read_signing_key().await?;
        if let Some(other) = owner.as_ref().filter(|owner| **owner != cluster) {
            self.take_over(catalog, other).await?;
        }
        if let Some(open) = &catalog.audit.log {
            let key = signing_key.filter(|key| owner.is_some() && key.public().to_string() == open.key);
            return Ok(LogSession {
                key: key.ok_or(Error::OtherArchive)?,
                opened_revision: open.opened_revision,
                cluster,
            });
        }
        let key = match signing_key {
            Some(key) => self.reuse_or_rotate_key(key, &cluster).await?,
            None if owner.is_some() => {
                return Err(Error::missing(self.archive.keys.storage.full_path(keys::SIGNING_KEY_FILE)));
            }
            None => self.archive.keys.create_signing_key().await?,
        };
        storage.write(PUBLIC_KEY_FILE, format!("{}\n", key.public()).into()).await?;
        storage.write(OWNER_FILE, format!("{cluster}\n").into()).await?;
        let change = Change::OpenAudit { key: key.public().to_string() };
        let (_, snapshot) = commit::propose(&self.cluster, &change, commit::deadline()).await?;
        tracing::info!(key = %key.public(), "audit log opened");
        self.set_last_error(None);
        Ok(LogSession {
            key,
            opened_revision: snapshot.catalog.audit.log.as_ref().ok_or(Error::Closed)?.opened_revision,
            cluster,
        })
    }

    /// Fails unless this cluster may continue the archive of cluster `owner`. If it may, records that it replaces that
    /// cluster, which makes the routers mark it in the backup location.
    async fn take_over(&self, catalog: &Catalog, owner: &str) -> Result<(), Error> {
        let other_cluster = || Error::OtherCluster(owner.into());
        let id =
            u128::from_str_radix(owner, 16).ok().filter(|_| catalog.audit.log.is_none()).ok_or_else(other_cluster)?;
        let is_allowed = owner == self.take_over_cluster || catalog.may_take_over_archive(id);
        let is_explicit =
            matches!(catalog.predecessors.kinds.get(&id), Some(RestoreKind::Replaces { is_inferred: false, .. }));
        let change = match is_allowed {
            true => (!is_explicit).then(|| Change::SetRestoreKind {
                cluster: id,
                kind: RestoreKind::Replaces { at_ms: dnc_clock::now_ms(), is_inferred: false },
            }),
            false => catalog.audit.awaited_archive.is_none().then_some(Change::AwaitArchive { owner: id }),
        };
        if let Some(change) = change
            && self.cluster.wait_for_level(LEVEL_6).await
        {
            commit::propose(&self.cluster, &change, commit::deadline()).await?;
        }
        if is_allowed { Ok(()) } else { Err(other_cluster()) }
    }

    /// The cluster that has taken over this cluster's open log, if any. An archive with another log is only a wrong
    /// setting.
    pub async fn successor(&self) -> Result<Option<u128>, Error> {
        let snapshot = self.cluster.snapshot();
        let Some(log) = &snapshot.catalog.audit.log else { return Ok(None) };
        let owner = self.owner().await?.and_then(|id| u128::from_str_radix(&id, 16).ok());
        let Some(owner) = owner.filter(|owner| !snapshot.catalog.knows_cluster(*owner)) else { return Ok(None) };
        let key = self.archive.storage.read(PUBLIC_KEY_FILE).await?;
        Ok(key.is_some_and(|key| key.trim_ascii() == log.key.as_bytes()).then_some(owner))
    }

    /// Returns the archive's checkpoint, or that of an empty log if there is none.
    pub(super) async fn published_checkpoint(&self, key: &SigningKey) -> Result<Checkpoint, Error> {
        let published = log::read_checkpoint(&self.archive.storage, CHECKPOINT_FILE, key.public()).await?;
        Ok(published.unwrap_or_else(|| Checkpoint::sign(Tree::default(), key)))
    }

    /// Returns the log with every entry that `head` has committed, and first publishes any that the archive lacks.
    ///
    /// The archive takes precedence if the head belongs to another log, or if the archive is ahead. It is ahead if the
    /// head's shard was recovered without a majority, or if another router has appended since. Fails if the archive
    /// lacks what precedes the head's last entries, unless the log was reopened.
    pub(super) async fn publish_committed(&self, head: &LogHead, session: &LogSession) -> Result<Log, Error> {
        if head.opened_revision > session.opened_revision {
            return Err(Error::Conflict);
        }
        let (storage, published) = (&self.archive.storage, self.published_checkpoint(&session.key).await?);
        let (archived, committed) = (published.tree(), head.tree);
        if head.key != session.key.public().to_string() || archived == committed || archived.size > committed.size {
            return Log::open(storage, published).await;
        }
        match self.edge_before(head).await? {
            Some(edge) => Log::publish(storage, edge, &head.entries, &session.key).await,
            None if head.opened_revision != session.opened_revision => Log::open(storage, published).await,
            None => {
                let reason = format!(
                    "the log has {} entries, but the archive has only {}; restore the newest copy, or run `dnc audit close` \
                     to continue from this one under a new key",
                    committed.size, archived.size
                );
                Err(Error::corrupt(CHECKPOINT_FILE, reason))
            }
        }
    }

    /// Returns the Merkle tree's right edge before the head's last entries, or `None` if the archive lacks it or the
    /// block file of the last entry.
    pub(super) async fn edge_before(&self, head: &LogHead) -> Result<Option<Edge>, Error> {
        if let Some(last) = head.entries.last()
            && let Some(LogEvent::Block(block)) = Entry::decode(last.as_bytes()).map(|entry| entry.event)
        {
            let name = BlockName::new(block.partition, head.tree.size - 1, &merkle::leaf(last.as_bytes()));
            if self.archive.storage.read_range(&name.path(), 0..1).await?.is_none() {
                return Ok(None);
            }
        }
        match log::read_edge(&self.archive.storage, &head.tree_before).await {
            Err(Error::Corrupt { .. }) => Ok(None),
            edge => edge.map(Some),
        }
    }
}
