//! Finds the log that the cluster records into, or opens it; and makes sure that the archive has all that was decided.

use dnc_cluster::decide::{self, ChangeError};
use dnc_cluster::{can_answer, predecessor};
use dnc_core::audit;
use dnc_core::catalog::{Change, Clue, Refusal};
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::{Entry, Statement};
use dnc_proof::merkle::{self, Tree};
use dnc_proof::note::SigningKey;
use dnc_proof::tiles::Edge;

use super::Archiver;
use super::head::Head;
use crate::Error;
use crate::archive::log::{self, CHECKPOINT};
use crate::archive::name::BlockName;
use crate::archive::{Log, OWNER, PUBLIC_KEY, keys};

/// The open log.
pub struct Opened {
    /// What signs it.
    pub key: SigningKey,
    /// The revision at which it was opened.
    pub since: u64,
    /// The id of this cluster.
    pub cluster: String,
}

// === impl Archiver ===

impl Archiver {
    /// The ID of the cluster that owns the archive.
    pub async fn owner(&self) -> Result<Option<String>, Error> {
        Ok(self.archive.place.read(OWNER).await?.map(|id| String::from_utf8_lossy(&id).trim().to_owned()))
    }

    /// The open log, if this router's archive is that log's. If none is open, it is opened with this archive.
    pub(super) async fn open(&self) -> Result<Opened, Error> {
        let known = self.cluster.known();
        let catalog = &known.catalog;
        let founding = catalog.founding.as_ref().filter(|_| can_answer(catalog)).ok_or(Error::NotReady)?;
        if catalog.level < audit::LEVEL {
            return Err(ChangeError::Refused(Refusal::LevelTooLow { now: catalog.level, needed: audit::LEVEL }).into());
        }
        let (place, cluster) = (&self.archive.place, format!("{:032x}", founding.cluster));
        let owner = self.owner().await?;
        // Before a take-over, which removes the only sign of the other cluster.
        if let Some(other) = owner.as_deref().and_then(|id| u128::from_str_radix(id, 16).ok())
            && catalog.audit.log.is_none()
        {
            predecessor::report(&self.cluster, other, Clue::Archive).await?;
        }
        let signing = self.archive.keys.signing().await?;
        if let Some(other) = owner.as_ref().filter(|owner| **owner != cluster)
            && (*other != self.take_over || catalog.audit.log.is_some())
        {
            return Err(Error::OtherCluster(other.clone()));
        }
        if let Some(open) = &catalog.audit.log {
            let key = signing.filter(|key| owner.is_some() && key.public().to_string() == open.key);
            return Ok(Opened { key: key.ok_or(Error::OtherArchive)?, since: open.since, cluster });
        }
        let key = match signing {
            Some(key) => self.continuing_key(key, &cluster).await?,
            None if owner.is_some() => return Err(Error::missing(self.archive.keys.place.name(keys::SIGNING))),
            None => self.archive.keys.create_signing().await?,
        };
        place.write(PUBLIC_KEY, format!("{}\n", key.public()).into()).await?;
        place.write(OWNER, format!("{cluster}\n").into()).await?;
        let change = Change::OpenAudit { key: key.public().to_string() };
        let (_, known) = decide::propose(&self.cluster, &change, decide::deadline()).await?;
        tracing::info!(key = %key.public(), "audit log opened");
        self.note(None);
        Ok(Opened { key, since: known.catalog.audit.log.as_ref().ok_or(Error::Closed)?.since, cluster })
    }

    /// The log as the archive has it.
    pub(super) async fn published(&self, key: &SigningKey) -> Result<Checkpoint, Error> {
        let published = log::checkpoint(&self.archive.place, CHECKPOINT, key.public()).await?;
        Ok(published.unwrap_or_else(|| Checkpoint::sign(Tree::default(), key)))
    }

    /// The log with all that the head has decided, which is written into the archive now if it is not there.
    ///
    /// The archive counts instead if it is another log's, or if it is ahead: then the head's shard was recovered without a majority, or
    /// another router has gone on meanwhile. An archive that lacks what came before the head's last entries is not added to, unless the
    /// log was opened anew.
    pub(super) async fn complete(&self, head: &Head, opened: &Opened) -> Result<Log, Error> {
        if head.since > opened.since {
            return Err(Error::Overtaken);
        }
        let (place, published) = (&self.archive.place, self.published(&opened.key).await?);
        let (has, decided) = (published.tree(), head.tree);
        if head.key != opened.key.public().to_string() || has == decided || has.size > decided.size {
            return Log::at(place, published).await;
        }
        match self.edge_before(head).await? {
            Some(edge) => Log::publish(place, edge, &head.entries, &opened.key).await,
            None if head.since != opened.since => Log::at(place, published).await,
            None => {
                let why = format!(
                    "the log has {} entries, but the archive has only {}; restore the newest copy, or run `dnc audit close` \
                     to continue from this one under a new key",
                    decided.size, has.size
                );
                Err(Error::damaged(CHECKPOINT, why))
            }
        }
    }

    /// The log before the head's last entries, unless the archive lacks it or the blocks of those entries.
    pub(super) async fn edge_before(&self, head: &Head) -> Result<Option<Edge>, Error> {
        if let Some(last) = head.entries.last()
            && let Some(Statement::Block(block)) = Entry::decode(last.as_bytes()).map(|entry| entry.says)
        {
            let name = BlockName::new(block.shelf, head.tree.size - 1, &merkle::leaf(last.as_bytes()));
            if self.archive.place.read_range(&name.path(), 0..1).await?.is_none() {
                return Ok(None);
            }
        }
        match log::edge(&self.archive.place, &head.before).await {
            Err(Error::Damaged { .. }) => Ok(None),
            edge => edge.map(Some),
        }
    }
}
