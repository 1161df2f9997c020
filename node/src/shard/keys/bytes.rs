//! Encodes and decodes the fields of storage keys.

use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;

use super::{EXEMPTION_TAG, EntryKey, ExemptionKey, SUPPRESSION_TAG, SuppressionKey};
use crate::shard::ShardError;

/// Builds a key from big-endian fields.
pub struct KeyBuilder(pub Vec<u8>);

/// Reads the fields of a key in order.
pub struct KeyReader<'a> {
    key: &'a [u8],
    offset: usize,
}

// === impl KeyBuilder ===

impl KeyBuilder {
    pub fn new(table: u8) -> KeyBuilder {
        let mut key = Vec::with_capacity(64);
        key.push(table);
        KeyBuilder(key)
    }

    pub fn byte(mut self, value: u8) -> KeyBuilder {
        self.0.push(value);
        self
    }

    pub fn u32(mut self, value: u32) -> KeyBuilder {
        self.0.extend_from_slice(&value.to_be_bytes());
        self
    }

    pub fn u64(mut self, value: u64) -> KeyBuilder {
        self.0.extend_from_slice(&value.to_be_bytes());
        self
    }

    pub fn u128(mut self, value: u128) -> KeyBuilder {
        self.0.extend_from_slice(&value.to_be_bytes());
        self
    }

    pub fn number(self, number: PhoneNumber) -> KeyBuilder {
        self.u64(number.to_u64())
    }
}

// === impl KeyReader ===

impl<'a> KeyReader<'a> {
    pub fn new(key: &'a [u8], offset: usize) -> KeyReader<'a> {
        KeyReader { key, offset }
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], ShardError> {
        let malformed = ShardError::MalformedKey(self.key.len());
        let part = self.key.get(self.offset..).and_then(|rest| rest.first_chunk::<N>()).ok_or(malformed)?;
        self.offset += N;
        Ok(*part)
    }

    pub fn u32(&mut self) -> Result<u32, ShardError> {
        self.take().map(u32::from_be_bytes)
    }

    pub fn u64(&mut self) -> Result<u64, ShardError> {
        self.take().map(u64::from_be_bytes)
    }

    pub fn u128(&mut self) -> Result<u128, ShardError> {
        self.take().map(u128::from_be_bytes)
    }

    pub fn number(&mut self) -> Result<PhoneNumber, ShardError> {
        PhoneNumber::from_u64(self.u64()?).map_err(|_| ShardError::MalformedKey(self.key.len()))
    }

    pub fn entry_key(&mut self) -> Result<EntryKey, ShardError> {
        let number = self.number()?;
        let entry_key = match self.take()? {
            [SUPPRESSION_TAG] => {
                let (registry, tenant) = (RegistryId(self.u32()?), TenantId(self.u32()?));
                EntryKey::Suppression(SuppressionKey { number, registry, tenant, id: RequestId(self.u128()?) })
            }
            [EXEMPTION_TAG] => {
                let tenant = TenantId(self.u32()?);
                EntryKey::Exemption(ExemptionKey { number, tenant, id: RequestId(self.u128()?) })
            }
            _ => return Err(ShardError::MalformedKey(self.key.len())),
        };
        self.expect_end()?;
        Ok(entry_key)
    }

    pub fn expect_end(&self) -> Result<(), ShardError> {
        if self.offset == self.key.len() { Ok(()) } else { Err(ShardError::MalformedKey(self.key.len())) }
    }
}
