//! Tests of syncs from S3, against a mock server that can only list and read objects.

use super::server::{MockServer, Reply};
use super::*;

/// Starts a mock bucket with one list, plus a partial file and a subdirectory that must be ignored.
async fn mock_bucket(content: &'static str) -> MockServer {
    MockServer::start_with(move |request| {
        let name = list_name("201");
        let line = request.lines().next().unwrap_or_default().to_owned();
        if line.starts_with("GET /lists") && line.contains("list-type=2") {
            let object = |key: &str, size: usize| {
                format!(
                    "<Contents><Key>{key}</Key><LastModified>2026-11-09T08:00:00.000Z</LastModified>\
                     <ETag>&quot;one&quot;</ETag><Size>{size}</Size></Contents>"
                )
            };
            let objects = [object(&format!("federal/{name}"), content.len()), object("federal/x.part", 1)].concat();
            let xml = format!(
                "<?xml version=\"1.0\"?><ListBucketResult><Name>lists</Name><Prefix>federal/</Prefix>\
                 <KeyCount>2</KeyCount><MaxKeys>1000</MaxKeys><IsTruncated>false</IsTruncated>{objects}\
                 <CommonPrefixes><Prefix>federal/old/</Prefix></CommonPrefixes></ListBucketResult>"
            );
            Some(Reply::with_headers(&xml, "Content-Type: application/xml\r\n"))
        } else if line.starts_with(&format!("GET /lists/federal/{name}")) {
            Some(Reply::with_headers(content, "ETag: \"one\"\r\n"))
        } else {
            Some(Reply::status("403 Forbidden", ""))
        }
    })
    .await
}

fn options_for(server: &MockServer) -> SyncOptions {
    SyncOptions { s3_endpoint: server.url(""), ..options() }
}

#[tokio::test]
async fn a_list_in_a_bucket_is_loaded_once() {
    let server = mock_bucket(LIST).await;
    let fixture = Fixture::new("s3://lists/federal", options_for(&server)).with_key("id:secret");
    let record = fixture.sync().await;
    assert_eq!((record.outcome, record.added), (SyncOutcome::Done, 2), "{record:?} {:?}", server.requests());
    let again = fixture.sync().await;
    assert_eq!(again.outcome, SyncOutcome::Skipped, "{again:?}");
    let requests = server.requests();
    assert!(requests.iter().all(|request| request.contains("AWS4-HMAC-SHA256 Credential=id/")), "{requests:?}");
    assert!(requests.iter().all(|request| !request.contains("secret")), "{requests:?}");
    let reads = requests.iter().filter(|request| request.contains(&list_name("201"))).count();
    assert_eq!(reads, 1, "an object with an unchanged ETag must not be downloaded again");
}

#[tokio::test]
async fn credential_errors_are_explained_without_the_secret() {
    let server = mock_bucket(LIST).await;
    let fixture = Fixture::new("s3://others/federal", options_for(&server)).with_key("id:secret");
    let failed = fixture.sync().await;
    assert_eq!(failed.outcome, SyncOutcome::Failed);
    assert!(failed.message.contains("the key is wrong or missing"), "{}", failed.message);
    assert!(!failed.message.contains("secret"), "{}", failed.message);
    let malformed_key = Fixture::new("s3://lists/federal", options_for(&server)).with_key("secret");
    let failed = malformed_key.sync().await;
    assert!(
        failed.message.contains("ACCESS_KEY_ID:SECRET_ACCESS_KEY") && !failed.message.contains("secret,"),
        "{}",
        failed.message
    );
}
