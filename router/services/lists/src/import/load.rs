//! A load whose files are here: from reading them to the active version.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_api::messages::released_notes;
use dnc_clock as clock;
use dnc_core::area::Area;
use dnc_core::ids::VersionId;
use dnc_core::place;
use dnc_core::registry::{Additions, Content, Coverage, LoadReport, Objection, Registry, RegistryKind};
use dnc_core::release::TENANT_ISOLATION;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::Settled;
use dnc_planted::Bug;
use dnc_proto::v1;
use futures::FutureExt;
use tokio::time::Instant;

use super::areas::Change;
use super::delta::VersionDelta;
use super::error::Error;
use super::judge::LoadFacts;
use super::plan::Plan;
use super::read::{Entries, Lists};
use super::ready::{self, Expected};
use super::request::LoadRequest;
use super::scope::{self, Scope};
use super::stage::{Stage, Staged, Sum};
use super::timeline::Timeline;
use super::version::StagingVersion;
use super::{Imports, Progress, additions, amend, areas, line_type, read, report, truncation, version};
use crate::registries::gaps;
use crate::spool::Received;

/// A load whose files are here.
pub struct Load<'a> {
    /// What to do with them.
    pub asked: LoadRequest,
    /// Into which registry.
    pub registry: Registry,
    /// The files.
    pub files: Vec<Received>,
    /// Whom to tell.
    pub progress: &'a Progress,
    /// Names it.
    pub load: u128,
    /// When it began.
    pub started: Instant,
    /// Whether a sync fetched the files.
    pub is_sync: bool,
}

/// What a load's files say, and for what they speak.
struct Read {
    lists: Lists,
    scope: Scope,
    timeline: Timeline,
    /// Whether they are added to what is there.
    add: bool,
    /// The deletions, if the files name additions to remove.
    removals: Option<Settled>,
    /// Whether the files are additions by hand, as opposed to the vendor's.
    is_by_hand: bool,
    /// The additions that the new version keeps, before a change list is applied.
    additions: Additions,
    /// The area codes whose list looks cut off, with the least that they lose.
    lost_ends: areas::Counts,
    notes: Vec<Diagnostic>,
}

/// What comes of a load.
struct Outcome {
    /// What it holds; its checksum and its report come later.
    content: Content,
    /// What becomes of each area.
    changes: Vec<Change>,
    /// What speaks against it.
    objections: Vec<Objection>,
    /// Areas that it covers without a number.
    silent: Vec<Area>,
}

// === impl Imports ===

