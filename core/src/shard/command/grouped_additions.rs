//! A compact serde encoding for a batch of opt-outs, which writes the fields shared by consecutive entries only once.
//! Entries in a batch usually differ only in number and ID, and each is copied several times to logs, disks and the
//! network.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Addition;
use crate::base::ids::{RegistryId, RequestId};
use crate::number::PhoneNumber;
use crate::optouts::suppression::Suppression;

/// The maximum decoded size of one command's additions. Routers stay within 1% of this, so a command with too many
/// entries can still be decoded and then rejected.
const MAX_DECODED_BYTES: usize = 64 << 20;

/// Consecutive additions that differ only in number and ID.
#[derive(Serialize, Deserialize)]
struct AdditionGroup {
    registry: RegistryId,
    /// The first addition's opt-out, used as the template for all of them.
    suppression: Suppression,
    /// The number and ID of each addition.
    entries: Vec<(PhoneNumber, RequestId)>,
}

pub fn serialize<S: Serializer>(additions: &[Addition], serializer: S) -> Result<S::Ok, S::Error> {
    let same_group = |addition: &Addition, next: &Addition| {
        addition.registry == next.registry && addition.suppression.eq_ignoring_id(&next.suppression)
    };
    let to_group = |group: &[Addition]| AdditionGroup {
        registry: group[0].registry,
        suppression: group[0].suppression.clone(),
        entries: group.iter().map(|addition| (addition.number, addition.suppression.id)).collect(),
    };
    additions.chunk_by(same_group).map(to_group).collect::<Vec<_>>().serialize(serializer)
}

pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Addition>, D::Error> {
    let (mut additions, mut bytes) = (Vec::new(), 0);
    for AdditionGroup { registry, suppression, entries } in Vec::deserialize(deserializer)? {
        bytes += entries.len() * suppression.size();
        if bytes > MAX_DECODED_BYTES {
            return Err(D::Error::custom("too many additions for one log entry"));
        }
        let addition =
            |(number, id)| Addition { number, registry, suppression: Suppression { id, ..suppression.clone() } };
        additions.extend(entries.into_iter().map(addition));
    }
    Ok(additions)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::base::ids::{RegistryId, RequestId, TenantId};
    use crate::codec::{self, CodecError};
    use crate::number::PhoneNumber;
    use crate::optouts::suppression::{Origin, Suppression};
    use crate::shard::command::{Addition, ShardCommand};

    fn command(kinds: impl IntoIterator<Item = u8>) -> ShardCommand {
        let addition = |(index, kind): (u64, u8)| {
            let details = vec![kind / 2; 200];
            let suppression = Suppression::new(RequestId(index.into()), TenantId(1), Origin::Consumer, 5);
            Addition {
                number: PhoneNumber::from_u64(12_015_550_000 + index).expect("a number"),
                registry: RegistryId(u32::from(kind % 2)),
                suppression: Suppression { details, ..suppression },
            }
        };
        ShardCommand::SuppressMany { request: RequestId(9), additions: (0..).zip(kinds).map(addition).collect() }
    }

    proptest! {
        #[test]
        fn additions_round_trip_in_order(kinds in proptest::collection::vec(0u8..6, 0..9)) {
            let command = command(kinds);
            prop_assert_eq!(codec::decode::<ShardCommand>(&codec::encode(&command)).expect("decodes"), command);
        }
    }

    #[test]
    fn oversized_command_fails_to_decode() {
        let bytes = codec::encode(&command(vec![0; 150_000]));
        assert!(matches!(codec::decode::<ShardCommand>(&bytes), Err(CodecError::Corrupt(_))));
    }

    #[test]
    fn shared_fields_are_encoded_once() {
        let size = |count| codec::encode(&command(vec![0; count])).len();
        assert!(size(500) - size(1) < 499 * 30, "{} bytes", size(500));
    }
}
