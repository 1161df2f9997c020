//! Tests of single-number lookups at a list's provider.

use dnc_cluster::testing::{clear_evaluation, listed_evaluation, number};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;

use super::server::{MockServer, Reply};
use super::*;
use crate::sync::lookup::LocalStatus;

const NUMBER: &str = "201-555-0100";

/// Creates a cluster with a list for area code 201, whose provider responds to lookups with `reply`.
async fn setup(reply: Reply) -> (Fixture, MockServer) {
    let dir = tempfile::tempdir().expect("temp dir");
    std::fs::write(dir.path().join(list_name("201")), LIST).expect("written");
    let server = MockServer::start([reply]).await;
    let fixture = Fixture::new(&format!("file://{}", dir.path().display()), options()).with_key("the-key");
    assert_eq!(fixture.sync().await.outcome, SyncOutcome::Done);
    fixture.update_fetch(|fetch| fetch.lookup_url = server.url("/one/{number}"));
    (fixture, server)
}

#[tokio::test]
async fn lookup_compares_provider_and_local_results() {
    let (fixture, server) = setup(Reply::file(r#"{"listed": true}"#)).await;
    let lookup = |number: &'static str| fixture.syncs.lookup(DEFAULT_TENANT_ID, "federal", number);
    fixture.fake.set_evaluation(number(NUMBER), listed_evaluation("federal"));
    let matching = lookup(NUMBER).await.expect("looked up");
    assert_eq!(
        (matching.provider_listed, matching.local, matching.results_agree()),
        (true, LocalStatus::Listed, Some(true))
    );
    fixture.fake.set_evaluation(number(NUMBER), clear_evaluation("federal"));
    let mismatch = lookup(NUMBER).await.expect("looked up");
    assert_eq!((mismatch.local, mismatch.results_agree()), (LocalStatus::NotListed, Some(false)));
    fixture.fake.set_evaluation(number("212-555-0100"), clear_evaluation("other"));
    let uncovered = lookup("212-555-0100").await.expect("looked up");
    assert_eq!((uncovered.local, uncovered.results_agree()), (LocalStatus::NotCovered, None));
    let request = &server.requests()[0];
    assert!(request.starts_with("GET /one/12015550100 "), "{request}");
    assert!(request.to_lowercase().contains("authorization: bearer the-key"), "{request}");
}

#[tokio::test]
async fn provider_errors_do_not_reveal_the_number() {
    for reply in [
        Reply::status("500 Internal Server Error", ""),
        Reply::status("401 Unauthorized", ""),
        Reply::file("maybe"),
        Reply::stall_after(""),
    ] {
        let (fixture, _server) = setup(reply).await;
        let error = fixture
            .syncs
            .lookup(DEFAULT_TENANT_ID, "federal", NUMBER)
            .await
            .expect_err("the lookup should fail")
            .to_string();
        assert!(error.contains("127.0.0.1") && !error.contains("5550100"), "{error}");
    }
    let (fixture, _server) = setup(Reply::status("404 Not Found", "")).await;
    let result = fixture.syncs.lookup(DEFAULT_TENANT_ID, "federal", NUMBER).await.expect("not listed");
    assert!(!result.provider_listed);
}

#[tokio::test]
async fn invalid_number_or_missing_url_is_rejected() {
    let fixture = Fixture::new("file:///nowhere", options());
    let lookup = |number: &'static str| fixture.syncs.lookup(DEFAULT_TENANT_ID, "federal", number);
    assert!(matches!(lookup("nonsense").await, Err(Error::Invalid(invalid)) if invalid.field == "phone_number"));
    assert!(matches!(lookup(NUMBER).await, Err(Error::NoLookupUrl(_))));
}

#[tokio::test(start_paused = true)]
async fn lookups_over_the_rate_limit_are_rejected_immediately() {
    let fixture = Fixture::new("file:///nowhere", SyncOptions { lookup_ms: 10, ..options() });
    fixture.update_fetch(|fetch| fetch.lookup_url = "http://127.0.0.1:1/{number}".into());
    let registry = fixture.registry();
    let settings = Settings { rate_limit: 1, ..registry.settings.clone() };
    fixture.fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
    assert!(matches!(
        fixture.syncs.lookup(DEFAULT_TENANT_ID, "federal", NUMBER).await,
        Err(Error::ProviderUnavailable(_))
    ));
    assert!(matches!(fixture.syncs.lookup(DEFAULT_TENANT_ID, "federal", NUMBER).await, Err(Error::RateLimited(_))));
}
