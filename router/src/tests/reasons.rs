//! Errors and notes have the same codes in REST and gRPC, and only REST's own text names REST parameters.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use dnc_client::Client;
use dnc_cluster::testing::FakeCluster;
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use serde_json::{Value, json};
use tonic_types::StatusExt;

use crate::Options;
use crate::testing::{Oneshot, serve, services};

async fn upload(fake: &FakeCluster, path: &str, file: impl Into<Body>) -> Value {
    let request = Request::post(format!("/api/v1/dnc/{path}")).header("content-type", "application/octet-stream");
    let app = services(fake, Options::default(), None).rest(Arc::new(String::new));
    let response = app.oneshot(request.body(file.into()).unwrap()).await;
    serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap()
}

fn diagnostic<'a>(result: &'a Value, code: &str) -> &'a Value {
    result["diagnostics"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|diagnostic| diagnostic["code"] == code)
        .unwrap_or_else(|| panic!("no {code}: {result}"))
}

#[tokio::test]
async fn rejected_file_has_reason_and_typed_params_and_names_no_cli_flag() {
    for (path, file, reason, params, advice) in [
        (
            "import?registry=federal&file_name=a.txt&covers=201",
            "2015550100\n",
            "list_date_missing",
            json!({"file": "a.txt", "proposed_date": ""}),
            "list_date",
        ),
        (
            "exemptions/upload?source=crm&granted_by=a",
            "phone,brand,purchase_date,Tier\n2015550100,Acme,2026-01-05,yes\n",
            "unknown_columns",
            json!({"columns": ["Tier"], "proposal": ["where=Tier=yes"]}),
            "ignore_column",
        ),
        (
            "suppression/upload?reason=a&added_by=a",
            "phone\n2015550100\n201555\n",
            "invalid_opt_out_rows",
            json!({"count": 1, "causes": ["too_few_digits"]}),
            "to skip the invalid lines: partial=true",
        ),
        (
            "suppression/upload?reason=a&added_by=a",
            "phone,x,dnc\n2015550144,a,yes\n2015550145,b,maybe\n2015550146,201-555-0147,yes\n",
            "invalid_opt_out_rows",
            json!({"count": 2, "causes": ["unclear_flag", "number_in_unread_column"]}),
            "to read that column too: column=phone_number",
        ),
        (
            "exemptions/upload?source=crm&granted_by=a",
            "phone,since\n2015550100,2026-01-05\n",
            "invalid_exemption_rows",
            json!({"count": 1, "causes": ["basis_missing"]}),
            "the parameter ground",
        ),
        ("calls/upload", "to,time\n2015550100,2026-01-05 10:00\n", "time_zone_missing", json!({}), "time_zone="),
    ] {
        let problem = upload(&FakeCluster::at_latest_level(), path, file).await;
        assert_eq!((&problem["reason"], &problem["params"]), (&json!(reason), &params), "{problem}");
        let has_advice = |field: &str| problem[field].as_str().unwrap().contains(advice);
        assert!(has_advice("detail") && !has_advice("message") && !problem.to_string().contains("--"), "{problem}");
    }
}

#[tokio::test]
async fn a_rejected_row_has_rest_advice_only_in_its_error() {
    let file = "phone,purchase_date,expires_at\n2012000000,2026-01-01,2026-02-01T00:00:00Z\n";
    let result =
        upload(&FakeCluster::at_latest_level(), "exemptions/upload?source=crm&granted_by=a&dry_run=true", file).await;
    let has_advice = |field: &str| result["lines"][0][field].to_string().contains("replace=true");
    assert!(has_advice("error") && !has_advice("diagnostic"), "{result}");
    assert_eq!(result["lines"][0]["diagnostic"]["code"], "exemption_expired");
}

