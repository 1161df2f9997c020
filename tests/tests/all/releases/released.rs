//! Tests backward compatibility with the APIs and the stored data of earlier releases, using the fixtures in
//! `tests/released/`. In the API, `place` is the URL of a backup location.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::DevCluster;
use dnc_tests::http;
use dnc_tests::released::operations::{self, PROOF_FILE, PUBLIC_KEY_FILE};
use dnc_tests::released::responses::{self, RecordedResponse};
use dnc_tests::released::{CHANGE_LOG, EXPORTS, Release, commands, grpc, rest, server, with_fixtures, write};
use dnc_tests::wait::until;
use serde_json::json;

const RESTORE_TIMEOUT: Duration = Duration::from_secs(120);

/// A number that is in no release's fixtures.
const NEW_NUMBER: &str = "2015550199";

fn recorded_responses(release: &Release) -> Result<Vec<RecordedResponse>> {
    responses::read(&release.read("answers.jsonl")?)
}

fn assert_compatible(breaking: Vec<String>, release: &Release) -> Result<()> {
    ensure!(
        breaking.is_empty(),
        "{} breaking changes since {}:\n{}",
        breaking.len(),
        release.commit,
        breaking.join("\n")
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_dir_and_rest_api_of_each_release_stay_compatible() -> Result<()> {
    for release in with_fixtures()? {
        let dir = tempfile::tempdir()?;
        release.unpack("data.tar.gz", dir.path())?;
        let data_dir = dir.path().join("data");
        let recorded = recorded_responses(&release)?;

        let cluster = DevCluster::start(&dnc()?, &data_dir)
            .await
            .with_context(|| format!("open the data of {}", release.commit))?;
        responses::replay(cluster.rest_addr(), &recorded).await?;
        let document = http::get(cluster.rest_addr(), "/api/v1/openapi.json").await?.json()?;
        assert_compatible(
            rest::breaking_changes(&serde_json::from_str(&release.read("openapi.json")?)?, &document),
            &release,
        )?;
        let opt_out = json!({ "phone_number": NEW_NUMBER, "reason": "asked on a call", "added_by": "tests" });
        let added = http::post(cluster.rest_addr(), "/api/v1/dnc/suppression", &opt_out).await?;
        ensure!(added.status == 201, "{}", added.text());
        cluster.stop().await?;

        let cluster = DevCluster::start(&dnc()?, &data_dir).await.context("reopen the data")?;
        responses::replay(cluster.rest_addr(), &recorded).await?;
        let result = http::get(cluster.rest_addr(), &format!("/api/v1/dnc/check/{NEW_NUMBER}")).await?.json()?;
        ensure!(result["verdict"] == "LISTED", "{result}");
        cluster.stop().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_a_release_restores_with_same_responses_and_its_exports_import() -> Result<()> {
    for release in with_fixtures()? {
        let dir = tempfile::tempdir()?;
        release.unpack("backup.tar.gz", dir.path())?;
        let location = format!("file://{}", dir.path().join("backups").display());
        let cluster = DevCluster::start(&dnc()?, &dir.path().join("data")).await?;
        let listed =
            http::get(cluster.rest_addr(), &format!("/api/v1/cluster/backups?place={location}")).await?.json()?;
        let backup = json!({ "place": location, "name": listed["backups"][0]["name"] });
        // A busy machine can reject part of the restore. In that case, retry the whole restore.
        until(RESTORE_TIMEOUT, "the backup to be restored", || async {
            let restored = http::post(cluster.rest_addr(), "/api/v1/cluster/backups/restore", &backup).await?;
            ensure!(restored.status == 200, "{} {}", restored.status, restored.text());
            Ok(Some(()))
        })
        .await?;
        let confirmed = http::post(cluster.rest_addr(), "/api/v1/cluster/backups/confirm", &json!({})).await?;
        ensure!(confirmed.status == 200, "{} {}", confirmed.status, confirmed.text());
        responses::replay(cluster.rest_addr(), &responses::expected_after_restore(recorded_responses(&release)?))
            .await?;
        // Exports contain suppression IDs, so importing one recognizes the existing entries.
        for (format, content_type) in EXPORTS {
            let headers = [("content-type", content_type)];
            let export = release.read(&format!("opt-outs.{format}"))?;
            let path = "/api/v1/dnc/suppression/import";
            let imported = http::send(cluster.rest_addr(), "POST", path, &headers, export).await?.json()?;
            ensure!(imported["unchanged"].as_u64() > Some(0), "{format}: {imported}");
            ensure!(imported["unchanged"] == imported["entries"], "{format}: {imported}");
        }
        cluster.stop().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_archive_and_proofs_of_each_release_verify() -> Result<()> {
    let audited: Vec<Release> =
        with_fixtures()?.into_iter().filter(|release| release.dir().join(PROOF_FILE).exists()).collect();
    ensure!(!audited.is_empty(), "no release has a {PROOF_FILE}");
    for release in audited {
        let public_key = release.read(PUBLIC_KEY_FILE)?;
        operations::verify_proof(&dnc()?, &release.dir(), &public_key).context("the release's proof")?;

        let dir = tempfile::tempdir()?;
        release.unpack("data.tar.gz", dir.path())?;
        let cluster = DevCluster::start(&dnc()?, &dir.path().join("data")).await?;
        operations::write_proof(cluster.rest_addr(), dir.path()).await?;
        operations::verify_proof(&dnc()?, dir.path(), &public_key).context("verify a new proof of an old record")?;
        operations::verify_archive(cluster.rest_addr()).await?;
        cluster.stop().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_log_of_a_release_restores_with_same_responses() -> Result<()> {
    let with_change_log: Vec<Release> =
        with_fixtures()?.into_iter().filter(|release| release.dir().join(CHANGE_LOG).exists()).collect();
    ensure!(!with_change_log.is_empty(), "no release has a {CHANGE_LOG}");
    for release in with_change_log {
        let dir = tempfile::tempdir()?;
        release.unpack(CHANGE_LOG, dir.path())?;
        let cluster = DevCluster::start(&dnc()?, &dir.path().join("data")).await?;
        let request =
            json!({ "place": format!("file://{}/change-log", dir.path().display()), "latest": true, "confirm": true });
        let restored = http::post(cluster.rest_addr(), "/api/v1/cluster/backups/restore", &request).await?;
        ensure!(restored.status == 200, "{} {}", restored.status, restored.text());
        responses::replay(cluster.rest_addr(), &responses::expected_after_restore(recorded_responses(&release)?))
            .await?;
        cluster.stop().await?;
    }
    Ok(())
}

fn releases_with_server() -> Result<Vec<Release>> {
    let releases: Vec<Release> =
        with_fixtures()?.into_iter().filter(|release| release.dir().join(server::ARCHIVE).exists()).collect();
    ensure!(!releases.is_empty(), "no release has a {}", server::ARCHIVE);
    Ok(releases)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_directory_of_each_release_keeps_its_password_key_and_opt_out() -> Result<()> {
    for release in releases_with_server()? {
        let dir = tempfile::tempdir()?;
        release.unpack(server::ARCHIVE, dir.path())?;
        let fixture = dir.path().join(server::DIRECTORY);
        let reopened = DevCluster::start_server(&dnc()?, &fixture.join("data")).await?;
        server::verify(&reopened, &fixture).await?;
        reopened.stop().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_file_of_each_release_restores_its_password_key_and_opt_out() -> Result<()> {
    for release in releases_with_server()? {
        let dir = tempfile::tempdir()?;
        release.unpack(server::ARCHIVE, dir.path())?;
        let fixture = dir.path().join(server::DIRECTORY);
        let replacement = DevCluster::start_server(&dnc()?, &dir.path().join("replacement")).await?;
        server::restore(&replacement, &fixture).await?;
        server::verify(&replacement, &fixture).await?;
        replacement.stop().await?;
    }
    Ok(())
}

#[test]
fn grpc_has_every_message_field_and_method_of_each_release() -> Result<()> {
    with_fixtures()?.iter().try_for_each(|release| assert_compatible(grpc::breaking_changes(release)?, release))
}

#[test]
fn cli_has_every_command_and_flag_of_each_release() -> Result<()> {
    with_fixtures()?.iter().try_for_each(|release| {
        let before = commands::read(&release.read("cli.txt")?)?;
        let current = commands::probe(&dnc()?, &before)?;
        assert_compatible(commands::breaking_changes(&before, &current), release)
    })
}

/// Writes the fixture directory for a new release. See `tests/released/README.md`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes to the working tree; run only when making a release"]
async fn write_release_fixtures() -> Result<()> {
    let commit = std::env::var("RELEASE").context("set RELEASE to the release's commit")?;
    write(&commit, &dnc()?).await
}
