//! Tests CLI commands against a cluster that requires TLS and API keys. `first.key` contains the initial admin key.

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{AuthenticatedEnv, Cluster, ClusterSize};
use serde_json::Value;
use tokio::process::Command;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bench_works_over_tls_in_every_mode_and_requires_key() -> Result<()> {
    let cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut AuthenticatedEnv::new()?).await?;
    let bench = async |mode: &str, has_key: bool| -> Result<Value> {
        let mut command = Command::new(dnc()?);
        command.args(["bench", "--mode", mode, "--seconds", "1", "--warmup-seconds", "0", "--bulk-size", "10"]);
        command.args(["--numbers", "1000", "--areas", "1", "--hit-ratio", "0", "--in-flight", "4", "-o", "json"]);
        command.env("DNC_ROUTER", cluster.tls_urls().join(",")).env("DNC_CA", cluster.ca());
        if has_key {
            command.env("DNC_KEY_FILE", cluster.admin_key_file());
        }
        let output = command.output().await?;
        serde_json::from_slice(&output.stdout).with_context(|| format!("{mode}: {output:?}"))
    };
    for mode in ["unary", "bulk", "packed", "stream"] {
        let report = bench(mode, /* has_key */ true).await?;
        ensure!(report["numbers"].as_u64() > Some(0) && report["errors"] == 0, "{mode}: {report}");
        let rejected = bench(mode, /* has_key */ false).await?;
        ensure!(rejected["numbers"] == 0, "{mode}: {rejected}");
        ensure!(rejected["errors_by_code"]["unauthenticated"].as_u64() > Some(0), "{mode}: {rejected}");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cli_creates_rotates_and_revokes_keys_and_encrypts_exports() -> Result<()> {
    let cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut AuthenticatedEnv::new()?).await?;
    cluster.wait_settled().await?;
    let run = async |key_file: &str, line: &str| -> Result<String> {
        let mut command = Command::new(dnc()?);
        command.args(line.split(' ')).current_dir(cluster.dir()).env("DNC_KEY_FILE", key_file);
        let output =
            command.env("DNC_ROUTER", cluster.tls_urls().join(",")).env("DNC_CA", cluster.ca()).output().await?;
        ensure!(output.status.success(), "dnc {line}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    let expect_failure = async |key_file: &str, line: &str, expected: &str| -> Result<()> {
        let error = run(key_file, line).await.err().with_context(|| format!("dnc {line} should have failed"))?;
        ensure!(error.to_string().contains(expected), "{error}");
        Ok(())
    };
    let opt_out = "suppress add 2015550100 --reason asked --added-by tests";
    let created: Value = run("first.key", "key create dialer --role telephony --out old.key -o json").await?.parse()?;
    let id = created["id"].as_str().context("missing key ID")?;
    expect_failure("old.key", "key list", "keys:admin").await?;
    run("first.key", &format!("key rotate {id} --out new.key")).await?;
    run("old.key", opt_out).await?;
    run("first.key", &format!("key revoke {id}")).await?;
    expect_failure("old.key", opt_out, "revoked").await?;
    run("new.key", opt_out).await?;
    let listed = run("first.key", "key list").await?;
    ensure!(listed.matches("dialer").count() == 2 && !listed.contains("dnck_"), "{listed}");

    std::fs::write(cluster.dir().join("export.keys"), "7".repeat(64))?;
    for (subcommand, flags) in [("suppress", ""), ("exempt", " --source crm --granted-by tests")] {
        run("first.key", &format!("{subcommand} export sealed.csv --encrypt-with export.keys")).await?;
        expect_failure("first.key", &format!("{subcommand} import sealed.csv{flags}"), "dnc decrypt").await?;
        run("first.key", "decrypt sealed.csv clear.csv --with export.keys").await?;
        let decrypted = std::fs::read_to_string(cluster.dir().join("clear.csv"))?;
        ensure!(decrypted == run("first.key", &format!("{subcommand} export")).await?, "{decrypted}");
    }
    cluster.passed()
}
