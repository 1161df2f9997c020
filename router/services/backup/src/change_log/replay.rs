//! Reads the change log for a restore. The first pass verifies and indexes the segments (the log's files), and the
//! second returns their changes. The log's *head* file holds its latest checkpoint: a time, and a position in each
//! shard's feed of changes.

use std::collections::BTreeMap;

use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::changes::{ChangeKind, EntryChange};
use dnc_core::shard::record::Record;
use dnc_diagnostic::{Diagnostic, reason};
use futures::{Stream, StreamExt, TryStreamExt};

use super::catalog_copy::CatalogOverlay;
use super::coverage::{self, Span};
use super::{ChangeLog, Checkpoint, Head, Segment};
use crate::manifest::{MAX_CLOCK_SKEW_MS, Manifest};
use crate::{Error, Progress};

const MAX_CONCURRENT_READS: usize = 8;

/// How much of the change log a restore applies. Erasures and key revocations always apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget {
    /// Only the full backup.
    Backup,
    /// The changes up to this time, in milliseconds since 1970.
    Until(u64),
    /// The whole change log.
    Latest,
}

/// Identifies an opt-out or an exemption. The registry is `None` for an exemption.
pub(super) type EntryKey = (PhoneNumber, TenantId, Option<RegistryId>, RequestId);

/// The entries whose personal details were erased, as they were after the last erasure.
#[derive(Default)]
pub struct Erasures(BTreeMap<EntryKey, (u64, Record)>);

/// Changes that were written to the log, and cannot be read back.
#[derive(Clone, Debug)]
pub struct LogCorruption {
    /// The first corrupt segment; `None` if segments are missing.
    pub file: Option<String>,
    /// A restore is complete only up to this time, in milliseconds since 1970.
    pub complete_through_ms: u64,
}

/// The result of scanning the change log: the changes to apply on top of a full backup.
pub struct Replay {
    log: ChangeLog,
    target: RestoreTarget,
    /// The segments with changes to apply.
    segments: Vec<String>,
    /// Set if the scan did not reach the head.
    corruption: Option<LogCorruption>,
    /// The changes of the catalog from the backup to the target.
    pub catalog: CatalogOverlay,
    /// Those up to the end of the log.
    pub last_catalog: CatalogOverlay,
    pub erasures: Erasures,
    /// Changes after this time may be missing.
    pub complete_through_ms: u64,
    /// If a shard was recovered since the backup: the time through which the log has the changes of its lost replicas.
    pub recovered_after_ms: Option<u64>,
    /// The number of changes that the cluster had logged, whether or not they are applied.
    pub source_changes: u64,
    /// The time of the last change that is not applied.
    pub last_skipped_ms: Option<u64>,
    /// Warnings about corrupt or missing parts of the log.
    pub warnings: Vec<Diagnostic>,
}

/// What a scan has read so far.
#[derive(Default)]
struct Scan {
    spans: Vec<Span>,
    /// The rank and the latest change time of each segment.
    change_times: Vec<((u64, u64), u64)>,
    /// The segments that cannot be read.
    unreadable: Vec<String>,
    /// A key that one of those segments needs.
    missing_key: Option<String>,
}

/// Returns the checkpoint at which the change log continues `backup`, or `None` for a backup from below feature
/// level 5.
pub fn start_checkpoint(backup: &Manifest) -> Option<Checkpoint> {
    let positions = backup.feed_positions.clone()?;
    Some(Checkpoint { through_ms: backup.started_ms(), catalog_revision: backup.revision, positions })
}

pub fn entry_key(record: &Record) -> Option<EntryKey> {
    match record {
        Record::Suppression { number, registry, suppression: entry, .. } => {
            Some((*number, entry.tenant, Some(*registry), entry.id))
        }
        Record::Exemption { number, exemption: entry, .. } => Some((*number, entry.tenant, None, entry.id)),
        Record::Counts { .. } | Record::Job(_) | Record::Answers { .. } => None,
    }
}

