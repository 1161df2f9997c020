use dnc_cluster::testing::FakeCluster;
use dnc_core::optouts::undo::{Undo, UndoTarget};
use dnc_proto::v1;

use super::*;

const TENANT: TenantId = TenantId(1);

fn history(cluster: FakeCluster) -> History {
    History::new(cluster.into(), Duration::from_secs(1))
}

fn start(kind: &str) -> v1::StartImportRecordRequest {
    v1::StartImportRecordRequest { kind: kind.into(), request_id: RequestId(7).to_string(), ..Default::default() }
}

#[tokio::test(start_paused = true)]
async fn below_level_6_a_job_runs_without_a_record_and_tags_nothing() {
    let history = history(FakeCluster::bootstrapped());
    assert_eq!(history.start(TENANT, start("opt_outs")).await.unwrap(), Default::default());
    assert_eq!(history.opt_out_import(&RequestId(7).to_string()).await.unwrap(), None);
}

#[tokio::test]
async fn a_receipt_cannot_be_overwritten_or_read_by_another_tenant() {
    let history = history(FakeCluster::at_latest_level());
    for receipt in ["first", "second"] {
        let id = history.start(TENANT, start("scrub")).await.unwrap().import_id;
        let result = v1::FinishImportRecordRequest { import_id: id.clone(), receipt: receipt.into(), counts: vec![] };
        history.finish(TENANT, result).await.unwrap();
        assert_eq!(history.get(TENANT, &id).await.unwrap().details.receipt, "first");
        assert!(matches!(history.get(TenantId(2), &id).await, Err(Error::UnknownImport)));
    }
}

#[test]
fn entry_ids_differ_from_the_released_ones_only_after_an_undo() {
    assert_eq!(entry_namespace(RequestId(7), Some(RequestId(0x100))), RequestId(7));
    assert_ne!(entry_namespace(RequestId(7), Some(RequestId(0x101))), RequestId(7));
}

#[tokio::test]
async fn restored_exemption_ends_again_if_a_replacement_started_during_the_undo() {
    let (cluster, timeout) = (FakeCluster::at_latest_level(), Duration::from_secs(1));
    let (history, number) = (History::new(cluster.shared(), timeout), "2015550100".parse().unwrap());
    let grant = v1::GrantExemptionRequest {
        phone_number: "2015550100".into(),
        ground: "purchase".into(),
        since: dnc_clock::today().to_string(),
        granted_by: "undo".into(),
        source: "crm".into(),
        ..Default::default()
    };
    dnc_optouts::exempt::Exemptions::new(cluster.shared(), timeout).grant(TENANT, grant).await.unwrap();
    let stored = async || history.number_history(TENANT, number).await.unwrap().exemptions.remove(0);
    let undo = Undo {
        tenant: TENANT,
        target: UndoTarget::OptOut(RequestId(1)),
        numbers: [number].into(),
        reason: "typo".into(),
        author: String::new(),
        at_ms: stored().await.0.granted_ms,
        replacements: Default::default(),
    };
    let shard = ShardId(number.block().shard(history.shards()));
    assert_eq!(history.end_if_replaced(shard, &undo).await.unwrap(), 0);
    let replacement = v1::StartImportRecordRequest { replace: true, source: "crm".into(), ..start("exemptions") };
    history.start(TENANT, replacement).await.unwrap();
    assert_eq!(history.end_if_replaced(shard, &undo).await.unwrap(), 1);
    assert!(stored().await.1.is_some());
}
