//! Tests routine list operations. A number is CLEAR only if every registry that must cover its area code has a list for
//! it.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::DevCluster;
use dnc_tests::http;
use dnc_tests::numbers::today;
use serde_json::{Value, json};

const DENVER: &str = "+13035550142";
const CHICAGO: &str = "+13125550142";
const MEMPHIS: &str = "+19015550142";

/// A single-process cluster with helpers for its REST API.
struct RestFixture {
    cluster: DevCluster,
}

impl RestFixture {
    async fn send(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let (content_type, text) = match body {
            Value::String(list) => ("application/octet-stream", list.clone()),
            body => ("application/json", body.to_string()),
        };
        let path = format!("/api/v1/dnc/{path}");
        let response =
            http::send(self.cluster.rest_addr(), method, &path, &[("content-type", content_type)], text).await?;
        ensure!(matches!(response.status, 200 | 201), "{method} {path}: {} {}", response.status, response.text());
        response.json()
    }

    /// Imports a list with 1 fictional number in `area`. The list covers only that area code unless `everywhere` is
    /// set.
    async fn import(&self, registry: &str, area: &str, everywhere: bool) -> Result<Value> {
        let covers = if everywhere { "everywhere=true".into() } else { format!("covers={area}") };
        let query = format!("import?registry={registry}&list_date={}&file_name=list.csv&force=true&{covers}", today());
        self.send("POST", &query, &json!(format!("phone\n{area}5550100\n"))).await
    }

    /// Returns each number's verdict and its first missing list as `<registry> <fault>` (empty if none is missing).
    async fn check(&self, numbers: &[&str]) -> Result<Vec<(String, String)>> {
        let response = self.send("POST", "check/bulk", &json!({ "phone_numbers": numbers })).await?;
        let results = response["results"].as_array().context("results")?;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        Ok(results
            .iter()
            .map(|result| {
                let missing = &result["missing"][0];
                let reason = format!("{} {}", text(&missing["registry"]), text(&missing["fault"]));
                (text(&result["verdict"]), reason.trim().to_owned())
            })
            .collect())
    }

    async fn expect_results(&self, expected: &[(&str, &str)]) -> Result<()> {
        let numbers: Vec<&str> = expected.iter().map(|(number, _)| *number).collect();
        for ((verdict, reason), (number, expected)) in self.check(&numbers).await?.iter().zip(expected) {
            let actual = if reason.is_empty() { verdict } else { reason };
            ensure!(actual == expected, "{number}: got {actual:?}, expected {expected:?}");
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_operations_never_clear_an_uncovered_number() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let binary = dnc()?;
    let api = RestFixture { cluster: DevCluster::start(&binary, dir.path()).await? };
    api.expect_results(&[(DENVER, "federal never_loaded")]).await?;

    // A US list that covers "everywhere" does not cover Toronto, Trinidad or Munich.
    api.import("federal", "303", /* everywhere */ true).await?;
    let abroad = ["+16475550142", "+18685550142", "+498912345678"];
    api.expect_results(&abroad.map(|number| (number, "no_registry"))).await?;
    api.expect_results(&[(DENVER, "CLEAR"), (CHICAGO, "CLEAR"), (MEMPHIS, "CLEAR")]).await?;

    // A state registry that exists but has no list yet.
    let colorado = json!({ "name": "co", "type": "state", "jurisdiction": "CO" });
    let created = api.send("POST", "registries", &colorado).await?;
    ensure!(created["uncovered"].as_array().is_some_and(|areas| areas.contains(&json!("303"))), "{created}");
    ensure!(created["notes"][0].as_str().is_some_and(|note| note.contains("dnc import --registry co")), "{created}");
    api.expect_results(&[(DENVER, "co never_loaded"), (MEMPHIS, "CLEAR")]).await?;

    // A rollback loses the coverage of one area code, and disabling the registry loses all of its coverage.
    api.send("POST", "registries", &json!({ "name": "suits", "type": "litigation" })).await?;
    api.import("suits", "312", /* everywhere */ false).await?;
    api.import("suits", "901", /* everywhere */ false).await?;
    let rolled_back = api.send("POST", "registries/suits/rollback", &json!({})).await?;
    ensure!(rolled_back["notes"][0].as_str().is_some_and(|note| note.contains("901")), "{rolled_back}");
    api.expect_results(&[(CHICAGO, "CLEAR"), (MEMPHIS, "suits not_covered")]).await?;
    api.send("PATCH", "registries/suits", &json!({ "enabled": false })).await?;
    api.expect_results(&[(CHICAGO, "suits disabled"), (MEMPHIS, "suits disabled")]).await?;

    // The CLI prints how to fix missing coverage. It can also waive area codes, so that the registry need not cover
    // them.
    let run = |arguments: &[&str]| {
        let mut command = Command::new(&binary);
        command.args(arguments).env("DNC_ROUTER", format!("http://{}", api.cluster.grpc_addr()));
        async move { tokio::task::spawn_blocking(move || command.output()).await?.context("run dnc") }
    };
    let output = run(&["check", MEMPHIS]).await?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.code() == Some(1) && stderr.contains("dnc registry update suits --enabled true"), "{stderr}");
    let without_reason = run(&["registry", "update", "suits", "--waive", "901"]).await?;
    ensure!(!without_reason.status.success(), "a waiver needs a reason");
    let waived = run(&["registry", "update", "suits", "--waive", "us-tn", "--because", "we sold that branch"]).await?;
    ensure!(waived.status.success(), "{}", String::from_utf8_lossy(&waived.stderr));
    api.expect_results(&[(CHICAGO, "suits disabled"), (MEMPHIS, "CLEAR"), (DENVER, "co never_loaded")]).await?;
    api.send("DELETE", "registries/suits", &Value::Null).await?;
    api.import("co", "303", /* everywhere */ false).await?;
    api.expect_results(&[(CHICAGO, "CLEAR"), (DENVER, "CLEAR"), ("+17195550142", "co not_covered")]).await?;
    api.cluster.stop().await
}
