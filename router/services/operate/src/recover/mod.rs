//! Unsafe recovery of shards that have permanently lost their quorum: each restarts from one surviving replica.
//!
//! The decision logic is in `dnc_core::catalog::moving::recover`. [`assess`] previews the data loss, and the operator must
//! confirm it by listing the affected shards and nodes.
//!
//! In the API, `gone` lists the lost nodes, `refused` the unrecoverable shards, and `why` is a reason.

mod assess;

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_clock::{format_rfc3339, now_ms};
use dnc_cluster::commit;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::{Change, Recovery, Survivor, recoveries};
use dnc_proto::v1;
use tokio::time::sleep;
use tracing::warn;

use self::assess::{Assessment, confirmation_text};
use super::actions::request_id_or_new;
use super::{ClusterAdmin, Error, NodeReports};

/// Nodes are abandoned only after they miss this many polls, [`POLL_INTERVAL`] apart.
const REQUIRED_POLLS: usize = 2;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A character takes at most 4 bytes, so a reason of this length always fits in the catalog.
const MAX_REASON_CHARS: usize = recoveries::MAX_RECOVERY_REASON_BYTES / 4;

/// The shards that the operator agreed to recover, and the nodes that they agreed to abandon.
struct Confirmation {
    shards: BTreeSet<ShardId>,
    lost_nodes: BTreeSet<NodeId>,
}

// === impl ClusterAdmin ===

impl ClusterAdmin {
    /// Lists the shards without a quorum, their surviving replicas, and the data that a recovery would lose.
    pub async fn preview_recovery(&self) -> Result<v1::RecoveryPreview, Error> {
        let reports = self.poll_ready_cluster().await?;
        let snapshot = reports.snapshot();
        Ok(Assessment::new(&snapshot).preview(&snapshot))
    }

    /// Restarts each shard from one surviving replica. The request must list exactly the recoverable shards and the
    /// lost nodes.
    pub async fn recover(&self, request: v1::RecoverShardsRequest) -> Result<v1::Recovery, Error> {
        let id = request_id_or_new(&request.request_id)?;
        let reason = request.why.trim().to_owned();
        if reason.is_empty() || reason.chars().count() > MAX_REASON_CHARS {
            return Err(InvalidField::new(
                "why",
                format!("must be a reason of 1 to {MAX_REASON_CHARS} characters; it is stored permanently"),
            )
            .into());
        }
        let confirmed = Confirmation {
            shards: request.shards.iter().copied().map(ShardId).collect(),
            lost_nodes: request.gone.iter().copied().collect(),
        };
        let find_recovery = |snapshot: &dnc_meta_client::CatalogSnapshot| {
            snapshot.catalog.recoveries.past.iter().find(|recovery| recovery.id == id).map(to_proto)
        };
        if let Some(recovery) = find_recovery(&self.cluster.snapshot()) {
            return Ok(recovery);
        }
        let mut assessment = self.poll_ready_cluster().await?.assess_confirmed(&confirmed)?;
        for _ in 1..REQUIRED_POLLS {
            sleep(POLL_INTERVAL).await;
            assessment = self.poll_ready_cluster().await?.assess_confirmed(&confirmed)?;
        }
        let Assessment { survivors, lost_nodes: lost, .. } = assessment;
        warn!(recovery = %id, shards = survivors.len(), ?lost, "recovering shards without a quorum");
        let change = Change::Recover { id, reason, lost, shards: survivors, now_ms: now_ms() };
        let (_, snapshot) = commit::propose(&self.cluster, &change, commit::deadline()).await?;
        find_recovery(&snapshot).ok_or(Error::Change(commit::ChangeError::Unexpected))
    }

