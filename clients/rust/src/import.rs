//! Sends list files to a router.

use std::io;
use std::path::{Path, PathBuf};

use dnc_proto::v1;
use dnc_proto::v1::import_request::Part;
use prost::bytes::Bytes;
use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::{CONNECT_TIMEOUT, Client, Error, registry_client};

const CHUNK_BYTES: usize = 256 << 10;
const READ_AHEAD_CHUNKS: usize = 8;

// === impl Client ===

impl Client {
    /// Imports list files into a registry as a new version, reporting to `progress`. The import is all-or-nothing.
    ///
    /// Files are sent under their base names. If `header.total_bytes` is 0, it is set to their total size.
    pub async fn import(
        &self,
        mut header: v1::ImportHeader,
        files: &[PathBuf],
        mut progress: impl FnMut(v1::ImportProgress),
    ) -> Result<v1::ImportResult, Error> {
        let mut total = 0;
        for path in files {
            let metadata = tokio::fs::metadata(path).await;
            total += metadata.map_err(|error| file_error(path, error))?.len();
        }
        if header.total_bytes == 0 {
            header.total_bytes = total;
        }
        let channel = self.routers.first_ready(CONNECT_TIMEOUT).await?;
        let (sender, parts) = mpsc::channel(READ_AHEAD_CHUNKS);
        let sending = async {
            let sent = send_files(&sender, header, files).await;
            if sent.is_err() {
                // Send an empty part, which the router rejects, so that the truncated upload does not look complete.
                let _ = sender.send(v1::ImportRequest { part: None }).await;
            }
            drop(sender);
            sent
        };
        let receiving = async {
            let response = registry_client(channel).import(self.new_request(ReceiverStream::new(parts))).await?;
            let mut events = response.into_inner();
            let mut result = None;
            while let Some(event) = events.message().await? {
                match event.event {
                    Some(v1::import_event::Event::Progress(update)) => progress(update),
                    Some(v1::import_event::Event::Result(outcome)) => result = Some(outcome),
                    None => {}
                }
            }
            result.ok_or(Error::NoResult)
        };
        tokio::pin!(sending, receiving);
        tokio::select! {
            // The router may reject the import before the upload finishes, which also stops the upload.
            outcome = &mut receiving => outcome,
            sent = &mut sending => match sent {
                Ok(()) => receiving.await,
                Err(error) => Err(error),
            },
        }
    }
}

/// Sends the header and the files. A closed stream is not an error here, because the router's response has the reason.
async fn send_files(
    sender: &mpsc::Sender<v1::ImportRequest>,
    header: v1::ImportHeader,
    files: &[PathBuf],
) -> Result<(), Error> {
    let send_part = async |part| {
        let request = v1::ImportRequest { part: Some(part) };
        sender.send(request).await.is_ok()
    };
    if !send_part(Part::Header(header)).await {
        return Ok(());
    }
    for path in files {
        let name = path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned());
        if !send_part(Part::File(v1::ImportFile { name })).await {
            return Ok(());
        }
        let mut file = File::open(path).await.map_err(|error| file_error(path, error))?;
        loop {
            let mut buffer = Vec::with_capacity(CHUNK_BYTES);
            let mut chunk_reader = (&mut file).take(CHUNK_BYTES as u64);
            let read = chunk_reader.read_to_end(&mut buffer).await;
            if read.map_err(|error| file_error(path, error))? == 0 {
                break;
            }
            if !send_part(Part::Chunk(Bytes::from(buffer))).await {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn file_error(path: &Path, source: io::Error) -> Error {
    Error::File { file: path.display().to_string(), source }
}
