//! Chooses the backup to restore when the request does not name one. Does no I/O.
//!
//! An *awaited predecessor* is a lost cluster that this one is known to replace, and whose data it waits for.

use std::collections::BTreeSet;

use dnc_core::catalog::{Catalog, PredecessorEvidence};
use dnc_diagnostic::{Diagnostic, reason};

use super::change_log::RestoreTarget;
use super::{Error, Manifest};

/// Returns the newest backup of `cluster_id` from which `target` can be restored. If `cluster_id` is empty, the cluster
/// is inferred and must be unambiguous. `backups` must be sorted newest first.
pub fn newest_suitable(
    backups: Vec<Manifest>,
    catalog: &Catalog,
    cluster_id: &str,
    target: RestoreTarget,
) -> Result<Manifest, Error> {
    let cluster_id = if cluster_id.is_empty() { infer_cluster(&backups, catalog)? } else { cluster_id.to_owned() };
    let mut backups: Vec<Manifest> = backups.into_iter().filter(|backup| backup.cluster_id == cluster_id).collect();
    let oldest = backups
        .last()
        .ok_or_else(|| no_suitable_backup(format!("this location has no backup of cluster {cluster_id}")))?;
    let newest = backups.iter().position(|backup| supports_target(backup, target)).ok_or_else(|| too_early(oldest))?;
    Ok(backups.swap_remove(newest))
}

/// Fails unless `backup` belongs to `cluster_id` (if given) and `target` can be restored from it.
pub fn ensure_suitable(backup: &Manifest, cluster_id: &str, target: RestoreTarget) -> Result<(), Error> {
    if !cluster_id.is_empty() && backup.cluster_id != cluster_id {
        return Err(no_suitable_backup(format!("backup {} is of cluster {}", backup.name, backup.cluster_id)));
    }
    if supports_target(backup, target) { Ok(()) } else { Err(too_early(backup)) }
}

/// The stopped clusters in the location that are not in the line of `backup`. A first restore makes them `unrelated`.
fn other_stopped(backup: &Manifest, catalog: &Catalog) -> Vec<String> {
    let stopped = catalog.predecessors.awaited.keys().chain(&catalog.predecessors.unrelated);
    let is_other = |id: &String| *id != backup.cluster_id && !backup.replaced_clusters.contains(id);
    stopped.map(|id| format!("{id:032x}")).filter(is_other).collect()
}

/// The cluster that `backup`'s cluster, or one that it replaces, is a staging copy of.
fn original_of<'a>(backup: &'a Manifest, backups: &'a [Manifest]) -> Option<&'a String> {
    let predecessors = backups.iter().filter(|other| backup.replaced_clusters.contains(&other.cluster_id));
    let mut originals = std::iter::once(backup).chain(predecessors).filter_map(|other| other.copy_of.as_ref());
    // A copy can later become the replacement.
    originals.find(|original| !backup.replaced_clusters.contains(original))
}

/// Fails if `backup` is of a staging copy, and a cluster that is no copy has stopped too. That may be the original or its
/// successor, whose later opt-outs the copy lacks although its backups may be newer.
pub fn ensure_not_copy_of_stopped(backup: &Manifest, backups: &[Manifest], catalog: &Catalog) -> Result<(), Error> {
    let is_original = |id: &String| {
        let newest = backups.iter().find(|other| other.cluster_id == *id);
        newest.is_none_or(|newest| original_of(newest, backups).is_none())
    };
    let stopped = other_stopped(backup, catalog).into_iter().find(is_original);
    let Some(cluster_id) = original_of(backup, backups).and(stopped) else { return Ok(()) };
    // Reference: The backup is of a staging copy, which lacks the original's opt-outs; restore the original for real
    // calls.
    Err(Error::NoSuitableBackup(reason!("backup_is_of_copy", cluster_id).message(format!(
        "cluster {} is a staging copy, and lacks the opt-outs of cluster {cluster_id}, which has stopped too; for real calls, \
         restore that one into an empty cluster, and for staging, restore this one as a copy",
        backup.cluster_id
    ))))
}

/// Warns of the other stopped clusters in the location, which the cluster no longer waits for after this restore.
pub fn other_awaited(backup: &Manifest, catalog: &Catalog) -> Option<Diagnostic> {
    let cluster_ids = other_stopped(backup, catalog);
    let message = format!(
        "these clusters have stopped too, and their opt-outs are NOT restored: {}; if you lost one of \
         them, do not confirm, and restore it into a new cluster",
        cluster_ids.join(", ")
    );
    // Reference: The location also has backups of other clusters, whose opt-outs were not restored.
    (!cluster_ids.is_empty()).then(|| reason!("other_clusters_not_restored", cluster_ids).warning(message))
}

