//! Starts, finishes and lists the records of jobs, and ties bulk writes to them.
//!
//! A job's ID is derived from its upload's request ID, so running a command again resumes its record. The last byte
//! is the *generation*: how often the same upload was undone before.

use dnc_api::fields::request_id_or_new;
use dnc_clock::now_ms;
use dnc_cluster::actor;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_6;
use dnc_core::shard::command::ShardRejection;
use dnc_core::shard::job::{self, Job, JobKind, JobSearch};
use dnc_core::shard::query::{MAX_PAGE_SIZE, QueryResponse, ShardQuery};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use tokio::time::Instant;

use crate::Error;
use crate::History;
use crate::messages::{check_result, parse_details, parse_id, parse_kind, record_to_proto};

const GENERATION_MASK: u128 = 0xff;
/// The `source` in the record of a scrub on a router that stores results.
pub const STORED_SCRUB_SOURCE: &str = "upload with result storage";
/// The `source` in the record of a scrub that checks a lead list in use again.
pub const RECHECK_SOURCE: &str = "recheck";
const DEFAULT_PAGE_SIZE: u32 = 100;
const RECORDS_READ_PER_LISTED: u32 = 40;

/// The ID from which a bulk request's entry IDs are derived. It is the request ID, unless the upload was undone before:
/// the entries with those IDs can never be active again.
pub fn entry_namespace(request_id: RequestId, import: Option<RequestId>) -> RequestId {
    let repeated = import.filter(|import| import.0 & GENERATION_MASK != 0);
    repeated.map_or(request_id, |import| request_id.namespaced(&import.0.to_be_bytes()))
}

/// The same request adds nothing twice, although its opt-outs are acknowledged again.
fn repeated_opt_outs(job: &Job) -> Option<Diagnostic> {
    let date = dnc_clock::utc_date(job.finished_ms.filter(|_| job.kind == JobKind::OptOuts)?).to_string();
    // Reference: The same opt-out file was already imported; check its export if it should have new opt-outs.
    Some(reason!("opt_outs_imported_before", date).warning(format!(
        "this file was already imported on {date}, and adds nothing twice; if it should have new opt-outs, check its export"
    )))
}

/// The ID of a job's first generation.
fn first_id(request_id: RequestId, identity: &str) -> u128 {
    request_id.namespaced(identity.as_bytes()).0 & !GENERATION_MASK
}

impl History {
    /// Starts or resumes a job's record. The ID is empty if the cluster cannot keep one, which must not stop the job.
    pub async fn start(
        &self,
        tenant: TenantId,
        request: v1::StartImportRecordRequest,
    ) -> Result<v1::StartImportRecordResponse, Error> {
        let unrecorded = |cause: &str| {
            let message = format!("this job gets no record and cannot be undone, because {cause}");
            (String::new(), vec![reason!("import_not_recorded").warning(message)])
        };
        let warning = match self.repeated_call_log(tenant, &request).await? {
            Some(error) if error.code == "call_log_times_differ" => {
                return Ok(v1::StartImportRecordResponse { import_id: String::new(), diagnostics: vec![error] });
            }
            None if request.kind == JobKind::Reassigned.as_str() => {
                self.repeated_answers(tenant, &request.sha256).await?
            }
            None => self.source_age_warning(tenant, &request).await,
            warning => warning,
        };
        let (import_id, diagnostics) = match self.try_start(tenant, request).await {
            Ok(job) => (job.id.to_string(), Vec::from_iter(warning.or_else(|| repeated_opt_outs(&job)))),
            Err(Error::LevelTooLow(_)) => Default::default(),
            Err(Error::Restoring) => unrecorded("the cluster is not restored yet"),
            Err(Error::Rejected(ShardRejection::HistoryFull)) => unrecorded("the tenant's history is full"),
            Err(error) => return Err(error),
        };
        Ok(v1::StartImportRecordResponse { import_id, diagnostics })
    }

