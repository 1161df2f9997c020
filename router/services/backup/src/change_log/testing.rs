//! Writes change logs for tests, without a cluster.

use dnc_core::shard::changes::EntryChange;

use super::{CatalogCopy, ChangeLog, Checkpoint, Head, Segment};
use crate::catalog::CatalogBackup;

impl ChangeLog {
    /// Appends a segment at `at_ms` with `changes` of shard 0 and any catalog with its revision, and moves the head.
    pub async fn append_for_test(
        &self,
        checkpoint: &mut Checkpoint,
        changes: Vec<EntryChange>,
        catalog: Option<(u64, CatalogBackup)>,
        at_ms: u64,
    ) {
        let from = checkpoint.positions.clone();
        checkpoint.positions[0].after += changes.len() as u64;
        checkpoint.through_ms = at_ms;
        let catalog = catalog.map(|(revision, data)| {
            checkpoint.catalog_revision = revision;
            CatalogCopy { changed_between_ms: (at_ms, at_ms), data, since: None, remaining: None }
        });
        self.write_segment(Segment { from, to: checkpoint.clone(), catalog, partial_catalog: None, changes }, at_ms)
            .await
            .expect("a segment");
        let head = Head { checkpoint: checkpoint.clone(), copying: Some(Vec::new()), ..Head::default() };
        self.write_head(&head).await.expect("the head");
    }

    /// Stores a file as the copy of a list version.
    pub async fn put_list_for_test(&self, registry: &dnc_core::registry::Registry, blocks: &[u8]) {
        let name = super::lists::file_name(registry.id, registry.active.expect("an active version"));
        self.store.put(&self.lists_dir(), &name, blocks).await.expect("a list");
    }
}
