//! Ordinary acts, chosen by a seed.

use anyhow::{Context, Result};
use dnc_client::{Client, Error};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use tonic::Status;

use super::proof::Entries;
use super::truth::{SOURCES, Source, Truth, ago, all};
use crate::grpc::{Router, Upload, into_registry};

/// Brands as people write them, each with the brand that is meant. An empty one is a placeholder.
pub const BRANDS: [(&str, &str); 6] = [
    ("N\u{f6}rth Star", "north"),
    ("no\u{308}rth-star, Inc.", "north"),
    ("NORTHSTAR LLC ", "north"),
    ("South", "south"),
    ("The South Co.", "south"),
    ("undefined", ""),
];
/// The second is subscribed to the federal lists only, and has neither subscribed to nor declined the others.
pub const TENANTS: [&str; 2] = ["default", "east"];
/// The numbers that the consent file can name: the first of those that are checked.
const CUSTOMERS: usize = 6;

/// Somebody who does ordinary things.
pub struct Acts {
    dice: StdRng,
    truth: Truth,
    client: Client,
    router: Router,
    /// What was acknowledged.
    pub entries: [Entries; 2],
    /// The position in [`TENANTS`] of the tenant that acts.
    tenant: usize,
    /// How many acts were done, and how many were refused.
    pub done: (usize, usize),
}

// === impl Acts ===

impl Acts {
    /// Acts of this seed on this cluster.
    pub fn new(truth: Truth, client: Client, router: Router) -> Self {
        let dice = StdRng::seed_from_u64(truth.seed);
        Self { dice, truth, client, router, entries: Default::default(), tenant: 0, done: (0, 0) }
    }