    /// Only a warning, because a new query can have the same result.
    async fn repeated_answers(&self, tenant: TenantId, sha256: &str) -> Result<Option<Diagnostic>, Error> {
        let jobs = self.latest(tenant, JobKind::Reassigned).await?;
        Ok(jobs.iter().find(|job| job.undo.is_none() && job.details.sha256 == sha256).map(|job| {
            let (id, date) = (job.id.to_string(), dnc_clock::utc_date(job.started_ms).to_string());
            // Reference: The same answers were already imported; undo this import if it gave old answers a new date.
            reason!("answers_imported_before", id, date).warning(format!(
                "the same file was imported on {date}, as import {id}; \
                 if you gave old answers a new date, undo this import"
            ))
        }))
    }

    /// Recognizes a call log that was imported before. Its `source` is `line N at TIME` for its first call, which shows
    /// whether its times were read in the same way.
    async fn repeated_call_log(
        &self,
        tenant: TenantId,
        request: &v1::StartImportRecordRequest,
    ) -> Result<Option<Diagnostic>, Error> {
        if request.kind != JobKind::Calls.as_str() || request.replace || request.sha256.is_empty() {
            return Ok(None);
        }
        let shift_s = |job: &Job| {
            let (old, new) = job.details.source.split_once(" at ").zip(request.source.split_once(" at "))?;
            let [old_s, new_s] = [old.1, new.1].map(|time| time.parse().map(jiff::Timestamp::as_second).ok());
            Some(old_s?.abs_diff(new_s?)).filter(|seconds| old.0 == new.0 && *seconds > 0)
        };
        let is_same = |job: &Job| job.details.sha256 == request.sha256;
        let may_be_edited = |job: &Job| {
            job.details.layout != request.layout
                && shift_s(job).is_some_and(|seconds| seconds % 3_600 == 0 && seconds < 86_400)
        };
        let jobs = self.latest(tenant, JobKind::Calls).await?.into_iter().filter(|job| job.undo.is_none());
        let job = jobs.filter(|job| is_same(job) || may_be_edited(job)).max_by_key(|job| (is_same(job), shift_s(job)));
        Ok(job.map(|job| {
            let (id, date) = (job.id.to_string(), dnc_clock::utc_date(job.started_ms).to_string());
            let verb = if job.finished_ms.is_some() { "imported" } else { "tried" };
            match shift_s(&job).is_some() {
                // Reference: The first call differs by whole hours from that of an earlier import; undo that import if
                // it was the same log in another time zone.
                true if !is_same(&job) => reason!("call_log_may_be_shifted", id, date).warning(format!(
                    "this file's first call differs by whole hours from that of import {id} on {date}; if that was the same log in another time zone, its calls count twice until you undo it"
                )),
                // Reference: The call log was already imported with another time zone or format, so nothing was
                // recorded; replace that import to correct its times.
                true => reason!("call_log_times_differ", id, date).message(format!(
                    "this file was already imported on {date} with another time zone or format, so its calls would count twice; nothing was recorded. To correct the times, replace import {id}"
                )),
                // Reference: The same call log was already imported, and no call counts twice.
                false => reason!("call_log_imported_before", id, date)
                    .info(format!("this file was already {verb} on {date}, as import {id}; no call counts twice")),
            }
        }))
    }

    async fn try_start(&self, tenant: TenantId, request: v1::StartImportRecordRequest) -> Result<Job, Error> {
        let (kind, request_id) = (parse_kind(&request.kind)?, request_id_or_new(&request.request_id)?);
        let details = parse_details(request, actor::current().key)?;
        self.require_ready().await?;
        let (sha256, source, mode) = (&details.sha256, &details.source, (details.replace, details.withdrawals_only));
        let identity = format!("{} {sha256} {} {} {source}", kind.as_str(), mode.0, mode.1);
        let first = first_id(request_id, if kind == JobKind::Scrub { kind.as_str() } else { &identity });
        for id in (first..=first | GENERATION_MASK).map(RequestId) {
            let new = Job { details: details.clone(), ..Job::new(id, tenant, kind, now_ms()) };
            // Each run of an exemption import can withdraw exemptions, so an undo needs the times of the latest one.
            let resume = |job: &mut Job| {
                if kind == JobKind::Exemptions && job.undo.is_none() {
                    (job.started_ms, job.finished_ms) = (new.started_ms, None);
                }
            };
            let job = self.update(&new, resume).await?;
            if job.undo.is_none() {
                return Ok(job);
            }
        }
        Err(Error::Rejected(ShardRejection::RequestReused))
    }

