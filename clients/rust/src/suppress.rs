//! Opt-outs: removals, bulk writes, export and import.

use std::path::Path;

use dnc_proto::v1;
use dnc_proto::v1::import_suppressions_request::Part;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use parking_lot::Mutex;
use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use super::known::{Known, open_items};
use super::{CONNECT, Client, Error, MAX_ANSWER_BYTES, name, retry, unconfirmed};

/// Bytes of a file sent at a time.
const CHUNK_BYTES: usize = 256 << 10;
/// Pieces read ahead.
const AHEAD: usize = 8;
/// Entries that are looked up before a removal: far more than a number can have.
const ENTRIES: u32 = 1_000;

// === impl Client ===

impl Client {
    /// Lists many numbers. Makes the request id if there is none. Each result says what became of its number.
    pub async fn bulk_add_suppressions(
        &self,
        mut request: v1::BulkAddSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse, Error> {
        let request_id = name(&mut request.request_id);
        let send = async |channel, request| suppressions(channel).bulk_add_suppressions(request).await;
        self.write_all(request, request_id, send).await
    }

    /// Removes a number from a live registry: the entries that the request names, or those that there
    /// are now of its scope. Makes the request id if there is none.
    pub async fn remove_suppression(
        &self,
        mut request: v1::RemoveSuppressionRequest,
    ) -> Result<v1::RemoveSuppressionResponse, Error> {
        if request.entry_ids.is_empty() && request.request_id.is_empty() && request.scope.is_empty() {
            let registry = if request.registry.is_empty() { "internal" } else { &request.registry };
            let search = v1::SearchSuppressionsRequest {
                number: request.phone_number.clone(),
                registry: registry.to_owned(),
                limit: ENTRIES,
                ..v1::SearchSuppressionsRequest::default()
            };
            let standing = self.search_suppressions(search).await?.suppressions;
            // Where there are several scopes the router asks which one is meant.
            if standing.iter().all(|entry| entry.scope == standing[0].scope) {
                request.entry_ids = standing.into_iter().map(|entry| entry.suppression_id).collect();
            }
        }
        let request_id = name(&mut request.request_id);
        let send = async |channel, request| suppressions(channel).remove_suppression(request).await;
        self.call(retry::STANDARD, request, send).await.map_err(|failed| unconfirmed(failed, request_id))
    }

    /// Removes many numbers. Makes the request id if there is none. Each result says what became of its number.
    pub async fn bulk_remove_suppressions(
        &self,
        mut request: v1::BulkRemoveSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse, Error> {
        let request_id = name(&mut request.request_id);
        let send = async |channel, request| suppressions(channel).bulk_remove_suppressions(request).await;
        self.write_all(request, request_id, send).await
    }

    /// Sends a bulk until each of its items is settled or the time is up.
    async fn write_all<M: Clone, F>(
        &self,
        message: M,
        request_id: String,
        send: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<v1::BulkSuppressionsResponse, Error>
    where
        F: Future<Output = Result<Response<v1::BulkSuppressionsResponse>, Status>>,
    {
        let known = Mutex::new(Known::default());
        let attempt = |channel, request| {
            known.lock().begin();
            let sent = send(channel, request);
            let known = &known;
            async move {
                let outcome = sent.await;
                known.lock().end(outcome)
            }
        };
        let done = self.call_for_best(self.bulks, message, attempt, open_items).await;
        match known.into_inner().told() {
            Some(answer) => Ok(answer),
            None => done.map_err(|failed| unconfirmed(failed, request_id)),
        }
    }

    /// All entries as text. What came is whole only if the stream ends without an error. Not repeated when the router goes away.
    pub async fn export_suppressions(
        &self,
        request: v1::ExportSuppressionsRequest,
    ) -> Result<Streaming<v1::ExportSuppressionsResponse>, Error> {
        let channel = self.routers.first_alive(CONNECT).await?;
        Ok(self.message(suppressions(channel).export_suppressions(self.named(request)).await?))
    }

    /// Takes in a file that was exported, and tells how many bytes of it are sent. Not repeated when the router goes
    /// away; importing the file again adds nothing twice.
    pub async fn import_suppressions(
        &self,
        header: v1::ImportSuppressionsHeader,
        file: &Path,
        mut progress: impl FnMut(u64),
    ) -> Result<v1::ImportSuppressionsResponse, Error> {
        let unreadable = |source| Error::File { file: file.display().to_string(), source };
        let mut content = File::open(file).await.map_err(unreadable)?;
        let channel = self.routers.first_alive(CONNECT).await?;
        let (sender, parts) = mpsc::channel(AHEAD);
        let sending = async {
            let put = async |part| sender.send(v1::ImportSuppressionsRequest { part }).await.is_ok();
            let mut go_on = put(Some(Part::Header(header))).await;
            let mut sent = 0;
            while go_on {
                let mut buffer = Vec::with_capacity(CHUNK_BYTES);
                let read = (&mut content).take(CHUNK_BYTES as u64).read_to_end(&mut buffer).await;
                match read {
                    Ok(0) => break,
                    Ok(_) => {
                        sent += buffer.len() as u64;
                        go_on = put(Some(Part::Chunk(buffer))).await;
                        progress(sent);
                    }
                    Err(why) => {
                        // What was sent is not all there is, and must not look as if it were: a part without content is refused.
                        put(None).await;
                        return Err(unreadable(why));
                    }
                }
            }
            drop(sender);
            Ok(())
        };
        let request = self.named(ReceiverStream::new(parts));
        let receiving = async { Ok(self.message(suppressions(channel).import_suppressions(request).await?)) };
        tokio::pin!(sending, receiving);
        tokio::select! {
            // The router can refuse before all is sent; then sending ends by itself.
            done = &mut receiving => done,
            sent = &mut sending => match sent {
                Ok(()) => receiving.await,
                Err(why) => Err(why),
            },
        }
    }
}

pub(super) fn suppressions(channel: Channel) -> SuppressionServiceClient<Channel> {
    SuppressionServiceClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES)
}
