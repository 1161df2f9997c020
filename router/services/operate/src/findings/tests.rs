//! Tests of findings, the issues that `dnc doctor` reports.

use dnc_backup::{Damage, Integrity};
use dnc_clock::DAY_MS;
use dnc_cluster::testing::{FakeCluster, activate_empty_federal_list};
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::Change;
use dnc_core::catalog::access::{ApiKey, KeyRecord, Role};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, Tenant, TenantOptions};
use dnc_core::policy::PolicyMode;
use dnc_core::registry::{Coverage, RegistryKind, SourceFile, VersionState};
use jiff::ToSpan;

use super::*;

const NOW_MS: u64 = 100 * DAY_MS;

fn catalog_with_list() -> Catalog {
    let fake = FakeCluster::at_latest_level();
    fake.create_tenant("acme");
    let mut catalog = fake.snapshot().catalog.clone();
    let federal = catalog.registries.get_mut(&RegistryId(1)).expect("federal");
    assert_eq!(federal.kind, RegistryKind::Federal);
    federal.settings.jurisdiction = "US".into();
    activate_empty_federal_list(&mut catalog);
    catalog
}

fn inputs<'a>(catalog: &'a Catalog, backup: &'a BackupStatus) -> FindingInputs<'a> {
    let today = dnc_clock::today();
    FindingInputs {
        catalog,
        problems: &[],
        members: &[],
        audit: None,
        audit_gaps: None,
        backup,
        webhooks: &[],
        due_exemptions: &[],
        lead_lists: &[],
        catalog_bytes: 0,
        setup: Default::default(),
        today,
        now_ms: NOW_MS,
    }
}

fn backup_with_lag(lag_ms: u64) -> BackupStatus {
    let recovery_point_ms = Some(NOW_MS - lag_ms);
    BackupStatus {
        is_configured: true,
        expected_since_ms: Some(0),
        recovery_point_ms,
        integrity: Integrity::Intact,
        ..BackupStatus::default()
    }
}

fn codes(inputs: &FindingInputs<'_>, tenant: Option<u32>, role: Role) -> Vec<String> {
    let principal = Principal { tenant: tenant.map(TenantId), role, ..Principal::admin("tests") };
    list(inputs, &principal)
        .findings
        .into_iter()
        .map(|finding| format!("{} {}", finding.severity, finding.code))
        .collect()
}

#[test]
fn list_warns_in_its_last_week_and_is_critical_once_expired() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
    let first_code_after_days = |days: i64| {
        let later = FindingInputs { today: dnc_clock::today() + days.days(), ..inputs(&catalog, &backup) };
        codes(&later, None, Role::Admin).swap_remove(0)
    };
    let expected =
        ["warning state_list_missing", "warning list_expiring", "warning list_expiring", "critical list_expired"];
    assert_eq!([23, 24, 31, 32].map(first_code_after_days), expected);
    assert_eq!(first_code_after_days(-1), "critical list_dated_in_future");
}

#[test]
fn a_quarterly_list_warns_only_once_a_newer_one_can_exist() {
    let (mut catalog, backup, date) = (catalog_with_list(), backup_with_lag(5_000), jiff::civil::date);
    let registry = catalog.registries.get_mut(&RegistryId(1)).expect("federal");
    (registry.kind, registry.settings.max_age_days) = (RegistryKind::State, 92);
    let VersionState::Sealed(content) = &mut registry.versions.values_mut().next_back().expect("a version").state
    else {
        panic!("the version should be complete")
    };
    let source = SourceFile {
        list_date: date(2027, 1, 1),
        file: "x.txt".into(),
        sha256: [0; 32],
        numbers: 0,
        last_change: None,
    };
    content.coverage = Coverage::Everywhere(source);
    for (hour, expected) in [(11, "info list_expiring"), (12, "warning list_expiring")] {
        let today = date(2027, 4, 1);
        let now_ms = dnc_audit::convert::midnight_ms(today) + hour * dnc_clock::HOUR_MS;
        let codes = codes(&FindingInputs { today, now_ms, ..inputs(&catalog, &backup) }, None, Role::Admin);
        assert!(codes.iter().any(|code| code == expected), "{codes:?}");
    }
}

#[test]
fn due_exemptions_warn_only_when_the_monthly_query_is_a_week_late() {
    let (catalog, backup, date) = (catalog_with_list(), backup_with_lag(5_000), jiff::civil::date);
    let severity = |imported_ms, today| {
        let due_exemptions = &[(DEFAULT_TENANT_ID, Some(crate::DueCount { count: 3, imported_ms }))];
        let codes = codes(&FindingInputs { today, due_exemptions, ..inputs(&catalog, &backup) }, None, Role::Admin);
        codes.iter().find_map(|code| code.strip_suffix(" reassigned_query_due")).expect("a finding").to_owned()
    };
    let january_18 = Some(17 * DAY_MS);
    assert_eq!(severity(january_18, date(1970, 2, 22)), "info");
    assert_eq!(severity(january_18, date(1970, 2, 23)), "warning");
    assert_eq!(severity(None, date(1970, 1, 19)), "warning");
}