/// A backup may contain changes up to its completion time, so it cannot restore an earlier point.
fn supports_target(backup: &Manifest, target: RestoreTarget) -> bool {
    !matches!(target, RestoreTarget::Until(until_ms) if until_ms < backup.completed_ms())
}

fn infer_cluster(backups: &[Manifest], catalog: &Catalog) -> Result<String, Error> {
    let id = |id: &u128| format!("{id:032x}");
    let own_id = catalog.bootstrap.as_ref().map(|config| id(&config.cluster));
    let others = || backups.iter().filter(|backup| Some(&backup.cluster_id) != own_id.as_ref());
    let candidates: BTreeSet<&String> = others().map(|backup| &backup.cluster_id).collect();
    let awaited = &catalog.predecessors.awaited;
    // A cluster that was restored can only be restored further from the same source.
    let restored = catalog.restored.as_ref().map(|restored| id(&restored.cluster));
    let expected: Vec<String> = awaited.keys().map(id).chain(restored.clone()).collect();
    let named: Vec<String> = awaited
        .iter()
        .filter(|(_, clue)| **clue != PredecessorEvidence::BackupLocation)
        .map(|(cluster, _)| id(cluster))
        .collect();
    // Sharing the location makes a cluster a candidate only if nothing names another line of succession.
    let is_in_named_line = |id: &String| {
        let succeeds_named = |backup: &Manifest| backup.replaced_clusters.iter().any(|earlier| named.contains(earlier));
        named.is_empty()
            || named.contains(id)
            || others().any(|backup| backup.cluster_id == *id && succeeds_named(backup))
    };
    // A setting may still name a cluster that was itself replaced. But if a replaced cluster is awaited for its stopped
    // log, it was reinstated, or its successor cannot be restored.
    let is_superseded = |cluster_id: &String| {
        let is_lost = |(cluster, clue)| id(cluster) == *cluster_id && clue == &PredecessorEvidence::BackupLocation;
        others().any(|backup| backup.replaced_clusters.contains(cluster_id)) && !awaited.iter().any(is_lost)
    };
    let is_match = |id: &&&String| match expected.is_empty() {
        true => candidates.len() == 1,
        false if awaited.is_empty() => restored.as_ref() == Some(*id),
        false => expected.contains(id) && is_in_named_line(id) && !is_superseded(id),
    };
    if let [only] = candidates.iter().filter(is_match).collect::<Vec<_>>()[..] {
        return Ok((*only).clone());
    }
    let describe = |id: &&String| {
        let newest = others().find(|backup| backup.cluster_id == **id);
        let copy = newest.and_then(|backup| Some(format!("; a staging copy of {}", original_of(backup, backups)?)));
        let newest = newest.map_or("", |backup| &backup.name);
        let later = successor(backups, id).map(|later| format!("; replaced by {later}, which has later changes"));
        format!("{id} (newest backup: {newest}{}{})", copy.unwrap_or_default(), later.unwrap_or_default())
    };
    Err(Error::NoSuitableBackup(match candidates.iter().map(describe).collect::<Vec<_>>().join(", ") {
        none if none.is_empty() => {
            reason!("no_suitable_backup").message("this location has no complete backup of another cluster")
        }
        // Reference: The location has backups of several clusters; choose the one to restore.
        all => reason!("backup_cluster_ambiguous", cluster_ids = Vec::from_iter(&candidates))
            .message(format!("choose the cluster to restore; this location has backups of {all}")),
    }))
}

/// Returns the newest cluster that replaced `cluster_id`, by a restore or by starting fresh.
pub fn successor<'a>(backups: &'a [Manifest], cluster_id: &String) -> Option<&'a str> {
    backups.iter().find(|backup| backup.replaced_clusters.contains(cluster_id)).map(|backup| backup.cluster_id.as_str())
}

fn too_early(backup: &Manifest) -> Error {
    no_suitable_backup(format!(
        "the earliest time that can be restored is {}, when backup {} finished",
        backup.completed_at, backup.name
    ))
}

fn no_suitable_backup(message: String) -> Error {
    Error::NoSuitableBackup(reason!("no_suitable_backup").message(message))
}

#[cfg(test)]
mod tests {
    use super::super::manifest::{parse_time_ms, tests::manifest};
    use super::*;

    fn test_backup(cluster: u128, day: u8, replaced: &[u128]) -> Manifest {
        Manifest {
            name: format!("{cluster}-{day}"),
            cluster_id: format!("{cluster:032x}"),
            completed_at: format!("2026-12-0{day}T02:00:00Z"),
            replaced_clusters: replaced.iter().map(|id| format!("{id:032x}")).collect(),
            ..manifest()
        }
    }

