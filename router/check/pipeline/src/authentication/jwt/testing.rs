//! A fake JWT issuer for tests.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};

use super::{JwtOptions, PublicKeys, TokenVerifier};

/// A JWKS with one RSA key, whose private half was discarded. It is a fixture because `ring` cannot generate RSA keys.
pub const RSA_KEYS: &str = r#"{"keys":[{"kty":"RSA","use":"sig","alg":"RS256","kid":"rsa","n":"wcgGrZhPXifecum3-FG87gwWe784m1ItJSHsCkUM8y8BY1bHRfVaxp7R8uWtz96QuK2lw4kIG11f_NLYUqrSdYoWkHmYFQMQc9gZcUdg5JqdSOm0iT7U8jUtKzf9SmZh5nzH4I1dcAPkob7WFf5nqGGO50XM0o7bjdc2mNkyzjieCn4CZhdGaXNM5h7a_CQJAFlL7b0lXjbLFYmyn8cnoPSLWHPml5TcQS9oiUZCk1QWPYh9B3mkAxm_wuFU36CXeFEaQIRv6A9ZHezpZqY5UypMkyaVOaBXZYUUuJA9DUXNAGmLKB3foI9tHqeAGlTOdNxfnQg2GV4WCzC3a9KnXw","e":"AQAB"}]}"#;
/// The token that [`RSA_KEYS`] verifies.
pub const RSA_TOKEN: &str = "eyJhbGciOiJSUzI1NiIsInR5cCI6IkpXVCIsImtpZCI6InJzYSJ9.eyJpc3MiOiJsb2dpbiIsImF1ZCI6ImRuYyIsInN1YiI6ImFsaWNlIiwiZXhwIjo0MTAyNDQ0ODAwLCJkbmNfcm9sZSI6InJlYWRlciJ9.DjPm_MhCU_cePgDreAn4Dk1c0X-G2fsRJu4PrsQMvLYGrmgWMoWELXZyJmdjK-7olDvHf-zHrdQCi_7EidPhlZtQ7ludgqfZjutaRhkj2Xyx7213pauD5FIXJdhrRpB0nXA8oVvwSXS2Veg6dt76v_CGWJA_crN10PDOll66cA-lBQoj97wiE-xXL31RpbmNm9h8KMbf2LAUVUGaKE7o-jqo_nVzCcp2xO8OsOyScvPRu07p5i4Sc61JfgOkVTJUsjuv6FjvM9SIVm4K8YzvSF8UpILPN1PX9ERUgIs9X1Yzz7SIEAlb_ap8qMMz_UKEqAKk1ZpQZ9N_mFvPoU6QtQ";

/// A token issuer with one ES256 key.
pub struct Signer {
    key_id: String,
    pair: EcdsaKeyPair,
}

/// Settings with the issuer `login` and the audience `dnc`.
pub fn options() -> JwtOptions {
    JwtOptions { jwks: "keys.json".into(), issuer: "login".into(), audience: "dnc".into(), ..JwtOptions::default() }
}

/// Creates a verifier that trusts `signers`.
pub fn verifier(signers: &[&Signer]) -> TokenVerifier {
    verifier_from_jwks(std::str::from_utf8(&jwks(signers)).expect("JSON is UTF-8"))
}

/// Creates a verifier that trusts the keys in a JWKS document.
pub fn verifier_from_jwks(json: &str) -> TokenVerifier {
    let keys = PublicKeys::empty();
    keys.replace(json.as_bytes()).expect("a valid JWKS");
    TokenVerifier::new(options(), keys)
}

/// Returns the signers' public keys as a JWKS document.
pub fn jwks(signers: &[&Signer]) -> Vec<u8> {
    json!({ "keys": signers.iter().map(|signer| signer.public_jwk()).collect::<Vec<_>>() }).to_string().into()
}

/// Encodes a token's header or payload as base64url.
pub fn encode(part: &Value) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(part.to_string())
}

// === impl Signer ===

impl Signer {
    /// Generates a random key, whose `kid` is `key_id`.
    pub fn with_key_id(key_id: &str) -> Self {
        let (rng, algorithm) = (SystemRandom::new(), &ECDSA_P256_SHA256_FIXED_SIGNING);
        let pair = EcdsaKeyPair::generate_pkcs8(algorithm, &rng).expect("a key");
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, pair.as_ref(), &rng).expect("a generated key is valid");
        Self { key_id: key_id.into(), pair }
    }

    /// Returns the public key as a JWK.
    pub fn public_jwk(&self) -> Value {
        let (x, y) = self.pair.public_key().as_ref()[1..].split_at(32);
        let text = |part| BASE64_URL_SAFE_NO_PAD.encode(part);
        json!({"kty": "EC", "crv": "P-256", "kid": self.key_id, "x": text(x), "y": text(y)})
    }

    /// Returns a signed token with these claims.
    pub fn sign(&self, claims: &Value) -> String {
        let header = json!({"alg": "ES256", "typ": "JWT", "kid": self.key_id});
        let message = format!("{}.{}", encode(&header), encode(claims));
        let signature = self.pair.sign(&SystemRandom::new(), message.as_bytes()).expect("signed");
        format!("{message}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
    }

    /// Signs `message` with the public key as the HMAC secret, as in an algorithm confusion attack.
    pub fn hmac(&self, message: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.pair.public_key().as_ref());
        BASE64_URL_SAFE_NO_PAD.encode(hmac::sign(&key, message.as_bytes()))
    }
}