#[test]
fn a_state_list_need_not_cover_area_codes_outside_the_ftc_subscription() {
    let incomplete_areas = |subscribed: &[&str]| {
        let (mut catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
        let set_areas = |registry: &mut dnc_core::registry::Registry, areas: &[&str]| {
            let list_date = dnc_clock::today();
            let source = SourceFile { list_date, file: "x.txt".into(), sha256: [0; 32], numbers: 0, last_change: None };
            let version = registry.versions.values_mut().next_back().expect("a version");
            let VersionState::Sealed(content) = &mut version.state else { panic!("the version should be complete") };
            content.coverage =
                Coverage::Areas(areas.iter().map(|area| (area.parse().unwrap(), source.clone())).collect());
        };
        let federal = catalog.registries.get_mut(&RegistryId(1)).expect("federal");
        set_areas(federal, subscribed);
        let mut state = federal.clone();
        (state.id, state.name, state.kind) = (RegistryId(9), "fl".into(), RegistryKind::State);
        state.settings.jurisdiction = "US-FL".into();
        set_areas(&mut state, &["305"]);
        catalog.registries.insert(state.id, state);
        let findings = list(&inputs(&catalog, &backup), &Principal::admin("tests")).findings;
        let is_about_list = |finding: &v1::Finding| finding.subject == "fl" && finding.code.starts_with("list_");
        findings.into_iter().find(is_about_list).map(|finding| finding.message)
    };
    assert_eq!(incomplete_areas(&["305"]), None);
    let message = incomplete_areas(&["305", "407"]).expect("a finding");
    assert!(message.starts_with("calls to numbers in 407 are blocked, because the Florida DNC list"), "{message}");
}

#[test]
fn a_missing_state_list_is_named_by_its_state() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
    let findings = list(&inputs(&catalog, &backup), &Principal::admin("tests")).findings;
    let finding = findings.iter().find(|finding| finding.code == "state_list_missing").expect("a finding");
    assert!(finding.message.contains("Texas") && !finding.message.contains("TX"), "{}", finding.message);
}

