//! List imports and versions over REST.
//!
//! In the JSON, `beyond_guard` means that a list shrinks or grows more than its registry allows, and `stopped` lists
//! the area codes that failed this safety check.

use axum::body::Body;
use axum::http::{Request, StatusCode};
use dnc_cluster::testing::FakeCluster;
use futures::stream;
use prost::bytes::Bytes;

use super::{body, expect_json, expect_problem, get, post_text, send};

const FILE: &str = "2026-11-9_201_x.txt";

fn path(extra_query: &str) -> String {
    let yesterday = dnc_clock::today().yesterday().expect("a valid date");
    format!("/api/v1/dnc/import?registry=federal&list_date={yesterday}{extra_query}")
}

fn raw_upload(content: impl Into<Body>, extra_query: &str) -> Request<Body> {
    post_text(&path(&format!("&file_name={FILE}{extra_query}")), "application/octet-stream", content)
}

fn active_count(fake: &FakeCluster) -> usize {
    fake.numbers("federal").len()
}

#[tokio::test]
async fn raw_body_is_imported_and_changes_are_reported() {
    let fake = FakeCluster::bootstrapped();
    // Larger than the limit for other bodies, but under 1,000 numbers: from that size, an import reads the previous
    // version's data, which the fake cluster does not store.
    let list: String = (0..900).map(|line| format!("201,555{line:04}\n")).collect();
    let result = expect_json(&fake, raw_upload(list, ""), StatusCode::OK).await;
    assert_eq!((result["added"].as_u64(), result["kind"].as_str()), (Some(900), Some("full")));
    assert_eq!(result["files"][0]["name"], FILE);
    assert_eq!(active_count(&fake), 900);
    let result = expect_json(&fake, raw_upload("201,5550100\n", "&dry_run=true"), StatusCode::OK).await;
    assert_eq!((result["dry_run"].as_bool(), result["beyond_guard"].as_bool()), (Some(true), Some(true)));
    assert!(result.get("added").is_none() && result.get("version").is_none());
    assert_eq!(active_count(&fake), 900);
}

#[tokio::test]
async fn rejected_lines_are_returned_on_request() {
    let fake = FakeCluster::bootstrapped();
    let list = "201,5550100\n201,555x\n";
    expect_problem(&fake, raw_upload(list, "&rejects=true"), StatusCode::BAD_REQUEST).await;
    let result =
        expect_json(&fake, raw_upload(list, "&rejects=true&dry_run=true&max_bad_lines=4294967295"), StatusCode::OK)
            .await;
    assert_eq!(result["rejects"], "phone_number,rejected_because\n\"201,555x\",not a number\n");
    let result = expect_json(&fake, raw_upload(list, "&dry_run=true&max_bad_lines=1"), StatusCode::OK).await;
    assert!(result.get("rejects").is_none());
}

#[tokio::test]
async fn a_form_can_have_several_files() {
    let fake = FakeCluster::bootstrapped();
    let form = format!(
        "--x\r\ncontent-disposition: form-data; name=\"a\"; filename=\"{FILE}\"\r\n\r\n201,5550100\n\r\n\
         --x\r\ncontent-disposition: form-data; name=\"b\"; filename=\"2026-11-9_818_x.txt\"\r\n\r\n818,5550100\n\r\n"
    );
    let media_type = "multipart/form-data; boundary=x";
    let truncated = post_text(&path(""), media_type, form.clone());
    expect_problem(&fake, truncated, StatusCode::BAD_REQUEST).await;
    assert_eq!(active_count(&fake), 0, "a truncated form should change nothing");
    let complete = post_text(&path(""), media_type, form.clone() + "--x--\r\n");
    let result = expect_json(&fake, complete, StatusCode::OK).await;
    assert_eq!(result["files"].as_array().map(Vec::len), Some(2));
    assert_eq!(active_count(&fake), 2);
    let field = "--x\r\ncontent-disposition: form-data; name=\"registry\"\r\n\r\nfederal\r\n--x--\r\n";
    expect_problem(&fake, post_text(&path(""), media_type, field), StatusCode::BAD_REQUEST).await;
}

