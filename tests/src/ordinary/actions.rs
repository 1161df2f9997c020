//! Performs everyday operations on a cluster, chosen at random from a seed.
//!
//! In the API, `holds` are a tenant's list subscriptions, and `ground` is the basis of an exemption. A litigator is a
//! known plaintiff, who must never be called.

use anyhow::{Context, Result};
use dnc_client::{Client, Error};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use tonic::Status;

use super::model::{ListModel, ListSource, SOURCES, all_numbers, days_ago};
use super::verify::ExpectedEntries;
use crate::grpc::{RouterClient, Upload, import_header};

/// Brand spellings, each with the brand that it identifies. An empty brand means that the spelling is a placeholder.
pub const BRANDS: [(&str, &str); 6] = [
    ("N\u{f6}rth Star", "north"),
    ("no\u{308}rth-star, Inc.", "north"),
    ("NORTHSTAR LLC ", "north"),
    ("South", "south"),
    ("The South Co.", "south"),
    ("undefined", ""),
];
/// Tenant names. The second tenant subscribes to the federal lists only, and has neither subscribed to nor declined the
/// others.
pub const TENANTS: [&str; 2] = ["default", "east"];
/// The consent file contains this many numbers, from the start of `all_numbers()`.
const CONSENT_COUNT: usize = 6;

/// Performs random actions and tracks their expected effects.
pub struct ActionRunner {
    rng: StdRng,
    model: ListModel,
    client: Client,
    router: RouterClient,
    /// The acknowledged entries of each tenant.
    pub entries: [ExpectedEntries; 2],
    /// The index in [`TENANTS`] of the current action's tenant.
    tenant: usize,
    /// The number of actions that succeeded, and the number that were rejected.
    pub counts: (usize, usize),
}

// === impl ActionRunner ===

impl ActionRunner {
    /// Creates a runner that uses the model's seed.
    pub fn new(model: ListModel, client: Client, router: RouterClient) -> Self {
        let rng = StdRng::seed_from_u64(model.seed);
        Self { rng, model, client, router, entries: Default::default(), tenant: 0, counts: (0, 0) }
    }

    /// Creates the registries and the second tenant, and imports an initial list for each area code.
    pub async fn set_up(&mut self) -> Result<()> {
        for source in &SOURCES {
            let (kind, jurisdiction) = source.kind;
            let request = v1::CreateRegistryRequest {
                name: source.registry.into(),
                r#type: kind.into(),
                jurisdiction: jurisdiction.into(),
                ..v1::CreateRegistryRequest::default()
            };
            if source.registry != "federal" {
                self.client.create_registry(request).await?;
            }
            let files: Vec<Upload> =
                source.areas.iter().map(|area| self.model.full_list(source, *area, days_ago(25))).collect();
            let imported = self.router.import(import_header(source.registry), &files).await;
            imported.with_context(|| format!("load the first list of {}", source.registry))?;
        }
        let all_areas = |registry: &str| v1::RegistryAreas { registry: registry.into(), all: true, areas: Vec::new() };
        let subscriptions =
            Some(v1::Holds { everything: false, registries: vec![all_areas("federal"), all_areas("dncl")] });
        self.client
            .create_tenant(v1::CreateTenantRequest { name: TENANTS[1].into(), holds: subscriptions, requires: None })
            .await?;
        self.router.create_registry("plaintiffs", "litigation").await?;
        Ok(self.import_litigators().await.1?)
    }

    /// Performs one random action and returns its description. A rejected action is not an error, and is assumed to
    /// have no effect.
    pub async fn step(&mut self) -> Result<String> {
        let source = SOURCES.choose(&mut self.rng).expect("the list is not empty");
        let number = *all_numbers().choose(&mut self.rng).expect("the list is not empty");
        self.tenant = self.rng.random_range(0..TENANTS.len());
        self.client = self.client.clone().for_tenant(TENANTS[self.tenant])?;
        let (description, result) = match self.rng.random_range(0..24) {
            0..=3 => self.import_full_list(source).await,
            4..=7 => self.import_changes(source).await,
            8 => ("roll back".to_owned(), self.router.rollback(source.registry).await.map(drop)),
            9 => self.activate(source).await,
            10 | 11 => self.enable_or_disable(source).await,
            12 | 13 => self.opt_out(number).await,
            14 => self.remove_opt_out(number).await,
            15 => self.add_litigator(number).await,
            16 => self.import_litigators().await,
            17..=19 => self.import_consents().await,
            20 | 21 => self.withdraw_consent().await,
            22 => self.import_redated(source).await,
            _ => self.exempt(number).await,
        };
        if result.is_ok() {
            self.counts.0 += 1;
        } else {
            self.counts.1 += 1;
        }
        let outcome = result.map_or_else(|error| format!("rejected: {}", error.message()), |()| "done".to_owned());
        Ok(format!("{} {} {description}: {outcome}", TENANTS[self.tenant], source.registry))
    }