    /// Lets the numbers on recovered shards be CLEAR again. Succeeds if no recovery is waiting for that.
    pub async fn confirm_recovery(&self, request: v1::ConfirmRecoveryRequest) -> Result<v1::RecoveryConfirmed, Error> {
        let (_, mut snapshot) = commit::propose(&self.cluster, &Change::Read, commit::deadline()).await?;
        let mut shards = Vec::new();
        if let Some(unconfirmed) = snapshot.catalog.recoveries.unconfirmed.clone() {
            if !unconfirmed.is_replayed && !request.without_replay {
                let message = "the change log has not been replayed on the recovered shards yet, so they may lack opt-outs \
                    that it has; wait for that (see dnc doctor), or confirm without the replay";
                return Err(Error::Precondition(message.into()));
            }
            let change = Change::ConfirmRecovery { recovery: unconfirmed.recovery };
            (_, snapshot) = commit::propose_and_confirm(&self.cluster, &change, commit::deadline()).await?;
            warn!(recovery = %unconfirmed.recovery, replayed = unconfirmed.is_replayed, "recovery confirmed");
            shards.extend(unconfirmed.shards.iter().map(|shard| shard.0));
        }
        Ok(v1::RecoveryConfirmed { shards, revision: snapshot.catalog.view_revision })
    }
}

// === impl NodeReports ===

impl NodeReports {
    /// Returns the current assessment if it matches `confirmed` exactly, unless the lost nodes also host a shard that
    /// may or may not be recoverable.
    fn assess_confirmed(&self, confirmed: &Confirmation) -> Result<Assessment, Error> {
        let assessment = Assessment::new(&self.snapshot());
        if assessment.survivors.is_empty() {
            let first = assessment.unrecoverable.first();
            let first = first.map(|shard| format!("shard {}: {}; {}", shard.shard, shard.why, shard.advice));
            let nothing_to_recover = "every shard has a quorum, so there is nothing to recover; to replace a node that lost its \
                data, use dnc cluster replace";
            return Err(Error::Precondition(first.unwrap_or_else(|| nothing_to_recover.to_owned())));
        }
        if let Some(blocker) = assessment.blocker() {
            return Err(Error::Precondition(blocker));
        }
        let shards = assessment.recoverable_shards();
        let mismatched_field = match () {
            () if confirmed.shards != shards => "shards",
            () if confirmed.lost_nodes != assessment.lost_nodes => "gone",
            () => return Ok(assessment),
        };
        let message = format!(
            "must name exactly the shards to recover and the nodes to abandon, which are {}; preview the data \
             loss first: dnc cluster recover",
            confirmation_text(&shards, &assessment.lost_nodes)
        );
        Err(InvalidField::new(mismatched_field, message).into())
    }
}

