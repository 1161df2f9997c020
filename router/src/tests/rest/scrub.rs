//! Scrubs of uploaded lead files.

use std::io::{Cursor, read_to_string};

use axum::body::to_bytes;
use axum::http::StatusCode;
use dnc_cluster::testing::{FakeCluster, clear_evaluation, listed_evaluation, number};
use serde_json::{Value, json};

use super::{expect_json, expect_problem, post_text, send};

const LEADS: &str = "Name,Phone\nAnn,201-555-0100\nBo,201-555-0101\n";

#[tokio::test(flavor = "multi_thread")]
async fn upload_over_the_body_and_bulk_limits_returns_a_zip_of_results() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550101"), listed_evaluation("federal"));
    for unlisted in ["2015550100", "2015550102"] {
        fake.set_evaluation(number(unlisted), clear_evaluation("federal"));
    }
    let leads = LEADS.to_owned() + &"Cy,201-555-0102\n".repeat(500);
    let response = send(&fake, post_text("/api/v1/dnc/scrub?file_name=leads.csv", "text/csv", leads.clone())).await;
    assert_eq!(response.status(), StatusCode::OK);
    let bytes = to_bytes(response.into_body(), 1 << 20).await.expect("a body");
    let mut zip = zip::ZipArchive::new(Cursor::new(bytes)).expect("a zip");
    let mut file = |name: &str| read_to_string(zip.by_name(name).expect("a result")).expect("text");
    assert_eq!(file("clean.csv"), leads.replace("Bo,201-555-0101\n", ""));
    assert!(file("blocked.csv").contains("Bo,201-555-0101,LISTED,federal_dnc_registry"));
    let receipt: Value = serde_json::from_str(&file("receipt.json")).expect("JSON");
    assert_eq!((&receipt["tenant"], &receipt["input"]["name"]), (&json!("default"), &json!("leads.csv")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_shows_the_columns() {
    let request = post_text("/api/v1/dnc/scrub?dry_run=true", "text/csv", LEADS);
    let preview = expect_json(&FakeCluster::bootstrapped(), request, StatusCode::OK).await;
    let table = &preview["tables"][0];
    assert_eq!(
        (&table["phone_columns"], &table["rows"], &table["sample"][0][0]),
        (&json!([1]), &json!(2), &json!("Ann"))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_uploads_and_parameters_are_rejected() {
    for (query, media_type, body) in [
        ("", "text/csv", ""),
        ("", "text/csv", "Name,City\nAnn,Newark\n"),
        ("", "multipart/form-data; boundary=x", LEADS),
        ("?annotate=true&blank_blocked=true", "text/csv", LEADS),
        ("?default_country=1000", "text/csv", LEADS),
    ] {
        let request = post_text(&format!("/api/v1/dnc/scrub{query}"), media_type, body);
        expect_problem(&FakeCluster::bootstrapped(), request, StatusCode::BAD_REQUEST).await;
    }
}
