//! Commands at a cluster with certificates and keys.

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Cluster, Guarded, Size};
use serde_json::Value;
use tokio::process::Command;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bench_is_answered_by_a_secured_router_in_every_mode_and_refused_without_a_key() -> Result<()> {
    let cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 1 }, &mut Guarded::new()?).await?;
    let bench = async |mode: &str, has_key: bool| -> Result<Value> {
        let mut command = Command::new(dnc()?);
        command.args(["bench", "--mode", mode, "--seconds", "1", "--warmup-seconds", "0", "--bulk-size", "10"]);
        command.args(["--numbers", "1000", "--areas", "1", "--hit-ratio", "0", "--in-flight", "4", "-o", "json"]);
        command.env("DNC_ROUTER", cluster.secured_urls().join(",")).env("DNC_CA", cluster.ca());
        if has_key {
            command.env("DNC_KEY_FILE", cluster.first_key());
        }
        let done = command.output().await?;
        serde_json::from_slice(&done.stdout).with_context(|| format!("{mode}: {done:?}"))
    };
    for mode in ["unary", "bulk", "packed", "stream"] {
        let report = bench(mode, true).await?;
        ensure!(report["numbers"].as_u64() > Some(0) && report["errors"] == 0, "{mode}: {report}");
        let refused = bench(mode, false).await?;
        ensure!(refused["numbers"] == 0, "{mode}: {refused}");
        ensure!(refused["errors_by_code"]["unauthenticated"].as_u64() > Some(0), "{mode}: {refused}");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_is_made_rotated_and_revoked_at_the_prompt_and_an_export_is_encrypted() -> Result<()> {
    let cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 1 }, &mut Guarded::new()?).await?;
    cluster.wait_settled().await?;
    let run = async |key: &str, line: &str| -> Result<String> {
        let mut command = Command::new(dnc()?);
        command.args(line.split(' ')).current_dir(cluster.folder()).env("DNC_KEY_FILE", key);
        let done =
            command.env("DNC_ROUTER", cluster.secured_urls().join(",")).env("DNC_CA", cluster.ca()).output().await?;
        ensure!(done.status.success(), "dnc {line}: {}", String::from_utf8_lossy(&done.stderr));
        Ok(String::from_utf8(done.stdout)?)
    };
    let refused = async |key: &str, line: &str, words: &str| -> Result<()> {
        let why = run(key, line).await.err().with_context(|| format!("dnc {line} was done"))?;
        ensure!(why.to_string().contains(words), "{why}");
        Ok(())
    };
    let opt_out = "suppress add 2015550100 --reason asked --added-by tests";
    let made: Value = run("first.key", "key create dialer --role telephony --out old.key -o json").await?.parse()?;
    let id = made["id"].as_str().context("an id")?;
    refused("old.key", "key list", "keys:admin").await?;
    run("first.key", &format!("key rotate {id} --out new.key")).await?;
    run("old.key", opt_out).await?;
    run("first.key", &format!("key revoke {id}")).await?;
    refused("old.key", opt_out, "revoked").await?;
    run("new.key", opt_out).await?;
    let listed = run("first.key", "key list").await?;
    ensure!(listed.matches("dialer").count() == 2 && !listed.contains("dnck_"), "{listed}");

    std::fs::write(cluster.folder().join("export.keys"), "7".repeat(64))?;
    for (kind, flags) in [("suppress", ""), ("exempt", " --source crm --granted-by tests")] {
        run("first.key", &format!("{kind} export sealed.csv --encrypt-with export.keys")).await?;
        refused("first.key", &format!("{kind} import sealed.csv{flags}"), "dnc decrypt").await?;
        run("first.key", "decrypt sealed.csv clear.csv --with export.keys").await?;
        let opened = std::fs::read_to_string(cluster.folder().join("clear.csv"))?;
        ensure!(opened == run("first.key", &format!("{kind} export")).await?, "{opened}");
    }
    cluster.passed()
}
