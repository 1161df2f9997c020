//! Tests the audit log: a compliance officer's workflows, and which records survive crashes and restores.
//!
//! A *witness* is a third party that co-signs the log while it stays append-only. With *strict* recording, a check
//! waits until its record is replicated. A *gap* is a range of records that the log knows to be missing.
//! `DNC_AUDIT__PLACE` is the archive's URL, and `WithAuditLog(_, 1)` archives every second.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_core::verdict::Verdict;
use dnc_proto::v1;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{ARCHIVE_DIR, Cluster, ClusterSize, Loopback, READY_TIMEOUT, WithAuditLog};
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;
use dnc_tests::{http, ports};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `dnc <line>` in the cluster's directory. Returns the exit code, and stdout followed by stderr.
async fn run_cli(cluster: &Cluster, line: &str) -> Result<(i32, String)> {
    let mut command = Command::new(dnc()?);
    let command = command.args(line.split(' ')).current_dir(cluster.dir());
    let output = command.env("DNC_ROUTER", &cluster.router_urls()[0]).output().await?;
    Ok((output.status.code().unwrap_or(-1), String::from_utf8([output.stdout, output.stderr].concat())?))
}

/// Runs `dnc <line>` and returns its output. Fails unless it exits with `code` and prints every `expected` string.
pub async fn expect_cli(cluster: &Cluster, line: &str, code: i32, expected: &[&str]) -> Result<String> {
    let (exit_code, text) = run_cli(cluster, line).await?;
    ensure!(
        exit_code == code && expected.iter().all(|fragment| text.contains(fragment)),
        "dnc {line}: {exit_code}\n{text}"
    );
    Ok(text)
}

pub fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    dnc_tests::command::run("cp", &["-r", &from.display().to_string(), &to.display().to_string()]).map(drop)
}

