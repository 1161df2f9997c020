//! Which backup a restore starts from when none is named. Pure.

use std::collections::BTreeSet;

use dnc_core::catalog::Catalog;
use dnc_diagnostic::reason;

use super::change_log::Target;
use super::{Error, Manifest};

/// The newest backup that suits the target, of the named cluster or of the only one that can be meant. `backups` are newest first.
pub fn backup(backups: Vec<Manifest>, catalog: &Catalog, cluster_id: &str, target: Target) -> Result<Manifest, Error> {
    let cluster_id = if cluster_id.is_empty() { cluster(&backups, catalog)? } else { cluster_id.to_owned() };
    let mut backups: Vec<Manifest> = backups.into_iter().filter(|backup| backup.cluster_id == cluster_id).collect();
    let oldest =
        backups.last().ok_or_else(|| no_choice(format!("this location has no backup of cluster {cluster_id}")))?;
    let newest = backups.iter().position(|backup| suits(backup, target)).ok_or_else(|| too_early(oldest))?;
    Ok(backups.swap_remove(newest))
}

/// Fails unless a named backup suits the request.
pub fn check(backup: &Manifest, cluster_id: &str, target: Target) -> Result<(), Error> {
    if !cluster_id.is_empty() && backup.cluster_id != cluster_id {
        return Err(no_choice(format!("backup {} is of cluster {}", backup.name, backup.cluster_id)));
    }
    if suits(backup, target) { Ok(()) } else { Err(too_early(backup)) }
}

/// A backup may contain changes up to its end.
fn suits(backup: &Manifest, target: Target) -> bool {
    !matches!(target, Target::Until(until_ms) if until_ms < backup.completed_ms())
}

fn cluster(backups: &[Manifest], catalog: &Catalog) -> Result<String, Error> {
    let id = |id: &u128| format!("{id:032x}");
    let own = catalog.founding.as_ref().map(|founding| id(&founding.cluster));
    let others = || backups.iter().filter(|backup| Some(&backup.cluster_id) != own.as_ref());
    let found: BTreeSet<&String> = others().map(|backup| &backup.cluster_id).collect();
    let mut expected: Vec<String> = catalog.predecessors.awaited.keys().map(id).collect();
    expected.extend(catalog.restored.as_ref().map(|restored| id(&restored.cluster)));
    // A setting may still name a cluster that was itself replaced.
    let is_meant = |id: &&&String| match expected.is_empty() {
        true => found.len() == 1,
        false => expected.contains(id) && others().all(|backup| !backup.replaced.contains(id)),
    };
    if let [only] = found.iter().filter(is_meant).collect::<Vec<_>>()[..] {
        return Ok((*only).clone());
    }
    let describe = |id: &&String| {
        let newest = others().find(|backup| backup.cluster_id == **id).map_or("", |backup| &backup.name);
        let later = successor(backups, id).map(|later| format!("; replaced by {later}, which has later changes"));
        format!("{id} (newest backup: {newest}{})", later.unwrap_or_default())
    };
    Err(Error::NoChoice(match found.iter().map(describe).collect::<Vec<_>>().join(", ") {
        none if none.is_empty() => {
            reason!("no_suitable_backup").message("this location has no complete backup of another cluster")
        }
        all => reason!("backup_cluster_ambiguous", cluster_ids = Vec::from_iter(&found))
            .message(format!("choose the cluster to restore; this location has backups of {all}")),
    }))
}

/// The newest cluster that was restored from this one, or started in its place.
pub fn successor<'a>(backups: &'a [Manifest], cluster_id: &String) -> Option<&'a str> {
    backups.iter().find(|backup| backup.replaced.contains(cluster_id)).map(|backup| backup.cluster_id.as_str())
}

fn too_early(backup: &Manifest) -> Error {
    no_choice(format!(
        "the earliest time that can be restored is {}, when backup {} finished",
        backup.completed_at, backup.name
    ))
}

fn no_choice(why: String) -> Error {
    Error::NoChoice(reason!("no_suitable_backup").message(why))
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::Clue;

    use super::super::manifest::{millis, tests::manifest};
    use super::*;

    fn of(cluster: u128, day: u8, replaced: &[u128]) -> Manifest {
        Manifest {
            name: format!("{cluster}-{day}"),
            cluster_id: format!("{cluster:032x}"),
            completed_at: format!("2026-12-0{day}T02:00:00Z"),
            replaced: replaced.iter().map(|id| format!("{id:032x}")).collect(),
            ..manifest()
        }
    }

    fn chosen(backups: &[Manifest], awaited: &[u128], target: Target) -> Result<String, String> {
        let mut catalog = Catalog::default();
        catalog.predecessors.awaited.extend(awaited.iter().map(|id| (*id, Clue::Archive)));
        backup(backups.to_vec(), &catalog, "", target).map(|backup| backup.name).map_err(|why| why.to_string())
    }

    #[test]
    fn a_point_in_time_starts_from_the_newest_backup_that_had_finished() {
        let backups = [of(1, 3, &[]), of(1, 2, &[])];
        let until = |time| Target::Until(millis(time).expect("a time"));
        assert_eq!(chosen(&backups, &[], Target::Latest), Ok("1-3".into()));
        assert_eq!(chosen(&backups, &[], until("2026-12-03T01:59:59Z")), Ok("1-2".into()));
        assert!(chosen(&backups, &[], until("2026-12-01T00:00:00Z")).is_err_and(|why| why.contains("2026-12-02T02")));
    }

    #[test]
    fn among_several_clusters_only_the_awaited_one_is_chosen_and_never_one_that_was_replaced() {
        let shared = [of(2, 3, &[]), of(1, 2, &[])];
        assert_eq!(chosen(&shared, &[1], Target::Latest), Ok("1-2".into()));
        assert!(chosen(&shared, &[], Target::Latest).is_err_and(|why| why.contains("choose the cluster")));
        assert!(chosen(&shared[..1], &[1], Target::Latest).is_err());
        let replaced = [of(2, 3, &[1]), of(1, 2, &[])];
        assert!(chosen(&replaced, &[1], Target::Latest).is_err_and(|why| why.contains("02, which has later changes")));
        assert_eq!(chosen(&replaced, &[1, 2], Target::Latest), Ok("2-3".into()));
    }
}
