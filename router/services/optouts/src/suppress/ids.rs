//! Derives item and command IDs deterministically from a request ID, so that a retry produces the same IDs.

use dnc_core::base::ids::{RequestId, TenantId};
use sha2::{Digest, Sha256};

/// The bit offsets of a UUID's version and variant fields.
const VERSION_SHIFT: u32 = 76;
const VARIANT_SHIFT: u32 = 62;
/// The bit offset of the timestamp in a version 7 UUID.
const TIME_SHIFT: u32 = 80;

/// Derives the ID of the item at `position` in a bulk request.
pub fn for_item(tenant: TenantId, request: RequestId, position: usize) -> RequestId {
    derive("item", tenant, request, [u128::try_from(position).expect("a usize fits")])
}

/// Derives the ID of the opt-out for a request in another record. `request` is a hash, so its timestamp must not be kept.
pub fn for_stop_request(tenant: TenantId, request: RequestId, generation: u128) -> RequestId {
    derive("call", tenant, RequestId(0), [request.0, generation])
}

/// Derives the ID of the command that writes `entries`. Different entries produce a different ID.
pub fn for_batch(tenant: TenantId, request: RequestId, entries: impl IntoIterator<Item = RequestId>) -> RequestId {
    derive("batch", tenant, request, entries.into_iter().map(|id| id.0))
}

/// Returns the timestamp of a version 7 UUID in Unix milliseconds, or `None` for other versions (RFC 9562, section
/// 5.7).
pub fn time_ms(id: RequestId) -> Option<u64> {
    let is_v7 = (id.0 >> VERSION_SHIFT) & 0xf == 7 && (id.0 >> VARIANT_SHIFT) & 0b11 == 0b10;
    is_v7.then(|| u64::try_from(id.0 >> TIME_SHIFT).expect("48 bits"))
}

/// Hashes the inputs into a UUID: version 7 with the request ID's timestamp if it has one, and version 8 otherwise.
fn derive(domain: &str, tenant: TenantId, request: RequestId, parts: impl IntoIterator<Item = u128>) -> RequestId {
    let mut hash = Sha256::new();
    hash.update(domain.as_bytes());
    hash.update(tenant.0.to_be_bytes());
    hash.update(request.0.to_be_bytes());
    for part in parts {
        hash.update(part.to_be_bytes());
    }
    let digest = hash.finalize();
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&digest[..16]);
    let random =
        u128::from_be_bytes(bytes) & !(0xf << VERSION_SHIFT) & !(0b11 << VARIANT_SHIFT) | 0b10 << VARIANT_SHIFT;
    RequestId(match time_ms(request) {
        Some(ms) => u128::from(ms) << TIME_SHIFT | 7 << VERSION_SHIFT | random & ((1 << TIME_SHIFT) - 1),
        None => random | 8 << VERSION_SHIFT,
    })
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn ids_are_deterministic_and_distinct_per_input() {
        let (tenant, request) = (TenantId(1), RequestId(Uuid::now_v7().as_u128()));
        let id = for_item(tenant, request, 3);
        assert_eq!(id, for_item(tenant, request, 3));
        assert_ne!(id, for_item(tenant, request, 4));
        assert_ne!(id, for_item(TenantId(2), request, 3));
        assert_ne!(id, for_batch(tenant, request, [RequestId(3)]));
        assert_ne!(for_batch(tenant, request, [id]), for_batch(tenant, request, [id, id]));
    }

    #[test]
    fn derived_id_is_a_uuid_with_the_request_timestamp() {
        let timed = RequestId(Uuid::now_v7().as_u128());
        let derived = for_item(TenantId(1), timed, 0);
        assert_eq!(Uuid::from_u128(derived.0).get_version_num(), 7);
        assert_eq!(time_ms(derived), time_ms(timed));
        assert!(time_ms(timed).is_some());
        let untimed = RequestId(Uuid::new_v4().as_u128());
        let derived = for_item(TenantId(1), untimed, 0);
        assert_eq!(Uuid::from_u128(derived.0).get_version_num(), 8);
        assert_eq!((time_ms(derived), time_ms(untimed)), (None, None));
    }
}
