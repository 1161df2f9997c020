//! What a voter keeps in its data folder before it has a group: who it is, and what was agreed.

use dnc_consensus::{LogPosition, Store, StoreError};
use dnc_core::codec::{self, CodecError, Stored};
use dnc_core::ids::Position;

use super::{Bootstrap, Identity, Joined};

/// Key of the identity in the store's local keyspace.
pub(crate) const IDENTITY: &[u8] = b"meta/identity";
/// Key of the agreement in the store's local keyspace.
pub(crate) const BOOTSTRAP: &[u8] = b"meta/bootstrap";
/// Key of the entry with which this voter came, if it is no founder.
const SINCE: &[u8] = b"meta/since";

/// The data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeepError {
    /// The store failed.
    #[error("failed to access the voter's stored identity")]
    Store(#[from] StoreError),
    /// It holds something else under our keys.
    #[error("failed to decode the voter's stored state")]
    Unreadable(#[from] CodecError),
    /// The folder of another voter.
    #[error("this data directory belongs to voter {theirs}, but this is voter {ours}")]
    OtherVoter {
        /// Whom it belongs to.
        theirs: u64,
        /// Who opened it.
        ours: u64,
    },
}

impl Stored for Identity {
    type Codec3 = Identity;
}

impl Stored for Bootstrap {
    type Codec3 = Bootstrap;
}

/// This voter's identity: made at the first start, on disk before anybody hears of it. Blocks.
pub(crate) fn identity(store: &Store, voter: u64) -> Result<Identity, KeepError> {
    if let Some(bytes) = store.local_get(IDENTITY)? {
        let identity: Identity = codec::open(&bytes)?;
        return if identity.voter == voter {
            Ok(identity)
        } else {
            Err(KeepError::OtherVoter { theirs: identity.voter, ours: voter })
        };
    }
    let identity = Identity { voter, incarnation: rand::random() };
    store.local_put_sync(IDENTITY, &codec::encode(&identity))?;
    Ok(identity)
}

/// How it came to its cluster at an earlier start.
pub(crate) fn kept(store: &Store) -> Result<Option<Joined>, KeepError> {
    let Some(bootstrap) = read(store, BOOTSTRAP)? else { return Ok(None) };
    let since =
        read(store, SINCE)?.map_or_else(LogPosition::default, |Position { term, index }| LogPosition { term, index });
    Ok(Some(Joined { bootstrap, since }))
}

/// Keeps how it came to its cluster. On disk when it returns. Blocks.
pub(crate) fn keep(store: &Store, joined: &Joined) -> Result<(), KeepError> {
    // In this order: without the agreement it has not come.
    let LogPosition { term, index } = joined.since;
    store.local_put_sync(SINCE, &codec::encode(&Position { term, index }))?;
    Ok(store.local_put_sync(BOOTSTRAP, &codec::encode(&joined.bootstrap))?)
}

fn read<T: Stored>(store: &Store, key: &[u8]) -> Result<Option<T>, KeepError> {
    Ok(store.local_get(key)?.map(|bytes| codec::open(&bytes)).transpose()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_consensus::{LogPosition, StoreOptions};
    use std::collections::BTreeMap;

    #[test]
    fn identity_and_agreement_survive_a_restart_and_belong_to_one_voter() {
        let folder = tempfile::tempdir().expect("folder");
        let open = || Store::open(folder.path(), StoreOptions::default()).expect("opens");
        let store = open();
        let first = identity(&store, 2).expect("made");
        assert_eq!(kept(&store).expect("reads"), None);
        let bootstrap = Bootstrap::of(BTreeMap::from([(2, first.incarnation)]));
        let agreed = Joined { bootstrap, since: LogPosition { term: 3, index: 4 } };
        keep(&store, &agreed).expect("kept");
        drop(store);
        let store = open();
        assert_eq!(identity(&store, 2).expect("read"), first);
        assert_eq!(kept(&store).expect("reads"), Some(agreed));
        assert!(matches!(identity(&store, 3), Err(KeepError::OtherVoter { theirs: 2, ours: 3 })));
    }
}