#[tokio::test]
async fn selecting_the_phone_column_of_a_removal_file_warns_that_its_flags_are_ignored() {
    let (fake, file) = (FakeCluster::at_latest_level(), "Kunde,Do Not Call\n2015590001,no\n2015590002,yes\n");
    let path = "suppression/upload-removals?reason=a&removed_by=a&dry_run=true";
    let problem = upload(&fake, path, file).await;
    assert!(problem["detail"].as_str().unwrap().contains("column=phone_number=NAME"), "{problem}");
    let result = upload(&fake, &format!("{path}&csv_column=Kunde"), file).await;
    assert!(result["notes"].to_string().contains("every row is removed"), "{result}");
    let note = result["diagnostics"].as_array().unwrap().iter().find(|note| note["code"] == "removal_flags_ignored");
    assert_eq!(note.unwrap()["level"], "warning", "{result}");
}

#[tokio::test]
async fn an_opt_out_file_with_an_action_column_gets_no_advice_about_lists() {
    let file = "phone,action\n2015560001,add\n2015560002,delete\n";
    let problem = upload(&FakeCluster::at_latest_level(), "suppression/upload?reason=a&added_by=a", file).await;
    assert_eq!(problem["reason"], "action_column", "{problem}");
}

#[tokio::test]
async fn a_missing_parameter_is_named() {
    assert_eq!(upload(&FakeCluster::at_latest_level(), "import", "").await["params"], json!({"field": "registry"}));
}

#[tokio::test]
async fn possibly_truncated_list_has_the_codes_that_the_console_checks() {
    let (fake, today) = (FakeCluster::at_latest_level(), dnc_clock::today());
    let path = |registry| {
        format!(
            "import?registry={registry}&file_name=a.txt&covers=201&list_date={today}&dry_run=true&max_bad_lines=999"
        )
    };
    let numbers: String = (0..10_000).map(|line| format!("201555{line:04}\n")).collect();
    let result = upload(&fake, &path("federal"), numbers.clone()).await;
    assert_eq!(diagnostic(&result, "list_may_be_incomplete")["params"]["areas"], json!(["201"]));

    let registry =
        v1::CreateRegistryRequest { name: "partners".into(), r#type: "partner".into(), ..Default::default() };
    services(&fake, Options::default(), None).lists.registries.create(registry).await.unwrap();
    // The result lists only the first invalid lines, so the truncated last line needs its own diagnostic.
    let result = upload(&fake, &path("partners"), numbers + &"x\n".repeat(500) + "2015560000\n20155").await;
    assert_eq!(diagnostic(&result, "last_line_truncated")["params"]["file"], "a.txt");
}

#[tokio::test]
async fn a_grpc_error_has_its_reason_for_our_client_and_for_standard_ones() {
    let (address, _stop) = serve(&FakeCluster::at_latest_level(), /* ready */ true).await;
    let client = Client::new([format!("http://{address}")]).unwrap();
    let error =
        client.create_tenant(v1::CreateTenantRequest { name: "A B".into(), ..Default::default() }).await.unwrap_err();
    let diagnostic = error.diagnostic().unwrap();
    assert_eq!((&*diagnostic.code, json!(diagnostic.params)), ("invalid_name", json!({"field": "name"})));
    assert_eq!(error.status().unwrap().get_details_error_info().unwrap().reason, "invalid_name");
}

#[test]
fn long_error_is_truncated_in_the_middle_to_fit_grpc_trailers() {
    let mut trailers = axum::http::HeaderMap::new();
    let status = dnc_api::grpc::status(&InvalidField::new("items", "a b ".repeat(9_000) + "WARNING"));
    assert!(status.message().ends_with("WARNING"));
    status.add_header(&mut trailers).unwrap();
    assert!(trailers.values().map(|value| value.len()).sum::<usize>() < 7_500);
}

#[tokio::test(start_paused = true)]
async fn the_consent_role_waits_until_no_older_release_must_read_it() {
    let fake = FakeCluster::bootstrapped();
    fake.change(dnc_core::catalog::Change::RaiseLevel { to: dnc_core::base::release::LEVEL_6 });
    let request = Request::post("/api/v1/dnc/keys").header("content-type", "application/json");
    let request = request.body(json!({"name": "agent", "role": "consent"}).to_string().into()).unwrap();
    let response = services(&fake, Options::default(), None).rest(Arc::new(String::new)).oneshot(request).await;
    let problem: Value = serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap();
    assert_eq!(problem["reason"], "upgrade_unfinished", "{problem}");
    assert!(fake.snapshot().catalog.keys.all.is_empty());
}