async fn records(cluster: &Cluster, query: &str) -> Result<Vec<Value>> {
    let response = http::get(cluster.routers[0].http, &format!("/api/v1/dnc/audit/records?limit=1000&{query}")).await?;
    let page = response.json()?;
    ensure!(page["behind"] == false && page["cursor"].is_null(), "{page}");
    page["records"].as_array().cloned().context("records")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proof_verifies_offline_and_witness_detects_archive_rollback() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { routers: 1, ..ClusterSize::default() }, &mut WithAuditLog(Loopback, 1)).await?;
    let key = http::get(cluster.routers[0].http, "/api/v1/dnc/audit").await?.json()?["public_key"].clone();
    let key = key.as_str().context("the audit log should be open")?;
    let flags =
        format!("audit witness --log {key} --name auditor.example --data-dir witness --listen {}", ports::free()?);
    let mut witness = Command::new(dnc()?);
    let witness = witness.args(flags.split(' ')).current_dir(cluster.dir()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut witness = witness.spawn()?;
    let mut lines = BufReader::new(witness.stdout.take().context("stdout should be piped")?).lines();
    lines.next_line().await?;
    let setting = lines.next_line().await?.context("the witness should print its key")?;
    let witness_key = setting.split(' ').next().context("the witness printed no key")?;
    cluster.routers[0].terminate(TIMEOUT).await?;
    cluster.routers[0].set_env("DNC_AUDIT__WITNESSES", &setting);
    cluster.routers[0].spawn()?;
    cluster.wait_ready(READY_TIMEOUT).await?;
    expect_cli(&cluster, "audit verify", 0, &["is intact"]).await?;
    copy_dir(&cluster.dir().join(ARCHIVE_DIR), &cluster.dir().join("old"))?;

    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let number = numbers.writable[0][0].to_string();
    expect_cli(&cluster, &format!("check {number}"), 0, &["CLEAR"]).await?;
    expect_cli(&cluster, &format!("suppress add {number} --reason asked --added-by agent-7"), 0, &[]).await?;
    let call = json!({ "phone_number": number, "called_at": jiff::Timestamp::now(), "call_id": "c-1" });
    let reported = http::post(cluster.routers[0].http, "/api/v1/dnc/calls", &json!({ "calls": [call] })).await?;
    ensure!(reported.status == 200, "{}", reported.text());

    expect_cli(
        &cluster,
        &format!("audit history {number}"),
        0,
        &["CLEAR", "opt-out added by agent-7", "call reported"],
    )
    .await?;
    let records = ["CLEAR", "federal version", "opt_out_added", "added_by=agent-7", "c-1"];
    expect_cli(&cluster, &format!("audit search --number {number}"), 0, &records).await?;
    expect_cli(&cluster, "audit search --cluster", 0, &["audit_opened", "version_activated", "sync_ended"]).await?;
    expect_cli(&cluster, "report --html report.html", 0, &["Called after an opt-out", "c-1"]).await?;
    ensure!(
        std::fs::read_to_string(cluster.dir().join("report.html"))?
            .contains("<td>Called after an opt-out (the consumer had asked not to be called). Rule: 16 CFR")
    );
    expect_cli(&cluster, "audit export --kind checks", 0, &["id,at,event", &number]).await?;
    expect_cli(&cluster, &format!("audit prove {number} proof.json"), 0, &[": proof of record"]).await?;
    expect_cli(&cluster, &format!("audit erase {number}"), 0, &["3 records"]).await?;
    expect_cli(&cluster, &format!("audit history {number}"), 0, &["no records"]).await?;
    let verified = expect_cli(&cluster, "audit verify", 0, &["is intact", ", decrypted", "3 are erased"]).await?;
    ensure!(!verified.contains("gap"), "a graceful router shutdown should leave no gap: {verified}");
    let witnessed = cluster.dir().join(ARCHIVE_DIR).join("witnessed");
    until(TIMEOUT, "the witness to sign", || async { Ok(witnessed.exists().then_some(())) }).await?;
    cluster.kill_all()?;

    let with_keys = format!("--public-key {key} --witness {witness_key}");
    let expected = ["the proof is valid", &number, "CLEAR", "federal version", "auditor.example"];
    expect_cli(&cluster, &format!("audit verify proof.json {with_keys}"), 0, &expected).await?;
    expect_cli(
        &cluster,
        &format!("audit verify {ARCHIVE_DIR} {with_keys} --since witness/checkpoint"),
        0,
        &["is intact"],
    )
    .await?;
    expect_cli(
        &cluster,
        &format!("audit verify old --public-key {key} --since witness/checkpoint"),
        1,
        &["an older copy"],
    )
    .await?;
    let (proof, forged) = (cluster.dir().join("proof.json"), cluster.dir().join("forged.json"));
    std::fs::write(&forged, std::fs::read_to_string(&proof)?.replace("CLEAR", "LISTED"))?;
    expect_cli(&cluster, &format!("audit verify forged.json --public-key {key}"), 1, &["is NOT valid"]).await?;
    for (file, valid) in [(proof, true), (forged, false)] {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/verify_proof.py");
        let output = Command::new("python3").arg(script).arg(file).arg(key).output().await?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.success() == valid && text.contains(if valid { "CLEAR" } else { "not in its block" }),
            "{text}"
        );
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_crash_keeps_strict_check_and_opt_out_records_and_reports_gap() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut WithAuditLog(Loopback, 1)).await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    expect_cli(&cluster, "audit policy --recording strict", 0, &["strict"]).await?;
    let (client, number) = (dnc_client::Client::new([&cluster.router_urls()[1]])?, numbers.writable[0][0]);
    let (mut clear_call_ids, mut opted_out) = (BTreeSet::new(), BTreeSet::new());
    for index in 0..300 {
        let call_id = format!("call-{index}");
        let request =
            v1::CheckRequest { phone_number: number.to_string(), call_id: call_id.clone(), ..Default::default() };
        if client.check(request).await.is_ok_and(|response| response.may_call) {
            clear_call_ids.insert(call_id);
        }
        let other = format!("+1303555{index:04}");
        if index % 10 == 9 && cluster.router(1).await?.suppress(&other, "").await.is_ok() {
            opted_out.insert(other);
        }
        if index == 150 {
            cluster.nodes[0].kill9()?;
        }
    }
    cluster.kill_all()?;
    ensure!(
        clear_call_ids.len() > 250 && opted_out.len() > 20,
        "{} CLEAR results, {} opt-outs",
        clear_call_ids.len(),
        opted_out.len()
    );
    cluster.start_all().await?;

    let field_values = |rows: Vec<Value>, field| {
        rows.iter().filter_map(|row| row[field].as_str().map(String::from)).collect::<Vec<_>>()
    };
    let checks =
        until(TIMEOUT, "all records to be archived", || async { records(&cluster, "verdict=CLEAR").await.map(Some) })
            .await?;
    ensure!(clear_call_ids.is_subset(&field_values(checks, "call_id").into_iter().collect()), "a CLEAR has no record");
    let changed = field_values(records(&cluster, "kind=changes").await?, "phone_number");
    let unique: BTreeSet<String> = changed.iter().cloned().collect();
    ensure!(opted_out.is_subset(&unique) && unique.len() == changed.len(), "{changed:?}");
    let gap_message = format!(":{} stopped reporting", cluster.routers[1].grpc.port());
    let verified = until(TIMEOUT, "the gap to be reported", || async {
        Ok(Some(expect_cli(&cluster, "audit verify", 0, &[]).await?).filter(|text| text.contains(&gap_message)))
    });
    ensure!(verified.await?.contains("is intact"));
    let finding = crate::backups::continuous_backup::wait_for_finding(&cluster, "audit_records_missing").await?;
    ensure!(finding["params"]["from"].as_str() < finding["params"]["to"].as_str(), "{finding}");
    ensure!(finding["severity"] == "info", "a gap of seconds is no warning: {finding}");

    // A closed log cannot record checks, so a tenant with strict recording gets UNKNOWN instead of CLEAR.
    for router in &mut cluster.routers {
        router.set_env("DNC_AUDIT__PLACE", "");
        router.restart(READY_TIMEOUT).await?;
    }
    expect_cli(&cluster, "audit close", 0, &["not open"]).await?;
    ensure!(matches!(cluster.router(0).await?.check(number).await?, Verdict::Unknown(_)));
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasure_survives_restore_and_other_proofs_stay_valid() -> Result<()> {
    let size = ClusterSize { meta: 1, nodes: 3, routers: 1 };
    let mut original = Cluster::start_in(size, &mut WithAuditLog(Loopback, 1)).await?;
    let numbers = TestNumbers::for_clients(1);
    original.import(&numbers.list_files()).await?;
    let (erased, other) = (numbers.clear[0], numbers.clear[1]);
    expect_cli(&original, &format!("check {erased} {other}"), 0, &["CLEAR"]).await?;
    expect_cli(&original, &format!("audit history {erased}"), 0, &["CLEAR"]).await?;
    let path = |name: &str| original.dir().join(name);
    let (archive, restored, key_file, backups) =
        (path(ARCHIVE_DIR), path("restored"), path("audit.key"), path("backups"));
    std::fs::create_dir(&backups)?;
    let backups = format!("file://{}", backups.display());
    let backup: Value =
        serde_json::from_str(&expect_cli(&original, &format!("backup create {backups} -o json"), 0, &[]).await?)?;
    original.routers[0].terminate(TIMEOUT).await?;
    copy_dir(&archive, &restored)?;
    original.routers[0].spawn()?;
    original.wait_ready(READY_TIMEOUT).await?;
    expect_cli(&original, &format!("audit erase {erased}"), 0, &["1 records"]).await?;
    original.kill_all()?;
    // Simulate a mirror of the key directory that also replicates deletions.
    std::fs::remove_dir_all(restored.join("keys"))?;
    copy_dir(&archive.join("keys"), &restored.join("keys"))?;

    let mut cluster = Cluster::start_unlocked_in(size, &mut Loopback).await?;
    let name = backup["backup"]["name"].as_str().context("missing backup name")?;
    expect_cli(&cluster, &format!("backup restore {backups} {name} --confirm"), 0, &[]).await?;
    let router = &mut cluster.routers[0];
    router.set_env("DNC_AUDIT__PLACE", &format!("file://{}", restored.display()));
    router.set_env("DNC_AUDIT__KEY_FILE", &key_file.display().to_string());
    router.set_env("DNC_AUDIT__TAKE_OVER", std::fs::read_to_string(restored.join("cluster"))?.trim());
    router.restart(READY_TIMEOUT).await?;
    expect_cli(&cluster, &format!("audit history {erased}"), 0, &["no records"]).await?;
    expect_cli(&cluster, &format!("audit prove {other} proof.json"), 0, &[]).await?;
    let verify = format!("audit verify proof.json --public-key {}", restored.join("public-key").display());
    expect_cli(&cluster, &verify, 0, &["the proof is valid", &other.to_string(), "CLEAR"]).await?;
    expect_cli(&cluster, "audit verify", 1, &["erased records, but the log accounts for only 0"]).await?;
    cluster.passed()?;
    original.passed()
}
