//! What a compliance officer does with the audit log, and what is left of it when processes die.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_core::verdict::Verdict;
use dnc_proto::v1;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{ARCHIVE, Audited, Cluster, Loopback, READY_LIMIT, Size};
use dnc_tests::numbers::Numbers;
use dnc_tests::wait::until;
use dnc_tests::{http, ports};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

const LIMIT: Duration = Duration::from_secs(60);

/// Types a command in the cluster's folder: its exit code, and all that it prints.
async fn typed(cluster: &Cluster, line: &str) -> Result<(i32, String)> {
    let mut command = Command::new(dnc()?);
    let command = command.args(line.split(' ')).current_dir(cluster.folder());
    let done = command.env("DNC_ROUTER", &cluster.router_urls()[0]).output().await?;
    Ok((done.status.code().unwrap_or(-1), String::from_utf8([done.stdout, done.stderr].concat())?))
}

/// The same for one that must end with this code, and say all of this.
pub async fn says(cluster: &Cluster, line: &str, code: i32, words: &[&str]) -> Result<String> {
    let (ended, said) = typed(cluster, line).await?;
    ensure!(ended == code && words.iter().all(|word| said.contains(word)), "dnc {line}: {ended}\n{said}");
    Ok(said)
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    dnc_tests::command::run("cp", &["-r", &from.display().to_string(), &to.display().to_string()]).map(drop)
}

