//! An opt-out has the same effect whether it arrives by REST, gRPC, the CLI or a file import. In the API, a suppression
//! is an opt-out, and `ground` is an exemption's legal basis.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::{AddSuppressionRequest, RemoveSuppressionRequest};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{DevCluster, url};
use dnc_tests::http;
use dnc_tests::numbers::today;
use dnc_tests::wait::until;
use serde_json::{Value, json};

const CLEAR_TIMEOUT: Duration = Duration::from_secs(30);

/// One federally listed number for each way of adding an opt-out.
const NUMBERS: [u64; 4] = [2_015_550_140, 2_015_550_141, 2_015_550_142, 2_015_550_143];

async fn verdict(rest: SocketAddr, number: u64, brand: &str) -> Result<Value> {
    Ok(http::get(rest, &format!("/api/v1/dnc/check/{number}?brand={brand}")).await?.json()?["verdict"].take())
}

/// Waits until `number` is CLEAR. An exemption can take effect late, and a busy machine can return UNKNOWN.
async fn wait_until_clear(rest: SocketAddr, number: u64) -> Result<()> {
    until(CLEAR_TIMEOUT, "the exemption to override the listing", async || {
        Ok((verdict(rest, number, "south").await? == "CLEAR").then_some(()))
    })
    .await
}

async fn post(rest: SocketAddr, path: &str, body: &Value, status: u16) -> Result<Value> {
    let response = http::post(rest, &format!("/api/v1/dnc/{path}"), body).await?;
    ensure!(response.status == status, "{path}: {} {}", response.status, response.text());
    response.json()
}

fn opt_out_by_cli(binary: &Path, router: SocketAddr, number: u64) -> Result<u64> {
    let flags = ["--reason", "asked", "--added-by", "tests", "--brand", "north", "-o", "json"];
    let mut command = Command::new(binary);
    command.args(["suppress", "add", &number.to_string()]).args(flags).env("DNC_ROUTER", url(router));
    let output = command.output().context("run the command")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice::<Value>(&output.stdout)?["exemptions_ended"].as_u64().context("missing exemptions_ended")
}

