//! Runs an import whose files are on the local disk: parses them, stages (writes) the new version on the shards, runs
//! the safety checks, seals it (marks it complete) and activates it.
//!
//! Official lists are federal and state ones. The guard is a registry's limit on how much an import may shrink or grow
//! its list. `dnc_planted` injects deliberate bugs in chaos test builds only.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_api::messages::legacy_notes;
use dnc_clock as clock;
use dnc_core::base::ids::VersionId;
use dnc_core::base::release::LEVEL_5;
use dnc_core::number::area::Area;
use dnc_core::registry::{
    Additions, ContentSummary, Coverage, ImportReport, Registry, RegistryKind, SafetyFailure, official_jurisdiction,
};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::Settled;
use dnc_planted::Bug;
use dnc_proto::v1;
use futures::FutureExt;
use tokio::time::Instant;

use super::areas::AreaChange;
use super::delta::VersionDelta;
use super::error::Error;
use super::plan::StagingPlan;
use super::read::{Entries, ParsedLists};
use super::ready::{self, ExpectedContent};
use super::request::ImportSpec;
use super::safety::SafetyCheck;
use super::scope::{self, ImportScope};
use super::stage::{StagedDiff, StagedVersion, Stager};
use super::timeline::Timeline;
use super::version::StagingVersion;
use super::{
    Imports, Progress, additions, areas, edit_plan, line_type, lost, read, record, report, truncation, version,
};
use crate::registries::gaps;
use crate::spool::SpooledList;

/// An import whose files are on the local disk.
pub struct SpooledImport<'a> {
    /// The import's options.
    pub request: ImportSpec,
    /// The registry that receives the new version.
    pub registry: Registry,
    pub files: Vec<SpooledList>,
    /// Reports progress to the client.
    pub progress: &'a Progress,
    pub import_id: u128,
    /// When the import started. Its time limit counts from here.
    pub started: Instant,
    /// Whether a sync fetched the files.
    pub is_sync: bool,
}

/// The parsed content of an import's files, and the areas that they cover.
struct ParsedImport {
    lists: ParsedLists,
    scope: ImportScope,
    timeline: Timeline,
    /// Whether the files edit the active list instead of replacing it.
    add: bool,
    /// The deletions, if the files list manual additions to remove.
    removals: Option<Settled>,
    /// Whether the files are manual additions, as opposed to the vendor's list.
    is_manual: bool,
    /// The manual additions that the new version keeps, before a change list is applied.
    additions: Additions,
    /// The area codes whose list looks truncated, each with a lower bound on the numbers lost.
    lost_tails: areas::AreaCounts,
    notes: Vec<Diagnostic>,
}

/// The new version's content and the results of its safety checks.
struct Assessment {
    /// The checksum and report are filled in later.
    content: ContentSummary,
    changes: Vec<AreaChange>,
    /// The safety checks that failed.
    failures: Vec<SafetyFailure>,
    /// Covered areas that have no numbers.
    empty_areas: Vec<Area>,
}

// === impl Imports ===

impl Imports {
    /// Parses, stages, validates and activates spooled files. A dry run returns before staging.
    pub(super) async fn run_spooled(&self, import: SpooledImport<'_>) -> Result<v1::ImportResult, Error> {
        // Several steps go over the whole list, which would stall the checks on the same thread.
        dnc_meta_client::run_blocking_future(self.run_steps(import).boxed()).await
    }

