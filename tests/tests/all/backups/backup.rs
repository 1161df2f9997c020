//! Backs up a cluster during writes, and restores it into a cluster of a different size.
//!
//! Everything acknowledged before the backup started must be restored, with the same verdicts and API responses. A
//! corrupt or incomplete backup is rejected, as is a restore into a cluster that is not empty.
//!
//! In the API, a suppression is an opt-out, `holds` are a tenant's list subscriptions, and `ground` is an exemption's
//! legal basis.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::Client;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_tests::cluster::{Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef, READY_TIMEOUT};
use dnc_tests::grpc::{Upload, import_header, verdict};
use dnc_tests::numbers::{self, TestNumbers, list_file, number};
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use serde_json::Value;

const SOURCE: Topology = Topology { nodes: 3, shards: 16 };
const TARGET: Topology = Topology { nodes: 4, shards: 5 };
const TENANTS: [&str; 2] = ["default", "acme"];
const TIMEOUT: Duration = Duration::from_secs(60);

/// The node and shard counts that a cluster is bootstrapped with.
#[derive(Clone, Copy)]
struct Topology {
    nodes: usize,
    shards: u32,
}

/// A model of the cluster's data, from which the expected verdicts are derived.
#[derive(Clone, Default)]
pub struct VerdictModel {
    /// Numbers on the federal or the state list.
    listed: BTreeSet<PhoneNumber>,
    covered: BTreeSet<PhoneNumber>,
    /// Keyed by tenant, like the next 2 fields.
    suppressed: BTreeMap<&'static str, BTreeSet<PhoneNumber>>,
    exempt: BTreeMap<&'static str, BTreeSet<PhoneNumber>>,
    blocked_by_rule: BTreeMap<&'static str, BTreeSet<PhoneNumber>>,
    /// Numbers that may have been suppressed during the backup, so either verdict is correct.
    indeterminate: BTreeSet<PhoneNumber>,
}

/// A cluster's data as returned by its API.
#[derive(Debug, PartialEq)]
pub struct ClusterContents {
    /// Active and removed suppressions, keyed by tenant and suppression ID.
    pub entries: BTreeMap<(&'static str, String), v1::Suppression>,
    exemptions: Vec<v1::Exemption>,
    registries: Vec<v1::Registry>,
    tenants: Vec<v1::Tenant>,
    rules: Vec<v1::Rule>,
}

// === impl Topology ===

impl Topology {
    async fn start(mut self) -> Result<Cluster> {
        Cluster::start_in(ClusterSize { meta: 1, nodes: self.nodes, routers: 1 }, &mut self).await
    }
}

impl ClusterEnv for Topology {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        if process.role == Role::Meta {
            let settings = [("DNC_SHARDS", self.shards.to_string()), ("DNC_INITIAL_NODES", self.nodes.to_string())];
            placement.options.env_vars.extend(settings.map(|(name, value)| (name.to_owned(), value)));
        }
        Ok(placement)
    }
}

// === impl VerdictModel ===

impl VerdictModel {
    fn expected_verdict(&self, tenant: &str, number: PhoneNumber) -> &'static str {
        let has = |sets: &BTreeMap<&'static str, BTreeSet<PhoneNumber>>| {
            sets.get(tenant).is_some_and(|numbers| numbers.contains(&number))
        };
        let is_exempt = has(&self.exempt);
        match () {
            () if has(&self.suppressed) || has(&self.blocked_by_rule) => "Listed",
            () if self.listed.contains(&number) && !is_exempt => "Listed",
            () if self.covered.contains(&number) => "Clear",
            () => "Unknown(NotCovered)",
        }
    }

    pub fn suppress(&mut self, tenant: &'static str, number: PhoneNumber) {
        self.suppressed.entry(tenant).or_default().insert(number);
    }
}

pub fn client(cluster: &Cluster, tenant: &str) -> Result<Client> {
    Ok(Client::new(cluster.router_urls())?.for_tenant(tenant)?)
}

pub fn suppression_request(number: PhoneNumber) -> v1::AddSuppressionRequest {
    v1::AddSuppressionRequest {
        phone_number: number.to_string(),
        reason: "asked not to be called".into(),
        added_by: "tests".into(),
        ..v1::AddSuppressionRequest::default()
    }
}

