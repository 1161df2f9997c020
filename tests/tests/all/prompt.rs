//! `dnc` as a person or a script meets it: wrong addresses and names, saved connections, lists by lines, files to standard output.

use anyhow::{Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::Dev;
use dnc_tests::http;
use serde_json::Value;

use crate::readme::Shell;

/// A cluster with a list, and a shell beside it.
struct Prompt {
    shell: Shell,
    cluster: Dev,
}

impl Prompt {
    async fn new() -> Result<Prompt> {
        let shell = Shell::new()?;
        let cluster = Dev::start(&dnc()?, &shell.folder.path().join("data")).await?;
        let prompt = Prompt { shell, cluster };
        prompt.prints("echo 2015550100 > list; dnc import list --list-date $(date -u +%F) --covers 201").await?;
        Ok(prompt)
    }

    /// What lines that must succeed print on standard output.
    async fn prints(&self, lines: &str) -> Result<String> {
        let done = self.shell.run(&self.cluster, &format!("set -e; {lines}")).await?;
        ensure!(done.status.success(), "{lines}: {done:?}");
        Ok(String::from_utf8(done.stdout)?)
    }

    async fn fails(&self, line: &str, words: &str) -> Result<()> {
        let done = self.shell.run(&self.cluster, line).await?;
        let said = String::from_utf8_lossy(&done.stderr);
        ensure!(done.status.code() == Some(2) && said.contains(words), "{line}: {done:?}");
        Ok(())
    }
}

#[tokio::test]
async fn a_wrong_port_or_name_is_called_by_its_name() -> Result<()> {
    let prompt = Prompt::new().await?;
    prompt.fails(&format!("dnc registry list --router {}", prompt.cluster.rest()), "this is the REST port").await?;
    for line in [
        "registry show federl",
        "import list --registry federl",
        "rollout set federl shadow",
        "sync federl",
        "tenant update default --requires federl=TX",
    ] {
        prompt.fails(&format!("dnc {line}"), r#"there is no registry "federl"; did you mean "federal"?"#).await?;
    }
    for line in ["check 2015550100 --tenant defalt", "tenant show defalt"] {
        prompt.fails(&format!("dnc {line}"), r#"there is no tenant "defalt"; did you mean "default"?"#).await?;
    }
    // A name that is about to be created is not a typo.
    let invalid = prompt.prints("dnc registry create federl --type state --jurisdiction Atlantis 2>&1 || true").await?;
    ensure!(invalid.contains("jurisdiction") && !invalid.contains("did you mean"), "{invalid}");
    let swapped = prompt.prints("dnc registry show 2015550100 2>&1 || true").await?;
    ensure!(swapped.contains("no registry") && !swapped.contains("5550100"), "{swapped}");
    prompt.cluster.end().await
}

#[tokio::test]
async fn a_context_is_used_from_any_folder_and_lends_nothing_to_other_routers() -> Result<()> {
    let prompt = Prompt::new().await?;
    prompt.prints("dnc context save here --router $DNC_ROUTER; dnc context use here").await?;
    ensure!(prompt.prints("unset DNC_ROUTER; cd /; dnc check 2015550101").await?.contains("CLEAR"));
    prompt.prints("dnc context save other --router $DNC_ROUTER --tenant nobody; dnc context use other").await?;
    prompt.fails("unset DNC_ROUTER; dnc check 2015550101", r#"no tenant "nobody""#).await?;
    prompt.prints("dnc check 2015550101; unset DNC_ROUTER; dnc check 2015550101 --context here").await?;

    prompt.fails("dnc check 2015550101 --context here", "both a context and a router").await?;
    prompt
        .fails("unset DNC_ROUTER; DNC_TENANT=default dnc check 2015550101", "DNC_TENANT conflicts with the context")
        .await?;
    prompt.prints("unset DNC_ROUTER; DNC_CONTEXT= dnc check 2015550101 --tenant default").await?;
    prompt.fails("dnc context use her", r#"did you mean "here"?"#).await?;
    prompt.fails("dnc context remove other", "is in use").await?;
    let left = prompt.prints("dnc context leave; dnc context remove other; dnc context list -o jsonl").await?;
    ensure!(left.matches(r#""name""#).count() == 1 && left.contains(r#""current":false"#), "{left}");
    prompt.cluster.end().await
}

#[tokio::test]
async fn jsonl_is_the_items_of_json_one_a_line() -> Result<()> {
    let prompt = Prompt::new().await?;
    prompt.prints("dnc suppress add 2015550123 --reason asked --added-by me; dnc rule add prefix 201556").await?;
    for (command, items) in [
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
        let whole: Value = serde_json::from_str(&prompt.prints(&format!("dnc {command} -o json")).await?)?;
        let lines = prompt.prints(&format!("dnc {command} -o jsonl")).await?;
        let lines: Vec<Value> = lines.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        // Leaders and sizes may change from one answer to the next.
        let fields = |item: &Value| item.as_object().map(|item| item.keys().cloned().collect::<Vec<_>>());
        ensure!(Some(lines.len()) == whole[items].as_array().map(Vec::len), "{command}: {lines:?}");
        ensure!(lines.first().is_some_and(|first| fields(first) == fields(&whole[items][0])), "{command}: {lines:?}");
    }
    prompt.cluster.end().await
}

#[tokio::test]
async fn a_dash_is_standard_output_and_nothing_else_goes_there() -> Result<()> {
    let prompt = Prompt::new().await?;
    prompt.prints("dnc suppress add 2015550123 --reason asked --added-by me; printf '%064d' 7 > key").await?;
    let export = prompt.prints("dnc suppress export -").await?;
    ensure!(export.lines().count() == 2 && export.contains("2015550123"), "{export}");
    let sealed = "dnc suppress export - --encrypt-with key > sealed; dnc decrypt sealed - --with key";
    ensure!(prompt.prints(sealed).await? == export);
    ensure!(prompt.prints("dnc report --html -").await?.trim_end().ends_with("</html>"));
    serde_json::from_str::<Value>(&prompt.prints("dnc cluster debug -").await?)?;
    ensure!(prompt.prints("dnc key generate --out -").await?.lines().map(|key| key.starts_with("dnck_")).eq([true]));
    ensure!(prompt.prints("dnc generate --numbers 3 --out -").await?.lines().count() == 3);
    let import = "echo nonsense >> list; dnc import list --list-date $(date -u +%F) --covers 201 --max-bad-lines 1";
    let rejects = prompt.prints(&format!("{import} --dry-run --rejects -")).await?;
    ensure!(rejects.contains("nonsense") && !rejects.contains("dry run"), "{rejects}");
    ensure!(!prompt.shell.folder.path().join("-").exists());
    prompt.cluster.end().await
}

#[tokio::test]
async fn the_status_says_how_long_each_voter_and_node_takes_to_answer() -> Result<()> {
    let prompt = Prompt::new().await?;
    let status = http::get(prompt.cluster.rest(), "/api/v1/cluster/status").await?.json()?;
    let timed = status["members"].as_array().into_iter().flatten().filter_map(|one| one["round_trip_ms"].as_f64());
    ensure!(timed.filter(|took| *took > 0.0).count() == 6, "{status}");
    prompt.cluster.end().await
}
