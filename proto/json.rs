//! What `build.rs` writes on the messages of `dnc.v1` that callers also meet as JSON: over REST, in exports, by `-o json`.
//!
//! A field is shown under its own name, and its comment describes it in the OpenAPI document. A new one needs a line in
//! [`ATTRIBUTES`] only if there is more to say of it: that it is null when it is empty, its pattern, its limit. Messages go by their
//! own names in the document too, unless another one follows `as`.

use std::collections::BTreeMap;

use prost_types::FileDescriptorSet;
use prost_types::field_descriptor_proto::{Label, Type};
use tonic_prost_build::Builder;

/// Answers.
const SHOWN: &[&str] = &[
    "Evidence",
    "LiftingExemption",
    "MissingList",
    "ListRulesResponse as Rules",
    "Rule",
    "ListKeysResponse as Keys",
    "ApiKey",
    "CreatedKey",
    "ListTenantsResponse as Tenants",
    "Tenant",
    "ListRegistriesResponse as Registries",
    "Registry",
    "RegistryVersion as Version",
    "AreaCoverage as CoveredArea",
    "Schedule",
    "ListVersionsResponse",
    "ActivateVersionResponse as Activated",
    "LoadReport",
    "ImportFailure as ImportFaults",
    "BadLine",
    "AreaChange",
    "Objection",
    "ImportedFile",
    "ListPreview",
    "PreviewRow",
    "StartSyncResponse as StartedSyncs",
    "ListSyncsResponse as Syncs",
    "RunningSync",
    "SyncRecord as Sync",
    "LookupResponse as Lookup",
    "Period",
    "ComplianceReport",
    "DayCounts",
    "AuditReport",
    "Violation",
    "ListUse",
    "OptOutReport",
    "Safeguard",
    "AuditStatus",
    "AuditPolicy",
    "SearchAuditResponse as AuditRecords",
    "AuditRecord",
    "AuditVerification",
    "AuditGap",
    "EraseAuditResponse as ErasedRecords",
    "ReportCallsResponse as RecordedCalls",
    "Rollout",
    "RegistryRollout",
    "RegistryStage",
    "EventsInfo",
    "Webhook",
    "CreatedWebhook",
    "ListWebhooksResponse as Webhooks",
    "SuppressionCounts",
    "SyncShown as ReportedSync",
    "ListAge",
    "Stats",
    "ListStats",
    "FilterStats",
    "Filters",
    "NodeFilters",
    "ShardFilter",
    "WarmCacheReport",
    "NodeWarmed",
    "ComplianceRequest",
    "StatsRequest",
    "ClusterStatus",
    "ClusterProblem",
    "ClusterMember",
    "ClusterUpgrade",
    "ClusterNodes",
    "ClusterNode",
    "ClusterShards",
    "ClusterShard",
    "ClusterReplica",
    "ReplicaMove",
    "PlanPreview",
    "NodeEffect",
    "NodeRetired",
    "VoterReplaced",
    "VoterAdded",
    "VoterRemoved",
    "PlanStarted",
    "PlanProgress",
    "PlanHistory",
    "Explanation",
    "RecoveryPreview",
    "RecoverableShard",
    "ReplicaLeft",
    "UnrecoverableShard",
    "GoneNode",
    "Recovery",
    "RecoveredShard",
    "Backup",
    "BackupFile",
    "BackupList",
    "BackupResult",
    "RestoreConfirmed",
    "AddSuppressionResponse as AddedSuppression",
    "RemoveSuppressionResponse as RemovedSuppressions",
    "VerifySuppressionResponse as VerifiedSuppressions",
    "SearchSuppressionsResponse as Suppressions",
    "ImportSuppressionsResponse as ImportedSuppressions",
    "RefusedLine",
    "EraseNumberResponse as ErasedNumber",
    "ErasureRest",
    "RevokeExemptionResponse as RevokedExemptions",
    "ListExemptionsResponse as Exemptions",
    "SearchExemptionsResponse as FoundExemptions",
    "Suppression",
    "Exemption",
    "Removal",
];

/// Answers that are read back too: exports and backups hold them. A field that is missing is empty.
const KEPT: &[&str] = &["Suppression", "Exemption", "Removal"];