    /// Makes the registries, and loads a list of each area.
    pub async fn begin(&mut self) -> Result<()> {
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
            let files: Vec<Upload> = source.areas.iter().map(|area| self.truth.full(source, *area, ago(25))).collect();
            let loaded = self.router.import(into_registry(source.registry), &files).await;
            loaded.with_context(|| format!("load the first list of {}", source.registry))?;
        }
        let all_of = |registry: &str| v1::RegistryAreas { registry: registry.into(), all: true, areas: Vec::new() };
        let holds = Some(v1::Holds { everything: false, registries: vec![all_of("federal"), all_of("dncl")] });
        self.client.create_tenant(v1::CreateTenantRequest { name: TENANTS[1].into(), holds, requires: None }).await?;
        self.router.create_registry("plaintiffs", "litigation").await?;
        Ok(self.load_litigators().await.1?)
    }

    /// Does one thing, and says which. What is refused counts as not done.
    pub async fn one(&mut self) -> Result<String> {
        let source = SOURCES.choose(&mut self.dice).expect("there are some");
        let number = *all().choose(&mut self.dice).expect("there are some");
        self.tenant = self.dice.random_range(0..TENANTS.len());
        self.client = self.client.clone().for_tenant(TENANTS[self.tenant])?;
        let (what, done) = match self.dice.random_range(0..24) {
            0..=3 => self.load(source).await,
            4..=7 => self.load_changes(source).await,
            8 => ("roll back".to_owned(), self.router.rollback(source.registry).await.map(drop)),
            9 => self.activate(source).await,
            10 | 11 => self.enable(source).await,
            12 | 13 => self.opt_out(number).await,
            14 => self.take_back(number).await,
            15 => self.add_litigator(number).await,
            16 => self.load_litigators().await,
            17..=19 => self.import_consents().await,
            20 | 21 => self.withdraw_consent().await,
            22 => self.redate(source).await,
            _ => self.exempt(number).await,
        };
        if done.is_ok() {
            self.done.0 += 1;
        } else {
            self.done.1 += 1;
        }
        let came = done.map_or_else(|why| format!("refused: {}", why.message()), |()| "done".to_owned());
        Ok(format!("{} {} {what}: {came}", TENANTS[self.tenant], source.registry))
    }

    async fn load(&mut self, source: &Source) -> (String, Result<(), Status>) {
        let (area, day) = (self.area(source), ago(self.dice.random_range(0..40)));
        let file = self.truth.full(source, area, day);
        (
            format!("list of {area} of {day}"),
            self.router.import(into_registry(source.registry), &[file]).await.map(drop),
        )
    }

    async fn load_changes(&mut self, source: &Source) -> (String, Result<(), Status>) {
        let area = self.area(source);
        let until = self.dice.random_range(0..30);
        // Most follow on the first list or on one another, as those do that somebody downloads each week.
        let after = if self.dice.random_bool(0.5) { 25.max(until) } else { until + self.dice.random_range(1..10) };
        let file = self.truth.changes(source, area, ago(after), ago(until));
        let what = format!("changes of {area} after {} until {}", ago(after), ago(until));
        (what, self.router.import(into_registry(source.registry), &[file]).await.map(drop))
    }

    async fn activate(&mut self, source: &Source) -> (String, Result<(), Status>) {
        let request = v1::ListVersionsRequest { registry: source.registry.into() };
        let versions = self.client.list_versions(request).await.map_or_else(|_| Vec::new(), |told| told.versions);
        let Some(version) = versions.choose(&mut self.dice).map(|version| version.id) else {
            return ("activate nothing".into(), Ok(()));
        };
        let request = v1::ActivateVersionRequest { registry: source.registry.into(), version, force: false };
        (format!("activate {version}"), status(self.client.activate_version(request).await))
    }

    async fn enable(&mut self, source: &Source) -> (String, Result<(), Status>) {
        // Registries are back more often than not.
        let enabled = self.dice.random_bool(0.8);
        let settings = v1::RegistrySettings { enabled: Some(enabled), ..v1::RegistrySettings::default() };
        let request = v1::UpdateRegistryRequest {
            registry: source.registry.into(),
            settings: Some(settings),
            ..v1::UpdateRegistryRequest::default()
        };
        (format!("enabled: {enabled}"), status(self.client.update_registry(request).await))
    }

    async fn opt_out(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let brand = BRANDS.choose(&mut self.dice).filter(|_| self.dice.random_bool(0.5));
        let request = v1::AddSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked".into(),
            added_by: "tests".into(),
            scope: brand.map_or_else(String::new, |(brand, _)| format!("brand {brand}")),
            ..v1::AddSuppressionRequest::default()
        };
        let added = status(self.client.add_suppression(request).await);
        if added.is_ok() {
            let scope = brand.map(|(_, meant)| (*meant).to_owned()).filter(|meant| !meant.is_empty());
            self.entries[self.tenant].opt_outs.entry(number).or_default().push(scope);
            self.entries[self.tenant].exempt.remove(&number);
        }
        ("opt-out".into(), added)
    }

    async fn take_back(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let known: Vec<PhoneNumber> = self.entries[self.tenant].opt_outs.keys().copied().collect();
        let number = known.choose(&mut self.dice).copied().unwrap_or(number);
        let request = v1::RemoveSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked to be called again".into(),
            removed_by: "tests".into(),
            ..v1::RemoveSuppressionRequest::default()
        };
        let removed = status(self.client.remove_suppression(request).await);
        if removed.is_ok() {
            self.entries[self.tenant].opt_outs.remove(&number);
        }
        ("opt-out taken back".into(), removed)
    }

    async fn exempt(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let since = ago(self.dice.random_range(0..300)).to_string();
        let request = v1::GrantExemptionRequest {
            phone_number: number.to_string(),
            ground: "purchase".into(),
            since: since.clone(),
            granted_by: "tests".into(),
            proof: "an order".into(),
            ..v1::GrantExemptionRequest::default()
        };
        let granted = status(self.client.grant_exemption(request).await);
        if granted.is_ok() {
            self.entries[self.tenant].exempt.insert(number, since);
        }
        ("exemption".into(), granted)
    }

    /// Imports an old file with today's date.
    async fn redate(&mut self, source: &Source) -> (String, Result<(), Status>) {
        let area = self.area(source);
        let file = Upload { name: format!("download-{area}.txt"), ..self.truth.full(source, area, ago(25)) };
        let mut done = Ok(());
        for day in [ago(25), ago(0)] {
            let header = v1::ImportHeader {
                covers: vec![area.to_string()],
                list_date: day.to_string(),
                ..into_registry(source.registry)
            };
            let file = std::slice::from_ref(&file);
            done = done.and(self.router.import(v1::ImportHeader { force: true, ..header }, file).await.map(drop));
        }
        (format!("old list of {area} with a new date"), done)
    }

    async fn load_litigators(&mut self) -> (String, Result<(), Status>) {
        let file = Upload::new("vendor.txt", format!("303555{:04}\n", self.dice.random_range(0..10_000)));
        let header = v1::ImportHeader { force: true, ..into_registry("plaintiffs") };
        ("vendor's litigators".into(), self.router.import(header, &[file]).await.map(drop))
    }

    async fn add_litigator(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let header = v1::ImportHeader { add: true, force: true, ..into_registry("plaintiffs") };
        let added = self.router.import(header, &[Upload::new("one.txt", format!("{number}\n"))]).await.map(drop);
        for entries in self.entries.iter_mut().filter(|_| added.is_ok()) {
            entries.litigators.insert(number);
        }
        ("litigator".into(), added)
    }

    /// Imports the same consent file again and again.
    async fn import_consents(&mut self) -> (String, Result<(), Status>) {
        let (numbers, since) = (&all()[..CUSTOMERS], ago(400).to_string());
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
        for (number, result) in numbers.iter().zip(granted.iter().flat_map(|answer| &answer.results)) {
            if result.outcome() == v1::WriteOutcome::Acknowledged && !entries.withdrawn.contains(number) {
                entries.consents.insert(*number, result.exemption_id.clone());
            }
        }
        ("consent file".into(), status(granted))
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
        ("withdrawal".into(), status(self.client.bulk_revoke_exemptions(request).await))
    }

    fn area(&mut self, source: &Source) -> u16 {
        *source.areas.choose(&mut self.dice).expect("it has some")
    }
}

/// What a client's error means for whoever asked.
fn status<T>(done: Result<T, Error>) -> Result<(), Status> {
    done.map(drop).map_err(|why| Status::unknown(why.to_string()))
}
