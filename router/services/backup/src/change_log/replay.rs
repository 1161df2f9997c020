//! Reads the change log for a restore. The first pass verifies and indexes the segments (the log's files), and the
//! second returns their changes. The log's *head* file holds its latest checkpoint: a time, and a position in each
//! shard's feed of changes.

use std::collections::BTreeMap;

use dnc_core::changes::{ChangeKind, EntryChange};
use dnc_core::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::record::Record;
use dnc_diagnostic::{Diagnostic, reason};
use futures::{Stream, StreamExt, TryStreamExt};

use super::coverage::{Span, complete_through};
use super::{ChangeLog, Checkpoint, Segment};
use crate::catalog::{ApiKeyBackup, CatalogBackup};
use crate::manifest::Manifest;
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
type EntryKey = (PhoneNumber, TenantId, Option<RegistryId>, RequestId);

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
    first_corrupt: Option<String>,
    /// The catalog and its revision, if it has changed since the backup.
    pub catalog: Option<(u64, CatalogBackup)>,
    /// The API keys at the end of the log and their revision, if the catalog has changed since the backup.
    pub last_keys: Option<(u64, ApiKeyBackup)>,
    pub erasures: Erasures,
    /// Changes after this time may be missing.
    pub complete_through_ms: u64,
    /// The time of the last change that is not applied.
    pub last_skipped_ms: Option<u64>,
    /// Warnings about corrupt or missing parts of the log.
    pub warnings: Vec<Diagnostic>,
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
        Record::Counts { .. } => None,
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
        if removal.is_some() && erased.is_some() {
            removal.clone_from(erased);
        }
    }
}

impl Replay {
    /// Reads and verifies every segment since `backup`. A corrupt segment is skipped, and `complete_through_ms` stops
    /// before it.
    pub async fn scan(
        log: ChangeLog,
        backup: &Manifest,
        target: RestoreTarget,
        progress: &Progress,
    ) -> Result<Self, Error> {
        // Read the head first, so that the listing includes every segment that the head depends on.
        let head = log.head().await?;
        let names = log.segments_since(backup.started_ms()).await?;
        let (segments, catalog, last_keys, erasures, last_skipped_ms, warnings) = Default::default();
        let complete_through_ms = u64::MAX;
        let mut replay = Self {
            log: log.clone(),
            target,
            segments,
            first_corrupt: None,
            catalog,
            last_keys,
            erasures,
            complete_through_ms,
            last_skipped_ms,
            warnings,
        };
        let (start, mut spans, mut corrupt) = (start_checkpoint(backup), Vec::new(), Vec::new());
        progress.start_step("verifying", &log.directory);
        let log = &log;
        let read = |name: String| async move { (name.clone(), log.read_segment(name).await) };
        let mut segments = futures::stream::iter(names).map(read).buffered(MAX_CONCURRENT_READS);
        while let Some((name, segment)) = segments.next().await {
            match segment {
                Ok(segment) => {
                    progress.add_entries_and_bytes(segment.changes.len() as u64, 0);
                    spans.push(replay.index_segment(name, segment, backup));
                }
                Err(Error::Corrupt { .. }) => corrupt.push(name),
                Err(Error::MissingKey(_)) if target == RestoreTarget::Backup => corrupt.push(name),
                Err(error) => return Err(error),
            }
        }
        spans.extend(head.map(|head| Span {
            from: head.checkpoint.positions.clone(),
            to: head.checkpoint,
            has_catalog: false,
        }));
        let reached_ms = start.map_or(backup.started_ms(), |start| complete_through(&start, &spans));
        replay.first_corrupt = corrupt.first().cloned();
        if let Some(first) = corrupt.first() {
            replay.warnings.push(reason!("change_log_corrupt", count = corrupt.len(), file = first).message(format!(
                "{} of the change log's files cannot be read, starting with {first}; their changes and erasures are missing",
                corrupt.len()
            )));
        } else if target != RestoreTarget::Backup && spans.iter().any(|span| span.to.through_ms > reached_ms) {
            replay.warnings.push(
                reason!("change_log_gap")
                    .message("the change log has a gap; the changes after it were restored, but some are missing"),
            );
        } else if target != RestoreTarget::Backup && spans.is_empty() {
            replay.warnings.push(
                reason!("change_log_missing")
                    .message("the location has no change log for this cluster, so only the backup was restored"),
            );
        }
        let target_ms = match target {
            _ if replay.last_skipped_ms.is_none() => u64::MAX,
            RestoreTarget::Until(until_ms) => until_ms,
            RestoreTarget::Backup | RestoreTarget::Latest => 0,
        };
        replay.complete_through_ms = replay.complete_through_ms.min(reached_ms).min(target_ms).max(backup.started_ms());
        Ok(replay)
    }

    fn index_segment(&mut self, name: String, segment: Segment, backup: &Manifest) -> Span {
        let Segment { from, to, catalog, changes } = segment;
        let span = Span { from, has_catalog: catalog.is_some(), to };
        let revision = span.to.catalog_revision;
        if let Some(copy) = catalog.filter(|_| revision > backup.revision) {
            if self.last_keys.as_ref().is_none_or(|(current, _)| *current < revision) {
                self.last_keys = copy.data.keys.clone().map(|keys| (revision, keys));
            }
            let (earliest_ms, latest_ms) = copy.changed_between_ms;
            if !self.target.includes(latest_ms) {
                self.last_skipped_ms = self.last_skipped_ms.max(Some(latest_ms));
                self.complete_through_ms = self.complete_through_ms.min(earliest_ms);
            } else if self.catalog.as_ref().is_none_or(|(current, _)| *current < revision) {
                self.catalog = Some((revision, copy.data));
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

    /// Fails if a corrupt segment would lose changes made after `backup`. A missing segment is not reported, and
    /// nothing is checked if the encryption key is missing.
    pub async fn verify(log: ChangeLog, backup: &Manifest, progress: &Progress) -> Result<(), Error> {
        match Self::find_corruption(log, backup, progress).await {
            Ok(Some(LogCorruption { file: Some(file), complete_through_ms })) => {
                Err(Error::ChangeLogCorrupt { file, complete_through: dnc_clock::format_rfc3339(complete_through_ms) })
            }
            Ok(_) | Err(Error::MissingKey(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the corruption, if any, that would keep a restore from `backup` from reaching the head's recovery point.
    pub async fn find_corruption(
        log: ChangeLog,
        backup: &Manifest,
        progress: &Progress,
    ) -> Result<Option<LogCorruption>, Error> {
        let Some(head) = log.head().await? else { return Ok(None) };
        let Self { first_corrupt: file, complete_through_ms, .. } =
            Self::scan(log, backup, RestoreTarget::Latest, progress).await?;
        Ok((complete_through_ms < head.recovery_point_ms()).then_some(LogCorruption { file, complete_through_ms }))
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
