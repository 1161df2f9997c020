//! The public keys that tokens are signed with: where they come from, and which there are now.
//!
//! They are read again every minute, and sooner when a token names one that is not known. A key that is not there any more ends the tokens
//! that it signed. While the set cannot be read, the keys of before are good for a day.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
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

use super::BadToken;

/// Most bytes that a key set may have, and most keys.
const MAX_BYTES: u64 = 256 << 10;
const MAX_KEYS: usize = 100;
/// How long an address may take to answer.
const LIMIT: Duration = Duration::from_secs(10);
/// How often keys are read, and the pause before that: callers with made-up tokens cause no more requests than this.
const AGAIN: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_secs(10);
/// For so long keys are good that cannot be read again: a login service may be away, but not for ever.
const KEPT: Duration = Duration::from_secs(86_400);

/// A public key.
pub struct PublicKey {
    id: Option<String>,
    /// The one algorithm that it is for.
    pub algorithm: Algorithm,
    /// What signatures are held against.
    pub key: DecodingKey,
    /// What it is made of: by that it is the same one when it is read again, whatever is said about it.
    material: AlgorithmParameters,
}

/// The public keys that are known now. Clones share them.
#[derive(Clone)]
pub struct PublicKeys {
    source: Arc<Source>,
    known: Arc<RwLock<Vec<Arc<PublicKey>>>>,
    /// Somebody shows a token of a key that is not known.
    wanted: Arc<Notify>,
}

enum Source {
    File(PathBuf),
    Address { client: reqwest::Client, address: String },
}

