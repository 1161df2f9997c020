use dnc_cluster::testing::FakeCluster;
use dnc_proto::v1;

use super::*;

const TENANT: TenantId = TenantId(1);

#[tokio::test]
async fn a_repeated_opt_out_that_is_not_stored_protects_the_stored_one_from_an_undo() {
    let service = Suppressions::new(FakeCluster::at_latest_level().into(), Duration::from_secs(1));
    let details = v1::AddSuppressionRequest { reason: "STOP".into(), added_by: "sms".into(), ..Default::default() };
    let number = "2015550100".parse().unwrap();
    for is_repeat in [false, true] {
        assert_eq!(service.add_unless_repeated(TENANT, number, &details).await.unwrap(), !is_repeat);
        let stored = service.equivalents(TENANT, number, "").await;
        assert_eq!((stored.added_ms.len(), stored.is_protected), (1, is_repeat));
    }
}

#[tokio::test]
async fn a_repeated_opt_out_is_stored_while_the_removal_of_the_first_can_still_be_replayed() {
    let cluster = FakeCluster::at_latest_level();
    let service = Suppressions::new(cluster.shared(), Duration::from_secs(1));
    let details = v1::AddSuppressionRequest { reason: "STOP".into(), added_by: "sms".into(), ..Default::default() };
    let number = "2015550100".parse().unwrap();
    service.add_unless_repeated(TENANT, number, &details).await.unwrap();
    let mut catalog = cluster.snapshot().catalog.clone();
    catalog.recoveries.unconfirmed = Some(dnc_core::catalog::UnconfirmedRecovery {
        recovery: RequestId(1),
        shards: (0..catalog.shard_map.shards()).map(dnc_core::base::ids::ShardId).collect(),
        is_replayed: false,
        complete_through_ms: None,
    });
    catalog.revision += 1;
    catalog.view_revision = catalog.revision;
    cluster.set_catalog(catalog);
    assert!(!service.add_unless_repeated(TENANT, number, &details).await.unwrap());
    assert_eq!(service.active_opt_outs(TENANT, number).await.unwrap().len(), 2);
}
