//! Exports a tenant's active opt-outs as text, ordered by phone number.
//!
//! The text is generated as the client reads it, so only one page per shard and a few chunks are in memory. An export
//! is complete only if its stream ends without an error.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{RegistryId, TenantId};
use dnc_core::shard::query::{MAX_PAGE_SIZE, SearchIndex, SuppressionEntry, SuppressionSearch};
use dnc_meta_client::run_blocking_future;
use futures::Stream;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::merge::ShardMerger;
use super::search::{registry_name, shards_for_index};
use super::target::internal_registry;
use super::{Error, Format, Suppressions, entry};

/// The approximate size of one chunk.
const CHUNK_BYTES: usize = 64 << 10;
/// The number of chunks buffered for a slow client.
const BUFFERED_CHUNKS: usize = 4;
/// How long the client may take to read one chunk.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for a whole export.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(4 * 3_600);
/// The approximate number of entries requested at a time, across all shards.
const FETCH_ENTRIES: usize = 8_192;

pub struct Export {
    chunks: mpsc::Receiver<Chunk>,
}

enum Chunk {
    Text(Bytes),
    /// The export is complete.
    End,
    Failed(Error),
}

// === impl Export ===

impl Export {
    /// Returns the stream of chunks, which ends with an error if the export is incomplete.
    pub fn into_stream(self) -> impl Stream<Item = Result<Bytes, Error>> + Send {
        futures::stream::unfold(Some(self.chunks), async |chunks| {
            let mut chunks = chunks?;
            match chunks.recv().await {
                Some(Chunk::Text(text)) => Some((Ok(text), Some(chunks))),
                Some(Chunk::End) => None,
                Some(Chunk::Failed(error)) => Some((Err(error), None)),
                // The producer aborted. A client that resumes reading must not mistake the partial export for a
                // complete one.
                None => Some((Err(Error::ExportIncomplete("the client read too slowly".into())), None)),
            }
        })
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Starts an export of the tenant's entries in `registry`, or in all registries if it is empty.
    pub async fn export(&self, tenant: TenantId, format: Format, registry: &str) -> Result<Export, Error> {
        let slot = self.stream_slot(tenant)?;
        let snapshot = self.await_registries(&[]).await?;
        let registry_id = match registry {
            "" => None,
            name => Some(internal_registry(&snapshot, tenant, name)?.id),
        };
        let mut merger = self.scan_all(tenant, registry_id, snapshot.catalog.shard_map.shards());
        // Fetch the first pages now, so that a failure fails the request. Later errors can only abort the stream.
        merger.has_more().await?;
        let (sender, chunks) = mpsc::channel(BUFFERED_CHUNKS);
        let cluster = self.cluster.clone();
        tokio::spawn(async move {
            let sent = tokio::time::timeout(
                EXPORT_TIMEOUT,
                run_blocking_future(send_chunks(&cluster, merger, format, &sender)),
            )
            .await;
            let last = match sent {
                Ok(Ok(())) => Chunk::End,
                Ok(Err(Error::ExportIncomplete(error))) => {
                    tracing::info!(why = error, "export ended early");
                    return;
                }
                Ok(Err(error)) => Chunk::Failed(Error::ExportIncomplete(error.to_string())),
                Err(_) => Chunk::Failed(Error::ExportIncomplete("the time limit was exceeded".into())),
            };
            // The client may have disconnected.
            let _ = sender.send_timeout(last, IDLE_TIMEOUT).await;
            drop(slot);
        });
        Ok(Export { chunks })
    }

    fn scan_all(&self, tenant: TenantId, registry: Option<RegistryId>, shard_count: u32) -> ShardMerger {
        let index = SearchIndex::Number { first: 0, last: u64::MAX };
        let shards = shards_for_index(&index, shard_count);
        let search = SuppressionSearch { tenant, index, registry, after: None, limit: MAX_PAGE_SIZE };
        ShardMerger::new(self.cluster.clone(), search, None, shards, FETCH_ENTRIES, self.timeout, None)
    }
}

async fn send_chunks(
    cluster: &SharedCluster,
    mut merger: ShardMerger,
    format: Format,
    sender: &mpsc::Sender<Chunk>,
) -> Result<(), Error> {
    let started = Instant::now();
    let mut text = format.header();
    let mut count = 0_u64;
    let mut group: Vec<SuppressionEntry> = Vec::new();
    loop {
        let next = merger.next().await?;
        let has_same_number = |next: &SuppressionEntry| group.first().is_none_or(|first| first.number == next.number);
        if !next.as_ref().is_some_and(has_same_number) {
            count += group.len() as u64;
            append_lines(cluster, std::mem::take(&mut group), format, &mut text);
        }
        if text.len() >= CHUNK_BYTES || (next.is_none() && !text.is_empty()) {
            let chunk = Chunk::Text(std::mem::take(&mut text).into());
            let sent = sender.send_timeout(chunk, IDLE_TIMEOUT).await;
            sent.map_err(|_| Error::ExportIncomplete("the client disconnected or read too slowly".into()))?;
        }
        match next {
            Some(entry) => group.push(entry),
            None => break,
        }
    }
    tracing::info!(entries = count, took = ?started.elapsed(), "opt-outs exported");
    Ok(())
}

/// Appends one number's unexpired entries to `text`, in an order that does not depend on how they are stored.
fn append_lines(cluster: &SharedCluster, group: Vec<SuppressionEntry>, format: Format, text: &mut Vec<u8>) {
    let snapshot = cluster.snapshot();
    let now = now_ms();
    let active = group.into_iter().filter(|entry| entry.suppression.expires_ms.is_none_or(|expiry_ms| expiry_ms > now));
    let mut with_registry: Vec<(String, SuppressionEntry)> =
        active.map(|entry| (registry_name(&snapshot, entry.registry), entry)).collect();
    with_registry.sort_by(|(left_name, left), (right_name, right)| {
        let key = |entry: &SuppressionEntry| (entry.suppression.added_ms, entry.suppression.id);
        left_name.cmp(right_name).then_with(|| key(left).cmp(&key(right)))
    });
    for (registry, entry) in with_registry {
        text.extend(format.encode_entry(&entry::entry_to_proto(entry, &registry)));
    }
}
