//! Stores a meta voter's identity and bootstrap result, which it needs before its Raft group exists.

use dnc_consensus::{LogPosition, Store, StoreError};
use dnc_core::base::ids::Position;
use dnc_core::codec::{self, CodecError, StoredType};

use super::{Bootstrap, Identity, JoinRecord};

/// Key of the identity in the store's local keyspace.
pub(crate) const IDENTITY_KEY: &[u8] = b"meta/identity";
/// Key of the bootstrap result in the store's local keyspace.
pub(crate) const BOOTSTRAP_KEY: &[u8] = b"meta/bootstrap";
/// Key of the log position at which this voter joined. If it is missing, that is the start of the log.
const JOIN_POSITION_KEY: &[u8] = b"meta/since";

/// The voter's data directory is unusable.
#[derive(Debug, thiserror::Error)]
pub enum VoterStorageError {
    #[error("failed to access the voter's stored identity")]
    Store(#[from] StoreError),
    #[error("failed to decode the voter's stored state")]
    Decode(#[from] CodecError),
    #[error("this data directory belongs to voter {theirs}, but this is voter {ours}")]
    OtherVoter {
        /// The voter that owns the directory.
        theirs: u64,
        /// The voter that opened it.
        ours: u64,
    },
}

impl StoredType for Identity {
    // Values that release 0.1 stored in its encoding (codec 3) decode directly as this type.
    type Codec3 = Identity;
}

impl StoredType for Bootstrap {
    type Codec3 = Bootstrap;
}

/// Returns this voter's identity. The first start generates it and syncs it to disk before any peer can see it.
/// Blocking.
pub(crate) fn load_or_create_identity(store: &Store, voter: u64) -> Result<Identity, VoterStorageError> {
    if let Some(bytes) = store.local_get(IDENTITY_KEY)? {
        let identity: Identity = codec::decode_stored(&bytes)?;
        return if identity.voter == voter {
            Ok(identity)
        } else {
            Err(VoterStorageError::OtherVoter { theirs: identity.voter, ours: voter })
        };
    }
    let identity = Identity { voter, incarnation: rand::random() };
    store.local_put_sync(IDENTITY_KEY, &codec::encode(&identity))?;
    Ok(identity)
}

/// Returns `None` if the voter has not joined a cluster yet.
pub(crate) fn load_join_record(store: &Store) -> Result<Option<JoinRecord>, VoterStorageError> {
    let Some(bootstrap) = read(store, BOOTSTRAP_KEY)? else { return Ok(None) };
    let join_position = read(store, JOIN_POSITION_KEY)?
        .map_or_else(LogPosition::default, |Position { term, index }| LogPosition { term, index });
    Ok(Some(JoinRecord { bootstrap, join_position }))
}

/// Writes the join record and syncs it to disk. Blocking.
pub(crate) fn save_join_record(store: &Store, joined: &JoinRecord) -> Result<(), VoterStorageError> {
    // Write the bootstrap result last, because its presence marks the voter as joined.
    let LogPosition { term, index } = joined.join_position;
    store.local_put_sync(JOIN_POSITION_KEY, &codec::encode(&Position { term, index }))?;
    Ok(store.local_put_sync(BOOTSTRAP_KEY, &codec::encode(&joined.bootstrap))?)
}

fn read<T: StoredType>(store: &Store, key: &[u8]) -> Result<Option<T>, VoterStorageError> {
    Ok(store.local_get(key)?.map(|bytes| codec::decode_stored(&bytes)).transpose()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_consensus::{LogPosition, StoreOptions};
    use std::collections::BTreeMap;

    #[test]
    fn stored_state_survives_restart_and_rejects_other_voter() {
        let dir = tempfile::tempdir().expect("a temp dir");
        let open = || Store::open(dir.path(), StoreOptions::default()).expect("open the store");
        let store = open();
        let first = load_or_create_identity(&store, 2).expect("create the identity");
        assert_eq!(load_join_record(&store).expect("load the record"), None);
        let bootstrap = Bootstrap::new(BTreeMap::from([(2, first.incarnation)]));
        let record = JoinRecord { bootstrap, join_position: LogPosition { term: 3, index: 4 } };
        save_join_record(&store, &record).expect("save the record");
        drop(store);
        let store = open();
        assert_eq!(load_or_create_identity(&store, 2).expect("load the identity"), first);
        assert_eq!(load_join_record(&store).expect("load the record"), Some(record));
        assert!(matches!(
            load_or_create_identity(&store, 3),
            Err(VoterStorageError::OtherVoter { theirs: 2, ours: 3 })
        ));
    }
}
