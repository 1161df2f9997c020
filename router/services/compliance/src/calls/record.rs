//! Writes the audit records of calls, and of the rows of a call log that did not become calls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_audit::convert;
use dnc_clock::{DAY_MS, format_rfc3339};
use dnc_cluster::actor;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::{LEVEL_6, LEVEL_7};
use dnc_core::catalog::audit::Actor;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::job::{Job, JobKind};
use dnc_files::{Field, Layout};
use dnc_history::History;
use dnc_optouts::suppress::StopRequest;
use dnc_proof::entry::RecordKind;
use dnc_proof::facts::{Fact, RecordContext, RecordOutcome};
use dnc_proof::records::{Record, RecordsBuilder};
use dnc_proto::v1;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::details::{
    COLUMNS, COLUMNS_IGNORED, CONSENT_SOURCE, DEFAULT_FIELDS, FILE, FILE_CHECKSUM, FIRST_NOTE_AT, FROM_REJECTS,
    HAS_NOTE, IMPORT_ID, LINE, LOG_FINISHED, LOG_STARTED, NOTE_CHECKSUMS, NOTES_MARKED, REJECTED_IMPORT, REPORTED_AT,
    STOP_DISPOSITION, UNREAD_NOTES, WRONG_NUMBER, flag,
};
use super::history::CallHistory;
use super::known::Fingerprint;
use super::{MAX_AGE_MS, MAX_CLOCK_SKEW_MS, REQUIRED_FIELDS, ReportedCall, RowKind, latest_start_ms, requests};
use crate::{ComplianceService, Error};

/// The maximum number of calls, and of unread rows, in one request.
const MAX_CALLS: usize = 10_000;
/// Records are queued in parts of at most this many calls, or about this many bytes of text.
const MAX_PART_CALLS: usize = 1_000;
const MAX_PART_BYTES: usize = 256 << 10;
const MAX_DEFAULT_FIELDS_BYTES: usize = 512;
const MAX_NOTE_CHECKSUMS_BYTES: usize = 16 << 10;
const MAX_IMPORT_ID_BYTES: usize = 36;
const FILE_CHECKSUM_LENGTH: usize = 32;

/// The records of one request.
pub(crate) struct RecordBatch {
    actor: Actor,
    import: Option<Job>,
    /// See [`COLUMNS`].
    columns: String,
    ignores_columns: bool,
    default_fields: String,
    parts: BTreeMap<RecordKind, Vec<RecordsBuilder>>,
    requests: BTreeSet<StopRequest>,
}

impl ComplianceService {
    /// Evaluates and records calls, and returns once the records are replicated.
    pub async fn report_calls(
        &self,
        tenant: TenantId,
        request: v1::ReportCallsRequest,
        timeout: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        self.report_calls_as(actor::current(), tenant, request, timeout).await
    }

    pub(crate) async fn report_calls_as(
        &self,
        actor: Actor,
        tenant: TenantId,
        request: v1::ReportCallsRequest,
        timeout: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        if !(1..=MAX_CALLS).contains(&request.calls.len()) {
            return Err(InvalidField::new("calls", format!("must have 1 to {MAX_CALLS} items")).into());
        }
        self.report_call_log(
            actor,
            tenant,
            v1::ReportCallLogRequest { calls: request.calls, ..Default::default() },
            timeout,
        )
        .await
    }

