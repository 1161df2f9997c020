//! Tests of syncs over HTTP, including server failures.

use tokio::time::Instant;

use super::server::{MockServer, Reply};
use super::*;

/// Returns the list's URL path. Its query has a secret that must not leak.
fn path() -> String {
    format!("/lists/{}?token=in-the-query", list_name("201"))
}

/// Creates a cluster and syncs a first list. The server then responds with `replies`.
async fn setup_synced(replies: Vec<Reply>) -> (Fixture, MockServer) {
    let server = MockServer::start([Reply::file(LIST)].into_iter().chain(replies)).await;
    let fixture = Fixture::new(&server.url(&path()), options()).with_key("the-key");
    let first = fixture.sync().await;
    assert_eq!((first.outcome, first.added), (SyncOutcome::Done, 2), "{first:?}");
    (fixture, server)
}

/// Asserts that the second sync fails with `expected` after `requests` requests, leaks no secret and changes nothing.
async fn assert_sync_fails(replies: Vec<Reply>, expected: &str, requests: usize) {
    let (fixture, server) = setup_synced(replies).await;
    let active = fixture.registry().active;
    let failed = fixture.sync().await;
    assert_eq!(failed.outcome, SyncOutcome::Failed, "{failed:?}");
    let message = &failed.message;
    assert!(message.contains(expected), "{message}");
    assert!(message.contains(&format!("http://{}/lists/", server.address)), "{message}");
    assert!(!message.contains("the-key") && !message.contains("in-the-query"), "{message}");
    assert_eq!((fixture.registry().active, fixture.listed_count()), (active, 2));
    assert_eq!(server.requests().len() - 1, requests, "{message}");
}

#[tokio::test]
async fn sends_the_key_and_refetches_only_if_the_etag_changed() {
    let tagged = Reply::with_headers(LIST, "ETag: \"one\"\r\n");
    let changed = Reply::with_headers("201,5550101\n", "ETag: \"two\"\r\n");
    let server = MockServer::start([tagged, Reply::status("304 Not Modified", ""), changed]).await;
    let fixture = Fixture::new(&server.url(&path()), options()).with_key("the-key");
    assert_eq!(fixture.sync().await.outcome, SyncOutcome::Done);
    let unchanged = fixture.sync().await;
    assert_eq!(unchanged.outcome, SyncOutcome::Skipped, "{unchanged:?}");
    let record = fixture.sync().await;
    assert_eq!((record.outcome, record.removed, fixture.listed_count()), (SyncOutcome::Done, 1, 1), "{record:?}");
    let requests = server.requests();
    assert!(requests.iter().all(|request| request.to_lowercase().contains("authorization: bearer the-key")));
    assert!(!requests[0].to_lowercase().contains("if-none-match"));
    assert!(requests[1].to_lowercase().contains("if-none-match: \"one\""), "{}", requests[1]);
}

#[tokio::test]
async fn unchanged_list_without_etag_is_fetched_but_not_reimported() {
    let (fixture, server) = setup_synced(Vec::new()).await;
    let active = fixture.registry().active;
    assert_eq!(fixture.sync().await.outcome, SyncOutcome::Skipped);
    assert_eq!((fixture.registry().active, server.requests().len()), (active, 2));
}

#[tokio::test]
async fn transient_failures_are_retried() {
    let replies = vec![
        Reply::status("500 Internal Server Error", ""),
        Reply::raw("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n201,5550"),
        Reply::file("201,5550101\n"),
    ];
    let (fixture, server) = setup_synced(replies).await;
    let record = fixture.sync().await;
    assert_eq!((record.outcome, record.removed), (SyncOutcome::Done, 1), "{record:?}");
    assert_eq!(server.requests().len(), 4);
}

#[tokio::test]
async fn truncated_body_is_never_imported() {
    // Truncated at a line boundary, which the parser could not detect.
    let truncated = Reply::raw("HTTP/1.1 200 OK\r\nContent-Length: 24\r\n\r\n201,5550100\n");
    assert_sync_fails(vec![truncated], "after 3 attempts", 3).await;
    let chunk = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nc\r\n201,5550100\n\r\n";
    assert_sync_fails(vec![Reply::raw(chunk)], "connection lost", 3).await;
    let no_length = Reply::raw("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n201,5550100\n");
    assert_sync_fails(vec![no_length], "no Content-Length", 1).await;
}