async fn opt_out_by_import(rest: SocketAddr, number: u64) -> Result<u64> {
    let text = format!(
        "suppression_id,phone_number,added_at,scope\n{number:032x},{number},2026-03-01T12:00:00Z,brand north\n"
    );
    let path = "/api/v1/dnc/suppression/import";
    let response = http::send(rest, "POST", path, &[("content-type", "text/csv")], text).await?;
    response.json()?["added"].as_u64().with_context(|| response.text())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opt_out_through_any_api_permanently_revokes_exemptions_for_all_brands() -> Result<()> {
    let (binary, dir) = (dnc()?, tempfile::tempdir()?);
    let cluster = DevCluster::start(&binary, dir.path()).await?;
    let (rest, grpc) = (cluster.rest_addr(), cluster.grpc_addr());
    let list = NUMBERS.iter().map(|number| format!("{number}\n")).collect::<String>();
    let path = format!("/api/v1/dnc/import?registry=federal&file_name=list.csv&covers=201&list_date={}", today());
    let headers = [("content-type", "application/octet-stream")];
    let imported = http::send(rest, "POST", &path, &headers, format!("phone\n{list}")).await?;
    ensure!(imported.status == 200, "{}", imported.text());

    for (api, number) in NUMBERS.into_iter().enumerate() {
        let consent = |since: &str, force: bool| {
            let digits = number.to_string();
            json!({
                "phone_number": digits, "ground": "consent", "since": since, "granted_by": "tests", "force": force,
            })
        };
        post(rest, "exemptions", &consent("2026-01-31", /* force */ false), 201).await?;
        wait_until_clear(rest, number).await.with_context(|| format!("API {api}"))?;
        let opt_out = AddSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked".into(),
            added_by: "tests".into(),
            scope: "brand north".into(),
            ..AddSuppressionRequest::default()
        };
        let revoked = match api {
            0 => {
                let AddSuppressionRequest { phone_number, reason, added_by, scope, .. } = opt_out;
                let body =
                    json!({"phone_number": phone_number, "reason": reason, "added_by": added_by, "scope": scope});
                post(rest, "suppression", &body, 201).await?["exemptions_ended"].as_u64()
            }
            1 => Some(Client::new([url(grpc)])?.add_suppression(opt_out).await?.exemptions_ended),
            2 => Some(opt_out_by_cli(&binary, grpc, number)?),
            _ => Some(opt_out_by_import(rest, number).await?),
        };
        ensure!(revoked == Some(1), "{api}: {revoked:?}");
        for brand in ["south", "NORTH%20", ""] {
            ensure!(verdict(rest, number, brand).await? != "CLEAR", "{api}: {brand}");
        }

        // Removing the opt-out does not restore the exemption, and consent that predates the opt-out stays rejected.
        let removal_path = format!("/api/v1/dnc/suppression/{number}?reason=mistake&scope=brand%20North");
        let removed = http::send(rest, "DELETE", &removal_path, &[], "").await?;
        ensure!(removed.json()?["removed"] == 1, "{}", removed.text());
        ensure!(verdict(rest, number, "south").await? != "CLEAR", "{api}");
        post(rest, "exemptions", &consent("2026-01-31", /* force */ false), 409).await?;
        let history = http::get(rest, &format!("/api/v1/dnc/exemptions/{number}")).await?.json()?;
        ensure!(history["exemptions"][0]["removal"]["reason"] == "the person asked not to be called", "{history}");
        post(rest, "exemptions", &consent(&today().to_string(), /* force */ true), 201).await?;
        wait_until_clear(rest, number).await.with_context(|| format!("API {api}"))?;
    }

    // With opt-outs for 2 brands, a removal without a scope fails with an error that lists both.
    let number = NUMBERS[0].to_string();
    for brand in ["north", "south"] {
        let scope = format!("brand {brand}");
        let body = json!({"phone_number": number, "reason": "asked", "added_by": "tests", "scope": scope});
        post(rest, "suppression", &body, 201).await?;
    }
    let client = Client::new([url(grpc)])?;
    let removal = |scope: &str| RemoveSuppressionRequest {
        phone_number: number.clone(),
        reason: "mistake".into(),
        scope: scope.into(),
        ..RemoveSuppressionRequest::default()
    };
    let error =
        client.remove_suppression(removal("")).await.err().context("an ambiguous removal should fail")?.to_string();
    ensure!(error.contains("brand north, brand south"), "{error}");
    for scope in ["brand NORTH", ""] {
        ensure!(client.remove_suppression(removal(scope)).await?.removed == 1, "{scope}");
    }
    cluster.stop().await
}

#[tokio::test]
async fn a_brand_column_does_not_limit_opt_outs_and_the_import_says_so() -> Result<()> {
    let cli = dnc_tests::dev_cli::DevCli::start().await?;
    cli.write("all.csv", "Phone,Brand\n3125559001,Harbor\n")?;
    cli.expect_output("suppress bulk-add all.csv --reason crm", "apply to all brands")?;
    cli.write("each.csv", "Phone,Brand\n3125559002,Harbor\n3125559003,Ridge\n")?;
    let output = cli.run("suppress bulk-add each.csv --reason crm --where Brand=Harbor --brand Harbor")?;
    ensure!(!output.contains("all brands"), "{output}");
    cli.check("3125559001 --brand Ridge", "listed")?;
    cli.check("3125559002 --brand Harbor", "listed")?;
    cli.expect_output("suppress bulk-add each.csv --reason crm --brand Harbor", "another brand or none: 1")?;
    cli.check("3125559002 --brand Ridge", "clear")?;
    cli.check("3125559003 --brand Ridge", "listed")?;
    cli.dev.stop().await
}