    pub(crate) async fn report_call_log(
        &self,
        actor: Actor,
        tenant: TenantId,
        request: v1::ReportCallLogRequest,
        timeout: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        let (
            v1::ReportCallLogRequest {
                import_id,
                calls,
                lines,
                mut unread_rows,
                mut dated_requests,
                progress,
                default_fields,
                no_opt_outs,
                replaces,
                rejected_imports,
                calls_with_notes,
                note_checksums,
            },
            deadline,
        ) = (request, Instant::now() + timeout);
        InvalidField::check_len("default_fields", &default_fields, MAX_DEFAULT_FIELDS_BYTES)?;
        InvalidField::check_len("replaces", &replaces, MAX_IMPORT_ID_BYTES)?;
        InvalidField::check_len("note_checksums", &note_checksums, dnc_history::MAX_CHECKSUMS_BYTES)?;
        let counts = [
            ("calls", calls.len()),
            ("lines", lines.len()),
            ("rejected_imports", rejected_imports.len()),
            ("calls_with_notes", calls_with_notes.len()),
            ("unread_rows", unread_rows.len()),
            ("dated_requests", dated_requests.len()),
        ];
        if let Some((field, _)) = counts.into_iter().find(|(_, count)| *count > MAX_CALLS) {
            return Err(InvalidField::new(field, format!("must have at most {MAX_CALLS} items")).into());
        }
        for (field, values) in [("lines", &lines), ("calls_with_notes", &calls_with_notes)] {
            if values.iter().any(|value| i32::try_from(*value).is_err()) {
                return Err(InvalidField::new(field, format!("must each be at most {}", i32::MAX)).into());
            }
        }
        let dispositions = requests::dispositions(&self.cluster.snapshot().catalog, tenant);
        let (has_level_7, calls_with_notes) =
            (self.cluster.snapshot().catalog.level >= LEVEL_7, BTreeSet::from_iter(calls_with_notes));
        let parse = |(index, mut call): (usize, v1::MadeCall)| {
            requests::explain_disposition(&mut call, &dispositions);
            call.not_dialed &= has_level_7;
            let mut call = ReportedCall::parse(call, actor.at_ms).map_err(|mut error| {
                (error.field, error.detail) = ("calls", format!("call {index}: {error}"));
                error
            })?;
            // Only the position tells two calls of one minute apart.
            let line =
                lines.get(index).copied().filter(|line| *line > 0).or(call.lacks_seconds.then_some(index as u32 + 1));
            call.details.extend(line.map(|line| (LINE.into(), line.to_string())));
            call.details.extend(rejected_imports.get(index).and_then(|id| rejected_import_detail(id)));
            call.details
                .extend(calls_with_notes.contains(&(index as u32)).then(|| (HAS_NOTE.into(), flag(true).into())));
            Ok::<_, InvalidField>(call)
        };
        let mut calls: Vec<ReportedCall> = calls.into_iter().enumerate().map(parse).collect::<Result<_, _>>()?;
        let import = match import_id.as_str() {
            "" => None,
            id => Some(History::new(self.cluster.clone(), timeout).get(tenant, id).await?),
        };
        if let Some(job) = import.as_ref().filter(|job| job.kind == JobKind::Exemptions)
            && calls.len() + unread_rows.len() + dated_requests.len() == 0
        {
            let read_note_checksums =
                History::new(self.cluster.clone(), timeout).store_notes(job, &note_checksums).await?;
            // Without an audit log, there is no report.
            if let Some(progress) = progress
                && let Ok(mut batch) = self.start_records(actor, Some(job.clone()))
            {
                batch.add_progress(&progress)?;
                self.write_records(tenant, batch, deadline).await?;
            }
            return Ok(v1::ReportCallsResponse { read_note_checksums, ..Default::default() });
        }
        if import.as_ref().is_some_and(|job| job.kind != JobKind::Calls || job.undo.is_some()) {
            return Err(dnc_history::Error::ImportNotRunning.into());
        }
        // Earlier releases would read such a record as a call.
        if unread_rows.len() + dated_requests.len() > 0 && !self.cluster.wait_for_level(LEVEL_6).await {
            unread_rows.clear();
            dated_requests.clear();
        }
        let log = self.attempt_log(tenant, import.as_ref(), &replaces, timeout).await?;
        let mut batch = RecordBatch { default_fields, ..self.start_records(actor, import)? };
        progress.iter().try_for_each(|progress| batch.add_progress(progress))?;
        let history = CallHistory::fetch(&self.cluster, tenant, &calls, deadline - timeout / 2).await;
        let markers = self.markers.clone();
        let task = tokio::task::spawn_blocking(move || {
            let is_direct = batch.import.is_none() && history.snapshot.catalog.level >= LEVEL_6;
            let (marker, outcome) = is_direct
                .then(|| markers.needed_for(tenant, &calls, &dispositions, batch.actor.at_ms))
                .flatten()
                .unzip();
            outcome.into_iter().for_each(|outcome| batch.add_change(None, "", outcome));
            let mut response = v1::ReportCallsResponse { unread_rows: unread_rows.len() as u64, ..Default::default() };
            unread_rows.into_iter().try_for_each(|row| batch.add_row(row))?;
            dated_requests.iter().try_for_each(|request| batch.add_dated_request(request))?;
            // Earlier releases do not know these records.
            if history.snapshot.catalog.level >= LEVEL_6 {
                batch.add_dispositions(&calls);
            }
            for attempt in calls.extract_if(.., |call| !call.is_dialed) {
                response.not_dialed += 1;
                batch.add_undialed(attempt);
            }
            history.add_hints(&mut calls);
            let attempts = super::attempts::requests(&history.snapshot.view, tenant, &calls, log, batch.actor.at_ms);
            let fingerprints = batch.add_calls(calls, &history, &mut response);
            Ok::<_, InvalidField>((response, fingerprints, batch, marker, attempts))
        });
        let (mut response, fingerprints, mut batch, marker, attempts) = task.await??;
        if !no_opt_outs {
            let author = batch.import.as_ref().map(|job| &job.details.author).filter(|name| !name.is_empty());
            let source = (batch.import.as_ref().map(|job| job.id), author.unwrap_or(&batch.actor.key).as_str());
            self.enter_requests(tenant, std::mem::take(&mut batch.requests), source, &mut response).await?;
        }
        self.send_attempts(attempts, deadline).await?;
        self.compare_with_known(tenant, &fingerprints, &mut response, deadline - timeout / 2).await;
        self.write_records(tenant, batch, deadline).await?;
        marker.into_iter().for_each(|marker| self.markers.remember(tenant, marker));
        self.remember_calls(tenant, &fingerprints);
        Ok(response)
    }

