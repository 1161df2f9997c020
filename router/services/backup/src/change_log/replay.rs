//! Reads the change log for a restore: once to verify it and to learn what it has, and once more for its changes.

use std::collections::BTreeMap;

use dnc_core::changes::{ChangeKind, EntryChange};
use dnc_core::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::record::Record;
use dnc_diagnostic::{Diagnostic, reason};
use futures::{Stream, StreamExt, TryStreamExt};

use super::coverage::{Span, complete_through};
use super::{ChangeLog, Checkpoint, Segment};
use crate::catalog::{Kept, KeptKeys};
use crate::manifest::Manifest;
use crate::{Error, Progress};

/// Segments that are read concurrently.
const AT_ONCE: usize = 8;

/// How much of the change log a restore applies. Erasures and key revocations always apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// None of it.
    Backup,
    /// The changes up to this time, in milliseconds since 1970.
    Until(u64),
    /// All of it.
    Latest,
}

/// What identifies an opt-out, or an exemption, which has no registry.
type EntryKey = (PhoneNumber, TenantId, Option<RegistryId>, RequestId);

/// The entries whose personal details were erased, as they were after the last erasure.
#[derive(Default)]
pub struct Erasures(BTreeMap<EntryKey, (u64, Record)>);

/// Changes that were written to the log, and cannot be read back.
#[derive(Clone, Debug)]
pub struct Damage {
    /// The first corrupt segment; `None` if segments are missing.
    pub file: Option<String>,
    /// A restore is complete only up to this time, in milliseconds since 1970.
    pub complete_through_ms: u64,
}

/// What the change log adds to a backup.
pub struct Replay {
    log: ChangeLog,
    target: Target,
    /// The segments with changes to apply.
    segments: Vec<String>,
    first_damaged: Option<String>,
    /// The catalog and its revision, if it has changed since the backup.
    pub catalog: Option<(u64, Kept)>,
    /// The API keys at the end of the log and their revision, if the catalog has changed since the backup.
    pub last_keys: Option<(u64, KeptKeys)>,
    pub erasures: Erasures,
    /// Changes after this time may be missing.
    pub complete_through_ms: u64,
    /// The time of the last change that is not applied.
    pub later_ms: Option<u64>,
    /// What is wrong with the log.
    pub notes: Vec<Diagnostic>,
}

/// The state from which a backup can be continued, unless it is from before feature level 5.
pub fn start(backup: &Manifest) -> Option<Checkpoint> {
    let positions = backup.feed_positions.clone()?;
    Some(Checkpoint { through_ms: backup.began_ms(), catalog_revision: backup.revision, positions })
}

pub fn entry_key(record: &Record) -> Option<EntryKey> {
    match record {
        Record::Suppression { number, registry, suppression: it, .. } => {
            Some((*number, it.tenant, Some(*registry), it.id))
        }
        Record::Exemption { number, exemption: it, .. } => Some((*number, it.tenant, None, it.id)),
        Record::Counts { .. } => None,
    }
}