impl Imports {
    /// Loads files that are here.
    pub(super) async fn load(&self, load: Load<'_>) -> Result<v1::ImportResult, Error> {
        let Load { asked, registry, files, progress, load, started, is_sync } = load;
        let deadline = started + self.limit();
        let read = self.read(&asked, &registry, files, progress).boxed();
        let mut read = self.unless_stopped(progress, deadline, read).await?;
        if asked.dry_run {
            let before = registry.active_version().map(|(_, content)| content);
            self.compare(&mut read, &asked, &registry, registry.active.zip(before), is_sync).await?;
            let (making, additions) = read.making(before);
            let Outcome { content, changes, objections, silent } =
                read.outcome(&registry, &making, before, None, asked.force)?;
            let passed_over = making.passed_over();
            let result = report::foreseen(
                registry.name.clone(),
                content.numbers,
                &changes,
                &objections,
                &read.lists,
                &read.scope,
            );
            let mut notes = read.notes(passed_over, &silent, &content.unconfirmed);
            notes.extend(gaps::unconfirmed(&registry.name, &content.unconfirmed));
            let kept_additions = additions.len() as u64;
            return Ok(v1::ImportResult {
                notes: released_notes(&notes),
                diagnostics: notes,
                passed_over,
                kept_additions,
                duration_ms: millis(started),
                ..result
            });
        }
        let loading = StagingVersion::begin(&self.cluster, &registry, load, &self.options.import).await?;
        let before = loading.parent.as_ref();
        let deadline = deadline.min(Instant::now() + Duration::from_secs(self.options.import.stage_s));
        let parent = loading.ancestry.first().copied().zip(before);
        if let Err(why) = self.compare(&mut read, &asked, &registry, parent, is_sync).await {
            loading.give_up(&self.cluster).await;
            return Err(why);
        }
        let (making, additions) = read.making(before);
        let staged = self.stage(&loading, &read, &making, progress).boxed();
        let staged = self.unless_stopped(progress, deadline, staged).await;
        let made = staged.and_then(|staged| {
            let outcome = read.outcome(&registry, &making, before, Some(&staged.sum), asked.force)?;
            staged.check(outcome.content.numbers)?;
            Ok((outcome, staged))
        });
        let (Outcome { mut content, changes, objections, silent }, staged) = match made {
            Ok(made) => made,
            Err(why) => {
                loading.give_up(&self.cluster).await;
                return Err(why);
            }
        };
        // From here on a caller that leaves changes nothing: the last step is short, and is finished.
        progress.phase(v1::ImportPhase::Activating, 1);
        let kept_additions = additions.len() as u64;
        (content.checksum, content.additions) = (staged.checksum, additions.into());
        content.report = LoadReport {
            forced: asked.force && !objections.is_empty(),
            objections: Some(objections.clone()),
            ..report::of_load(&read.lists, &making, &staged.sum, millis(started))
        };
        loading.seal(&self.cluster, content.clone()).await?;
        if !objections.is_empty() && !asked.force {
            version::let_go(&self.cluster, registry.id, loading.version).await;
            return Err(Error::Held { registry: registry.name, version: loading.version, objections });
        }
        let revision = loading.activate(&self.cluster).await?;
        progress.done(1);
        self.pruning.notify_one();
        let passed_over = making.passed_over();
        let result = report::result(registry.name, loading.version, &content, &changes, &read.lists, &read.scope);
        let mut notes = read.notes(passed_over, &silent, &content.unconfirmed);
        let known = self.cluster.known();
        if let Some(now) = known.catalog.registries.get(&registry.id) {
            notes.extend(gaps::notes(now, &gaps::uncovered(&known.catalog, now), clock::now().today));
        }
        Ok(v1::ImportResult {
            notes: released_notes(&notes),
            diagnostics: notes,
            passed_over,
            kept_additions,
            revision,
            duration_ms: millis(started),
            ..result
        })
    }

    /// Reads the files and settles what they cover: everything that needs no version yet.
    async fn read(
        &self,
        asked: &LoadRequest,
        registry: &Registry,
        files: Vec<Received>,
        progress: &Progress,
    ) -> Result<Read, Error> {
        let how = read::How {
            options: asked.options_for(registry)?,
            max_blocks: self.options.import.max_blocks,
            max_changes: self.options.import.max_changes,
            preview: asked.dry_run,
        };
        if asked.add && !registry.kind.takes_additions() {
            return Err(Error::DoesNotFit(reason!("not_for_registry_type").message(format!(
                "cannot add to a registry of type {}: its lists always replace the area codes that they cover; \
                 import the full list or a change list",
                registry.kind
            ))));
        }
        if asked.remove && (registry.kind != RegistryKind::Litigation || registry.active.is_none()) {
            return Err(Error::DoesNotFit(
                reason!("not_for_registry_type")
                    .message("only numbers that were added to a litigation registry manually can be removed"),
            ));
        }
        let (lists, add) = (read::read(files, how, progress).await?, asked.add || asked.remove);
        line_type::check_files(registry.kind, &lists)?;
        let mut notes = Vec::new();
        let mut scope = Scope::settle(registry.kind, &asked.declaration, &lists, &mut notes)?;
        let before = registry.active_version().map(|(_, content)| &content.coverage);
        let is_dated_by_default =
            asked.declaration.list_date.is_none() && scope::is_undated(&lists, asked.declaration.today);
        let may_be_old = registry.kind.is_official()
            || registry.kind.is_line_type()
            || (registry.kind == RegistryKind::Litigation && !add && is_dated_by_default);
        if may_be_old && !asked.confirm_unchanged {
            notes.extend(scope.keep_dates_of_known_files(registry, &lists));
        }
        if add {
            // The notes about what a full list covers do not apply.
            notes.retain(|note| note.code != "covers_everything");
        }
        notes.extend(truncation::last_line(&lists));
        if !add && registry.kind.is_official() {
            notes.extend(truncation::notes(&lists));
        }
        if add && matches!(before, Some(Coverage::Everywhere(_))) {
            scope = scope.widened();
        }
        scope.fits(lists.kind(), add, before)?;
        let timeline = Timeline::of(&scope, &lists).dated(asked.declaration.list_date.is_some());
        let timeline = if asked.remove { Timeline::default() } else { timeline };
        let (additions, lost_ends) = Default::default();
        Ok(Read { lists, scope, timeline, add, removals: None, is_by_hand: false, additions, lost_ends, notes })
    }

