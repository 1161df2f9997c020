//! The blocks, expiries, erasures and gaps that the log records. It is kept in memory, so each entry is read once.

use std::collections::{BTreeMap, HashMap};

use dnc_proof::entry::{Cause, Entry, Gap, Kind, Shelf, Statement};
use dnc_proof::merkle::Hash;
use dnc_proof::tiles::WIDTH;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;

use super::name::{BlockName, tag};
use super::{Log, Scope};
use crate::Error;

/// Entry bundles that are read at a time.
const AT_ONCE: usize = 16;

/// What the first entries of a log say.
#[derive(Default)]
pub struct Inventory {
    /// The start of each entry's hash.
    tags: Vec<u64>,
    /// The index and kind of each block, by tenant and day.
    blocks: HashMap<String, BTreeMap<Date, Vec<(u64, Kind)>>>,
    /// The index of a shelf's last expiry, which covers the blocks before it.
    expired: HashMap<Shelf, u64>,
    /// The number of erased records, by block index.
    erased: HashMap<u64, u64>,
    /// Each gap, with the latest time that it can cover.
    gaps: Vec<(Gap, Timestamp)>,
}

// === impl Inventory ===

impl Inventory {
    /// Reads the entries that are new. If it is canceled, the next call continues from there.
    pub async fn update(&mut self, log: &Log) -> Result<(), Error> {
        if let Some(last) = log.size().min(self.tags.len() as u64).checked_sub(1)
            && log.leaf(last).await?.map(|leaf| tag(&leaf)) != Some(self.tags[last as usize])
        {
            // The archive was replaced by one with another history.
            *self = Inventory::default();
        }
        let known = self.tags.len() as u64;
        if known >= log.size() {
            return Ok(());
        }
        let starts = std::iter::once(known).chain(((known / WIDTH + 1) * WIDTH..log.size()).step_by(WIDTH as usize));
        let reads: Vec<_> = starts.map(|first| log.rest_of_bundle(first)).collect();
        let mut bundles = stream::iter(reads).buffered(AT_ONCE);
        while let Some(bundle) = bundles.next().await {
            for (leaf, entry) in bundle? {
                self.push(&leaf, entry);
            }
        }
        Ok(())
    }

    fn push(&mut self, leaf: &Hash, entry: Entry) {
        let index = self.tags.len() as u64;
        self.tags.push(tag(leaf));
        match entry.says {
            Statement::Block(block) => {
                let Shelf { tenant, day, kind } = block.shelf;
                self.blocks.entry(tenant).or_default().entry(day).or_default().push((index, kind));
            }
            Statement::Expired(shelf) => {
                self.expired.insert(shelf, index);
            }
            Statement::Erased { block, records, .. } => {
                let erased = self.erased.entry(block).or_default();
                *erased = records.max(*erased);
            }
            Statement::Gap(gap) => {
                let until = gap.until.unwrap_or(entry.at).max(gap.from);
                self.gaps.push((gap, until));
            }
            Statement::Resumed { run } => self.gaps.retain(|(gap, _)| gap.cause != Cause::Silent || gap.run != run),
            Statement::Opened { .. } | Statement::Other => {}
        }
    }

    /// The blocks of one day of a scope among the first `size` entries, in the order of the log.
    pub fn blocks(&self, scope: &Scope, day: Date, size: u64) -> Vec<BlockName> {
        let first = if day == *scope.days.start() { scope.from_index } else { 0 };
        let all = self.blocks.get(&scope.tenant).and_then(|days| days.get(&day)).into_iter().flatten();
        all.filter(|(index, kind)| (first..size).contains(index) && scope.kind.is_none_or(|wanted| wanted == *kind))
            .map(|&(index, kind)| {
                BlockName::tagged(Shelf { tenant: scope.tenant.clone(), day, kind }, index, self.tags[index as usize])
            })
            .collect()
    }

    /// The days of a scope that have blocks.
    pub fn days(&self, scope: &Scope) -> Vec<Date> {
        let days = self.blocks.get(&scope.tenant).into_iter().flat_map(BTreeMap::keys);
        days.copied().filter(|day| scope.days.contains(day)).collect()
    }

    /// Whether the log says that a block has expired.
    pub fn has_expired(&self, name: &BlockName) -> bool {
        self.expired.get(&name.shelf).is_some_and(|expiry| name.index < *expiry)
    }

    /// How many records of a block are erased.
    pub fn erased(&self, name: &BlockName) -> u64 {
        self.erased.get(&name.index).copied().unwrap_or_default()
    }

    /// The gaps that overlap the days of a scope.
    pub fn gaps(&self, scope: &Scope) -> Vec<Gap> {
        let day = |time| Offset::UTC.to_datetime(time).date();
        let (first, last) = (*scope.days.start(), *scope.days.end());
        let within = self.gaps.iter().filter(|(gap, until)| day(gap.from) <= last && day(*until) >= first);
        within.map(|(gap, _)| gap.clone()).collect()
    }
}
