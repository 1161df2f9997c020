//! List files on an SFTP server. The client is pure Rust and needs no `ssh` binary.
//!
//! The server's host key must be in the known hosts file. A file is listed only once its mtime on the server is older
//! than the settle time, and a download succeeds only if the size and mtime are the same before and after it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dnc_remote::{RateLimit, SyncOptions};
use parking_lot::Mutex;
use prost::bytes::Bytes;
use russh::client::{self, Handle};
use russh::keys::{self, PrivateKey, PrivateKeyWithHashAlg, PublicKeyOrCertificate};
use russh::{Disconnect, Error as SshError};
use russh_sftp::client::SftpSession;
use russh_sftp::client::error::Error as SftpError;
use russh_sftp::protocol::{FileAttributes, StatusCode};
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::{FetchOutcome, Location, MAX_SOURCE_FILES, RemoteFile, SourceError, is_list_name, too_many_files};
use crate::sync::download::Download;

const CHUNK_BYTES: usize = 256 << 10;

/// A directory of list files on an SFTP server.
pub struct SftpSource {
    host: String,
    port: u16,
    user: String,
    dir: String,
    credentials: Credentials,
    known_hosts: PathBuf,
    settle_ms: u64,
    connect_timeout: Duration,
    idle_timeout: Duration,
    rate_limit: RateLimit,
}

/// How the client authenticates.
enum Credentials {
    Key(Arc<PrivateKey>),
    Password(String),
}

/// Checks the server's key against the known hosts file.
struct HostKeyVerifier {
    host: String,
    port: u16,
    known_hosts: PathBuf,
    rejection: Arc<Mutex<Option<&'static str>>>,
}

/// An SFTP session. Dropping it closes the connection.
struct Session {
    handle: Handle<HostKeyVerifier>,
    sftp: SftpSession,
}

// === impl Handler for HostKeyVerifier ===

impl client::Handler for HostKeyVerifier {
    type Error = SshError;

    async fn check_server_key(&mut self, key: &PublicKeyOrCertificate) -> Result<bool, SshError> {
        let rejection = match key {
            PublicKeyOrCertificate::Certificate(_) => {
                Some("the server presented a host certificate, but only plain host keys are supported")
            }
            PublicKeyOrCertificate::PublicKey { key, .. } => {
                match keys::check_known_hosts_path(&self.host, self.port, key, &self.known_hosts) {
                    Ok(true) => None,
                    Ok(false) => Some("the server's host key is not in the known hosts file (sync.sftp_known_hosts)"),
                    Err(keys::Error::KeyChanged { .. }) => Some(
                        "the server's host key differs from the one in the known hosts file (sync.sftp_known_hosts)",
                    ),
                    Err(_) => Some("cannot read the known hosts file (sync.sftp_known_hosts)"),
                }
            }
        };
        *self.rejection.lock() = rejection;
        Ok(rejection.is_none())
    }
}

// === impl SftpSource ===

impl SftpSource {
    /// Creates the source for an `sftp://` URL. `key` is a password or an OpenSSH private key. Without it, the private
    /// key is read from `sftp_key_file`.
    pub fn new(
        location: &Location,
        key: Option<&str>,
        options: &SyncOptions,
        rate_limit: &RateLimit,
    ) -> Result<Self, SourceError> {
        let url = location.url();
        if url.username().is_empty() {
            return Err(SourceError::permanent("the URL has no user name: use sftp://user@host/directory"));
        }
        let path = location.path();
        // `/~/` means the user's home directory, which is where relative paths start.
        let dir = path.strip_prefix("/~/").map_or(path.as_str(), |home| if home.is_empty() { "." } else { home });
        let known_hosts = match options.sftp_known_hosts.as_str() {
            "" => std::env::home_dir().unwrap_or_default().join(".ssh").join("known_hosts"),
            configured => PathBuf::from(configured),
        };
        Ok(Self {
            host: url.host_str().unwrap_or_default().trim_matches(['[', ']']).into(),
            port: url.port().unwrap_or(22),
            user: url.username().into(),
            dir: dir.into(),
            credentials: Credentials::load(key, &options.sftp_key_file)?,
            known_hosts,
            settle_ms: options.settle_s * 1_000,
            connect_timeout: options.connect_timeout(),
            idle_timeout: options.idle_timeout(),
            rate_limit: rate_limit.clone(),
        })
    }

