//! Suppressions and exemptions as they are stored.

use std::collections::BTreeSet;

use dnc_consensus::{Keyspace, StoreError};
use dnc_core::codec::{self, Stored};
use dnc_core::exemption::Exemption;
use dnc_core::suppression::{Removal, Suppression};
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;
use serde::{Deserialize, Serialize, Serializer};

use super::ShardError;
use super::keys::{self, BundleId, EntryName, ExemptionName, LiveKey};
use super::loaded::Loaded;

/// A suppression that stands, as its table has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryValue {
    /// Whole, and with index keys of its own.
    Own(Suppression),
    /// Whole, and in the indexes with its bundle.
    Indexed(BundleId, Suppression),
    /// All but its name is what the bundle says.
    Bundled(BundleId),
}

/// What release 0.1 stored of it: it was whole.
#[derive(Deserialize)]
pub struct FirstEntryValue(<Suppression as Stored>::Codec3);

impl Serialize for FirstEntryValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_variant("EntryValue", 0, "Own", &self.0)
    }
}

impl Stored for EntryValue {
    type Codec3 = FirstEntryValue;
}

/// A suppression that was removed, and how.
pub type Trace = (Suppression, Removal);

/// An exemption, and how it ended, if it did.
pub type Kept = (Exemption, Option<Removal>);

/// What became of a suppression or an exemption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryState {
    /// There never was one.
    Unknown,
    /// It stands.
    Stands,
    /// It was removed.
    Removed,
}

/// What people said of a suppression.
pub fn said(suppression: &Suppression) -> Result<SuppressionDetails, ShardError> {
    Ok(SuppressionDetails::decode(suppression.details.as_slice())?)
}

/// What people said of an exemption.
pub fn said_of_exemption(exemption: &Exemption) -> Result<ExemptionDetails, ShardError> {
    Ok(ExemptionDetails::decode(exemption.details.as_slice())?)
}

/// The file or system that an exemption came from; empty if that was not said.
pub fn source_of(exemption: &Exemption) -> Result<String, ShardError> {
    Ok(said_of_exemption(exemption)?.source)
}

/// What stands for a text in an index. Whoever finds an entry by it compares the text itself.
pub fn hash(text: &str) -> u128 {
    xxhash_rust::xxh3::xxh3_128(text.as_bytes())
}

/// A suppression that stands, by its key and value in their table. `get` reads the same state.
pub fn entry(
    key: &[u8],
    value: &[u8],
    get: impl FnOnce(&[u8]) -> Result<Option<Vec<u8>>, StoreError>,
) -> Result<(EntryName, Suppression), ShardError> {
    let name = EntryName::parse_whole(key)?;
    let suppression = match codec::open(value)? {
        EntryValue::Own(suppression) | EntryValue::Indexed(_, suppression) => suppression,
        EntryValue::Bundled(bundle) => {
            let common: Suppression = codec::decode(&get(&bundle.common())?.ok_or(ShardError::Index)?)?;
            Suppression { id: name.id, ..common }
        }
    };
    Ok((name, suppression))
}

/// A suppression, if it stands.
pub fn read_entry(state: &Keyspace, name: EntryName) -> Result<Option<Suppression>, ShardError> {
    let key = name.whole(keys::ENTRY);
    let Some(value) = state.get(&key)? else { return Ok(None) };
    Ok(Some(entry(&key, &value, |key| state.get(key))?.1))
}

/// What became of a suppression.
pub fn fate_of(loaded: &Loaded, name: EntryName) -> Result<EntryState, ShardError> {
    Ok(fates_of(loaded, &[name])?[0])
}

/// What became of each of these suppressions.
pub fn fates_of(loaded: &Loaded, names: &[EntryName]) -> Result<Vec<EntryState>, ShardError> {
    let past = loaded.past.current();
    let known: Vec<_> = names.iter().filter(|name| past.may_contain(name.number)).collect();
    let traces: Vec<_> = known.iter().map(|name| name.whole(keys::TRACE)).collect();
    let found = loaded.state.have(&traces)?;
    let removed: BTreeSet<_> = known.into_iter().zip(found).filter_map(|(name, found)| found.then_some(name)).collect();
    let fate = |name: &EntryName| match loaded.stands(LiveKey::Suppression(*name)) {
        true => EntryState::Stands,
        false if removed.contains(name) => EntryState::Removed,
        false => EntryState::Unknown,
    };
    Ok(names.iter().map(fate).collect())
}

/// What became of an exemption.
pub fn fate_of_exemption(loaded: &Loaded, name: ExemptionName) -> Result<EntryState, ShardError> {
    if loaded.stands(LiveKey::Exemption(name)) {
        return Ok(EntryState::Stands);
    }
    let ended = loaded.may_have_past(name.number) && loaded.state.get(&name.whole())?.is_some();
    Ok(if ended { EntryState::Removed } else { EntryState::Unknown })
}

/// Reads a value.
pub fn read<T: Stored>(state: &Keyspace, key: &[u8]) -> Result<Option<T>, ShardError> {
    Ok(state.get(key)?.map(|bytes| codec::open(&bytes)).transpose()?)
}

/// The same for a value that release 0.1 did not have, and that is its default until it is written.
pub fn read_or_default<T: serde::de::DeserializeOwned + Default>(
    state: &Keyspace,
    key: &[u8],
) -> Result<T, ShardError> {
    Ok(state.get(key)?.map(|bytes| codec::decode(&bytes)).transpose()?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use dnc_core::codec::codec3;
    use dnc_core::ids::{RegistryId, RequestId, TenantId};
    use dnc_core::number::PhoneNumber;
    use dnc_core::suppression::{Origin, Scope};

    use super::*;

    #[test]
    fn an_entry_of_release_0_1_opens() {
        let number = PhoneNumber::from_u64(12_015_550_100).expect("a number");
        let name = EntryName { number, registry: RegistryId(1), tenant: TenantId(2), id: RequestId(3) };
        // Its fields in the order that they had: from the id to the day of the last verification, and no metadata.
        let texts = ("reason", "source", "added by");
        let value = codec3::encode(&(
            name.id,
            name.tenant,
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
        let (found, suppression) = entry(&name.whole(keys::ENTRY), &value, |_| Ok(None)).expect("opens");
        assert_eq!((found, suppression.added_ms, suppression.verified_ms), (name, 5, 6));
        assert_eq!(said(&suppression).expect("details").added_by, "added by");
    }
}