/// Converts a completed recovery to its API form.
pub fn to_proto(recovery: &Recovery) -> v1::Recovery {
    let shard = |survivor: &Survivor| v1::RecoveredShard {
        shard: survivor.shard.0,
        survivor: survivor.node,
        term: survivor.last.term,
        index: survivor.last.index,
    };
    v1::Recovery {
        recovery_id: recovery.id.to_string(),
        why: recovery.reason.clone(),
        at: format_rfc3339(recovery.at_ms),
        gone: recovery.lost.keys().copied().collect(),
        shards: recovery.shards.iter().map(shard).collect(),
        revision: recovery.revision,
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::{FakeCluster, SHARDS};
    use dnc_core::base::failure::{Failure, FailureKind};
    use dnc_core::catalog::NodeMode;

    use super::super::fixture::FakeReports;
    use super::*;

    /// Creates a cluster with all shards on nodes 1, 2 and 3, in which the nodes in `down` do not respond.
    fn cluster_with_nodes_down(down: &[NodeId]) -> (FakeCluster, ClusterAdmin) {
        let fake = FakeCluster::bootstrapped();
        let reports = FakeReports::healthy(&fake.snapshot().catalog);
        fake.set_replicas(down.iter().fold(reports, |reports, node| reports.with_node_down(*node)).nodes);
        (fake.clone(), ClusterAdmin::new(fake.into()))
    }

    fn recover_request(shards: impl IntoIterator<Item = u32>) -> v1::RecoverShardsRequest {
        v1::RecoverShardsRequest {
            shards: shards.into_iter().collect(),
            why: "two machines burnt".into(),
            request_id: "0123456789abcdef0123456789abcdef".into(),
            gone: vec![2, 3],
        }
    }

    #[tokio::test]
    async fn preview_reports_survivors_and_data_loss_without_changes() {
        let (fake, admin) = cluster_with_nodes_down(&[2, 3]);
        let before = fake.snapshot().catalog.clone();
        let preview = admin.preview_recovery().await.expect("a preview");
        assert_eq!((preview.shards.len(), preview.confirm.as_str()), (SHARDS as usize, "shard-0..15,node-2,node-3"));
        let states: Vec<&str> = preview.shards[0].replicas.iter().map(|replica| replica.state.as_str()).collect();
        assert_eq!((preview.shards[0].survivor, states), (1, vec!["survivor", "gone", "gone"]));
        assert_eq!((preview.shards[0].replicas[0].term, preview.shards[0].replicas[0].index), (1, 100));
        assert_eq!(preview.gone.iter().map(|node| node.node).collect::<Vec<_>>(), [2, 3]);
        assert!(preview.warnings.iter().any(|warning| warning.contains("re-import opt-outs")));
        assert_eq!(fake.snapshot().catalog, before);
    }

    #[tokio::test(start_paused = true)]
    async fn confirmed_recovery_is_idempotent_and_recorded_in_history() {
        let (fake, admin) = cluster_with_nodes_down(&[2, 3]);
        let recovery = admin.recover(recover_request(0..SHARDS)).await.expect("the recovery should succeed");
        assert_eq!((recovery.gone.as_slice(), recovery.shards.len()), (&[2, 3][..], SHARDS as usize));
        let catalog = fake.snapshot().catalog.clone();
        assert_eq!((catalog.shard_map.replicas(ShardId(4)), catalog.node_mode(2)), (&[1][..], NodeMode::Lost));
        assert_eq!(admin.recover(recover_request(0..SHARDS)).await.expect("the retry should succeed"), recovery);
        assert_eq!(admin.history().await.recoveries, [recovery]);
        // The survivor has not switched to the shard's new generation (its Raft group after the recovery) yet. That
        // must not cause another recovery.
        assert!(admin.preview_recovery().await.expect("a preview").shards.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn recovery_requires_exact_confirmation_and_lost_quorum() {
        let (fake, admin) = cluster_with_nodes_down(&[2, 3]);
        let before = fake.snapshot().catalog.clone();
        for shards in [0..0, 0..3, 0..SHARDS + 1] {
            let error = admin.recover(recover_request(shards)).await.expect_err("the shards do not match");
            assert!(
                error.kind() == FailureKind::Invalid && error.to_string().contains("shard-0..15,node-2,node-3"),
                "{error}"
            );
        }
        for lost_nodes in [vec![], vec![2], vec![1, 2, 3]] {
            let error =
                admin.recover(v1::RecoverShardsRequest { gone: lost_nodes, ..recover_request(0..SHARDS) }).await;
            let error = error.expect_err("the lost nodes do not match");
            assert_eq!(error.invalid_field().map(|error| error.field), Some("gone"), "{error}");
        }
        let blank_reason = v1::RecoverShardsRequest { why: " ".into(), ..recover_request(0..SHARDS) };
        assert_eq!(admin.recover(blank_reason).await.expect_err("no reason").kind(), FailureKind::Invalid);
        assert_eq!(fake.snapshot().catalog, before);
        let (_, admin) = cluster_with_nodes_down(&[3]);
        let error = admin.recover(recover_request([0])).await.expect_err("the shard has a quorum");
        assert!(
            error.kind() == FailureKind::Precondition && error.to_string().contains("dnc cluster replace"),
            "{error}"
        );
        let (_, admin) = cluster_with_nodes_down(&[1, 2, 3]);
        let error = admin.recover(recover_request([0])).await.expect_err("no replica survives");
        assert!(error.to_string().contains("dnc backup restore"), "{error}");
        let preview = admin.preview_recovery().await.expect("a preview");
        assert!(preview.shards.is_empty() && preview.warnings.is_empty() && preview.refused.len() == SHARDS as usize);
    }
}
