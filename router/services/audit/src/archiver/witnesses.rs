//! Has witnesses co-sign checkpoints.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dnc_core::failure::Invalid;
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::note::{PublicKey, Role};
use dnc_proof::{merkle, witness};
use dnc_remote::{SyncOptions, client};
use futures::future::join_all;
use reqwest::{Client, StatusCode, Url};

use crate::archive::Log;
use crate::telemetry;

/// Time for a witness to sign, and the most that it may answer.
const LIMIT: Duration = Duration::from_secs(3);
const MAX_ANSWER: usize = 64 << 10;

/// One witness.
pub struct Witness {
    key: PublicKey,
    url: Url,
    client: Client,
    /// The size that it has signed last, as far as this router knows.
    knows: AtomicU64,
}

/// A log's checkpoint, signed by the witnesses that do; and the names of the others.
pub async fn cosigned(witnesses: &[Witness], log: &Log) -> (Checkpoint, Vec<String>) {
    let answers = join_all(witnesses.iter().map(|witness| tokio::time::timeout(LIMIT, witness.ask(log)))).await;
    let (mut checkpoint, mut missing) = (log.checkpoint().clone(), Vec::new());
    for (Witness { key, .. }, answer) in witnesses.iter().zip(answers) {
        let signed = answer.unwrap_or_else(|_| Err("the request timed out".into())).and_then(|lines| {
            checkpoint
                .take_cosignature(key, &lines)
                .then_some(())
                .ok_or("the response is not signed with the witness's key".into())
        });
        telemetry::witness(key.name(), signed.is_ok());
        if let Err(why) = signed {
            tracing::warn!(witness = key.name(), "witness did not co-sign the checkpoint: {why}");
            missing.push(key.name().into());
        }
    }
    (checkpoint, missing)
}

// === impl Witness ===

impl Witness {
    /// Of a setting: its public key, a space, and its URL.
    pub fn parse(setting: &str, reaching: &SyncOptions) -> Result<Witness, Invalid> {
        let bad = |why: &str| Invalid::new("audit.witnesses", why);
        let (key, url) =
            setting.trim().split_once(' ').ok_or_else(|| bad("each entry must be a public key, a space and a URL"))?;
        let key = key.parse().ok().filter(|key: &PublicKey| key.role() == Role::Witness);
        let url = Url::parse(&format!("{}/{}", url.trim().trim_end_matches('/'), witness::PATH)).ok();
        Ok(Witness {
            key: key.ok_or_else(|| bad("each key must be a witness public key"))?,
            url: url
                .filter(|url| url.scheme().starts_with("http"))
                .ok_or_else(|| bad("each URL must be an http:// or https:// URL"))?,
            client: client(reaching).map_err(|why| bad(&why.to_string()))?,
            knows: AtomicU64::new(0),
        })
    }

    /// Its lines of signatures. If it knows another size than was thought, it says which, and is asked again.
    async fn ask(&self, log: &Log) -> Result<String, String> {
        let mut old = self.knows.load(Ordering::Relaxed).min(log.size());
        for _ in 0..3 {
            let path = log.path(merkle::consistency(old, log.size())).await.map_err(|why| why.to_string())?;
            let (status, answer) = self.post(witness::request(old, &path, log.checkpoint())).await?;
            match (status, answer.trim().parse()) {
                (StatusCode::OK, _) => {
                    self.knows.store(log.size(), Ordering::Relaxed);
                    return Ok(answer);
                }
                (StatusCode::CONFLICT, Ok(size)) if size > log.size() => {
                    return Err(format!(
                        "the witness has signed the log at {size} entries, but the archive has only {}",
                        log.size()
                    ));
                }
                (StatusCode::CONFLICT, Ok(size)) => old = size,
                (StatusCode::UNPROCESSABLE_ENTITY, _) => return Err(witness::Refusal::Inconsistent.to_string()),
                (status, _) => return Err(format!("the witness returned {status}")),
            }
        }
        Err("the witness keeps reporting a conflict about the log size that it last signed".into())
    }

    async fn post(&self, request: String) -> Result<(StatusCode, String), String> {
        let failed = |why: reqwest::Error| format!("the witness is unreachable: {}", why.without_url());
        let mut response = self.client.post(self.url.clone()).body(request).send().await.map_err(failed)?;
        let mut answer = Vec::new();
        while answer.len() < MAX_ANSWER
            && let Some(chunk) = response.chunk().await.map_err(failed)?
        {
            answer.extend_from_slice(&chunk);
        }
        Ok((response.status(), String::from_utf8_lossy(&answer).into_owned()))
    }
}