/// Adds lists, a second tenant, suppressions, exemptions and rules to the cluster.
pub async fn populate(cluster: &Cluster, numbers: &TestNumbers) -> Result<VerdictModel> {
    let mut model = VerdictModel::default();
    cluster.import(&numbers.list_files()).await?;
    // Import again, so that the active version has a parent.
    let extra = number(301, 100);
    cluster.import(&[list_file(numbers::today(), 301, &[extra])]).await?;
    let router = cluster.router(0).await?;
    router.create_registry("tx", "state").await?;
    let state_listed = number(212, 140);
    let file = Upload::from(list_file(numbers::today(), 212, &[state_listed]));
    router.import(import_header("tx"), &[file]).await?;
    model.listed.extend(numbers.listed.iter().copied().chain([extra, state_listed]));
    let covered = numbers.listed.iter().chain(&numbers.clear).chain(numbers.writable.iter().flatten());
    model.covered.extend(covered.copied().chain((100..200).map(|line| number(301, line))));

    let everything = Some(v1::Holds { everything: true, registries: Vec::new() });
    let default_client = client(cluster, "default")?;
    default_client
        .create_tenant(v1::CreateTenantRequest { name: "acme".into(), holds: everything, requires: None })
        .await?;
    for tenant in TENANTS {
        let client = client(cluster, tenant)?;
        // Each tenant gets plain suppressions, one with optional fields and an expiry, and some removed ones.
        let tenant_numbers = &numbers.writable[usize::from(tenant == "acme")];
        for number in &tenant_numbers[..40] {
            client.add_suppression(suppression_request(*number)).await?;
            model.suppress(tenant, *number);
        }
        let detailed = v1::AddSuppressionRequest {
            origin: "company".into(),
            source: "web form, \"quoted\"".into(),
            consumer_name: "Zoë".into(),
            notes: "first\nsecond".into(),
            scope: "tenant".into(),
            expires_in: Some(86_400 * 365),
            metadata: [("ticket".to_owned(), "5, 6".to_owned())].into(),
            ..suppression_request(tenant_numbers[40])
        };
        client.add_suppression(detailed).await?;
        model.suppress(tenant, tenant_numbers[40]);
        for number in &tenant_numbers[41..51] {
            client.add_suppression(suppression_request(*number)).await?;
            let removal = v1::RemoveSuppressionRequest {
                phone_number: number.to_string(),
                reason: "entered by mistake".into(),
                removed_by: "tests".into(),
                ..v1::RemoveSuppressionRequest::default()
            };
            ensure!(client.remove_suppression(removal).await?.removed == 1);
        }
        let grant = |number: PhoneNumber| v1::GrantExemptionRequest {
            phone_number: number.to_string(),
            ground: "consent".into(),
            since: "2026-01-31".into(),
            proof: "form 7".into(),
            granted_by: "tests".into(),
            ..v1::GrantExemptionRequest::default()
        };
        let [active, revoked] = exemption_numbers(tenant, numbers);
        for number in [active, revoked] {
            client.grant_exemption(grant(number)).await?;
        }
        model.exempt.entry(tenant).or_default().insert(active);
        let revocation = v1::RevokeExemptionRequest {
            phone_number: revoked.to_string(),
            reason: "taken back".into(),
            ..v1::RevokeExemptionRequest::default()
        };
        ensure!(client.revoke_exemption(revocation).await?.revoked == 1);
    }
    let rule = |kind: &str, pattern: &str, global| v1::AddRuleRequest {
        r#type: kind.into(),
        pattern: pattern.into(),
        author: "tests".into(),
        global,
        ..v1::AddRuleRequest::default()
    };
    default_client.add_rule(rule("area_code", "213", /* global */ true)).await?;
    client(cluster, "acme")?.add_rule(rule("prefix", "214555", /* global */ false)).await?;
    let in_area =
        |area: u16| model.covered.iter().copied().filter(move |n| n.to_u64() / 10_000_000 == 1_000 + u64::from(area));
    let (global_blocked, acme_blocked): (BTreeSet<_>, BTreeSet<_>) = (in_area(213).collect(), in_area(214).collect());
    model.blocked_by_rule.insert("default", global_blocked.clone());
    model.blocked_by_rule.insert("acme", &global_blocked | &acme_blocked);
    Ok(model)
}

/// Returns 2 federally listed numbers: the tenant's exemption is active for the first and revoked for the second.
fn exemption_numbers(tenant: &str, numbers: &TestNumbers) -> [PhoneNumber; 2] {
    let from = if tenant == "acme" { 20 } else { 30 };
    [numbers.listed[from], numbers.listed[from + 1]]
}

