use super::*;

type Patch = v1::RegistrySettings;

fn apply(base: &Settings, patch: &Patch) -> Result<Settings, InvalidField> {
    merge(base, patch, RegistryKind::State)
}

fn synced_settings() -> Settings {
    let patch = Patch {
        jurisdiction: Some("TX".into()),
        url: Some("https://lists.example/tx".into()),
        lookup_url: Some("https://lists.example/one?n={number}".into()),
        ..Patch::default()
    };
    apply(&Settings::default(), &patch).expect("valid settings")
}

#[test]
fn only_specified_fields_change() {
    let base = synced_settings();
    assert_eq!(apply(&base, &Patch::default()).expect("an empty patch is valid"), base);
    let mapping = r#"{"columns": {"number": {"whole": {"column": 2}}},
        "layout": {"delimited": {"quoted": false, "delimiter": "|"}}}"#;
    let patch = Patch {
        enabled: Some(false),
        max_age_days: Some(28),
        keep_versions: Some(5),
        shrink: Some(v1::Percent { limit: Some(5) }),
        growth: Some(v1::Percent { limit: None }),
        purchase_months: Some(12),
        format: Some("mapped".into()),
        mapping: Some(mapping.into()),
        default_country: Some(65),
        national_digits: Some(8),
        rate_limit: Some(2),
        ..Patch::default()
    };
    let changed = apply(&base, &patch).expect("valid settings");
    assert!(!changed.enabled);
    assert_eq!((changed.max_age_days, changed.keep_versions, changed.rate_limit), (28, 5, 2));
    assert_eq!(changed.guard, ChangeLimits { shrink_percent: Some(5), growth_percent: None });
    assert_eq!(changed.exemption_months, RelationshipMonths { purchase: 12, inquiry: 3 });
    let canonical = concat!(
        r#"{"layout":{"delimited":{"delimiter":"|","quoted":false}},"skip_lines":0,"#,
        r#""columns":{"number":{"whole":{"column":2}},"country":null,"time":null,"action":null}}"#
    );
    assert_eq!(changed.reading.mapping, canonical);
    assert_eq!((changed.reading.default_country, changed.reading.national_digits), (65, Some(8)));
    assert_eq!(changed.fetch, base.fetch);
}

#[test]
fn url_adds_default_schedule_and_clearing_it_removes_it() {
    let base = synced_settings();
    let default_schedule = base.schedule.clone().expect("default schedule");
    assert_eq!((default_schedule.cron.as_str(), default_schedule.time_zone.as_str()), ("0 3 * * *", "America/Chicago"));
    let no_schedule = Patch { schedule: Some(v1::Schedule::default()), ..Patch::default() };
    let manual = apply(&base, &no_schedule).expect("valid settings");
    assert_eq!(manual.schedule, None);
    let moved = Patch { url: Some("https://lists.example/other".into()), ..Patch::default() };
    assert_eq!(apply(&manual, &moved).expect("valid settings").schedule, None);
    let without_url = apply(&base, &Patch { url: Some(String::new()), ..Patch::default() }).expect("valid settings");
    assert_eq!((without_url.fetch, without_url.schedule), (None, None));
}

#[test]
fn covers_and_file_names_can_be_set_and_cleared() {
    let patch =
        |covers: &str| Patch { covers: Some(covers.into()), file_names: Some("tx_{date}".into()), ..Patch::default() };
    let texas = Settings::defaults_for(RegistryKind::State, "TX", &dnc_core::policy::LAW);
    for all in ["all", "tx", "US-TX,214"] {
        let changed = apply(&texas, &patch(all)).expect("valid settings");
        assert_eq!(changed.reading.covers, Some(AreaSet::All), "{all}");
        assert!(changed.reading.names.is_some_and(|names| names.as_str() == "tx_{date}"));
    }
    let some = apply(&texas, &patch("512, 214")).expect("valid settings");
    assert!(matches!(&some.reading.covers, Some(AreaSet::Only(areas)) if areas.len() == 2));
    let cleared = Patch { covers: Some(String::new()), file_names: Some(String::new()), ..Patch::default() };
    assert_eq!(apply(&some, &cleared).expect("valid settings"), texas);
}

