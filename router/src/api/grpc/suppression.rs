//! `SuppressionService`.

use std::pin::Pin;

use dnc_optouts::suppress::{BulkAnswer, BulkItem, Error, Format, MAX_PIECE, Outcome, Suppressions};
use dnc_proto::v1;
use dnc_proto::v1::import_suppressions_request::Part;
use dnc_proto::v1::suppression_service_server::SuppressionService;
use dnc_read::failure::Invalid;
use futures::{Stream, StreamExt, TryStreamExt};
use prost::bytes::Bytes;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument;

use super::{named, status, tenant};
use crate::api::state::State;
use crate::caller::{grpc_request_id, grpc_timeout, time_for};

/// Opt-outs over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl SuppressionService for Service {
    async fn add_suppression(
        &self,
        request: Request<v1::AddSuppressionRequest>,
    ) -> Result<Response<v1::AddSuppressionResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "add_suppression", &request_id);
        let added = self.0.suppressions.add(tenant, request.into_inner()).instrument(span).await;
        let added = added.map_err(|why| status(&why))?;
        Ok(named(added.into(), &request_id))
    }

    async fn bulk_add_suppressions(
        &self,
        request: Request<v1::BulkAddSuppressionsRequest>,
    ) -> Result<Response<v1::BulkSuppressionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "bulk_add_suppressions", &request_id);
        let rooms = self.in_time(request.metadata());
        let done = rooms.add_bulk(tenant, request.into_inner()).instrument(span).await;
        Ok(named(bulk_response(done.map_err(|why| refused("items", &why))?), &request_id))
    }

    async fn remove_suppression(
        &self,
        request: Request<v1::RemoveSuppressionRequest>,
    ) -> Result<Response<v1::RemoveSuppressionResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "remove_suppression", &request_id);
        let removed = self.0.suppressions.remove(tenant, request.into_inner()).instrument(span).await;
        let removed = removed.map_err(|why| status(&why))?;
        Ok(named(removed.into(), &request_id))
    }

    async fn bulk_remove_suppressions(
        &self,
        request: Request<v1::BulkRemoveSuppressionsRequest>,
    ) -> Result<Response<v1::BulkSuppressionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "bulk_remove_suppressions", &request_id);
        let rooms = self.in_time(request.metadata());
        let done = rooms.remove_bulk(tenant, request.into_inner()).instrument(span).await;
        Ok(named(bulk_response(done.map_err(|why| refused("phone_numbers", &why))?), &request_id))
    }

    async fn verify_suppression(
        &self,
        request: Request<v1::VerifySuppressionRequest>,
    ) -> Result<Response<v1::VerifySuppressionResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "verify_suppression", &request_id);
        let verified = self.0.suppressions.verify(tenant, request.into_inner()).instrument(span).await;
        let verified = verified.map_err(|why| status(&why))?;
        Ok(named(verified.into(), &request_id))
    }

    async fn search_suppressions(
        &self,
        request: Request<v1::SearchSuppressionsRequest>,
    ) -> Result<Response<v1::SearchSuppressionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "search_suppressions", &request_id);
        let page = self.0.suppressions.search(tenant, request.get_ref()).instrument(span).await;
        Ok(named(page.map_err(|why| status(&why))?, &request_id))
    }

    type ExportSuppressionsStream = Pin<Box<dyn Stream<Item = Result<v1::ExportSuppressionsResponse, Status>> + Send>>;

    async fn export_suppressions(
        &self,
        request: Request<v1::ExportSuppressionsRequest>,
    ) -> Result<Response<Self::ExportSuppressionsStream>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "export_suppressions", &request_id);
        let request = request.into_inner();
        let format: Format = request.format.parse().map_err(|why: Invalid| status(&why))?;
        let export = self.0.suppressions.export(tenant, format, &request.registry).instrument(span).await;
        let pieces = export.map_err(|why| status(&why))?.into_stream();
        let pieces: Self::ExportSuppressionsStream = Box::pin(pieces.map(|piece| match piece {
            Ok(piece) => Ok(v1::ExportSuppressionsResponse { chunk: piece.to_vec() }),
            Err(why) => Err(status(&why)),
        }));
        Ok(named(pieces, &request_id))
    }

    async fn import_suppressions(
        &self,
        request: Request<Streaming<v1::ImportSuppressionsRequest>>,
    ) -> Result<Response<v1::ImportSuppressionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "import_suppressions", &request_id);
        let mut parts = request.into_inner();
        let Some(Part::Header(header)) = parts.message().await?.and_then(|first| first.part) else {
            return Err(status(&Invalid::new("header", "must come first")));
        };
        let format: Format = header.format.parse().map_err(|why: Invalid| status(&why))?;
        let pieces = parts.map_err(|_| cut("the sender broke off")).and_then(|part| async {
            match part.part {
                Some(Part::Chunk(chunk)) if chunk.len() <= MAX_PIECE => Ok(Bytes::from(chunk)),
                Some(Part::Chunk(_)) => Err(Invalid::new("chunk", format!("longer than {MAX_PIECE} bytes")).into()),
                // What a sender says that could not read its file to the end.
                Some(Part::Header(_)) | None => Err(Invalid::new("part", "must be a chunk after the header").into()),
            }
        });
        let done = self.0.suppressions.import(tenant, format, &header.registry, pieces).instrument(span).await;
        Ok(named(done.map_err(|why| status(&why))?, &request_id))
    }

    async fn erase_number(
        &self,
        request: Request<v1::EraseNumberRequest>,
    ) -> Result<Response<v1::EraseNumberResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "erase_number", &request_id);
        let erased = self.0.suppressions.erase(tenant, request.into_inner()).instrument(span).await;
        Ok(named(erased.map_err(|why| status(&why))?, &request_id))
    }
}