/// Checks every test number as each tenant, and compares the verdicts with `model`.
pub async fn verify_verdicts(cluster: &Cluster, model: &VerdictModel, numbers: &TestNumbers) -> Result<()> {
    let writable = numbers.writable.iter().flatten();
    let all: BTreeSet<PhoneNumber> =
        model.listed.iter().chain(&model.covered).chain(&numbers.uncovered).chain(writable).copied().collect();
    let all: Vec<PhoneNumber> = all.into_iter().filter(|number| !model.indeterminate.contains(number)).collect();
    for tenant in TENANTS {
        let client = client(cluster, tenant)?;
        for chunk in all.chunks(1_000) {
            let items =
                chunk.iter().map(|number| v1::BulkItem { phone_number: number.to_string(), ..Default::default() });
            let request = v1::BulkCheckRequest { items: items.collect(), ..Default::default() };
            let response = client.bulk_check(request).await?;
            ensure!(response.results.len() == chunk.len());
            for (number, result) in chunk.iter().zip(&response.results) {
                let (actual, expected) = (format!("{:?}", verdict(result)?), model.expected_verdict(tenant, *number));
                ensure!(actual == expected, "{tenant}, {number}: got {actual}, expected {expected}");
            }
        }
    }
    Ok(())
}

/// Reads the cluster's data through the API, for comparison before and after a restore.
pub async fn read_contents(cluster: &Cluster, numbers: &TestNumbers) -> Result<ClusterContents> {
    let mut entries = BTreeMap::new();
    let mut exemptions = Vec::new();
    let mut rules = Vec::new();
    for tenant in TENANTS {
        let client = client(cluster, tenant)?;
        for removed in [false, true] {
            let mut cursor = String::new();
            loop {
                let request = v1::SearchSuppressionsRequest { removed, limit: 1_000, cursor, ..Default::default() };
                let page = client.search_suppressions(request).await?;
                entries.extend(page.suppressions.into_iter().map(|e| ((tenant, e.suppression_id.clone()), e)));
                cursor = page.cursor;
                if cursor.is_empty() {
                    break;
                }
            }
        }
        for number in exemption_numbers(tenant, numbers) {
            let request = v1::ListExemptionsRequest { phone_number: number.to_string() };
            exemptions.extend(client.list_exemptions(request).await?.exemptions);
        }
        rules.extend(client.list_rules("").await?.rules);
    }
    let client = client(cluster, "default")?;
    let mut registries = client.list_registries().await?.registries;
    for registry in &mut registries {
        // Only the active version is restored, and it has no parent afterward.
        registry.versions.retain(|version| version.active);
        registry.versions.iter_mut().for_each(|version| version.parent = 0);
    }
    Ok(ClusterContents { entries, exemptions, registries, tenants: client.list_tenants().await?.tenants, rules })
}

/// The numbers that one writer has suppressed, in order of acknowledgment.
type AckLog = Arc<Mutex<Vec<PhoneNumber>>>;

/// Spawns a task that suppresses `numbers` one at a time until `stop` is set.
fn spawn_writer(
    client: Client,
    numbers: Vec<PhoneNumber>,
    stop: Arc<AtomicBool>,
) -> (AckLog, tokio::task::JoinHandle<Result<()>>) {
    let acknowledged: AckLog = Arc::default();
    let log = acknowledged.clone();
    let task = tokio::spawn(async move {
        // Reuse the numbers if necessary. Each can have up to 64 entries.
        for number in numbers.iter().cycle().take(numbers.len() * 50) {
            if stop.load(Ordering::Relaxed) {
                return Ok(());
            }
            client.add_suppression(suppression_request(*number)).await?;
            log.lock().expect("the lock should not be poisoned").push(*number);
        }
        bail!("the numbers ran out before the backup was done")
    });
    (acknowledged, task)
}