    async fn run_steps(&self, import: SpooledImport<'_>) -> Result<v1::ImportResult, Error> {
        let SpooledImport { request, registry, files, progress, import_id, started, is_sync } = import;
        let deadline = started + self.timeout();
        let parsed = self.parse(&request, &registry, files, progress).boxed();
        let mut parsed = self.run_cancelable(progress, deadline, parsed).await?;
        if request.dry_run {
            let before = registry.active_version().map(|(_, content)| content);
            self.compare_with_parent(&mut parsed, &request, &registry, registry.active.zip(before), is_sync).await?;
            let (delta, additions) = parsed.delta(before);
            let Assessment { content, changes, failures, empty_areas } =
                parsed.assess(&registry, &delta, before, None, request.force)?;
            let skipped_deletions = delta.skipped_deletions();
            let result = report::dry_run_result(
                registry.name.clone(),
                content.numbers,
                &changes,
                &failures,
                &parsed.lists,
                &parsed.scope,
            );
            let mut notes = parsed.notes(skipped_deletions, &empty_areas, &content.unconfirmed);
            notes.extend(gaps::unconfirmed_note(&registry.name, &content.unconfirmed));
            let kept_additions = additions.len() as u64;
            return Ok(v1::ImportResult {
                notes: legacy_notes(&notes),
                diagnostics: notes,
                passed_over: skipped_deletions,
                kept_additions,
                duration_ms: elapsed_ms(started),
                ..result
            });
        }
        let staging = self.start_version(&mut parsed, &request, &registry, import_id).await?;
        let before = staging.parent.as_ref();
        let deadline = deadline.min(Instant::now() + Duration::from_secs(self.options.import.stage_s));
        let parent = staging.ancestry.first().copied().zip(before);
        if let Err(error) = self.compare_with_parent(&mut parsed, &request, &registry, parent, is_sync).await {
            staging.abort(&self.cluster).await;
            return Err(error);
        }
        let (delta, additions) = parsed.delta(before);
        let staged = self.stage(&staging, &parsed, &delta, progress).boxed();
        let staged = self.run_cancelable(progress, deadline, staged).await;
        let assessed = staged.and_then(|staged| {
            let assessment = parsed.assess(&registry, &delta, before, Some(&staged.diff), request.force)?;
            staged.verify_count(assessment.content.numbers)?;
            Ok((assessment, staged))
        });
        let (Assessment { mut content, changes, failures, empty_areas }, staged) = match assessed {
            Ok(assessed) => assessed,
            Err(error) => {
                staging.abort(&self.cluster).await;
                return Err(error);
            }
        };
        // A client disconnect no longer aborts the import: the remaining steps are short and run to completion.
        progress.start_phase(v1::ImportPhase::Activating, 1);
        let kept_additions = additions.len() as u64;
        (content.checksum, content.additions) = (staged.checksum, additions.into());
        content.report = ImportReport {
            forced: request.force && !failures.is_empty(),
            failures: Some(failures.clone()),
            ..report::import_report(&parsed.lists, &delta, &staged.diff, elapsed_ms(started))
        };
        let mut stored = content.clone();
        truncation::make_storable(&self.cluster, stored.report.failures.get_or_insert_default()).await;
        staging.seal(&self.cluster, stored).await?;
        let name = registry.name.clone();
        let result = report::import_result(name, staging.version, &content, &changes, &parsed.lists, &parsed.scope);
        let receipt = if parsed.add { Default::default() } else { record::receipt(&parsed.lists, &content.coverage) };
        if !failures.is_empty() && !request.force {
            version::cancel_preload(&self.cluster, registry.id, staging.version).await;
            for error in record::write(&self.cluster, &registry, &result, &receipt, /* is_held */ true).boxed().await {
                tracing::warn!(registry = registry.name, %error, "failed to record a held list");
            }
            let unchanged = parsed.notes.iter().find(|note| note.code == "list_unchanged");
            let causes = unchanged.map(|note| note.code.clone()).into_iter().collect();
            return Err(Error::Held { registry: registry.name, version: staging.version, failures, causes });
        }
        let revision = staging.activate(&self.cluster).await?;
        progress.set_done(1);
        self.prune_signal.notify_one();
        let skipped_deletions = delta.skipped_deletions();
        let mut notes = parsed.notes(skipped_deletions, &empty_areas, &content.unconfirmed);
        notes.extend(record::write(&self.cluster, &registry, &result, &receipt, /* is_held */ false).boxed().await);
        let snapshot = self.cluster.snapshot();
        if let Some(updated) = snapshot.catalog.registries.get(&registry.id) {
            notes.extend(gaps::notes(updated, &gaps::uncovered(&snapshot.catalog, updated), clock::now().today));
        }
        Ok(v1::ImportResult {
            notes: legacy_notes(&notes),
            diagnostics: notes,
            passed_over: skipped_deletions,
            kept_additions,
            revision,
            duration_ms: elapsed_ms(started),
            ..result
        })
    }

