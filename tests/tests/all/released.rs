//! Programs written for earlier releases, and what those stored, work with this one.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::Dev;
use dnc_tests::http;
use dnc_tests::released::answers::{self, Answer};
use dnc_tests::released::operations::{self, PROOF, PUBLIC_KEY};
use dnc_tests::released::{CHANGE_LOG, EXPORTS, Release, commands, grpc, kept, rest, write};
use dnc_tests::wait::until;
use serde_json::json;

/// How long a restore may take.
const RESTORE_LIMIT: Duration = Duration::from_secs(120);

/// A number that no release knew.
const NEW: &str = "2015550199";

fn answers_of(release: &Release) -> Result<Vec<Answer>> {
    answers::read(&release.read("answers.jsonl")?)
}

fn kept_promises(broken: Vec<String>, of: &Release) -> Result<()> {
    ensure!(broken.is_empty(), "{} promises of {} are broken:\n{}", broken.len(), of.commit, broken.join("\n"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_release_stored_is_opened_and_answered_as_before_and_rest_offers_all_that_it_did() -> Result<()> {
    for release in kept()? {
        let folder = tempfile::tempdir()?;
        release.unpack("data.tar.gz", folder.path())?;
        let data = folder.path().join("data");
        let before = answers_of(&release)?;

        let cluster =
            Dev::start(&dnc()?, &data).await.with_context(|| format!("open the data of {}", release.commit))?;
        answers::ask_again(cluster.rest(), &before).await?;
        let document = http::get(cluster.rest(), "/api/v1/openapi.json").await?.json()?;
        kept_promises(rest::broken(&serde_json::from_str(&release.read("openapi.json")?)?, &document), &release)?;
        let opt_out = json!({ "phone_number": NEW, "reason": "asked on a call", "added_by": "tests" });
        let added = http::post(cluster.rest(), "/api/v1/dnc/suppression", &opt_out).await?;
        ensure!(added.status == 201, "{}", added.text());
        cluster.end().await?;

        let cluster = Dev::start(&dnc()?, &data).await.context("open it once more")?;
        answers::ask_again(cluster.rest(), &before).await?;
        let found = http::get(cluster.rest(), &format!("/api/v1/dnc/check/{NEW}")).await?.json()?;
        ensure!(found["verdict"] == "LISTED", "{found}");
        cluster.end().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_a_release_restores_and_answers_as_before_and_its_exports_are_read() -> Result<()> {
    for release in kept()? {
        let folder = tempfile::tempdir()?;
        release.unpack("backup.tar.gz", folder.path())?;
        let place = format!("file://{}", folder.path().join("backups").display());
        let cluster = Dev::start(&dnc()?, &folder.path().join("data")).await?;
        let listed = http::get(cluster.rest(), &format!("/api/v1/cluster/backups?place={place}")).await?.json()?;
        let backup = json!({ "place": place, "name": listed["backups"][0]["name"] });
        // A machine that has much to do may refuse a part: then all of it is done again.
        until(RESTORE_LIMIT, "the backup to be restored", || async {
            let restored = http::post(cluster.rest(), "/api/v1/cluster/backups/restore", &backup).await?;
            ensure!(restored.status == 200, "{} {}", restored.status, restored.text());
            Ok(Some(()))
        })
        .await?;
        let confirmed = http::post(cluster.rest(), "/api/v1/cluster/backups/confirm", &json!({})).await?;
        ensure!(confirmed.status == 200, "{} {}", confirmed.status, confirmed.text());
        answers::ask_again(cluster.rest(), &answers::restored(answers_of(&release)?)).await?;
        // Exports name their opt-outs, so those that are there already are known again.
        for (format, kind) in EXPORTS {
            let headers = [("content-type", kind)];
            let export = release.read(&format!("opt-outs.{format}"))?;
            let path = "/api/v1/dnc/suppression/import";
            let imported = http::send(cluster.rest(), "POST", path, &headers, export).await?.json()?;
            ensure!(imported["unchanged"].as_u64() > Some(0), "{format}: {imported}");
            ensure!(imported["unchanged"] == imported["entries"], "{format}: {imported}");
        }
        cluster.end().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_archive_of_a_release_and_old_and_new_proofs_of_its_records_verify() -> Result<()> {
    let audited: Vec<Release> = kept()?.into_iter().filter(|release| release.folder().join(PROOF).exists()).collect();
    ensure!(!audited.is_empty(), "no release has a {PROOF}");
    for release in audited {
        let public_key = release.read(PUBLIC_KEY)?;
        operations::verify_proof(&dnc()?, &release.folder(), &public_key).context("the release's proof")?;

        let work = tempfile::tempdir()?;
        release.unpack("data.tar.gz", work.path())?;
        let cluster = Dev::start(&dnc()?, &work.path().join("data")).await?;
        operations::write_proof(cluster.rest(), work.path()).await?;
        operations::verify_proof(&dnc()?, work.path(), &public_key).context("a new proof of an old record")?;
        operations::verify_archive(cluster.rest()).await?;
        cluster.end().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_change_log_of_a_release_restores_and_answers_as_before() -> Result<()> {
    let logged: Vec<Release> =
        kept()?.into_iter().filter(|release| release.folder().join(CHANGE_LOG).exists()).collect();
    ensure!(!logged.is_empty(), "no release has a {CHANGE_LOG}");
    for release in logged {
        let work = tempfile::tempdir()?;
        release.unpack(CHANGE_LOG, work.path())?;
        let cluster = Dev::start(&dnc()?, &work.path().join("data")).await?;
        let request =
            json!({ "place": format!("file://{}/change-log", work.path().display()), "latest": true, "confirm": true });
        let restored = http::post(cluster.rest(), "/api/v1/cluster/backups/restore", &request).await?;
        ensure!(restored.status == 200, "{} {}", restored.status, restored.text());
        answers::ask_again(cluster.rest(), &answers::restored(answers_of(&release)?)).await?;
        cluster.end().await?;
    }
    Ok(())
}

#[test]
fn grpc_has_every_message_field_and_method_of_each_release() -> Result<()> {
    kept()?.iter().try_for_each(|release| kept_promises(grpc::broken(release)?, release))
}

#[test]
fn every_command_and_flag_of_each_release_is_there() -> Result<()> {
    let now = commands::of(&dnc()?)?;
    kept()?.iter().try_for_each(|release| {
        let before = commands::read(&release.read("cli.txt")?)?;
        kept_promises(commands::broken(&before, &now), release)
    })
}

/// Makes the folder of the next release: see `tests/released/README.md`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes into the clone: for releases"]
async fn write_this_release_down() -> Result<()> {
    let commit = std::env::var("RELEASE").context("RELEASE names the commit")?;
    write(&commit, &dnc()?).await
}
