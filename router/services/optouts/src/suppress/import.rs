//! An export taken in again: entries keep their ids, their times and all else, so that the same
//! text comes out again.
//!
//! The text is written as it comes, some thousand entries at a time. A line that cannot be read
//! ends it; what came before stays, for more opt-outs than there should be do no harm, and the
//! whole text can be sent again: an entry that is there is recognised by its id.

use std::collections::HashMap;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_core::command;
use dnc_core::failure::Invalid;
use dnc_core::ids::{RegistryId, TenantId};
use dnc_proto::v1::RefusedLine;
use futures::{Stream, StreamExt};
use prost::bytes::Bytes;
use tokio::time::{Instant, timeout};

use super::batch::{Item, Outcome};
use super::records::{Records, TooLong};
use super::target::{named, open};
use super::{Error, Format, Imported, Reader, Suppressions, new_request, text};
use crate::telemetry;

/// Most bytes in one piece of the text.
pub const MAX_PIECE: usize = 1 << 20;
/// Most bytes of one import.
const MAX_BYTES: u64 = 16 << 30;
/// Entries that are written together, and their bytes. Each of 16 shards gets one command that is nearly full.
const ROUND: usize = 7_000;
const ROUND_BYTES: usize = 8 << 20;
/// How long the sender may be silent.
const IDLE: Duration = Duration::from_secs(60);
/// How long writing one round may take: elections pass in it.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long an import may take in all.
const LIMIT: Duration = Duration::from_secs(4 * 3_600);
/// Refused lines that are told; more are only counted.
const MAX_TOLD: usize = 100;

/// An import under way.
struct Run<'a> {
    rooms: &'a Suppressions,
    tenant: TenantId,
    reader: Reader,
    /// Takes all entries, if one is named.
    registry: &'a str,
    registries: HashMap<String, RegistryId>,
    items: Vec<Item>,
    bytes: usize,
    so_far: Imported,
}

// === impl Suppressions ===

impl Suppressions {
    /// Takes in what was exported, into this registry or, if none is named, each entry into its own.
    pub async fn import(
        &self,
        tenant: TenantId,
        format: Format,
        registry: &str,
        pieces: impl Stream<Item = Result<Bytes, Error>> + Send,
    ) -> Result<Imported, Error> {
        let _slot = self.stream_slot(tenant)?;
        let names: &[&str] = if registry.is_empty() { &[] } else { &[registry] };
        let known = self.catalog(names).await?;
        for name in names {
            open(&known, tenant, name)?;
        }
        let run = Run {
            rooms: self,
            tenant,
            reader: Reader::new(format),
            registry,
            registries: HashMap::new(),
            items: Vec::new(),
            bytes: 0,
            so_far: Imported::default(),
        };
        let done = run.all(format, pieces).await;
        match &done {
            Ok(done) => {
                tracing::info!(entries = done.entries, added = done.added, refused = done.refused, "opt-outs imported");
                telemetry::suppression("import", "done");
                self.counting.suppressions(tenant, done.added, 0);
            }
            Err(_) => telemetry::suppression("import", "failed"),
        }
        done
    }
}

// === impl Run ===

