//! Opening a log in an archive that has had one. A key never signs two histories, so an archive that may be behind what its key has
//! signed continues under a new key. Either way the log records what may be missing.

use dnc_cluster::decide;
use dnc_core::catalog::Change;
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::{Cause, Entry, Gap, Statement, whole_cluster};
use dnc_proof::note::{PublicKey, SigningKey};
use jiff::Timestamp;
use jiff::civil::Date;

use super::Archiver;
use super::head::Head;
use super::open::Opened;
use crate::archive::log::{self, CHECKPOINT, WITNESSED};
use crate::archive::{Log, PUBLIC_KEY};
use crate::{Error, words};

impl Archiver {
    /// The key to open the log with: the archive's own, or a new one.
    pub(super) async fn continuing_key(&self, key: SigningKey, cluster: &str) -> Result<SigningKey, Error> {
        let head = Head::read(&self.cluster).await?;
        if !self.may_be_behind(&head, &key).await? {
            return Ok(key);
        }
        // Files of a log that another router has just opened would look the same.
        let (_, known) = decide::propose(&self.cluster, &Change::Read, decide::deadline()).await?;
        if known.catalog.audit.log.is_some() {
            return Err(Error::Overtaken);
        }
        let (place, old) = (&self.archive.place, key.public());
        let sign_again = |new: std::sync::Arc<SigningKey>| async move {
            let Some(note) = place.read(CHECKPOINT).await? else { return Ok(()) };
            // The copy may be from before an earlier change of the key.
            let named = place
                .read(PUBLIC_KEY)
                .await?
                .and_then(|text| String::from_utf8(text).ok()?.trim().parse::<PublicKey>().ok());
            let mut signers = [old, new.public()].into_iter().chain(&named);
            let checkpoint = signers.find_map(|signer| Checkpoint::open(&String::from_utf8_lossy(&note), signer).ok());
            let tree =
                checkpoint.ok_or_else(|| Error::damaged(CHECKPOINT, "no key of this archive has signed it"))?.tree();
            place.delete(WITNESSED).await?;
            place.write(CHECKPOINT, Checkpoint::sign(tree, &new).to_string().into()).await
        };
        let new = self.archive.keys.replace_signing(&format!("{cluster}-{}", head.since), sign_again).await?;
        tracing::warn!(old = %old, new = %new.public(), "the audit archive is an older copy; a new log with a new key continues it");
        Ok(new)
    }

    async fn may_be_behind(&self, head: &Head, key: &SigningKey) -> Result<bool, Error> {
        let checkpoint = match log::checkpoint(&self.archive.place, CHECKPOINT, key.public()).await {
            Err(Error::Damaged { .. }) => return Ok(true),
            checkpoint => checkpoint?,
        };
        let size = checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.tree().size);
        if head.key == key.public().to_string() {
            return Ok(size < head.tree.size && self.edge_before(head).await?.is_none());
        }
        match checkpoint {
            None => Ok(false),
            // The cluster has had another log since, so nothing says how far this one went.
            Some(_) if !head.key.is_empty() => Ok(true),
            Some(checkpoint) => self.has_later_keys(&Log::at(&self.archive.place, checkpoint).await?).await,
        }
    }

    /// Whether there are keys of blocks after the end of a log. After a total loss, that is the only trace of a longer one.
    async fn has_later_keys(&self, log: &Log) -> Result<bool, Error> {
        let keys = &self.archive.keys;
        let first_day = words::day(words::millis(last_time(log).await?)).yesterday().unwrap_or(Date::MIN);
        for tenant in keys.place.list("").await? {
            let days = keys.place.list(&tenant).await?;
            for day in days.iter().filter_map(|day| day.parse().ok()).filter(|day| *day >= first_day) {
                if keys.of_day(&tenant, day).await?.keys().any(|name| name.index >= log.size()) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The gap between a log and what the cluster recorded before it was opened, if there is one.
    pub(super) async fn gap_before(&self, head: &Head, log: &Log, opened: &Opened) -> Result<Option<Statement>, Error> {
        if head.key == opened.key.public().to_string() {
            return Ok(None);
        }
        let run = match (log.size(), head.key.is_empty()) {
            (0, true) => return Ok(None),
            (0, false) => whole_cluster::NEW_ARCHIVE,
            _ if self.inventory(log).await.ok().is_none_or(|it| it.cluster() != opened.cluster) => {
                whole_cluster::TAKE_OVER
            }
            (_, true) => return Ok(None),
            (_, false) => whole_cluster::OLDER_COPY,
        };
        let (from, until) = (last_time(log).await?, Some(dnc_clock::timestamp()));
        let (router, run) = (String::new(), run.into());
        Ok(Some(Statement::Gap(Gap {
            cause: Cause::Lost,
            router,
            run,
            from,
            until,
            after: head.tree.size,
            records: None,
        })))
    }
}

/// The time of a log's last entry.
async fn last_time(log: &Log) -> Result<Timestamp, Error> {
    let entry = log.entry(log.size().saturating_sub(1)).await?;
    Ok(entry.and_then(|entry| Entry::decode(entry.as_bytes())).map_or(Timestamp::UNIX_EPOCH, |entry| entry.at))
}
