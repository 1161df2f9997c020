//! Secrets and signatures as defined by Standard Webhooks 1.0.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_core::base::failure::InvalidField;
use ring::hmac;

const SECRET_PREFIX: &str = "whsec_";

/// Generates a random 32-byte signing secret.
pub fn generate_secret() -> String {
    format!("{SECRET_PREFIX}{}", STANDARD.encode(rand::random::<[u8; 32]>()))
}

/// Parses a `whsec_` secret into its HMAC key.
pub fn parse_secret(secret: &str) -> Result<hmac::Key, InvalidField> {
    let bytes = secret.strip_prefix(SECRET_PREFIX).and_then(|text| STANDARD.decode(text).ok());
    let key =
        bytes.filter(|bytes| (24..=64).contains(&bytes.len())).map(|bytes| hmac::Key::new(hmac::HMAC_SHA256, &bytes));
    key.ok_or_else(|| InvalidField::new("secret", "must be whsec_ followed by 24 to 64 bytes in base64"))
}

/// Builds the `webhook-signature` header, with one signature per key.
pub fn signatures(keys: &[hmac::Key], id: &str, timestamp_s: u64, body: &str) -> String {
    let payload = format!("{id}.{timestamp_s}.{body}");
    let signatures = keys.iter().map(|key| format!("v1,{}", STANDARD.encode(hmac::sign(key, payload.as_bytes()))));
    signatures.collect::<Vec<_>>().join(" ")
}
