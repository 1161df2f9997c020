use dnc_cluster::testing::{Fake, activate};
use dnc_core::access::{ApiKey, KeyRecord, Role};
use dnc_core::catalog::Change;
use dnc_core::ids::RegistryId;
use dnc_core::registry::{Coverage, RegistryKind, Source, VersionState};
use dnc_core::tenant::DEFAULT_TENANT_ID;
use jiff::ToSpan;

use super::*;

const NOW_MS: u64 = 100 * DAY_MS;

fn loaded() -> Catalog {
    let fake = Fake::upgraded();
    fake.tenant("acme");
    let mut catalog = fake.known().catalog.clone();
    let federal = catalog.registries.get_mut(&RegistryId(1)).expect("federal");
    assert_eq!(federal.kind, RegistryKind::Federal);
    federal.settings.jurisdiction = "US".into();
    activate(&mut catalog);
    catalog
}

fn facts<'a>(catalog: &'a Catalog, backup: &'a BackupStatus) -> Facts<'a> {
    let today = dnc_clock::today();
    Facts { catalog, problems: &[], members: &[], audit: None, backup, webhooks: &[], today, now_ms: NOW_MS }
}

fn backed_up(lag_ms: u64) -> BackupStatus {
    let recovery_point_ms = Some(NOW_MS - lag_ms);
    BackupStatus { is_configured: true, expected_since_ms: Some(0), recovery_point_ms, ..BackupStatus::default() }
}

fn codes(facts: &Facts<'_>, tenant: Option<u32>, role: Role) -> Vec<String> {
    let by = Principal { tenant: tenant.map(TenantId), role, ..Principal::admin("tests") };
    list(facts, &by).findings.into_iter().map(|it| format!("{} {}", it.severity, it.code)).collect()
}

#[test]
fn a_list_is_a_warning_in_its_last_week_and_critical_once_it_has_expired() {
    let (catalog, backup) = (loaded(), backed_up(5_000));
    let after = |days: i64| {
        let facts = Facts { today: dnc_clock::today() + days.days(), ..facts(&catalog, &backup) };
        codes(&facts, None, Role::Admin).swap_remove(0)
    };
    let expected =
        ["warning state_list_missing", "warning list_expiring", "warning list_expiring", "critical list_expired"];
    assert_eq!([23, 24, 31, 32].map(after), expected);
}

#[test]
fn retiring_the_last_federal_registry_is_critical() {
    let (mut catalog, backup) = (loaded(), backed_up(5_000));
    catalog.registries.get_mut(&RegistryId(1)).expect("federal").retired = true;
    for tenant in [None, Some(DEFAULT_TENANT_ID.0)] {
        assert_eq!(codes(&facts(&catalog, &backup), tenant, Role::Admin)[0], "critical registry_missing");
    }
}

#[test]
fn an_expired_area_code_does_not_hide_the_next_one_to_expire() {
    let (mut catalog, backup) = (loaded(), backed_up(5_000));
    let dated = |area: &str, age: i64| {
        let list_date = dnc_clock::today() - age.days();
        let source = Source { list_date, file: "x.txt".into(), sha256: [0; 32], numbers: 0, changed: None };
        (area.parse::<dnc_core::area::Area>().expect("an area"), source)
    };
    let federal = catalog.registries.get_mut(&RegistryId(1)).expect("federal");
    let version = federal.versions.values_mut().next_back().expect("a version");
    let VersionState::Sealed(content) = &mut version.state else { panic!("not sealed") };
    content.coverage = Coverage::Areas([dated("212", 0), dated("213", 31), dated("312", 33)].into());
    let found = list(&facts(&catalog, &backup), &Principal::admin("tests")).findings;
    let ages: Vec<&str> =
        found.iter().filter(|it| it.code.starts_with("list_expir")).map(|it| it.message.as_str()).collect();
    let expected = [
        "the list in registry federal expired 2 days ago: numbers in 312 are UNKNOWN",
        "the list in registry federal expires at the end of today (UTC): numbers in 213 will be UNKNOWN",
    ];
    assert_eq!(ages, expected);
}