    pub(crate) fn start_records(&self, actor: Actor, import: Option<Job>) -> Result<RecordBatch, dnc_audit::Error> {
        self.cluster.snapshot().catalog.audit.log.as_ref().ok_or(dnc_audit::Error::Closed)?;
        let layout = import.as_ref().and_then(|job| serde_json::from_str::<Layout>(&job.details.layout).ok());
        let ignores_columns = layout.as_ref().is_some_and(|layout| layout.has(Field::Ignore));
        let names = layout.map(|layout| Vec::from_iter(layout.columns.into_iter().map(|column| column.name)).join(","));
        let columns = names.map(|names| format!("{:08x}", xxh3_64(names.as_bytes()) as u32)).unwrap_or_default();
        Ok(RecordBatch {
            actor,
            import,
            columns,
            ignores_columns,
            default_fields: String::new(),
            parts: BTreeMap::new(),
            requests: BTreeSet::new(),
        })
    }

    pub(crate) async fn write_records(
        &self,
        tenant: TenantId,
        batch: RecordBatch,
        deadline: Instant,
    ) -> Result<(), dnc_audit::Error> {
        let (recorder, mut receipts) = (self.audit.recorder(), Vec::new());
        for (kind, parts) in batch.parts {
            receipts.extend(parts.into_iter().map(|part| recorder.record(Some(tenant), kind, part.finish())));
        }
        for receipt in receipts {
            if !recorder.wait_replicated(receipt, deadline).await {
                return Err(dnc_audit::Error::NotReplicated);
            }
        }
        Ok(())
    }
}

impl RecordBatch {
    fn encode(&self, outcome: RecordOutcome) -> String {
        let outcome = self.import.iter().fold(outcome, |outcome, job| {
            outcome
                .with(IMPORT_ID, job.id)
                .with(FILE, &job.details.file_name)
                .with(FILE_CHECKSUM, job.details.sha256.get(..FILE_CHECKSUM_LENGTH).unwrap_or_default())
                .with(FROM_REJECTS, flag(job.details.layout.contains(dnc_files::REASON_COLUMN)))
                .with(COLUMNS_IGNORED, flag(self.ignores_columns))
                .with(COLUMNS, &self.columns)
        });
        outcome.with(DEFAULT_FIELDS, &self.default_fields).with(REPORTED_AT, format_rfc3339(self.actor.at_ms)).encode()
    }

    fn push(&mut self, kind: RecordKind, record: &Record<'_>) {
        let parts = self.parts.entry(kind).or_default();
        if parts.last().is_none_or(|part| part.len() >= MAX_PART_CALLS || part.text_bytes() >= MAX_PART_BYTES) {
            parts.push(RecordsBuilder::default());
        }
        parts.last_mut().expect("one was just added").push(record);
    }

    /// Every report reads all changes, so they suit whatever matters beyond the day of a call.
    pub fn add_change(&mut self, number: Option<PhoneNumber>, id: &str, outcome: RecordOutcome) {
        let (context, outcome) = (&convert::actor_context(&self.actor).encode(), &self.encode(outcome));
        let (at_ms, number) = (self.actor.at_ms, number.map_or(0, PhoneNumber::to_u64));
        self.push(RecordKind::Changes, &Record { at_ms, micros: 0, number, id, context, outcome, slot: None });
    }

