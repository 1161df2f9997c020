//! Withdraws the import of a call log, or dismisses its unread rows, notes or a request. Each is a new audit record, and changes no other.

use std::time::Duration;

use dnc_cluster::actor;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::job::{Job, JobKind};
use dnc_diagnostic::reason;
use dnc_history::{History, check_reason};
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use dnc_read::response::invalid_number;
use tokio::time::Instant;

use super::details::{
    ALWAYS, CONSENT_SOURCE, EXEMPTIONS_UNDONE, IMPORT_ID, IMPORT_WITHDRAWN, NOTES_READ, PROCESS, REQUEST_DISMISSED,
    ROWS_DISMISSED, flag,
};
use super::direct::DIRECT_ID;
use crate::{ComplianceService, Error};

fn count(job: &Job, names: &[&str]) -> u64 {
    job.details.counts.iter().filter(|(name, _)| names.contains(&name.as_str())).map(|(_, count)| count).sum()
}

impl ComplianceService {
    /// Withdraws a call log, or undoes any other import.
    pub(crate) async fn undo_import(
        &self,
        tenant: TenantId,
        history: &History,
        request: v1::UndoImportRequest,
        timeout: Duration,
    ) -> Result<v1::UndoResult, Error> {
        check_reason(&request.reason, &request.undone_by, request.dry_run)?;
        let job = history.get(tenant, &request.import_id).await?;
        // The shards log only the exemptions that are still active, but past calls may have relied on any of them.
        if job.kind == JobKind::Exemptions
            && !request.dry_run
            && let Ok(mut batch) = self.start_records(actor::current(), Some(job.clone()))
        {
            batch.add_change(
                None,
                "",
                RecordOutcome::new(EXEMPTIONS_UNDONE)
                    .with("reason", &request.reason)
                    .with("removed_by", &request.undone_by),
            );
            self.write_records(tenant, batch, Instant::now() + timeout).await?;
        }
        if job.kind != JobKind::Calls {
            return Ok(history.undo_import(tenant, request).await?);
        }
        let (opt_outs, kept) = history.undo_stop_requests(&job, &request).await?;
        let v1::UndoImportRequest { reason, undone_by, dry_run, .. } = request;
        let first_call = job.details.source.split_once(" at ").map_or("", |(_, time)| time);
        let requests = count(&job, &[super::import::REQUESTS_COUNT]);
        // Reference: The calls of this import no longer count unless another import has them, but they stay in the
        // audit log.
        let note = reason!("call_log_withdrawn", first_call, sha256 = job.details.sha256, sample = job.details.receipt).info("withdrawn calls no longer count, unless another import has them too; they stay in the audit log and the evidence");
        let (calls_withdrawn, rows_dismissed) = (count(&job, &["applied"]), count(&job, &["rejected", "skipped"]));
        let earlier = job.undo.as_ref().filter(|undo| undo.is_complete).map(|_| {
            // Reference: The call log import was already withdrawn or replaced.
            reason!("call_log_already_withdrawn", id = job.id.to_string()).info(format!(
                "import {} was already withdrawn or replaced; the history has its replacement, if any",
                job.id
            ))
        });
        let warning = (requests > 0 && kept.is_none()).then(|| {
            // Reference: The withdrawn call log has requests not to be called, which still count; enter them as
            // opt-outs, or dismiss them.
            reason!("call_requests_kept", count = requests).warning(format!(
                "this log has requests not to be called, which still count: {requests}; enter them as opt-outs, or dismiss them"
            ))
        });
        let original = job.details.replace.then(|| {
            // Reference: The import that this one replaced stays withdrawn; import that file again if its calls were
            // real.
            reason!("replaced_log_stays_withdrawn").warning(
                "the import that this one replaced stays withdrawn; if its calls were real, import that file again",
            )
        });
        if !dry_run && earlier.is_none() {
            let mut batch = self.start_records(actor::current(), Some(job.clone()))?;
            batch.add_change(
                None,
                "",
                RecordOutcome::new(IMPORT_WITHDRAWN).with("reason", &reason).with("removed_by", &undone_by),
            );
            // Mark the job first, so that it accepts no more calls.
            let job = history.mark_undone(job, reason.clone(), undone_by.clone(), /* is_complete */ false).await?;
            self.write_records(tenant, batch, Instant::now() + timeout).await?;
            history.mark_undone(job, reason, undone_by, /* is_complete */ true).await?;
        }
        Ok(v1::UndoResult {
            dry_run,
            calls_withdrawn,
            rows_dismissed,
            diagnostics: [note].into_iter().chain(earlier).chain(kept).chain(warning).chain(original).collect(),
            ..dnc_history::undo_result(opt_outs, dry_run)
        })
    }

