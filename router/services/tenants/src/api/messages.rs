//! Converts tenants and API keys to protobuf messages.
//!
//! In the API, `holds` is a tenant's subscriptions, `declines` are the registries that it has chosen not to use, and
//! `edition` is its resource version. A key's state is `live` (active), `ended` (expired) or `revoked`.
//! A tenant's `terms` are its list subscriptions and required coverage.

use std::sync::Arc;

use dnc_api::messages::{area_names, legacy_notes, millis_to_proto, tenant_name, undecided_note};
use dnc_clock as clock;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::KeyRecord;
use dnc_core::catalog::tenant::{Subscriptions, Tenant};
use dnc_core::number::area::AreaSet;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use crate::keys::IssuedKey;

/// Converts all tenants in the catalog.
pub fn tenants(catalog: &Catalog) -> v1::ListTenantsResponse {
    v1::ListTenantsResponse {
        tenants: catalog.tenants.values().map(|record| tenant(catalog, record)).collect(),
        revision: catalog.revision,
    }
}

/// Converts a tenant, resolving registry IDs to names.
pub fn tenant(catalog: &Catalog, tenant: &Tenant) -> v1::Tenant {
    let registry_areas = |registries: &std::collections::BTreeMap<_, AreaSet>| {
        registries
            .iter()
            .map(|(id, areas)| {
                let registry = catalog.registries.get(id);
                let areas = match areas {
                    AreaSet::All => None,
                    AreaSet::Only(areas) => Some(area_names(areas)),
                };
                v1::RegistryAreas {
                    registry: registry.map_or_else(|| id.to_string(), |registry| registry.name.clone()),
                    all: areas.is_none(),
                    areas: areas.unwrap_or_default(),
                }
            })
            .collect()
    };
    let notes = tenant_notes(catalog, tenant);
    v1::Tenant {
        id: tenant.id.0,
        name: tenant.name.clone(),
        holds: Some(match &tenant.terms.subscriptions {
            Subscriptions::Everything => v1::Holds { everything: true, registries: Vec::new() },
            Subscriptions::Only(registries) => v1::Holds { everything: false, registries: registry_areas(registries) },
        }),
        requires: Some(v1::Requires {
            federal: Some(tenant.terms.requires.federal),
            registries: registry_areas(&tenant.terms.requires.registries),
        }),
        edition: tenant.edition,
        declines: tenant
            .options
            .declines
            .iter()
            .filter_map(|id| Some(catalog.registries.get(id)?.name.clone()))
            .collect(),
        suspended: tenant.options.suspended.clone().unwrap_or_default(),
        closed: tenant.options.is_closed,
        notes: legacy_notes(&notes),
        diagnostics: notes,
    }
}

fn tenant_notes(catalog: &Catalog, tenant: &Tenant) -> Vec<Diagnostic> {
    let undecided = catalog.registries.values().filter(|registry| tenant.is_undecided(registry));
    let overdue = tenant.options.exemption_sources.iter().filter(|(_, source)| source.is_overdue(clock::today()));
    let overdue = overdue.map(|(name, source)| {
        reason!("exemption_source_overdue", source = name, date = source.imported_on.to_string()).warning(format!(
            "the exemptions of source {name:?} do not apply, because it has not been imported since {}; import it again",
            source.imported_on
        ))
    });
    undecided.map(|registry| undecided_note(tenant, registry)).chain(overdue).collect()
}

/// Converts a list of API keys.
pub fn keys(catalog: &Catalog, keys: &[Arc<KeyRecord>]) -> v1::ListKeysResponse {
    v1::ListKeysResponse { keys: keys.iter().map(|record| key(catalog, record)).collect(), revision: catalog.revision }
}

/// Converts a newly created API key, including its secret.
pub fn created_key(created: &IssuedKey) -> v1::CreatedKey {
    let secret = created.key.expose().to_owned();
    v1::CreatedKey {
        key: Some(key(&created.snapshot.catalog, &created.record)),
        secret,
        notes: dnc_diagnostic::messages(&created.notes),
        diagnostics: created.notes.clone(),
    }
}

/// Converts an API key's metadata, without the secret.
pub fn key(catalog: &Catalog, key: &KeyRecord) -> v1::ApiKey {
    let state = match key.revoked_ms {
        Some(_) => "revoked",
        None if key.is_active(clock::now_ms()) => "live",
        None => "ended",
    };
    v1::ApiKey {
        id: key.id.to_string(),
        name: key.name.clone(),
        tenant: key.tenant.map_or_else(String::new, |tenant| tenant_name(catalog, tenant)),
        role: key.role.as_str().into(),
        state: state.into(),
        created_at: millis_to_proto(key.created_ms),
        expires_at: key.expires_ms.and_then(millis_to_proto),
        revoked_at: key.revoked_ms.and_then(millis_to_proto),
        numbers_per_s: key.numbers_per_s.unwrap_or_default(),
        created_by: key.created_by.clone(),
    }
}