#[test]
fn retiring_the_last_federal_registry_is_critical() {
    let (mut catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
    catalog.registries.get_mut(&RegistryId(1)).expect("federal").retired = true;
    for tenant in [None, Some(DEFAULT_TENANT_ID.0)] {
        assert_eq!(codes(&inputs(&catalog, &backup), tenant, Role::Admin)[0], "critical registry_missing");
    }
}

#[test]
fn an_expired_area_code_does_not_hide_the_next_one_to_expire() {
    let (mut catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
    let dated = |area: &str, age: i64| {
        let list_date = dnc_clock::today() - age.days();
        let source = SourceFile { list_date, file: "x.txt".into(), sha256: [0; 32], numbers: 0, last_change: None };
        (area.parse::<dnc_core::number::area::Area>().expect("an area"), source)
    };
    let federal = catalog.registries.get_mut(&RegistryId(1)).expect("federal");
    let version = federal.versions.values_mut().next_back().expect("a version");
    let VersionState::Sealed(content) = &mut version.state else { panic!("the version should be complete") };
    content.coverage = Coverage::Areas([dated("212", 0), dated("213", 31), dated("312", 33)].into());
    let findings = list(&inputs(&catalog, &backup), &Principal::admin("tests")).findings;
    let messages: Vec<&str> = findings
        .iter()
        .filter(|finding| finding.code.starts_with("list_expir"))
        .map(|finding| finding.message.as_str())
        .collect();
    let expected = [
        "calls to numbers in 312 are blocked, because the National DNC list expired 2 days ago",
        "calls to numbers in 213 will be blocked when the National DNC list expires at the end of today (UTC)",
    ];
    assert_eq!(messages, expected);
}

#[test]
fn missing_list_and_lagging_backup_are_critical() {
    let (empty, lagging_backup) = (FakeCluster::at_latest_level().snapshot().catalog.clone(), backup_with_lag(61_000));
    assert_eq!(
        codes(&inputs(&empty, &lagging_backup), None, Role::Reader),
        ["critical backup_lag", "critical list_missing"]
    );
    assert!(
        codes(&inputs(&catalog_with_list(), &BackupStatus::default()), None, Role::Reader)
            .contains(&"warning backup_off".into())
    );
}

#[test]
fn findings_are_filtered_by_tenant_and_permission() {
    let (mut catalog, backup) = (catalog_with_list(), backup_with_lag(61_000));
    let stage = "shadow".parse().ok();
    catalog.apply(Change::SetRollout { tenant: DEFAULT_TENANT_ID, registry: RegistryId(1), stage });
    let key = |digest: u8, days: u64| {
        Change::CreateKey(KeyRecord {
            id: ApiKey::id(&[digest; 32]),
            name: "dialer".into(),
            tenant: Some(TenantId(2)),
            role: Role::Telephony,
            digest: [digest; 32],
            created_ms: 1,
            expires_ms: Some(NOW_MS + days * DAY_MS),
            revoked_ms: None,
            numbers_per_s: None,
            created_by: String::new(),
        })
    };
    catalog.apply(key(1, 3));
    let problems =
        [v1::ClusterProblem { severity: "down".into(), what: "node 3 at 10.0.0.3".into(), ..Default::default() }];
    let webhooks = [(DEFAULT_TENANT_ID, v1::Webhook { state: "failing".into(), ..Default::default() })];
    let all = FindingInputs { problems: &problems, webhooks: &webhooks, ..inputs(&catalog, &backup) };
    assert_eq!(codes(&all, Some(2), Role::Admin), ["critical cluster_down", "warning key_expiring"]);
    assert_eq!(codes(&all, Some(2), Role::Compliance), ["critical cluster_down"]);
    let default_tenant_codes = [
        "critical cluster_down",
        "critical webhook_failing",
        "warning state_list_missing",
        "warning rollout_not_enforced",
    ];
    assert_eq!(codes(&all, Some(1), Role::Admin), default_tenant_codes);
    assert_eq!(codes(&all, None, Role::Admin).len(), 6);
    let principal = Principal { tenant: Some(TenantId(2)), ..Principal::admin("tests") };
    assert!(!format!("{:?}", list(&all, &principal)).contains("10.0.0.3"));
    catalog.apply(key(2, 90));
    assert!(codes(&inputs(&catalog, &backup), Some(2), Role::Admin).is_empty(), "the key has a successor");
}

#[test]
fn backup_that_cannot_be_restored_is_critical() {
    let corruption = dnc_backup::LogCorruption { file: Some("a.changes".into()), complete_through_ms: NOW_MS - 90_000 };
    let damaged =
        |damage| BackupStatus { integrity: Integrity::Damaged { backup: None, damage }, ..backup_with_lag(1_000) };
    let unreadable = Integrity::Unreadable { reason: "denied".into(), failures: 2 };
    for (backup, code) in [
        (damaged(Damage::Log(corruption.clone())), "backup_corrupt"),
        (damaged(Damage::NoBackup), "backup_missing"),
        (damaged(Damage::File { file: "catalog.json".into(), reason: "it is missing".into() }), "backup_corrupt"),
        (damaged(Damage::MissingKey("0a".into())), "backup_key_missing"),
        (damaged(Damage::KeyFile("no such file".into())), "invalid_key_file"),
        (damaged(Damage::List("federal".into())), "backup_corrupt"),
        (BackupStatus { lost_key: Some("0a".into()), ..backup_with_lag(1_000) }, "backup_key_changed"),
        (BackupStatus { integrity: unreadable, ..backup_with_lag(1_000) }, "backup_unverified"),
    ] {
        assert_eq!(codes(&inputs(&catalog_with_list(), &backup), None, Role::Reader)[0], format!("critical {code}"));
    }
    let backup = damaged(Damage::Log(corruption));
    assert_eq!(backup.lag_ms(NOW_MS), Some(90_000));
}

#[test]
fn a_servers_disconnected_disk_is_one_critical_finding() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(600_000));
    for (disconnected, expected) in [(false, "critical backup_lag"), (true, "critical backup_disk_disconnected")] {
        let storage = Some(v1::ServerStorage { disconnected, recovery_file_saved: true, ..Default::default() });
        let inputs = FindingInputs { setup: Setup { storage, ..Default::default() }, ..inputs(&catalog, &backup) };
        let mut found = codes(&inputs, None, Role::Admin);
        found.retain(|code| code.contains("backup"));
        assert_eq!(found, [expected]);
    }
}