/// Builds a `dnc backup` command with JSON output.
pub fn backup_command(cluster: &Cluster, arguments: &[&str]) -> Command {
    let mut command = Command::new(cluster.binary());
    command.arg("backup").args(arguments).args(["--output", "json", "--router"]).arg(cluster.router_urls().join(","));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

pub async fn run(mut command: Command) -> Result<Output> {
    let task = tokio::task::spawn_blocking(move || command.output());
    Ok(tokio::time::timeout(Duration::from_secs(120), task).await.context("the command timed out")???)
}

pub async fn expect_success(command: Command) -> Result<Value> {
    let output = run(command).await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Runs a command that must fail, and returns its stderr.
pub async fn expect_failure(command: Command) -> Result<String> {
    let output = run(command).await?;
    ensure!(!output.status.success(), "the command should have failed: {}", String::from_utf8_lossy(&output.stdout));
    Ok(String::from_utf8_lossy(&output.stderr).into_owned())
}

fn file_url(dir: &Path) -> String {
    format!("file://{}", dir.display())
}

fn json_string(value: &Value) -> Result<String> {
    Ok(value.as_str().context("expected a string")?.to_owned())
}

/// Copies the backup `name` into the directory `copy` and flips 1 bit of `file`. Returns `copy`.
fn corrupt_copy(backup_dir: &Path, name: &str, file: &str, copy: &Path) -> Result<PathBuf> {
    let (from, to) = (backup_dir.join(name), copy.join(name));
    std::fs::create_dir_all(&to)?;
    for entry in std::fs::read_dir(&from)? {
        let entry = entry?;
        std::fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    let path = to.join(file);
    let mut bytes = std::fs::read(&path)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x10;
    std::fs::write(&path, bytes)?;
    Ok(copy.to_path_buf())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_during_writes_restores_into_cluster_of_different_size() -> Result<()> {
    let backup_dir = tempfile::tempdir()?;
    let location = file_url(backup_dir.path());
    let source = SOURCE.start().await?;
    let numbers = TestNumbers::for_clients(3);
    let mut model = populate(&source, &numbers).await?;
    verify_verdicts(&source, &model, &numbers).await?;
    let before = read_contents(&source, &numbers).await?;

    // Run 2 concurrent writers. The backup must contain every write acknowledged before it starts.
    let stop = Arc::new(AtomicBool::new(false));
    let pools = [numbers.writable[0][60..].to_vec(), numbers.writable[1][60..].to_vec()];
    let writers: Vec<_> = TENANTS
        .into_iter()
        .zip(pools)
        .map(|(tenant, pool)| Ok((tenant, pool.clone(), spawn_writer(client(&source, tenant)?, pool, stop.clone()))))
        .collect::<Result<_>>()?;
    let acknowledged = |log: &AckLog| log.lock().expect("the lock should not be poisoned").clone();
    until(TIMEOUT, "both writers to write", || async {
        Ok(writers.iter().all(|(_, _, (log, _))| acknowledged(log).len() > 20).then_some(()))
    })
    .await?;
    for (tenant, pool, (log, _)) in &writers {
        let acked = acknowledged(log);
        acked.iter().for_each(|number| model.suppress(tenant, *number));
        model.indeterminate.extend(pool.iter().filter(|number| !acked.contains(number)));
    }
    let created = expect_success(backup_command(&source, &["create", &location])).await?;
    stop.store(true, Ordering::Relaxed);
    for (_, _, (_, task)) in writers {
        task.await??;
    }
    let name = json_string(&created["backup"]["name"])?;
    let listed = expect_success(backup_command(&source, &["list", &location])).await?;
    ensure!(listed["backups"][0]["name"] == *name && listed["backups"][0]["state"] == "complete", "{listed}");
    expect_success(backup_command(&source, &["verify", &location, &name])).await?;
    let not_empty = expect_failure(backup_command(&source, &["restore", &location, &name])).await?;
    ensure!(not_empty.contains("not empty"), "{not_empty}");
    source.passed()?;

    let mut target = TARGET.start().await?;
    // A corrupt backup is rejected, and the error names the file. The cluster still has only its 2 default registries.
    for file in ["suppressions.jsonl", "catalog.json", "manifest.json"] {
        let copy_dir = tempfile::tempdir()?;
        let corrupt = file_url(&corrupt_copy(backup_dir.path(), &name, file, copy_dir.path())?);
        for subcommand in ["verify", "restore"] {
            let stderr = expect_failure(backup_command(&target, &[subcommand, &corrupt, &name])).await?;
            ensure!(stderr.contains(file) && stderr.contains("corrupt"), "{subcommand}: {stderr}");
        }
    }
    ensure!(client(&target, "default")?.list_registries().await?.registries.len() == 2, "nothing should have changed");

    // A restore can be retried after its router is killed.
    let mut first_attempt = backup_command(&target, &["restore", &location, &name]).spawn()?;
    until(TIMEOUT, "the restore to start", || async {
        let registries = client(&target, "default")?.list_registries().await?.registries;
        Ok((registries.len() != 2).then_some(()))
    })
    .await?;
    target.routers[0].kill9()?;
    first_attempt.wait()?;
    target.routers[0].restart(READY_TIMEOUT).await?;
    let restored = expect_success(backup_command(&target, &["restore", &location, &name])).await?;
    ensure!(restored["restored_at_revision"].as_u64().is_some_and(|revision| revision > 0), "{restored}");
    ensure!(restored["unconfirmed"] == true, "{restored}");

    // Writes made after the backup may be missing, so nothing is CLEAR until an operator confirms the restore.
    let router = target.router(0).await?;
    let (clear, listed) = (router.check(numbers.clear[0]).await?, router.check(numbers.listed[0]).await?);
    ensure!((clear, listed) == (Verdict::Unknown(Cause::Restored), Verdict::Listed), "{clear:?}, {listed:?}");
    expect_success(backup_command(&target, &["confirm"])).await?;
    verify_verdicts(&target, &model, &numbers).await?;
    let mut after = read_contents(&target, &numbers).await?;
    // Ignore the entries that the concurrent writers added.
    after.entries.retain(|id, _| before.entries.contains_key(id));
    for (id, entry) in &before.entries {
        ensure!(after.entries.get(id) == Some(entry), "{entry:?} became {:?}", after.entries.get(id));
    }
    ensure!(after == before, "{after:?}\nwas\n{before:?}");

    // The restored cluster survives a restart, accepts writes and imports, and does not reuse version IDs.
    target.kill_all()?;
    target.start_all().await?;
    verify_verdicts(&target, &model, &numbers).await?;
    let retried = expect_success(backup_command(&target, &["restore", &location, &name])).await?;
    ensure!(retried["restored_at_revision"].as_u64().is_some_and(|revision| revision > 0), "{retried}");
    let fresh = numbers.writable[2][0];
    client(&target, "acme")?.add_suppression(suppression_request(fresh)).await?;
    model.suppress("acme", fresh);
    let imported = target.import(&[list_file(numbers::today(), 301, &[number(301, 101)])]).await?;
    model.listed.remove(&number(301, 100));
    model.listed.insert(number(301, 101));
    let old_version = before.registries.iter().map(|registry| registry.active_version).max();
    ensure!(Some(imported.version) > old_version, "version {} was reused", imported.version);
    verify_verdicts(&target, &model, &numbers).await?;
    target.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_backup_is_incomplete_and_cannot_be_restored() -> Result<()> {
    let backup_dir = tempfile::tempdir()?;
    let location = file_url(backup_dir.path());
    let cluster = SOURCE.start().await?;
    let missing =
        expect_failure(backup_command(&cluster, &["create", &file_url(&backup_dir.path().join("not-mounted"))]))
            .await?;
    ensure!(missing.contains("the directory does not exist"), "{missing}");
    // With the nodes paused, the backup can read the catalog but no shard, so it starts and then stalls.
    for node in &cluster.nodes {
        node.pause()?;
    }
    let mut child = backup_command(&cluster, &["create", &location]).spawn()?;
    let list_backups = async || -> Result<Value> {
        let listed = expect_success(backup_command(&cluster, &["list", &location])).await?;
        Ok(listed["backups"].clone())
    };
    let interrupted = until(TIMEOUT, "the backup to start", || async {
        let backups = list_backups().await?;
        Ok(backups[0]["name"].as_str().map(str::to_owned))
    })
    .await?;
    child.kill()?;
    child.wait()?;
    for node in &cluster.nodes {
        node.resume()?;
    }
    // Once the router accepts another backup, it has aborted the first.
    let created = until(TIMEOUT, "the next backup", || async {
        Ok(Some(expect_success(backup_command(&cluster, &["create", &location])).await?))
    })
    .await?;
    let complete = json_string(&created["backup"]["name"])?;
    let states: BTreeMap<String, String> = list_backups()
        .await?
        .as_array()
        .context("the backup list should be an array")?
        .iter()
        .map(|backup| Ok((json_string(&backup["name"])?, json_string(&backup["state"])?)))
        .collect::<Result<_>>()?;
    let expected =
        [(interrupted.clone(), "incomplete"), (complete, "complete")].map(|(name, state)| (name, state.to_owned()));
    ensure!(states == BTreeMap::from(expected), "{states:?}");
    for subcommand in ["verify", "restore"] {
        let stderr = expect_failure(backup_command(&cluster, &[subcommand, &location, &interrupted])).await?;
        ensure!(stderr.contains("is incomplete"), "{subcommand}: {stderr}");
        let stderr =
            expect_failure(backup_command(&cluster, &[subcommand, &location, "20260101T000000Z-00000000"])).await?;
        ensure!(stderr.contains("was not found"), "{subcommand}: {stderr}");
    }
    cluster.passed()
}
