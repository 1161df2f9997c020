//! A dialer's call log is imported after the lists, opt-outs and consents of its calls have changed.

use anyhow::{Result, ensure};
use dnc_tests::cluster::{ARCHIVE, Audited, Cluster, Loopback, READY_LIMIT, Size};
use dnc_tests::numbers::{Numbers, list_file, today};
use tokio::process::Command;

use crate::audit::says;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_call_is_judged_by_its_own_time_and_its_evidence_verifies_offline() -> Result<()> {
    let mut cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 1 }, &mut Audited(Loopback, 1)).await?;
    let numbers = Numbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let (revoked, consenting, [removed, listed_later]) =
        (numbers.listed[0], numbers.listed[1], [0, 1].map(|at| numbers.clear[at]));
    let run = async |line: String| says(&cluster, &line, 0, &[]).await;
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
    std::fs::write(cluster.folder().join("cdr.csv"), log)?;

    run(format!("exempt revoke {consenting} --reason asked")).await?;
    run(format!("suppress remove {removed} --reason mistake")).await?;
    let area_code = (listed_later.to_u64() / 10_000_000 % 1_000) as u16;
    let of_area = numbers.listed.iter().filter(|number| number.block().area() == listed_later.block().area());
    cluster
        .import(&[list_file(today(), area_code, &of_area.copied().chain([listed_later]).collect::<Vec<_>>())])
        .await?;
    for node in &mut cluster.nodes {
        node.restart(READY_LIMIT).await?;
    }
    says(&cluster, &format!("check {listed_later}"), 1, &["LISTED"]).await?;
    for _ in 0..2 {
        says(
            &cluster,
            "calls import cdr.csv --time-zone America/Chicago --rejects bad.csv",
            1,
            &["LISTED at the time: 2"],
        )
        .await?;
    }
    ensure!(std::fs::read_to_string(cluster.folder().join("bad.csv"))?.contains("anonymous"));
    let violations =
        says(&cluster, "calls violations -", 0, &[&format!("{revoked},listed"), &format!("{removed},opted_out")])
            .await?;
    ensure!(violations.lines().filter(|line| line.contains(",+1")).count() == 2, "{violations}");

    says(&cluster, "audit index", 0, &[]).await?;
    says(&cluster, &format!("audit evidence {revoked} --time-zone America/New_York --strict"), 0, &[]).await?;
    says(&cluster, &format!("audit erase {consenting}"), 0, &[]).await?;
    says(&cluster, "report", 0, &["erased"]).await?;
    says(&cluster, "report --strict", 2, &["--strict"]).await?;
    cluster.kill_all()?;

    let name = format!("evidence-{}", revoked.to_u64());
    let page = std::fs::read_to_string(cluster.folder().join(format!("{name}.html")))?;
    ensure!(page.contains("America/New_York") && page.contains("revoked"), "{page}");
    let verify = format!("audit verify {name}.proof.json --public-key {ARCHIVE}/public-key");
    says(&cluster, &verify, 0, &["valid", "exemption_ended", "CLEAR"]).await?;
    let (script, key) = (
        concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/verify_proof.py"),
        cluster.folder().join(ARCHIVE).join("public-key"),
    );
    let proofs = cluster.folder().join(format!("{name}.proof.json"));
    let done = Command::new("python3").arg(script).arg(proofs).arg(std::fs::read_to_string(key)?).output().await?;
    ensure!(done.status.success() && String::from_utf8(done.stdout)?.lines().count() == 4);
    cluster.passed()
}
