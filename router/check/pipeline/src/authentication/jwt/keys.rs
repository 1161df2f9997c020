//! Loads and refreshes the public keys (JWKS) that verify JWTs.
//!
//! The key set is reloaded every minute, and sooner when a token names an unknown key. Removing a key invalidates the
//! tokens that it signed. If reloading fails, the previous keys stay valid for 24 hours.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey};
use parking_lot::RwLock;
use reqwest::Certificate;
use serde::Deserialize;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::TokenError;

/// Limits on the size of a key set.
const MAX_BYTES: u64 = 256 << 10;
const MAX_KEYS: usize = 100;
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The normal and the shortest time between reloads. The minimum limits the requests that forged tokens can trigger.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// How long keys stay valid while reloading fails. This tolerates an outage of the identity provider, but not
/// indefinitely.
const MAX_STALE_AGE: Duration = Duration::from_secs(86_400);

/// A key that verifies token signatures.
pub struct PublicKey {
    id: Option<String>,
    /// The only algorithm that this key may be used with.
    pub algorithm: Algorithm,
    /// The key in the form that `jsonwebtoken` uses.
    pub key: DecodingKey,
    /// With `id`, identifies the key across reloads, even if its other metadata changes.
    material: AlgorithmParameters,
}

/// The current key set. Clones share it.
#[derive(Clone)]
pub struct PublicKeys {
    source: Arc<Source>,
    current: Arc<RwLock<Vec<Arc<PublicKey>>>>,
    /// Notified when a token names an unknown key.
    refresh_needed: Arc<Notify>,
}

enum Source {
    File(PathBuf),
    Url { client: reqwest::Client, url: String },
}

