//! Deletes blocks (files of audit records) that are past their retention period, and their keys, after recording the
//! expiry in the log.

use std::collections::BTreeSet;
use std::sync::Arc;

use dnc_cluster::commit;
use dnc_core::catalog::Change;
use dnc_proof::entry::{LogEvent, Partition, RecordKind};
use jiff::civil::Date;

use super::Archiver;
use crate::Error;
use crate::archive::Retention;
use crate::archive::name::BLOCKS_DIR;

// === impl Archiver ===

impl Archiver {
    /// Deletes the blocks that are past their retention period at `now_ms`. Deletes none while the clock is not
    /// trusted, or while this cluster is taking over another cluster's archive.
    pub async fn expire(self: &Arc<Self>, now_ms: u64) -> Result<(), Error> {
        let (archive, today) = (&self.archive, dnc_clock::utc_date(now_ms));
        self.open().await?;
        archive.storage.delete_stale_temp_files().await?;
        archive.keys.storage.delete_stale_temp_files().await?;
        // This cluster's legal holds and retention periods may be older than its predecessor's, or may not be restored
        // yet.
        let catalog = &self.cluster.snapshot().catalog;
        if !self.take_over_cluster.is_empty() || catalog.is_restore_unconfirmed() || !catalog.may_delete_records(now_ms)
        {
            return Ok(());
        }
        for tenant in archive.storage.list(BLOCKS_DIR).await? {
            let retention = Retention::for_dir(&self.cluster.snapshot().catalog, &tenant, today);
            for day in archive.days(&tenant).await? {
                let is_due = |kind| retention.is_expired(&Partition { tenant: tenant.clone(), day, kind });
                if retention.has_legal_hold() || !RecordKind::ALL.into_iter().any(is_due) {
                    break;
                }
                self.expire_day(&tenant, day, now_ms).await?;
            }
        }
        Ok(())
    }

    async fn expire_day(self: &Arc<Self>, tenant: &str, day: Date, now_ms: u64) -> Result<(), Error> {
        let (mut blocks, today) = (self.archive.blocks(tenant, day).await?, dnc_clock::utc_date(now_ms));
        let mut retention = Retention::for_dir(&self.cluster.snapshot().catalog, tenant, today);
        if blocks.keys().any(|name| retention.is_expired(&name.partition)) {
            // Read the catalog through the meta group's log, so that a router with a stale copy cannot miss a legal
            // hold.
            let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
            if !snapshot.catalog.may_delete_records(now_ms) {
                return Ok(());
            }
            retention = Retention::for_dir(&snapshot.catalog, tenant, today);
        }
        blocks.retain(|name, _| !retention.has_legal_hold() && retention.is_expired(&name.partition));
        if blocks.is_empty() {
            return Ok(());
        }
        let partitions: BTreeSet<Partition> = blocks.keys().map(|name| name.partition.clone()).collect();
        let size_before = self.read_log().await?.size();
        self.append_events(partitions.into_iter().map(LogEvent::Expired).collect()).await?;
        self.prune_index(tenant).await?;
        // Skip blocks that another router is adding concurrently: their log entries may come after the expiry entry.
        for (name, generations) in blocks.iter().filter(|(name, _)| name.index < size_before) {
            self.archive.delete_block(name, generations).await?;
        }
        tracing::info!(tenant, %day, blocks = blocks.len(), "expired audit records deleted");
        Ok(())
    }
}
