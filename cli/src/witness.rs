//! A witness of one log (C2SP `tlog-witness`), for a machine that the log's operator does not control.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, anyhow};
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use dnc_commands::audit::verify::public_key;
use dnc_commands::whole::Whole;
use dnc_commands::{output, shutdown};
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::merkle::{self, Tree};
use dnc_proof::note::{PublicKey, Role, SigningKey};
use dnc_proof::witness::{self, Refusal};

use crate::config::Setting;
use crate::folder::Folder;
use crate::{listen, secret_key};

/// The file with the newest checkpoint that it has signed.
const CHECKPOINT: &str = "checkpoint";
/// No request is larger.
const MAX_REQUEST: usize = 64 << 10;

#[derive(clap::Args)]
pub struct Witness {
    /// The log's public key, or a file that contains it.
    #[arg(long, value_name = "KEY", value_parser = |text: &str| public_key(text, Role::Log))]
    #[arg(visible_alias = "public-key")]
    log: PublicKey,
    /// The witness's name, such as auditor.example/dnc.
    #[arg(long)]
    name: String,
    /// Directory for the witness's key and the newest checkpoint that it has signed.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Address to listen on, for plain HTTP. The messages are signed and contain no secrets.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7490")]
    listen: String,
}

struct Signing {
    log: PublicKey,
    key: SigningKey,
    folder: PathBuf,
    /// Held from the look at a request until its checkpoint is on the disk.
    signed: Mutex<Tree>,
}

// === impl Witness ===

impl Witness {
    pub async fn run(self) -> Result<()> {
        let _folder = Folder::hold(&self.data_dir)?;
        let secret = std::fs::read_to_string(secret_key::file(&self.data_dir, "witness.key")?)
            .context("failed to read the witness's key")?;
        let key = SigningKey::new(&self.name, Role::Witness, &merkle::sha256(secret.trim().as_bytes()))?;
        let signed = Mutex::new(signed(&self.data_dir.join(CHECKPOINT), &self.log)?);
        let bound = listen::bind(Setting("listen"), &self.listen)?;
        let stop = shutdown::on_signals()?;
        output::line(format_args!(
            "ready: add this line to audit.witnesses on the routers\n{} http://{}",
            key.public(),
            bound.address
        ))?;
        let signing = Arc::new(Signing { log: self.log, key, folder: self.data_dir, signed });
        let add = async move |request: String| {
            let answer = tokio::task::spawn_blocking(move || signing.add(&request)).await;
            answer.unwrap_or_else(|why| Err(why.into())).unwrap_or_else(|why| {
                output::note(format_args!("error: {why:#}"));
                StatusCode::INTERNAL_SERVER_ERROR.into_response()
            })
        };
        let paths =
            Router::new().route(&format!("/{}", witness::PATH), post(add)).layer(DefaultBodyLimit::max(MAX_REQUEST));
        let served = axum::serve(tokio::net::TcpListener::from_std(bound.listener)?, paths).into_future();
        stop.run_until_cancelled(served).await.unwrap_or(Ok(())).context("failed to serve HTTP")
    }
}

/// The tree that was signed last.
fn signed(file: &Path, log: &PublicKey) -> Result<Tree> {
    let tree = match std::fs::read_to_string(file) {
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(Tree::default()),
        Err(why) => Err(anyhow!(why)),
        Ok(note) => Checkpoint::open(&note, log).map(|checkpoint| checkpoint.tree()).map_err(Into::into),
    };
    tree.with_context(|| format!("failed to read {}", file.display()))
}

// === impl Signing ===

impl Signing {
    fn add(&self, request: &str) -> Result<Response> {
        let mut signed = self.signed.lock().map_err(|_| anyhow!("an earlier request panicked; restart the witness"))?;
        let mut checkpoint = match witness::judge(request, &self.log, &signed) {
            Ok(checkpoint) => checkpoint,
            Err(Refusal::OtherSize(size)) => {
                return Ok((StatusCode::CONFLICT, [(header::CONTENT_TYPE, "text/x.tlog.size")], format!("{size}\n"))
                    .into_response());
            }
            Err(why) => {
                if why == Refusal::Inconsistent {
                    output::note(format_args!("rejected a checkpoint: {why}"));
                }
                return Ok((StatusCode::from_u16(why.status())?, format!("{why}\n")).into_response());
            }
        };
        let line = checkpoint.cosign(&self.key, jiff::Timestamp::now().as_second().try_into()?);
        let mut file = Whole::with_mode(self.folder.join(CHECKPOINT), 0o666)?;
        file.write(checkpoint.to_string().as_bytes())?;
        file.finish()?;
        *signed = checkpoint.tree();
        std::fs::File::open(&self.folder)?.sync_all()?;
        Ok(line.into_response())
    }
}
