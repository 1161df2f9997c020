//! Requests checkpoint signatures from witnesses: third parties that co-sign as long as the log is append-only.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dnc_core::base::failure::InvalidField;
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::note::{KeyRole, PublicKey};
use dnc_proof::{merkle, witness};
use dnc_remote::{SyncOptions, client};
use futures::future::join_all;
use reqwest::{Client, StatusCode, Url};

use crate::archive::Log;
use crate::telemetry;

const SIGN_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// An HTTP client for one witness.
pub struct Witness {
    key: PublicKey,
    url: Url,
    client: Client,
    /// The log size that the witness last signed, as far as this router knows.
    signed_size: AtomicU64,
}

/// Returns the log's checkpoint with the witnesses' signatures, and the names of the witnesses that did not sign.
pub async fn cosign(witnesses: &[Witness], log: &Log) -> (Checkpoint, Vec<String>) {
    let responses =
        join_all(witnesses.iter().map(|witness| tokio::time::timeout(SIGN_TIMEOUT, witness.request_signature(log))))
            .await;
    let (mut checkpoint, mut missing) = (log.checkpoint().clone(), Vec::new());
    for (Witness { key, .. }, response) in witnesses.iter().zip(responses) {
        let signed = response.unwrap_or_else(|_| Err("the request timed out".into())).and_then(|lines| {
            checkpoint
                .add_cosignature(key, &lines)
                .then_some(())
                .ok_or("the response is not signed with the witness's key".into())
        });
        telemetry::set_witness_status(key.name(), signed.is_ok());
        if let Err(error) = signed {
            tracing::warn!(witness = key.name(), "witness did not co-sign the checkpoint: {error}");
            missing.push(key.name().into());
        }
    }
    (checkpoint, missing)
}

// === impl Witness ===

impl Witness {
    /// Parses an entry of `audit.witnesses`: a public key, a space and a URL.
    pub fn parse(setting: &str, remote_options: &SyncOptions) -> Result<Witness, InvalidField> {
        let invalid = |error: &str| InvalidField::new("audit.witnesses", error);
        let (key, url) = setting
            .trim()
            .split_once(' ')
            .ok_or_else(|| invalid("each entry must be a public key, a space and a URL"))?;
        let key = key.parse().ok().filter(|key: &PublicKey| key.role() == KeyRole::Witness);
        let url = Url::parse(&format!("{}/{}", url.trim().trim_end_matches('/'), witness::PATH)).ok();
        Ok(Witness {
            key: key.ok_or_else(|| invalid("each key must be a witness public key"))?,
            url: url
                .filter(|url| url.scheme().starts_with("http"))
                .ok_or_else(|| invalid("each URL must be an http:// or https:// URL"))?,
            client: client(remote_options).map_err(|error| invalid(&error.to_string()))?,
            signed_size: AtomicU64::new(0),
        })
    }

    /// Returns the witness's signature lines. If the witness reports that it last signed a different size, retries from
    /// that size.
    async fn request_signature(&self, log: &Log) -> Result<String, String> {
        let mut old_size = self.signed_size.load(Ordering::Relaxed).min(log.size());
        for _ in 0..3 {
            let path =
                log.proof_path(merkle::consistency(old_size, log.size())).await.map_err(|error| error.to_string())?;
            let (status, body) = self.post(witness::request(old_size, &path, log.checkpoint())).await?;
            match (status, body.trim().parse()) {
                (StatusCode::OK, _) => {
                    self.signed_size.store(log.size(), Ordering::Relaxed);
                    return Ok(body);
                }
                (StatusCode::CONFLICT, Ok(size)) if size > log.size() => {
                    return Err(format!(
                        "the witness has signed the log at {size} entries, but the archive has only {}",
                        log.size()
                    ));
                }
                (StatusCode::CONFLICT, Ok(size)) => old_size = size,
                (StatusCode::UNPROCESSABLE_ENTITY, _) => {
                    return Err(witness::WitnessRejection::Inconsistent.to_string());
                }
                (status, _) => return Err(format!("the witness returned {status}")),
            }
        }
        Err("the witness keeps reporting a conflict about the log size that it last signed".into())
    }

    async fn post(&self, request: String) -> Result<(StatusCode, String), String> {
        let to_message = |error: reqwest::Error| format!("the witness is unreachable: {}", error.without_url());
        let mut response = self.client.post(self.url.clone()).body(request).send().await.map_err(to_message)?;
        let mut body = Vec::new();
        while body.len() < MAX_RESPONSE_BYTES
            && let Some(chunk) = response.chunk().await.map_err(to_message)?
        {
            body.extend_from_slice(&chunk);
        }
        Ok((response.status(), String::from_utf8_lossy(&body).into_owned()))
    }
}
