//! Takes what waits in the journals and in the catalog, and sorts its records into blocks.

use std::collections::BTreeMap;

use dnc_cluster::SharedCluster;
use dnc_core::audit::Actor;
use dnc_core::catalog::Catalog;
use dnc_core::codec;
use dnc_core::ids::{Position, ShardId, TenantId};
use dnc_core::journal::{Changes, JournalEntry};
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_planted::Bug;
use dnc_proof::entry::{Kind, Shelf, Statement};
use dnc_proof::facts::{Context, Fact, Outcome};
use dnc_proof::records::{Builder, Record, Records};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;

use super::head::{ASK, Head};
use crate::record::batch::Batch;
use crate::{Error, words};

/// A block is full with so many records. It takes all of the batch that fills it.
pub const FULL: usize = 1 << 16;
/// It is also full with so many bytes of contexts and outcomes, which reported calls seldom share.
const MAX_TEXT_BYTES: usize = 16 << 20;
/// A round takes no further journal beyond so many bytes, and no further entry beyond so many blocks: their entries must fit the head.
const MAX_BYTES: usize = 8 << 20;
const MAX_BLOCKS: usize = 1_000;
/// Journals that are read at a time.
const AT_ONCE: usize = 4;
/// Days on which a gap is noted: one of a router that was not known before has no beginning.
const MAX_GAP_DAYS: usize = 31;
const DAY_MS: u64 = 86_400_000;

/// The beginnings of journals.
#[derive(Default)]
pub struct Journals {
    pages: Vec<(ShardId, Vec<(Position, JournalEntry)>)>,
    /// Of these.
    bytes: usize,
    /// Whether there is more than this.
    more: bool,
    /// Whether a shard has not answered.
    unanswered: bool,
}

/// What a round adds to the log.
#[derive(Default)]
pub struct Gathered {
    /// Blocks.
    pub blocks: Vec<(Shelf, Records)>,
    /// All else.
    pub said: Vec<Statement>,
    /// The journals that have entries which are in the log by then.
    pub to_trim: Vec<ShardId>,
    /// Whether another round would find more.
    pub more: bool,
    /// Whether nothing is left of all that waited when the round began.
    pub is_drained: bool,
}

struct Sorter<'a> {
    catalog: &'a Catalog,
    open: BTreeMap<Shelf, Builder>,
    full: Vec<(Shelf, Records)>,
}

/// Reads journals, beginning with any, so that none is always the last.
pub async fn read(cluster: &SharedCluster, shards: u32) -> Journals {
    let first = rand::random_range(0..shards.max(1));
    let mut unasked = (0..shards).map(|at| ShardId((first + at) % shards));
    let ask = |shard| async move { (shard, cluster.query(shard, &ShardQuery::Journal, Instant::now() + ASK).await) };
    let mut asked: FuturesUnordered<_> = unasked.by_ref().take(AT_ONCE).map(ask).collect();
    let mut journals = Journals::default();
    while let Some((shard, answer)) = asked.next().await {
        if let Ok(ShardAnswer::Journal(page)) = answer {
            journals.bytes += page.entries.iter().map(|(_, entry)| size(entry)).sum::<usize>();
            journals.more |= page.more;
            journals.pages.push((shard, page.entries));
        } else {
            journals.unanswered = true;
        }
        if journals.bytes < MAX_BYTES {
            asked.extend(unasked.next().map(ask));
        }
    }
    journals.more |= unasked.next().is_some();
    journals
}

fn size(entry: &JournalEntry) -> usize {
    match entry {
        JournalEntry::Batch(bytes) => bytes.len(),
        JournalEntry::Changes { changes, .. } => changes.iter().map(|some| 256 + 64 * some.entries.len()).sum(),
    }
}