async fn records(cluster: &Cluster, query: &str) -> Result<Vec<Value>> {
    let answer = http::get(cluster.routers[0].http, &format!("/api/v1/dnc/audit/records?limit=1000&{query}")).await?;
    let page = answer.json()?;
    ensure!(page["behind"] == false && page["cursor"].is_null(), "{page}");
    page["records"].as_array().cloned().context("records")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_is_explained_and_proven_without_a_cluster_and_a_witness_knows_an_older_copy() -> Result<()> {
    let mut cluster = Cluster::start_in(Size { routers: 1, ..Size::default() }, &mut Audited(Loopback, 1)).await?;
    let key = http::get(cluster.routers[0].http, "/api/v1/dnc/audit").await?.json()?["public_key"].clone();
    let key = key.as_str().context("the log is open")?;
    let flags =
        format!("audit witness --log {key} --name auditor.example --data-dir witness --listen {}", ports::free()?);
    let mut witness = Command::new(dnc()?);
    let witness =
        witness.args(flags.split(' ')).current_dir(cluster.folder()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut witness = witness.spawn()?;
    let mut lines = BufReader::new(witness.stdout.take().context("its output")?).lines();
    lines.next_line().await?;
    let setting = lines.next_line().await?.context("the witness says who it is")?;
    let witness_key = setting.split(' ').next().context("a key")?;
    cluster.routers[0].terminate(LIMIT).await?;
    cluster.routers[0].set_variable("DNC_AUDIT__WITNESSES", &setting);
    cluster.routers[0].run()?;
    cluster.wait_ready(READY_LIMIT).await?;
    says(&cluster, "audit verify", 0, &["is intact"]).await?;
    copy(&cluster.folder().join(ARCHIVE), &cluster.folder().join("old"))?;

    let numbers = Numbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let number = numbers.own[0][0].to_string();
    says(&cluster, &format!("check {number}"), 0, &["CLEAR"]).await?;
    says(&cluster, &format!("suppress add {number} --reason asked --added-by agent-7"), 0, &[]).await?;
    let call = json!({ "phone_number": number, "called_at": jiff::Timestamp::now(), "call_id": "c-1" });
    let reported = http::post(cluster.routers[0].http, "/api/v1/dnc/calls", &json!({ "calls": [call] })).await?;
    ensure!(reported.status == 200, "{}", reported.text());

    let history = ["CLEAR", "federal version", "opt_out_added", "added_by=agent-7", "c-1"];
    says(&cluster, &format!("audit history {number}"), 0, &history).await?;
    says(&cluster, "audit search --cluster", 0, &["audit_opened", "version_activated", "sync_ended"]).await?;
    says(&cluster, "report --html report.html", 0, &["Violations: opted_out", "c-1"]).await?;
    ensure!(std::fs::read_to_string(cluster.folder().join("report.html"))?.contains("<td>opted_out</td>"));
    says(&cluster, "audit export --kind checks", 0, &["id,at,event", &number]).await?;
    says(&cluster, &format!("audit prove {number} proof.json"), 0, &[": proof of record"]).await?;
    says(&cluster, &format!("audit erase {number}"), 0, &["3 records"]).await?;
    says(&cluster, &format!("audit history {number}"), 0, &["no records"]).await?;
    let verified = says(&cluster, "audit verify", 0, &["is intact", ", decrypted", "3 are erased"]).await?;
    ensure!(!verified.contains("gap"), "a router that ends in order leaves none: {verified}");
    let witnessed = cluster.folder().join(ARCHIVE).join("witnessed");
    until(LIMIT, "the witness to sign", || async { Ok(witnessed.exists().then_some(())) }).await?;
    cluster.kill_all()?;

    let with_keys = format!("--public-key {key} --witness {witness_key}");
    let shown = ["the proof is valid", &number, "CLEAR", "federal version", "auditor.example"];
    says(&cluster, &format!("audit verify proof.json {with_keys}"), 0, &shown).await?;
    says(&cluster, &format!("audit verify {ARCHIVE} {with_keys} --since witness/checkpoint"), 0, &["is intact"])
        .await?;
    says(&cluster, &format!("audit verify old --public-key {key} --since witness/checkpoint"), 1, &["an older copy"])
        .await?;
    let (proof, forged) = (cluster.folder().join("proof.json"), cluster.folder().join("forged.json"));
    std::fs::write(&forged, std::fs::read_to_string(&proof)?.replace("CLEAR", "LISTED"))?;
    says(&cluster, &format!("audit verify forged.json --public-key {key}"), 1, &["is NOT valid"]).await?;
    for (file, holds) in [(proof, true), (forged, false)] {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/verify_proof.py");
        let done = Command::new("python3").arg(script).arg(file).arg(key).output().await?;
        let said = String::from_utf8([done.stdout, done.stderr].concat())?;
        ensure!(
            done.status.success() == holds && said.contains(if holds { "CLEAR" } else { "not in its block" }),
            "{said}"
        );
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_strict_answer_and_no_opt_out_lacks_its_record_when_all_processes_are_killed_and_the_gap_is_named()
-> Result<()> {
    let mut cluster = Cluster::start_in(Size::default(), &mut Audited(Loopback, 1)).await?;
    let numbers = Numbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    says(&cluster, "audit policy --recording strict", 0, &["strict"]).await?;
    let (client, number) = (dnc_client::Client::new([&cluster.router_urls()[1]])?, numbers.own[0][0]);
    let (mut answered, mut opted_out) = (BTreeSet::new(), BTreeSet::new());
    for at in 0..300 {
        let call_id = format!("call-{at}");
        let asked =
            v1::CheckRequest { phone_number: number.to_string(), call_id: call_id.clone(), ..Default::default() };
        if client.check(asked).await.is_ok_and(|answer| answer.may_call) {
            answered.insert(call_id);
        }
        let other = format!("+1303555{at:04}");
        if at % 10 == 9 && cluster.router(1).await?.suppress(&other, "").await.is_ok() {
            opted_out.insert(other);
        }
        if at == 150 {
            cluster.nodes[0].kill9()?;
        }
    }
    cluster.kill_all()?;
    ensure!(answered.len() > 250 && opted_out.len() > 20, "{} answers, {} opt-outs", answered.len(), opted_out.len());
    cluster.run_all().await?;

    let all = |found: Vec<Value>, field| {
        found.iter().filter_map(|one| one[field].as_str().map(String::from)).collect::<Vec<_>>()
    };
    let checks =
        until(LIMIT, "all to be archived", || async { records(&cluster, "verdict=CLEAR").await.map(Some) }).await?;
    ensure!(answered.is_subset(&all(checks, "call_id").into_iter().collect()), "a CLEAR has no record");
    let changed = all(records(&cluster, "kind=changes").await?, "phone_number");
    let once: BTreeSet<String> = changed.iter().cloned().collect();
    ensure!(opted_out.is_subset(&once) && once.len() == changed.len(), "{changed:?}");
    let port = format!(":{} stopped reporting", cluster.routers[1].grpc.port());
    let verified = until(LIMIT, "the gap to be named", || async {
        Ok(Some(says(&cluster, "audit verify", 0, &[]).await?).filter(|said| said.contains(&port)))
    });
    ensure!(verified.await?.contains("is intact"));

    // Without a log there is no record, and so no CLEAR.
    for router in &mut cluster.routers {
        router.set_variable("DNC_AUDIT__PLACE", "");
        router.restart(READY_LIMIT).await?;
    }
    says(&cluster, "audit close", 0, &["not open"]).await?;
    ensure!(matches!(cluster.router(0).await?.check(number).await?, Verdict::Unknown(_)));
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_person_stays_erased_when_cluster_and_archive_are_restored_from_before_and_other_proofs_hold()
-> Result<()> {
    let size = Size { meta: 1, nodes: 3, routers: 1 };
    let mut lost = Cluster::start_in(size, &mut Audited(Loopback, 1)).await?;
    let numbers = Numbers::for_clients(1);
    lost.import(&numbers.list_files()).await?;
    let (erased, other) = (numbers.clear[0], numbers.clear[1]);
    says(&lost, &format!("check {erased} {other}"), 0, &["CLEAR"]).await?;
    says(&lost, &format!("audit history {erased}"), 0, &["CLEAR"]).await?;
    let at = |name: &str| lost.folder().join(name);
    let (archive, restored, key_file, backups) = (at(ARCHIVE), at("restored"), at("audit.key"), at("backups"));
    std::fs::create_dir(&backups)?;
    let backups = format!("file://{}", backups.display());
    let backup: Value = serde_json::from_str(&says(&lost, &format!("backup create {backups} -o json"), 0, &[]).await?)?;
    lost.routers[0].terminate(LIMIT).await?;
    copy(&archive, &restored)?;
    lost.routers[0].run()?;
    lost.wait_ready(READY_LIMIT).await?;
    says(&lost, &format!("audit erase {erased}"), 0, &["1 records"]).await?;
    lost.kill_all()?;
    // Of the keys there is a mirror that follows deletions.
    std::fs::remove_dir_all(restored.join("keys"))?;
    copy(&archive.join("keys"), &restored.join("keys"))?;

    let mut cluster = Cluster::start_in_beside(size, &mut Loopback).await?;
    let name = backup["backup"]["name"].as_str().context("a backup has a name")?;
    says(&cluster, &format!("backup restore {backups} {name} --confirm"), 0, &[]).await?;
    let router = &mut cluster.routers[0];
    router.set_variable("DNC_AUDIT__PLACE", &format!("file://{}", restored.display()));
    router.set_variable("DNC_AUDIT__KEY_FILE", &key_file.display().to_string());
    router.set_variable("DNC_AUDIT__TAKE_OVER", std::fs::read_to_string(restored.join("cluster"))?.trim());
    router.restart(READY_LIMIT).await?;
    says(&cluster, &format!("audit history {erased}"), 0, &["no records"]).await?;
    says(&cluster, &format!("audit prove {other} proof.json"), 0, &[]).await?;
    let verify = format!("audit verify proof.json --public-key {}", restored.join("public-key").display());
    says(&cluster, &verify, 0, &["the proof is valid", &other.to_string(), "CLEAR"]).await?;
    says(&cluster, "audit verify", 1, &["erased records, but the log accounts for only 0"]).await?;
    cluster.passed()?;
    lost.passed()
}
