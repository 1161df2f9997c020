//! Reads a tenant's index and statuses, and replaces them atomically: new files first, then the index by
//! compare-and-set.

use dnc_api::Result;
use dnc_core::base::ids::TenantId;
use dnc_core::codec;
use dnc_core::shard::command::ShardCommand;
use dnc_core::shard::feed::{FeedEntry, FeedItem, LeadsBlocked, VIOLATIONS_SHARD};
use dnc_history::History;
use dnc_scrub::CleanNumbers;
use tokio::time::Instant;

use super::index::{Index, ListEntry};
use super::statuses::Statuses;
use super::{LeadListError, Turn};
use crate::store::{StoreError, decode_numbers, encode_numbers, run_blocking};

/// How often a change is tried while other routers change the same tenant's lists.
const MAX_ATTEMPTS: usize = 8;

/// A tenant's lead lists at one version of the index, with changes that are not stored yet.
pub struct Transaction {
    pub index: Index,
    pub events: Vec<LeadsBlocked>,
    /// Makes the index advance even without a change, which fails the transactions in progress.
    pub must_advance: bool,
    pub version: u64,
    statuses: Statuses,
    has_new_statuses: bool,
    stored_index: Index,
}

/// The version is 0 before the first write.
pub async fn read_index(history: &History, tenant: TenantId) -> Result<(u64, Index)> {
    let Some((version, text)) = history.lead_list_index(tenant).await? else { return Ok(Default::default()) };
    Ok((version, serde_json::from_str(&text).map_err(|_| LeadListError::Corrupt)?))
}

impl Transaction {
    pub fn statuses(&self) -> &Statuses {
        &self.statuses
    }

    pub fn statuses_mut(&mut self) -> &mut Statuses {
        self.has_new_statuses = true;
        &mut self.statuses
    }
}

impl Turn<'_> {
    /// Applies an edit that needs no I/O, and returns its result with the new index.
    pub async fn change<T>(&self, edit: impl Fn(&mut Transaction) -> Result<T>) -> Result<(T, Index)> {
        self.retrying(|| async {
            let mut transaction = self.begin().await?;
            let result = edit(&mut transaction)?;
            Ok(self.commit(transaction).await?.map(|index| (result, index)))
        })
        .await
    }

    /// Repeats `attempt` while it returns `None` for a conflict.
    pub async fn retrying<T, F: Future<Output = Result<Option<T>>>>(&self, attempt: impl Fn() -> F) -> Result<T> {
        for _ in 0..MAX_ATTEMPTS {
            if let Some(result) = attempt().await? {
                return Ok(result);
            }
        }
        Err(LeadListError::Busy.into())
    }

    pub async fn index(&self) -> Result<Index> {
        Ok(read_index(&self.lists.history, self.tenant).await?.1)
    }

    pub async fn begin(&self) -> Result<Transaction> {
        let (version, index) = read_index(&self.lists.history, self.tenant).await?;
        let statuses = match index.statuses_file.as_str() {
            "" => Some(Statuses::default()),
            name => match self.lists.store.read_lead_file(self.tenant, name).await? {
                Some(bytes) => Some(run_blocking(move || codec::decode(&bytes)).await?.map_err(|_| StoreError::Key)?),
                None => None,
            },
        };
        // If another router has just replaced the file, the commit fails. If it is lost, checks find every blocked
        // number again.
        let (has_new_statuses, statuses) = (statuses.is_none(), statuses.unwrap_or_default());
        let (stored_index, events) = (index.clone(), Vec::new());
        Ok(Transaction { index, events, must_advance: false, version, statuses, has_new_statuses, stored_index })
    }

    /// Returns the new index, or `None` if another router changed it first.
    pub async fn commit(&self, transaction: Transaction) -> Result<Option<Index>> {
        let Transaction { mut index, events, must_advance, version, statuses, has_new_statuses, stored_index } =
            transaction;
        let store = &self.lists.store;
        if has_new_statuses {
            let bytes;
            (index, bytes) = run_blocking(move || {
                statuses.update_counts(&mut index);
                (index, codec::encode(&statuses))
            })
            .await?;
            index.statuses_file = store.write_lead_file(self.tenant, version, bytes).await?;
        }
        if index == stored_index && !must_advance {
            return Ok(Some(index));
        }
        // Events go first, so that a failure repeats one instead of losing it.
        self.publish(events).await?;
        let text = serde_json::to_string(&index).map_err(|_| LeadListError::Corrupt)?;
        if !self.lists.history.replace_lead_list_index(self.tenant, version, text).await? {
            return Ok(None);
        }
        if index.files() != stored_index.files()
            && let Err(error) = store.delete_lead_files(self.tenant, version + 1, &index.files()).await
        {
            tracing::warn!(%error, "cannot delete replaced files of lead lists");
        }
        Ok(Some(index))
    }

    /// Deletes the files that were replaced, or that a failed change left behind.
    pub async fn delete_garbage(&self) -> Result<()> {
        let (version, index) = read_index(&self.lists.history, self.tenant).await?;
        Ok(self.lists.store.delete_lead_files(self.tenant, version, &index.files()).await?)
    }

    /// `None` if the file does not exist.
    pub async fn read_numbers(&self, list: &ListEntry) -> Result<Option<CleanNumbers>> {
        let Some(bytes) = self.lists.store.read_lead_file(self.tenant, &list.numbers_file).await? else {
            return Ok(None);
        };
        Ok(Some(decode_numbers(bytes).await?))
    }

    /// Returns the name of a new file for the transaction to refer to.
    pub async fn write_numbers(&self, version: u64, numbers: CleanNumbers) -> Result<String> {
        Ok(self.lists.store.write_lead_file(self.tenant, version, encode_numbers(numbers).await?).await?)
    }

    async fn publish(&self, events: Vec<LeadsBlocked>) -> Result<()> {
        if events.is_empty() {
            return Ok(());
        }
        let items = events.into_iter().map(FeedItem::LeadsBlocked).collect();
        let command = ShardCommand::Publish(FeedEntry { at_ms: dnc_clock::now_ms(), items });
        let written = self.lists.cluster.write(VIOLATIONS_SHARD, &command, Instant::now() + self.lists.timeout).await;
        Ok(written.map(drop).map_err(|_| LeadListError::Unavailable)?)
    }
}