    async fn import_full_list(&mut self, source: &ListSource) -> (String, Result<(), Status>) {
        let (area, day) = (self.random_area(source), days_ago(self.rng.random_range(0..40)));
        let file = self.model.full_list(source, area, day);
        (
            format!("list for {area} dated {day}"),
            self.router.import(import_header(source.registry), &[file]).await.map(drop),
        )
    }

    async fn import_changes(&mut self, source: &ListSource) -> (String, Result<(), Status>) {
        let area = self.random_area(source);
        let until = self.rng.random_range(0..30);
        // Most change lists continue from the initial list or from each other, as weekly downloads do.
        let after = if self.rng.random_bool(0.5) { 25.max(until) } else { until + self.rng.random_range(1..10) };
        let file = self.model.change_list(source, area, days_ago(after), days_ago(until));
        let description = format!("changes of {area} after {} until {}", days_ago(after), days_ago(until));
        (description, self.router.import(import_header(source.registry), &[file]).await.map(drop))
    }

    async fn activate(&mut self, source: &ListSource) -> (String, Result<(), Status>) {
        let request = v1::ListVersionsRequest { registry: source.registry.into() };
        let versions =
            self.client.list_versions(request).await.map_or_else(|_| Vec::new(), |response| response.versions);
        let Some(version) = versions.choose(&mut self.rng).map(|version| version.id) else {
            return ("activate nothing".into(), Ok(()));
        };
        let request = v1::ActivateVersionRequest { registry: source.registry.into(), version, force: false };
        (format!("activate {version}"), to_status(self.client.activate_version(request).await))
    }

    async fn enable_or_disable(&mut self, source: &ListSource) -> (String, Result<(), Status>) {
        // Keep registries enabled most of the time.
        let enabled = self.rng.random_bool(0.8);
        let settings = v1::RegistrySettings { enabled: Some(enabled), ..v1::RegistrySettings::default() };
        let request = v1::UpdateRegistryRequest {
            registry: source.registry.into(),
            settings: Some(settings),
            ..v1::UpdateRegistryRequest::default()
        };
        (format!("enabled: {enabled}"), to_status(self.client.update_registry(request).await))
    }

