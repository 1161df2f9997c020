//! Goes through the blocks of one tenant, day by day and in the order of the log, and reads some ahead.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;

use dnc_proof::block::Block;
use dnc_proof::entry::Kind;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use jiff::civil::Date;

use super::name::BlockName;
use super::{Log, Omissions};
use crate::Error;
use crate::archiver::Archiver;

/// Blocks that are being read at a time.
const AHEAD: usize = 8;

/// Which blocks.
#[derive(Clone, Debug)]
pub struct Scope {
    /// The tenant's name, or that of the cluster's folder.
    pub tenant: String,
    /// Their days.
    pub days: RangeInclusive<Date>,
    /// Their kind; all if there is none.
    pub kind: Option<Kind>,
    /// Only those with this number are opened.
    pub number: Option<u64>,
    /// On the first day, only those from this index on.
    pub from_index: u64,
}

/// A block: opened, unless it lacks the number that is looked for.
pub type Read = (BlockName, Option<Block>);

/// A block and the result of opening it.
type Attempt = (BlockName, Result<Option<Block>, Error>);

/// The blocks that the log has in a scope.
pub struct Walk {
    archiver: Arc<Archiver>,
    log: Arc<Log>,
    scope: Scope,
    omissions: Omissions,
    /// The blocks that the index shows to lack the number, ascending.
    skipped: Vec<u64>,
    days: VecDeque<Date>,
    listed: VecDeque<(BlockName, u32)>,
    reading: FuturesOrdered<BoxFuture<'static, Attempt>>,
}

// === impl Scope ===

impl Scope {
    /// All blocks of some days.
    pub fn days(tenant: &str, days: RangeInclusive<Date>, kind: Option<Kind>) -> Scope {
        Scope { tenant: tenant.into(), days, kind, number: None, from_index: 0 }
    }
}

// === impl Walk ===

impl Walk {
    /// Starts at the first block that the log has in the scope.
    pub async fn new(archiver: &Arc<Archiver>, log: &Arc<Log>, scope: Scope) -> Result<Walk, Error> {
        let (days, omissions) = {
            let inventory = archiver.inventory(log).await?;
            (inventory.days(&scope).into(), inventory.omissions(&scope, log.size()))
        };
        let skipped = match scope.number {
            Some(number) => archiver.blocks_without(log, &scope, number).await?,
            None => Vec::new(),
        };
        let (archiver, log) = (Arc::clone(archiver), Arc::clone(log));
        Ok(Walk {
            archiver,
            log,
            days,
            omissions,
            scope,
            skipped,
            listed: VecDeque::new(),
            reading: FuturesOrdered::new(),
        })
    }

    /// The next block. A block or key that is missing is an error, unless the log says that it has expired.
    pub async fn next(&mut self) -> Result<Option<Read>, Error> {
        loop {
            self.read_ahead().await?;
            match self.reading.next().await {
                None => return Ok(None),
                Some((name, Ok(block))) => return Ok(Some((name, block))),
                Some((name, Err(why @ Error::Damaged { .. }))) => self.omit(&name, why).await?,
                Some((_, Err(why))) => return Err(why),
            }
        }
    }

    /// What the walk could not return. Only blocks that expire during the walk are added later.
    pub fn omissions(&self) -> &Omissions {
        &self.omissions
    }

    /// Fails if a block of the scope has lost its key. Opens no block.
    pub async fn require_keys(mut self) -> Result<(), Error> {
        while let Some(day) = self.days.pop_front() {
            self.list(day).await?;
            self.listed.clear();
        }
        Ok(())
    }

    async fn read_ahead(&mut self) -> Result<(), Error> {
        while self.reading.len() < AHEAD {
            if let Some((name, generation)) = self.listed.pop_front() {
                let (archiver, number) = (Arc::clone(&self.archiver), self.scope.number);
                self.reading.push_back(Box::pin(async move {
                    let block = archiver.archive.open(&name, generation, number).await;
                    (name, block)
                }));
            } else if let Some(day) = self.days.pop_front() {
                self.list(day).await?;
            } else {
                break;
            }
        }
        Ok(())
    }

    /// Queues the blocks that the log has for a day. An expired block is still read until it is deleted.
    async fn list(&mut self, day: Date) -> Result<(), Error> {
        let (inventory, Scope { tenant, .. }) = (self.archiver.inventory(&self.log).await?, &self.scope);
        let blocks = inventory.blocks(&self.scope, day, self.log.size());
        let blocks = blocks.filter(|block| self.skipped.binary_search(&block.index).is_err());
        let names: Vec<BlockName> = blocks.map(|block| inventory.name(tenant, day, block)).collect();
        drop(inventory);
        if names.is_empty() {
            return Ok(());
        }
        let keys = self.archiver.archive.keys.of_day(tenant, day).await?;
        for name in names {
            match keys.get(&name).and_then(|generations| generations.last()) {
                Some(generation) => self.listed.push_back((name, *generation)),
                None => self.omit(&name, Error::damaged(name.path(), "its key is missing")).await?,
            }
        }
        Ok(())
    }

    /// Notes an unreadable block as expired, or fails with `why`.
    async fn omit(&mut self, name: &BlockName, why: Error) -> Result<(), Error> {
        if !self.archiver.has_expired(&self.log, name).await? {
            return Err(why);
        }
        self.omissions.expired.insert((name.shelf.day, name.shelf.kind));
        Ok(())
    }
}
