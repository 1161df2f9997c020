//! Tests the records of imports, previews and undo, through the API and the CLI.

use anyhow::{Result, ensure};
use dnc_client::Client;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict::{Clear, Listed};
use dnc_proto::v1;
use dnc_tests::cluster::{Cluster, ClusterSize, Loopback, READY_TIMEOUT, WithAuditLog, WithBackup};
use dnc_tests::http;
use dnc_tests::numbers::{list_file, today};
use uuid::Uuid;

use crate::backups::backup::{backup_command, client, expect_success, suppression_request};
use crate::backups::continuous_backup::{restart_empty, run_cli, verdicts};
use crate::compliance::audit::expect_cli;

fn job(kind: &str) -> v1::StartImportRecordRequest {
    let (kind, request_id, source) = (kind.into(), Uuid::now_v7().to_string(), "crm".into());
    v1::StartImportRecordRequest { kind, request_id, source, file_name: "customers.csv".into(), ..Default::default() }
}

fn purchases(numbers: &[PhoneNumber], import_id: &str) -> v1::BulkGrantExemptionsRequest {
    let purchase = |number: &PhoneNumber| v1::GrantExemptionRequest {
        phone_number: number.to_string(),
        ground: "purchase".into(),
        since: today().first_of_year().to_string(),
        granted_by: "tests".into(),
        ..Default::default()
    };
    let items = numbers.iter().map(purchase).collect();
    v1::BulkGrantExemptionsRequest { items, source: "crm".into(), import_id: import_id.into(), ..Default::default() }
}