/// Why the key set could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum JwksError {
    #[error("failed to read the JWKS from {}", .0.display())]
    File(PathBuf, #[source] std::io::Error),
    #[error("failed to fetch the JWKS")]
    Url(#[from] reqwest::Error),
    #[error("jwt.ca_file: {} is not a readable PEM file with certificates", .0.display())]
    CaFile(PathBuf),
    /// The key set exceeds the size limit.
    #[error("the JWKS is larger than {MAX_BYTES} bytes")]
    TooLarge,
    #[error("not a valid JSON Web Key Set (JWKS)")]
    Malformed(#[from] serde_json::Error),
    /// None of the keys can be used.
    #[error("the JWKS has no RS256 or ES256 signing key")]
    NoUsableKeys,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

// === impl PublicKeys ===

impl PublicKeys {
    /// Opens a JWKS file or URL. A file is loaded immediately. A URL is fetched later, so it need not be reachable yet.
    pub async fn open(jwks: &str, ca_file: &Path) -> Result<Self, JwksError> {
        if !jwks.starts_with("https://") {
            let keys = Self::from_source(Source::File(jwks.into()));
            keys.reload().await?;
            return Ok(keys);
        }
        Ok(Self::from_source(Source::Url { client: https_client(ca_file).await?, url: jwks.into() }))
    }

    /// Creates an empty key set without a source.
    #[cfg(any(test, feature = "testing"))]
    pub fn empty() -> Self {
        Self::from_source(Source::File(PathBuf::new()))
    }

    fn from_source(source: Source) -> Self {
        Self { source: Arc::new(source), current: Arc::default(), refresh_needed: Arc::default() }
    }

    /// Finds a key by its ID. A token without a key ID matches only if the set has exactly one key.
    pub fn find(&self, id: Option<&str>) -> Result<Arc<PublicKey>, TokenError> {
        let current = self.current.read();
        let found = match (id, &current[..]) {
            (None, [only]) => Some(only),
            (None, _) => None,
            (id, all) => all.iter().find(|key| key.id.as_deref() == id),
        };
        found.cloned().ok_or_else(|| {
            self.refresh_needed.notify_one();
            if current.is_empty() { TokenError::NotReady } else { TokenError::UnknownSigner }
        })
    }

    /// Reloads the key set periodically until `stop` is canceled.
    pub async fn refresh_loop(self, stop: CancellationToken) {
        let refresh = async {
            let mut last_loaded = Instant::now();
            loop {
                match self.reload().await {
                    Ok(()) => last_loaded = Instant::now(),
                    Err(failure) => {
                        if last_loaded.elapsed() >= MAX_STALE_AGE {
                            self.current.write().clear();
                        }
                        let keys = self.current.read().len();
                        let error = error_chain(&failure);
                        warn!(
                            error,
                            keys, "failed to refresh the JWKS; previously loaded keys stay in use for up to 24 hours"
                        );
                    }
                }
                sleep(MIN_REFRESH_INTERVAL).await;
                let _ =
                    tokio::time::timeout(REFRESH_INTERVAL - MIN_REFRESH_INTERVAL, self.refresh_needed.notified()).await;
            }
        };
        stop.run_until_cancelled(refresh).await;
    }

    async fn reload(&self) -> Result<(), JwksError> {
        let text = match &*self.source {
            Source::File(file) => read_file(file).await?,
            Source::Url { client, url } => fetch(client, url).await?,
        };
        self.replace(&text)
    }

    /// Replaces the keys with those of a JWKS document, even if it has none. Unchanged keys keep their `Arc`, so their
    /// tokens stay valid.
    pub fn replace(&self, text: &[u8]) -> Result<(), JwksError> {
        let set: KeySet = serde_json::from_slice(text)?;
        let previous = self.current.read().clone();
        let existing =
            |new: &PublicKey| previous.iter().find(|key| (&key.id, &key.material) == (&new.id, &new.material)).cloned();
        let keys = set.keys.into_iter().take(MAX_KEYS).filter_map(PublicKey::from_jwk);
        let keys: Vec<_> = keys.map(|key| existing(&key).unwrap_or_else(|| Arc::new(key))).collect();
        let has_changed = keys.len() != previous.len()
            || keys.iter().zip(&previous).any(|(new_key, old_key)| !Arc::ptr_eq(new_key, old_key));
        if has_changed {
            info!(keys = keys.len(), "JWKS loaded");
        }
        let is_empty = keys.is_empty();
        *self.current.write() = keys;
        if is_empty { Err(JwksError::NoUsableKeys) } else { Ok(()) }
    }
}

/// A client for the identity provider. It also trusts the certificates in `ca_file`, unless that is empty.
pub(super) async fn https_client(ca_file: &Path) -> Result<reqwest::Client, JwksError> {
    // The crypto provider is process-wide. Installing it again is harmless.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut client = reqwest::Client::builder().https_only(true);
    if !ca_file.as_os_str().is_empty() {
        let certificates = tokio::fs::read(ca_file).await.ok().and_then(|pem| Certificate::from_pem_bundle(&pem).ok());
        let certificates =
            certificates.filter(|all| !all.is_empty()).ok_or_else(|| JwksError::CaFile(ca_file.into()))?;
        client = certificates.into_iter().fold(client, reqwest::ClientBuilder::add_root_certificate);
    }
    Ok(client.redirect(reqwest::redirect::Policy::none()).timeout(FETCH_TIMEOUT).build()?)
}

/// Formats an error with all of its sources.
pub(super) fn error_chain(error: &dyn std::error::Error) -> String {
    std::iter::successors(Some(error), |cause| cause.source()).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

async fn read_file(file: &PathBuf) -> Result<Vec<u8>, JwksError> {
    let file_error = |error| JwksError::File(file.clone(), error);
    let mut text = Vec::new();
    let opened = tokio::fs::File::open(file).await.map_err(file_error)?;
    opened.take(MAX_BYTES + 1).read_to_end(&mut text).await.map_err(file_error)?;
    if text.len() as u64 > MAX_BYTES { Err(JwksError::TooLarge) } else { Ok(text) }
}

async fn fetch(client: &reqwest::Client, url: &str) -> Result<Vec<u8>, JwksError> {
    read_body(client.get(url).send().await?.error_for_status()?).await
}

/// Reads the body of a response, and fails if it exceeds [`MAX_BYTES`].
pub(super) async fn read_body(mut response: reqwest::Response) -> Result<Vec<u8>, JwksError> {
    let mut text = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        text.extend_from_slice(&chunk);
        if text.len() as u64 > MAX_BYTES {
            return Err(JwksError::TooLarge);
        }
    }
    Ok(text)
}

// === impl PublicKey ===

impl PublicKey {
    /// Returns `None` unless the JWK is an RS256 or ES256 signing key. A key set may contain other keys too.
    fn from_jwk(json: Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(json).ok()?;
        let algorithm = match &jwk.algorithm {
            AlgorithmParameters::RSA(_) => Algorithm::RS256,
            AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => Algorithm::ES256,
            _ => return None,
        };
        let algorithm_matches = jwk.common.key_algorithm.is_none_or(|declared| declared == algorithm.into());
        let is_signing_key = jwk.common.public_key_use.as_ref().is_none_or(|usage| *usage == PublicKeyUse::Signature);
        let verifies = jwk.common.key_operations.as_ref().is_none_or(|all| all.contains(&KeyOperations::Verify));
        let key = DecodingKey::from_jwk(&jwk).ok().filter(|_| algorithm_matches && is_signing_key && verifies)?;
        Some(Self { id: jwk.common.key_id, algorithm, key, material: jwk.algorithm })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Weak;

    use serde_json::json;
    use tokio::net::TcpListener;

    use super::super::testing::{self, Signer};
    use super::*;

    #[test]
    fn reload_keeps_unchanged_keys_and_drops_removed_ones() {
        let (a, b) = (Signer::with_key_id("a"), Signer::with_key_id("b"));
        let keys = PublicKeys::empty();
        assert_eq!(keys.find(Some("a")).err(), Some(TokenError::NotReady));
        keys.replace(&testing::jwks(&[&a, &b])).expect("a valid JWKS");
        let [first, second]: [Weak<PublicKey>; 2] =
            ["a", "b"].map(|id| Arc::downgrade(&keys.find(Some(id)).expect("the key is loaded")));
        let mut renewed = b.public_jwk();
        renewed["x5t"] = "another certificate of the same key".into();
        keys.replace(json!({ "keys": [renewed] }).to_string().as_bytes()).expect("a valid JWKS");
        assert_eq!((first.strong_count(), second.strong_count()), (0, 1));
        assert!(matches!(keys.replace(b"<html>"), Err(JwksError::Malformed(_))));
        assert_eq!(second.strong_count(), 1, "a malformed JWKS should not change the keys");
        assert!(keys.find(None).is_ok(), "the only key should match without an ID");
        assert!(matches!(keys.replace(b"{\"keys\": []}"), Err(JwksError::NoUsableKeys)));
        assert_eq!(second.strong_count(), 0, "an empty JWKS should drop all keys");
    }

    #[test]
    fn ignores_unsupported_keys() {
        let signer = Signer::with_key_id("a");
        let accepts = |name: &str, value: &str| {
            let mut key = signer.public_jwk();
            key[name] = value.into();
            PublicKey::from_jwk(key).is_some()
        };
        assert!(accepts("use", "sig") && accepts("alg", "ES256"));
        assert!(
            !accepts("use", "enc") && !accepts("alg", "ES384") && !accepts("crv", "P-384") && !accepts("kty", "oct")
        );
    }

    #[tokio::test]
    async fn open_rejects_missing_or_oversized_file() {
        assert!(matches!(PublicKeys::open("/nowhere/keys.json", Path::new("")).await, Err(JwksError::File(..))));
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), vec![b' '; MAX_BYTES as usize + 1]).expect("written");
        assert!(matches!(
            PublicKeys::open(&file.path().display().to_string(), Path::new("")).await,
            Err(JwksError::TooLarge)
        ));
    }

    #[tokio::test]
    async fn fetch_returns_keys_and_rejects_oversized_body() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        let set = testing::jwks(&[&Signer::with_key_id("a")]);
        let served = set.clone();
        let app = axum::Router::new()
            .route("/keys", axum::routing::get(async move || served))
            .route("/endless", axum::routing::get(async || vec![b' '; 2 * MAX_BYTES as usize]));
        tokio::spawn(async move { axum::serve(listener, app).await });
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::new();
        assert_eq!(fetch(&client, &format!("{url}/keys")).await.expect("fetched"), set);
        assert!(matches!(fetch(&client, &format!("{url}/endless")).await, Err(JwksError::TooLarge)));
        assert!(matches!(fetch(&client, &format!("{url}/nothing")).await, Err(JwksError::Url(_))));
    }
}
