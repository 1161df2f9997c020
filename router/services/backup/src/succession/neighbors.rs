//! Determines which of the other clusters in a backup location an empty cluster may be the replacement of.

use std::collections::BTreeSet;

use super::activity;
use crate::change_log::{self, ChangeLog};
use crate::manifest::MAX_CLOCK_SKEW_MS;
use crate::store::BackupStore;
use crate::{Error, Manifest, verify};

/// The most clusters that may have data in one location.
const MAX_NEIGHBORS: usize = 1_000;

/// Another cluster that has backups or a change log in the location.
#[derive(Clone, Debug, Default)]
struct Neighbor {
    id: u128,
    /// Whether it serves, as far as its advancing change log shows.
    is_running: bool,
    /// Whether its newest backup has all its files.
    has_backup: bool,
    /// The clusters that replaced it after it had stopped serving.
    successors: Vec<u128>,
}

/// Returns the clusters in the location that have stopped and have no successor. Watches their logs for some seconds.
pub async fn find_lost(store: &BackupStore, own_id: u128) -> Result<Vec<u128>, Error> {
    let backups = verify::complete_backups(store).await?;
    let mut ids: BTreeSet<u128> = backups.iter().filter_map(|backup| parse_id(&backup.cluster_id)).collect();
    ids.extend(change_log::logged_clusters(store).await?);
    ids.remove(&own_id);
    if ids.len() > MAX_NEIGHBORS {
        let reason = format!("it has data of more than {MAX_NEIGHBORS} clusters");
        return Err(Error::Store { action: "list", file: "the backup location".into(), reason });
    }
    let observed = ids.into_iter().map(|id| observe(store, &backups, id));
    Ok(lost(&futures::future::try_join_all(observed).await?))
}

fn parse_id(text: &str) -> Option<u128> {
    u128::from_str_radix(text, 16).ok()
}

async fn observe(store: &BackupStore, backups: &[Manifest], id: u128) -> Result<Neighbor, Error> {
    let (log, id_text) = (ChangeLog::of_cluster(store, id), format!("{id:032x}"));
    let (head, has_advanced) = activity::watch(&log).await?;
    let has_backup = match backups.iter().find(|backup| backup.cluster_id == id_text) {
        None => false,
        Some(newest) => match verify::check_sizes(store, newest).await {
            Err(Error::Corrupt { .. }) => false,
            result => result.map(|()| true)?,
        },
    };
    let marks = log.marks().await?;
    let is_lifted = |successor: u128| marks.iter().any(|(id, mark)| *id == successor && mark.is_lifted);
    // A cluster that went on serving after it was declared replaced has opt-outs that the other one lacks.
    let served_until_ms = head.as_ref().filter(|head| !head.is_replaced).map_or(0, |head| head.checkpoint.through_ms);
    let listing = backups.iter().filter(|backup| backup.replaced_clusters.contains(&id_text));
    let mut claims: Vec<(u128, u64)> =
        listing.filter_map(|backup| Some((parse_id(&backup.cluster_id)?, backup.started_ms()))).collect();
    claims.extend(marks.iter().map(|(successor, mark)| (*successor, mark.at_ms)));
    let is_outlived = |successor: u128| {
        claims.iter().any(|(id, at_ms)| *id == successor && at_ms.saturating_add(MAX_CLOCK_SKEW_MS) < served_until_ms)
    };
    let successors = claims.iter().map(|(id, _)| *id).filter(|id| !is_lifted(*id) && !is_outlived(*id)).collect();
    let is_running = has_advanced && head.is_some_and(|head| !head.is_replaced);
    Ok(Neighbor { id, is_running, has_backup, successors })
}

fn lost(neighbors: &[Neighbor]) -> Vec<u128> {
    let lives_on = |id: &u128| neighbors.iter().any(|other| other.id == *id && (other.is_running || other.has_backup));
    let is_lost = |neighbor: &&Neighbor| !neighbor.is_running && !neighbor.successors.iter().any(lives_on);
    neighbors.iter().filter(is_lost).map(|neighbor| neighbor.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_cluster_is_lost_unless_its_successor_runs_or_has_a_backup() {
        let first = Neighbor { id: 1, has_backup: true, successors: vec![2], ..Neighbor::default() };
        let second = |is_running, has_backup| Neighbor { id: 2, is_running, has_backup, successors: Vec::new() };
        assert_eq!(lost(std::slice::from_ref(&first)), [1]);
        assert_eq!(lost(&[first.clone(), second(false, false)]), [1, 2]);
        assert_eq!(lost(&[first.clone(), second(false, true)]), [2]);
        assert!(lost(&[first, second(true, false)]).is_empty());
    }
}
