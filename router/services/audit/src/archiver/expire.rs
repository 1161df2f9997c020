//! Destroys the keys of blocks whose time is over, once the log says so.

use std::collections::BTreeSet;
use std::sync::Arc;

use dnc_cluster::decide;
use dnc_core::catalog::Change;
use dnc_proof::entry::{Kind, Shelf, Statement};
use jiff::civil::Date;

use super::Archiver;
use crate::archive::Retention;
use crate::archive::name::BLOCKS;
use crate::{Error, words};

// === impl Archiver ===

impl Archiver {
    /// Deletes the blocks that are past their retention period at this time, unless the time is not trusted.
    pub async fn expire(self: &Arc<Self>, now_ms: u64) -> Result<(), Error> {
        let (archive, today) = (&self.archive, words::day(now_ms));
        self.open().await?;
        archive.place.sweep().await?;
        archive.keys.place.sweep().await?;
        // The holds and the days of this cluster may be older than those of the one before, or not be restored yet.
        if !self.take_over.is_empty() || !self.cluster.known().catalog.may_delete_records(now_ms) {
            return Ok(());
        }
        for tenant in archive.place.list(BLOCKS).await? {
            let retention = Retention::of(&self.cluster.known().catalog, &tenant, today);
            for day in archive.days(&tenant).await? {
                let is_due = |kind| retention.is_over(&Shelf { tenant: tenant.clone(), day, kind });
                if retention.is_held() || !Kind::ALL.into_iter().any(is_due) {
                    break;
                }
                self.expire_day(&tenant, day, now_ms).await?;
            }
        }
        Ok(())
    }

    async fn expire_day(self: &Arc<Self>, tenant: &str, day: Date, now_ms: u64) -> Result<(), Error> {
        let (mut blocks, today) = (self.archive.blocks(tenant, day).await?, words::day(now_ms));
        let mut retention = Retention::of(&self.cluster.known().catalog, tenant, today);
        if blocks.keys().any(|name| retention.is_over(&name.shelf)) {
            // Through the meta group's log: a router that is behind must not miss a hold.
            let (_, known) = decide::propose(&self.cluster, &Change::Read, decide::deadline()).await?;
            if !known.catalog.may_delete_records(now_ms) {
                return Ok(());
            }
            retention = Retention::of(&known.catalog, tenant, today);
        }
        blocks.retain(|name, _| !retention.is_held() && retention.is_over(&name.shelf));
        if blocks.is_empty() {
            return Ok(());
        }
        let shelves: BTreeSet<Shelf> = blocks.keys().map(|name| name.shelf.clone()).collect();
        let before = self.log().await?.size();
        self.say(shelves.into_iter().map(Statement::Expired).collect()).await?;
        self.prune_index(tenant).await?;
        // A block that another router is adding just now may come after the statement.
        for (name, generations) in blocks.iter().filter(|(name, _)| name.index < before) {
            self.archive.delete(name, generations).await?;
        }
        tracing::info!(tenant, %day, blocks = blocks.len(), "expired audit records deleted");
        Ok(())
    }
}
