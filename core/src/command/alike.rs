//! How the additions of a command are written: what several in a row have in common stands once. The entries of a bulk mostly differ in
//! number and id alone, and logs, disks and the network carry each of them several times.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Addition;
use crate::ids::{RegistryId, RequestId};
use crate::number::PhoneNumber;
use crate::suppression::Suppression;

/// What all additions of a command take once each is whole again, at most. The largest that a router makes take a hundredth of it, so that
/// one of more entries than are let in is still read, and refused.
const MAX_BYTES: usize = 64 << 20;

/// Additions that have all but number and id in common.
#[derive(Serialize, Deserialize)]
struct Alike {
    registry: RegistryId,
    /// That of the first one.
    suppression: Suppression,
    /// Number and id of each.
    entries: Vec<(PhoneNumber, RequestId)>,
}

pub fn serialize<S: Serializer>(additions: &[Addition], serializer: S) -> Result<S::Ok, S::Error> {
    let are_alike =
        |one: &Addition, next: &Addition| one.registry == next.registry && one.suppression.is_like(&next.suppression);
    let alike = |run: &[Addition]| Alike {
        registry: run[0].registry,
        suppression: run[0].suppression.clone(),
        entries: run.iter().map(|one| (one.number, one.suppression.id)).collect(),
    };
    additions.chunk_by(are_alike).map(alike).collect::<Vec<_>>().serialize(serializer)
}

pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Addition>, D::Error> {
    let (mut additions, mut bytes) = (Vec::new(), 0);
    for Alike { registry, suppression, entries } in Vec::deserialize(deserializer)? {
        bytes += entries.len() * suppression.size();
        if bytes > MAX_BYTES {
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

    use crate::codec::{self, CodecError};
    use crate::command::{Addition, ShardCommand};
    use crate::ids::{RegistryId, RequestId, TenantId};
    use crate::number::PhoneNumber;
    use crate::suppression::{Origin, Suppression};

    fn command(kinds: impl IntoIterator<Item = u8>) -> ShardCommand {
        let addition = |(at, kind): (u64, u8)| {
            let details = vec![kind / 2; 200];
            let suppression = Suppression::new(RequestId(at.into()), TenantId(1), Origin::Consumer, 5);
            Addition {
                number: PhoneNumber::from_u64(12_015_550_000 + at).expect("a number"),
                registry: RegistryId(u32::from(kind % 2)),
                suppression: Suppression { details, ..suppression },
            }
        };
        ShardCommand::SuppressMany { request: RequestId(9), additions: (0..).zip(kinds).map(addition).collect() }
    }

    proptest! {
        #[test]
        fn additions_come_back_in_their_order_alike_or_not(kinds in proptest::collection::vec(0u8..6, 0..9)) {
            let command = command(kinds);
            prop_assert_eq!(codec::decode::<ShardCommand>(&codec::encode(&command)).expect("decodes"), command);
        }
    }

    #[test]
    fn a_command_that_would_fill_the_memory_is_an_error() {
        let bytes = codec::encode(&command(vec![0; 150_000]));
        assert!(matches!(codec::decode::<ShardCommand>(&bytes), Err(CodecError::Damaged(_))));
    }

    #[test]
    fn what_additions_have_in_common_is_written_once() {
        let size = |many| codec::encode(&command(vec![0; many])).len();
        assert!(size(500) - size(1) < 499 * 30, "{} bytes", size(500));
    }
}