impl RestoreTarget {
    fn includes(self, at_ms: u64) -> bool {
        match self {
            RestoreTarget::Backup => false,
            RestoreTarget::Until(until_ms) => at_ms <= until_ms,
            RestoreTarget::Latest => true,
        }
    }
}

impl Erasures {
    fn add(&mut self, change: &EntryChange) {
        let Some(key) = entry_key(&change.record).filter(|_| change.kind == ChangeKind::Erased) else { return };
        if self.0.get(&key).is_none_or(|(at_ms, _)| *at_ms <= change.at_ms) {
            self.0.insert(key, (change.at_ms, change.record.clone()));
        }
    }

    /// The number of entries that were erased after `ms`.
    pub fn count_after(&self, ms: u64) -> usize {
        self.0.values().filter(|(at_ms, _)| *at_ms > ms).count()
    }

    /// Erases the entry's personal details if the log has an erasure for it. Never changes whether the entry is
    /// removed.
    pub fn apply(&self, record: &mut Record) {
        let Some((_, erased)) = entry_key(record).and_then(|key| self.0.get(&key)) else { return };
        let (removal, erased) = match (record, erased) {
            (
                Record::Suppression { suppression, removal, .. },
                Record::Suppression { suppression: redacted, removal: redacted_removal, .. },
            ) => {
                suppression.details.clone_from(&redacted.details);
                (removal, redacted_removal)
            }
            (
                Record::Exemption { exemption, removal, .. },
                Record::Exemption { exemption: redacted, removal: redacted_removal, .. },
            ) => {
                exemption.details.clone_from(&redacted.details);
                (removal, redacted_removal)
            }
            _ => return,
        };
        if let (Some(removal), Some(erased)) = (removal, erased) {
            *removal = erased.with_undo(erased.undo.merge(&removal.undo));
        }
    }
}

impl Scan {
    /// The spans, followed by that of the head.
    fn spans_with(&self, head: Option<&Head>) -> Vec<Span> {
        let head = head.map(|head| &head.checkpoint);
        let head = head.map(|to| Span { from: to.positions.clone(), to: to.clone(), catalog_since: None });
        self.spans.iter().cloned().chain(head).collect()
    }

    /// Whether a change that is dated well after `ms` precedes a checkpoint that is dated before it. Times then do not
    /// tell which changes were made before `ms`.
    fn was_clock_set_back(&self, spans: &[Span], ms: u64) -> bool {
        // A round that is not complete repeats the previous time, so only the first checkpoint with each time counts.
        let mut ranks: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
        for to in spans.iter().map(|span| &span.to).filter(|to| to.through_ms <= ms) {
            ranks.entry(to.through_ms).and_modify(|rank| *rank = to.rank().min(*rank)).or_insert(to.rank());
        }
        let furthest = ranks.into_values().max();
        self.change_times
            .iter()
            .any(|(rank, at_ms)| Some(*rank) < furthest && *at_ms > ms.saturating_add(MAX_CLOCK_SKEW_MS))
    }
}

impl Replay {
    /// Reads and verifies every segment that follows `backup`. A corrupt segment is skipped, and `complete_through_ms`
    /// stops before it. Fails if a segment that `target` needs is encrypted with a missing key.
    pub async fn scan(
        log: ChangeLog,
        backup: &Manifest,
        target: RestoreTarget,
        progress: &Progress,
    ) -> Result<Self, Error> {
        // Read the head first, so that the listing includes every segment that the head depends on.
        let head = log.head().await?;
        let (later, earlier) = log.segments_around(backup.started_ms()).await?;
        progress.start_step("verifying", &log.directory);
        let mut replay = Self {
            log,
            target,
            segments: Vec::new(),
            corruption: None,
            catalog: CatalogOverlay::default(),
            last_catalog: CatalogOverlay::default(),
            erasures: Erasures::default(),
            complete_through_ms: u64::MAX,
            recovered_after_ms: None,
            source_changes: 0,
            last_skipped_ms: None,
            warnings: Vec::new(),
        };
        let mut scan = Scan::default();
        replay.read_segments(later, backup, &mut scan, progress).await?;
        // Segments with earlier names are needed too if the clock was set back. Only positions can rule that out.
        let is_whole = start_checkpoint(backup)
            .zip(head.as_ref())
            .is_some_and(|(start, head)| coverage::follow(&start, &scan.spans).reaches(&head.checkpoint));
        if !is_whole {
            replay.read_segments(earlier, backup, &mut scan, progress).await?;
        }
        replay.conclude(scan, backup, head.as_ref())?;
        Ok(replay)
    }

