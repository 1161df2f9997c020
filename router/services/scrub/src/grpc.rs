//! The `Scrub` RPC.

use std::time::Duration;

use dnc_api::grpc::{Requests, Responses, coded};
use dnc_api::upload::UploadError;
use dnc_api::{Call, Result};
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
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
use crate::upload::{Finished, Upload};

const CHUNK_BYTES: usize = 256 << 10;
/// Messages that wait for the client. Further progress events are dropped.
const QUEUED: usize = 8;
/// How long the client may leave the results unread.
const IDLE: Duration = Duration::from_secs(60);

type Events = Sender<std::result::Result<v1::ScrubResponse, Status>>;

impl ScrubApi {
    pub(crate) async fn scrub(
        &self,
        call: &Call,
        _: TenantId,
        mut parts: Requests<v1::ScrubRequest>,
    ) -> std::result::Result<Responses<v1::ScrubResponse>, Status> {
        let Some(Part::Header(header)) = parts.message().await?.and_then(|first| first.part) else {
            return Err(dnc_api::grpc::status(&Invalid::new("header", "must be the first message")));
        };
        let chunks = parts.map(|part| match part.map_err(|_| UploadError::Interrupted)?.part {
            Some(Part::Chunk(chunk)) => Ok(Bytes::from(chunk)),
            Some(Part::Header(_)) | None => Err(Invalid::new("part", "must be a chunk after the header").into()),
        });
        let upload = Upload::receive(call, header, chunks).await?;
        let (events, received) = mpsc::channel(QUEUED);
        let task = async move { respond(upload, &events).await };
        // The stream ends with the task's outcome, so it never ends with OK after only a part of the results.
        let outcome = tokio_util::task::AbortOnDropHandle::new(tokio::spawn(task.in_current_span()));
        let outcome = futures::stream::once(outcome).filter_map(async |outcome| match outcome {
            Ok(outcome) => outcome.err().map(|why| Err(Status::from(why))),
            Err(_) => Some(Err(coded(Status::internal("the scrub failed unexpectedly"), reason!("internal")))),
        });
        Ok(ReceiverStream::new(received).chain(outcome).boxed())
    }
}

async fn respond(upload: Upload, events: &Events) -> Result<()> {
    let message = |event| Ok(v1::ScrubResponse { event: Some(event) });
    let progress = events.clone();
    let progress = move |bytes| drop(progress.try_send(message(Event::BytesRead(bytes))));
    let Finished { output: files, slot: _slot } = upload.scrub(progress, |results, _| results.open()).await?;
    let send = async |event| events.send_timeout(message(event), IDLE).await.map_err(|_| UploadError::Interrupted);
    for (name, file) in files {
        send(Event::FileName(name)).await?;
        let mut chunks = ReaderStream::with_capacity(tokio::fs::File::from_std(file), CHUNK_BYTES);
        while let Some(chunk) = chunks.try_next().await.map_err(UploadError::Spool)? {
            send(Event::Chunk(chunk.into())).await?;
        }
    }
    Ok(())
}
