//! Scans a tenant's blocks (encrypted files of audit records) by day and then in log order, with read-ahead.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;

use dnc_proof::block::{Block, BlockKey, BlockNumbers, OpenBlockError};
use dnc_proof::entry::RecordKind;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use jiff::civil::Date;

use super::name::BlockName;
use super::{Log, Omissions};
use crate::Error;
use crate::archiver::Archiver;

const READ_AHEAD_BLOCKS: usize = 8;
/// Calls that share no context make a block many times larger, so fewer of those are read ahead.
const READ_AHEAD_TEXT_BYTES: usize = 16 << 20;
const MIN_READ_AHEAD_BLOCKS: usize = 2;

/// Selects the blocks to scan.
#[derive(Clone, Debug)]
pub struct ScanScope {
    /// The tenant's name, or the name of the cluster's directory.
    pub tenant: String,
    /// The days to scan, in UTC.
    pub days: RangeInclusive<Date>,
    /// The kind of records, or `None` for all kinds.
    pub kind: Option<RecordKind>,
    /// If set, only blocks that contain this phone number are opened.
    pub number: Option<u64>,
    /// On the first day, blocks with a lower log index are skipped.
    pub from_index: u64,
}

/// The part of each block that a scan decodes.
pub trait BlockContents: Sized + Send + 'static {
    fn open(key: BlockKey, file: Vec<u8>, number: Option<u64>) -> Result<Self, OpenBlockError>;

    /// The size of the decoded contexts and outcomes.
    fn text_bytes(&self) -> usize;
}

/// `None` if the block does not contain the scope's phone number.
impl BlockContents for Option<Block> {
    fn open(key: BlockKey, file: Vec<u8>, number: Option<u64>) -> Result<Self, OpenBlockError> {
        key.open(file, number)
    }

    fn text_bytes(&self) -> usize {
        let texts = self.iter().flat_map(|block| block.records().contexts().iter().chain(block.records().outcomes()));
        texts.map(String::len).sum()
    }
}

impl BlockContents for BlockNumbers {
    fn open(key: BlockKey, file: Vec<u8>, _number: Option<u64>) -> Result<Self, OpenBlockError> {
        key.open_numbers(file)
    }

    fn text_bytes(&self) -> usize {
        0
    }
}

/// An async iterator over the log's blocks in a [`ScanScope`].
pub struct BlockScan<T = Option<Block>> {
    archiver: Arc<Archiver>,
    log: Arc<Log>,
    scope: ScanScope,
    omissions: Omissions,
    /// The sorted log indexes of the blocks that, according to the phone number index, do not contain the number.
    skipped: Vec<u64>,
    days: VecDeque<Date>,
    queued: VecDeque<(BlockName, u32)>,
    /// The current limit on `in_flight`.
    window: usize,
    in_flight: FuturesOrdered<BoxFuture<'static, (BlockName, Result<T, Error>)>>,
}

// === impl ScanScope ===

impl ScanScope {
    /// Selects all of a tenant's blocks in a range of days, optionally of one kind.
    pub fn new(tenant: &str, days: RangeInclusive<Date>, kind: Option<RecordKind>) -> ScanScope {
        ScanScope { tenant: tenant.into(), days, kind, number: None, from_index: 0 }
    }
}

// === impl BlockScan ===

impl<T: BlockContents> BlockScan<T> {
    /// Starts at the first block that the log has in the scope.
    pub async fn new(archiver: &Arc<Archiver>, log: &Arc<Log>, scope: ScanScope) -> Result<Self, Error> {
        let (days, omissions) = {
            let inventory = archiver.inventory(log).await?;
            (inventory.days(&scope).into(), inventory.omissions(&scope, log.size()))
        };
        let skipped = match scope.number {
            Some(number) => archiver.blocks_without(log, &scope, number).await?,
            None => Vec::new(),
        };
        let (archiver, log) = (Arc::clone(archiver), Arc::clone(log));
        Ok(BlockScan {
            archiver,
            log,
            days,
            omissions,
            scope,
            skipped,
            queued: VecDeque::new(),
            window: MIN_READ_AHEAD_BLOCKS,
            in_flight: FuturesOrdered::new(),
        })
    }

    /// Returns the next block, or `None` at the end. A missing block or key is an error, unless the log records its
    /// expiry.
    pub async fn next(&mut self) -> Result<Option<(BlockName, T)>, Error> {
        loop {
            self.read_ahead().await?;
            match self.in_flight.next().await {
                None => return Ok(None),
                Some((name, Ok(block))) => {
                    let fitting = READ_AHEAD_TEXT_BYTES / block.text_bytes().max(1);
                    self.window = fitting.min(self.window + 1).clamp(MIN_READ_AHEAD_BLOCKS, READ_AHEAD_BLOCKS);
                    return Ok(Some((name, block)));
                }
                Some((name, Err(error @ Error::Corrupt { .. }))) => self.omit_if_expired(&name, error).await?,
                Some((_, Err(error))) => return Err(error),
            }
        }
    }

    /// The records that the scan cannot return. Complete from the start, except for blocks that expire during the scan.
    pub fn omissions(&self) -> &Omissions {
        &self.omissions
    }

    /// Fails if a block of the scope has lost its key. Opens no block.
    pub async fn require_keys(mut self) -> Result<(), Error> {
        while let Some(day) = self.days.pop_front() {
            self.queue_day(day).await?;
            self.queued.clear();
        }
        Ok(())
    }

    async fn read_ahead(&mut self) -> Result<(), Error> {
        while self.in_flight.len() < self.window {
            if let Some((name, generation)) = self.queued.pop_front() {
                let (archiver, number) = (Arc::clone(&self.archiver), self.scope.number);
                self.in_flight.push_back(Box::pin(async move {
                    let block = archiver
                        .archive
                        .read_block(&name, generation, move |key, file| T::open(key, file, number))
                        .await;
                    (name, block)
                }));
            } else if let Some(day) = self.days.pop_front() {
                self.queue_day(day).await?;
            } else {
                break;
            }
        }
        Ok(())
    }

    /// Queues the blocks that the log has for a day. An expired block is still read until it is deleted.
    async fn queue_day(&mut self, day: Date) -> Result<(), Error> {
        let (inventory, ScanScope { tenant, .. }) = (self.archiver.inventory(&self.log).await?, &self.scope);
        let blocks = inventory.blocks(&self.scope, day, self.log.size());
        let blocks = blocks.filter(|block| self.skipped.binary_search(&block.index).is_err());
        let names: Vec<BlockName> = blocks.map(|block| inventory.block_name(tenant, day, block)).collect();
        drop(inventory);
        if names.is_empty() {
            return Ok(());
        }
        let keys = self.archiver.archive.keys.list_day(tenant, day).await?;
        for name in names {
            match keys.get(&name).and_then(|generations| generations.last()) {
                Some(generation) => self.queued.push_back((name, *generation)),
                None => self.omit_if_expired(&name, Error::corrupt(name.path(), "its key is missing")).await?,
            }
        }
        Ok(())
    }

    /// Records an unreadable block as an omission if it has expired, and otherwise fails with `error`.
    async fn omit_if_expired(&mut self, name: &BlockName, error: Error) -> Result<(), Error> {
        if !self.archiver.has_expired(&self.log, name).await? {
            return Err(error);
        }
        self.omissions.expired.insert((name.partition.day, name.partition.kind));
        Ok(())
    }
}
