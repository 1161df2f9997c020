// Made from the OpenAPI document by `tests/console/run.sh types`.

declare namespace Api {
  interface Answers {
    'DELETE /api/v1/dnc/exemptions/{phone}': RevokedExemptions;
    'DELETE /api/v1/dnc/keys/{id}': ApiKey;
    'DELETE /api/v1/dnc/layouts/{name}': DeleteLayoutResponse;
    'DELETE /api/v1/dnc/leads/lists/{id}': LeadLists;
    'DELETE /api/v1/dnc/registries/{id}': Registry;
    'DELETE /api/v1/dnc/suppression/rules/{id}': Rule;
    'DELETE /api/v1/dnc/suppression/{phone}': RemovedSuppressions;
    'DELETE /api/v1/dnc/users/{name}': User;
    'GET /api/v1/cluster/alerts': AlertSettings;
    'GET /api/v1/cluster/backups': BackupList;
    'GET /api/v1/cluster/backups/status': BackupStatus;
    'GET /api/v1/cluster/server': ServerStorage;
    'GET /api/v1/cluster/shards': ClusterShards;
    'GET /api/v1/cluster/status': ClusterStatus;
    'GET /api/v1/dnc/activity': Activity;
    'GET /api/v1/dnc/audit': AuditStatus;
    'GET /api/v1/dnc/audit/evidence': NumberEvidence;
    'GET /api/v1/dnc/audit/records': AuditRecords;
    'GET /api/v1/dnc/audit/records/{id}/proof': Record<string, unknown>;
    'GET /api/v1/dnc/certificate': ServerCertificate;
    'GET /api/v1/dnc/coverage': TenantCoverage;
    'GET /api/v1/dnc/exemptions': FoundExemptions;
    'GET /api/v1/dnc/exemptions/{phone}': Exemptions;
    'GET /api/v1/dnc/files/progress/{id}': UploadProgress;
    'GET /api/v1/dnc/findings': Findings;
    'GET /api/v1/dnc/history': ListImportRecordsResponse;
    'GET /api/v1/dnc/history/{id}': ImportRecord;
    'GET /api/v1/dnc/hours/{phone}': CallingHours;
    'GET /api/v1/dnc/keys': Keys;
    'GET /api/v1/dnc/layouts': ListLayoutsResponse;
    'GET /api/v1/dnc/leads/lists': LeadLists;
    'GET /api/v1/dnc/policies': Policies;
    'GET /api/v1/dnc/policies/law': LawTable;
    'GET /api/v1/dnc/readiness': Readiness;
    'GET /api/v1/dnc/reassigned/due': DueNumbers;
    'GET /api/v1/dnc/registries': Registries;
    'GET /api/v1/dnc/registries/{id}': Registry;
    'GET /api/v1/dnc/registries/{id}/syncs': Syncs;
    'GET /api/v1/dnc/reports/compliance': ComplianceReport;
    'GET /api/v1/dnc/reports/policy-document': PolicyDocument;
    'GET /api/v1/dnc/reports/violations': CallViolations;
    'GET /api/v1/dnc/reviews': Reviews;
    'GET /api/v1/dnc/rollout': Rollout;
    'GET /api/v1/dnc/settings': TenantSettings;
    'GET /api/v1/dnc/sign-in-policy': SignInPolicy;
    'GET /api/v1/dnc/suppression': Suppressions;
    'GET /api/v1/dnc/suppression/rules': Rules;
    'GET /api/v1/dnc/tenants': Tenants;
    'GET /api/v1/dnc/usage': Usage;
    'GET /api/v1/dnc/users': UserList;
    'GET /api/v1/dnc/webhooks': Webhooks;
    'GET /api/v1/dnc/webhooks/{name}/deliveries': DeliveryLog;
    'GET /api/v1/session': SessionInfo;
    'GET /api/v1/session/provider': IdentityProvider;
    'PATCH /api/v1/dnc/audit/policy': AuditPolicy;
    'PATCH /api/v1/dnc/policies': Policies;
    'PATCH /api/v1/dnc/registries/{id}': Registry;
    'PATCH /api/v1/dnc/settings': TenantSettings;
    'PATCH /api/v1/dnc/sign-in-policy': SignInPolicy;
    'PATCH /api/v1/dnc/tenants': AllTenantsResult;
    'PATCH /api/v1/dnc/tenants/{name}': Tenant;
    'PATCH /api/v1/dnc/users/{name}': User;
    'PATCH /api/v1/dnc/webhooks/{name}': CreatedWebhook;
    'POST /api/v1/cluster/alerts/test': AlertTest;
    'POST /api/v1/cluster/backups': BackupResult;
    'POST /api/v1/cluster/backups/confirm': RestoreConfirmed;
    'POST /api/v1/cluster/backups/confirm-key': BackupKeyConfirmed;
    'POST /api/v1/cluster/backups/reinstate': Reinstated;
    'POST /api/v1/cluster/backups/restore': BackupResult;
    'POST /api/v1/cluster/backups/take-over': TakenOver;
    'POST /api/v1/cluster/backups/verify': BackupResult;
    'POST /api/v1/cluster/clock/confirm': ConfirmedClock;
    'POST /api/v1/cluster/server/recovery-file': RecoveryDownload;
    'POST /api/v1/dnc/calls/upload': UploadResult;
    'POST /api/v1/dnc/check/bulk': BulkAnswer;
    'POST /api/v1/dnc/exemptions': Exemption;
    'POST /api/v1/dnc/exemptions/upload': UploadResult;
    'POST /api/v1/dnc/files/inspect': FileInspection;
    'POST /api/v1/dnc/history/{id}/dismiss': UndoResult;
    'POST /api/v1/dnc/history/{id}/undo': UndoResult;
    'POST /api/v1/dnc/import': Import;
    'POST /api/v1/dnc/keys': CreatedKey;
    'POST /api/v1/dnc/keys/{id}/rotate': CreatedKey;
    'POST /api/v1/dnc/leads/downloads/{id}/confirm': LeadLists;
    'POST /api/v1/dnc/policies/law/import': LawTableChange;
    'POST /api/v1/dnc/reassigned/upload': UploadResult;
    'POST /api/v1/dnc/registries': Registry;
    'POST /api/v1/dnc/registries/{id}/discard': DiscardVersionResponse;
    'POST /api/v1/dnc/registries/{id}/rollback': Activated;
    'POST /api/v1/dnc/registries/{id}/sync': StartedSync;
    'POST /api/v1/dnc/registries/{id}/versions/{version}/activate': Activated;
    'POST /api/v1/dnc/reports/reviews': ReviewFindingsResponse;
    'POST /api/v1/dnc/reviews/confirm': ResolvedReviews;
    'POST /api/v1/dnc/reviews/dismiss': ResolvedReviews;
    'POST /api/v1/dnc/scrub': ScrubPreview;
    'POST /api/v1/dnc/suppression': AddedSuppression;
    'POST /api/v1/dnc/suppression/import': ImportedSuppressions;
    'POST /api/v1/dnc/suppression/rules': Rule;
    'POST /api/v1/dnc/suppression/upload': UploadResult;
    'POST /api/v1/dnc/suppression/upload-removals': UploadResult;
    'POST /api/v1/dnc/suppression/{phone}/undo': UndoResult;
    'POST /api/v1/dnc/tenants': Tenant;
    'POST /api/v1/dnc/tenants/{name}/close': Tenant;
    'POST /api/v1/dnc/users': Invitation;
    'POST /api/v1/dnc/users/{name}/delete': User;
    'POST /api/v1/dnc/users/{name}/reset': Invitation;
    'POST /api/v1/dnc/webhooks': CreatedWebhook;
    'POST /api/v1/dnc/webhooks/{name}/resync': Webhook;
    'POST /api/v1/dnc/webhooks/{name}/skip': Webhook;
    'POST /api/v1/dnc/webhooks/{name}/test': DeliveryAttempt;
    'POST /api/v1/session/account': OwnAccount;
    'POST /api/v1/session/refresh': SessionTokens;
    'POST /api/v1/session/second-factor': RecoveryCodes;
    'POST /api/v1/session/second-factor-secret': SecondFactorSecret;
    'POST /api/v1/session/sign-in': UserSession;
    'POST /api/v1/session/token': SessionTokens;
    'POST /api/v1/setup': SetupStatus;
    'PUT /api/v1/cluster/alerts': AlertSettings;
    'PUT /api/v1/cluster/findings/{id}/acknowledgment': Finding;
    'PUT /api/v1/cluster/server/bucket-key': ServerStorage;
    'PUT /api/v1/cluster/server/location': ServerStorage;
    'PUT /api/v1/cluster/server/not-replaced': ServerStorage;
    'PUT /api/v1/cluster/server/public-name': ServerCertificate;
    'PUT /api/v1/dnc/layouts/{name}': SavedLayout;
    'PUT /api/v1/dnc/leads/lists/{id}': LeadList;
    'PUT /api/v1/dnc/registries/{id}/ftc': FtcConnection;
    'PUT /api/v1/dnc/reports/policy-document': PolicyDocument;
    'PUT /api/v1/dnc/rollout/{name}': RegistryStage;
  }
  type Problem = ImportFaults & {
    code: Code;
    detail: string;
    errors?: Array<Fault>;
    message?: string;
    params?: Record<string, Param>;
    reason?: string;
    request_id: string;
    status: number;
    title: string;
    type: string;
  };
  interface RevokedExemptions {
    diagnostics?: Array<Diagnostic>;
    notes?: Array<string>;
    phone_number: string;
    revoked: number;
  }
  interface ApiKey {
    created_at?: string | null;
    created_by?: string;
    expires_at?: string | null;
    id: string;
    name: string;
    numbers_per_s: number | null;
    revoked_at?: string | null;
    role: string;
    state: string;
    tenant: string | null;
  }
  interface DeleteLayoutResponse {
    deleted: boolean;
  }
  interface LeadLists {
    available: boolean;
    blocked_since: string | null;
    downloads: Array<LeadDownload>;
    lists: Array<LeadList>;
    newly_blocked: number;
    unknown: number;
  }
  type Registry = RegistrySettings & {
    active_version: number | null;
    coverage: Array<CoveredArea>;
    covers_everywhere: boolean;
    created_at?: string | null;
    diagnostics?: Array<Diagnostic>;
    edition: number;
    has_key: boolean;
    id: number;
    last_sync?: Sync | null;
    max_age_source: string | null;
    name: string;
    next_sync?: string | null;
    notes?: Array<string>;
    numbers: number;
    oldest_list_date: string | null;
    owner: string | null;
    relationship_source: string | null;
    stale_in_days?: number | null;
    state: string;
    type: string;
    uncovered?: Array<string>;
    versions: Array<Version>;
  };
  type Rule = RuleScope & {
    author: string;
    created_at?: string | null;
    description: string;
    examples?: Array<string>;
    id: string;
    pattern: string;
    type: string;
  };
  interface RemovedSuppressions {
    kept?: number;
    phone_number: string;
    registry: string;
    removed: number;
  }
  interface User {
    email?: string;
    has_second_factor?: boolean;
    last_sign_in_at?: string;
    link_expired?: boolean;
    name: string;
    role: string;
    sign_ins?: Array<SignIn>;
    state: string;
    tenant: string;
  }
  interface AlertSettings {
    console_url: string;
    heartbeat_url: string;
    recipients: Array<string>;
    sender: string;
    smtp_url: string;
    smtp_user: string;
    webhook_url: string;
  }
  interface BackupList {
    backups: Array<Backup>;
    change_logs?: Array<ChangeLog>;
  }
  interface BackupStatus {
    diagnostics?: Array<Diagnostic>;
    location: string | null;
    problems: Array<string>;
    recovery_point: string | null;
  }
  interface ServerStorage {
    confirmed_not_replaced: boolean;
    disconnected: boolean;
    free_bytes?: number | null;
    location: string;
    missing_changes: string;
    missing_changes_command: string;
    moving: boolean;
    on_same_disk: boolean;
    previous_location: string;
    problem: string;
    recovery_file_saved: boolean;
    total_bytes?: number | null;
    unread_since_start: boolean;
  }
  interface ClusterShards {
    revision: number;
    shards: Array<ClusterShard>;
  }
  interface ClusterStatus {
    cluster_id: string;
    depends_on_one_machine: boolean;
    failures_tolerated: number;
    findings: Array<Finding>;
    healthy: boolean;
    members: Array<ClusterMember>;
    nodes: Array<ClusterNode>;
    plan?: PlanProgress | null;
    problems: Array<ClusterProblem>;
    revision: number;
    shards: number;
    shards_led: number;
    shards_under_replicated: number;
    shards_without_majority: number;
    zone_tolerance?: ZoneTolerance | null;
  }
  interface Activity {
    active_opt_outs: number;
    hours: Array<HourCounts>;
  }
  interface AuditStatus {
    archived_at: string | null;
    entries: number;
    has_archive: boolean;
    open: boolean;
    policy: AuditPolicy;
    problem: string | null;
    problem_code?: string;
    public_key: string | null;
    tenant: string;
    waiting_changes: number;
  }
  interface NumberEvidence {
    call_results?: Array<EvidenceCall>;
    calls: number;
    diagnostics?: Array<Diagnostic>;
    html: string;
    log_started_at?: string;
    missing_witnesses: Array<string>;
    omissions: Array<string>;
    proof: string;
    proof_has_other_numbers: boolean;
    undetermined: number;
    violations: number;
  }
  interface AuditRecords {
    behind: boolean;
    cursor: string | null;
    diagnostics?: Array<Diagnostic>;
    omissions?: Array<string>;
    records: Array<AuditRecord>;
  }
  interface ServerCertificate {
    ca: string;
    expires_at: string | null;
    problem: string;
    public_name: string;
  }
  interface TenantCoverage {
    lists: Array<ListCoverage>;
  }
  interface FoundExemptions {
    cursor: string | null;
    exemptions: Array<Exemption>;
  }
  interface Exemptions {
    exemptions: Array<Exemption>;
    phone_number: string;
  }
  interface UploadProgress {
    done: number;
    phase: string;
    total: number;
  }
  interface Findings {
    findings: Array<Finding>;
    omitted: number;
  }
  interface ListImportRecordsResponse {
    cursor: string | null;
    records: Array<ImportRecord>;
  }
  interface ImportRecord {
    author: string;
    counts: Array<ImportCount>;
    file_name: string;
    finished_at: string | null;
    import_id: string;
    key: string;
    kind: string;
    layout?: string;
    layout_name: string;
    receipt?: string;
    replace: boolean;
    sha256: string;
    source: string;
    started_at: string;
    state: string;
    undo?: ImportUndo | null;
  }
  interface CallingHours {
    allowed: boolean;
    mode: string;
    next_allowed: string | null;
    places: Array<string>;
    reason?: string;
    rule?: string;
    rule_place?: string;
    time_zones: Array<string>;
    until: string | null;
    version: string;
    window?: string;
  }
  interface Keys {
    keys: Array<ApiKey>;
    revision: number;
  }
  interface ListLayoutsResponse {
    layouts: Array<SavedLayout>;
  }
  interface Policies {
    attempt_rules: Array<AttemptRule>;
    attempts: string;
    closures: Array<Closure>;
    consent: string;
    consent_rules: Array<ConsentRule>;
    defaults: Array<CallDefaults>;
    diagnostics?: Array<Diagnostic>;
    enforce_recorded_voice: boolean;
    holidays: Array<Holiday>;
    hours: string;
    hours_rules: Array<HoursRule>;
    notes: Array<string>;
    state_laws: Array<StateLaw>;
    state_rules: string;
    state_waivers: Array<StateWaiver>;
    version: string;
  }
  interface LawTable {
    imported: boolean;
    reviewed_on: string;
    text: string;
    version: string;
  }
  interface Readiness {
    groups: Array<AreaReadiness>;
  }
  interface DueNumbers {
    cursor: string;
    numbers: Array<DueNumber>;
  }
  interface Registries {
    registries: Array<Registry>;
    revision: number;
  }
  interface Syncs {
    next_sync?: string | null;
    registry: string;
    running?: RunningSync | null;
    syncs: Array<Sync>;
  }
  interface ComplianceReport {
    audit?: AuditReport | null;
    avg_check_time_ms?: number | null;
    clear: number;
    clear_rate?: number | null;
    company_name?: string;
    days: Array<DayCounts>;
    exempted: number;
    ftc_account_number?: string;
    ftc_expires_on?: string;
    hit_rate?: number | null;
    invalid_numbers: number;
    list_ages: Array<ListAge>;
    listed_by_reason: Record<string, number>;
    period: Period;
    requests: number;
    suppressions: SuppressionCounts;
    sync_history: Array<ReportedSync>;
    tenant: string;
    total_checks: number;
    unknown: number;
    unknown_by_cause: Record<string, number>;
    unknown_rate?: number | null;
    violations_found: number;
  }
  interface PolicyDocument {
    content?: string;
    date: string;
    file_name: string;
    sha256: string;
    stored_at: string;
    stored_by: string;
  }
  interface CallViolations {
    cursor: string | null;
    diagnostics?: Array<Diagnostic>;
    omissions: Array<string>;
    undetermined?: number;
    violations: Array<Violation>;
  }
  interface Reviews {
    cursor: string | null;
    reviews: Array<Review>;
  }
  interface Rollout {
    clear: number;
    let_pass: number;
    registries: Array<RegistryRollout>;
    since: string;
    stopped: number;
    tenant: string;
  }
  interface TenantSettings {
    audit: AuditPolicy;
    brands: Array<string>;
    campaigns: Array<string>;
    company_name?: string;
    declines: Array<string>;
    diagnostics?: Array<Diagnostic>;
    edition: number;
    exemption_sources: Array<ExemptionSource>;
    ftc_account_number?: string;
    ftc_expires_on?: string;
    holds: Holds;
    large_removals_need_force?: boolean;
    notes: Array<string>;
    opt_outs_across_campaigns: boolean;
    require_tenant: boolean;
    requires: Requires;
    rollout: Record<string, string>;
    suspended: string | null;
    tenant: string;
    time_zone?: string;
  }
  interface SignInPolicy {
    disable_passwords: boolean;
    require_second_factor: boolean;
  }
  interface Suppressions {
    cursor: string | null;
    suppressions: Array<Suppression>;
  }
  interface Rules {
    revision: number;
    rules: Array<Rule>;
  }
  interface Tenants {
    revision: number;
    tenants: Array<Tenant>;
  }
  interface Usage {
    end_date: string;
    start_date: string;
    tenants: Array<TenantUsage>;
  }
  interface UserList {
    users: Array<User>;
  }
  interface Webhooks {
    webhooks: Array<Webhook>;
  }
  interface DeliveryLog {
    attempts: Array<DeliveryAttempt>;
    parked: Array<ParkedEvent>;
  }
  interface SessionInfo {
    authentication_required: boolean;
    password_sign_in?: boolean | null;
    rejection?: string | null;
    rejection_reason?: string | null;
    single_sign_on: boolean;
    user?: SessionUser | null;
  }
  interface IdentityProvider {
    authorization_endpoint: string;
    end_session_endpoint?: string | null;
    parameters: Record<string, string>;
  }
  interface AuditPolicy {
    hold: string | null;
    keep_calls_days: number;
    keep_changes_days: number;
    keep_checks_days: number;
    recording: string;
  }
  interface AllTenantsResult {
    applied: number;
    failed: number;
    failures: Record<string, string>;
  }
  interface Tenant {
    closed?: boolean;
    declines?: Array<string>;
    diagnostics?: Array<Diagnostic>;
    edition: number;
    holds: Holds;
    id: number;
    name: string;
    notes?: Array<string>;
    requires: Requires;
    suspended?: string;
  }
  interface CreatedWebhook {
    secret?: string;
    webhook: Webhook;
  }
  interface AlertTest {
    problems: Array<string>;
  }
  interface BackupResult {
    backup: Backup;
    complete_through?: string;
    decrypted?: boolean;
    diagnostics?: Array<Diagnostic>;
    kind?: string;
    kind_inferred?: boolean;
    later_changes_through?: string;
    notes?: Array<string>;
    replayed_changes?: number;
    restored_at_revision: number;
    restored_keys?: number;
    unconfirmed: boolean;
  }
  interface RestoreConfirmed {
    backup_id: string;
    revision: number;
  }
  interface BackupKeyConfirmed {
    key: string;
  }
  interface Reinstated {
    cluster_ids: Array<string>;
  }
  interface TakenOver {
    audit_log_open: boolean;
    cluster_id: string;
    resumed_webhooks: number;
    revision: number;
  }
  interface ConfirmedClock {
    grace_until: string | null;
    now: string;
  }
  interface RecoveryDownload {
    content: string;
  }
  interface UploadResult {
    applied: number;
    columns: Array<UploadColumn>;
    diagnostics?: Array<Diagnostic>;
    effect?: BulkEffect | null;
    exemptions_ended?: number;
    import_id?: string;
    layout_name?: string;
    lines: Array<UploadLine>;
    notes: Array<string>;
    rejected: number;
    rejects: string;
    removed: number;
    repeated?: number;
    request_id: string;
    superseded: number;
    valid: number;
  }
  interface BulkAnswer {
    call_id?: string;
    checked_at: string;
    results: Array<Answer>;
    revision: number;
    total_checked: number;
    total_errors: number;
    total_on_list: number;
    total_unknown: number;
  }
  interface Exemption {
    brand?: string;
    consent_request?: string;
    consumer_name?: string;
    exemption_id?: string;
    expires_at?: string | null;
    granted_at?: string;
    granted_by?: string;
    ground?: string;
    notes?: string;
    open_contract?: boolean;
    phone_number?: string;
    proof?: string;
    proof_sha256?: string;
    purpose?: string;
    removal?: Removal | null;
    since?: string;
    source?: string;
  }
  interface FileInspection {
    diagnostics: Array<Diagnostic>;
    fields: Array<FieldOption>;
    layout?: Layout | null;
    layout_name: string;
    problem?: Diagnostic | null;
    questions?: Array<FileQuestion>;
    roles?: Array<string>;
    sample: Array<SampleRow>;
    sheets: Array<string>;
  }
  interface UndoResult {
    answers_undone?: number;
    calls_withdrawn?: number;
    diagnostics?: Array<Diagnostic>;
    dry_run: boolean;
    exemptions_not_restored: number;
    exemptions_restored: number;
    exemptions_uncertain: number;
    exemptions_undone: number;
    opt_outs_kept: number;
    opt_outs_restored?: number;
    opt_outs_undone: number;
    rows_dismissed?: number;
    still_opted_out: number;
  }
  interface Import {
    added?: number | null;
    areas: Array<AreaChange>;
    bad_lines: Array<BadLine>;
    beyond_guard: boolean;
    diagnostics?: Array<Diagnostic>;
    dropped?: number | null;
    dry_run: boolean;
    duration_ms: number;
    failed: number;
    files: Array<ImportedFile>;
    forced: boolean;
    kept_additions?: number;
    kind: string;
    notes: Array<string>;
    numbers: number;
    objections: Array<Objection>;
    passed_over: number;
    previews?: Array<ListPreview>;
    processed: number;
    registry: string;
    rejects?: string;
    rejects_left_out?: number;
    revision?: number | null;
    unchanged?: number | null;
    version?: number | null;
  }
  interface CreatedKey {
    diagnostics?: Array<Diagnostic>;
    key?: ApiKey | null;
    notes?: Array<string>;
    secret: string;
  }
  interface LawTableChange {
    applied: boolean;
    changes: Array<LawRowsChange>;
    imported: boolean;
    loosens: boolean;
    previous_version: string;
    version: string;
  }
  interface DiscardVersionResponse {
    revision: number;
  }
  interface Activated {
    before: number | null;
    diagnostics?: Array<Diagnostic>;
    notes?: Array<string>;
    numbers: number;
    registry: string;
    revision: number;
    version: number;
  }
  interface StartedSync {
    diagnostic?: Diagnostic | null;
    ended?: Sync | null;
    error?: string | null;
    registry: string;
    status: string;
    sync_id?: string | null;
  }
  interface ReviewFindingsResponse {
    reviewed: number;
  }
  interface ResolvedReviews {
    phone_number: string;
    resolved: number;
  }
  interface ScrubPreview {
    diagnostics?: Array<Diagnostic>;
    notes: Array<string>;
    tables: Array<ScrubTablePreview>;
  }
  interface AddedSuppression {
    diagnostics?: Array<Diagnostic>;
    exemptions_ended: number;
    notes?: Array<string>;
    phone_number: string;
    registry: string;
    suppression_id: string;
  }
  interface ImportedSuppressions {
    added: number;
    ended: number;
    entries: number;
    refused: number;
    refused_lines: Array<RefusedLine>;
    unchanged: number;
  }
  interface Invitation {
    expires_at: string;
    link: string;
    mail_problem?: string;
    mailed_to?: string;
    url?: string;
    user?: User | null;
  }
  interface Webhook {
    backlog?: number;
    backlog_since?: string;
    content_type?: string;
    delivered: number;
    failing_since?: string;
    filter?: EventFilter | null;
    forward_url?: string;
    generic?: GenericSettings | null;
    header_names?: Array<string>;
    kind: string;
    last_message_at?: string;
    last_message_outcome?: string;
    last_refusal?: string;
    last_refusal_at?: string;
    missed_events_at?: string;
    name: string;
    parked?: number;
    path?: string;
    problem?: string;
    problem_code?: string;
    refusals?: number;
    resyncing?: boolean;
    scope?: string;
    state: string;
    url?: string;
    vicidial?: VicidialSettings | null;
    waiting?: boolean | null;
  }
  interface DeliveryAttempt {
    at: string;
    duration_ms: number;
    event_id: string;
    phone_number: string | null;
    problem: string | null;
    status: number | null;
    type: string;
  }
  interface OwnAccount {
    can_mail: boolean;
    email: string;
    has_second_factor: boolean;
    recovery_codes: number;
    sign_ins: Array<Array<string>>;
  }
  interface SessionTokens {
    expires_in: number;
    id_token?: string | null;
    refresh_token?: string | null;
    token: string;
  }
  interface RecoveryCodes {
    recovery_codes: Array<string>;
  }
  interface SecondFactorSecret {
    qr_code: Array<string>;
    secret: string;
    uri: string;
  }
  interface UserSession {
    token: string;
  }
  interface SetupStatus {
    problem: string;
    state: string;
  }
  interface Finding {
    acknowledgment?: Acknowledgment | null;
    code: string;
    fix: string;
    id?: string;
    message: string;
    params?: Record<string, Param>;
    severity: string;
    subject: string | null;
    tenant: string | null;
  }
  interface SavedLayout {
    layout?: Layout | null;
    name: string;
  }
  interface LeadList {
    brand?: string;
    campaign?: string;
    checked_at: string | null;
    confirmed: number;
    file_name: string;
    id: string;
    in_use_since: string;
    newly_blocked: number;
    numbers: number;
    problem?: string;
    state: string;
    unknown: number;
  }
  interface FtcConnection {
    sync_id: string;
  }
  interface RegistryStage {
    registry: string;
    stage: string;
  }
  interface ImportFaults {
    bad_lines?: Array<BadLine>;
    held_version?: number;
    objections?: Array<Objection>;
    stopped?: Array<AreaChange>;
  }
  type Code = "malformed-request" | "invalid-request" | "invalid-number" | "not-authenticated" | "not-allowed" | "foreign-page" | "call-stopped" | "not-found" | "wrong-method" | "too-slow" | "not-possible" | "exists-already" | "overtaken" | "key-taken" | "body-too-large" | "wrong-media-type" | "too-much" | "fault" | "unavailable" | "not-ready";
  interface Fault {
    detail: string;
    pointer: string;
  }
  type Param = string | number | Array<string>;
  interface Diagnostic {
    code: string;
    level?: string;
    message: string;
    params: Record<string, Param>;
  }
  interface LeadDownload {
    downloaded_at: string;
    id: string;
    list?: string;
    numbers: number;
  }
  interface RegistrySettings {
    accessed_by?: string | null;
    campaign?: string | null;
    enabled: boolean;
    exemption_months: ExemptionMonths;
    grace_days: number;
    guard: Guard;
    jurisdiction: string;
    keep_versions: number;
    lookup_url?: string | null;
    max_age_days: number;
    rate_limit: number;
    reading: Reading;
    schedule?: Schedule | null;
    subscription_account?: string | null;
    sync_adds: boolean;
    url?: string | null;
    waivers: Array<Waiver>;
  }
  interface CoveredArea {
    area: string;
    file: string;
    file_sha256: string;
    list_date: string;
    numbers: number;
  }
  interface Sync {
    completed_at?: string | null;
    message: string | null;
    records_added: number;
    records_removed: number;
    records_unchanged: number;
    started_at?: string | null;
    status: string;
    sync_id: string;
    trigger: string;
    version: number | null;
  }
  interface Version {
    activated_at?: string | null;
    active: boolean;
    age_days?: number | null;
    areas: number;
    begun_at?: string | null;
    coverage?: Array<CoveredArea>;
    covers_everywhere: boolean;
    numbers: number;
    oldest_list_date: string | null;
    parent: number | null;
    report?: LoadReport | null;
    state: string;
    version: number;
  }
  interface RuleScope {
    global: boolean;
    tenant?: string | null;
  }
  interface SignIn {
    address: string;
    started_at: string;
  }
  interface Backup {
    backup_id: string;
    began_at: string;
    bytes: number;
    cluster_id: string;
    completed_at: string;
    encrypted_with: string;
    files: Array<BackupFile>;
    name: string;
    problem: string;
    revision: number;
    shards: number;
    software: string;
    state: string;
  }
  interface ChangeLog {
    cluster_id: string;
    complete_through: string;
  }
  interface ClusterShard {
    bytes: number;
    failures_tolerated?: number | null;
    leader?: number | null;
    move?: ReplicaMove | null;
    numbers: number;
    replicas: Array<ClusterReplica>;
    shard: number;
    suppressions: number;
  }
  interface ClusterMember {
    address: string;
    certificate_ends_at?: string | null;
    disk_bytes?: number | null;
    disk_usable_bytes?: number | null;
    id?: number | null;
    level: number;
    role: string;
    round_trip_ms?: number | null;
    silent_s?: number | null;
    version: string;
  }
  interface ClusterNode {
    address: string;
    answers: boolean;
    bytes: number;
    duty: string;
    error?: string | null;
    failed: number;
    idle: boolean;
    incoming: number;
    leaders: number;
    node: number;
    raft_address: string;
    replicas: number;
    zone: string;
  }
  interface PlanProgress {
    bytes_left: number;
    cancelled: boolean;
    done: number;
    dropped: number;
    ended_at?: string | null;
    left: number;
    made_at: string;
    moves: number;
    plan_id: string;
    seconds_left?: number | null;
    state: string;
    throttle: number;
    time_is_assumed: boolean;
    why: string;
  }
  interface ClusterProblem {
    advice: string;
    code?: string;
    params?: Record<string, Param>;
    severity: string;
    what: string;
  }
  interface ZoneTolerance {
    critical_zones: Array<string>;
    includes_voters: boolean;
    zones: number;
  }
  interface HourCounts {
    clear: number;
    listed: number;
    opt_outs: number;
    starts_at: string;
    unknown: number;
  }
  interface EvidenceCall {
    assumed: boolean;
    call_id: string;
    call_record: string;
    called_at: string;
    reasons: Array<string>;
    result: string;
    review?: string;
    warnings: Array<string>;
  }
  interface AuditRecord {
    api?: string;
    at: string;
    brand?: string;
    call_id?: string;
    campaign?: string;
    checked_by?: string;
    client_address?: string;
    details?: Record<string, string>;
    event: string;
    evidence?: Array<Evidence>;
    id: string;
    key?: string;
    key_kind?: string;
    latency_us?: number;
    phone_number?: string;
    reasons?: Array<string>;
    revision?: number;
    router?: string;
    unknown_cause?: string;
    verdict?: string;
  }
  interface ListCoverage {
    covers_everywhere: boolean;
    days_left?: number | null;
    expires_at: string | null;
    inquiry_months: number;
    jurisdiction: string;
    max_age_days: number;
    numbers: number;
    oldest_list_date: string | null;
    purchase_months: number;
    regions: Array<RegionCoverage>;
    registry: string;
    state: string;
    type: string;
  }
  interface ImportCount {
    count: number;
    name: string;
  }
  interface ImportUndo {
    key: string;
    reason: string;
    started_at: string;
    undone_by: string;
  }
  interface AttemptRule {
    campaign?: string;
    channel?: string;
    citation: string;
    confidence?: string;
    effective?: string;
    id?: string;
    max: number;
    purpose?: string;
    rule?: string;
    source?: string;
    state?: string;
    technology?: string;
    window_hours: number;
  }
  interface Closure {
    end?: string;
    id?: string;
    place: string;
    reason: string;
    source?: string;
    start?: string;
  }
  interface ConsentRule {
    channel?: string;
    citation: string;
    confidence?: string;
    effective?: string;
    id?: string;
    line_type: string;
    purpose: string;
    required: string;
    source?: string;
    state?: string;
    technology: string;
    unless?: string;
  }
  interface CallDefaults {
    campaign?: string;
    channel?: string;
    purpose?: string;
    technology?: string;
  }
  interface Holiday {
    citation: string;
    date: string;
    name: string;
    place: string;
  }
  interface HoursRule {
    automated_only?: boolean;
    calls?: string;
    citation: string;
    confidence?: string;
    effective?: string;
    holidays?: string;
    id?: string;
    place: string;
    saturday?: string;
    source?: string;
    sunday?: string;
    weekdays: string;
  }
  interface StateLaw {
    citation: string;
    confidence: string;
    effective: string;
    kind: string;
    place: string;
    rule: string;
  }
  interface StateWaiver {
    reason: string;
    state: string;
  }
  interface AreaReadiness {
    areas: Array<string>;
    attempts_doubt?: string;
    hours: CallingHours;
    lacks_consent: boolean;
    lacks_state_list: boolean;
    missing_lists: Array<string>;
    reasons: Array<string>;
    region: string;
    verdict: string;
  }
  interface DueNumber {
    phone_number: string;
    since: string;
  }
  interface RunningSync {
    done: number;
    phase?: string;
    router: string;
    started_at?: string | null;
    sync_id: string;
    total: number;
  }
  interface AuditReport {
    amendments: number;
    call_logs?: Array<CallLogStatus>;
    calls: number;
    calls_covered_by_scrub?: number;
    calls_with_assumptions?: number;
    calls_with_conflicts?: number;
    calls_without_address: number;
    checkpoint: string;
    checks: number;
    clear: number;
    complete: boolean;
    days?: Array<CallDay>;
    diagnostic?: Diagnostic | null;
    diagnostics?: Array<Diagnostic>;
    erased_checks: number;
    first_policy_breaches?: Array<Violation>;
    first_rollout_passes?: Array<Violation>;
    first_undetermined?: Array<Violation>;
    first_violations: Array<Violation>;
    gaps: Array<AuditGap>;
    generated_at: string;
    list_ages: Array<ListUse>;
    listed: number;
    listed_by_reason: Record<string, number>;
    log_started_at?: string;
    missing_fields: Array<MissingField>;
    not_assessed: Array<string>;
    not_dialed?: number;
    note: string;
    omissions: Array<string>;
    open_requests?: Array<OpenRequest>;
    opt_outs?: OptOutReport | null;
    policy_breaches?: number;
    policy_document?: PolicyDocument | null;
    policy_warnings: Record<string, number>;
    proposed_reviews?: number;
    record_gaps?: Array<RecordGap>;
    reviews?: Array<FindingReview>;
    rollout_passes?: number;
    rules?: Array<RuleResult>;
    safe_harbor: Array<Safeguard>;
    syncs: Array<ReportedSync>;
    time_zone?: string;
    undetermined: number;
    undetermined_by_cause: Record<string, number>;
    unknown: number;
    unknown_by_cause: Record<string, number>;
    unreported_calls?: number;
    violations: number;
    violations_by_agent?: Record<string, number>;
    violations_by_campaign?: Record<string, number>;
    violations_by_day?: Record<string, number>;
    violations_by_kind: Record<string, number>;
  }
  interface DayCounts {
    checks: number;
    clear: number;
    date: string;
    listed: number;
    unknown: number;
  }
  interface ListAge {
    age_days?: number | null;
    areas: number;
    covers_everywhere: boolean;
    max_age_days: number;
    newest_list_date?: string | null;
    oldest_list_date?: string | null;
    registry: string;
    stale_areas: number;
    type: string;
    version?: number | null;
  }
  interface Period {
    days: number;
    end_date: string;
    start_date: string;
  }
  interface SuppressionCounts {
    added: number;
    live: number;
    removed: number;
  }
  interface ReportedSync {
    added: number;
    completed_at: string;
    message: string;
    registry: string;
    removed: number;
    started_at: string;
    status: string;
    trigger: string;
    unchanged: number;
    version?: number | null;
  }
  interface Violation {
    agent?: string;
    amended_at: string | null;
    amendment_record: string | null;
    call_id: string;
    call_record: string;
    called_at: string;
    campaign?: string;
    check_record: string | null;
    finding_id?: string;
    kind: string;
    kinds?: Array<string>;
    local_time?: string;
    phone_number: string;
    proposal?: string;
    proposal_record?: string;
    reasons: Array<string>;
    review?: FindingReview | null;
    rule?: string;
    verdict: string;
  }
  interface Review {
    phone_number: string;
    received_at: string;
    review_id: string;
    scope: string;
    source: string;
    text: string;
  }
  interface RegistryRollout {
    let_pass: number;
    registry: string;
    stage: string;
  }
  interface ExemptionSource {
    imported_on: string;
    max_age_days: number;
    name: string;
    overdue: boolean;
  }
  type Holds = Everything | Record<string, Areas>;
  interface Requires {
    federal: boolean;
    registries: Record<string, Areas>;
  }
  interface Suppression {
    added_at?: string;
    added_by?: string;
    consumer_name?: string;
    expires_at?: string | null;
    last_verified_at?: string;
    metadata?: Record<string, string>;
    notes?: string;
    origin?: string;
    phone_number?: string;
    reason?: string;
    registry?: string;
    removal?: Removal | null;
    requested_at?: string;
    scope?: string;
    source?: string;
    suppression_id?: string;
  }
  interface TenantUsage {
    active_opt_outs: number;
    checks: number;
    clear: number;
    closed: boolean;
    keys: number;
    layouts: number;
    listed: number;
    opt_outs_added: number;
    tenant: string;
    unknown: number;
    users: number;
    webhooks: number;
  }
  interface ParkedEvent {
    event_id: string;
    parked_at: string;
    phone_number: string | null;
    problem: string | null;
    type: string;
  }
  interface SessionUser {
    name: string;
    name_is_enforced: boolean;
    permissions: Array<string>;
    roles: Array<string>;
    tenants: Array<string>;
  }
  interface UploadColumn {
    meaning: string;
    name: string;
  }
  interface BulkEffect {
    applied: number;
    exemptions_ended: number;
    large_removals_need_force?: boolean;
    opt_outs_active?: number;
    opt_outs_removed: number;
    rejected: number;
    superseded: number;
    unchanged: number;
  }
  interface UploadLine {
    diagnostic?: Diagnostic | null;
    error: string;
    line: number;
  }
  interface Answer {
    attempts?: AttemptsCheck | null;
    call_id?: string | null;
    checked_at?: string | null;
    consent?: ConsentCheck | null;
    diagnostics?: Array<Diagnostic>;
    error?: string | null;
    evidence: Array<Evidence>;
    exemption?: LiftingExemption | null;
    hours?: CallingHours | null;
    list_verdict?: string | null;
    may_call: boolean;
    missing?: Array<MissingList>;
    notes?: Array<string>;
    on_dnc_list: boolean;
    phone_number: string;
    reasons: Array<string>;
    revision: number;
    sources: Array<string>;
    state_rules?: StateRulesCheck | null;
    unknown_cause?: string;
    verdict?: string | null;
  }
  interface Removal {
    opted_in_at?: string;
    reason?: string;
    removed_at?: string;
    removed_by?: string;
    request_id?: string | null;
  }
  interface FieldOption {
    field: string;
    label: string;
    selectable: boolean;
  }
  interface Layout {
    basis?: string;
    columns: Array<LayoutColumn>;
    default_country?: number;
    dial_prefix?: string;
    dispositions?: Record<string, string>;
    filters?: Array<string>;
    header_row?: number;
    kind: string;
    notes_without_reader?: Array<string>;
    time_format?: string;
    time_zone?: string;
  }
  interface FileQuestion {
    answers: Array<FileAnswer>;
    has_proposal: boolean;
    subject: string;
  }
  interface SampleRow {
    cells: Array<string>;
  }
  interface AreaChange {
    after: number;
    area: string | null;
    before: number;
    dropped: number;
    stopped: boolean;
  }
  interface BadLine {
    error: string;
    file: string;
    line: number;
    reason?: string;
  }
  interface ImportedFile {
    covers: Array<string>;
    format: string;
    list_date: string;
    name: string;
    numbers: number;
    read_as: string;
    sha256: string;
  }
  interface Objection {
    areas: Array<string>;
    kind: string;
    message: string;
    remedy: string;
  }
  interface ListPreview {
    format: string;
    header?: string;
    kind: string;
    name: string;
    rows: Array<PreviewRow>;
    whole: boolean;
  }
  interface LawRowsChange {
    added: Array<string>;
    kind: string;
    loosens: boolean;
    place: string;
    removed: Array<string>;
  }
  interface ScrubTablePreview {
    address_columns?: Array<number>;
    columns: Array<string>;
    excluded_rows?: number;
    invalid_rows: number;
    name: string;
    numbers: number;
    phone_columns: Array<number>;
    rows: number;
    sample: Array<Array<string>>;
  }
  interface RefusedLine {
    error: string;
    line: number;
    reason?: string;
  }
  interface EventFilter {
    event_types?: Array<string>;
    phone_patterns?: Array<string>;
    providers?: Array<string>;
    severities?: Array<string>;
  }
  interface GenericSettings {
    condition_path?: string;
    condition_values?: Array<string>;
    number_paths?: Array<string>;
    signature_header?: string;
  }
  interface VicidialSettings {
    campaign_id?: string;
    country_code?: string;
    remove_released?: boolean;
  }
  interface Acknowledgment {
    acknowledged_at: string;
    principal: string;
    reason: string;
  }
  interface ExemptionMonths {
    inquiry: number;
    purchase: number;
  }
  interface Guard {
    growth_percent?: number | null;
    shrink_percent?: number | null;
  }
  interface Reading {
    covers?: string | null;
    csv_column?: string | null;
    default_country: number;
    file_names?: string | null;
    format?: string | null;
    mapping?: Record<string, unknown> | null;
    national_digits?: number | null;
  }
  interface Schedule {
    cron: string;
    time_zone: string;
  }
  interface Waiver {
    areas: Areas;
    because: string;
    except?: Array<Area>;
  }
  interface LoadReport {
    added: number;
    dropped: number;
    duration_ms: number;
    failed: number;
    forced: boolean;
    objections: Array<Objection>;
    processed: number;
    unchanged: number;
  }
  interface BackupFile {
    bytes: number;
    entries: number;
    name: string;
    numbers: number;
    sha256: string;
  }
  interface ReplicaMove {
    bytes: number;
    from: number;
    shard: number;
    to: number;
  }
  interface ClusterReplica {
    node: number;
    state: string;
  }
  interface Evidence {
    file?: string;
    file_sha256?: string;
    lifted?: boolean;
    list_date?: string;
    listed: boolean;
    registry?: string;
    rule?: string;
    rule_id?: string;
    suppression_id?: string;
    version?: number;
  }
  interface RegionCoverage {
    current: Array<string>;
    expired: Array<string>;
    missing: Array<string>;
    region: string;
  }
  interface CallLogStatus {
    consent_source?: string;
    corrected_at: string;
    corrected_by: string;
    correction: string;
    correction_record: string;
    dismissed: number;
    file_name: string;
    filtered: number;
    import_id: string;
    inbound: number;
    reason: string;
    rejected: number;
    unfinished?: boolean;
    unread_notes?: number;
    withdrawn_calls: number;
    withdrawn_violations: number;
  }
  interface CallDay {
    calls: number;
    date: string;
    undetermined: number;
    violations: number;
  }
  interface AuditGap {
    cause: string;
    from: string;
    message: string;
    records?: number | null;
    router: string;
    until?: string | null;
  }
  interface ListUse {
    age_days: number;
    date: string;
    list_date: string;
    registry: string;
    version: number;
  }
  interface MissingField {
    field: string;
    missing: number;
    record: string;
  }
  interface OpenRequest {
    called_at: string;
    import_id: string;
    phone_number: string;
  }
  interface OptOutReport {
    added: number;
    calls_after: number;
    calls_after_request: number;
    calls_in_other_campaign?: number;
    dismissed_requests?: number;
    entered_late?: number;
    honoured_within_ms: number;
    migrated?: number;
    not_entered?: number;
    removed: number;
    undone?: number;
  }
  interface RecordGap {
    finding_id: string;
    kind: string;
    message: string;
    needs_review: boolean;
    review?: FindingReview | null;
  }
  interface FindingReview {
    findings?: number;
    reason: string;
    record: string;
    reference: string;
    reopened?: boolean;
    result: string;
    reviewed_at: string;
    reviewed_by: string;
  }
  interface RuleResult {
    broken: number;
    calls: number;
    explained: number;
    policy: string;
    possibly_broken: number;
  }
  interface Safeguard {
    evidence: string;
    exceptions?: Array<SafeguardException>;
    obstacles?: Array<string>;
    process?: string;
    requirement: string;
    result?: string;
    state: string;
  }
  type Everything = "everything";
  type Areas = All | SomeAreas;
  interface AttemptsCheck {
    allowed: boolean;
    max: number;
    mode: string;
    next_allowed: string | null;
    reason?: string;
    rule?: string;
    used?: number | null;
    window_hours: number;
  }
  interface ConsentCheck {
    allowed: boolean;
    channel?: string;
    line_type: string;
    mode: string;
    purpose?: string;
    recorded: string;
    required: string;
    rule?: string;
    technology?: string;
    version: string;
  }
  interface LiftingExemption {
    ground: string;
    id: string;
  }
  interface MissingList {
    days_too_old?: number;
    fault: string;
    list_date?: string;
    message: string;
    registry?: string;
    remedy: string;
    type: string;
  }
  interface StateRulesCheck {
    allowed: boolean;
    findings: Array<Diagnostic>;
    mode: string;
  }
  interface LayoutColumn {
    field: string;
    name?: string;
    phone_column?: number;
    values?: Record<string, string>;
  }
  interface FileAnswer {
    item: string;
    label: string;
    parameter: string;
  }
  interface PreviewRow {
    action?: string;
    at?: string;
    phone_number: string;
  }
  type Area = string;
  interface SafeguardException {
    confirmed: number;
    count: number;
    explained: number;
    kind: string;
    label: string;
  }
  type All = "all";
  type SomeAreas = Array<Area>;
}
