//! A real cluster loses all of its data directories, and is restored from its backups and its change log.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_tests::cluster::{Audited, BackedUp, Cluster, Loopback, READY_LIMIT, Size};
use dnc_tests::grpc::{Upload, into_registry};
use dnc_tests::numbers::{self, Numbers, list_file};
use dnc_tests::process::Process;
use dnc_tests::wait::until;
use serde_json::Value;

use crate::backup::{addition, client, dnc, fill, judge, refused, run, succeed, told};

const RESTORED: Verdict = Verdict::Unknown(Cause::Restored);

/// Runs any client command, and returns its exit code and its JSON.
async fn cli(cluster: &Cluster, arguments: &[&str]) -> Result<(i32, Value)> {
    let mut command = Command::new(cluster.binary());
    command.args(arguments).args(["--output", "json", "--router"]).arg(cluster.router_urls().join(","));
    let output = run(command).await?;
    let json =
        serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
    Ok((output.status.code().context("an exit code")?, json))
}

async fn verdicts<const N: usize>(cluster: &Cluster, numbers: [PhoneNumber; N]) -> Result<Vec<Verdict>> {
    let router = cluster.router(0).await?;
    futures::future::try_join_all(numbers.map(|number| router.check(number))).await
}

async fn start_again(cluster: &mut Cluster) -> Result<()> {
    cluster.lose_all_data()?;
    cluster.run_all().await
}