/// Imports the complete file of a source that has no other active exemptions.
async fn replace_customers(admin: &Client, numbers: &[PhoneNumber]) -> Result<String> {
    let id =
        admin.start_import_record(v1::StartImportRecordRequest { replace: true, ..job("exemptions") }).await?.import_id;
    admin.bulk_grant_exemptions(purchases(numbers, &id)).await?;
    admin.finish_import_record(v1::FinishImportRecordRequest { import_id: id.clone(), ..Default::default() }).await?;
    Ok(id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removals_from_a_full_backup_and_from_the_change_log_are_undone_after_a_restore() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithBackup(Loopback)).await?;
    let (admin, location) = (client(&cluster, "default")?, cluster.backup_url());
    let numbers = [PhoneNumber::from_u64(12_015_551_000)?, PhoneNumber::from_u64(12_015_551_001)?];
    let listed = [PhoneNumber::from_u64(12_015_552_000)?];
    cluster.wait_backed_up().await?;
    cluster.import(&[list_file(today(), 201, &listed)]).await?;
    let remove = async |number: PhoneNumber| {
        admin.add_suppression(suppression_request(number)).await?;
        let import_id = admin.start_import_record(job("removals")).await?.import_id;
        let request = v1::BulkRemoveSuppressionsRequest {
            phone_numbers: vec![number.to_string()],
            reason: "consent".into(),
            import_id: import_id.clone(),
            ..Default::default()
        };
        admin.bulk_remove_suppressions(request).await?;
        anyhow::Ok(import_id)
    };
    let in_backup = remove(numbers[0]).await?;
    expect_success(backup_command(&cluster, &["create", &location])).await?;
    let in_log = remove(numbers[1]).await?;
    cluster.wait_backed_up().await?;
    restart_empty(&mut cluster).await?;
    expect_success(backup_command(&cluster, &["restore", &location, "--latest", "--replaces"])).await?;
    expect_success(backup_command(&cluster, &["confirm"])).await?;
    ensure!(verdicts(&cluster, numbers).await? == [Clear, Clear]);

    for (import, expected) in [(in_backup, [Listed, Clear]), (in_log, [Listed, Listed])] {
        let (_, result) = run_cli(&cluster, &["imports", "undo", &import, "--reason=wrong file"]).await?;
        ensure!(result["opt_outs_restored"] == 1 && verdicts(&cluster, numbers).await? == expected, "{result}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mistaken_import_is_undone_after_a_restore_and_can_be_imported_again() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithBackup(Loopback)).await?;
    let (admin, location) = (client(&cluster, "default")?, cluster.backup_url());
    // One shard gets several pages of these.
    let all = (12_015_551_000..12_015_551_450).map(PhoneNumber::from_u64).collect::<Result<Vec<_>, _>>()?;
    let sample @ [_omitted, opted_out, revoked, verified, customer] = [0, 1, 2, 3, 449].map(|index| all[index]);
    cluster.wait_backed_up().await?;
    cluster.import(&[list_file(today(), 201, &all)]).await?;
    ensure!(admin.preview_exemptions(purchases(&all, "")).await?.applied == 450);
    let customers = replace_customers(&admin, &all).await?;

    let upload = job("opt_outs");
    let opt_outs = |import_id: &str| v1::BulkAddSuppressionsRequest {
        items: all.iter().copied().map(suppression_request).collect(),
        partial: false,
        request_id: upload.request_id.clone(),
        import_id: import_id.into(),
        keep_opt_ins: false,
    };
    ensure!(admin.preview_suppressions(opt_outs("")).await?.exemptions_ended == 450);
    let repeated =
        v1::BulkAddSuppressionsRequest { items: vec![suppression_request(customer); 10_000], ..opt_outs("") };
    ensure!(admin.preview_suppressions(repeated).await?.exemptions_ended == 1);
    ensure!(verdicts(&cluster, sample).await? == [Clear; 5]);
    let mistake = admin.start_import_record(upload.clone()).await?.import_id;
    admin.bulk_add_suppressions(opt_outs(&mistake)).await?;
    ensure!(admin.start_import_record(upload.clone()).await?.import_id == mistake);
    ensure!(admin.preview_exemptions(purchases(&all, "")).await?.superseded == 450);

    // The mistake is in a full backup, and the later acts are only in the change log.
    expect_success(backup_command(&cluster, &["create", &location])).await?;
    let second = admin.add_suppression(suppression_request(opted_out)).await?.suppression_id;
    let (phone_number, reason) = (revoked.to_string(), "asked".into());
    admin.revoke_exemption(v1::RevokeExemptionRequest { phone_number, reason, ..Default::default() }).await?;
    run_cli(&cluster, &["suppress", "verify", &verified.to_string()]).await?;
    replace_customers(&admin, &all[1..]).await?;
    let phone_numbers = all.iter().map(PhoneNumber::to_string).collect();
    let effect = admin
        .preview_removals(v1::BulkRemoveSuppressionsRequest {
            phone_numbers,
            reason: "consent".into(),
            ..Default::default()
        })
        .await?;
    ensure!((effect.applied, effect.opt_outs_removed) == (450, 451), "{effect:?}");
    let (_, records) = run_cli(&cluster, &["imports", "list"]).await?;
    ensure!(
        records["records"][0]["state"] == "finished" && records["records"][1]["state"] == "unfinished",
        "{records}"
    );
    cluster.wait_backed_up().await?;
    restart_empty(&mut cluster).await?;
    expect_success(backup_command(&cluster, &["restore", &location, "--latest", "--replaces"])).await?;
    expect_success(backup_command(&cluster, &["confirm"])).await?;
    ensure!(run_cli(&cluster, &["imports", "list"]).await?.1 == records);

    for (flag, verdict) in [("--dry-run", Listed), ("--reason=wrong file", Clear)] {
        let (_, result) = run_cli(&cluster, &["imports", "undo", &mistake, flag]).await?;
        ensure!(result["opt_outs_undone"] == 449 && result["exemptions_restored"] == 446, "{result}");
        ensure!(verdicts(&cluster, sample).await? == [Listed, Listed, Listed, Listed, verdict]);
    }
    ensure!(admin.get_import_record(&mistake).await?.state == "undone");
    ensure!(run_cli(&cluster, &["suppress", "undo", &opted_out.to_string(), "--reason=typo"]).await.is_err());
    run_cli(&cluster, &["suppress", "undo", &opted_out.to_string(), "--reason=typo", "--entry", &second]).await?;
    ensure!(verdicts(&cluster, [opted_out]).await? == [Clear]);

    // The same upload adds its opt-outs again, and repeating the first undo does not touch them.
    let again = admin.start_import_record(upload.clone()).await?.import_id;
    admin.bulk_add_suppressions(opt_outs(&again)).await?;
    for (import, verdict) in [(&mistake, Listed), (&again, Clear), (&customers, Listed)] {
        run_cli(&cluster, &["imports", "undo", import, "--reason=wrong file"]).await?;
        ensure!(verdicts(&cluster, [customer]).await? == [verdict]);
    }
    ensure!(admin.bulk_grant_exemptions(purchases(&all, &customers)).await.is_err(), "an undone import granted more");

    // A bulk grant without an import ID may be a replacement by an older client.
    replace_customers(&admin, &[customer]).await?;
    let typo = admin.add_suppression(suppression_request(customer)).await?.suppression_id;
    admin.bulk_grant_exemptions(purchases(&[opted_out], "")).await?;
    let (_, result) =
        run_cli(&cluster, &["suppress", "undo", &customer.to_string(), "--reason=typo", "--entry", &typo]).await?;
    ensure!(result["exemptions_uncertain"] == 1 && verdicts(&cluster, [customer]).await? == [Listed], "{result}");

    // A dialer's key can record a scrub, but no import.
    let key = v1::CreateKeyRequest { name: "dialer".into(), role: "telephony".into(), ..Default::default() };
    let secret = admin.create_key(key).await?.secret;
    cluster.routers[0].set_env("DNC_AUTHENTICATION", "required");
    cluster.routers[0].restart(READY_TIMEOUT).await?;
    let dialer = Client::new(cluster.router_urls())?.with_key(&secret)?;
    let finish =
        |import_id| dialer.finish_import_record(v1::FinishImportRecordRequest { import_id, ..Default::default() });
    ensure!(finish(dialer.start_import_record(job("scrub")).await?.import_id).await?.state == "finished");
    ensure!(dialer.start_import_record(job("opt_outs")).await.is_err() && finish(again).await.is_err());
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undo_under_a_legal_hold_keeps_both_acts_and_notifies_subscribers() -> Result<()> {
    let cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithAuditLog(Loopback, 1)).await?;
    let mut events = client(&cluster, "default")?.subscribe(v1::SubscribeRequest::default()).await?;
    ensure!(events.next().await?.r#type == "dnc.stream.subscribed");
    expect_cli(&cluster, "suppress add 2015550100 --reason asked --added-by agent-7", 0, &[]).await?;
    expect_cli(&cluster, "audit policy --legal-hold case-1", 0, &[]).await?;
    expect_cli(&cluster, "suppress undo 2015550100 --reason typo", 0, &[]).await?;
    expect_cli(&cluster, "audit history 2015550100", 0, &["by agent-7", "undone: typo"]).await?;
    while tokio::time::timeout(READY_TIMEOUT, events.next()).await??.r#type != "dnc.number.released" {}
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_scrub_results_are_served_until_a_router_that_has_them_erases_a_number() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 2 }, &mut Loopback).await?;
    let (location, key_file) = (cluster.dir().join("results"), cluster.dir().join("results.key"));
    std::fs::create_dir(&location)?;
    std::fs::write(&key_file, "07".repeat(32))?;
    cluster.routers[0].set_env("DNC_SCRUB_RESULTS__LOCATION", &format!("file://{}", location.display()));
    cluster.routers[0].set_env("DNC_SCRUB_RESULTS__KEY_FILE", &key_file.to_string_lossy());
    cluster.routers[0].restart(READY_TIMEOUT).await?;
    cluster.import(&[list_file(today(), 201, &[PhoneNumber::from_u64(12_015_550_100)?])]).await?;
    let (address, headers) = (cluster.routers[0].http, [("content-type", "application/octet-stream")]);
    let scrub = http::send(address, "POST", "/api/v1/dnc/scrub", &headers, "phone\n2015550101\n".to_owned()).await?;
    let (_, records) = run_cli(&cluster, &["imports", "list", "--kind", "scrub"]).await?;
    let id = records["records"][0]["import_id"].as_str().unwrap_or_default();
    let path = format!("/api/v1/dnc/history/{id}/results");
    expect_cli(&cluster, &format!("imports download {id} again.zip"), 0, &[]).await?;
    ensure!(std::fs::read(cluster.dir().join("again.zip"))? == scrub.body);

    let erase = format!("erase 2015550101 --router {}", cluster.router_urls()[1]);
    expect_cli(&cluster, &erase, 0, &["this router has no scrub_results.location"]).await?;
    ensure!(http::get(address, &path).await?.body == scrub.body);
    expect_cli(&cluster, "erase 2015550101", 0, &["all stored scrub results"]).await?;
    ensure!(http::get(address, &path).await?.status == 404);
    cluster.passed()
}