    async fn read_segments(
        &mut self,
        names: Vec<String>,
        backup: &Manifest,
        scan: &mut Scan,
        progress: &Progress,
    ) -> Result<(), Error> {
        let log = &self.log.clone();
        let read = |name: String| async move { (name.clone(), log.read_segment(name).await) };
        let mut segments = futures::stream::iter(names).map(read).buffered(MAX_CONCURRENT_READS);
        while let Some((name, segment)) = segments.next().await {
            match segment {
                Ok(segment) => {
                    progress.add_entries_and_bytes(segment.changes.len() as u64, 0);
                    let latest_ms = segment.changes.iter().map(|change| change.at_ms).max();
                    scan.change_times.extend(latest_ms.map(|ms| (segment.to.rank(), ms)));
                    scan.spans.push(self.index_segment(name, segment, backup));
                }
                Err(Error::Corrupt { .. }) => scan.unreadable.push(name),
                Err(Error::MissingKey(key)) => {
                    scan.unreadable.push(name);
                    scan.missing_key = Some(key);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Computes how complete the restore is, and the warnings about that.
    fn conclude(&mut self, scan: Scan, backup: &Manifest, head: Option<&Head>) -> Result<(), Error> {
        let (spans, start) = (scan.spans_with(head), start_checkpoint(backup));
        let coverage = start.as_ref().map(|start| coverage::follow(start, &spans));
        let reaches = |checkpoint: &Checkpoint| coverage.as_ref().is_some_and(|coverage| coverage.reaches(checkpoint));
        let reached_ms = coverage.as_ref().map_or(backup.started_ms(), |coverage| coverage.through_ms);
        let reaches_head = head.is_some_and(|head| reaches(&head.checkpoint));
        // A segment can have changes that are a little later than its checkpoint.
        let reached_rank = spans.iter().map(|span| &span.to).filter(|to| reaches(to)).map(Checkpoint::rank).max();
        let readable = scan.change_times.iter().filter(|(rank, _)| Some(*rank) <= reached_rank);
        let readable_ms = readable.map(|(_, at_ms)| *at_ms).fold(reached_ms.max(backup.completed_ms()), u64::max);
        let needs_more = match self.target {
            RestoreTarget::Backup => false,
            RestoreTarget::Until(until_ms) => readable_ms < until_ms,
            RestoreTarget::Latest => true,
        };
        if let Some(key) = scan.missing_key.clone().filter(|_| needs_more && !reaches_head) {
            return Err(Error::MissingLogKey { key, readable_through: dnc_clock::format_rfc3339(readable_ms) });
        }
        // A known gap is not corruption. The writer has already requested a full backup for it.
        if !reaches_head && start.is_some() && head.is_some_and(|head| head.gap.is_none()) {
            self.corruption =
                Some(LogCorruption { file: scan.unreadable.first().cloned(), complete_through_ms: reached_ms });
        }
        if let Some(first) = scan.unreadable.first().filter(|_| !reaches_head) {
            let count = scan.unreadable.len();
            self.warnings.push(reason!("change_log_corrupt", count, file = first).warning(format!(
                "{count} of the change log's files cannot be read, starting with {first}; their changes and erasures are missing"
            )));
        } else if self.target != RestoreTarget::Backup && spans.iter().any(|span| !reaches(&span.to)) {
            self.warnings.push(
                // Reference: The change log has a gap, so some changes after the backup cannot be restored.
                reason!("change_log_gap")
                    .warning("the change log has a gap; the changes after it were restored, but some are missing"),
            );
        } else if self.target != RestoreTarget::Backup && spans.is_empty() {
            self.warnings.push(
                // Reference: The location has no change log for the cluster, so only the backup itself was restored.
                reason!("change_log_missing")
                    .warning("the location has no change log for this cluster, so only the backup was restored"),
            );
        }
        let target_ms = match self.target {
            _ if self.last_skipped_ms.is_none() => u64::MAX,
            RestoreTarget::Until(until_ms) if scan.was_clock_set_back(&spans, until_ms) => {
                // Reference: The old cluster's clock was set back, so some changes from before the requested time were
                // not restored.
                self.warnings.push(reason!("clock_set_back").warning(
                    "the cluster's clock was set back, so some changes from before the requested time are dated after \
                     it, and were NOT restored",
                ));
                0
            }
            RestoreTarget::Until(until_ms) => until_ms,
            RestoreTarget::Backup | RestoreTarget::Latest => 0,
        };
        self.complete_through_ms = self.complete_through_ms.min(target_ms).max(backup.started_ms()).min(reached_ms);
        let checkpoints = || spans.iter().map(|span| &span.to);
        let is_recovered = |to: &&Checkpoint| start.as_ref().is_some_and(|start| to.rank().0 > start.rank().0);
        self.recovered_after_ms = checkpoints().filter(is_recovered).map(|to| to.through_ms).min();
        self.source_changes =
            checkpoints().chain(&start).max_by_key(|to| to.rank()).map_or(0, Checkpoint::change_count);
        Ok(())
    }

    fn index_segment(&mut self, name: String, segment: Segment, backup: &Manifest) -> Span {
        let Segment { from, to, catalog, partial_catalog, changes } = segment;
        let catalog = catalog.or(partial_catalog);
        let span = Span { from, catalog_since: catalog.as_ref().map(|copy| copy.since.unwrap_or(0)), to };
        let revision = span.to.catalog_revision;
        if let Some(copy) = catalog.filter(|_| revision > backup.revision) {
            if self.target != RestoreTarget::Latest {
                self.last_catalog.add(revision, copy.clone());
            }
            let (earliest_ms, latest_ms) = copy.changed_between_ms;
            if !self.target.includes(latest_ms) {
                self.last_skipped_ms = self.last_skipped_ms.max(Some(latest_ms));
                self.complete_through_ms = self.complete_through_ms.min(earliest_ms);
            } else {
                self.catalog.add(revision, copy);
            }
        }
        let is_new = |start: &Vec<_>| span.to.positions.iter().zip(start).any(|(to, start)| to > start);
        if backup.feed_positions.as_ref().is_none_or(is_new) {
            changes.iter().for_each(|change| self.erasures.add(change));
            let times = || changes.iter().map(|change| change.at_ms);
            self.last_skipped_ms =
                self.last_skipped_ms.max(times().filter(|at_ms| !self.target.includes(*at_ms)).max());
            if times().any(|at_ms| self.target.includes(at_ms)) {
                self.segments.push(name);
            }
        }
        span
    }

    /// Returns the corruption, if any, that would keep a restore from `backup` from reaching the head.
    pub async fn find_corruption(
        log: ChangeLog,
        backup: &Manifest,
        progress: &Progress,
    ) -> Result<Option<LogCorruption>, Error> {
        Ok(Self::scan(log, backup, RestoreTarget::Latest, progress).await?.corruption)
    }

    /// Streams the entries to restore, one batch per segment.
    pub fn records(&self) -> impl Stream<Item = Result<Vec<Record>, Error>> + '_ {
        let segments = futures::stream::iter(self.segments.clone()).map(|name| self.log.read_segment(name));
        segments.buffered(MAX_CONCURRENT_READS).map_ok(|segment| {
            let is_wanted =
                |change: &EntryChange| change.kind != ChangeKind::Erased && self.target.includes(change.at_ms);
            segment.changes.into_iter().filter(is_wanted).map(|change| change.record).collect()
        })
    }
}