    /// Lists the files that have not changed for the settle time.
    pub async fn list(&self, now_ms: u64) -> Result<Vec<RemoteFile>, SourceError> {
        let session = self.open().await?;
        let listed = session.sftp.read_dir(self.dir.as_str()).await;
        let entries = listed.map_err(|error| sftp_error(&error, "cannot list the directory"))?;
        let cutoff_s = now_ms.saturating_sub(self.settle_ms) / 1_000;
        let mut files = Vec::new();
        for entry in entries {
            let (name, metadata) = (entry.file_name(), entry.metadata());
            let settled = metadata.mtime.is_none_or(|mtime| u64::from(mtime) <= cutoff_s);
            if !metadata.file_type().is_file() || !is_list_name(&name) || name.contains('/') || !settled {
                continue;
            }
            if files.len() == MAX_SOURCE_FILES {
                return Err(too_many_files());
            }
            files.push(RemoteFile {
                path: entry.path(),
                name,
                bytes: metadata.size,
                modified_ms: metadata.mtime.map(|mtime| u64::from(mtime) * 1_000),
                etag: file_etag(&metadata),
            });
        }
        session.close().await;
        Ok(files)
    }

    /// Downloads a file. Fails if it changed since it was listed, or changes during the download.
    pub async fn fetch(&self, remote: &RemoteFile, mut download: Download) -> Result<FetchOutcome, SourceError> {
        let to_error = |error: SftpError| sftp_error(&error, "cannot read the file");
        let session = self.open().await?;
        let mut file = session.sftp.open(remote.path.as_str()).await.map_err(to_error)?;
        let before = file.metadata().await.map_err(to_error)?;
        if file_etag(&before) != remote.etag {
            return Err(SourceError::transient("the file changed after it was listed"));
        }
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            let read = timeout(self.idle_timeout, (&mut file).take(CHUNK_BYTES as u64).read_to_end(&mut chunk)).await;
            let read = read.map_err(|_| SourceError::transient("timed out waiting for data"))?;
            read.map_err(|error| SourceError::transient(format!("cannot read the file: {}", error.kind())))?;
            if chunk.is_empty() {
                break;
            }
            download = download.write(Bytes::from(chunk)).await?;
        }
        let after = file.metadata().await.map_err(to_error)?;
        if file_etag(&after) != remote.etag {
            return Err(SourceError::transient("the file changed while it was read"));
        }
        session.close().await;
        let file = download.finish(remote.name.clone(), before.size)?;
        Ok(FetchOutcome::Downloaded { file, etag: remote.etag.clone() })
    }

    async fn open(&self) -> Result<Session, SourceError> {
        self.rate_limit.wait().await;
        let opened = timeout(self.connect_timeout, self.connect()).await;
        opened.map_err(|_| SourceError::transient("timed out while connecting"))?
    }

    async fn connect(&self) -> Result<Session, SourceError> {
        let rejection = Arc::new(Mutex::new(None));
        let verifier = HostKeyVerifier {
            host: self.host.clone(),
            port: self.port,
            known_hosts: self.known_hosts.clone(),
            rejection: Arc::clone(&rejection),
        };
        let config =
            client::Config { inactivity_timeout: Some(self.idle_timeout), nodelay: true, ..client::Config::default() };
        let connected = client::connect(Arc::new(config), (self.host.as_str(), self.port), verifier).await;
        let mut handle = connected.map_err(|error| match *rejection.lock() {
            Some(error) => SourceError::permanent(error),
            None => ssh_error(&error, "cannot connect"),
        })?;
        self.authenticate(&mut handle).await?;
        let to_error = |error: SshError| ssh_error(&error, "cannot start the SFTP session");
        let channel = handle.channel_open_session().await.map_err(to_error)?;
        channel.request_subsystem(true, "sftp").await.map_err(to_error)?;
        let session = SftpSession::new(channel.into_stream()).await;
        let sftp = session.map_err(|error| sftp_error(&error, "cannot start the SFTP session"))?;
        sftp.set_timeout(self.idle_timeout.as_secs().max(1));
        Ok(Session { handle, sftp })
    }

    async fn authenticate(&self, handle: &mut Handle<HostKeyVerifier>) -> Result<(), SourceError> {
        let to_error = |error: SshError| ssh_error(&error, "cannot log in");
        let result = match &self.credentials {
            Credentials::Password(password) => {
                handle.authenticate_password(&self.user, password).await.map_err(to_error)?
            }
            Credentials::Key(key) => {
                let hash = handle.best_supported_rsa_hash().await.map_err(to_error)?.flatten();
                let key = PrivateKeyWithHashAlg::new(Arc::clone(key), hash);
                handle.authenticate_publickey(&self.user, key).await.map_err(to_error)?
            }
        };
        if result.success() {
            Ok(())
        } else {
            Err(SourceError::permanent("login failed: the server rejected this user's key or password"))
        }
    }
}

