//! Which door needs which permission: the one table of it, for gRPC, the shortcut, streams and REST alike.
//!
//! A door that is not in it opens to nobody once callers must authenticate, and a test finds it: it asks the descriptors and the
//! OpenAPI document what there is.

use std::collections::HashMap;
use std::sync::LazyLock;

use dnc_core::access::{Access, Permission, Reach};

/// What a door asks of its callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Door {
    /// Nothing.
    Open,
    /// A key with this.
    Guarded(Access),
}

/// Methods of gRPC by their paths, and those of REST with their routes.
const DOORS: &[(Door, &[&str])] = &[
    (
        Door::Open,
        &[
            "/grpc.health.v1.Health/Check",
            "/grpc.health.v1.Health/Watch",
            "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
            "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
            "GET /healthz",
            "GET /readyz",
            "GET /api/v1/openapi.json",
            "GET /api/v1/docs",
            // Each request is signed with the secret of its webhook.
            "POST /api/v1/dnc/inbound/{tenant}/{name}",
        ],
    ),
    (
        tenant(Permission::Stream),
        &[
            "/dnc.v1.EventService/Subscribe",
            "/dnc.v1.EventService/GetEventsInfo",
            "GET /ws/dnc",
            "GET /api/v1/dnc/events",
            "GET /api/v1/dnc/events/info",
        ],
    ),
    (
        tenant(Permission::Check),
        &[
            CHECK,
            "/dnc.v1.CheckService/BulkCheck",
            "/dnc.v1.CheckService/PackedCheck",
            "/dnc.v1.CheckService/CheckStream",
            "/dnc.v1.SyncService/Lookup",
            // Whoever calls people enters that one of them does not want it: this can only make calls fewer.
            "/dnc.v1.SuppressionService/AddSuppression",
            "/dnc.v1.AuditService/ReportCalls",
            "/dnc.v1.GateService/Gate",
            "GET /api/v1/dnc/gate/{phone}",
            "POST /api/v1/dnc/calls",
            "GET /api/v1/dnc/check/{phone}",
            "POST /api/v1/dnc/check",
            "POST /api/v1/dnc/check/bulk",
            "POST /api/v1/dnc/registries/{id}/lookup",
            "POST /api/v1/dnc/suppression",
            "POST /api/v1/dnc/internal",
        ],
    ),
    (
        tenant(Permission::Read),
        &[
            "/dnc.v1.ReportService/GetStats",
            "/dnc.v1.RuleService/GetRule",
            "/dnc.v1.RuleService/ListRules",
            "/dnc.v1.AuditService/GetAuditStatus",
            "GET /api/v1/dnc/audit",
            "/dnc.v1.GateService/GetRollout",
            "GET /api/v1/dnc/rollout",
            "GET /api/v1/dnc/stats",
            "GET /api/v1/dnc/suppression/rules",
            "GET /api/v1/dnc/suppression/rules/{id}",
        ],
    ),
    (
        tenant(Permission::Write),
        &[
            "/dnc.v1.SuppressionService/BulkAddSuppressions",
            "/dnc.v1.SuppressionService/RemoveSuppression",
            "/dnc.v1.SuppressionService/BulkRemoveSuppressions",
            "/dnc.v1.SuppressionService/VerifySuppression",
            "/dnc.v1.SuppressionService/ImportSuppressions",
            "/dnc.v1.SuppressionService/EraseNumber",
            "/dnc.v1.ExemptionService/GrantExemption",
            "/dnc.v1.ExemptionService/RevokeExemption",
            "/dnc.v1.ExemptionService/BulkGrantExemptions",
            "/dnc.v1.ExemptionService/BulkRevokeExemptions",
            "/dnc.v1.RuleService/AddRule",
            "/dnc.v1.RuleService/RemoveRule",
            "/dnc.v1.AuditService/EraseAudit",
            "/dnc.v1.AuditService/SetAuditPolicy",
            "POST /api/v1/dnc/audit/erase",
            "PATCH /api/v1/dnc/audit/policy",
            "/dnc.v1.GateService/SetRollout",
            "PUT /api/v1/dnc/rollout/{name}",
            "/dnc.v1.WebhookService/CreateWebhook",
            "/dnc.v1.WebhookService/UpdateWebhook",
            "/dnc.v1.WebhookService/DeleteWebhook",
            "POST /api/v1/dnc/webhooks",
            "PATCH /api/v1/dnc/webhooks/{name}",
            "DELETE /api/v1/dnc/webhooks/{name}",
            "DELETE /api/v1/dnc/suppression/{phone}",
            "DELETE /api/v1/dnc/internal/{phone}",
            "POST /api/v1/dnc/suppression/{phone}/verify",
            "POST /api/v1/dnc/suppression/bulk",
            "POST /api/v1/dnc/suppression/bulk-remove",
            "POST /api/v1/dnc/suppression/import",
            "POST /api/v1/dnc/erase",
            "POST /api/v1/dnc/exemptions",
            "DELETE /api/v1/dnc/exemptions/{phone}",
            "POST /api/v1/dnc/exemptions/bulk",
            "POST /api/v1/dnc/exemptions/bulk-revoke",
            "POST /api/v1/dnc/suppression/rules",
            "DELETE /api/v1/dnc/suppression/rules/{id}",
        ],
    ),
    (
        tenant(Permission::Compliance),
        &[
            "/dnc.v1.ReportService/GetCompliance",
            "/dnc.v1.SuppressionService/SearchSuppressions",
            "/dnc.v1.SuppressionService/ExportSuppressions",
            "/dnc.v1.ExemptionService/ListExemptions",
            "/dnc.v1.ExemptionService/SearchExemptions",
            "/dnc.v1.AuditService/SearchAudit",
            "/dnc.v1.AuditService/ProveRecord",
            "/dnc.v1.AuditService/ExportAudit",
            "GET /api/v1/dnc/audit/records",
            "GET /api/v1/dnc/audit/records/{id}/proof",
            "GET /api/v1/dnc/audit/export",
            "/dnc.v1.WebhookService/ListWebhooks",
            "GET /api/v1/dnc/webhooks",
            "GET /api/v1/dnc/reports/compliance",
            "GET /api/v1/dnc/suppression",
            "GET /api/v1/dnc/suppression/export",
            "GET /api/v1/dnc/exemptions",
            "GET /api/v1/dnc/exemptions/{phone}",
        ],
    ),
    (
        tenant(Permission::Keys),
        &[
            "/dnc.v1.KeyService/CreateKey",
            "/dnc.v1.KeyService/ListKeys",
            "/dnc.v1.KeyService/RotateKey",
            "/dnc.v1.KeyService/RevokeKey",
            "GET /api/v1/dnc/keys",
            "POST /api/v1/dnc/keys",
            "POST /api/v1/dnc/keys/{id}/rotate",
            "DELETE /api/v1/dnc/keys/{id}",
        ],
    ),
    (
        cluster(Permission::Read),
        &[
            "/dnc.v1.RegistryService/ListRegistries",
            "/dnc.v1.RegistryService/GetRegistry",
            "/dnc.v1.VersionService/ListVersions",
            "/dnc.v1.SyncService/ListSyncs",
            "/dnc.v1.TenantService/GetTenant",
            "/dnc.v1.TenantService/ListTenants",
            "/dnc.v1.ReportService/GetFilters",
            "/dnc.v1.ClusterService/GetClusterStatus",
            "/dnc.v1.ClusterService/ListNodes",
            "/dnc.v1.ClusterService/ListShards",
            "/dnc.v1.ClusterService/GetPlanHistory",
            "/dnc.v1.ClusterService/Explain",
            "/dnc.v1.ClusterService/GetUpgrade",
            "GET /api/v1/dnc/registries",
            "GET /api/v1/dnc/registries/{id}",
            "GET /api/v1/dnc/registries/{id}/versions",
            "GET /api/v1/dnc/registries/{id}/syncs",
            "GET /api/v1/dnc/tenants",
            "GET /api/v1/dnc/tenants/{name}",
            "GET /internal/dnc/bloom/stats",
            "GET /api/v1/cluster/status",
            "GET /api/v1/cluster/nodes",
            "GET /api/v1/cluster/shards",
            "GET /api/v1/cluster/history",
            "GET /api/v1/cluster/why",
            "GET /api/v1/cluster/upgrade",
            "GET /metrics",
        ],
    ),
    (cluster(Permission::Compliance), &["/dnc.v1.AuditService/VerifyAudit", "POST /api/v1/dnc/audit/verify"]),
    (
        cluster(Permission::Write),
        &[
            "/dnc.v1.RegistryService/CreateRegistry",
            "/dnc.v1.RegistryService/UpdateRegistry",
            "/dnc.v1.RegistryService/RetireRegistry",
            "/dnc.v1.RegistryService/Import",
            "/dnc.v1.VersionService/ActivateVersion",
            "/dnc.v1.VersionService/RollbackRegistry",
            "/dnc.v1.SyncService/StartSync",
            "POST /api/v1/dnc/registries",
            "PATCH /api/v1/dnc/registries/{id}",
            "PUT /api/v1/dnc/registries/{id}",
            "DELETE /api/v1/dnc/registries/{id}",
            "POST /api/v1/dnc/import",
            "POST /api/v1/dnc/registries/{id}/versions/{version}/activate",
            "POST /api/v1/dnc/registries/{id}/rollback",
            "POST /api/v1/dnc/registries/{id}/sync",
            "POST /api/v1/dnc/sync/federal",
            "POST /api/v1/dnc/sync/state/{state}",
        ],
    ),
    (
        cluster(Permission::Cluster),
        &[
            "/dnc.v1.TenantService/CreateTenant",
            "/dnc.v1.TenantService/UpdateTenant",
            "/dnc.v1.ReportService/WarmCache",
            "/dnc.v1.ClusterService/PreviewPlan",
            "/dnc.v1.ClusterService/ApplyPlan",
            "/dnc.v1.ClusterService/DrainNode",
            "/dnc.v1.ClusterService/RecommissionNode",
            "/dnc.v1.ClusterService/ReplaceNode",
            "/dnc.v1.ClusterService/RetireNode",
            "/dnc.v1.ClusterService/ReplaceVoter",
            "/dnc.v1.ClusterService/AddVoter",
            "/dnc.v1.ClusterService/RemoveVoter",
            "/dnc.v1.ClusterService/CancelPlan",
            "/dnc.v1.ClusterService/PreviewRecovery",
            "/dnc.v1.ClusterService/RecoverShards",
            "/dnc.v1.ClusterService/HoldLevel",
            "/dnc.v1.BackupService/CreateBackup",
            "/dnc.v1.BackupService/ListBackups",
            "/dnc.v1.BackupService/VerifyBackup",
            "/dnc.v1.BackupService/RestoreBackup",
            "/dnc.v1.BackupService/ConfirmRestore",
            "/dnc.v1.AuditService/CloseAudit",
            "POST /api/v1/dnc/audit/close",
            "POST /api/v1/dnc/tenants",
            "PATCH /api/v1/dnc/tenants/{name}",
            "POST /internal/dnc/cache/warm",
            "POST /api/v1/cluster/plan",
            "DELETE /api/v1/cluster/plan",
            "POST /api/v1/cluster/apply",
            "POST /api/v1/cluster/nodes/{id}/drain",
            "POST /api/v1/cluster/nodes/{id}/decommission",
            "POST /api/v1/cluster/nodes/{id}/recommission",
            "POST /api/v1/cluster/nodes/{id}/replace",
            "POST /api/v1/cluster/voters/{id}/replace",
            "POST /api/v1/cluster/voters/{id}/add",
            "POST /api/v1/cluster/voters/{id}/remove",
            "GET /api/v1/cluster/recovery",
            "POST /api/v1/cluster/recovery",
            "PUT /api/v1/cluster/upgrade/hold",
            "DELETE /api/v1/cluster/upgrade/hold",
            "GET /api/v1/cluster/backups",
            "POST /api/v1/cluster/backups",
            "POST /api/v1/cluster/backups/verify",
            "POST /api/v1/cluster/backups/restore",
            "POST /api/v1/cluster/backups/confirm",
        ],
    ),
];