    /// Stores a job's result, unless it already has one.
    pub async fn finish(
        &self,
        tenant: TenantId,
        request: v1::FinishImportRecordRequest,
    ) -> Result<v1::FinishImportRecordResponse, Error> {
        check_result(&request)?;
        let finish = |job: &mut Job| {
            if job.finished_ms.is_none() {
                job.finished_ms = Some(now_ms());
                job.details.counts = request.counts.iter().map(|count| (count.name.clone(), count.count)).collect();
                job.details.receipt.clone_from(&request.receipt);
                // The job was still running when it was undone, and may have written more since.
                job.undo.iter_mut().for_each(|undo| undo.is_complete = false);
            }
        };
        let job = self.update(&self.get(tenant, &request.import_id).await?, finish).await?;
        Ok(v1::FinishImportRecordResponse { state: record_to_proto(job).state })
    }

    /// For a scrub, the ID can also be that of its receipt.
    pub async fn get(&self, tenant: TenantId, import_id: &str) -> Result<Job, Error> {
        if let Some(scrub_id) = import_id.strip_prefix("scrub-") {
            return self.find_scrub(tenant, parse_id("import_id", scrub_id)?).await?.ok_or(Error::UnknownImport);
        }
        let id = parse_id("import_id", import_id)?;
        self.require_ready().await?;
        self.read(tenant, id).await?.filter(|job| JobKind::PUBLIC.contains(&job.kind)).ok_or(Error::UnknownImport)
    }

    /// The record of the scrub whose checks have this ID. Those of release 0.4 and earlier cannot be found.
    pub async fn find_scrub(&self, tenant: TenantId, scrub_id: RequestId) -> Result<Option<Job>, Error> {
        self.read(tenant, RequestId(first_id(scrub_id, JobKind::Scrub.as_str()))).await
    }

    pub async fn list(
        &self,
        tenant: TenantId,
        request: &v1::ListImportRecordsRequest,
    ) -> Result<v1::ListImportRecordsResponse, Error> {
        let kinds = if request.kind.is_empty() { JobKind::PUBLIC.into() } else { vec![parse_kind(&request.kind)?] };
        let limit = match request.limit {
            0 => DEFAULT_PAGE_SIZE,
            limit @ 1..=MAX_PAGE_SIZE => limit,
            _ => return Err(InvalidField::new("limit", format!("must be 1 to {MAX_PAGE_SIZE}")).into()),
        };
        let before = request.cursor.split_once('.').and_then(|(ms, id)| ms.parse().ok().zip(id.parse().ok()));
        if before.is_none() && !request.cursor.is_empty() {
            return Err(InvalidField::new("cursor", "is not the cursor of a previous page").into());
        }
        self.require_ready().await?;
        // Rechecks would crowd out what people did, so they are listed only with the scrubs.
        let has_rechecks =
            self.cluster.snapshot().catalog.tenants.get(&tenant).is_some_and(|it| it.options.has_lead_lists);
        let skips_rechecks = has_rechecks && request.kind.is_empty();
        let read_limit = if skips_rechecks { (limit * RECORDS_READ_PER_LISTED).min(MAX_PAGE_SIZE) } else { limit };
        let search = JobSearch { tenant, kinds, since_ms: 0, before, limit: read_limit };
        let mut jobs = self.query_jobs(tenant, ShardQuery::Jobs(search)).await?;
        let last_read = jobs.get(read_limit as usize - 1).map(Job::position);
        jobs.retain(|job| !(skips_rechecks && job.kind == JobKind::Scrub && job.details.source == RECHECK_SOURCE));
        jobs.truncate(limit as usize);
        let cursor = jobs.get(limit as usize - 1).map(Job::position).or(last_read).map(|(ms, id)| format!("{ms}.{id}"));
        let records = jobs.into_iter().map(record_to_proto).collect();
        Ok(v1::ListImportRecordsResponse { records, cursor: cursor.unwrap_or_default() })
    }

