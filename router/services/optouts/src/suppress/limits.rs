//! How long what people say of an opt-out or an exemption may be: the table of limits, by the names of fields.

use dnc_core::suppression::MAX_TEXT;
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;

use dnc_core::failure::Invalid;
use dnc_core::failure::MAX_ID_BYTES;

/// Most bytes of an entry's metadata, keys and values together.
const MAX_METADATA: usize = 4_096;

/// Most bytes of a text.
fn limit(field: &str) -> usize {
    match field {
        "added_by" | "granted_by" | "brand" => MAX_ID_BYTES,
        _ => MAX_TEXT,
    }
}

fn check(texts: &[(&'static str, &str)]) -> Result<(), Invalid> {
    texts.iter().try_for_each(|(field, text)| Invalid::limit(field, text, limit(field)))
}

/// What is kept of the details of a suppression, unless one of them is too long.
pub fn suppression(details: &SuppressionDetails) -> Result<Vec<u8>, Invalid> {
    check(&details.texts())?;
    let metadata: usize = details.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
    if metadata > MAX_METADATA {
        return Err(Invalid::new("metadata", format!("keys and values must total at most {MAX_METADATA} bytes")));
    }
    Ok(details.encode_to_vec())
}

/// Details as a shard keeps them. It took none that cannot be read.
pub fn read<M: Message + Default>(details: &[u8]) -> M {
    M::decode(details).unwrap_or_default()
}

/// What is kept of the details of an exemption, unless one of them is too long.
pub fn exemption(details: &ExemptionDetails) -> Result<Vec<u8>, Invalid> {
    check(&details.texts())?;
    let digest = &details.proof_sha256;
    let is_digest = digest.len() == 64 && digest.bytes().all(|b| b.is_ascii_hexdigit());
    if !digest.is_empty() && !is_digest {
        return Err(Invalid::new("proof_sha256", "must be 64 hexadecimal digits"));
    }
    Ok(details.encode_to_vec())
}
