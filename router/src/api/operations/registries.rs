//! Registries and their versions.

use dnc_core::ids::VersionId;
use dnc_lists::import;
use dnc_lists::registries::Found;
use dnc_proto::v1;

use super::{Call, Error, Result};
use crate::api::catalog::{self, Detail};

impl Call {
    pub async fn create_registry(&self, request: v1::CreateRegistryRequest) -> Result<v1::Registry> {
        Ok(message(&self.registries.create(request).await?))
    }

    pub async fn get_registry(&self, request: v1::GetRegistryRequest) -> Result<v1::Registry> {
        Ok(message(&self.registries.get(&request.registry).await?))
    }

    pub async fn update_registry(&self, request: v1::UpdateRegistryRequest) -> Result<v1::Registry> {
        Ok(message(&self.registries.update(request).await?))
    }

    pub async fn retire_registry(&self, request: v1::RetireRegistryRequest) -> Result<v1::Registry> {
        let before = message(&self.registries.get(&request.registry).await?);
        let mut retired = message(&self.registries.retire(&request.registry).await?);
        if before.state != retired.state && before.numbers > 0 {
            retired.notes.insert(0, format!("numbers no longer listed by {}: {}", before.name, before.numbers));
        }
        Ok(retired)
    }

    pub async fn list_registries(&self, _: v1::ListRegistriesRequest) -> Result<v1::ListRegistriesResponse> {
        Ok(catalog::registries(&self.registries.list().catalog))
    }

    pub async fn list_versions(&self, request: v1::ListVersionsRequest) -> Result<v1::ListVersionsResponse> {
        let known = self.cluster.known();
        let registry = known.catalog.registry_named(&request.registry).ok_or(import::Error::UnknownRegistry)?;
        Ok(catalog::versions(registry, known.catalog.revision))
    }

    pub async fn activate_version(&self, request: v1::ActivateVersionRequest) -> Result<v1::ActivateVersionResponse> {
        let version = VersionId(request.version);
        let done = self.imports.activate(&request.registry, version, request.force).await.map_err(Error::of_import)?;
        Ok(catalog::activated(&self.cluster.known().catalog, done))
    }

    pub async fn rollback_registry(&self, request: v1::RollbackRegistryRequest) -> Result<v1::ActivateVersionResponse> {
        let from = (request.from > 0).then_some(VersionId(request.from));
        let done = self.imports.roll_back(&request.registry, from).await.map_err(Error::of_import)?;
        Ok(catalog::activated(&self.cluster.known().catalog, done))
    }
}

fn message(found: &Found) -> v1::Registry {
    catalog::registry(&found.known.catalog, found.registry(), Detail::Whole)
}