    /// Whether one of the tenant's latest scrubs ran on a router that stores results or lead lists.
    pub async fn may_have_stored_numbers(&self, tenant: TenantId) -> Result<bool, Error> {
        let is_stored = |job: &Job| [STORED_SCRUB_SOURCE, RECHECK_SOURCE].contains(&&*job.details.source);
        Ok(self.latest(tenant, JobKind::Scrub).await?.iter().any(is_stored))
    }

    /// The call log that was withdrawn last, among the latest ones.
    pub async fn last_withdrawn_log(&self, tenant: TenantId) -> Result<Option<RequestId>, Error> {
        let jobs = self.latest(tenant, JobKind::Calls).await?;
        Ok(jobs.iter().filter_map(|job| Some((job.undo.as_ref()?.started_ms, job.id))).max().map(|(_, id)| id))
    }

    /// When the latest complete import of answers about reassigned numbers started, unless it was undone.
    pub async fn last_reassigned_import_ms(&self, tenant: TenantId) -> Result<Option<u64>, Error> {
        let jobs = self.latest(tenant, JobKind::Reassigned).await?;
        Ok(jobs.iter().filter(|job| job.finished_ms.is_some() && job.undo.is_none()).map(|job| job.started_ms).max())
    }

    /// The tenant's newest list imports whose source passes a test, with their receipts.
    pub async fn list_imports(&self, tenant: TenantId, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<Job>, Error> {
        let (deadline, shard) = (Instant::now() + self.timeout, job::shard_of(tenant, self.shards()));
        let (mut wanted, mut jobs) = (self.latest(tenant, JobKind::List).await?, Vec::new());
        wanted.retain(|job| is_wanted(&job.details.source));
        for Job { id, .. } in wanted {
            match self.cluster.query(shard, &ShardQuery::Job { tenant, id }, deadline).await? {
                QueryResponse::Jobs(found) => jobs.extend(found),
                _ => return Err(Error::Unexpected),
            }
        }
        Ok(jobs)
    }

    /// The tenant's newest records of a kind, without their layouts and receipts.
    pub(super) async fn latest(&self, tenant: TenantId, kind: JobKind) -> Result<Vec<Job>, Error> {
        if self.cluster.snapshot().catalog.level < LEVEL_6 {
            return Ok(Vec::new());
        }
        let search = JobSearch { tenant, kinds: vec![kind], since_ms: 0, before: None, limit: MAX_PAGE_SIZE };
        self.query_jobs(tenant, ShardQuery::Jobs(search)).await
    }

    /// Parses the `import_id` of a bulk addition. The record is not read, so that opt-outs do not depend on its shard.
    pub async fn opt_out_import(&self, import_id: &str) -> Result<Option<RequestId>, Error> {
        if import_id.is_empty() {
            return Ok(None);
        }
        let id = parse_id("import_id", import_id)?;
        Ok(self.cluster.wait_for_level(LEVEL_6).await.then_some(id))
    }

    /// A preview rejects malformed IDs, as the write would.
    pub fn check_preview_ids(request_id: &str, import_id: &str) -> Result<(), Error> {
        for (field, id) in [("request_id", request_id), ("import_id", import_id)] {
            if !id.is_empty() {
                parse_id(field, id)?;
            }
        }
        Ok(())
    }

    /// Validates the `import_id` of a bulk write of exemptions: the import must be running, and `fits` must accept it.
    pub async fn exemption_import(
        &self,
        tenant: TenantId,
        import_id: &str,
        fits: impl FnOnce(&Job) -> bool,
    ) -> Result<Option<RequestId>, Error> {
        self.running_import(tenant, import_id, |job| job.kind == JobKind::Exemptions && fits(job)).await
    }

    pub async fn running_import(
        &self,
        tenant: TenantId,
        import_id: &str,
        fits: impl FnOnce(&Job) -> bool,
    ) -> Result<Option<RequestId>, Error> {
        if import_id.is_empty() {
            return Ok(None);
        }
        let job = self.get(tenant, import_id).await?;
        let is_running = job.finished_ms.is_none() && job.undo.is_none();
        if is_running && fits(&job) { Ok(Some(job.id)) } else { Err(Error::ImportNotRunning) }
    }
}