    pub(crate) async fn dismiss_rows(
        &self,
        tenant: TenantId,
        request: v1::DismissCallRowsRequest,
        timeout: Duration,
    ) -> Result<v1::UndoResult, Error> {
        check_reason(&request.reason, &request.dismissed_by, /* dry_run */ false)?;
        InvalidField::check_len("request", &request.request, MAX_ID_BYTES)?;
        InvalidField::check_len("called_at", &request.called_at, MAX_ID_BYTES)?;
        let misread = (!request.request.is_empty()).then(|| request_dismissal(&request)).transpose()?;
        let job = match request.import_id.parse() {
            Ok(DIRECT_ID) => None,
            _ => Some(History::new(self.cluster.clone(), timeout).get(tenant, &request.import_id).await?),
        };
        // More direct calls keep arriving, so their requests cannot all be dismissed.
        if job.is_none() && request.request == "all" {
            return Err(InvalidField::new(
                "request",
                "must be one phone number, with its time, unless the ID is that of a call log",
            )
            .into());
        }
        let consents = job.as_ref().filter(|job| job.kind == JobKind::Exemptions && request.notes && misread.is_none());
        if consents.is_none() && job.as_ref().is_some_and(|job| job.kind != JobKind::Calls) {
            return Err(Error::NotCallLog);
        }
        // A file that replaces its source has all of that source's notes.
        let source = consents.filter(|job| request.always || job.details.replace);
        let source = source.map(|job| job.details.source.to_lowercase()).unwrap_or_default();
        if request.always {
            let job =
                consents.ok_or_else(|| InvalidField::new("always", "applies only to the notes of a consent file"))?;
            self.require_no_reader(job).await?;
        }
        let (id, actor) = (job.as_ref().map_or(DIRECT_ID, |job| job.id), actor::current());
        if job.is_none() && request.notes {
            self.markers.confirm(tenant, actor.at_ms);
        }
        let dismisses_rows = !request.notes && misread.is_none();
        let rows_dismissed =
            job.as_ref().filter(|_| dismisses_rows).map_or(0, |job| count(job, &["rejected", "skipped"]));
        let read_consents = consents.cloned();
        let mut batch = self.start_records(actor, job)?;
        let changes = [
            dismisses_rows.then_some((None, RecordOutcome::new(ROWS_DISMISSED))),
            request.notes.then_some((
                None,
                RecordOutcome::new(NOTES_READ)
                    .with(PROCESS, self.markers.process)
                    .with(CONSENT_SOURCE, source)
                    .with(ALWAYS, flag(request.always)),
            )),
            misread,
        ];
        for (number, outcome) in changes.into_iter().flatten() {
            batch.add_change(
                number,
                "",
                outcome.with(IMPORT_ID, id).with("reason", &request.reason).with("removed_by", &request.dismissed_by),
            );
        }
        self.write_records(tenant, batch, Instant::now() + timeout).await?;
        if let Some(job) = read_consents {
            History::new(self.cluster.clone(), timeout).mark_notes_read(&job).await?;
        }
        Ok(v1::UndoResult { rows_dismissed, ..Default::default() })
    }
}

fn request_dismissal(
    request: &v1::DismissCallRowsRequest,
) -> Result<(Option<PhoneNumber>, RecordOutcome), InvalidField> {
    let outcome = RecordOutcome::new(REQUEST_DISMISSED);
    if request.request == "all" {
        return Ok((None, outcome));
    }
    let number = PhoneNumber::parse(&request.request)
        .map_err(|error| InvalidField::new("request", invalid_number(error).message))?;
    let time: jiff::Timestamp = request.called_at.parse().map_err(|_| {
        InvalidField::new(
            "called_at",
            "must be the request's time as the report shows it, such as 2026-12-21T19:30:05Z",
        )
    })?;
    Ok((Some(number), outcome.with("requested_at", time)))
}
