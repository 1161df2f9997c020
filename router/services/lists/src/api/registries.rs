//! RPC handlers for registries, imports and list versions.

use dnc_api::grpc::{Requests, Responses, with_progress};
use dnc_api::{Call, Result};
use dnc_core::base::ids::VersionId;
use dnc_diagnostic::reason;
use dnc_proto::v1;

use crate::api::messages::{self, Detail};
use crate::registries::RegistryRef;
use crate::{ListsApi, import};

impl ListsApi {
    pub(crate) async fn create_registry(&self, _: &Call, request: v1::CreateRegistryRequest) -> Result<v1::Registry> {
        Ok(to_proto(&self.registries.create(request).await?))
    }

    pub(crate) async fn get_registry(&self, _: &Call, request: v1::GetRegistryRequest) -> Result<v1::Registry> {
        Ok(to_proto(&self.registries.get(&request.registry).await?))
    }

    pub(crate) async fn update_registry(&self, _: &Call, request: v1::UpdateRegistryRequest) -> Result<v1::Registry> {
        Ok(to_proto(&self.registries.update(request).await?))
    }

    pub(crate) async fn retire_registry(&self, _: &Call, request: v1::RetireRegistryRequest) -> Result<v1::Registry> {
        let before = to_proto(&self.registries.get(&request.registry).await?);
        let mut retired = to_proto(&self.registries.retire(&request.registry).await?);
        if before.state != retired.state && before.numbers > 0 {
            let note = reason!("numbers_unlisted", registry = before.name, count = before.numbers).info(format!(
                "numbers no longer on the {}: {}",
                dnc_core::registry::list_title(&before.name),
                before.numbers
            ));
            retired.notes.insert(0, note.to_string());
            retired.diagnostics.insert(0, note);
        }
        Ok(retired)
    }

    pub(crate) async fn list_registries(
        &self,
        _: &Call,
        _: v1::ListRegistriesRequest,
    ) -> Result<v1::ListRegistriesResponse> {
        Ok(messages::registries_to_proto(&self.registries.list().catalog))
    }

    pub(crate) async fn import(
        &self,
        _: &Call,
        parts: Requests<v1::ImportRequest>,
    ) -> Result<Responses<v1::ImportEvent>> {
        let (slot, imports) = (self.imports.try_acquire_slot()?, self.imports.clone());
        Ok(with_progress(async move |events| {
            let result = imports.run(slot, parts, import::Progress::new(events)).await.map_err(super::import_error)?;
            Ok(v1::ImportEvent { event: Some(v1::import_event::Event::Result(result)) })
        }))
    }

    pub(crate) async fn list_versions(
        &self,
        call: &Call,
        request: v1::ListVersionsRequest,
    ) -> Result<v1::ListVersionsResponse> {
        let snapshot = call.cluster.snapshot();
        let registry = snapshot.catalog.registry_named(&request.registry).ok_or(import::Error::UnknownRegistry)?;
        Ok(messages::versions_to_proto(registry, snapshot.catalog.revision))
    }

    pub(crate) async fn activate_version(
        &self,
        call: &Call,
        request: v1::ActivateVersionRequest,
    ) -> Result<v1::ActivateVersionResponse> {
        let version = VersionId(request.version);
        let activation =
            self.imports.activate(&request.registry, version, request.force).await.map_err(super::import_error)?;
        Ok(messages::activation_to_proto(&call.cluster.snapshot().catalog, activation))
    }

    pub(crate) async fn discard_version(
        &self,
        call: &Call,
        request: v1::DiscardVersionRequest,
    ) -> Result<v1::DiscardVersionResponse> {
        let snapshot = call.cluster.snapshot();
        let name = crate::registries::find(&snapshot.catalog, &request.registry)
            .map_or(&request.registry, |found| &found.name);
        Ok(v1::DiscardVersionResponse { revision: self.imports.discard_held(name, VersionId(request.version)).await? })
    }

    pub(crate) async fn rollback_registry(
        &self,
        call: &Call,
        request: v1::RollbackRegistryRequest,
    ) -> Result<v1::ActivateVersionResponse> {
        let from = (request.from > 0).then_some(VersionId(request.from));
        let activation = self.imports.roll_back(&request.registry, from).await.map_err(super::import_error)?;
        Ok(messages::activation_to_proto(&call.cluster.snapshot().catalog, activation))
    }
}

fn to_proto(registry: &RegistryRef) -> v1::Registry {
    messages::registry_to_proto(&registry.snapshot.catalog, registry.registry(), Detail::Full)
}