impl Target {
    fn includes(self, at_ms: u64) -> bool {
        match self {
            Target::Backup => false,
            Target::Until(until_ms) => at_ms <= until_ms,
            Target::Latest => true,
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

    /// Erases an entry's details if they were erased later. Whether the entry has ended stays as it is.
    pub fn apply(&self, record: &mut Record) {
        let Some((_, erased)) = entry_key(record).and_then(|key| self.0.get(&key)) else { return };
        let (removal, erased) = match (record, erased) {
            (
                Record::Suppression { suppression, removal, .. },
                Record::Suppression { suppression: left, removal: how, .. },
            ) => {
                suppression.details.clone_from(&left.details);
                (removal, how)
            }
            (Record::Exemption { exemption, removal, .. }, Record::Exemption { exemption: left, removal: how, .. }) => {
                exemption.details.clone_from(&left.details);
                (removal, how)
            }
            _ => return,
        };
        if removal.is_some() && erased.is_some() {
            removal.clone_from(erased);
        }
    }
}

impl Replay {
    /// Reads and verifies every segment since a backup. A damaged one is skipped, which ends the time that is complete.
    pub async fn scan(log: ChangeLog, backup: &Manifest, target: Target, progress: &Progress) -> Result<Self, Error> {
        // Before the listing, which then has every segment that the head counts on.
        let head = log.head().await?;
        let names = log.segments_since(backup.began_ms()).await?;
        let (segments, catalog, last_keys, erasures, later_ms, notes) = Default::default();
        let complete_through_ms = u64::MAX;
        let mut replay = Self {
            log: log.clone(),
            target,
            segments,
            first_damaged: None,
            catalog,
            last_keys,
            erasures,
            complete_through_ms,
            later_ms,
            notes,
        };
        let (start, mut spans, mut damaged) = (start(backup), Vec::new(), Vec::new());
        progress.step("verifying", &log.directory);
        let log = &log;
        let read = |name: String| async move { (name.clone(), log.read_segment(name).await) };
        let mut segments = futures::stream::iter(names).map(read).buffered(AT_ONCE);
        while let Some((name, segment)) = segments.next().await {
            match segment {
                Ok(segment) => {
                    progress.advance(segment.changes.len() as u64, 0);
                    spans.push(replay.add(name, segment, backup));
                }
                Err(Error::Damaged { .. }) => damaged.push(name),
                Err(Error::NoKey(_)) if target == Target::Backup => damaged.push(name),
                Err(why) => return Err(why),
            }
        }
        spans.extend(head.map(|head| Span {
            from: head.checkpoint.positions.clone(),
            to: head.checkpoint,
            has_catalog: false,
        }));
        let reached_ms = start.map_or(backup.began_ms(), |start| complete_through(&start, &spans));
        replay.first_damaged = damaged.first().cloned();
        if let Some(first) = damaged.first() {
            replay.notes.push(reason!("change_log_corrupt", count = damaged.len(), file = first).message(format!(
                "{} of the change log's files cannot be read, starting with {first}; their changes and erasures are missing",
                damaged.len()
            )));
        } else if target != Target::Backup && spans.iter().any(|span| span.to.through_ms > reached_ms) {
            replay.notes.push(
                reason!("change_log_gap")
                    .message("the change log has a gap; the changes after it were restored, but some are missing"),
            );
        } else if target != Target::Backup && spans.is_empty() {
            replay.notes.push(
                reason!("change_log_missing")
                    .message("the location has no change log for this cluster, so only the backup was restored"),
            );
        }
        let wanted_ms = match target {
            _ if replay.later_ms.is_none() => u64::MAX,
            Target::Until(until_ms) => until_ms,
            Target::Backup | Target::Latest => 0,
        };
        replay.complete_through_ms = replay.complete_through_ms.min(reached_ms).min(wanted_ms).max(backup.began_ms());
        Ok(replay)
    }

    fn add(&mut self, name: String, segment: Segment, backup: &Manifest) -> Span {
        let Segment { from, to, catalog, changes } = segment;
        let span = Span { from, has_catalog: catalog.is_some(), to };
        let revision = span.to.catalog_revision;
        if let Some(copy) = catalog.filter(|_| revision > backup.revision) {
            if self.last_keys.as_ref().is_none_or(|(known, _)| *known < revision) {
                self.last_keys = copy.kept.keys.clone().map(|keys| (revision, keys));
            }
            let (earliest_ms, latest_ms) = copy.changed_ms;
            if !self.target.includes(latest_ms) {
                self.later_ms = self.later_ms.max(Some(latest_ms));
                self.complete_through_ms = self.complete_through_ms.min(earliest_ms);
            } else if self.catalog.as_ref().is_none_or(|(known, _)| *known < revision) {
                self.catalog = Some((revision, copy.kept));
            }
        }
        let is_new = |start: &Vec<_>| span.to.positions.iter().zip(start).any(|(to, start)| to > start);
        if backup.feed_positions.as_ref().is_none_or(is_new) {
            changes.iter().for_each(|change| self.erasures.add(change));
            let times = || changes.iter().map(|change| change.at_ms);
            self.later_ms = self.later_ms.max(times().filter(|at_ms| !self.target.includes(*at_ms)).max());
            if times().any(|at_ms| self.target.includes(at_ms)) {
                self.segments.push(name);
            }
        }
        span
    }

    /// Fails if a corrupt segment would lose changes that were made after a backup. Without the key, nothing can be checked.
    pub async fn verify(log: ChangeLog, backup: &Manifest, progress: &Progress) -> Result<(), Error> {
        match Self::damage(log, backup, progress).await {
            Ok(Some(Damage { file: Some(file), complete_through_ms })) => {
                Err(Error::ChangeLogDamaged { file, complete_through: dnc_clock::time(complete_through_ms) })
            }
            Ok(_) | Err(Error::NoKey(_)) => Ok(()),
            Err(why) => Err(why),
        }
    }

    /// Why a restore from this backup would not reach as far as the head says, if that is so.
    pub async fn damage(log: ChangeLog, backup: &Manifest, progress: &Progress) -> Result<Option<Damage>, Error> {
        let Some(head) = log.head().await? else { return Ok(None) };
        let Self { first_damaged: file, complete_through_ms, .. } =
            Self::scan(log, backup, Target::Latest, progress).await?;
        Ok((complete_through_ms < head.recovery_point_ms()).then_some(Damage { file, complete_through_ms }))
    }

    /// The entries to restore, by segment.
    pub fn records(&self) -> impl Stream<Item = Result<Vec<Record>, Error>> + '_ {
        let segments = futures::stream::iter(self.segments.clone()).map(|name| self.log.read_segment(name));
        segments.buffered(AT_ONCE).map_ok(|segment| {
            let is_wanted =
                |change: &EntryChange| change.kind != ChangeKind::Erased && self.target.includes(change.at_ms);
            segment.changes.into_iter().filter(is_wanted).map(|change| change.record).collect()
        })
    }
}