    fn add_progress(&mut self, progress: &v1::CallLogProgress) -> Result<(), InvalidField> {
        InvalidField::check_len("progress", &progress.first_note_at, MAX_ID_BYTES)?;
        InvalidField::check_len("progress", &progress.note_checksums, MAX_NOTE_CHECKSUMS_BYTES)?;
        let mut outcome = RecordOutcome::new(if progress.finished { LOG_FINISHED } else { LOG_STARTED });
        if progress.unread_notes > 0 {
            let first_ms = progress.first_note_at.parse().map_or(0, convert::millis).min(self.actor.at_ms);
            outcome = outcome
                .with(UNREAD_NOTES, progress.unread_notes)
                .with(FIRST_NOTE_AT, format_rfc3339(first_ms))
                .with(NOTES_MARKED, flag(progress.marks_notes))
                .with(NOTE_CHECKSUMS, &progress.note_checksums);
        }
        if let Some(job) = &self.import {
            let source =
                if job.kind == JobKind::Exemptions { job.details.source.to_lowercase() } else { String::new() };
            self.add_change(None, "", outcome.with(CONSENT_SOURCE, source));
        }
        Ok(())
    }

    /// Most calls share an outcome, which is encoded only once.
    fn add_calls(
        &mut self,
        calls: Vec<ReportedCall>,
        history: &CallHistory,
        response: &mut v1::ReportCallsResponse,
    ) -> Vec<Fingerprint> {
        let (verdicts, mut outcomes, mut fingerprints) = (history.evaluate(&calls), BTreeMap::new(), Vec::new());
        for (mut call, verdict) in calls.into_iter().zip(&verdicts) {
            response.recorded += 1;
            response.listed += u64::from(verdict.is_listed(&call));
            if let Some(cause) = verdict.undetermined_cause() {
                *response.undetermined.entry(cause.as_str().into()).or_default() += 1;
            }
            if !history.company_name().is_empty() {
                call.details.entry("seller".into()).or_insert_with(|| history.company_name().into());
            }
            let is_missing = REQUIRED_FIELDS.map(|field| !call.details.contains_key(field));
            let outcome = outcomes.entry((verdict.identity(), is_missing)).or_insert_with(|| {
                let missing = REQUIRED_FIELDS
                    .iter()
                    .zip(is_missing)
                    .filter_map(|(field, is_missing)| is_missing.then_some(field));
                self.encode(verdict.outcome().with(convert::MISSING_FIELDS, convert::missing_fields(missing)))
            });
            let (at_ms, number, id) = (call.at_ms, call.number.to_u64(), &call.id);
            let context =
                RecordContext { brand: call.brand, campaign: call.campaign, call: call.details, ..self.call_context() };
            fingerprints.push(Fingerprint::new(number, id, at_ms, &context));
            self.push(
                RecordKind::Calls,
                &Record { at_ms, micros: 0, number, id, context: &context.encode(), outcome, slot: None },
            );
        }
        fingerprints
    }

    /// The import's own records say where it came from, so its calls omit that.
    fn call_context(&self) -> RecordContext {
        RecordContext { key: self.actor.key.clone(), router: self.actor.router.clone(), ..RecordContext::default() }
    }

    fn add_undialed(&mut self, mut attempt: ReportedCall) {
        attempt.details.retain(|name, _| [LINE, REJECTED_IMPORT, HAS_NOTE, "disposition"].contains(&name.as_str()));
        let context = &RecordContext { call: attempt.details, ..self.call_context() }.encode();
        let outcome = &self.encode(RecordOutcome::new(&RowKind::NotDialed.event()));
        let (at_ms, number) = (attempt.at_ms, attempt.number.to_u64());
        self.push(
            RecordKind::Calls,
            &Record { at_ms, micros: 0, number, id: &attempt.id, context, outcome, slot: None },
        );
    }

    /// Records the dispositions that matter to later calls.
    fn add_dispositions(&mut self, calls: &[ReportedCall]) {
        let mut known = BTreeMap::new();
        for call in calls {
            let Some(disposition) = call.disposition() else { continue };
            let (is_wrong_number, is_request) = *known.entry(disposition).or_insert_with(|| {
                (dnc_files::is_wrong_number(disposition), dnc_files::is_stop_disposition(disposition))
            });
            // An exemption from before this call may be entered later.
            if is_wrong_number {
                let outcome = RecordOutcome::new(WRONG_NUMBER).with("called_at", format_rfc3339(call.end_ms()));
                self.add_change(Some(call.number), &call.id, outcome);
            }
            if is_request {
                self.requests.insert(requests::after_call(call.number, call.end_ms(), &call.id));
                let outcome = stop_request(call.lacks_seconds.then_some(call.at_ms), call.end_ms())
                    .with("brand", &call.brand)
                    .with("campaign", &call.campaign);
                self.add_change(Some(call.number), &call.id, outcome);
            }
        }
    }

