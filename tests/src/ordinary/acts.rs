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

/// Brands as people write them; two of them are the same one.
const BRANDS: [&str; 3] = ["north", "North ", "south"];

/// Somebody who does ordinary things.
pub struct Acts {
    dice: StdRng,
    truth: Truth,
    client: Client,
    router: Router,
    /// What was acknowledged.
    pub entries: Entries,
    /// How many acts were done, and how many were refused.
    pub done: (usize, usize),
}

// === impl Acts ===

impl Acts {
    /// Acts of this seed on this cluster.
    pub fn new(truth: Truth, client: Client, router: Router) -> Self {
        let dice = StdRng::seed_from_u64(truth.seed);
        Self { dice, truth, client, router, entries: Entries::default(), done: (0, 0) }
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
        Ok(())
    }

    /// Does one thing, and says which. What is refused counts as not done.
    pub async fn one(&mut self) -> Result<String> {
        let source = SOURCES.choose(&mut self.dice).expect("there are some");
        let number = *all().choose(&mut self.dice).expect("there are some");
        let (what, done) = match self.dice.random_range(0..16) {
            0..=3 => self.load(source).await,
            4..=7 => self.load_changes(source).await,
            8 => ("roll back".to_owned(), self.router.rollback(source.registry).await.map(drop)),
            9 => self.activate(source).await,
            10 | 11 => self.enable(source).await,
            12 | 13 => self.opt_out(number).await,
            14 => self.take_back(number).await,
            _ => self.exempt(number).await,
        };
        if done.is_ok() {
            self.done.0 += 1;
        } else {
            self.done.1 += 1;
        }
        let came = done.map_or_else(|why| format!("refused: {}", why.message()), |()| "done".to_owned());
        Ok(format!("{} {what}: {came}", source.registry))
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
            scope: brand.map_or_else(String::new, |brand| format!("brand {brand}")),
            ..v1::AddSuppressionRequest::default()
        };
        let added = status(self.client.add_suppression(request).await);
        if added.is_ok() {
            let scope = brand.map(|brand| brand.trim().to_lowercase());
            self.entries.opt_outs.entry(number).or_default().push(scope);
            self.entries.exempt.remove(&number);
        }
        ("opt-out".into(), added)
    }

    async fn take_back(&mut self, number: PhoneNumber) -> (String, Result<(), Status>) {
        let known: Vec<PhoneNumber> = self.entries.opt_outs.keys().copied().collect();
        let number = known.choose(&mut self.dice).copied().unwrap_or(number);
        let request = v1::RemoveSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked to be called again".into(),
            removed_by: "tests".into(),
            ..v1::RemoveSuppressionRequest::default()
        };
        let removed = status(self.client.remove_suppression(request).await);
        if removed.is_ok() {
            self.entries.opt_outs.remove(&number);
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
            self.entries.exempt.insert(number, since);
        }
        ("exemption".into(), granted)
    }

    fn area(&mut self, source: &Source) -> u16 {
        *source.areas.choose(&mut self.dice).expect("it has some")
    }
}

/// What a client's error means for whoever asked.
fn status<T>(done: Result<T, Error>) -> Result<(), Status> {
    done.map(drop).map_err(|why| Status::unknown(why.to_string()))
}