    /// Starts the new version. A lost list is replaced only with `force`, because no safety check can compare the two.
    async fn start_version(
        &self,
        parsed: &mut ParsedImport,
        request: &ImportSpec,
        registry: &Registry,
        import_id: u128,
    ) -> Result<StagingVersion, Error> {
        if !lost::is_list_lost(&self.cluster, registry).await {
            return StagingVersion::start(&self.cluster, registry, import_id, &self.options.import).await;
        }
        if !request.force || parsed.add || !matches!(parsed.lists.entries, Entries::Full(_)) {
            // Reference: A recovered shard lacks the registry's list; force an import of the full list for all area
            // codes.
            return Err(Error::Incompatible(reason!("list_lost", registry = registry.name).message(format!(
                "a recovered shard lacks the list of registry {}; force an import of the full list, with the files of all \
                 area codes, because it replaces the whole list",
                registry.name
            ))));
        }
        parsed.additions = registry.active_version().map(|(_, lost)| (*lost.additions).clone()).unwrap_or_default();
        StagingVersion::start_root(&self.cluster, registry, import_id, &self.options.import).await
    }

    /// Parses the files and resolves their coverage. This runs before a version is created.
    async fn parse(
        &self,
        request: &ImportSpec,
        registry: &Registry,
        files: Vec<SpooledList>,
        progress: &Progress,
    ) -> Result<ParsedImport, Error> {
        let read_options = read::ReadOptions {
            options: request.parser_options(registry)?,
            max_blocks: self.options.import.max_blocks,
            max_changes: self.options.import.max_changes,
            preview: request.dry_run,
        };
        if request.add && !registry.kind.accepts_additions() {
            return Err(Error::Incompatible(reason!("not_for_registry_type").message(format!(
                "cannot add to a registry of type {}: its lists always replace the area codes that they cover; \
                 import the full list or a change list",
                registry.kind
            ))));
        }
        if request.remove && (registry.kind != RegistryKind::Litigation || registry.active.is_none()) {
            return Err(Error::Incompatible(
                reason!("not_for_registry_type")
                    .message("only numbers that were added to a litigation registry manually can be removed"),
            ));
        }
        let (lists, add) = (read::read(files, read_options, progress).await?, request.add || request.remove);
        line_type::check_files(registry.kind, &lists)?;
        let mut notes = Vec::new();
        if registry.kind == RegistryKind::Federal {
            notes.extend(super::personal_data::check(&lists, request.force)?);
        }
        let mut scope = ImportScope::resolve(registry.kind, &request.declaration, &lists, &mut notes)?;
        let before = registry.active_version().map(|(_, content)| &content.coverage);
        if may_be_old(request, registry.kind, &lists) {
            notes.extend(scope.keep_dates_of_unchanged_files(registry, &lists));
        }
        if add {
            // The notes about what a full list covers do not apply.
            notes.retain(|note| note.code != "covers_everything");
        }
        notes.extend(truncation::last_line_note(&lists));
        if !add && registry.kind.is_official() {
            notes.extend(truncation::notes(&lists));
        }
        if add && matches!(before, Some(Coverage::Everywhere(_))) {
            scope = scope.into_everywhere();
        }
        scope.check_compatible(lists.kind(), add, before)?;
        let timeline = Timeline::new(&scope, &lists).with_explicit_date(request.declaration.list_date.is_some());
        let timeline = if request.remove { Timeline::default() } else { timeline };
        let (additions, lost_tails) = Default::default();
        Ok(ParsedImport { lists, scope, timeline, add, removals: None, is_manual: false, additions, lost_tails, notes })
    }

    /// Compares the import with the parent and earlier versions, before anything is staged.
    async fn compare_with_parent(
        &self,
        parsed: &mut ParsedImport,
        request: &ImportSpec,
        registry: &Registry,
        parent: Option<(VersionId, &ContentSummary)>,
        is_sync: bool,
    ) -> Result<(), Error> {
        let is_guarded = registry.settings.guard.shrink_percent.is_some();
        if let (Entries::Full(blocks), Some((version, before))) = (&parsed.lists.entries, parent)
            && is_guarded
            && (registry.kind.is_official() || registry.kind.is_line_type())
        {
            parsed.lost_tails =
                truncation::lost_tails(&self.cluster, (registry.id, version), &before.by_area, blocks).await?;
        }
        self.update_additions(parsed, request, registry, parent, is_sync).await?;
        // Stored versions include the manual additions, so the numbers are compared after those are merged.
        if may_be_old(request, registry.kind, &parsed.lists) {
            let (lists, today) = (&parsed.lists, request.declaration.today);
            let note = parsed.scope.keep_dates_of_unchanged_numbers(&self.cluster, registry, lists, today).boxed();
            parsed.notes.extend(note.await?);
        }
        Ok(())
    }

