//! One round: from what waits to a signed checkpoint.
//!
//! Blocks and their keys are written, then the head is replaced, which decides; then tiles and checkpoint are written, and only then are
//! the journals trimmed. A router can die between any two of these, and no record is lost or is in the log twice.

use std::sync::Arc;

use dnc_clock::now_ms;
use dnc_core::catalog::Change;
use dnc_core::command::ShardCommand;
use dnc_core::ids::ShardId;
use dnc_planted::Bug;
use dnc_proof::block::{self, Sealed};
use dnc_proof::entry::{BlockEntry, Entry, Shelf, Statement};
use dnc_proof::merkle;
use dnc_proof::records::Records;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::Instant;

use super::Archiver;
use super::gather::{self, Gathered};
use super::head::{ASK, Head};
use super::open::Opened;
use crate::archive::Log;
use crate::archive::name::BlockName;
use crate::words::moment;
use crate::{Error, telemetry};

/// Blocks that are sealed and written at a time.
const AT_ONCE: usize = 4;

/// What came of a round.
pub struct Round {
    /// The log by then.
    pub log: Arc<Log>,
    /// Records that it has added.
    pub records: usize,
    /// Whether another one would find more.
    pub more: bool,
    /// Whether all that waited when it began is in the log.
    pub is_drained: bool,
}

// === impl Archiver ===

impl Archiver {
    /// Adds what waits to the log, and these statements.
    pub(super) async fn round(&self, mut said: Vec<Statement>) -> Result<Round, Error> {
        let _turn = self.turn.lock().await;
        let opened = self.open().await?;
        let before = Head::read(&self.cluster).await?;
        let mut log = self.complete(&before, &opened).await?;
        let mut head = before.clone();
        if head.since != opened.since {
            let gap = self.gap_before(&head, &log, &opened).await?;
            said.splice(..0, [Statement::Opened { cluster: opened.cluster.clone() }].into_iter().chain(gap));
            if log.checkpoint().tree() != head.tree {
                // What was taken last may be in no archive: twice is better than not at all.
                (head.taken, head.revision) = Default::default();
                head.runs = head.runs_before.clone();
            }
        }
        let now = now_ms();
        let journals = gather::read(&self.cluster, self.cluster.known().catalog.shard_map.shards()).await;
        self.priority.set_backlog(journals.have_backlog(self.room));
        let known = self.cluster.known();
        let gathering = self.priority.compute(move || {
            gather::gather(&mut head, journals, &known.catalog, said, now).map(|gathered| (head, gathered))
        });
        let (mut head, Gathered { blocks, said, to_trim, more, is_drained }) = gathering.await??;
        let records = blocks.iter().map(|(_, records)| records.len()).sum();
        if dnc_planted::is(Bug::TrimBeforeArchive) {
            self.forget(&to_trim, &head).await;
        }
        if head != before || !said.is_empty() {
            (head.key, head.since) = (opened.key.public().to_string(), opened.since);
            (head.by, head.at_ms, head.runs_before) = (self.id, now, before.runs);
            head.drained_ms = if is_drained { now } else { head.drained_ms };
            log = self.append(&mut head, log, &opened, blocks, &said).await?;
            let gaps = said.iter().filter_map(|said| if let Statement::Gap(gap) = said { Some(gap) } else { None });
            telemetry::gaps(gaps.inspect(|gap| tracing::warn!("gap in the audit log: {gap}")).count() as u64);
        }
        telemetry::archived(if is_drained { now } else { head.drained_ms });
        self.forget(&to_trim, &head).await;
        Ok(Round { log: Arc::new(log), records, more, is_drained })
    }

    async fn append(
        &self,
        head: &mut Head,
        log: Log,
        opened: &Opened,
        blocks: Vec<(Shelf, Records)>,
        said: &[Statement],
    ) -> Result<Log, Error> {
        let at = moment(head.at_ms);
        // Statements come first: that a day has expired must not be taken to cover a block of this round.
        let mut entries: Vec<String> = said.iter().map(|says| Entry { at, says: says.clone() }.encode()).collect();
        let indexes = log.size() + entries.len() as u64..;
        let written = indexes.zip(blocks).map(|(index, (shelf, records))| self.write(index, at, shelf, records));
        let written: Vec<_> = stream::iter(written.collect::<Vec<_>>()).buffered(AT_ONCE).try_collect().await?;
        let (names, of_blocks): (Vec<_>, Vec<_>) = written.into_iter().unzip();
        entries.extend(of_blocks);
        let mut edge = log.edge().clone();
        entries.iter().for_each(|entry| drop(edge.push(entry.as_bytes())));
        (head.before, head.tree, head.entries) = (log.checkpoint().tree(), edge.tree(), entries);
        match head.write(&self.cluster).await {
            Ok(()) if head.entries.is_empty() => Ok(log),
            Ok(()) => {
                let log = Log::publish(&self.archive.place, log.edge().clone(), &head.entries, &opened.key).await?;
                match Head::read(&self.cluster).await {
                    // Another router has gone on while this one wrote, and its checkpoint may be overwritten.
                    Ok(now) if now.tree != head.tree => self.complete(&now, opened).await,
                    _ => Ok(log),
                }
            }
            Err(Error::Overtaken) => self.withdraw(names, opened).await.and(Err(Error::Overtaken)),
            Err(why) => Err(why),
        }
    }

    /// Seals a block, and writes it and its key. Its name and its entry.
    async fn write(
        &self,
        index: u64,
        at: jiff::Timestamp,
        shelf: Shelf,
        records: Records,
    ) -> Result<(BlockName, String), Error> {
        let sealing = self.priority.compute(move || {
            let sealed = block::seal(&records, rand::random());
            (merkle::sha256(&sealed.file), sealed)
        });
        let (sha256, Sealed { file, key, tree }) = sealing.await?;
        let block = BlockEntry { shelf: shelf.clone(), records: tree.size, root: tree.root, sha256 };
        let entry = Entry { at, says: Statement::Block(block) }.encode();
        let name = BlockName::new(shelf, index, &merkle::leaf(entry.as_bytes()));
        self.archive.place.write(&name.path(), file).await?;
        self.archive.keys.create_key(&name, 0, &key).await?;
        Ok((name, entry))
    }

    /// Deletes the blocks of a round that came second. The log is asked, for an attempt whose answer was lost may have come first.
    async fn withdraw(&self, names: Vec<BlockName>, opened: &Opened) -> Result<(), Error> {
        let log = self.complete(&Head::read(&self.cluster).await?, opened).await?;
        for name in names {
            if !log.has(&name).await? {
                self.archive.delete(&name, &[0]).await?;
            }
        }
        Ok(())
    }

    /// Has the shards and the catalog forget what is in the archive. What fails is found again in the next round.
    async fn forget(&self, journals: &[ShardId], head: &Head) {
        let trim_of = |shard: &ShardId| Some((*shard, ShardCommand::Trim { through: *head.taken.get(shard)? }));
        let (trims, through): (Vec<_>, _) = (journals.iter().filter_map(trim_of).collect(), head.revision);
        let trim =
            |(shard, command)| async move { _ = self.cluster.write(shard, &command, Instant::now() + ASK).await };
        stream::iter(trims).for_each_concurrent(AT_ONCE * 4, trim).await;
        if self.cluster.known().catalog.audit.waiting.keys().next().is_some_and(|oldest| *oldest <= through) {
            let _ = self.cluster.propose(&Change::Archived { through }, ASK).await;
        }
    }
}