impl Service {
    /// What writes a bulk before its caller stops waiting, so that they are told what became of each item.
    fn in_time(&self, metadata: &MetadataMap) -> Suppressions {
        self.0.suppressions.within(time_for(grpc_timeout(metadata), self.0.options.write_deadline()))
    }
}

fn cut(why: &str) -> Error {
    Error::Stopped { why: why.into(), done: 0 }
}

/// Why a bulk was not done, with its malformed items by position.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub(super) fn refused(field: &'static str, why: &Error) -> Status {
    let Error::Malformed(faults) = why else {
        return status(why);
    };
    // A status is cut where it gets too long.
    let faults: Vec<String> =
        faults.iter().take(100).map(|fault| format!("{field}[{}].{}", fault.position, fault.why)).collect();
    status(&Invalid::new(field, format!("{why}: {}", faults.join("; "))))
}

fn bulk_response(answer: BulkAnswer) -> v1::BulkSuppressionsResponse {
    v1::BulkSuppressionsResponse {
        request_id: answer.request.to_string(),
        results: answer.items.into_iter().map(result).collect(),
    }
}

/// An outcome, and why it is no better.
pub(super) fn outcome(outcome: Outcome) -> (v1::WriteOutcome, String) {
    match outcome {
        Outcome::Acknowledged => (v1::WriteOutcome::Acknowledged, String::new()),
        Outcome::Refused(why) => (v1::WriteOutcome::Refused, why),
        Outcome::NotDone(why) => (v1::WriteOutcome::NotDone, why),
        Outcome::Unknown => (v1::WriteOutcome::Unknown, "not confirmed in time: it may have been done".into()),
    }
}

fn result(item: BulkItem) -> v1::SuppressionResult {
    let (outcome, error) = outcome(item.outcome);
    v1::SuppressionResult {
        outcome: outcome.into(),
        suppression_id: item.id.map_or_else(String::new, |id| id.to_string()),
        phone_number: item.number.map_or_else(String::new, |number| number.to_string()),
        error,
        removed: item.removed,
        kept: item.kept,
        exemptions_ended: item.exemptions_ended,
    }
}