    /// Carries over the parent version's manual additions, and applies the import to them. Recording new additions
    /// needs feature level 5.
    async fn update_additions(
        &self,
        parsed: &mut ParsedImport,
        request: &ImportSpec,
        registry: &Registry,
        parent: Option<(VersionId, &ContentSummary)>,
        is_sync: bool,
    ) -> Result<(), Error> {
        if let Some((_, content)) = parent {
            parsed.additions = (*content.additions).clone();
        }
        let Entries::Full(blocks) = &mut parsed.lists.entries else {
            return if request.remove {
                Err(Error::Incompatible(
                    // Reference: The operation needs a full list instead of a change list; load the full list first.
                    reason!("full_list_required").message("a removal takes a list of numbers, not a change list"),
                ))
            } else {
                Ok(())
            };
        };
        if request.remove {
            let (removals, note) = additions::remove(&mut parsed.additions, blocks);
            parsed.removals = Some(removals);
            parsed.notes.extend(note);
        } else if !request.add {
            additions::keep_in_list(&mut parsed.additions, &parsed.scope, blocks);
        } else if registry.kind == RegistryKind::Litigation && !is_sync {
            parsed.is_manual = true;
            let new = additions::numbers(blocks).filter(|number| !parsed.additions.contains_key(number));
            let new: BTreeSet<_> = new.take(additions::MAX_ADDITIONS + 1).collect();
            let cause = if !self.cluster.wait_for_level(LEVEL_5).await {
                "the cluster upgrade is not finalized".to_owned()
            } else if parsed.additions.len() + new.len() > additions::MAX_ADDITIONS {
                format!(
                    "a registry keeps at most {} additions; load these numbers into a separate litigation registry",
                    additions::MAX_ADDITIONS
                )
            } else {
                return additions::add(
                    &self.cluster,
                    parent.map(|(id, _)| (registry.id, id)),
                    &mut parsed.additions,
                    new,
                )
                .await;
            };
            parsed.notes.push(
                // Reference: The next full list will drop the numbers that were just added.
                reason!("additions_not_kept")
                    .warning(format!("the next full list will drop these numbers, because {cause}")),
            );
        }
        Ok(())
    }

    /// Writes and seals the version on all shards, and waits until it is ready for activation.
    async fn stage(
        &self,
        staging: &StagingVersion,
        parsed: &ParsedImport,
        delta: &VersionDelta<'_>,
        progress: &Progress,
    ) -> Result<StagedVersion, Error> {
        let scope = &parsed.scope;
        // Another import may have changed the active version while the files were parsed.
        scope.check_compatible(parsed.lists.kind(), parsed.add, staging.parent_coverage())?;
        let shards = self.cluster.snapshot().catalog.shard_map.shards();
        let stager = Stager { cluster: &self.cluster, staging, options: &self.options.import, progress };
        let diff = match delta {
            VersionDelta::Replace(blocks) => {
                stager.write(&StagingPlan::new(&scope.block_ranges(), blocks, shards)?).await?
            }
            VersionDelta::Edit(edits) => stager.write(&edit_plan::plan(scope, edits, shards)?).await?,
        };
        let seals = stager.seal(shards).await?;
        if dnc_planted::is_bug_enabled(Bug::ActivateUnsealed) {
            return Ok(StagedVersion::new(diff, &seals));
        }
        let deadline = Instant::now() + Duration::from_secs(self.options.import.verify_s);
        let version = (staging.registry, staging.version);
        ready::wait(&self.cluster, version, ExpectedContent::Seals(&seals), deadline).await?;
        Ok(StagedVersion::new(diff, &seals))
    }
}

// === impl ParsedImport ===

impl ParsedImport {
    /// Returns the new version's delta from its parent, and the manual additions that it keeps.
    fn delta(&self, before: Option<&ContentSummary>) -> (VersionDelta<'_>, Additions) {
        let mut kept = self.additions.clone();
        if let Some(removals) = &self.removals {
            return (VersionDelta::Edit(removals.clone()), kept);
        }
        let mut delta =
            VersionDelta::new(&self.lists, &self.timeline, self.add, before.map(|content| &content.coverage));
        if let (VersionDelta::Edit(changes), false) = (&mut delta, self.is_manual) {
            additions::keep_in_changes(&mut kept, changes);
        }
        (delta, kept)
    }

