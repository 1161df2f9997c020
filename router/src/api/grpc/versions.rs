//! `VersionService`, and how a failed import says more than its message.

use dnc_core::ids::VersionId;
use dnc_lists::import;
use dnc_proto::status::with_failure;
use dnc_proto::v1;
use dnc_proto::v1::version_service_server::VersionService;
use tonic::{Request, Response, Status};
use tracing::Instrument;

use super::{named, status};
use crate::api::catalog;
use crate::api::state::State;
use crate::caller::grpc_request_id;

/// Versions of registries over gRPC.
pub struct Service(pub State);

/// The status of an import that failed, with bad lines and held versions in its details.
pub fn failed(why: &import::Error) -> Status {
    let plain = status(why);
    match why.details() {
        Some(failure) => with_failure(&plain, &failure),
        None => plain,
    }
}

// === impl Service ===

impl Service {
    #[allow(clippy::result_large_err)] // What gRPC answers with; it is made once for a request.
    fn answer(
        &self,
        done: Result<import::Activated, import::Error>,
        request_id: &str,
    ) -> Result<Response<v1::ActivateVersionResponse>, Status> {
        let done = done.map_err(|why| failed(&why))?;
        Ok(named(catalog::activated(&self.0.cluster.known().catalog, done), request_id))
    }
}

#[tonic::async_trait]
impl VersionService for Service {
    async fn list_versions(
        &self,
        request: Request<v1::ListVersionsRequest>,
    ) -> Result<Response<v1::ListVersionsResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let known = self.0.cluster.known();
        let registry = known.catalog.registry_named(&request.get_ref().registry);
        let registry = registry.ok_or_else(|| status(&import::Error::UnknownRegistry))?;
        Ok(named(catalog::versions(registry, known.catalog.revision), &request_id))
    }

    async fn activate_version(
        &self,
        request: Request<v1::ActivateVersionRequest>,
    ) -> Result<Response<v1::ActivateVersionResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let span = call_span!(self, "activate_version", &request_id);
        let request = request.into_inner();
        let imports = &self.0.imports;
        let done = imports.activate(&request.registry, VersionId(request.version), request.force).instrument(span);
        self.answer(done.await, &request_id)
    }

    async fn rollback_registry(
        &self,
        request: Request<v1::RollbackRegistryRequest>,
    ) -> Result<Response<v1::ActivateVersionResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let span = call_span!(self, "rollback_registry", &request_id);
        let request = request.into_inner();
        let from = (request.from > 0).then_some(VersionId(request.from));
        let done = self.0.imports.roll_back(&request.registry, from).instrument(span);
        self.answer(done.await, &request_id)
    }
}
