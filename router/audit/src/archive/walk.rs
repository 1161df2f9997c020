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
use super::{Archive, Log, Retention};
use crate::Error;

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

/// The blocks of a scope.
pub struct Walk {
    archive: Archive,
    log: Arc<Log>,
    scope: Scope,
    retention: Retention,
    days: VecDeque<Date>,
    listed: VecDeque<(BlockName, u32)>,
    reading: FuturesOrdered<BoxFuture<'static, Result<Read, Error>>>,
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
    /// Begins. `retention` says which blocks may lack their keys.
    pub async fn new(archive: &Archive, log: &Arc<Log>, scope: Scope, retention: Retention) -> Result<Walk, Error> {
        let days = archive.days(&scope.tenant).await?.into_iter().filter(|day| scope.days.contains(day)).collect();
        let (archive, log) = (archive.clone(), Arc::clone(log));
        Ok(Walk { archive, log, scope, retention, days, listed: VecDeque::new(), reading: FuturesOrdered::new() })
    }

    /// The next block.
    pub async fn next(&mut self) -> Result<Option<Read>, Error> {
        while self.reading.len() < AHEAD {
            if let Some((name, generation)) = self.listed.pop_front() {
                let (archive, number) = (self.archive.clone(), self.scope.number);
                self.reading.push_back(Box::pin(async move {
                    let block = archive.open(&name, generation, number).await?;
                    Ok((name, block))
                }));
            } else if let Some(day) = self.days.pop_front() {
                self.list(day).await?;
            } else {
                break;
            }
        }
        self.reading.next().await.transpose()
    }

    /// A block without its key, or a key without its block, must not be passed over: what is found would be taken for all there is.
    async fn list(&mut self, day: Date) -> Result<(), Error> {
        let Scope { tenant, days, kind, from_index, .. } = &self.scope;
        let first = if day == *days.start() { *from_index } else { 0 };
        for (name, generations) in self.archive.blocks(tenant, day).await? {
            let is_wanted = name.index >= first && kind.is_none_or(|kind| kind == name.shelf.kind);
            if !is_wanted || !self.log.has(&name).await? {
                continue;
            }
            match generations.last() {
                Some(generation) => self.listed.push_back((name, *generation)),
                None if self.retention.is_over(&name.shelf) => {}
                None => return Err(Error::damaged(name.path(), "its key is missing")),
            }
        }
        Ok(())
    }
}
