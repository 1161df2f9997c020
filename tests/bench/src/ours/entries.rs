//! Opt-outs and exemptions: added, found, exported.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};
use uuid::Uuid;

use super::Ours;

/// Entries of a request. They are sent one after the other, as `dnc suppress bulk-add` sends a file.
const PART: usize = 7_000;
/// Entries of a page.
const PAGE: u32 = 1_000;

/// The reason of all opt-outs, and the source of all exemptions.
const TEXT: &str = "the file of the bench";

/// What a company enters for its numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    OptOuts,
    Exemptions,
}

/// What a search goes by.
#[derive(Clone, Copy)]
pub enum By {
    /// The first digits of numbers.
    Prefix,
    /// The reason of opt-outs, the source of exemptions.
    Text,
}

/// Entries for some numbers, with the ids of the requests that they are sent in: a clone is the same file once more.
#[derive(Clone)]
pub struct Bulk {
    kind: Kind,
    numbers: Vec<PhoneNumber>,
    requests: Vec<Uuid>,
}

/// A caller that works with entries of one kind, on a connection of its own.
pub struct Entries {
    client: Client,
    kind: Kind,
}

// === impl Bulk ===

impl Bulk {
    /// One entry for each.
    pub fn of(kind: Kind, numbers: Vec<PhoneNumber>) -> Bulk {
        Bulk { kind, requests: numbers.chunks(PART).map(|_| Uuid::now_v7()).collect(), numbers }
    }
}

// === impl Ours ===

impl Ours {
    /// One more such caller.
    pub fn entries(&self, kind: Kind) -> Result<Entries> {
        Ok(Entries { client: self.client()?, kind })
    }

    /// Adds entries; how long it took until all were acknowledged. They are sent by a thread of their own, so that writing large
    /// requests does not count as the latency of others.
    pub async fn add_bulk(&self, Bulk { kind, numbers, requests }: Bulk) -> Result<Duration> {
        let (router, admin) = (self.router(0), self.admin.clone());
        let send = async move || {
            let entries = Entries { client: super::life::client(router, &admin)?, kind };
            let parts = futures::stream::iter(numbers.chunks(PART).zip(requests));
            let parts = parts.then(|(part, request)| entries.add_part(part, request.to_string()));
            timed(parts.try_collect()).await
        };
        let run = move || tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(send());
        tokio::task::spawn_blocking(run).await.context("send a bulk")?
    }
}

// === impl Entries ===

impl Entries {
    async fn add_part(&self, part: &[PhoneNumber], request_id: String) -> Result<()> {
        let numbers = part.iter().copied();
        let outcomes: Vec<_> = match self.kind {
            Kind::OptOuts => {
                let request = v1::BulkAddSuppressionsRequest {
                    items: numbers.map(opt_out).collect(),
                    request_id,
                    ..Default::default()
                };
                self.client.bulk_add_suppressions(request).await?.results.iter().map(|one| one.outcome()).collect()
            }
            Kind::Exemptions => {
                let items = numbers.map(exemption).collect();
                let request =
                    v1::BulkGrantExemptionsRequest { items, source: TEXT.into(), request_id, restore_withdrawn: false };
                self.client.bulk_grant_exemptions(request).await?.results.iter().map(|one| one.outcome()).collect()
            }
        };
        let added = outcomes.iter().filter(|outcome| **outcome == v1::WriteOutcome::Acknowledged).count();
        ensure!(added == part.len(), "{added} of {} entries were acknowledged", part.len());
        Ok(())
    }

    /// Adds one.
    pub async fn add(&self, number: PhoneNumber) -> Result<()> {
        match self.kind {
            Kind::OptOuts => self.client.add_suppression(opt_out(number)).await.map(drop),
            Kind::Exemptions => self.client.grant_exemption(exemption(number)).await.map(drop),
        }
        .context("add an entry")
    }

    /// Checks a number that must be CLEAR.
    pub async fn check(&self, digits: u64) -> Result<()> {
        let request = v1::CheckRequest { phone_number: format!("+{digits}"), ..Default::default() };
        ensure!(self.client.check(request).await?.may_call, "a number that nothing lists is not CLEAR");
        Ok(())
    }

    /// Asks for a page.
    pub async fn search(&self, by: By) -> Result<()> {
        let (prefix, text) = match by {
            By::Prefix => ("1212".to_owned(), String::new()),
            By::Text => (String::new(), TEXT.to_owned()),
        };
        let found = match self.kind {
            Kind::OptOuts => {
                let request = v1::SearchSuppressionsRequest { prefix, reason: text, limit: PAGE, ..Default::default() };
                self.client.search_suppressions(request).await?.suppressions.len()
            }
            Kind::Exemptions => {
                let request = v1::SearchExemptionsRequest { prefix, source: text, limit: PAGE, ..Default::default() };
                self.client.search_exemptions(request).await?.exemptions.len()
            }
        };
        ensure!(found > 0, "a search found nothing");
        Ok(())
    }

    /// Exports all, which must be so many.
    pub async fn export(&self, held: u64) -> Result<()> {
        let exported = match self.kind {
            Kind::OptOuts => self.export_opt_outs().await?,
            Kind::Exemptions => self.export_exemptions().await?,
        };
        ensure!(exported as u64 == held, "{exported} of {held} entries were exported");
        Ok(())
    }

    async fn export_opt_outs(&self) -> Result<usize> {
        let request = v1::ExportSuppressionsRequest { format: "csv".into(), registry: String::new() };
        let (mut pieces, mut lines) = (self.client.export_suppressions(request).await?, 0_usize);
        while let Some(piece) = pieces.message().await? {
            lines += memchr::memchr_iter(b'\n', &piece.chunk).count();
        }
        lines.checked_sub(1).context("an export has no header")
    }

    /// Page by page, as `dnc exempt export` does it.
    async fn export_exemptions(&self) -> Result<usize> {
        let (mut request, mut found) = (v1::SearchExemptionsRequest { limit: PAGE, ..Default::default() }, 0);
        loop {
            let page = self.client.search_exemptions(request.clone()).await?;
            found += page.exemptions.len();
            if page.cursor.is_empty() {
                return Ok(found);
            }
            request.cursor = page.cursor;
        }
    }
}

/// How long something takes.
pub async fn timed(work: impl Future<Output = Result<()>>) -> Result<Duration> {
    let begun = Instant::now();
    work.await.map(|()| begun.elapsed())
}

fn opt_out(number: PhoneNumber) -> v1::AddSuppressionRequest {
    let phone_number = number.to_string();
    v1::AddSuppressionRequest { phone_number, reason: TEXT.into(), added_by: "bench".into(), ..Default::default() }
}

/// A purchase on one of the last 500 days.
fn exemption(number: PhoneNumber) -> v1::GrantExemptionRequest {
    let days = jiff::Span::new().days(1 + (number.to_u64() % 500) as i64);
    v1::GrantExemptionRequest {
        phone_number: number.to_string(),
        ground: "purchase".into(),
        since: (dnc_tests::numbers::today() - days).to_string(),
        granted_by: "bench".into(),
        ..Default::default()
    }
}