/// Why there are no keys.
#[derive(Debug, thiserror::Error)]
pub enum BadJwks {
    /// The file cannot be read.
    #[error("failed to read the JWKS from {}", .0.display())]
    File(PathBuf, #[source] std::io::Error),
    /// The address does not answer as it should.
    #[error("failed to fetch the JWKS")]
    Address(#[from] reqwest::Error),
    /// The CA certificates cannot be read.
    #[error("jwt.ca_file: {} is not a readable PEM file with certificates", .0.display())]
    CaFile(PathBuf),
    /// There is too much.
    #[error("the JWKS is larger than {MAX_BYTES} bytes")]
    TooLarge,
    /// It is something else.
    #[error("not a valid JSON Web Key Set (JWKS)")]
    Form(#[from] serde_json::Error),
    /// None of the keys can be used.
    #[error("the JWKS has no RS256 or ES256 signing key")]
    None,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

// === impl PublicKeys ===

impl PublicKeys {
    /// Those of this file or address. A file must be there; an address may not answer yet.
    pub async fn open(jwks: &str, ca_file: &Path) -> Result<Self, BadJwks> {
        if !jwks.starts_with("https://") {
            let keys = Self::of(Source::File(jwks.into()));
            keys.read().await?;
            return Ok(keys);
        }
        Ok(Self::of(Source::Address { client: https_client(ca_file).await?, address: jwks.into() }))
    }

    /// None, wherever they will come from.
    #[cfg(any(test, feature = "testing"))]
    pub fn none() -> Self {
        Self::of(Source::File(PathBuf::new()))
    }

    fn of(source: Source) -> Self {
        Self { source: Arc::new(source), known: Arc::default(), wanted: Arc::default() }
    }

    /// The key of this name. A token without one can only mean the only key that there is.
    pub fn find(&self, id: Option<&str>) -> Result<Arc<PublicKey>, BadToken> {
        let known = self.known.read();
        let found = match (id, &known[..]) {
            (None, [only]) => Some(only),
            (None, _) => None,
            (id, all) => all.iter().find(|key| key.id.as_deref() == id),
        };
        found.cloned().ok_or_else(|| {
            self.wanted.notify_one();
            if known.is_empty() { BadToken::NotYet } else { BadToken::Signer }
        })
    }

    /// Reads them again and again, until `stop`.
    pub async fn follow(self, stop: CancellationToken) {
        let again = async {
            let mut last = Instant::now();
            loop {
                match self.read().await {
                    Ok(()) => last = Instant::now(),
                    Err(why) => {
                        if last.elapsed() >= KEPT {
                            self.known.write().clear();
                        }
                        let keys = self.known.read().len();
                        let error = causes(&why);
                        warn!(
                            error,
                            keys, "failed to refresh the JWKS; previously loaded keys stay in use for up to 24 hours"
                        );
                    }
                }
                sleep(PAUSE).await;
                let _ = tokio::time::timeout(AGAIN - PAUSE, self.wanted.notified()).await;
            }
        };
        stop.run_until_cancelled(again).await;
    }

    async fn read(&self) -> Result<(), BadJwks> {
        let text = match &*self.source {
            Source::File(file) => read_file(file).await?,
            Source::Address { client, address } => fetch(client, address).await?,
        };
        self.take(&text)
    }

    /// Takes the keys of a set in the place of those of before, also if it has none. Keys that stay are the same ones.
    pub fn take(&self, text: &[u8]) -> Result<(), BadJwks> {
        let set: KeySet = serde_json::from_slice(text)?;
        let before = self.known.read().clone();
        let same =
            |new: &PublicKey| before.iter().find(|key| (&key.id, &key.material) == (&new.id, &new.material)).cloned();
        let keys = set.keys.into_iter().take(MAX_KEYS).filter_map(PublicKey::read);
        let keys: Vec<_> = keys.map(|key| same(&key).unwrap_or_else(|| Arc::new(key))).collect();
        let is_new =
            keys.len() != before.len() || keys.iter().zip(&before).any(|(one, other)| !Arc::ptr_eq(one, other));
        if is_new {
            info!(keys = keys.len(), "JWKS loaded");
        }
        let is_none = keys.is_empty();
        *self.known.write() = keys;
        if is_none { Err(BadJwks::None) } else { Ok(()) }
    }
}

/// A client for the identity provider. It also trusts the certificates in `ca_file`, unless that is empty.
pub(super) async fn https_client(ca_file: &Path) -> Result<reqwest::Client, BadJwks> {
    // One TLS library for the process; a second installation is the same one.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut client = reqwest::Client::builder().https_only(true);
    if !ca_file.as_os_str().is_empty() {
        let certificates = tokio::fs::read(ca_file).await.ok().and_then(|pem| Certificate::from_pem_bundle(&pem).ok());
        let certificates = certificates.filter(|all| !all.is_empty()).ok_or_else(|| BadJwks::CaFile(ca_file.into()))?;
        client = certificates.into_iter().fold(client, reqwest::ClientBuilder::add_root_certificate);
    }
    Ok(client.redirect(reqwest::redirect::Policy::none()).timeout(LIMIT).build()?)
}

/// An error with all of its sources.
pub(super) fn causes(error: &dyn std::error::Error) -> String {
    std::iter::successors(Some(error), |why| why.source()).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

async fn read_file(file: &PathBuf) -> Result<Vec<u8>, BadJwks> {
    let unread = |why| BadJwks::File(file.clone(), why);
    let mut text = Vec::new();
    let opened = tokio::fs::File::open(file).await.map_err(unread)?;
    opened.take(MAX_BYTES + 1).read_to_end(&mut text).await.map_err(unread)?;
    if text.len() as u64 > MAX_BYTES { Err(BadJwks::TooLarge) } else { Ok(text) }
}

async fn fetch(client: &reqwest::Client, address: &str) -> Result<Vec<u8>, BadJwks> {
    body(client.get(address).send().await?.error_for_status()?).await
}

/// The body of a provider's response, up to a limit.
pub(super) async fn body(mut response: reqwest::Response) -> Result<Vec<u8>, BadJwks> {
    let mut text = Vec::new();
    while let Some(piece) = response.chunk().await? {
        text.extend_from_slice(&piece);
        if text.len() as u64 > MAX_BYTES {
            return Err(BadJwks::TooLarge);
        }
    }
    Ok(text)
}

// === impl PublicKey ===

impl PublicKey {
    /// A key that can be used here. Sets hold others, too.
    fn read(text: Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(text).ok()?;
        let algorithm = match &jwk.algorithm {
            AlgorithmParameters::RSA(_) => Algorithm::RS256,
            AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => Algorithm::ES256,
            _ => return None,
        };
        let is_for = jwk.common.key_algorithm.is_none_or(|named| named == algorithm.into());
        let signs = jwk.common.public_key_use.as_ref().is_none_or(|usage| *usage == PublicKeyUse::Signature);
        let key = DecodingKey::from_jwk(&jwk).ok().filter(|_| is_for && signs)?;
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
    fn a_key_that_stays_is_the_same_and_one_that_is_gone_ends_what_it_signed() {
        let (a, b) = (Signer::new("a"), Signer::new("b"));
        let keys = PublicKeys::none();
        assert_eq!(keys.find(Some("a")).err(), Some(BadToken::NotYet));
        keys.take(&testing::set(&[&a, &b])).expect("a set");
        let [first, second]: [Weak<PublicKey>; 2] =
            ["a", "b"].map(|id| Arc::downgrade(&keys.find(Some(id)).expect("known")));
        let mut renewed = b.public();
        renewed["x5t"] = "another certificate of the same key".into();
        keys.take(json!({ "keys": [renewed] }).to_string().as_bytes()).expect("a set");
        assert_eq!((first.strong_count(), second.strong_count()), (0, 1));
        assert!(matches!(keys.take(b"<html>"), Err(BadJwks::Form(_))));
        assert_eq!(second.strong_count(), 1, "what cannot be read changes nothing");
        assert!(keys.find(None).is_ok(), "there is but one");
        assert!(matches!(keys.take(b"{\"keys\": []}"), Err(BadJwks::None)));
        assert_eq!(second.strong_count(), 0, "an empty set says that no key is good");
    }

    #[test]
    fn keys_for_anything_but_these_signatures_are_left_out() {
        let signer = Signer::new("a");
        let with = |name: &str, value: &str| {
            let mut key = signer.public();
            key[name] = value.into();
            PublicKey::read(key).is_some()
        };
        assert!(with("use", "sig") && with("alg", "ES256"));
        assert!(!with("use", "enc") && !with("alg", "ES384") && !with("crv", "P-384") && !with("kty", "oct"));
    }

    #[tokio::test]
    async fn a_file_that_is_not_there_or_too_large_is_refused_at_the_start() {
        assert!(matches!(PublicKeys::open("/nowhere/keys.json", Path::new("")).await, Err(BadJwks::File(..))));
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), vec![b' '; MAX_BYTES as usize + 1]).expect("written");
        assert!(matches!(
            PublicKeys::open(&file.path().display().to_string(), Path::new("")).await,
            Err(BadJwks::TooLarge)
        ));
    }

    #[tokio::test]
    async fn keys_are_fetched_and_what_is_too_long_is_not_read_to_its_end() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = format!("http://{}", listener.local_addr().expect("bound"));
        let set = testing::set(&[&Signer::new("a")]);
        let served = set.clone();
        let app = axum::Router::new()
            .route("/keys", axum::routing::get(async move || served))
            .route("/endless", axum::routing::get(async || vec![b' '; 2 * MAX_BYTES as usize]));
        tokio::spawn(async move { axum::serve(listener, app).await });
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::new();
        assert_eq!(fetch(&client, &format!("{address}/keys")).await.expect("fetched"), set);
        assert!(matches!(fetch(&client, &format!("{address}/endless")).await, Err(BadJwks::TooLarge)));
        assert!(matches!(fetch(&client, &format!("{address}/nothing")).await, Err(BadJwks::Address(_))));
    }
}