    /// Compares the load with the parent version, before anything is staged.
    async fn compare(
        &self,
        read: &mut Read,
        asked: &LoadRequest,
        registry: &Registry,
        parent: Option<(VersionId, &Content)>,
        is_sync: bool,
    ) -> Result<(), Error> {
        let is_guarded = registry.settings.guard.shrink_percent.is_some();
        if let (Entries::Full(blocks), Some((version, before))) = (&read.lists.entries, parent)
            && is_guarded
            && (registry.kind.is_official() || registry.kind.is_line_type())
        {
            read.lost_ends =
                truncation::lost_ends(&self.cluster, (registry.id, version), &before.by_area, blocks).await?;
        }
        self.settle_additions(read, asked, registry, parent, is_sync).await
    }

    /// Carries the parent version's additions into the load, and applies the load to them.
    async fn settle_additions(
        &self,
        read: &mut Read,
        asked: &LoadRequest,
        registry: &Registry,
        parent: Option<(VersionId, &Content)>,
        is_sync: bool,
    ) -> Result<(), Error> {
        read.additions = parent.map(|(_, content)| (*content.additions).clone()).unwrap_or_default();
        let Entries::Full(blocks) = &mut read.lists.entries else {
            return if asked.remove {
                Err(Error::DoesNotFit(
                    reason!("full_list_required").message("a removal takes a list of numbers, not a change list"),
                ))
            } else {
                Ok(())
            };
        };
        if asked.remove {
            let (removals, note) = additions::remove(&mut read.additions, blocks);
            read.removals = Some(removals);
            read.notes.extend(note);
        } else if !asked.add {
            additions::keep_in_list(&mut read.additions, &read.scope, blocks);
        } else if registry.kind == RegistryKind::Litigation && !is_sync {
            read.is_by_hand = true;
            let new = additions::numbers(blocks).filter(|number| !read.additions.contains_key(number));
            let new: BTreeSet<_> = new.take(additions::MAX + 1).collect();
            let obstacle = if !self.cluster.reaches_level(TENANT_ISOLATION).await {
                "the cluster upgrade is not finalized".to_owned()
            } else if read.additions.len() + new.len() > additions::MAX {
                format!(
                    "a registry keeps at most {} additions; load these numbers into a separate litigation registry",
                    additions::MAX
                )
            } else {
                return additions::add(
                    &self.cluster,
                    parent.map(|(id, _)| (registry.id, id)),
                    &mut read.additions,
                    new,
                )
                .await;
            };
            read.notes.push(
                reason!("additions_not_kept")
                    .message(format!("WARNING: the next full list will drop these numbers, because {obstacle}")),
            );
        }
        Ok(())
    }