/// Single checks, which are looked up by no path where they are taken past the general server.
pub const CHECK: &str = "/dnc.v1.CheckService/Check";

/// Where a number is asked of a list's origin.
const LOOKUPS: [&str; 2] = ["/dnc.v1.SyncService/Lookup", "/api/v1/dnc/registries/{id}/lookup"];

/// By method and path. gRPC has no other method than POST.
static BY_PATH: LazyLock<HashMap<(&'static str, &'static str), Door>> = LazyLock::new(|| {
    let split = |name: &'static str| name.split_once(' ').unwrap_or(("POST", name));
    DOORS.iter().flat_map(|(door, names)| names.iter().map(move |name| (split(name), *door))).collect()
});

const fn tenant(permission: Permission) -> Door {
    Door::Guarded(Access { permission, reach: Reach::Tenant })
}

const fn cluster(permission: Permission) -> Door {
    Door::Guarded(Access { permission, reach: Reach::Cluster })
}

/// The door at this path of gRPC or route of REST, if there is one.
pub fn find(method: &str, path: &str) -> Option<Door> {
    // Whoever may read something may ask what it would be.
    let method = if method == "HEAD" { "GET" } else { method };
    BY_PATH.get(&(method, path)).copied()
}

/// The methods that a route of REST takes, as the header `Allow` has them.
pub fn methods(route: &str) -> String {
    let mut methods: Vec<&str> = BY_PATH.keys().filter(|(_, path)| *path == route).map(|(method, _)| *method).collect();
    methods.sort_unstable();
    methods.join(",")
}

/// Whether what is asked here is answered by shards in any case, which know of every catalog that somebody was told of.
pub fn asks_shards(path: &str) -> bool {
    ["/dnc.v1.CheckService/", "/api/v1/dnc/check", "/dnc.v1.GateService/Gate", "/api/v1/dnc/gate/"]
        .iter()
        .any(|start| path.starts_with(start))
}

/// Whether limits count a call here as a check. A lookup does: it takes from what a provider allows all tenants together.
pub fn counts_as_check(path: &str) -> bool {
    asks_shards(path) || LOOKUPS.contains(&path)
}

/// All doors, for tests: method, path, and what they ask.
#[cfg(test)]
pub fn all() -> impl Iterator<Item = (&'static str, &'static str, Door)> {
    BY_PATH.iter().map(|((method, path), door)| (*method, *path, *door))
}
