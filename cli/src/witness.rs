//! `dnc audit witness`: a server that co-signs an audit log's checkpoints as long as the log is append-only (C2SP
//! `tlog-witness`). It should run on a machine that the log's operator does not control.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, anyhow};
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use dnc_commands::atomic_output::AtomicOutput;
use dnc_commands::audit::verify::parse_public_key;
use dnc_commands::{output, shutdown};
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::merkle::{self, Tree};
use dnc_proof::note::{KeyRole, PublicKey, SigningKey};
use dnc_proof::witness::{self, WitnessRejection};

use crate::config::Setting;
use crate::data_dir::DataDirLock;
use crate::{listen, secret_key};

/// Stores the newest checkpoint that this witness has signed.
const CHECKPOINT_FILE: &str = "checkpoint";
const MAX_REQUEST_BYTES: usize = 64 << 10;

#[derive(clap::Args)]
pub struct WitnessArgs {
    /// The log's public key, or a file that contains it.
    #[arg(long = "public-key", visible_alias = "log", value_name = "KEY", value_parser = |text: &str| parse_public_key(text, KeyRole::Log))]
    log_key: PublicKey,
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

struct Cosigner {
    log_key: PublicKey,
    key: SigningKey,
    data_dir: PathBuf,
    /// The lock is held from verifying a request until its checkpoint is on disk.
    last_signed: Mutex<Tree>,
}

// === impl WitnessArgs ===

impl WitnessArgs {
    pub async fn run(self) -> Result<()> {
        let _dir_lock = DataDirLock::acquire(&self.data_dir)?;
        let secret = std::fs::read_to_string(secret_key::ensure_file(&self.data_dir, "witness.key")?)
            .context("failed to read the witness's key")?;
        let key = SigningKey::new(&self.name, KeyRole::Witness, &merkle::sha256(secret.trim().as_bytes()))?;
        let last_signed = Mutex::new(load_last_signed(&self.data_dir.join(CHECKPOINT_FILE), &self.log_key)?);
        let bound = listen::bind(Setting("listen"), &self.listen)?;
        let stop = shutdown::on_signals()?;
        output::line(format_args!(
            "ready: add this line to audit.witnesses on the routers\n{} http://{}",
            key.public(),
            bound.address
        ))?;
        let cosigner = Arc::new(Cosigner { log_key: self.log_key, key, data_dir: self.data_dir, last_signed });
        let handler = async move |request: String| {
            let result = tokio::task::spawn_blocking(move || cosigner.add_checkpoint(&request)).await;
            result.unwrap_or_else(|error| Err(error.into())).unwrap_or_else(|error| {
                output::note(format_args!("error: {error:#}"));
                StatusCode::INTERNAL_SERVER_ERROR.into_response()
            })
        };
        let routes = Router::new()
            .route(&format!("/{}", witness::PATH), post(handler))
            .layer(DefaultBodyLimit::max(MAX_REQUEST_BYTES));
        let server = axum::serve(tokio::net::TcpListener::from_std(bound.listener)?, routes).into_future();
        stop.run_until_cancelled(server).await.unwrap_or(Ok(())).context("failed to serve HTTP")
    }
}

/// Returns the tree of the last signed checkpoint, or an empty tree if there is none.
fn load_last_signed(file: &Path, log_key: &PublicKey) -> Result<Tree> {
    let tree = match std::fs::read_to_string(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Tree::default()),
        Err(error) => Err(anyhow!(error)),
        Ok(note) => Checkpoint::open(&note, log_key).map(|checkpoint| checkpoint.tree()).map_err(Into::into),
    };
    tree.with_context(|| format!("failed to read {}", file.display()))
}

// === impl Cosigner ===

impl Cosigner {
    fn add_checkpoint(&self, request: &str) -> Result<Response> {
        let mut last_signed =
            self.last_signed.lock().map_err(|_| anyhow!("an earlier request panicked; restart the witness"))?;
        let mut checkpoint = match witness::verify_request(request, &self.log_key, &last_signed) {
            Ok(checkpoint) => checkpoint,
            Err(WitnessRejection::SizeMismatch(size)) => {
                return Ok((StatusCode::CONFLICT, [(header::CONTENT_TYPE, "text/x.tlog.size")], format!("{size}\n"))
                    .into_response());
            }
            Err(error) => {
                if error == WitnessRejection::Inconsistent {
                    output::note(format_args!("rejected a checkpoint: {error}"));
                }
                return Ok((StatusCode::from_u16(error.status())?, format!("{error}\n")).into_response());
            }
        };
        let signature = checkpoint.cosign(&self.key, jiff::Timestamp::now().as_second().try_into()?);
        let mut file = AtomicOutput::with_mode(self.data_dir.join(CHECKPOINT_FILE), 0o666)?;
        file.write(checkpoint.to_string().as_bytes())?;
        file.finish()?;
        *last_signed = checkpoint.tree();
        std::fs::File::open(&self.data_dir)?.sync_all()?;
        Ok(signature.into_response())
    }
}
