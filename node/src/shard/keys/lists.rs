//! Keys of daily counters, imported lists and applied requests. A list version is stored as blocks of 10,000 numbers.

use dnc_core::base::ids::{RegistryId, TenantId, VersionId};
use dnc_core::number::block::BlockId;
use jiff::civil::Date;

use super::bytes::{KeyBuilder, KeyReader};
use super::{BLOCK, COUNTS, REQUEST, VERSION, VERSION_FLOOR};
use crate::shard::ShardError;

/// The key of a tenant's counters for a day.
pub fn counts(day: Date, tenant: TenantId) -> Vec<u8> {
    KeyBuilder::new(COUNTS).u32(encode_date(day)).u32(tenant.0).0
}

/// Parses the result of [`counts`].
pub fn parse_counts(key: &[u8]) -> Result<(Date, TenantId), ShardError> {
    let mut reader = KeyReader::new(key, 1);
    let day = reader.u32()?;
    let to_i8 = |value: u32| i8::try_from(value).map_err(|_| ShardError::MalformedKey(key.len()));
    let year = i16::try_from(i64::from(day / 10_000) - YEAR_OFFSET).map_err(|_| ShardError::MalformedKey(key.len()))?;
    let date =
        Date::new(year, to_i8(day / 100 % 100)?, to_i8(day % 100)?).map_err(|_| ShardError::MalformedKey(key.len()))?;
    Ok((date, TenantId(reader.u32()?)))
}

/// Added to years, so that negative years sort first.
const YEAR_OFFSET: i64 = 10_000;

/// Encodes a date as an integer with the same sort order.
fn encode_date(day: Date) -> u32 {
    let year = u32::try_from(i64::from(day.year()) + YEAR_OFFSET).expect("a date's year is -9,999 to 9,999");
    // Months are 1 to 12 and days 1 to 31.
    year * 10_000 + u32::from(day.month().unsigned_abs()) * 100 + u32::from(day.day().unsigned_abs())
}

/// Prefix of all blocks of a registry.
pub fn blocks(registry: RegistryId) -> Vec<u8> {
    KeyBuilder::new(BLOCK).u32(registry.0).0
}

/// Prefix of all stored versions of a block.
pub fn block_versions(registry: RegistryId, block: BlockId) -> Vec<u8> {
    KeyBuilder::new(BLOCK).u32(registry.0).u64(block.0).0
}

/// The key of a block in one version.
pub fn block(registry: RegistryId, block: BlockId, version: VersionId) -> Vec<u8> {
    KeyBuilder::new(BLOCK).u32(registry.0).u64(block.0).u64(version.0).0
}

/// Extracts the block and version from a block's key, after the 5 bytes of table and registry.
pub fn parse_block(key: &[u8]) -> Result<(BlockId, VersionId), ShardError> {
    let mut reader = KeyReader::new(key, 5);
    Ok((BlockId(reader.u64()?), VersionId(reader.u64()?)))
}

/// Prefix of all versions of a registry.
pub fn versions(registry: RegistryId) -> Vec<u8> {
    KeyBuilder::new(VERSION).u32(registry.0).0
}

/// The key of a version's metadata.
pub fn version(registry: RegistryId, version: VersionId) -> Vec<u8> {
    KeyBuilder::new(VERSION).u32(registry.0).u64(version.0).0
}

/// Parses the result of [`version`].
pub fn parse_version(key: &[u8]) -> Result<(RegistryId, VersionId), ShardError> {
    let mut reader = KeyReader::new(key, 1);
    Ok((RegistryId(reader.u32()?), VersionId(reader.u64()?)))
}

/// The key of a registry's version floor, below which dropped versions have no metadata.
pub fn version_floor(registry: RegistryId) -> Vec<u8> {
    KeyBuilder::new(VERSION_FLOOR).u32(registry.0).0
}

/// The key of the request that was applied at a log index.
pub fn request(index: u64) -> Vec<u8> {
    KeyBuilder::new(REQUEST).u64(index).0
}

/// Extracts the log index from a request's key.
pub fn parse_request(key: &[u8]) -> Result<u64, ShardError> {
    KeyReader::new(key, 1).u64()
}