impl Run<'_> {
    async fn all(
        mut self,
        format: Format,
        pieces: impl Stream<Item = Result<Bytes, Error>> + Send,
    ) -> Result<Imported, Error> {
        let started = Instant::now();
        let mut pieces = std::pin::pin!(pieces);
        let mut records = Records::new(format);
        let mut bytes = 0;
        loop {
            let piece =
                timeout(IDLE, pieces.next()).await.map_err(|_| self.stopped("no data was received for 60 seconds"))?;
            let Some(piece) = piece else {
                break;
            };
            let piece = piece?;
            bytes += piece.len() as u64;
            if bytes > MAX_BYTES {
                return Err(self.stopped("the import exceeds the limit of 16 GiB"));
            }
            if started.elapsed() > LIMIT {
                return Err(self.stopped("the time limit was exceeded"));
            }
            records.push(&piece);
            loop {
                match records.next_record() {
                    Ok(Some((line, record))) => self.take(line, record).await?,
                    Ok(None) => break,
                    Err(TooLong { line }) => return Err(self.bad(line, "the line is too long")),
                }
            }
        }
        if let Some((line, record)) = records.rest() {
            self.take(line, record).await?;
        }
        self.write().await?;
        Ok(self.so_far)
    }

    /// Reads a record, and writes those before it if they are enough.
    async fn take(&mut self, line: u64, record: &[u8]) -> Result<(), Error> {
        let Some(shown) = self.reader.read(record).map_err(|why| self.bad(line, why))? else {
            return Ok(());
        };
        let registry = if self.registry.is_empty() { named(&shown.registry) } else { self.registry }.to_owned();
        let now = now_ms();
        let (number, suppression) = text::entry(shown, self.tenant, now).map_err(|why| self.invalid(line, &why))?;
        let registry = self.registry_of(line, registry).await?;
        self.so_far.entries += 1;
        if suppression.expires_ms.is_some_and(|end| end <= now) {
            self.so_far.ended += 1;
            return Ok(());
        }
        self.bytes += suppression.size();
        self.items.push(Item { at: line, addition: command::Addition { number, registry, suppression } });
        if self.items.len() >= ROUND || self.bytes >= ROUND_BYTES {
            self.write().await?;
        }
        Ok(())
    }

    async fn registry_of(&mut self, line: u64, name: String) -> Result<RegistryId, Error> {
        if let Some(id) = self.registries.get(&name) {
            return Ok(*id);
        }
        let known = self.rooms.catalog(&[&name]).await.map_err(|why| self.stopped(why.to_string()))?;
        let found = open(&known, self.tenant, &name).map(|registry| registry.id);
        let id = found.map_err(|why| self.bad(line, format!("registry: {why}")))?;
        self.registries.insert(name, id);
        Ok(id)
    }

    /// Writes what was read.
    async fn write(&mut self) -> Result<(), Error> {
        let items = std::mem::take(&mut self.items);
        self.bytes = 0;
        if items.is_empty() {
            return Ok(());
        }
        let has_date = items.iter().any(|item| item.addition.suppression.requested_ms.is_some());
        if self.rooms.date_note(has_date).await.is_some() {
            return Err(self.stopped("the export has request dates, which need a cluster whose upgrade is finalized"));
        }
        // A request of its own each time: the same text that is sent again after a removal is no repetition.
        let request = new_request();
        let written = self.rooms.write_items(self.tenant, request, items, Instant::now() + PATIENCE).await;
        let mut open = 0_u64;
        let mut acknowledged = 0;
        let mut refused = Vec::new();
        for (line, outcome) in written.outcomes {
            match outcome {
                Outcome::Acknowledged => acknowledged += 1,
                Outcome::Refused(why) => refused.push((line, why)),
                Outcome::NotDone(_) | Outcome::Unknown => open += 1,
            }
        }
        refused.sort_unstable();
        let done = &mut self.so_far;
        done.added += written.added;
        done.unchanged += acknowledged - written.added.min(acknowledged);
        done.refused += refused.len() as u64;
        let room = MAX_TOLD - done.refused_lines.len();
        done.refused_lines.extend(refused.into_iter().take(room).map(|(line, error)| RefusedLine {
            line,
            error: error.message,
            reason: error.code,
        }));
        if open > 0 {
            return Err(self.stopped(format!("{open} entries were not confirmed in time")));
        }
        Ok(())
    }

    fn done(&self) -> u64 {
        self.so_far.added + self.so_far.unchanged
    }

    fn stopped(&self, why: impl Into<String>) -> Error {
        Error::Stopped { why: why.into(), done: self.done() }
    }

    fn bad(&self, line: u64, detail: impl Into<String>) -> Error {
        Error::BadLine { line, detail: detail.into(), done: self.done() }
    }

    fn invalid(&self, line: u64, why: &Invalid) -> Error {
        self.bad(line, why.to_string())
    }
}
