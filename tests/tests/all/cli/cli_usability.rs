//! Tests `dnc` from a shell: errors for wrong addresses and names, contexts (saved connection settings), JSON Lines
//! output, and `-` for stdout.

use anyhow::{Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::DevCluster;
use dnc_tests::http;
use serde_json::Value;

use crate::cli::readme::Shell;

/// A single-process cluster with 1 list, and a shell to run commands against it.
struct CliFixture {
    shell: Shell,
    cluster: DevCluster,
}

impl CliFixture {
    async fn new() -> Result<CliFixture> {
        let shell = Shell::new()?;
        let cluster = DevCluster::start(&dnc()?, &shell.dir.path().join("data")).await?;
        let cli = CliFixture { shell, cluster };
        cli.run("echo 2015550100 > list; dnc import list --list-date $(date -u +%F) --covers 201").await?;
        Ok(cli)
    }

    /// Runs shell commands that must succeed, and returns their stdout.
    async fn run(&self, lines: &str) -> Result<String> {
        let output = self.shell.run(&self.cluster, &format!("set -e; {lines}")).await?;
        ensure!(output.status.success(), "{lines}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    async fn expect_error(&self, line: &str, expected: &str) -> Result<()> {
        let output = self.shell.run(&self.cluster, line).await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(2) && stderr.contains(expected), "{line}: {output:?}");
        Ok(())
    }
}

#[tokio::test]
async fn wrong_port_or_name_gets_specific_error() -> Result<()> {
    let cli = CliFixture::new().await?;
    cli.expect_error(&format!("dnc registry list --router {}", cli.cluster.rest_addr()), "this is the REST port")
        .await?;
    for line in [
        "registry show federl",
        "import list --registry federl",
        "rollout set federl shadow",
        "sync federl",
        "tenant update default --requires federl=TX",
    ] {
        cli.expect_error(&format!("dnc {line}"), r#"there is no registry "federl"; did you mean "federal"?"#).await?;
    }
    for line in ["check 2015550100 --tenant defalt", "tenant show defalt"] {
        cli.expect_error(&format!("dnc {line}"), r#"there is no tenant "defalt"; did you mean "default"?"#).await?;
    }
    // A name that is about to be created is not a typo.
    let invalid = cli.run("dnc registry add federl --type state --jurisdiction Atlantis 2>&1 || true").await?;
    ensure!(invalid.contains("jurisdiction") && !invalid.contains("did you mean"), "{invalid}");
    let swapped = cli.run("dnc registry show 2015550100 2>&1 || true").await?;
    ensure!(swapped.contains("no registry") && !swapped.contains("5550100"), "{swapped}");
    cli.cluster.stop().await
}

#[tokio::test]
async fn context_works_from_any_dir_and_does_not_apply_to_other_routers() -> Result<()> {
    let cli = CliFixture::new().await?;
    cli.run("dnc context add here --router $DNC_ROUTER; dnc context use here").await?;
    ensure!(cli.run("unset DNC_ROUTER; cd /; dnc check 2015550101").await?.contains("CLEAR"));
    cli.run("dnc context add other --router $DNC_ROUTER --tenant nobody; dnc context use other").await?;
    cli.expect_error("unset DNC_ROUTER; dnc check 2015550101", r#"no tenant "nobody""#).await?;
    cli.run("dnc check 2015550101; unset DNC_ROUTER; dnc check 2015550101 --context here").await?;

    cli.expect_error("dnc check 2015550101 --context here", "both a context and a router").await?;
    cli.expect_error(
        "unset DNC_ROUTER; DNC_TENANT=default dnc check 2015550101",
        "DNC_TENANT conflicts with the context",
    )
    .await?;
    cli.run("unset DNC_ROUTER; DNC_CONTEXT= dnc check 2015550101 --tenant default").await?;
    cli.expect_error("dnc context use her", r#"did you mean "here"?"#).await?;
    cli.expect_error("dnc context remove other", "is in use").await?;
    let remaining = cli.run("dnc context leave; dnc context remove other; dnc context list -o jsonl").await?;
    ensure!(remaining.matches(r#""name""#).count() == 1 && remaining.contains(r#""current":false"#), "{remaining}");
    cli.cluster.stop().await
}

#[tokio::test]
async fn jsonl_prints_one_json_item_per_line() -> Result<()> {
    let cli = CliFixture::new().await?;
    cli.run("dnc suppress add 2015550123 --reason asked --added-by me; dnc rule add prefix 201556").await?;
    for (command, field) in [
        ("registry list", "registries"),
        ("registry versions federal", "versions"),
        ("sync federal --history", "syncs"),
        ("suppress search", "suppressions"),
        ("rule list", "rules"),
        ("tenant list", "tenants"),
        ("cluster nodes", "nodes"),
        ("cluster shards", "shards"),
        ("audit history 2015550123", "records"),
    ] {
        let document: Value = serde_json::from_str(&cli.run(&format!("dnc {command} -o json")).await?)?;
        let lines = cli.run(&format!("dnc {command} -o jsonl")).await?;
        let lines: Vec<Value> = lines.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        // Compare only field names, because leaders and sizes can change between responses.
        let fields = |item: &Value| item.as_object().map(|item| item.keys().cloned().collect::<Vec<_>>());
        ensure!(Some(lines.len()) == document[field].as_array().map(Vec::len), "{command}: {lines:?}");
        ensure!(
            lines.first().is_some_and(|first| fields(first) == fields(&document[field][0])),
            "{command}: {lines:?}"
        );
    }
    cli.cluster.stop().await
}

#[tokio::test]
async fn dash_writes_only_the_file_to_stdout() -> Result<()> {
    let cli = CliFixture::new().await?;
    cli.run("dnc suppress add 2015550123 --reason asked --added-by me; printf '%064d' 7 > key").await?;
    let export = cli.run("dnc suppress export -").await?;
    ensure!(export.lines().count() == 2 && export.contains("2015550123"), "{export}");
    let round_trip = "dnc suppress export - --encrypt-with key > sealed; dnc decrypt sealed - --with key";
    ensure!(cli.run(round_trip).await? == export);
    ensure!(cli.run("dnc report --html -").await?.trim_end().ends_with("</html>"));
    serde_json::from_str::<Value>(&cli.run("dnc cluster debug -").await?)?;
    ensure!(cli.run("dnc key generate --out -").await?.lines().map(|key| key.starts_with("dnck_")).eq([true]));
    ensure!(cli.run("dnc generate --numbers 3 --out -").await?.lines().count() == 3);
    let import = "echo nonsense >> list; dnc import list --list-date $(date -u +%F) --covers 201 --max-bad-lines 1";
    let rejects = cli.run(&format!("{import} --dry-run --rejects -")).await?;
    ensure!(rejects.contains("nonsense") && !rejects.contains("dry run"), "{rejects}");
    ensure!(!cli.shell.dir.path().join("-").exists());
    cli.cluster.stop().await
}

#[tokio::test]
async fn status_reports_round_trip_time_of_each_voter_and_node() -> Result<()> {
    let cli = CliFixture::new().await?;
    let status = http::get(cli.cluster.rest_addr(), "/api/v1/cluster/status").await?.json()?;
    let round_trips =
        status["members"].as_array().into_iter().flatten().filter_map(|member| member["round_trip_ms"].as_f64());
    ensure!(round_trips.filter(|ms| *ms > 0.0).count() == 6, "{status}");
    cli.cluster.stop().await
}