#[test]
fn a_cluster_without_a_list_or_with_a_lagging_backup_is_critical() {
    let (empty, behind) = (Fake::upgraded().known().catalog.clone(), backed_up(61_000));
    assert_eq!(codes(&facts(&empty, &behind), None, Role::Reader), ["critical backup_lag", "critical list_missing"]);
    assert!(
        codes(&facts(&loaded(), &BackupStatus::default()), None, Role::Reader).contains(&"warning backup_off".into())
    );
}

#[test]
fn a_tenant_sees_only_its_own_findings_and_keys_need_their_permission() {
    let (mut catalog, backup) = (loaded(), backed_up(61_000));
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
        })
    };
    catalog.apply(key(1, 3));
    let problems =
        [v1::ClusterProblem { severity: "down".into(), what: "node 3 at 10.0.0.3".into(), ..Default::default() }];
    let webhooks = [(DEFAULT_TENANT_ID, v1::Webhook { state: "failing".into(), ..Default::default() })];
    let all = Facts { problems: &problems, webhooks: &webhooks, ..facts(&catalog, &backup) };
    assert_eq!(codes(&all, Some(2), Role::Admin), ["critical cluster_down", "warning key_expiring"]);
    assert_eq!(codes(&all, Some(2), Role::Compliance), ["critical cluster_down"]);
    let own = [
        "critical cluster_down",
        "critical webhook_failing",
        "warning state_list_missing",
        "warning rollout_not_enforced",
    ];
    assert_eq!(codes(&all, Some(1), Role::Admin), own);
    assert_eq!(codes(&all, None, Role::Admin).len(), 6);
    let by = Principal { tenant: Some(TenantId(2)), ..Principal::admin("tests") };
    assert!(!format!("{:?}", list(&all, &by)).contains("10.0.0.3"));
    catalog.apply(key(2, 90));
    assert!(codes(&facts(&catalog, &backup), Some(2), Role::Admin).is_empty(), "the key has a successor");
}

#[test]
fn a_corrupt_change_log_is_critical_and_counts_as_lag() {
    let log_damage = Some(dnc_backup::Damage { file: Some("a.changes".into()), complete_through_ms: NOW_MS - 90_000 });
    let backup = BackupStatus { log_damage, ..backed_up(1_000) };
    assert_eq!(codes(&facts(&loaded(), &backup), None, Role::Reader)[0], "critical backup_corrupt");
    assert_eq!(backup.lag_ms(NOW_MS), Some(90_000));
}

#[test]
fn a_fix_names_the_tenant_for_a_cluster_wide_key_only() {
    let (catalog, backup) = (loaded(), backed_up(0));
    let paused = v1::Webhook { name: "crm".into(), state: "paused".into(), ..Default::default() };
    let webhooks = [(DEFAULT_TENANT_ID, paused.clone()), (TenantId(2), paused)];
    let fixes = |tenant| -> Vec<String> {
        let by = Principal { tenant, ..Principal::admin("tests") };
        let found = list(&Facts { webhooks: &webhooks, ..facts(&catalog, &backup) }, &by).findings;
        found.into_iter().filter(|it| it.code == "webhook_paused").map(|it| it.fix).collect()
    };
    let fix = "resume it: dnc webhook resume crm";
    assert_eq!(fixes(None), [fix.to_owned(), format!("{fix} --tenant acme")]);
    assert_eq!(fixes(Some(TenantId(2))), [fix]);
}

#[test]
fn a_webhook_is_critical_when_its_failures_pause_it_or_no_router_delivers_it() {
    let (catalog, backup) = (loaded(), backed_up(0));
    for (state, problem_code, expected) in [
        ("paused", "gave_up", "critical webhook_paused"),
        ("paused", "paused", "warning webhook_paused"),
        ("failing", "no_router", "critical webhook_stalled"),
    ] {
        let webhook = v1::Webhook { state: state.into(), problem_code: problem_code.into(), ..Default::default() };
        let webhooks = [(DEFAULT_TENANT_ID, webhook)];
        let found = codes(&Facts { webhooks: &webhooks, ..facts(&catalog, &backup) }, None, Role::Reader);
        assert!(found.iter().any(|code| code == expected), "{found:?}");
    }
}
