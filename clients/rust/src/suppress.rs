//! Removals, bulk writes, export and import of suppressions, the entries of an internal DNC (opt-out) list.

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

use super::bulk_outcome::{BulkOutcome, unresolved_items};
use super::{CONNECT_TIMEOUT, Client, Error, MAX_RESPONSE_BYTES, ensure_request_id, retry, to_write_error};

const CHUNK_BYTES: usize = 256 << 10;
const READ_AHEAD_CHUNKS: usize = 8;
/// The limit of the search that precedes a removal. It far exceeds the entries that one number can have.
const REMOVAL_SEARCH_LIMIT: u32 = 1_000;

// === impl Client ===

impl Client {
    /// Adds many opt-outs, and returns a result per number. Generates `request_id` if it is empty.
    pub async fn bulk_add_suppressions(
        &self,
        mut request: v1::BulkAddSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse, Error> {
        let request_id = ensure_request_id(&mut request.request_id);
        let send = async |channel, request| suppression_client(channel).bulk_add_suppressions(request).await;
        self.bulk_write(request, request_id, send).await
    }

    /// Removes a number from an internal (opt-out) registry: the entries in `entry_ids`, or else the current entries of
    /// the request's scope. Generates `request_id` if it is empty.
    pub async fn remove_suppression(
        &self,
        mut request: v1::RemoveSuppressionRequest,
    ) -> Result<v1::RemoveSuppressionResponse, Error> {
        if request.entry_ids.is_empty()
            && [&request.request_id, &request.scope, &request.opted_in_at].iter().all(|it| it.is_empty())
        {
            let registry = if request.registry.is_empty() { "internal" } else { &request.registry };
            let search = v1::SearchSuppressionsRequest {
                number: request.phone_number.clone(),
                registry: registry.to_owned(),
                limit: REMOVAL_SEARCH_LIMIT,
                ..v1::SearchSuppressionsRequest::default()
            };
            let active = self.search_suppressions(search).await?.suppressions;
            // If the entries have different scopes, the router requires the client to choose one.
            if active.iter().all(|entry| entry.scope == active[0].scope) {
                request.entry_ids = active.into_iter().map(|entry| entry.suppression_id).collect();
            }
        }
        let request_id = ensure_request_id(&mut request.request_id);
        let send = async |channel, request| suppression_client(channel).remove_suppression(request).await;
        self.call(retry::STANDARD, request, send).await.map_err(|error| to_write_error(error, request_id))
    }

    /// Removes many opt-outs, and returns a result per number. Generates `request_id` if it is empty.
    pub async fn bulk_remove_suppressions(
        &self,
        mut request: v1::BulkRemoveSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse, Error> {
        let request_id = ensure_request_id(&mut request.request_id);
        let send = async |channel, request| suppression_client(channel).bulk_remove_suppressions(request).await;
        self.bulk_write(request, request_id, send).await
    }

    /// Retries a bulk write until every item has a final outcome or the deadline passes.
    async fn bulk_write<M: Clone, F>(
        &self,
        message: M,
        request_id: String,
        send: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<v1::BulkSuppressionsResponse, Error>
    where
        F: Future<Output = Result<Response<v1::BulkSuppressionsResponse>, Status>>,
    {
        let merged = Mutex::new(BulkOutcome::default());
        let attempt = |channel, request| {
            merged.lock().start_attempt();
            let pending = send(channel, request);
            let merged = &merged;
            async move {
                let outcome = pending.await;
                merged.lock().finish_attempt(outcome)
            }
        };
        let result = self.call_for_best(self.bulk_write_policy, message, attempt, unresolved_items).await;
        match merged.into_inner().into_response() {
            Some(response) => Ok(response),
            None => result.map_err(|error| to_write_error(error, request_id)),
        }
    }

    /// Exports all entries as text, which is complete only if the stream ends without an error. The call is not
    /// retried.
    pub async fn export_suppressions(
        &self,
        request: v1::ExportSuppressionsRequest,
    ) -> Result<Streaming<v1::ExportSuppressionsResponse>, Error> {
        let channel = self.routers.first_responding(CONNECT_TIMEOUT).await?;
        Ok(self.unwrap_response(suppression_client(channel).export_suppressions(self.new_request(request)).await?))
    }

    /// Imports an exported file, reporting the bytes sent to `progress`. The call is not retried, but importing the
    /// same file again creates no duplicates.
    pub async fn import_suppressions(
        &self,
        header: v1::ImportSuppressionsHeader,
        file: &Path,
        mut progress: impl FnMut(u64),
    ) -> Result<v1::ImportSuppressionsResponse, Error> {
        let file_error = |source| Error::File { file: file.display().to_string(), source };
        let mut content = File::open(file).await.map_err(file_error)?;
        let channel = self.routers.first_ready(CONNECT_TIMEOUT).await?;
        let (sender, parts) = mpsc::channel(READ_AHEAD_CHUNKS);
        let sending = async {
            let send_part = async |part| sender.send(v1::ImportSuppressionsRequest { part }).await.is_ok();
            let mut is_open = send_part(Some(Part::Header(header))).await;
            let mut sent = 0;
            while is_open {
                let mut buffer = Vec::with_capacity(CHUNK_BYTES);
                let read = (&mut content).take(CHUNK_BYTES as u64).read_to_end(&mut buffer).await;
                match read {
                    Ok(0) => break,
                    Ok(_) => {
                        sent += buffer.len() as u64;
                        is_open = send_part(Some(Part::Chunk(buffer))).await;
                        progress(sent);
                    }
                    Err(error) => {
                        // Send an empty part, which the router rejects, so that the truncated upload does not look
                        // complete.
                        send_part(None).await;
                        return Err(file_error(error));
                    }
                }
            }
            drop(sender);
            Ok(())
        };
        let request = self.new_request(ReceiverStream::new(parts));
        let receiving =
            async { Ok(self.unwrap_response(suppression_client(channel).import_suppressions(request).await?)) };
        tokio::pin!(sending, receiving);
        tokio::select! {
            // The router may reject the import before the upload finishes, which also stops the upload.
            result = &mut receiving => result,
            sent = &mut sending => match sent {
                Ok(()) => receiving.await,
                Err(error) => Err(error),
            },
        }
    }
}

pub(super) fn suppression_client(channel: Channel) -> SuppressionServiceClient<Channel> {
    SuppressionServiceClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES)
}