#[test]
fn fix_includes_tenant_flag_only_for_cluster_wide_key() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(0));
    let paused = v1::Webhook { name: "crm".into(), state: "paused".into(), ..Default::default() };
    let webhooks = [(DEFAULT_TENANT_ID, paused.clone()), (TenantId(2), paused)];
    let fixes = |tenant| -> Vec<String> {
        let principal = Principal { tenant, ..Principal::admin("tests") };
        let findings = list(&FindingInputs { webhooks: &webhooks, ..inputs(&catalog, &backup) }, &principal).findings;
        findings.into_iter().filter(|finding| finding.code == "webhook_paused").map(|finding| finding.fix).collect()
    };
    let fix = "resume it: dnc webhook resume crm";
    assert_eq!(fixes(None), [fix.to_owned(), format!("{fix} --tenant acme")]);
    assert_eq!(fixes(Some(TenantId(2))), [fix]);
}

#[test]
fn auto_paused_or_stalled_webhook_is_critical() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(0));
    for (state, problem_code, expected) in [
        ("paused", "gave_up", "critical webhook_paused"),
        ("paused", "paused", "warning webhook_paused"),
        ("failing", "no_router", "critical webhook_stalled"),
    ] {
        let webhook = v1::Webhook { state: state.into(), problem_code: problem_code.into(), ..Default::default() };
        let webhooks = [(DEFAULT_TENANT_ID, webhook)];
        let findings = codes(&FindingInputs { webhooks: &webhooks, ..inputs(&catalog, &backup) }, None, Role::Reader);
        assert!(findings.iter().any(|code| code == expected), "{findings:?}");
    }
}

#[test]
fn later_message_does_not_hide_a_crms_rejected_request() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(0));
    for generic in [None, Some(v1::GenericSettings::default())] {
        let [last_refusal_at, last_message_at] = [NOW_MS - 5_000, NOW_MS].map(dnc_clock::format_rfc3339);
        let is_crm = generic.is_some();
        let webhooks =
            [(DEFAULT_TENANT_ID, v1::Webhook { generic, last_refusal_at, last_message_at, ..Default::default() })];
        let findings = codes(&FindingInputs { webhooks: &webhooks, ..inputs(&catalog, &backup) }, None, Role::Reader);
        assert_eq!(findings.contains(&"warning inbound_refused".into()), is_crm);
    }
}

#[test]
fn audit_gaps_of_every_cause_are_reported_and_so_is_not_knowing() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
    let audit = v1::AuditStatus { open: true, entries: 1, ..Default::default() };
    let found = |audit_gaps| {
        let inputs = FindingInputs { audit: Some(&audit), audit_gaps, ..inputs(&catalog, &backup) };
        Vec::from_iter(codes(&inputs, None, Role::Admin).into_iter().filter(|code| code.contains("audit")))
    };
    let gaps = |dropped_records, minutes: u64| {
        let other_gaps = Vec::from_iter((minutes > 0).then(|| ("a:1".into(), 0..=minutes * 60_000)));
        Some(GapCounts { dropped_records, other_gaps })
    };
    assert!(found(gaps(0, 0)).is_empty());
    assert_eq!(found(gaps(7, 0)), ["warning audit_records_dropped"]);
    assert_eq!(found(gaps(0, 5)), ["info audit_records_missing"]);
    assert_eq!(found(gaps(0, 6)), ["warning audit_records_missing"]);
    assert_eq!(found(gaps(7, 1)).len(), 2);
    assert_eq!(found(None), ["info audit_gaps_unknown"]);
}

#[test]
fn a_shared_ceiling_warns_the_platform_at_80_percent() {
    let (catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
    let warns = |percent: usize, tenant| {
        let inputs = FindingInputs { catalog_bytes: catalog.max_bytes() * percent / 100, ..inputs(&catalog, &backup) };
        codes(&inputs, tenant, Role::Admin).contains(&"warning ceiling_near".into())
    };
    assert_eq!([warns(79, None), warns(81, None), warns(81, Some(1))], [false, true, false]);
}

#[test]
fn a_tenant_that_ignores_the_hours_that_the_first_one_enforces_is_a_finding_until_its_modes_are_chosen() {
    let (mut catalog, backup) = (catalog_with_list(), backup_with_lag(5_000));
    let mut warns_after = |name: &str, change: fn(&mut TenantOptions)| {
        let mut tenants = Vec::from_iter(catalog.tenants.values().map(|tenant| Tenant::clone(tenant)));
        tenants.iter_mut().filter(|tenant| tenant.name == name).for_each(|tenant| change(&mut tenant.options));
        catalog.tenants = tenants.into_iter().collect();
        codes(&inputs(&catalog, &backup), None, Role::Admin).contains(&"warning tenant_policies_not_enforced".into())
    };
    assert!(!warns_after("acme", |options| options.has_chosen_modes = false));
    assert!(warns_after("default", |options| options.policies.hours = PolicyMode::Enforce));
    assert!(!warns_after("acme", |options| options.has_chosen_modes = true));
}
