//! Imports a dialer's call log after the lists, opt-outs and consents have changed. Each call must be evaluated against
//! the state at the time that it was made.

use anyhow::{Result, ensure};
use dnc_tests::cluster::{ARCHIVE_DIR, Cluster, ClusterSize, Loopback, READY_TIMEOUT, WithAuditLog};
use dnc_tests::numbers::{TestNumbers, list_file, today};
use tokio::process::Command;

use crate::compliance::audit::expect_cli;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_are_evaluated_as_of_call_time_and_evidence_verifies_offline() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithAuditLog(Loopback, 1)).await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let (revoked, consenting, [removed, listed_later]) =
        (numbers.listed[0], numbers.listed[1], [0, 1].map(|index| numbers.clear[index]));
    let run = async |line: String| expect_cli(&cluster, &line, 0, &[]).await;
    for number in [revoked, consenting] {
        run(format!("exempt grant {number} --basis consent --since {} --granted-by web", today())).await?;
    }
    run(format!("check {revoked} {consenting} {removed} {listed_later}")).await?;
    run(format!("exempt revoke {revoked} --reason asked")).await?;
    run(format!("suppress add {removed} --reason asked --added-by agent-7")).await?;
    let now = jiff::Timestamp::now().to_zoned(jiff::tz::TimeZone::get("America/Chicago")?);
    let rows = [revoked, consenting, removed, listed_later]
        .map(|number| format!("{number},{now:.3},61\n", now = now.datetime()));
    let log = format!("destination,start_time,duration\n{}anonymous,{},0\n", rows.concat(), now.datetime());
    std::fs::write(cluster.dir().join("cdr.csv"), log)?;

    run(format!("exempt revoke {consenting} --reason asked")).await?;
    run(format!("suppress remove {removed} --reason mistake")).await?;
    let area_code = (listed_later.to_u64() / 10_000_000 % 1_000) as u16;
    let same_area = numbers.listed.iter().filter(|number| number.block().area() == listed_later.block().area());
    cluster
        .import(&[list_file(today(), area_code, &same_area.copied().chain([listed_later]).collect::<Vec<_>>())])
        .await?;
    for node in &mut cluster.nodes {
        node.restart(READY_TIMEOUT).await?;
    }
    expect_cli(&cluster, &format!("check {listed_later}"), 1, &["LISTED"]).await?;
    for _ in 0..2 {
        expect_cli(
            &cluster,
            "calls import cdr.csv --time-zone America/Chicago --rejects bad.csv",
            1,
            &["LISTED at the time: 2"],
        )
        .await?;
    }
    ensure!(std::fs::read_to_string(cluster.dir().join("bad.csv"))?.contains("anonymous"));
    let violations =
        expect_cli(&cluster, "calls violations -", 0, &[&format!("{revoked},listed"), &format!("{removed},opted_out")])
            .await?;
    ensure!(violations.lines().filter(|line| line.contains(",+1")).count() == 2, "{violations}");

    expect_cli(&cluster, "audit index", 0, &[]).await?;
    expect_cli(&cluster, &format!("audit evidence {revoked} --time-zone America/New_York --strict"), 0, &[]).await?;
    expect_cli(&cluster, &format!("audit erase {consenting}"), 0, &[]).await?;
    expect_cli(&cluster, "report", 0, &["erased"]).await?;
    expect_cli(&cluster, "report --strict", 2, &["--strict"]).await?;
    cluster.kill_all()?;

    let name = format!("evidence-{}", revoked.to_u64());
    let page = std::fs::read_to_string(cluster.dir().join(format!("{name}.html")))?;
    ensure!(page.contains("America/New_York") && page.contains("revoked"), "{page}");
    let verify = format!("audit verify {name}.proof.json --public-key {ARCHIVE_DIR}/public-key");
    expect_cli(&cluster, &verify, 0, &["valid", "exemption_ended", "CLEAR"]).await?;
    let (script, key) = (
        concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/verify_proof.py"),
        cluster.dir().join(ARCHIVE_DIR).join("public-key"),
    );
    let proofs = cluster.dir().join(format!("{name}.proof.json"));
    let output = Command::new("python3").arg(script).arg(proofs).arg(std::fs::read_to_string(key)?).output().await?;
    ensure!(output.status.success() && String::from_utf8(output.stdout)?.lines().count() == 4);
    cluster.passed()
}
