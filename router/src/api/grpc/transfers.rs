//! Streaming RPCs other than checks: imports, exports, backups and subscriptions.

use dnc_admin::backup;
use dnc_audit::{Export, Reader};
use dnc_cluster::actor;
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_lists::import;
use dnc_optouts::suppress::{self, MAX_PIECE};
use dnc_proto::v1;
use dnc_proto::v1::import_suppressions_request::Part;
use futures::{StreamExt, TryStreamExt};
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use tracing::Instrument;

use super::services::Responses;
use super::status;
use crate::api::operations::{Call, Error, Result};
use crate::api::subscriber::Subscriber;

/// Progress events that wait for a slow client. Further ones are dropped, except for the result.
const EVENTS: usize = 64;

impl Call {
    pub async fn subscribe(&self, tenant: TenantId, request: v1::SubscribeRequest) -> Result<Responses<v1::Event>> {
        let subscriber = Subscriber::new(self, tenant, "grpc")?;
        Ok(subscriber.stream(&request).await?.map(v1::Event::from).map(Ok).boxed())
    }

    pub async fn export_audit(
        &self,
        tenant: TenantId,
        request: v1::ExportAuditRequest,
    ) -> Result<Responses<v1::ExportAuditResponse>> {
        let (format, reader) = (request.format.parse()?, Reader::of(tenant, &self.principal()?));
        Ok(exported(self.audit.export(reader, request.filter.unwrap_or_default(), format).await?))
    }

    pub async fn export_violations(
        &self,
        tenant: TenantId,
        request: v1::ExportViolationsRequest,
    ) -> Result<Responses<v1::ExportAuditResponse>> {
        Ok(exported(self.violations_file(tenant, request).await?))
    }

    pub async fn export_suppressions(
        &self,
        tenant: TenantId,
        request: v1::ExportSuppressionsRequest,
    ) -> Result<Responses<v1::ExportSuppressionsResponse>> {
        let chunks = self.suppressions.export(tenant, request.format.parse()?, &request.registry).await?.into_stream();
        let message = |chunk: Bytes| v1::ExportSuppressionsResponse { chunk: chunk.to_vec() };
        Ok(chunks.map_ok(message).map_err(|why| status(&why)).boxed())
    }

    pub async fn import_suppressions(
        &self,
        tenant: TenantId,
        mut parts: Streaming<v1::ImportSuppressionsRequest>,
    ) -> std::result::Result<v1::ImportSuppressionsResponse, Status> {
        let Some(Part::Header(header)) = parts.message().await?.and_then(|first| first.part) else {
            return Err(status(&Invalid::new("header", "must be the first message")));
        };
        let format = header.format.parse().map_err(|why: Invalid| status(&why))?;
        let stopped = |_| suppress::Error::Stopped { why: "the client aborted the upload".into(), done: 0 };
        let chunks = parts.map_err(stopped).and_then(|part| async {
            match part.part {
                Some(Part::Chunk(chunk)) if chunk.len() <= MAX_PIECE => Ok(Bytes::from(chunk)),
                Some(Part::Chunk(_)) => Err(Invalid::new("chunk", format!("longer than {MAX_PIECE} bytes")).into()),
                // A client sends an empty part when it cannot read its file to the end.
                Some(Part::Header(_)) | None => Err(Invalid::new("part", "must be a chunk after the header").into()),
            }
        });
        self.suppressions.import(tenant, format, &header.registry, chunks).await.map_err(|why| status(&why))
    }

    pub async fn import(&self, parts: Streaming<v1::ImportRequest>) -> Result<Responses<v1::ImportEvent>> {
        let (slot, imports) = (self.imports.slot()?, self.imports.clone());
        Ok(with_progress(async move |events| {
            let result = imports.run(slot, parts, import::Progress::new(events)).await.map_err(Error::of_import)?;
            Ok(v1::ImportEvent { event: Some(v1::import_event::Event::Result(result)) })
        }))
    }

    pub async fn create_backup(&self, request: v1::CreateBackupRequest) -> Result<Responses<v1::BackupEvent>> {
        let backups = self.backups_at(&request.place)?;
        Ok(backup_events(async move |progress| backups.create(&request.place, &progress).await))
    }

    pub async fn verify_backup(&self, request: v1::VerifyBackupRequest) -> Result<Responses<v1::BackupEvent>> {
        let backups = self.backups_at(&request.place)?;
        Ok(backup_events(async move |progress| backups.verify(&request.place, &request.name, &progress).await))
    }

    pub async fn restore_backup(&self, request: v1::RestoreBackupRequest) -> Result<Responses<v1::BackupEvent>> {
        let (backups, by) = (self.backups_at(&request.place)?, self.principal()?);
        Ok(backup_events(async move |progress| backups.restore(&by, &request, &progress).await))
    }
}

fn exported(Export { omissions, pieces }: Export) -> Responses<v1::ExportAuditResponse> {
    let first = futures::stream::iter([Ok(v1::ExportAuditResponse { chunk: Vec::new(), omissions })]);
    first
        .chain(
            pieces.map_ok(|chunk| v1::ExportAuditResponse { chunk, omissions: Vec::new() }).map_err(|why| status(&why)),
        )
        .boxed()
}

fn backup_events<F>(work: impl FnOnce(backup::Progress) -> F + Send + 'static) -> Responses<v1::BackupEvent>
where
    F: Future<Output = std::result::Result<v1::BackupResult, backup::Error>> + Send,
{
    with_progress(async move |events| {
        let result = work(backup::Progress::new(events)).await?;
        Ok(v1::BackupEvent { event: Some(v1::backup_event::Event::Result(result)) })
    })
}

/// Runs work in its own task. The stream has the events that the work sends, and then its result.
fn with_progress<T: Send + 'static, F: Future<Output = Result<T>> + Send>(
    work: impl FnOnce(mpsc::Sender<std::result::Result<T, Status>>) -> F + Send + 'static,
) -> Responses<T> {
    let (sender, events) = mpsc::channel(EVENTS);
    let task = async move {
        let last = work(sender.clone()).await.map_err(Status::from);
        // The client may have disconnected. The outcome is also logged.
        let _ = sender.send(last).await;
    };
    tokio::spawn(actor::along(task).in_current_span());
    ReceiverStream::new(events).boxed()
}