#[tokio::test]
async fn stalled_server_times_out() {
    assert_sync_fails(
        vec![Reply::stall_after("HTTP/1.1 200 OK\r\nContent-Length: 24\r\n\r\n201,55")],
        "timed out waiting for data",
        3,
    )
    .await;
    assert_sync_fails(vec![Reply::stall_after("")], "timed out waiting for data", 3).await;
}

#[tokio::test]
async fn permanent_errors_are_not_retried() {
    assert_sync_fails(vec![Reply::status("401 Unauthorized", "")], "401", 1).await;
    assert_sync_fails(vec![Reply::status("404 Not Found", "")], "404", 1).await;
    assert_sync_fails(vec![Reply::status("429 Too Many Requests", "Retry-After: 86400\r\n")], "86400 s", 1).await;
    assert_sync_fails(vec![Reply::status("503 Service Unavailable", "")], "503", 3).await;
}

#[tokio::test]
async fn retry_after_is_honored() {
    let busy = Reply::status("429 Too Many Requests", "Retry-After: 1\r\n");
    let (fixture, _server) = setup_synced(vec![busy, Reply::file("201,5550101\n")]).await;
    let start = Instant::now();
    assert_eq!(fixture.sync().await.outcome, SyncOutcome::Done);
    assert!(start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn redirects_are_limited_and_do_not_leak_the_key() {
    let target = MockServer::start([Reply::file("201,5550101\n")]).await;
    let redirect = |to: &str| Reply::status("302 Found", &format!("Location: {to}\r\n"));
    let (fixture, _server) = setup_synced(vec![redirect(&target.url(&format!("/{}", list_name("201"))))]).await;
    let record = fixture.sync().await;
    assert_eq!((record.outcome, record.removed), (SyncOutcome::Done, 1), "{record:?}");
    let request = target.requests()[0].to_lowercase();
    assert!(!request.contains("the-key") && !request.contains("in-the-query"), "{request}");
    // A redirect loop.
    assert_sync_fails(vec![redirect(&path())], "redirects", 6).await;
}

#[tokio::test]
async fn oversized_file_is_rejected() {
    let large = "201,5550100\n".repeat(10_000);
    assert_sync_fails(vec![Reply::file(&large)], "limit of 100000 bytes", 1).await;
}

#[tokio::test]
async fn dated_url_uses_the_latest_day_with_a_file() {
    let yesterday = clock::today().yesterday().expect("date in range");
    let request_line = format!("GET /{yesterday}.csv ");
    let server = MockServer::start_with(move |request| {
        let exists = request.starts_with(&request_line);
        Some(if exists { Reply::file("phone\n2015550100\n") } else { Reply::status("404 Not Found", "") })
    });
    let server = server.await;
    let fixture = Fixture::new(&server.url("/{date}.csv"), options());
    fixture.fake.create_registry("people", RegistryKind::Litigation);
    let registry = fixture.fake.snapshot().catalog.registry_named("people").expect("registry exists").clone();
    let settings = Settings { fetch: fixture.registry().settings.fetch, rate_limit: 1_000, ..registry.settings };
    fixture.fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
    let handle = fixture.syncs.start("people").await.expect("started");
    let record = fixture.syncs.wait(&handle, MAX_WAIT).await.expect("the sync should finish");
    assert_eq!((record.outcome, record.added), (SyncOutcome::Done, 1), "{record:?}");
    let snapshot = fixture.fake.snapshot();
    let people = snapshot.catalog.registry_named("people").expect("registry exists");
    assert_eq!(people.active_version().expect("active").1.coverage.oldest_list_date(), Some(yesterday));
}

#[tokio::test]
async fn undecryptable_key_fails_the_sync() {
    let server = MockServer::start([Reply::file(LIST)]).await;
    let fixture = Fixture::new(&server.url(&path()), options()).with_key("the-key");
    let fixture = Fixture { syncs: fixture.syncs.clone().with_secrets(Secrets::default()), ..fixture };
    let failed = fixture.sync().await;
    assert_eq!(failed.outcome, SyncOutcome::Failed);
    assert!(failed.message.contains("key"), "{}", failed.message);
    assert_eq!(server.requests().len(), 0);
}
