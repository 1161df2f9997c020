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
use super::{Log, Omissions, Scope};
use crate::Error;

/// Entry bundles that are read at a time.
const AT_ONCE: usize = 16;

/// What the first entries of a log say.
#[derive(Default)]
pub struct Inventory {
    /// The start of each entry's hash.
    tags: Vec<u64>,
    /// By tenant and day.
    blocks: HashMap<String, BTreeMap<Date, Vec<BlockInfo>>>,
    /// The cluster that opened the log last.
    cluster: String,
    /// The index of the last expiry or erasure.
    last_removal: u64,
    /// The index of a shelf's last expiry, which covers the blocks before it.
    expired: HashMap<Shelf, u64>,
    /// The number of erased records, by block index.
    erased: HashMap<u64, u64>,
    /// Each gap, with the latest time that it can cover.
    gaps: Vec<(Gap, Timestamp)>,
}

/// A block of a known tenant and day.
#[derive(Clone, Copy, Debug)]
pub struct BlockInfo {
    pub index: u64,
    pub records: u32,
    kind: Kind,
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
                let info = BlockInfo { index, records: u32::try_from(block.records).unwrap_or(u32::MAX), kind };
                self.blocks.entry(tenant).or_default().entry(day).or_default().push(info);
            }
            Statement::Expired(shelf) => {
                self.expired.insert(shelf, index);
                self.last_removal = index;
            }
            Statement::Erased { block, records, .. } => {
                let erased = self.erased.entry(block).or_default();
                *erased = records.max(*erased);
                self.last_removal = index;
            }
            Statement::Gap(gap) => {
                let until = gap.until.unwrap_or(entry.at).max(gap.from);
                self.gaps.push((gap, until));
            }
            Statement::Resumed { run } => self.gaps.retain(|(gap, _)| gap.cause != Cause::Silent || gap.run != run),
            Statement::Opened { cluster } => self.cluster = cluster,
            Statement::Other => {}
        }
    }

    /// The cluster that opened the log last.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Each tenant, with a value that changes whenever its blocks may have.
    pub fn tenants(&self) -> Vec<(String, u64)> {
        let last =
            |days: &BTreeMap<Date, Vec<BlockInfo>>| days.values().filter_map(|day| Some(day.last()?.index)).max();
        self.blocks
            .iter()
            .map(|(tenant, days)| (tenant.clone(), last(days).unwrap_or(0).max(self.last_removal)))
            .collect()
    }

    /// The start of an entry's hash.
    pub fn tag(&self, index: u64) -> Option<u64> {
        self.tags.get(index as usize).copied()
    }

    /// The blocks of one day of a scope among the first `size` entries, in the order of the log.
    pub fn blocks<'a>(&'a self, scope: &'a Scope, day: Date, size: u64) -> impl Iterator<Item = BlockInfo> + 'a {
        let first = if day == *scope.days.start() { scope.from_index } else { 0 };
        let all = self.blocks.get(&scope.tenant).and_then(|days| days.get(&day)).into_iter().flatten().copied();
        all.filter(move |block| {
            (first..size).contains(&block.index) && scope.kind.is_none_or(|kind| kind == block.kind)
        })
    }

    /// The same without the blocks that have expired.
    pub fn unexpired(&self, scope: &Scope, day: Date, size: u64) -> Vec<BlockInfo> {
        let expiries = Kind::ALL.map(|kind| self.expired.get(&Shelf { tenant: scope.tenant.clone(), day, kind }));
        let lasts = |block: &BlockInfo| expiries[block.kind as usize].is_none_or(|expiry| block.index > *expiry);
        self.blocks(scope, day, size).filter(lasts).collect()
    }

    pub fn name(&self, tenant: &str, day: Date, block: BlockInfo) -> BlockName {
        let shelf = Shelf { tenant: tenant.into(), day, kind: block.kind };
        BlockName::tagged(shelf, block.index, self.tags[block.index as usize])
    }

    /// The count of records on each day of a scope.
    pub fn records(&self, scope: &Scope) -> Vec<(Date, u64)> {
        let count = |day| self.blocks(scope, day, u64::MAX).map(|block| u64::from(block.records)).sum();
        self.days(scope).into_iter().map(|day| (day, count(day))).collect()
    }

    /// What a scope lacks for a reason that the log records.
    pub fn omissions(&self, scope: &Scope, size: u64) -> Omissions {
        let mut omissions = Omissions { gaps: self.gaps(scope), ..Omissions::default() };
        for day in self.days(scope) {
            let expiries = Kind::ALL.map(|kind| self.expired.get(&Shelf { tenant: scope.tenant.clone(), day, kind }));
            for block in self.blocks(scope, day, size) {
                if expiries[block.kind as usize].is_some_and(|expiry| block.index < *expiry) {
                    omissions.expired.insert((day, block.kind));
                } else {
                    omissions.erased_records += self.erased(block.index);
                }
            }
        }
        omissions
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
    pub fn erased(&self, block: u64) -> u64 {
        self.erased.get(&block).copied().unwrap_or_default()
    }

    /// The gaps that overlap the days of a scope.
    fn gaps(&self, scope: &Scope) -> Vec<Gap> {
        let day = |time| Offset::UTC.to_datetime(time).date();
        let (first, last) = (*scope.days.start(), *scope.days.end());
        let within = self.gaps.iter().filter(|(gap, until)| day(gap.from) <= last && day(*until) >= first);
        within.map(|(gap, _)| gap.clone()).collect()
    }
}
