//! Keeps an exemption that a restore brings late from overriding a revocation that this cluster has acknowledged since.

use std::collections::BTreeMap;

use dnc_cluster::{SharedCluster, number_history};
use dnc_core::base::ids::ShardId;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::Removal;
use dnc_core::optouts::undo::UndoState;
use dnc_core::shard::number_history::{HistoryQuery, NumberHistory};
use dnc_core::shard::record::Record;
use tokio::time::Instant;

use crate::{Error, SHARD_TIMEOUT};

/// Active exemptions that the cluster did not have.
pub struct LateExemptions(Vec<(PhoneNumber, Exemption)>);

impl LateExemptions {
    pub async fn find(cluster: &SharedCluster, records: &[(Record, usize)]) -> Result<Self, Error> {
        let active = records.iter().filter_map(|(record, _)| match record {
            Record::Exemption { number, exemption, removal: None } => Some((*number, exemption.clone())),
            _ => None,
        });
        let if_missing = |number, exemption: &Exemption, history: NumberHistory| {
            history.exemptions.iter().all(|(known, _)| known.id != exemption.id).then(|| (number, exemption.clone()))
        };
        Self(Vec::from_iter(active)).filter_map(cluster, if_missing).await.map(Self)
    }

    /// Returns the records that end those whose number has had any exemption revoked, refused or withdrawn since their grant.
    pub async fn revoked(&self, cluster: &SharedCluster) -> Result<Vec<(Record, usize)>, Error> {
        let is_restore = cluster.snapshot().catalog.restored.as_ref().is_some_and(|restored| restored.unconfirmed);
        let if_revoked = |number, exemption: &Exemption, history: NumberHistory| {
            // A second revocation on one day leaves no record, so a forced grant may have preceded it.
            let is_later = |end: &Removal| {
                end.removed_ms > exemption.granted_ms
                    || (is_restore && end.manual_removal_day() >= Some(exemption.since))
            };
            let later = history.exemptions.into_iter().find_map(|(other, removal)| {
                removal.filter(|end| is_later(end) && !end.is_undone() && !other.has_expired(end.removed_ms))
            })?;
            let reason = "another exemption of this number was ended before this one was restored".into();
            let removal = Some(Removal { reason, removed_by: "restore".into(), undo: UndoState::Final, ..later });
            let record = Record::Exemption { number, exemption: exemption.clone(), removal };
            let size = record.size();
            Some((record, size))
        };
        self.filter_map(cluster, if_revoked).await
    }

    async fn filter_map<T>(
        &self,
        cluster: &SharedCluster,
        convert: impl Fn(PhoneNumber, &Exemption, NumberHistory) -> Option<T>,
    ) -> Result<Vec<T>, Error> {
        let (shards, mut groups, mut found) =
            (cluster.snapshot().catalog.shard_map.shards(), BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for (number, exemption) in &self.0 {
            groups
                .entry((ShardId(number.block().shard(shards)), exemption.tenant))
                .or_default()
                .push((*number, exemption));
        }
        for ((shard, tenant), group) in groups {
            let numbers = group.iter().map(|(number, _)| *number).collect();
            let query = HistoryQuery { tenant, numbers, versions: Vec::new() };
            let page = number_history::read(cluster, shard, &query, Instant::now() + SHARD_TIMEOUT).await;
            let pairs = group.into_iter().zip(page.map_err(|(_, error)| error)?.numbers);
            found.extend(pairs.filter_map(|((number, exemption), history)| convert(number, exemption, history)));
        }
        Ok(found)
    }
}