    fn chosen_name(backups: &[Manifest], awaited: &[u128], target: RestoreTarget) -> Result<String, String> {
        let mut catalog = Catalog::default();
        catalog.predecessors.awaited.extend(awaited.iter().map(|id| (*id, PredecessorEvidence::Archive)));
        newest_suitable(backups.to_vec(), &catalog, "", target)
            .map(|backup| backup.name)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn staging_copy_does_not_replace_its_stopped_original() {
        let (original, copy_of) = (test_backup(1, 2, &[]), Some(format!("{:032x}", 1)));
        let (copy, mut catalog) = (Manifest { copy_of, ..test_backup(2, 3, &[]) }, Catalog::default());
        catalog.predecessors.awaited.insert(2, PredecessorEvidence::BackupLocation);
        assert!(ensure_not_copy_of_stopped(&copy, &[], &catalog).is_ok() && other_awaited(&copy, &catalog).is_none());
        catalog.predecessors.awaited.insert(1, PredecessorEvidence::BackupLocation);
        assert!(ensure_not_copy_of_stopped(&copy, &[], &catalog).is_err());
        assert!(
            ensure_not_copy_of_stopped(&original, &[], &catalog).is_ok()
                && other_awaited(&original, &catalog).is_some()
        );
        let error = newest_suitable(vec![copy, original], &catalog, "", RestoreTarget::Latest).expect_err("ambiguous");
        assert!(error.to_string().contains("a staging copy of"), "{error}");
    }

    #[test]
    fn neither_a_second_restore_nor_a_successor_promotes_a_staging_copy() {
        let copy = Manifest { copy_of: Some(format!("{:032x}", 1)), ..test_backup(2, 3, &[]) };
        let (backups, mut catalog) = ([test_backup(3, 4, &[2]), copy, test_backup(4, 2, &[1])], Catalog::default());
        catalog.predecessors.unrelated.extend([4]);
        let is_allowed =
            backups.each_ref().map(|backup| ensure_not_copy_of_stopped(backup, &backups, &catalog).is_ok());
        assert_eq!(is_allowed, [false, false, true]);
    }

    #[test]
    fn a_point_in_time_starts_from_the_newest_backup_that_had_finished() {
        let backups = [test_backup(1, 3, &[]), test_backup(1, 2, &[])];
        let until = |time| RestoreTarget::Until(parse_time_ms(time).expect("a time"));
        assert_eq!(chosen_name(&backups, &[], RestoreTarget::Latest), Ok("1-3".into()));
        assert_eq!(chosen_name(&backups, &[], until("2026-12-03T01:59:59Z")), Ok("1-2".into()));
        assert!(
            chosen_name(&backups, &[], until("2026-12-01T00:00:00Z"))
                .is_err_and(|error| error.contains("2026-12-02T02"))
        );
    }

    #[test]
    fn named_cluster_is_preferred_to_one_that_only_shares_the_location() {
        let backups = vec![test_backup(3, 4, &[]), test_backup(2, 3, &[1]), test_backup(1, 2, &[])];
        let mut catalog = Catalog::default();
        catalog.predecessors.awaited.extend([2, 3].map(|id| (id, PredecessorEvidence::BackupLocation)));
        assert!(newest_suitable(backups.clone(), &catalog, "", RestoreTarget::Latest).is_err());
        catalog.predecessors.awaited.insert(1, PredecessorEvidence::ExpectedId);
        assert_eq!(newest_suitable(backups, &catalog, "", RestoreTarget::Latest).expect("a backup").name, "2-3");
    }

    #[test]
    fn operator_must_choose_between_a_reinstated_cluster_and_its_successor() {
        let backups = vec![test_backup(2, 3, &[1]), test_backup(1, 2, &[])];
        let mut catalog = Catalog::default();
        catalog.predecessors.awaited.extend([1, 2].map(|id| (id, PredecessorEvidence::BackupLocation)));
        assert!(newest_suitable(backups, &catalog, "", RestoreTarget::Latest).is_err());
    }

    #[test]
    fn chooses_the_awaited_cluster_unless_it_was_replaced() {
        let shared = [test_backup(2, 3, &[]), test_backup(1, 2, &[])];
        assert_eq!(chosen_name(&shared, &[1], RestoreTarget::Latest), Ok("1-2".into()));
        assert!(
            chosen_name(&shared, &[], RestoreTarget::Latest).is_err_and(|error| error.contains("choose the cluster"))
        );
        assert!(chosen_name(&shared[..1], &[1], RestoreTarget::Latest).is_err());
        let replaced = [test_backup(2, 3, &[1]), test_backup(1, 2, &[])];
        assert!(
            chosen_name(&replaced, &[1], RestoreTarget::Latest)
                .is_err_and(|error| error.contains("02, which has later changes"))
        );
        assert_eq!(chosen_name(&replaced, &[1, 2], RestoreTarget::Latest), Ok("2-3".into()));
    }
}
