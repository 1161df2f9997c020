//! Secrets and signatures of Standard Webhooks 1.0. Pure, but for chance.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_core::failure::Invalid;
use ring::hmac;

const PREFIX: &str = "whsec_";

/// A new secret.
pub fn secret() -> String {
    format!("{PREFIX}{}", STANDARD.encode(rand::random::<[u8; 32]>()))
}

/// The key that a secret is.
pub fn key(secret: &str) -> Result<hmac::Key, Invalid> {
    let bytes = secret.strip_prefix(PREFIX).and_then(|text| STANDARD.decode(text).ok());
    let key =
        bytes.filter(|bytes| (24..=64).contains(&bytes.len())).map(|bytes| hmac::Key::new(hmac::HMAC_SHA256, &bytes));
    key.ok_or_else(|| Invalid::new("secret", "must be whsec_ followed by 24 to 64 bytes in base64"))
}

/// The header `webhook-signature`: one signature for each key.
pub fn signatures(keys: &[hmac::Key], id: &str, seconds: u64, body: &str) -> String {
    let signed = format!("{id}.{seconds}.{body}");
    let each = keys.iter().map(|key| format!("v1,{}", STANDARD.encode(hmac::sign(key, signed.as_bytes()))));
    each.collect::<Vec<_>>().join(" ")
}
