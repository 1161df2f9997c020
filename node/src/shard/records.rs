//! The stored form of suppressions (opt-outs) and exemptions.

use std::collections::BTreeSet;

use dnc_consensus::{Keyspace, StoreError};
use dnc_core::codec::{self, StoredType};
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::{Removal, Suppression};
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;
use serde::{Deserialize, Serialize, Serializer};

use super::ShardError;
use super::keys::{self, BundleId, EntryKey, ExemptionKey, SuppressionKey};
use super::loaded::LoadedState;

/// The stored value of an active suppression. A bundle is a group of similar suppressions that share index keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryValue {
    /// A full record with its own index keys.
    Own(Suppression),
    /// A full record that is indexed through its bundle.
    Indexed(BundleId, Suppression),
    /// Equal to the bundle's shared record, except for the fields in its key.
    Bundled(BundleId),
}

/// The format of release 0.1, which always stored the full record.
#[derive(Deserialize)]
pub struct LegacyEntryValue(<Suppression as StoredType>::Codec3);

impl Serialize for LegacyEntryValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_variant("EntryValue", 0, "Own", &self.0)
    }
}

impl StoredType for EntryValue {
    type Codec3 = LegacyEntryValue;
}

pub type RemovedSuppression = (Suppression, Removal);

/// An exemption, and its removal if it has ended.
pub type StoredExemption = (Exemption, Option<Removal>);

/// The lifecycle state of a suppression or an exemption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryState {
    /// The entry never existed.
    Absent,
    /// The entry is in effect.
    Active,
    /// The entry was removed or has ended.
    Removed,
}

/// Decodes a suppression's descriptive fields.
pub fn suppression_details(suppression: &Suppression) -> Result<SuppressionDetails, ShardError> {
    Ok(SuppressionDetails::decode(suppression.details.as_slice())?)
}

/// Decodes an exemption's descriptive fields.
pub fn exemption_details(exemption: &Exemption) -> Result<ExemptionDetails, ShardError> {
    Ok(ExemptionDetails::decode(exemption.details.as_slice())?)
}

/// The file or system that an exemption came from, or an empty string if it is unspecified.
pub fn exemption_source(exemption: &Exemption) -> Result<String, ShardError> {
    Ok(exemption_details(exemption)?.source)
}

/// Hashes text for an index key. Searches must still compare the text itself.
pub fn hash_text(text: &str) -> u128 {
    xxhash_rust::xxh3::xxh3_128(text.as_bytes())
}

/// Decodes an active suppression from its key and value. `get` must read from the same state.
pub fn decode_suppression(
    key: &[u8],
    value: &[u8],
    get: impl FnOnce(&[u8]) -> Result<Option<Vec<u8>>, StoreError>,
) -> Result<(SuppressionKey, Suppression), ShardError> {
    let entry_key = SuppressionKey::parse_record_key(key)?;
    let suppression = match codec::decode_stored(value)? {
        EntryValue::Own(suppression) | EntryValue::Indexed(_, suppression) => suppression,
        EntryValue::Bundled(bundle) => {
            let shared: Suppression = codec::decode(&get(&bundle.shared_key())?.ok_or(ShardError::Inconsistent)?)?;
            Suppression { id: entry_key.id, ..shared }
        }
    };
    Ok((entry_key, suppression))
}

/// Reads a suppression, or returns `None` if it is not active.
pub fn read_suppression(state: &Keyspace, entry_key: SuppressionKey) -> Result<Option<Suppression>, ShardError> {
    let key = entry_key.record_key(keys::ACTIVE);
    let Some(value) = state.get(&key)? else { return Ok(None) };
    Ok(Some(decode_suppression(&key, &value, |key| state.get(key))?.1))
}

/// Whether a suppression is active, removed or absent.
pub fn suppression_state(loaded: &LoadedState, entry_key: SuppressionKey) -> Result<EntryState, ShardError> {
    Ok(suppression_states(loaded, &[entry_key])?[0])
}

/// Returns the state of each suppression, in order.
pub fn suppression_states(loaded: &LoadedState, entry_keys: &[SuppressionKey]) -> Result<Vec<EntryState>, ShardError> {
    let ended_filter = loaded.ended_filter.current();
    let candidates: Vec<_> = entry_keys.iter().filter(|entry_key| ended_filter.may_contain(entry_key.number)).collect();
    let removed_keys: Vec<_> = candidates.iter().map(|entry_key| entry_key.record_key(keys::REMOVED)).collect();
    let exists = loaded.state.contains_keys(&removed_keys)?;
    let removed: BTreeSet<_> =
        candidates.into_iter().zip(exists).filter_map(|(entry_key, exists)| exists.then_some(entry_key)).collect();
    let state = |entry_key: &SuppressionKey| match loaded.is_active(EntryKey::Suppression(*entry_key)) {
        true => EntryState::Active,
        false if removed.contains(entry_key) => EntryState::Removed,
        false => EntryState::Absent,
    };
    Ok(entry_keys.iter().map(state).collect())
}

/// Whether an exemption is active, ended or absent.
pub fn exemption_state(loaded: &LoadedState, entry_key: ExemptionKey) -> Result<EntryState, ShardError> {
    if loaded.is_active(EntryKey::Exemption(entry_key)) {
        return Ok(EntryState::Active);
    }
    let ended = loaded.may_have_ended_entries(entry_key.number) && loaded.state.get(&entry_key.record_key())?.is_some();
    Ok(if ended { EntryState::Removed } else { EntryState::Absent })
}

/// Reads and decodes a value written by any release.
pub fn read<T: StoredType>(state: &Keyspace, key: &[u8]) -> Result<Option<T>, ShardError> {
    Ok(state.get(key)?.map(|bytes| codec::decode_stored(&bytes)).transpose()?)
}

/// Reads a value of a type added after release 0.1, or returns its default if the key is missing.
pub fn read_or_default<T: serde::de::DeserializeOwned + Default>(
    state: &Keyspace,
    key: &[u8],
) -> Result<T, ShardError> {
    Ok(state.get(key)?.map(|bytes| codec::decode(&bytes)).transpose()?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
    use dnc_core::codec::codec3;
    use dnc_core::number::PhoneNumber;
    use dnc_core::optouts::suppression::{Origin, Scope};

    use super::*;

    #[test]
    fn decodes_release_0_1_entry() {
        let number = PhoneNumber::from_u64(12_015_550_100).expect("a number");
        let entry_key = SuppressionKey { number, registry: RegistryId(1), tenant: TenantId(2), id: RequestId(3) };
        // The fields in release 0.1's order, from the ID to the last verification time, with empty metadata.
        let texts = ("reason", "source", "added by");
        let value = codec3::encode(&(
            entry_key.id,
            entry_key.tenant,
            Scope::Tenant,
            Origin::Consumer,
            texts,
            5u64,
            ("", ""),
            None::<u64>,
            6u64,
            (),
        ));
        let value = [value, vec![0]].concat();
        let (decoded_key, suppression) =
            decode_suppression(&entry_key.record_key(keys::ACTIVE), &value, |_| Ok(None)).expect("decode");
        assert_eq!((decoded_key, suppression.added_ms, suppression.verified_ms), (entry_key, 5, 6));
        assert_eq!(suppression_details(&suppression).expect("details").added_by, "added by");
    }
}