/// Requests that are bodies. What is not [`NEEDED`] may be left out, and what is unknown is refused.
const READ: &[&str] = &[
    "AddRuleRequest as NewRule",
    "CreateTenantRequest as NewTenant",
    "UpdateTenantRequest as TenantChange",
    "CreateKeyRequest as NewKey",
    "RotateKeyRequest as KeyRotation",
    "LookupRequest as NewLookup",
    "PreviewPlanRequest as PlanQuestion",
    "ApplyPlanRequest as PlanOptions",
    "ReplaceNodeRequest as ReplacementOptions",
    "RecoverShardsRequest as RecoveryConfirmation",
    "CreateBackupRequest as NewBackup",
    "VerifyBackupRequest as NamedBackup",
    "RestoreBackupRequest as BackupToRestore",
    "WarmCacheRequest as Warming",
    "AddSuppressionRequest as NewSuppression",
    "BulkAddSuppressionsRequest as NewSuppressions",
    "BulkRemoveSuppressionsRequest as SuppressionRemovals",
    "VerifySuppressionRequest as Verification",
    "EraseNumberRequest as NumberToErase",
    "GrantExemptionRequest as NewExemption",
    "BulkGrantExemptionsRequest as NewExemptions",
    "BulkRevokeExemptionsRequest as ExemptionRevocations",
    "NamedExemption",
    "SetAuditPolicyRequest as AuditPolicyChange",
    "EraseAuditRequest as RecordsToErase",
    "ReportCallsRequest as MadeCalls",
    "MadeCall",
    "SetRolloutRequest as NewStage",
    "EventFilter",
    "CreateWebhookRequest as NewWebhook",
    "UpdateWebhookRequest as WebhookChange",
];

/// Fields that a body must give.
const NEEDED: &[&str] = &[
    "AddRuleRequest.type",
    "AddRuleRequest.pattern",
    "CreateTenantRequest.name",
    "CreateKeyRequest.name",
    "CreateKeyRequest.role",
    "LookupRequest.phone_number",
    "RecoverShardsRequest.shards",
    "RecoverShardsRequest.gone",
    "RecoverShardsRequest.why",
    "CreateBackupRequest.place",
    "VerifyBackupRequest.place",
    "VerifyBackupRequest.name",
    "RestoreBackupRequest.place",
    "RestoreBackupRequest.name",
    "AddSuppressionRequest.phone_number",
    "AddSuppressionRequest.reason",
    "AddSuppressionRequest.added_by",
    "EraseNumberRequest.phone_number",
    "BulkAddSuppressionsRequest.items",
    "BulkRemoveSuppressionsRequest.phone_numbers",
    "BulkRemoveSuppressionsRequest.reason",
    "GrantExemptionRequest.phone_number",
    "GrantExemptionRequest.ground",
    "GrantExemptionRequest.since",
    "GrantExemptionRequest.granted_by",
    "BulkGrantExemptionsRequest.items",
    "BulkGrantExemptionsRequest.source",
    "BulkRevokeExemptionsRequest.items",
    "BulkRevokeExemptionsRequest.reason",
    "NamedExemption.phone_number",
    "NamedExemption.exemption_id",
    "EraseAuditRequest.phone_number",
    "ReportCallsRequest.calls",
    "MadeCall.phone_number",
    "MadeCall.called_at",
    "SetRolloutRequest.stage",
    "CreateWebhookRequest.name",
];

