//! The `Scrub` RPC, which checks an uploaded file of sales leads against the DNC lists and streams back the result
//! files.

use std::time::Duration;

use dnc_api::grpc::{Requests, Responses, status_with_reason};
use dnc_api::upload::UploadError;
use dnc_api::{Call, Result};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_diagnostic::reason;
use dnc_proto::v1;
use dnc_proto::v1::scrub_request::Part;
use dnc_proto::v1::scrub_response::Event;
use futures::{StreamExt, TryStreamExt};
use prost::bytes::Bytes;
use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::ReaderStream;
use tonic::Status;
use tracing::Instrument;

use crate::ScrubApi;
use crate::upload::{ScrubOutput, Upload};

const CHUNK_BYTES: usize = 256 << 10;
/// The number of responses buffered for the client. Progress events are dropped when the buffer is full.
const CHANNEL_CAPACITY: usize = 8;
/// How long the client may leave the results unread.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

type ResponseSender = Sender<std::result::Result<v1::ScrubResponse, Status>>;

impl ScrubApi {
    pub(crate) async fn scrub(
        &self,
        call: &Call,
        _: TenantId,
        mut parts: Requests<v1::ScrubRequest>,
    ) -> std::result::Result<Responses<v1::ScrubResponse>, Status> {
        let Some(Part::Header(header)) = parts.message().await?.and_then(|first| first.part) else {
            return Err(dnc_api::grpc::status(&InvalidField::new("header", "must be the first message")));
        };
        let chunks = parts.map(|part| match part.map_err(|_| UploadError::Interrupted)?.part {
            Some(Part::Chunk(chunk)) => Ok(Bytes::from(chunk)),
            Some(Part::Header(_)) | None => Err(InvalidField::new("part", "must be a chunk after the header").into()),
        });
        let upload = Upload::receive(call, self.results.clone(), header, chunks).await?;
        let (events, receiver) = mpsc::channel(CHANNEL_CAPACITY);
        let task = async move { respond(upload, &events).await };
        // The stream ends with the task's outcome, so it never ends with OK after only a part of the results.
        let handle = tokio_util::task::AbortOnDropHandle::new(tokio::spawn(task.in_current_span()));
        let final_status = futures::stream::once(handle).filter_map(async |joined| match joined {
            Ok(result) => result.err().map(|error| Err(Status::from(error))),
            Err(_) => {
                Some(Err(status_with_reason(Status::internal("the scrub failed unexpectedly"), reason!("internal"))))
            }
        });
        Ok(ReceiverStream::new(receiver).chain(final_status).boxed())
    }

    pub(crate) async fn download_scrub_results(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::DownloadScrubResultsRequest,
    ) -> Result<Responses<v1::DownloadScrubResultsResponse>> {
        let chunks = self.stored_results(call, tenant, &request.id).await?;
        let messages = chunks.map_ok(|chunk| v1::DownloadScrubResultsResponse { chunk });
        Ok(messages.map_err(|error| dnc_api::grpc::status(&error)).boxed())
    }
}

async fn respond(upload: Upload, events: &ResponseSender) -> Result<()> {
    let message = |event| Ok(v1::ScrubResponse { event: Some(event) });
    let progress = events.clone();
    let progress = move |bytes| drop(progress.try_send(message(Event::BytesRead(bytes))));
    let ScrubOutput { output: files, slot: _slot } = upload.scrub(progress, |results, _, _| results.open()).await?;
    let send =
        async |event| events.send_timeout(message(event), SEND_TIMEOUT).await.map_err(|_| UploadError::Interrupted);
    for (name, file) in files {
        send(Event::FileName(name)).await?;
        let mut chunks = ReaderStream::with_capacity(tokio::fs::File::from_std(file), CHUNK_BYTES);
        while let Some(chunk) = chunks.try_next().await.map_err(UploadError::Spool)? {
            send(Event::Chunk(chunk.into())).await?;
        }
    }
    Ok(())
}