#[tokio::test]
async fn truncated_body_changes_nothing() {
    let fake = FakeCluster::bootstrapped();
    let chunks = [Ok(Bytes::from("201,5550100\n")), Err(std::io::Error::other("gone"))];
    let broken = raw_upload(Body::from_stream(stream::iter(chunks)), "");
    expect_problem(&fake, broken, StatusCode::BAD_REQUEST).await;
    let mut short = raw_upload("201,5550100\n", "");
    short.headers_mut().insert("content-length", "100".parse().expect("a number"));
    expect_problem(&fake, short, StatusCode::BAD_REQUEST).await;
    assert_eq!(active_count(&fake), 0);
}

#[tokio::test(start_paused = true)]
async fn slow_import_succeeds_but_idle_upload_times_out() {
    let fake = FakeCluster::bootstrapped();
    let slow = stream::unfold(0, |i| async move {
        tokio::time::sleep(std::time::Duration::from_secs(20)).await;
        (i < 3).then(|| (Ok::<_, std::io::Error>(Bytes::from(format!("201,555010{i}\n"))), i + 1))
    });
    expect_json(&fake, raw_upload(Body::from_stream(slow), ""), StatusCode::OK).await;
    assert_eq!(active_count(&fake), 3);
    let silent = stream::pending::<Result<Bytes, std::io::Error>>();
    expect_problem(&fake, raw_upload(Body::from_stream(silent), ""), StatusCode::BAD_REQUEST).await;
}

#[tokio::test]
async fn import_errors_identify_the_field_or_line() {
    let fake = FakeCluster::bootstrapped();
    let problem = expect_problem(&fake, raw_upload("201,5550100\n201,x\n", ""), StatusCode::BAD_REQUEST).await;
    assert_eq!((problem["bad_lines"][0]["line"].as_u64(), &problem["bad_lines"][0]["file"]), (Some(2), &FILE.into()));
    let problem = expect_problem(&fake, raw_upload("201,5550100\n", "&format=pdf"), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "format");
    let unnamed = post_text(&path(""), "text/plain", "201,5550100\n");
    expect_problem(&fake, unnamed, StatusCode::BAD_REQUEST).await;
    let unknown_registry = post_text("/api/v1/dnc/import?registry=none&file_name=x.txt", "text/plain", "201,5550100\n");
    expect_problem(&fake, unknown_registry, StatusCode::NOT_FOUND).await;
}

#[tokio::test]
async fn version_held_for_review_can_be_activated_and_rolled_back() {
    let fake = FakeCluster::bootstrapped();
    let list: String = (0..200).map(|line| format!("201,555{line:04}\n")).collect();
    let first = expect_json(&fake, raw_upload(list, ""), StatusCode::OK).await;
    let problem = expect_problem(&fake, raw_upload("201,5550100\n", ""), StatusCode::CONFLICT).await;
    let held = problem["held_version"].as_u64().expect("a held version");
    assert_eq!(
        (problem["stopped"][0]["area"].as_str(), problem["stopped"][0]["after"].as_u64()),
        (Some("201"), Some(1))
    );
    let activate = |force: &str| {
        let path = format!("/api/v1/dnc/registries/federal/versions/{held}/activate{force}");
        post_text(&path, "text/plain", "")
    };
    expect_problem(&fake, activate(""), StatusCode::CONFLICT).await;
    let result = expect_json(&fake, activate("?force=true"), StatusCode::OK).await;
    assert_eq!((result["version"].as_u64(), &result["before"]), (Some(held), &first["version"]));
    assert_eq!(active_count(&fake), 1);
    let rollback = post_text(&format!("/api/v1/dnc/registries/federal/rollback?from={held}"), "text/plain", "");
    let result = expect_json(&fake, rollback, StatusCode::OK).await;
    assert_eq!(result["version"], first["version"]);
    assert_eq!(active_count(&fake), 200);
    let id = fake.snapshot().catalog.registry_named("federal").expect("created at bootstrap").id;
    let result = expect_json(&fake, get(&format!("/api/v1/dnc/registries/{id}/versions")), StatusCode::OK).await;
    let active: Vec<_> = result["versions"].as_array().expect("a list").iter().map(|v| v["active"].clone()).collect();
    assert_eq!(active, [false, true]);
    let response = send(&fake, get("/api/v1/dnc/registries/none/versions")).await;
    assert_eq!(response.status(), StatusCode::NOT_FOUND);
    assert!(body(response).await["detail"].is_string());
}