    fn add_dated_request(&mut self, request: &v1::DatedRequest) -> Result<(), InvalidField> {
        InvalidField::check_len("dated_requests", &request.phone_number, MAX_ID_BYTES)?;
        let invalid = |_| InvalidField::new("dated_requests", "requested_at must be a time with a UTC offset");
        let requested_ms = convert::millis(request.requested_at.parse().map_err(invalid)?);
        if let Ok(number) = PhoneNumber::parse(&request.phone_number) {
            let request = requests::after_call(number, requested_ms, "");
            self.requests
                .insert(StopRequest { requested_ms: Some(requested_ms).filter(|ms| *ms >= DAY_MS), ..request });
            self.add_change(Some(number), "", stop_request(None, requested_ms.min(self.actor.at_ms)));
        }
        Ok(())
    }

    /// A skipped row with a time is stored among the calls of its day. Any other can matter to several days or numbers,
    /// so it is stored among the changes, which every report reads.
    fn add_row(&mut self, row: v1::UnreadCallRow) -> Result<(), InvalidField> {
        let (invalid, now_ms) = (|detail| InvalidField::new("unread_rows", detail), self.actor.at_ms);
        let kind = RowKind::parse(&row.kind)
            .filter(|kind| *kind != RowKind::NotDialed)
            .ok_or_else(|| invalid("kind must be rejected, filtered or inbound"))?;
        [&row.call_id, &row.reason, &row.phone_number]
            .into_iter()
            .try_for_each(|text| InvalidField::check_len("unread_rows", text, MAX_ID_BYTES))?;
        InvalidField::check_len("unread_rows", &row.rejected_import, MAX_IMPORT_ID_BYTES)?;
        let parse = |text: &str| {
            text.parse()
                .map(convert::millis)
                .map_err(|_| invalid("earliest and latest must be times with a UTC offset"))
        };
        // The days of a row without a time must not depend on when it is imported, because they identify it.
        let limit_ms =
            if row.earliest == row.latest { now_ms + MAX_CLOCK_SKEW_MS } else { (now_ms / DAY_MS + 3) * DAY_MS };
        let latest = parse(&row.latest)?.min(limit_ms);
        let earliest = parse(&row.earliest)?.clamp(latest.saturating_sub(MAX_AGE_MS), latest);
        if let Some(number) = PhoneNumber::parse(&row.phone_number).ok().filter(|_| row.do_not_call) {
            // A rejected row's request must not precede its own call, which may be fixed later.
            let requested_ms = if kind == RowKind::Rejected { latest.min(now_ms).max(earliest) } else { earliest };
            self.requests.insert(requests::after_call(
                number,
                latest_start_ms(latest, /* lacks_seconds */ false),
                &row.call_id,
            ));
            self.add_change(
                Some(number),
                &row.call_id,
                stop_request((earliest < requested_ms).then_some(earliest), requested_ms),
            );
        }
        let is_among_calls = kind != RowKind::Rejected && earliest == latest && latest + MAX_AGE_MS >= now_ms;
        let times = [("earliest", earliest), ("latest", latest)].into_iter().filter(|_| !is_among_calls);
        let call = times
            .map(|(name, ms)| (name.into(), format_rfc3339(ms)))
            .chain([(LINE.into(), row.line.to_string())])
            .chain(rejected_import_detail(&row.rejected_import))
            .chain((!is_among_calls).then(|| ("checksum".into(), row.checksum.to_string())))
            .collect();
        let context = &RecordContext { call, ..self.call_context() }.encode();
        let outcome = &self.encode(RecordOutcome::new(&kind.event()).with("reason", row.reason));
        let number = PhoneNumber::parse(&row.phone_number).map_or(0, PhoneNumber::to_u64);
        let (partition, at_ms) =
            if is_among_calls { (RecordKind::Calls, latest) } else { (RecordKind::Changes, now_ms) };
        self.push(partition, &Record { at_ms, micros: 0, number, id: &row.call_id, context, outcome, slot: None });
        Ok(())
    }
}

fn rejected_import_detail(id: &str) -> Option<(String, String)> {
    Some((REJECTED_IMPORT.into(), id.parse::<RequestId>().ok()?.to_string()))
}

/// With `earliest_ms`, the request was made at an unknown time between the two.
fn stop_request(earliest_ms: Option<u64>, requested_ms: u64) -> RecordOutcome {
    RecordOutcome::new(STOP_DISPOSITION)
        .with("requested_at", format_rfc3339(requested_ms))
        .with("earliest", earliest_ms.map(format_rfc3339).unwrap_or_default())
}