#[test]
fn error_names_the_invalid_field() {
    let schedule = |cron: &str, time_zone: &str| Some(v1::Schedule { cron: cron.into(), time_zone: time_zone.into() });
    let percent = |limit| Some(v1::Percent { limit: Some(limit) });
    let url = |url: &str| Patch { url: Some(url.into()), ..Patch::default() };
    let lookup = |lookup: &str| Patch { lookup_url: Some(lookup.into()), ..url("https://a.example/") };
    for (field, patch) in [
        ("jurisdiction", Patch { jurisdiction: Some("x".repeat(65)), ..Patch::default() }),
        ("max_age_days", Patch { max_age_days: Some(0), ..Patch::default() }),
        ("max_age_days", Patch { max_age_days: Some(367), ..Patch::default() }),
        ("max_age_days", Patch { max_age_days: Some(65_536 + 31), ..Patch::default() }),
        ("keep_versions", Patch { keep_versions: Some(0), ..Patch::default() }),
        ("keep_versions", Patch { keep_versions: Some(21), ..Patch::default() }),
        ("guard.shrink_percent", Patch { shrink: percent(101), ..Patch::default() }),
        ("guard.growth_percent", Patch { growth: percent(1_000_001), ..Patch::default() }),
        ("exemption_months.purchase", Patch { purchase_months: Some(121), ..Patch::default() }),
        ("exemption_months.inquiry", Patch { inquiry_months: Some(121), ..Patch::default() }),
        ("reading.format", Patch { format: Some("pdf".into()), ..Patch::default() }),
        ("reading.mapping", Patch { mapping: Some("{".into()), ..Patch::default() }),
        ("reading.mapping", Patch { mapping: Some("[]".into()), ..Patch::default() }),
        ("reading.mapping", Patch { mapping: Some(r#"{"a": 1}"#.into()), ..Patch::default() }),
        ("reading.csv_column", Patch { csv_column: Some("x".repeat(129)), ..Patch::default() }),
        ("reading.file_names", Patch { file_names: Some("tx_{day}".into()), ..Patch::default() }),
        ("reading.covers", Patch { covers: Some("214,Texas".into()), ..Patch::default() }),
        ("reading.covers", Patch { covers: Some("212".into()), jurisdiction: Some("TX".into()), ..Patch::default() }),
        ("reading.default_country", Patch { default_country: Some(0), ..Patch::default() }),
        ("reading.national_digits", Patch { national_digits: Some(3), ..Patch::default() }),
        ("rate_limit", Patch { rate_limit: Some(0), ..Patch::default() }),
        ("url", url("ftp://a.example/")),
        ("url", url("https://")),
        ("url", url("https://a.example/a b")),
        ("url", url("https://me:secret@a.example/")),
        ("url", url("file://lists")),
        ("url", url("lists")),
        ("lookup_url", lookup("https://a.example/one")),
        ("lookup_url", lookup("https://{number}.example/")),
        ("lookup_url", lookup("file:///{number}")),
        ("lookup_url", Patch { lookup_url: Some("https://a.example/{number}".into()), ..Patch::default() }),
        ("api_key", Patch { api_key: Some("key".into()), ..Patch::default() }),
        ("schedule", Patch { schedule: schedule("0 2 * * *", "America/New_York"), ..Patch::default() }),
        ("schedule.cron", Patch { schedule: schedule("0 2 * *", "America/New_York"), ..url("s3://bucket/x") }),
        ("schedule.time_zone", Patch { schedule: schedule("0 2 * * *", "Nowhere"), ..url("sftp://me@host/x") }),
    ] {
        let error = apply(&Settings::default(), &patch).expect_err(field);
        assert_eq!(error.field, field, "{error}");
        assert!(!error.to_string().contains("secret@"), "{error}");
    }
    let internal = merge(&Settings::default(), &url("https://a.example/"), RegistryKind::Internal);
    assert_eq!(internal.expect_err("an internal registry cannot have a URL").field, "url");
}

#[test]
fn origin_changes_with_scheme_host_or_port_but_not_path() {
    let fetch =
        |url: &str, lookup_url: &str| FetchSettings { url: url.into(), lookup_url: lookup_url.into(), key: None };
    let before = fetch("https://a.example/x", "");
    assert!(!changes_origin(&before, &fetch("https://a.example/y", "https://a.example/{number}")));
    assert!(changes_origin(&before, &fetch("http://a.example/x", "")));
    assert!(changes_origin(&before, &fetch("https://b.example/x", "")));
    assert!(changes_origin(&before, &fetch("https://a.example:444/x", "")));
    assert!(changes_origin(&before, &fetch("https://a.example.evil/x", "")));
    assert!(changes_origin(&before, &fetch("https://a.example/x", "https://b.example/{number}")));
}