// === impl Credentials ===

impl Credentials {
    fn load(key: Option<&str>, file: &str) -> Result<Self, SourceError> {
        // Discard the parser's error, which may quote part of the key.
        let unreadable =
            |_| SourceError::permanent("cannot read the private key; use OpenSSH format without a passphrase");
        match key {
            Some(text) if text.contains("PRIVATE KEY") => {
                keys::decode_secret_key(text, None).map(|key| Credentials::Key(Arc::new(key))).map_err(unreadable)
            }
            Some(password) => Ok(Credentials::Password(password.into())),
            None if file.is_empty() => {
                Err(SourceError::permanent("no credentials: set a key on the registry, or set sync.sftp_key_file"))
            }
            None => keys::load_secret_key(Path::new(file), None)
                .map(|key| Credentials::Key(Arc::new(key)))
                .map_err(unreadable),
        }
    }
}

// === impl Session ===

impl Session {
    /// Closes the session gracefully, or drops the connection if the server does not respond in time.
    async fn close(self) {
        let shutdown = async {
            let _ = self.sftp.close().await;
            let _ = self.handle.disconnect(Disconnect::ByApplication, "", "").await;
        };
        let _ = timeout(Duration::from_secs(2), shutdown).await;
    }
}

/// Builds an ETag equivalent from the size and mtime that the server reports.
fn file_etag(metadata: &FileAttributes) -> String {
    format!("{}-{}", metadata.size.unwrap_or_default(), metadata.mtime.unwrap_or_default())
}

fn sftp_error(error: &SftpError, context: &str) -> SourceError {
    match error {
        SftpError::Status(status) if status.status_code == StatusCode::NoSuchFile => {
            SourceError::permanent(format!("{context}: not found"))
        }
        SftpError::Status(status) if status.status_code == StatusCode::PermissionDenied => {
            SourceError::permanent(format!("{context}: permission denied"))
        }
        SftpError::Timeout => SourceError::transient(format!("{context}: timed out")),
        _ => SourceError::transient(format!("{context}: connection lost or server error")),
    }
}

fn ssh_error(error: &SshError, context: &str) -> SourceError {
    match error {
        SshError::IO(error) => SourceError::transient(format!("{context}: {}", error.kind())),
        SshError::NoCommonAlgo { .. } => {
            SourceError::permanent(format!("{context}: no SSH algorithm in common with the server"))
        }
        _ => SourceError::transient(format!("{context}: connection lost")),
    }
}
