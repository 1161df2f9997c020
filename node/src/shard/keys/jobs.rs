//! The keys of job records (imports and scrubs).

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::shard::job::JobKind;

use super::bytes::{KeyBuilder, KeyReader};
use super::{JOB, JOB_BY_TIME, JOB_BYTES};
use crate::shard::ShardError;

pub fn job(tenant: TenantId, id: RequestId) -> Vec<u8> {
    KeyBuilder::new(JOB).u32(tenant.0).u128(id.0).0
}

/// The key of the total size of a tenant's jobs of one kind.
pub fn job_bytes(tenant: TenantId, kind: JobKind) -> Vec<u8> {
    KeyBuilder::new(JOB_BYTES).u32(tenant.0).byte(kind as u8).0
}

/// Prefix of the index of a tenant's jobs of one kind.
pub fn job_index(tenant: TenantId, kind: JobKind) -> Vec<u8> {
    KeyBuilder::new(JOB_BY_TIME).u32(tenant.0).byte(kind as u8).0
}

/// A job's key in the index. The bits are inverted, so that the newest job is first.
pub fn job_position(tenant: TenantId, kind: JobKind, (started_ms, id): (u64, RequestId)) -> Vec<u8> {
    KeyBuilder(job_index(tenant, kind)).u64(!started_ms).u128(!id.0).0
}

/// Parses the result of [`job_position`].
pub fn parse_job_position(key: &[u8]) -> Result<(u64, RequestId), ShardError> {
    let mut reader = KeyReader::new(key, 6);
    Ok((!reader.u64()?, RequestId(!reader.u128()?)))
}