    /// Brings a version to all shards, up to the point where it can be made active.
    async fn stage(
        &self,
        loading: &StagingVersion,
        read: &Read,
        making: &VersionDelta<'_>,
        progress: &Progress,
    ) -> Result<Staged, Error> {
        let scope = &read.scope;
        // Another import may have changed what is active while the files were read.
        scope.fits(read.lists.kind(), read.add, loading.parent_coverage())?;
        let shards = self.cluster.known().catalog.shard_map.shards();
        let stage = Stage { cluster: &self.cluster, loading, options: &self.options.import, progress };
        let sum = match making {
            VersionDelta::Replace(blocks) => stage.write(&Plan::new(&scope.ranges(), blocks, shards)?).await?,
            VersionDelta::Edit(edits) => stage.write(&amend::plan(scope, edits, shards)?).await?,
        };
        let seals = stage.seal(shards).await?;
        if dnc_planted::is(Bug::ActivateUnsealed) {
            return Ok(Staged::new(sum, &seals));
        }
        let deadline = Instant::now() + Duration::from_secs(self.options.import.verify_s);
        let version = (loading.registry, loading.version);
        ready::wait(&self.cluster, version, Expected::Seals(&seals), deadline).await?;
        Ok(Staged::new(sum, &seals))
    }
}

// === impl Read ===

impl Read {
    /// How a version is made of what was active before, and the additions that it keeps.
    fn making(&self, before: Option<&Content>) -> (VersionDelta<'_>, Additions) {
        let mut kept = self.additions.clone();
        if let Some(removals) = &self.removals {
            return (VersionDelta::Edit(removals.clone()), kept);
        }
        let mut delta =
            VersionDelta::of(&self.lists, &self.timeline, self.add, before.map(|content| &content.coverage));
        if let (VersionDelta::Edit(changes), false) = (&mut delta, self.is_by_hand) {
            additions::keep_in_changes(&mut kept, changes);
        }
        (delta, kept)
    }

    /// What comes of it: foreseen, or by what the shards counted.
    fn outcome(
        &self,
        registry: &Registry,
        making: &VersionDelta<'_>,
        before: Option<&Content>,
        staged: Option<&Sum>,
        forced: bool,
    ) -> Result<Outcome, Error> {
        let none = areas::Counts::new();
        let by_area = making.counts(&self.scope, before.map_or(&none, |content| &content.by_area), staged);
        let by_area = by_area.ok_or(Error::Unexpected)?;
        let mut changes = areas::changes(&registry.settings.guard, &self.scope, before, &by_area, staged);
        if self.lists.ends_mid_line() && registry.settings.guard.shrink_percent.is_some() {
            changes.iter_mut().for_each(Change::stop_if_cut_off);
        }
        changes.iter_mut().for_each(|change| change.stop_if_end_is_lost(&self.lost_ends));
        let (known, loaded) = (before.map(|content| &content.coverage), self.scope.coverage(&by_area));
        let case = LoadFacts {
            kind: registry.kind,
            place: place::jurisdiction(registry.kind, &registry.settings),
            making,
            timeline: &self.timeline,
            loaded: &loaded,
            before,
            after: &by_area,
            changes: &changes,
        };
        let (objections, silent) = (case.objections(), case.silent());
        let unconfirmed = case.unconfirmed(&silent, &objections, forced);
        let loaded = match making {
            VersionDelta::Replace(_) => loaded,
            VersionDelta::Edit(_) => self.timeline.carried(known, loaded),
        };
        let content = Content {
            coverage: Coverage::over(known, loaded),
            numbers: by_area.values().sum(),
            by_area,
            checksum: 0,
            additions: Default::default(),
            unconfirmed,
            report: LoadReport::default(),
        };
        Ok(Outcome { content, changes, objections, silent })
    }

    /// What whoever loads it should know.
    fn notes(&self, passed_over: u64, silent: &[Area], unconfirmed: &BTreeSet<Area>) -> Vec<Diagnostic> {
        let late = (passed_over > 0).then(|| {
            reason!("deletions_skipped", count = passed_over).message(format!(
                "{passed_over} deletions were skipped because they are not newer than the active version; those \
                 numbers are unchanged"
            ))
        });
        let confirmed: Vec<String> =
            silent.iter().filter(|area| !unconfirmed.contains(area)).map(Area::to_string).collect();
        let silent = (!confirmed.is_empty()).then(|| {
            reason!("area_codes_empty", areas = confirmed).message(format!(
                "the list has no numbers in {}, so it treats every number there as CLEAR",
                confirmed.join(", ")
            ))
        });
        self.notes.iter().cloned().chain(late).chain(silent).collect()
    }
}

fn millis(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}
