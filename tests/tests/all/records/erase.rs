//! Erased personal data (the name "Zebedee") is no longer returned by any router, even after a full crash, and the
//! consumer's opt-out stays in effect. In the API, `ground` is an exemption's legal basis.

use std::process::Output;

use anyhow::{Result, ensure};
use dnc_core::verdict::Verdict;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::Cluster;
use dnc_tests::http;
use dnc_tests::numbers::{TestNumbers, today};
use serde_json::json;
use tokio::process::Command;

async fn run_cli(cluster: &Cluster, arguments: &[&str]) -> Result<Output> {
    Ok(Command::new(dnc()?).args(arguments).env("DNC_ROUTER", cluster.router_urls().join(",")).output().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_data_stays_gone_and_opt_out_stays_active_after_full_crash() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    cluster.wait_settled().await?;
    let (number, rest) = (numbers.writable[0][0].to_string(), cluster.routers[0].http);
    let opt_out = |text: &str| {
        json!({
            "phone_number": number, "reason": text, "added_by": text, "consumer_name": text, "source": text,
            "notes": text, "metadata": { "crm": text },
        })
    };
    let grant = json!({
        "phone_number": number, "ground": "consent", "since": today().to_string(), "granted_by": "Zebedee",
        "proof": "Zebedee signed", "force": true,
    });
    // Create an exemption and an opt-out that revokes it. Then remove that opt-out, and add one that stays active.
    for (path, body) in [("/api/v1/dnc/exemptions", grant), ("/api/v1/dnc/suppression", opt_out("Zebedee the first"))] {
        let response = http::post(rest, path, &body).await?;
        ensure!(response.status == 201, "{path}: {}", response.text());
    }
    let removal = format!("/api/v1/dnc/suppression/{number}?reason=Zebedee&removed_by=Zebedee");
    ensure!(http::send(rest, "DELETE", &removal, &[], "").await?.status == 200);
    ensure!(http::post(rest, "/api/v1/dnc/suppression", &opt_out("Zebedee")).await?.status == 201);

    for (arguments, text) in [
        (&["erase", &number, "--dry-run"][..], ["would be erased", "opt-out"]),
        (&["erase", &number], ["proofs", "backup"]),
        (&["erase", &number], ["there is nothing to erase", "kept  "]),
    ] {
        let output = run_cli(&cluster, arguments).await?;
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(
            output.status.success() && text.iter().all(|fragment| printed.contains(fragment)),
            "{arguments:?}: {output:?}"
        );
    }
    let rejected = run_cli(&cluster, &["erase", "911"]).await?;
    let printed = String::from_utf8_lossy(&rejected.stderr).into_owned();
    ensure!(rejected.status.code() == Some(2) && printed.contains("not a phone number"), "{printed}");

    cluster.kill_all()?;
    cluster.start_all().await?;
    for (index, router) in cluster.routers.iter().enumerate() {
        for path in [
            format!("/api/v1/dnc/suppression?number={number}"),
            "/api/v1/dnc/suppression?removed=true".into(),
            "/api/v1/dnc/suppression/export?format=jsonl".into(),
            format!("/api/v1/dnc/exemptions/{number}"),
        ] {
            let response = http::get(router.http, &path).await?;
            ensure!(response.status == 200 && !response.text().contains("Zebedee"), "{path}: {}", response.text());
        }
        ensure!(cluster.router(index).await?.check(numbers.writable[0][0]).await? == Verdict::Listed, "router {index}");
    }
    cluster.passed()
}
