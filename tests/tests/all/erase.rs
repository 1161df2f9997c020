//! What was said of a person goes for good, on every replica, and their opt-out goes on protecting them.

use std::process::Output;

use anyhow::{Result, ensure};
use dnc_core::verdict::Verdict;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::Cluster;
use dnc_tests::http;
use dnc_tests::numbers::{Numbers, today};
use serde_json::json;
use tokio::process::Command;

async fn run(cluster: &Cluster, arguments: &[&str]) -> Result<Output> {
    Ok(Command::new(dnc()?).args(arguments).env("DNC_ROUTER", cluster.router_urls().join(",")).output().await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_person_is_in_no_answer_and_stays_protected_when_all_processes_have_died() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let numbers = Numbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    cluster.wait_settled().await?;
    let (number, rest) = (numbers.own[0][0].to_string(), cluster.routers[0].http);
    let opt_out = |words: &str| {
        json!({
            "phone_number": number, "reason": words, "added_by": words, "consumer_name": words, "source": words,
            "notes": words, "metadata": { "crm": words },
        })
    };
    let grant = json!({
        "phone_number": number, "ground": "consent", "since": today().to_string(), "granted_by": "Zebedee",
        "proof": "Zebedee signed", "force": true,
    });
    // An exemption that an opt-out has ended, that opt-out, which was removed, and one that stands.
    for (path, body) in [("/api/v1/dnc/exemptions", grant), ("/api/v1/dnc/suppression", opt_out("Zebedee the first"))] {
        let answer = http::post(rest, path, &body).await?;
        ensure!(answer.status == 201, "{path}: {}", answer.text());
    }
    let removal = format!("/api/v1/dnc/suppression/{number}?reason=Zebedee&removed_by=Zebedee");
    ensure!(http::send(rest, "DELETE", &removal, &[], "").await?.status == 200);
    ensure!(http::post(rest, "/api/v1/dnc/suppression", &opt_out("Zebedee")).await?.status == 201);

    for (arguments, words) in [
        (&["erase", &number, "--dry-run"][..], ["would be erased", "opt-out"]),
        (&["erase", &number], ["proofs", "backup"]),
        (&["erase", &number], ["there is nothing to erase", "kept  "]),
    ] {
        let done = run(&cluster, arguments).await?;
        let said = String::from_utf8_lossy(&done.stdout).into_owned();
        ensure!(done.status.success() && words.iter().all(|word| said.contains(word)), "{arguments:?}: {done:?}");
    }
    let refused = run(&cluster, &["erase", "911"]).await?;
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    ensure!(refused.status.code() == Some(2) && said.contains("not a phone number"), "{said}");

    cluster.kill_all()?;
    cluster.run_all().await?;
    for (index, router) in cluster.routers.iter().enumerate() {
        for path in [
            format!("/api/v1/dnc/suppression?number={number}"),
            "/api/v1/dnc/suppression?removed=true".into(),
            "/api/v1/dnc/suppression/export?format=jsonl".into(),
            format!("/api/v1/dnc/exemptions/{number}"),
        ] {
            let answer = http::get(router.http, &path).await?;
            ensure!(answer.status == 200 && !answer.text().contains("Zebedee"), "{path}: {}", answer.text());
        }
        ensure!(cluster.router(index).await?.check(numbers.own[0][0]).await? == Verdict::Listed, "router {index}");
    }
    cluster.passed()
}