    async fn opt_out(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let brand = BRANDS.choose(&mut self.rng).filter(|_| self.rng.random_bool(0.5));
        let request = v1::AddSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked".into(),
            added_by: "tests".into(),
            scope: brand.map_or_else(String::new, |(brand, _)| format!("brand {brand}")),
            ..v1::AddSuppressionRequest::default()
        };
        let added = to_status(self.client.add_suppression(request).await);
        if added.is_ok() {
            let scope = brand.map(|(_, canonical)| (*canonical).to_owned()).filter(|canonical| !canonical.is_empty());
            self.entries[self.tenant].opt_outs.entry(number).or_default().push(scope);
            self.entries[self.tenant].exempt.remove(&number);
        }
        ("opt-out".into(), added)
    }

    async fn remove_opt_out(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let opted_out: Vec<PhoneNumber> = self.entries[self.tenant].opt_outs.keys().copied().collect();
        let number = opted_out.choose(&mut self.rng).copied().unwrap_or(number);
        let request = v1::RemoveSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked to be called again".into(),
            removed_by: "tests".into(),
            ..v1::RemoveSuppressionRequest::default()
        };
        let removed = to_status(self.client.remove_suppression(request).await);
        if removed.is_ok() {
            self.entries[self.tenant].opt_outs.remove(&number);
        }
        ("opt-out removal".into(), removed)
    }

    async fn exempt(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let since = days_ago(self.rng.random_range(0..300)).to_string();
        let request = v1::GrantExemptionRequest {
            phone_number: number.to_string(),
            ground: "purchase".into(),
            since: since.clone(),
            granted_by: "tests".into(),
            proof: "an order".into(),
            ..v1::GrantExemptionRequest::default()
        };
        let granted = to_status(self.client.grant_exemption(request).await);
        if granted.is_ok() {
            self.entries[self.tenant].exempt.insert(number, since);
        }
        ("exemption".into(), granted)
    }

    /// Imports an old file with today's date.
    async fn import_redated(&mut self, source: &ListSource) -> (String, Result<(), Status>) {
        let area = self.random_area(source);
        let file = Upload { name: format!("download-{area}.txt"), ..self.model.full_list(source, area, days_ago(25)) };
        let mut result = Ok(());
        for day in [days_ago(25), days_ago(0)] {
            let header = v1::ImportHeader {
                covers: vec![area.to_string()],
                list_date: day.to_string(),
                ..import_header(source.registry)
            };
            let file = std::slice::from_ref(&file);
            result = result.and(self.router.import(v1::ImportHeader { force: true, ..header }, file).await.map(drop));
        }
        (format!("old list of {area} with a new date"), result)
    }

    async fn import_litigators(&mut self) -> (String, Result<(), Status>) {
        let file = Upload::new("vendor.txt", format!("303555{:04}\n", self.rng.random_range(0..10_000)));
        let header = v1::ImportHeader { force: true, ..import_header("plaintiffs") };
        ("vendor's litigators".into(), self.router.import(header, &[file]).await.map(drop))
    }

    async fn add_litigator(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let header = v1::ImportHeader { add: true, force: true, ..import_header("plaintiffs") };
        let added = self.router.import(header, &[Upload::new("one.txt", format!("{number}\n"))]).await.map(drop);
        for entries in self.entries.iter_mut().filter(|_| added.is_ok()) {
            entries.litigators.insert(number);
        }
        ("litigator".into(), added)
    }

    /// Imports the consent file, which is the same on every call.
    async fn import_consents(&mut self) -> (String, Result<(), Status>) {
        let (numbers, since) = (&all_numbers()[..CONSENT_COUNT], days_ago(400).to_string());
        let consent = |number: &PhoneNumber| v1::GrantExemptionRequest {
            phone_number: number.to_string(),
            ground: "consent".into(),
            since: since.clone(),
            granted_by: "tests".into(),
            ..Default::default()
        };
        let request = v1::BulkGrantExemptionsRequest {
            items: numbers.iter().map(consent).collect(),
            source: "crm".into(),
            ..Default::default()
        };
        let granted = self.client.bulk_grant_exemptions(request).await;
        let entries = &mut self.entries[self.tenant];
        for (number, result) in numbers.iter().zip(granted.iter().flat_map(|response| &response.results)) {
            if result.outcome() == v1::WriteOutcome::Acknowledged && !entries.withdrawn.contains(number) {
                entries.consents.insert(*number, result.exemption_id.clone());
            }
        }
        ("consent file".into(), to_status(granted))
    }

    async fn withdraw_consent(&mut self) -> (String, Result<(), Status>) {
        let entries = &mut self.entries[self.tenant];
        let Some((number, exemption_id)) = entries.consents.pop_first() else {
            return ("no withdrawal".into(), Ok(()));
        };
        entries.withdrawn.insert(number);
        let items = vec![v1::NamedExemption { phone_number: number.to_string(), exemption_id }];
        let request = v1::BulkRevokeExemptionsRequest {
            items,
            reason: "not in the file".into(),
            left_out: true,
            ..Default::default()
        };
        ("withdrawal".into(), to_status(self.client.bulk_revoke_exemptions(request).await))
    }

    fn random_area(&mut self, source: &ListSource) -> u16 {
        *source.areas.choose(&mut self.rng).expect("every registry has area codes")
    }
}

/// Discards the response, and converts a client error to a `Status`.
fn to_status<T>(result: Result<T, Error>) -> Result<(), Status> {
    result.map(drop).map_err(|error| Status::unknown(error.to_string()))
}
