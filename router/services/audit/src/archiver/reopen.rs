//! Opens a log in an archive that already contains one. A key must never sign two histories, so an archive that may be
//! behind what its key has signed continues under a new key. Either way, the log records what may be missing.

use dnc_cluster::commit;
use dnc_core::catalog::Change;
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::{Entry, Gap, GapCause, LogEvent, whole_cluster};
use dnc_proof::note::{PublicKey, SigningKey};
use jiff::Timestamp;
use jiff::civil::Date;

use super::Archiver;
use super::head::LogHead;
use super::open::LogSession;
use crate::archive::log::{self, CHECKPOINT_FILE, WITNESSED_FILE};
use crate::archive::{Log, PUBLIC_KEY_FILE};
use crate::{Error, convert};

impl Archiver {
    /// The key to open the log with: the archive's own, or a new one.
    pub(super) async fn reuse_or_rotate_key(&self, key: SigningKey, cluster: &str) -> Result<SigningKey, Error> {
        let head = LogHead::read(&self.cluster).await?;
        if !self.may_be_behind(&head, &key).await? {
            return Ok(key);
        }
        // If another router has just opened the log, its new files also make the archive look like an older copy.
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        if snapshot.catalog.audit.log.is_some() {
            return Err(Error::Conflict);
        }
        let (storage, old) = (&self.archive.storage, key.public());
        let sign_again = |new: std::sync::Arc<SigningKey>| async move {
            let Some(note) = storage.read(CHECKPOINT_FILE).await? else { return Ok(()) };
            // The copy may be from before an earlier change of the key.
            let stored_key = storage
                .read(PUBLIC_KEY_FILE)
                .await?
                .and_then(|text| String::from_utf8(text).ok()?.trim().parse::<PublicKey>().ok());
            let mut signers = [old, new.public()].into_iter().chain(&stored_key);
            let checkpoint = signers.find_map(|signer| Checkpoint::open(&String::from_utf8_lossy(&note), signer).ok());
            let tree = checkpoint
                .ok_or_else(|| Error::corrupt(CHECKPOINT_FILE, "no key of this archive has signed it"))?
                .tree();
            storage.delete(WITNESSED_FILE).await?;
            storage.write(CHECKPOINT_FILE, Checkpoint::sign(tree, &new).to_string().into()).await
        };
        let new =
            self.archive.keys.replace_signing_key(&format!("{cluster}-{}", head.opened_revision), sign_again).await?;
        tracing::warn!(%old, new = %new.public(), "the audit archive is an older copy; a new log with a new key continues it");
        Ok(new)
    }

    async fn may_be_behind(&self, head: &LogHead, key: &SigningKey) -> Result<bool, Error> {
        let checkpoint = match log::read_checkpoint(&self.archive.storage, CHECKPOINT_FILE, key.public()).await {
            Err(Error::Corrupt { .. }) => return Ok(true),
            checkpoint => checkpoint?,
        };
        let size = checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.tree().size);
        if head.key == key.public().to_string() {
            return Ok(size < head.tree.size && self.edge_before(head).await?.is_none());
        }
        match checkpoint {
            None => Ok(false),
            // The cluster has used another log since, so the final size of this one is unknown.
            Some(_) if !head.key.is_empty() => Ok(true),
            Some(checkpoint) => self.has_later_keys(&Log::open(&self.archive.storage, checkpoint).await?).await,
        }
    }

    /// Returns whether there are keys of blocks after the end of `log`. If the cluster was lost, they are the only
    /// evidence that the log was once longer.
    async fn has_later_keys(&self, log: &Log) -> Result<bool, Error> {
        let keys = &self.archive.keys;
        let first_day =
            dnc_clock::utc_date(convert::millis(last_entry_time(log).await?)).yesterday().unwrap_or(Date::MIN);
        for tenant in keys.storage.list("").await? {
            let days = keys.storage.list(&tenant).await?;
            for day in days.iter().filter_map(|day| day.parse().ok()).filter(|day| *day >= first_day) {
                if keys.list_day(&tenant, day).await?.keys().any(|name| name.index >= log.size()) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Returns the gap between the end of `log` and its reopening, or `None` if no records can be missing.
    pub(super) async fn gap_before(
        &self,
        head: &LogHead,
        log: &Log,
        session: &LogSession,
    ) -> Result<Option<LogEvent>, Error> {
        if head.key == session.key.public().to_string() {
            return Ok(None);
        }
        let run = match (log.size(), head.key.is_empty()) {
            (0, true) => return Ok(None),
            (0, false) => whole_cluster::NEW_ARCHIVE,
            _ if self.inventory(log).await.ok().is_none_or(|inventory| inventory.cluster() != session.cluster) => {
                whole_cluster::TAKE_OVER
            }
            (_, true) => return Ok(None),
            (_, false) => whole_cluster::OLDER_COPY,
        };
        let (from, until) = (last_entry_time(log).await?, Some(dnc_clock::timestamp()));
        let (router, run) = (String::new(), run.into());
        Ok(Some(LogEvent::Gap(Gap {
            cause: GapCause::Lost,
            router,
            run,
            from,
            until,
            records_before: head.tree.size,
            records: None,
        })))
    }
}

async fn last_entry_time(log: &Log) -> Result<Timestamp, Error> {
    let entry = log.entry(log.size().saturating_sub(1)).await?;
    Ok(entry.and_then(|entry| Entry::decode(entry.as_bytes())).map_or(Timestamp::UNIX_EPOCH, |entry| entry.at))
}
