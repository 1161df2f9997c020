//! Replica status, used by imports, operators, the expiry sweeper and tests that compare replicas.
//!
//! The `Warm` RPC only reports memory usage. In the generated types, `ailment` is a disk problem, `has_view` means that
//! all active lists are in memory, and `filter_*` describe the Bloom filter.

use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_proto::internal as wire;
use tokio::time::timeout;
use tonic::Status;

use super::group::describe_group;
use super::{MAX_TIMEOUT, Service};
use crate::clock;
use crate::hosting::Replica;
use crate::response;
use crate::shard::ShardError;

// === impl Service ===

impl Service {
    pub(super) fn handle_version_status(&self, request: wire::VersionStatusRequest) -> wire::VersionStatusResponse {
        let (registry, version) = (RegistryId(request.registry), VersionId(request.version));
        let replicas = self.hosting.all();
        let shards =
            replicas.iter().map(|replica| response::version_status(&replica.shard, registry, version)).collect();
        wire::VersionStatusResponse { shards, node: self.identity.node }
    }

    pub(super) async fn handle_replicas(
        &self,
        request: wire::ReplicasRequest,
    ) -> Result<wire::ReplicasResponse, Status> {
        let replicas = self.hosting.all();
        let with_checksums = request.checksums;
        let (hosting, snapshot) = (self.hosting.clone(), self.cache.get());
        let status = move |replica: &Replica| {
            Ok(wire::Replica {
                group: Some(describe_group(replica)),
                placed: hosting.placed_revision(replica.shard.id()),
                has_view: response::has_active_versions(&replica.shard, &snapshot.catalog),
                ..replica_status(replica, with_checksums)?
            })
        };
        let replicas = self.read_all(replicas, status).await?;
        Ok(wire::ReplicasResponse {
            node: self.identity.node,
            replicas,
            revision: self.cache.get().catalog.revision,
            now_ms: clock::now_ms().unwrap_or(0),
            failed: self.hosting.failed_shards().into_iter().map(|shard| shard.0).collect(),
            ailment: self.disk.problem().unwrap_or_default(),
            certificate_ends_ms: self.tls.expires_at_ms(),
            disk_bytes: self.disk.capacity().total_bytes,
            disk_usable_bytes: self.disk.capacity().usable_bytes,
        })
    }

    pub(super) async fn handle_warm(&self, request: wire::WarmRequest) -> Result<wire::WarmResponse, Status> {
        let mut replicas = self.hosting.all();
        replicas.retain(|replica| request.shards.is_empty() || request.shards.contains(&replica.shard.id().0));
        let shards = self.read_all(replicas, memory_usage).await?;
        Ok(wire::WarmResponse { shards, node: self.identity.node })
    }

    /// Calls `read` for each replica on a blocking thread, so that checks are not delayed.
    async fn read_all<T: Send + 'static>(
        &self,
        replicas: Vec<Replica>,
        read: impl Fn(&Replica) -> Result<T, ShardError> + Send + 'static,
    ) -> Result<Vec<T>, Status> {
        let Ok(permit) = timeout(MAX_TIMEOUT, self.scan_permits.clone().acquire_owned()).await else {
            return Err(Status::resource_exhausted("too many concurrent queries"));
        };
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let to_status = |replica: &Replica, error| {
                Status::internal(format!("failed to read the replica of shard {}: {error}", replica.shard.id()))
            };
            let read = |replica: &Replica| {
                let result = read(replica).map_err(|error| to_status(replica, error));
                // Skip a replica that has moved away, because it may have been read while it was being deleted.
                replica.is_serving().then_some(result)
            };
            replicas.iter().filter_map(read).collect()
        });
        task.await.map_err(|error| Status::internal(format!("failed to read the replicas: {error}")))?
    }
}

fn replica_status(replica: &Replica, with_checksum: bool) -> Result<wire::Replica, ShardError> {
    let status = replica.group.status();
    let checksum = if with_checksum { replica.shard.checksum()? } else { 0 };
    let stats = replica.shard.stats();
    Ok(wire::Replica {
        shard: replica.shard.id().0,
        leader: status.leader.unwrap_or(0),
        last: replica.group.tail().last.map(response::position_to_proto),
        applied: status.applied.map(response::position_to_proto),
        generation: replica.group.generation(),
        checksum,
        receiving_bytes: status.snapshot_bytes_received,
        suppressions: stats.suppressions,
        resident_bytes: stats.resident_bytes,
        resident_numbers: stats.resident_numbers,
        due_ms: replica.next_sweep_ms(status.applied)?.unwrap_or(0),
        filter_numbers: stats.filter.numbers,
        filter_capacity: stats.filter.capacity,
        filter_false_positives: stats.filter.false_positive_rate,
        filter_misses: stats.filter_misses,
        filter_hits: stats.filter_hits,
        filter_false_hits: stats.filter_false_hits,
        filter_bytes: stats.filter.bytes,
        ..wire::Replica::default()
    })
}

fn memory_usage(replica: &Replica) -> Result<wire::Warmed, ShardError> {
    let index = replica.shard.index_stats()?;
    let stats = replica.shard.stats();
    Ok(wire::Warmed {
        shard: replica.shard.id().0,
        suppressions: index.suppressions,
        exemptions: index.exemptions,
        resident_blocks: stats.resident_blocks,
        resident_numbers: stats.resident_numbers,
        bytes: index.bytes,
    })
}
