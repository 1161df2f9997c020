//! Receives what a caller sends: a header, then each file's name and its bytes.

use std::path::PathBuf;
use std::time::Duration;

use dnc_core::failure::Invalid;
use dnc_proto::v1;
use dnc_proto::v1::import_request::Part;
use futures::{Stream, StreamExt};
use tonic::Status;

use super::Progress;
use super::error::Error;
use super::options::MAX_CHUNK_BYTES;
use crate::options::Options;
use crate::spool::{Received, Spool};

/// Longest name of a file, bytes.
const MAX_FILE_NAME: usize = 255;

/// Reads a caller's parts in the order that they must have.
pub struct Receiver<S> {
    parts: S,
    idle: Duration,
    spool_dir: PathBuf,
    max_bytes: u64,
    max_files: usize,
}

// === impl Receiver ===

impl<S: Stream<Item = Result<v1::ImportRequest, Status>> + Unpin> Receiver<S> {
    /// Reads from these parts.
    pub fn new(parts: S, options: &Options) -> Self {
        Self {
            parts,
            idle: Duration::from_secs(options.import.idle_s),
            spool_dir: options.spool_dir.clone(),
            max_bytes: options.import.max_bytes,
            max_files: options.import.max_files,
        }
    }

    /// The header, which comes first.
    pub async fn header(&mut self) -> Result<v1::ImportHeader, Error> {
        match self.next().await? {
            Some(Part::Header(header)) => Ok(header),
            _ => Err(Error::Protocol("an import must start with a header")),
        }
    }

    /// All files that follow; `total_bytes` is how many they have together, 0 if the caller did not know.
    pub async fn files(&mut self, total_bytes: u64, progress: &Progress) -> Result<Vec<Received>, Error> {
        progress.phase(v1::ImportPhase::Receiving, total_bytes);
        let mut received = Vec::new();
        let mut current: Option<(String, Spool)> = None;
        let mut bytes = 0;
        while let Some(part) = self.next().await? {
            match part {
                Part::Header(_) => return Err(Error::Protocol("an import must have only one header")),
                Part::File(file) => {
                    if let Some((name, spool)) = current.take() {
                        received.push(spool.finish(name)?);
                    }
                    if received.len() == self.max_files {
                        let max = self.max_files;
                        return Err(Error::TooLarge(format!(
                            "an import can have at most {max} files; import fewer at a time"
                        )));
                    }
                    check_name(&file.name)?;
                    current = Some((file.name, Spool::create(&self.spool_dir)?));
                }
                Part::Chunk(chunk) => {
                    let Some((name, spool)) = current.take() else {
                        return Err(Error::Protocol("a file's name must be sent before its data"));
                    };
                    if chunk.len() > MAX_CHUNK_BYTES {
                        let detail = format!("larger than {MAX_CHUNK_BYTES} bytes");
                        return Err(Invalid::new("chunk", detail).into());
                    }
                    bytes += chunk.len() as u64;
                    if bytes > self.max_bytes {
                        let max = self.max_bytes;
                        return Err(Error::TooLarge(format!(
                            "the files exceed the import limit of {max} bytes in total"
                        )));
                    }
                    current = Some((name, spool.write(chunk).await?));
                    progress.done(bytes);
                }
            }
        }
        if let Some((name, spool)) = current.take() {
            received.push(spool.finish(name)?);
        }
        if total_bytes > 0 && bytes != total_bytes {
            // A list that is cut off would make numbers clear that it lists.
            return Err(Error::NotReceived(format!("received {bytes} bytes, but expected {total_bytes}")));
        }
        if received.is_empty() {
            return Err(Error::Protocol("an import needs at least one file"));
        }
        Ok(received)
    }

    async fn next(&mut self) -> Result<Option<Part>, Error> {
        let next = tokio::time::timeout(self.idle, self.parts.next()).await;
        match next.map_err(|_| Error::Silent(self.idle.as_secs()))? {
            None => Ok(None),
            Some(Err(why)) => Err(Error::NotReceived(why.message().to_owned())),
            Some(Ok(request)) => match request.part {
                Some(part) => Ok(Some(part)),
                None => Err(Error::Protocol("the import stream contains an empty message")),
            },
        }
    }
}

/// A name that can stand in reports and as evidence.
fn check_name(name: &str) -> Result<(), Invalid> {
    Invalid::require("name", name, MAX_FILE_NAME)?;
    if name.contains(['/', '\\']) {
        return Err(Invalid::new("name", "a file name must not contain a directory"));
    }
    if name.chars().any(char::is_control) {
        return Err(Invalid::new("name", "a file name must not contain control characters"));
    }
    Ok(())
}