    /// Computes the new version's content and runs the safety checks. Uses the shards' counts if `staged` is set, and
    /// estimates otherwise.
    fn assess(
        &self,
        registry: &Registry,
        delta: &VersionDelta<'_>,
        before: Option<&ContentSummary>,
        staged: Option<&StagedDiff>,
        forced: bool,
    ) -> Result<Assessment, Error> {
        let empty = areas::AreaCounts::new();
        let by_area = delta.counts(&self.scope, before.map_or(&empty, |content| &content.by_area), staged);
        let by_area = by_area.ok_or(Error::Unexpected)?;
        let mut changes = areas::apply_guard(&registry.settings.guard, &self.scope, before, &by_area, staged);
        if self.lists.ends_mid_line() && registry.settings.guard.shrink_percent.is_some() {
            changes.iter_mut().for_each(AreaChange::flag_if_truncated);
        }
        changes.iter_mut().for_each(|change| change.flag_if_tail_lost(&self.lost_tails));
        let (parent_coverage, imported) = (before.map(|content| &content.coverage), self.scope.coverage(&by_area));
        let truncations = self.truncations(registry.kind, before.map_or(&empty, |content| &content.by_area));
        let check = SafetyCheck {
            kind: registry.kind,
            jurisdiction: official_jurisdiction(registry.kind, &registry.settings),
            delta,
            timeline: &self.timeline,
            imported: &imported,
            before,
            after: &by_area,
            changes: &changes,
            truncations: &truncations,
        };
        let (failures, empty_areas) = (check.failures(), check.empty_areas());
        let unconfirmed = check.unconfirmed_areas(&empty_areas, &failures, forced);
        let imported = match delta {
            VersionDelta::Replace(_) => imported,
            VersionDelta::Edit(_) => self.timeline.advance_coverage(parent_coverage, imported),
        };
        let content = ContentSummary {
            coverage: Coverage::merge(parent_coverage, imported),
            numbers: by_area.values().sum(),
            by_area,
            checksum: 0,
            additions: Default::default(),
            unconfirmed,
            report: ImportReport::default(),
        };
        Ok(Assessment { content, changes, failures, empty_areas })
    }

    /// Returns the signs that a file was cut off. An addition does not claim to be complete, and a partner or wireless
    /// list may be for any part of an area code.
    fn truncations(&self, kind: RegistryKind, before: &areas::AreaCounts) -> Vec<SafetyFailure> {
        if self.add {
            return Vec::new();
        }
        let mut found: Vec<SafetyFailure> = truncation::at_row_limit(&self.lists).collect();
        if let Entries::Full(blocks) = &self.lists.entries
            && (kind.is_official() || kind.is_line_type() || kind == RegistryKind::Litigation)
        {
            found.extend(truncation::first_lists_ending_early(blocks, before));
        }
        found
    }

    /// Returns the warnings and notes for the client.
    fn notes(&self, skipped_deletions: u64, empty_areas: &[Area], unconfirmed: &BTreeSet<Area>) -> Vec<Diagnostic> {
        let skipped_note = (skipped_deletions > 0).then(|| {
            // Reference: Some deletions were skipped, because they are not newer than the active version.
            reason!("deletions_skipped", count = skipped_deletions).info(format!(
                "deletions that were skipped because they are not newer than the active version: {skipped_deletions}; \
                 those numbers are unchanged"
            ))
        });
        let confirmed: Vec<String> =
            empty_areas.iter().filter(|area| !unconfirmed.contains(area)).map(Area::to_string).collect();
        let empty_note = (!confirmed.is_empty()).then(|| {
            // Reference: The list has no numbers in some area codes, so it treats every number there as CLEAR.
            reason!("area_codes_empty", areas = confirmed).warning(format!(
                "the list has no numbers in {}, so it treats every number there as CLEAR",
                confirmed.join(", ")
            ))
        });
        self.notes.iter().cloned().chain(skipped_note).chain(empty_note).collect()
    }
}

/// Whether a list that was loaded before must keep its earlier date.
fn may_be_old(request: &ImportSpec, kind: RegistryKind, lists: &ParsedLists) -> bool {
    let is_dated_by_default =
        request.declaration.list_date.is_none() && scope::is_undated(lists, request.declaration.today);
    let is_vendor_list = kind == RegistryKind::Litigation && !request.add && !request.remove;
    !request.confirm_unchanged && (kind.is_official() || kind.is_line_type() || (is_vendor_list && is_dated_by_default))
}

fn elapsed_ms(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}