/// Sorts all that is not in the log yet, and notes in the head that it is. The journals were read after `now_ms`. Blocks.
pub fn gather(
    head: &mut Head,
    journals: Journals,
    catalog: &Catalog,
    mut said: Vec<Statement>,
    now_ms: u64,
) -> Result<Gathered, Error> {
    let mut sorter = Sorter { catalog, open: BTreeMap::new(), full: Vec::new() };
    let (mut more, mut to_trim) = (journals.more, Vec::new());
    for waiting in
        catalog.audit.waiting.values().skip_while(|waiting| waiting.revision <= head.revision).collect::<Vec<_>>()
    {
        if sorter.is_full() {
            more = true;
            break;
        }
        let by = waiting.by.clone().unwrap_or(Actor { at_ms: now_ms, ..Actor::default() });
        let context = Context { revision: waiting.revision, ..words::by(&by) };
        sorter.change(waiting.tenant, by.at_ms, &context, &words::change(&waiting.change, catalog))?;
        head.revision = waiting.revision;
    }
    for (shard, entries) in journals.pages.into_iter().filter(|(_, entries)| !entries.is_empty()) {
        to_trim.push(shard);
        // They are still there if the journal was not trimmed after the last round.
        let taken = entries.iter().position(|(at, _)| head.taken.get(&shard) == Some(at)).map_or(0, |last| last + 1);
        let taken = if dnc_planted::is(Bug::ArchiveTwice) { 0 } else { taken };
        for (at, entry) in entries.into_iter().skip(taken) {
            if sorter.is_full() {
                more = true;
                break;
            }
            match entry {
                JournalEntry::Changes { by, changes } => sorter.changes(&by, &changes)?,
                JournalEntry::Batch(bytes) => {
                    let batch: Batch = codec::decode(&bytes).map_err(|_| Error::Unreadable("a batch of records"))?;
                    if head.runs.take(&batch, &mut said) {
                        sorter.batch(&batch)?;
                    }
                }
            }
            head.taken.insert(shard, at);
        }
    }
    let is_drained = !more && !journals.unanswered;
    if is_drained {
        head.runs.settle(now_ms, &mut said);
    }
    said.iter().try_for_each(|statement| sorter.statement(statement, now_ms))?;
    let open = sorter.open.into_iter().map(|(shelf, records)| (shelf, records.finish()));
    Ok(Gathered { blocks: sorter.full.into_iter().chain(open).collect(), said, to_trim, more, is_drained })
}

// === impl Journals ===

impl Journals {
    /// Whether more waits than a round takes, or than a quarter of what may wait.
    pub fn have_backlog(&self, room: u64) -> bool {
        self.more || self.bytes as u64 > room / 4
    }
}

// === impl Sorter ===

impl Sorter<'_> {
    fn is_full(&self) -> bool {
        self.open.len() + self.full.len() >= MAX_BLOCKS
    }

    fn batch(&mut self, batch: &Batch) -> Result<(), Error> {
        for part in &batch.parts {
            let records = Records::decode(&part.records).map_err(|_| Error::Unreadable("a batch of records"))?;
            let mut by_day: BTreeMap<u64, Vec<_>> = BTreeMap::new();
            records.heads().for_each(|head| by_day.entry(head.at_ms / DAY_MS).or_default().push(head));
            for (day, heads) in by_day {
                self.add(part.tenant, part.kind, day * DAY_MS, |block| block.extend(&records, heads))?;
            }
        }
        Ok(())
    }

    fn changes(&mut self, by: &Actor, changes: &[Changes]) -> Result<(), Error> {
        let context = &words::by(by).encode();
        for Changes { tenant, event, entries } in changes {
            let outcome = &words::event(event, self.catalog).encode();
            self.add(Some(*tenant), Kind::Changes, by.at_ms, |block| {
                for (number, id) in entries {
                    let id = &id.map(|id| id.to_string()).unwrap_or_default();
                    block.push(&Record { at_ms: by.at_ms, micros: 0, number: number.to_u64(), id, context, outcome });
                }
            })?;
        }
        Ok(())
    }

    /// Makes a log entry a record of the cluster too, on each day that it is about, so that searches find it.
    fn statement(&mut self, statement: &Statement, now_ms: u64) -> Result<(), Error> {
        let (at_ms, outcome) = match statement {
            Statement::Opened { cluster } => (now_ms, Outcome::of("audit_opened").with("cluster", cluster)),
            Statement::Gap(gap) => {
                let (from, until) = (words::millis(gap.from), words::millis(gap.until.unwrap_or(gap.from)));
                let outcome = Outcome::of(words::GAP).with("gap", words::json(gap));
                let mut days = (from / DAY_MS..=until / DAY_MS).rev().take(MAX_GAP_DAYS);
                return days
                    .try_for_each(|day| self.change(None, from.max(day * DAY_MS), &Context::default(), &outcome));
            }
            Statement::Resumed { run } => (now_ms, Outcome::of(words::RESUMED).with("run", run)),
            _ => return Ok(()),
        };
        self.change(None, at_ms, &Context::default(), &outcome)
    }

    fn change(&mut self, tenant: Option<TenantId>, at_ms: u64, by: &Context, outcome: &Outcome) -> Result<(), Error> {
        let (context, outcome) = (&by.encode(), &outcome.encode());
        self.add(tenant, Kind::Changes, at_ms, |block| {
            block.push(&Record { at_ms, context, outcome, ..Record::default() })
        })
    }

    fn add(
        &mut self,
        tenant: Option<TenantId>,
        kind: Kind,
        at_ms: u64,
        add: impl FnOnce(&mut Builder),
    ) -> Result<(), Error> {
        let shelf = Shelf { tenant: words::folder(self.catalog, tenant)?, day: words::day(at_ms), kind };
        let block = self.open.entry(shelf.clone()).or_default();
        add(block);
        if block.len() >= FULL || block.text_bytes() >= MAX_TEXT_BYTES {
            self.full.extend(self.open.remove_entry(&shelf).map(|(shelf, block)| (shelf, block.finish())));
        }
        Ok(())
    }
}
