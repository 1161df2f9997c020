//! Generates `docs/reference/limits.md`, and fails for a listener or a route that has no row in its table.
//!
//! The servers limit an authenticated request of one message by its endpoint's weight, so the weight selects the row.
//! Everything else has limits of its own, and must be named here.

use std::collections::BTreeMap;
use std::fmt::Write;

use dnc_proto::endpoint::{self, Access, Endpoint, Weight};
use serde::Serialize;

use super::{meta, node, router};

/// The introduction and the table. A row's name is its first cell.
const TABLE: &str = include_str!("limits.md");

fn listener_row(role: &str, setting: &str) -> Option<&'static str> {
    Some(match (role, setting) {
        ("router", "grpc_listen") => "gRPC port",
        ("router", "http_listen" | "integrations_listen") => "HTTP ports",
        ("router", "resp_listen") => "Redis port",
        ("router", "sip_listen" | "sip_tls_listen") => "SIP ports",
        ("router", "metrics_listen") | ("node" | "meta", "http_listen") => "metrics ports",
        ("node" | "meta", "listen" | "raft_listen") => "cluster ports",
        _ => return None,
    })
}

fn integration_row(path: &str) -> Option<&'static str> {
    Some(match path {
        "/switch/check" | "/authz" | "/integrations/status" | "/integrations/test" => "integrations without a body",
        "/app/main/rpc/scrub" | "/app/main/rpc/pdnc" | "/vicidial/opt-out" | "/vapi/predial" => {
            "integrations with a body"
        }
        "/healthz" | "/readyz" => "probes",
        _ => return None,
    })
}

fn endpoint_row(endpoint: &Endpoint) -> Option<&'static str> {
    let name = endpoint.path.rsplit_once("/dnc/").or(endpoint.path.rsplit_once('/')).map_or("", |(_, name)| name);
    Some(match (endpoint.weight, endpoint.access, endpoint.is_upload) {
        (Weight::Probe, _, false) => "probes",
        (_, Access::Open, _) => match name {
            "inbound/{tenant}/{name}" => "inbound webhooks",
            "session" | "provider" | "token" | "refresh" | "revoke" => "sign-in",
            "sign-in" | "password" | "password-change" | "extend" | "sign-out" | "setup" | "lineage" => {
                "passwords and setup"
            }
            "second-factor-secret" | "second-factor" | "second-factor-removal" | "account" => "passwords and setup",
            "password-reset" | "email" | "email-verification" => "passwords and setup",
            "openapi.json" | "docs" | "ServerReflectionInfo" | "Watch" => "public descriptions",
            _ => return None,
        },
        _ if name.starts_with("leads/") || endpoint.path.contains("LeadListService") => "lead lists",
        (Weight::Subscription, ..) => "subscriptions",
        (Weight::Check | Weight::Lookup, _, false) => "checks",
        (Weight::Light, _, false) => "ordinary requests",
        (Weight::Heavy, _, false) => "bulk requests",
        _ => match name {
            "InspectFile" | "files/inspect" | "UploadReassigned" | "reassigned/upload" => "file uploads",
            "CheckStream" => "check streams",
            "Import" | "import" => "list imports",
            "ImportSuppressions" | "suppression/import" => "opt-out imports",
            "Scrub" | "UploadSuppressions" | "UploadRemovals" | "UploadExemptions" | "UploadCalls" => "file uploads",
            "scrub" | "suppression/upload" | "suppression/upload-removals" | "exemptions/upload" | "calls/upload" => {
                "file uploads"
            }
            _ => return None,
        },
    })
}

fn listen_settings(defaults: &impl Serialize) -> Vec<String> {
    let parts = serde_json::to_value(defaults).unwrap();
    let keys = parts.as_array().unwrap().iter().flat_map(|part| part.as_object().unwrap().keys());
    keys.filter(|key| key.ends_with("listen")).cloned().collect()
}

#[test]
fn the_limits_reference_is_current_and_has_a_row_for_every_listener_and_route() {
    let mut entries: Vec<(String, Option<&str>)> = Vec::new();
    for (role, settings) in [
        ("router", listen_settings(&router::defaults())),
        ("node", listen_settings(&node::defaults())),
        ("meta", listen_settings(&meta::defaults())),
    ] {
        entries.extend(settings.iter().map(|setting| (format!("{role} {setting}"), listener_row(role, setting))));
    }
    entries.extend(dnc_integrations::Route::paths().map(|path| (path.into(), integration_row(path))));
    let name = |endpoint: &Endpoint| match endpoint.path.strip_prefix("/dnc.v1.") {
        Some(method) => method.to_owned(),
        None => format!("{} {}", endpoint.method, endpoint.path),
    };
    entries.extend(endpoint::all().map(|endpoint| (name(endpoint), endpoint_row(endpoint))));
    entries.push(("the console's files".into(), Some("public descriptions")));

    let mut by_row: BTreeMap<Option<&str>, Vec<String>> = BTreeMap::new();
    entries.into_iter().for_each(|(name, row)| by_row.entry(row).or_default().push(format!("`{name}`")));
    let mut page = format!("{TABLE}\n## Listeners and routes of each row\n\n");
    for line in TABLE.lines().filter(|line| line.starts_with('|')).skip(2) {
        let cells: Vec<&str> = line.split('|').map(str::trim).filter(|cell| !cell.is_empty()).collect();
        assert_eq!(cells.len(), 6, "this row lacks a limit: {line}");
        let names = by_row.remove(&Some(cells[0])).unwrap_or_else(|| panic!("nothing uses the row `{}`", cells[0]));
        writeln!(page, "- **{}:** {}", cells[0], names.join(", ")).unwrap();
    }
    assert!(by_row.is_empty(), "these have no row in limits.md: {by_row:?}");
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/limits.md")].assert_eq(&page);
}