/// The files below the backup location with this extension, sorted.
fn files(cluster: &Cluster, extension: &str) -> Result<Vec<PathBuf>> {
    let (mut found, mut directories) = (Vec::new(), vec![cluster.backup_directory()]);
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory)? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|own| own == extension) {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_cluster_clears_nobody_and_comes_back_with_every_change_since_its_backup() -> Result<()> {
    let size = Size { meta: 1, nodes: 3, routers: 2 };
    let mut cluster = Cluster::start_in(size, &mut BackedUp(Audited(Loopback, 1))).await?;
    let (place, numbers) = (cluster.backup_place(), Numbers::for_clients(3));
    // The only full backup is empty, so everything comes from the change log.
    cluster.wait_backed_up().await?;
    let mut truth = fill(&cluster, &numbers).await?;
    let admin = client(&cluster, "default")?;
    let key = |name: &str| v1::CreateKeyRequest { name: name.into(), role: "telephony".into(), ..Default::default() };
    let (dialer, stolen) = (admin.create_key(key("dialer")).await?, admin.create_key(key("stolen")).await?);
    cli(&cluster, &["key", "revoke", &stolen.key.context("a key")?.id]).await?;
    cli(&cluster, &["rollout", "set", "tx", "shadow", "--tenant", "acme"]).await?;
    cli(&cluster, &["suppress", "verify", &numbers.own[0][1].to_string(), "--tenant", "default"]).await?;

    // Whichever router was writing the log, the other one continues it.
    for (router, number) in numbers.own[2][..2].iter().enumerate() {
        cluster.routers[router].kill9()?;
        admin.add_suppression(addition(*number)).await?;
        truth.suppress("default", *number);
        cluster.wait_backed_up().await?;
        cluster.routers[router].restart(READY_LIMIT).await?;
    }
    for segment in files(&cluster, "changes")? {
        ensure!(std::fs::read(segment)?.starts_with(b"dncseal1"), "a segment is not encrypted");
    }
    let key_file = cluster.backup_key_file().display().to_string();
    let stored = files(&cluster, "changes")?;
    let drill = succeed(dnc(&cluster, &["drill", &place, "--backup-key-file", &key_file])).await?;
    ensure!(drill["passed"] == true && drill["compared"][4]["same"] == 104, "{drill}");
    ensure!(files(&cluster, "changes")? == stored, "the drill wrote to the backup location");
    let before = told(&cluster, &numbers).await?;
    let settings = client(&cluster, "acme")?.get_tenant_settings().await?;

    // An archive that is not mounted yet looks like a new one.
    let (archive, unmounted) = (cluster.folder().join("archive"), cluster.folder().join("unmounted"));
    cluster.lose_all_data()?;
    std::fs::rename(&archive, &unmounted)?;
    cluster.processes().try_for_each(Process::run)?;
    until(READY_LIMIT, "doctor to name the archive", || async {
        Ok((cli(&cluster, &["doctor"]).await?.1["findings"][0]["code"] == "archive_unreachable").then_some(()))
    })
    .await?;
    ensure!(cluster.routers[0].get("/readyz").await?.status == 503);
    ensure!(cluster.import(&numbers.list_files()).await.is_err(), "the list job was accepted");
    std::fs::rename(&unmounted, &archive)?;
    cluster.wait_ready(READY_LIMIT).await?;
    let (code, status) = cli(&cluster, &["cluster", "status"]).await?;
    ensure!(code == 1 && status["problems"].to_string().contains("the audit archive belongs to"), "{status}");
    let (code, doctor) = cli(&cluster, &["doctor"]).await?;
    ensure!(code == 1 && doctor["findings"][0]["code"] == "cluster_down", "{doctor}");
    let job = cluster.import(&numbers.list_files()).await.err().context("the list job was accepted")?;
    ensure!(format!("{job:#}").contains("accepts only opt-outs"), "{job:#}");
    let backup = refused(dnc(&cluster, &["create", &place])).await?;
    ensure!(backup.contains("is not restored yet"), "{backup}");
    let meanwhile = admin.add_suppression(addition(numbers.own[2][2])).await?;
    truth.suppress("default", numbers.own[2][2]);

    let done = succeed(dnc(&cluster, &["restore", &place, "--latest", "--with-keys"])).await?;
    ensure!(done["restored_keys"] == 1 && done["notes"].to_string().contains("tx for tenant acme (shadow)"), "{done}");
    ensure!(verdicts(&cluster, [numbers.clear[0]]).await? == [RESTORED]);
    succeed(dnc(&cluster, &["confirm"])).await?;
    judge(&cluster, &truth, &numbers).await?;
    let mut after = told(&cluster, &numbers).await?;
    ensure!(after.entries.remove(&("default", meanwhile.suppression_id)).is_some());
    ensure!(after.entries == before.entries, "the opt-outs differ");
    ensure!(client(&cluster, "acme")?.get_tenant_settings().await? == settings);

    // The new cluster has a backup of its own, and the old keys work.
    cluster.wait_backed_up().await?;
    cluster.routers[0].set_variable("DNC_AUTHENTICATION", "required");
    cluster.routers[0].restart(READY_LIMIT).await?;
    for (secret, is_valid) in [(&dialer.secret, true), (&stolen.secret, false)] {
        let client = dnc_client::Client::new(&cluster.router_urls()[..1])?.with_key(secret)?;
        let request = v1::CheckRequest { phone_number: numbers.clear[0].to_string(), ..Default::default() };
        ensure!(client.check(request).await.is_ok() == is_valid);
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partial_restore_says_what_it_lacks_and_never_undoes_an_erasure_or_a_revocation() -> Result<()> {
    let mut cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 1 }, &mut BackedUp(Loopback)).await?;
    let (place, numbers) = (cluster.backup_place(), Numbers::for_clients(1));
    let ([erased, early, late, litigator], clear) = ([0, 1, 2, 3].map(|at| numbers.own[0][at]), numbers.clear[0]);
    let admin = client(&cluster, "default")?;
    cluster.wait_backed_up().await?;
    cluster.import(&numbers.list_files()).await?;
    admin.add_suppression(v1::AddSuppressionRequest { consumer_name: "Zoë".into(), ..addition(erased) }).await?;
    let key = admin
        .create_key(v1::CreateKeyRequest { name: "old".into(), role: "reader".into(), ..Default::default() })
        .await?;
    cli(&cluster, &["rollout", "set", "federal", "shadow"]).await?;
    // Its ID has no time in it, like the one that an Idempotency-Key stands for.
    let twice = numbers.own[0][4];
    let removal = v1::RemoveSuppressionRequest {
        phone_number: twice.to_string(),
        reason: "asked to be called".into(),
        request_id: "3f0c1f6e-6c1d-4b7a-9d55-0d7e5b1c2a90".into(),
        ..Default::default()
    };
    admin.add_suppression(addition(twice)).await?;
    let full = succeed(dnc(&cluster, &["create", &place])).await?;
    let (name, source) = (full["backup"]["name"].as_str().context("a name")?, full["backup"]["cluster_id"].to_string());
    let source = source.trim_matches('"');

    admin.add_suppression(addition(early)).await?;
    let time = cluster.wait_backed_up().await?.to_string();
    cli(&cluster, &["suppress", "remove", &early.to_string(), "--reason", "mistake", "--removed-by", "tests"]).await?;
    admin.remove_suppression(removal.clone()).await?;
    admin.add_suppression(addition(twice)).await?;
    cli(&cluster, &["erase", &erased.to_string()]).await?;
    cli(&cluster, &["key", "revoke", &key.key.context("a key")?.id]).await?;
    cluster.wait_backed_up().await?;
    let (before_late, router) = (files(&cluster, "changes")?.len(), cluster.router(0).await?);
    admin.add_suppression(addition(late)).await?;
    let late_at = cluster.wait_backed_up().await?;
    router.create_registry("suers", "litigation").await?;
    router
        .import(
            into_registry("suers"),
            &[Upload::from(list_file(numbers::today(), litigator.area().to_string().parse()?, &[litigator]))],
        )
        .await?;
    cluster.wait_backed_up().await?;
    let (segments, lists) = (files(&cluster, "changes")?, files(&cluster, "blocks")?);
    let intact = std::fs::read(&segments[before_late])?;
    std::fs::write(&segments[before_late], b"damaged")?;
    // A router reads the log back when it starts, and then twice a minute.
    cluster.routers[0].restart(READY_LIMIT).await?;
    until(READY_LIMIT, "doctor to find the corrupt file", || async {
        Ok(cli(&cluster, &["doctor"]).await?.1.to_string().contains("backup_corrupt").then_some(()))
    })
    .await?;
    std::fs::write(&segments[before_late], intact)?;
    let restore = async |cluster: &Cluster, arguments: &[&str]| {
        let done =
            succeed(dnc(cluster, &[&["restore", &place, "--cluster", source, "--with-keys"], arguments].concat()))
                .await?;
        let search = v1::SearchSuppressionsRequest { number: erased.to_string(), ..Default::default() };
        let found = client(cluster, "default")?.search_suppressions(search).await?.suppressions;
        ensure!(
            found.len() == 1 && found[0].consumer_name.is_empty() && done["restored_keys"].is_null(),
            "{found:?} {done}"
        );
        Ok(done)
    };

    start_again(&mut cluster).await?;
    let done = restore(&cluster, &["--until", &time, "--enforce-rollouts"]).await?;
    ensure!(
        done["complete_through"].as_str().context("a time")?.parse::<jiff::Timestamp>()? <= time.parse()?,
        "{done}"
    );
    ensure!(verdicts(&cluster, [early, late, litigator]).await? == [Verdict::Listed, RESTORED, RESTORED]);
    ensure!(admin.get_tenant_settings().await?.rollout.is_empty());

    // The backup alone, and then the rest on top of it.
    start_again(&mut cluster).await?;
    let done = restore(&cluster, &[name]).await?;
    ensure!(done["later_changes_through"].is_string(), "{done}");
    ensure!(verdicts(&cluster, [early, late]).await? == [RESTORED; 2]);
    admin.add_suppression(addition(twice)).await?;
    let replayed = admin.remove_suppression(removal.clone()).await?;
    ensure!((replayed.removed, replayed.kept) == (1, 1), "{replayed:?}");
    let done = restore(&cluster, &["--latest", "--confirm"]).await?;
    ensure!(done["later_changes_through"].is_null(), "{done}");
    let (listed, is_clear) = (Verdict::Listed, Verdict::Clear);
    ensure!(
        verdicts(&cluster, [early, late, litigator, numbers.listed[0]]).await? == [is_clear, listed, listed, listed]
    );

    // A damaged segment widens the window, and a missing list clears nobody.
    start_again(&mut cluster).await?;
    std::fs::write(&segments[before_late], b"damaged")?;
    ensure!(refused(dnc(&cluster, &["verify", &place, name])).await?.contains("of its change log is corrupt"));
    lists
        .iter()
        .filter(|list| list.parent().is_some_and(|it| it.ends_with("lists")))
        .try_for_each(std::fs::remove_file)?;
    let done = restore(&cluster, &["--latest", "--confirm"]).await?;
    ensure!(done["complete_through"].as_str().context("a time")?.parse::<jiff::Timestamp>()? < late_at, "{done}");
    ensure!(["cannot be read", "registry suers"].iter().all(|note| done["notes"].to_string().contains(note)), "{done}");
    let replayed = admin.remove_suppression(removal).await?;
    ensure!((replayed.removed, replayed.kept) == (1, 1), "{replayed:?}");
    let found = verdicts(&cluster, [litigator, clear]).await?;
    ensure!(found[0] == Verdict::Unknown(Cause::NotCovered), "{found:?}");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_not_the_expected_one_is_unknown_until_it_is_told_to_start_fresh() -> Result<()> {
    let mut cluster = Cluster::start_in(Size { meta: 1, nodes: 3, routers: 2 }, &mut Loopback).await?;
    let numbers = Numbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let own = client(&cluster, "default")?.cluster_status().await?.cluster_id;
    let other = "7".repeat(32);
    for (expected, verdict) in [(&own, Verdict::Clear), (&other, RESTORED)] {
        // Router 0 has no such setting.
        cluster.routers[1].set_variable("DNC_EXPECTED_CLUSTER_ID", expected);
        cluster.routers[1].restart(READY_LIMIT).await?;
        until(READY_LIMIT, "router 0 to follow", || async {
            let found = verdicts(&cluster, [numbers.clear[0], numbers.listed[0]]).await?;
            Ok((found == [verdict, Verdict::Listed]).then_some(()))
        })
        .await?;
    }
    ensure!(refused(dnc(&cluster, &["confirm"])).await?.contains("is not restored yet"));
    let done = succeed(dnc(&cluster, &["start-fresh"])).await?;
    ensure!(done["cluster_ids"][0] == *other, "{done}");
    cluster.routers[1].restart(READY_LIMIT).await?;
    ensure!(verdicts(&cluster, [numbers.clear[0]]).await? == [Verdict::Clear]);
    until(READY_LIMIT, "doctor to find nothing critical", || async {
        Ok((cli(&cluster, &["doctor"]).await?.0 == 0).then_some(()))
    })
    .await?;
    cluster.passed()
}