/// Attributes, and the messages and fields that have them.
const ATTRIBUTES: &[(&str, &[&str])] = &[
    // Always there, though any message may be left out.
    (
        "#[schema(required, nullable = false)]",
        &[
            "Tenant.holds",
            "Tenant.requires",
            "ComplianceReport.period",
            "ComplianceReport.suppressions",
            "Stats.suppressions",
            "Stats.filter",
            "Filters.total",
            "BackupResult.backup",
            "AuditStatus.policy",
            "CreatedWebhook.webhook",
        ],
    ),
    // Null where it is empty or 0.
    (
        r#"#[serde(serialize_with = "crate::json::or_null")] #[schema(nullable)]"#,
        &[
            "ApiKey.tenant",
            "ApiKey.numbers_per_s",
            "Registry.owner",
            "Registry.active_version",
            "Registry.oldest_list_date",
            "Registry.max_age_source",
            "Registry.relationship_source",
            "RegistryVersion.parent",
            "RegistryVersion.oldest_list_date",
            "ActivateVersionResponse.before",
            "SyncRecord.version",
            "SyncRecord.message",
            "AreaChange.area",
            "SearchSuppressionsResponse.cursor",
            "SearchExemptionsResponse.cursor",
            "SearchAuditResponse.cursor",
            "AuditPolicy.hold",
            "AuditStatus.public_key",
            "AuditStatus.archived_at",
            "AuditStatus.problem",
            "Violation.check_record",
        ],
    ),
    // The same, read back.
    (
        r#"#[serde(with = "crate::json::nullable")] #[schema(nullable)]"#,
        &["Suppression.expires_at", "Exemption.expires_at", "Removal.request_id"],
    ),
    // Null or left out where there is none, and never empty.
    (
        r#"#[serde(deserialize_with = "crate::json::filled")] #[schema(nullable, format = DateTime)]"#,
        &["AddSuppressionRequest.expires_at", "GrantExemptionRequest.expires_at"],
    ),
    (r#"#[serde(serialize_with = "crate::json::ordered")]"#, &["Suppression.metadata"]),
    // Left out where it is empty or 0.
    (
        r#"#[serde(skip_serializing_if = "crate::json::is_nothing")]"#,
        &[
            "Evidence.registry",
            "Evidence.version",
            "Evidence.list_date",
            "Evidence.file",
            "Evidence.file_sha256",
            "Evidence.suppression_id",
            "Evidence.rule_id",
            "Evidence.rule",
            "Evidence.lifted",
            "MissingList.registry",
            "MissingList.list_date",
            "MissingList.days_too_old",
            "RegistryVersion.coverage",
            "Registry.uncovered",
            "Registry.notes",
            "ActivateVersionResponse.notes",
            "RunningSync.phase",
            "ImportFailure.bad_lines",
            "ImportFailure.held_version",
            "ImportFailure.stopped",
            "ImportFailure.objections",
            "ListPreview.header",
            "PreviewRow.at",
            "PreviewRow.action",
            "RemoveSuppressionResponse.kept",
            "Suppression.removal",
            "Exemption.removal",
            "Rule.examples",
            "ComplianceReport.audit",
            "AuditRecord.phone_number",
            "AuditRecord.verdict",
            "AuditRecord.unknown_cause",
            "AuditRecord.reasons",
            "AuditRecord.evidence",
            "AuditRecord.call_id",
            "AuditRecord.checked_by",
            "AuditRecord.brand",
            "AuditRecord.campaign",
            "AuditRecord.key",
            "AuditRecord.router",
            "AuditRecord.api",
            "AuditRecord.latency_us",
            "AuditRecord.revision",
            "AuditRecord.details",
            "CreatedWebhook.secret",
            "Webhook.url",
            "Webhook.filter",
            "Webhook.problem",
            "Webhook.failing_since",
            "Webhook.path",
            "Webhook.scope",
        ],
    ),
    // In the path instead of the body, or shown elsewhere.
    (
        "#[serde(skip)]",
        &[
            "UpdateTenantRequest.name",
            "UpdateWebhookRequest.name",
            "SetRolloutRequest.registry",
            "RotateKeyRequest.id",
            "LookupRequest.registry",
            "ReplaceNodeRequest.node",
            "ImportFailure.registry",
            "Registry.jurisdiction",
            "Registry.max_age_days",
            "VerifySuppressionRequest.phone_number",
        ],
    ),
    // Other names than those of the fields.
    (r#"#[serde(rename = "version")]"#, &["RegistryVersion.id"]),
    (r#"#[serde(rename = "syncs")]"#, &["StartSyncResponse.started"]),
    (r#"#[serde(rename = "next_sync")]"#, &["ListSyncsResponse.next_at"]),
    (r#"#[serde(rename = "sync_id")]"#, &["SyncRecord.id"]),
    (r#"#[serde(rename = "status")]"#, &["SyncRecord.outcome"]),
    (r#"#[serde(rename = "records_added")]"#, &["SyncRecord.added"]),
    (r#"#[serde(rename = "records_removed")]"#, &["SyncRecord.removed"]),
    (r#"#[serde(rename = "records_unchanged")]"#, &["SyncRecord.unchanged"]),
    // Words.
    (r#"#[schema(pattern = "^(area_code|exchange|prefix|regex)$")]"#, &["Rule.type", "AddRuleRequest.type"]),
    (
        r#"#[schema(pattern = "^(federal|state|internal|litigation|wireless|partner)$")]"#,
        &["Registry.type", "MissingList.type"],
    ),
    (
        r#"#[schema(pattern = "^(no_registry|not_held|no_jurisdiction|disabled|never_loaded|not_covered|stale)$")]"#,
        &["MissingList.fault"],
    ),
    (
        r#"#[schema(pattern = "^(admin|compliance|telephony|security|operator|reader)$")]"#,
        &["ApiKey.role", "CreateKeyRequest.role"],
    ),
    (r#"#[schema(pattern = "^(live|ended|revoked)$")]"#, &["ApiKey.state"]),
    (r#"#[schema(pattern = "^(active|inactive|syncing|error|retired)$")]"#, &["Registry.state"]),
    (r#"#[schema(pattern = "^(active|kept|held|staging|discarded)$")]"#, &["RegistryVersion.state"]),
    (r#"#[schema(pattern = "^(older|gap|drops|grows|empty|unjudged)$")]"#, &["Objection.kind"]),
    (r#"#[schema(pattern = "^(listed|not_listed|not_covered|unavailable)$")]"#, &["LookupResponse.here"]),
    (r#"#[schema(pattern = "^(consumer|company)$")]"#, &["Suppression.origin"]),
    (r#"#[schema(pattern = "^(consumer|company)?$")]"#, &["AddSuppressionRequest.origin"]),
    (r#"#[schema(pattern = "^(opt_out|exemption|past|list|rule|audit|backup|disk)$")]"#, &["ErasureRest.kind"]),
    (r#"#[schema(pattern = "^(off|best_effort|strict)$")]"#, &["AuditPolicy.recording"]),
    (r#"#[schema(pattern = "^(off|best_effort|strict)?$")]"#, &["SetAuditPolicyRequest.recording"]),
    (r#"#[schema(pattern = "^(silent|dropped|lost)$")]"#, &["AuditGap.cause"]),
    (r#"#[schema(pattern = "^(unchecked|listed|unknown|opted_out|stale)$")]"#, &["Violation.kind"]),
    (r#"#[schema(pattern = "^(met|not_met|no_evidence)$")]"#, &["Safeguard.state"]),
    (r#"#[schema(pattern = "^(purchase|inquiry|consent)$")]"#, &["Exemption.ground", "GrantExemptionRequest.ground"]),
    (r#"#[schema(pattern = "^((shadow|1|10|50|100)%?|enforce)$")]"#, &["SetRolloutRequest.stage"]),
    (r#"#[schema(pattern = "^(twilio|telnyx|bandwidth)?$")]"#, &["CreateWebhookRequest.provider"]),
    (r#"#[schema(pattern = "^(active|failing|paused|unknown)$")]"#, &["Webhook.state"]),
    // Texts, and how long they may be.
    (
        "#[schema(format = DateTime)]",
        &[
            "Suppression.added_at",
            "Suppression.expires_at",
            "Suppression.last_verified_at",
            "Exemption.expires_at",
            "Exemption.granted_at",
            "Removal.removed_at",
            "VerifySuppressionResponse.last_verified_at",
            "AuditRecord.at",
            "MadeCall.called_at",
        ],
    ),
    (
        r#"#[schema(max_length = 137, pattern = r"^(tenant|(brand|campaign) [^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*)?$")]"#,
        &["AddSuppressionRequest.scope"],
    ),
    (
        r#"#[schema(max_length = 137, pattern = r"^(all|tenant|(brand|campaign) [^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*)?$")]"#,
        &["BulkRemoveSuppressionsRequest.scope"],
    ),
    (r#"#[schema(pattern = "^([0-9a-fA-F]{64})?$")]"#, &["GrantExemptionRequest.proof_sha256"]),
    (
        r#"#[schema(max_length = 1024, pattern = r"\S")]"#,
        &[
            "BulkRemoveSuppressionsRequest.reason",
            "BulkGrantExemptionsRequest.source",
            "BulkRevokeExemptionsRequest.reason",
        ],
    ),
    (r#"#[schema(max_length = 128, pattern = r"\S")]"#, &["GrantExemptionRequest.granted_by"]),
    (
        "#[schema(value_type = crate::json::NameText)]",
        &[
            "AddSuppressionRequest.registry",
            "BulkRemoveSuppressionsRequest.registry",
            "VerifySuppressionRequest.registry",
        ],
    ),
    (
        "#[schema(format = Date)]",
        &[
            "Registry.oldest_list_date",
            "RegistryVersion.oldest_list_date",
            "AreaCoverage.list_date",
            "Exemption.since",
            "GrantExemptionRequest.since",
            "EraseAuditRequest.first_day",
            "EraseAuditRequest.last_day",
        ],
    ),
    (
        "#[schema(value_type = crate::json::PhoneText)]",
        &[
            "LookupRequest.phone_number",
            "AddSuppressionRequest.phone_number",
            "EraseNumberRequest.phone_number",
            "GrantExemptionRequest.phone_number",
            "NamedExemption.phone_number",
            "EraseAuditRequest.phone_number",
            "MadeCall.phone_number",
        ],
    ),
    (
        "#[schema(value_type = crate::json::IdText)]",
        &[
            "AddSuppressionRequest.request_id",
            "BulkAddSuppressionsRequest.request_id",
            "BulkRemoveSuppressionsRequest.request_id",
            "VerifySuppressionRequest.request_id",
            "GrantExemptionRequest.request_id",
            "BulkGrantExemptionsRequest.request_id",
            "BulkRevokeExemptionsRequest.request_id",
            "NamedExemption.exemption_id",
            "AddRuleRequest.request_id",
            "ApplyPlanRequest.request_id",
            "ReplaceNodeRequest.request_id",
            "RecoverShardsRequest.request_id",
        ],
    ),
    (
        r#"#[schema(min_length = 1, max_length = 64, pattern = "^[a-z0-9][a-z0-9._-]*$")]"#,
        &["CreateTenantRequest.name", "CreateKeyRequest.name"],
    ),
    (
        "#[schema(max_length = 128)]",
        &[
            "AddRuleRequest.author",
            "AddSuppressionRequest.added_by",
            "BulkRemoveSuppressionsRequest.removed_by",
            "BulkRevokeExemptionsRequest.revoked_by",
            "MadeCall.call_id",
            "MadeCall.brand",
            "MadeCall.campaign",
            "SetAuditPolicyRequest.hold",
        ],
    ),
    (
        "#[schema(max_length = 1024)]",
        &[
            "AddRuleRequest.description",
            "AddSuppressionRequest.reason",
            "AddSuppressionRequest.source",
            "AddSuppressionRequest.consumer_name",
            "AddSuppressionRequest.notes",
            "GrantExemptionRequest.proof",
            "GrantExemptionRequest.notes",
            "GrantExemptionRequest.source",
        ],
    ),
    (r#"#[schema(format = "rule", min_length = 1, max_length = 256, example = "201")]"#, &["AddRuleRequest.pattern"]),
    (r#"#[schema(pattern = r"\S", max_length = 256)]"#, &["RecoverShardsRequest.why"]),
    (
        r#"#[schema(max_length = 2048, format = "backup-place")]"#,
        &["CreateBackupRequest.place", "VerifyBackupRequest.place", "RestoreBackupRequest.place"],
    ),
    (
        r#"#[schema(pattern = "^[0-9]{8}T[0-9]{6}Z-[0-9a-f]{8}$")]"#,
        &["VerifyBackupRequest.name", "RestoreBackupRequest.name"],
    ),
    // Numbers, and how large they may be.
    ("#[schema(minimum = 1, maximum = 3_162_240_000_u64)]", &["AddSuppressionRequest.expires_in"]),
    ("#[schema(maximum = 3_162_240_000_u64)]", &["CreateKeyRequest.expires_in", "RotateKeyRequest.expires_in"]),
    ("#[schema(maximum = 31_622_400_u64)]", &["RotateKeyRequest.overlap"]),
    ("#[schema(maximum = 1_000_000_000)]", &["CreateKeyRequest.numbers_per_s"]),
    (
        "#[schema(maximum = 36_500)]",
        &[
            "SetAuditPolicyRequest.keep_checks_days",
            "SetAuditPolicyRequest.keep_changes_days",
            "SetAuditPolicyRequest.keep_calls_days",
        ],
    ),
    // Lists, and how long they may be.
    (
        "#[schema(min_items = 1, max_items = 10_000)]",
        &[
            "BulkAddSuppressionsRequest.items",
            "BulkGrantExemptionsRequest.items",
            "BulkRevokeExemptionsRequest.items",
            "ReportCallsRequest.calls",
        ],
    ),
    (
        "#[schema(value_type = Vec<crate::json::PhoneText>, min_items = 1, max_items = 10_000)]",
        &["BulkRemoveSuppressionsRequest.phone_numbers"],
    ),
    ("#[schema(max_items = 1000)]", &["RecoverShardsRequest.gone"]),
    ("#[schema(max_items = 4096)]", &["RecoverShardsRequest.shards", "WarmCacheRequest.shards"]),
    ("#[derive(serde::Serialize)]", &["EventFilter"]),
    // Other forms than the fields have.
    (
        r#"#[serde(flatten, serialize_with = "crate::json::rule_scope")] #[schema(value_type = crate::json::RuleScope<'static>)]"#,
        &["Rule.tenant"],
    ),
    (
        "#[schema(value_type = Option<crate::json::NewRequires>)]",
        &["CreateTenantRequest.requires", "UpdateTenantRequest.requires"],
    ),
    ("#[serde(flatten)] #[schema(value_type = RegistrySettings)]", &["Registry.settings"]),
    (r#"#[derive(serde::Deserialize)] #[serde(from = "crate::json::Holds")]"#, &["Holds"]),
    (r#"#[derive(serde::Deserialize)] #[serde(from = "crate::json::NewRequires")]"#, &["Requires"]),
];

/// What a moment has in answers, and a number of 64 bits in bodies: the document would not allow the larger half of them.
const MOMENT: &str =
    r#"#[serde(serialize_with = "crate::json::moment")] #[schema(value_type = Option<jiff::Timestamp>)]"#;
const UINT64: &str = r#"#[schema(format = "uint64", maximum = 18_446_744_073_709_551_615_u64)]"#;

/// Has the attributes written. What is named above and is no message or field is an error: it would go without them in silence.
pub fn attributes(mut build: Builder, files: &FileDescriptorSet) -> Result<Builder, String> {
    let public = files.file.iter().filter(|file| file.package() == "dnc.v1");
    let messages: BTreeMap<&str, _> = public.flat_map(|file| &file.message_type).map(|it| (it.name(), it)).collect();
    let find = |name: &str| messages.get(name).copied().ok_or_else(|| format!("there is no message {name}"));
    for (name, schema) in SHOWN.iter().map(split) {
        let derive = format!("#[derive(serde::Serialize, utoipa::ToSchema)] #[schema(as = {schema})]");
        build = build.message_attribute(format!(".dnc.v1.{name}"), derive);
        for field in find(name)?.field.iter().filter(|field| field.type_name() == ".google.protobuf.Timestamp") {
            build = build.field_attribute(format!(".dnc.v1.{name}.{}", field.name()), MOMENT);
        }
    }
    for name in KEPT {
        let derive = "#[derive(serde::Deserialize)] #[serde(default, deny_unknown_fields)]";
        build = build.message_attribute(format!(".dnc.v1.{name}"), derive);
    }
    for (name, schema) in READ.iter().map(split) {
        let derive = format!("#[derive(serde::Deserialize, utoipa::ToSchema)] #[schema(as = {schema})]");
        build = build.message_attribute(format!(".dnc.v1.{name}"), derive + " #[serde(deny_unknown_fields)]");
        for field in &find(name)?.field {
            let path = format!("{name}.{}", field.name());
            if !NEEDED.contains(&path.as_str()) {
                build = build.field_attribute(format!(".dnc.v1.{path}"), "#[serde(default)]");
            }
            let is_limited =
                |(attribute, paths): &(&str, &[&str])| attribute.contains("maximum") && paths.contains(&path.as_str());
            if field.r#type() == Type::Uint64 && field.label() != Label::Repeated && !ATTRIBUTES.iter().any(is_limited)
            {
                build = build.field_attribute(format!(".dnc.v1.{path}"), UINT64);
            }
        }
    }
    for (attribute, paths) in ATTRIBUTES {
        for path in *paths {
            let full = format!(".dnc.v1.{path}");
            build = match path.split_once('.') {
                None => build.message_attribute(full, attribute),
                Some((name, field)) if find(name)?.field.iter().any(|known| known.name() == field) => {
                    build.field_attribute(full, attribute)
                }
                Some(_) => return Err(format!("there is no field {path}")),
            };
        }
    }
    Ok(build)
}

/// A message's name, and the one that it has in the document.
fn split<'a>(message: &&'a str) -> (&'a str, &'a str) {
    message.split_once(" as ").unwrap_or((message, message))
}
