//! Validates, encodes and decodes the details of opt-outs and exemptions: their free-text fields and metadata.

use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};

/// The maximum total size of an entry's metadata keys and values.
const MAX_METADATA_BYTES: usize = 4_096;

fn max_field_bytes(field: &str) -> usize {
    match field {
        "added_by" | "granted_by" | "brand" => MAX_ID_BYTES,
        _ => MAX_TEXT_BYTES,
    }
}

fn check_lengths(texts: &[(&'static str, &str)]) -> Result<(), InvalidField> {
    texts.iter().try_for_each(|(field, text)| InvalidField::check_len(field, text, max_field_bytes(field)))
}

/// Encodes an opt-out's details for storage. Fails if a field is too long.
pub fn encode_suppression(details: &SuppressionDetails) -> Result<Vec<u8>, InvalidField> {
    check_lengths(&details.texts())?;
    let metadata_bytes: usize = details.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
    if metadata_bytes > MAX_METADATA_BYTES {
        return Err(InvalidField::new(
            "metadata",
            format!("keys and values must total at most {MAX_METADATA_BYTES} bytes"),
        ));
    }
    Ok(details.encode_to_vec())
}

/// Decodes stored details. Shards accept only decodable details, so the fallback should never apply.
pub fn decode<M: Message + Default>(details: &[u8]) -> M {
    M::decode(details).unwrap_or_default()
}

/// Encodes an exemption's details for storage. Fails if a field is too long or the proof checksum is malformed.
pub fn encode_exemption(details: &ExemptionDetails) -> Result<Vec<u8>, InvalidField> {
    check_lengths(&details.texts())?;
    let digest = &details.proof_sha256;
    let is_digest = digest.len() == 64 && digest.bytes().all(|b| b.is_ascii_hexdigit());
    if !digest.is_empty() && !is_digest {
        return Err(InvalidField::new("proof_sha256", "must be 64 hexadecimal digits"));
    }
    Ok(details.encode_to_vec())
}
