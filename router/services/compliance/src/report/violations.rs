//! All violations of a period, as pages or as a file.

use std::collections::BinaryHeap;
use std::io;
use std::sync::Arc;

use dnc_audit::archive::ScanScope;
use dnc_audit::archive::name::RecordId;
use dnc_audit::search::CATCH_UP_TIMEOUT;
use dnc_audit::{Error, Export, JOB_TIMEOUT, convert};
use dnc_cluster::shares::Account;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_files::spreadsheet::{csv_line, harmless};
use dnc_proof::entry::RecordKind;
use dnc_proto::v1;
use futures::StreamExt;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::evaluation::RUN_LENGTH;
use super::sort::{Sortable, SortedValues, Sorter};
use crate::ComplianceService;
use crate::calendar::Calendar;
use crate::violations::dictionary::Dictionary;
use crate::violations::{AssessedCall, Selection};

/// The default and the maximum number of violations in a page.
pub const DEFAULT_PAGE_SIZE: u32 = 1_000;
const MAX_PAGE_SIZE: u32 = 10_000;
/// A page evaluates whole days until they have this many calls.
const CALLS_PER_PAGE: u64 = if cfg!(test) { 10 } else { 1_000_000 };
/// The approximate size of each chunk of an export.
const CHUNK_BYTES: usize = if cfg!(test) { 1 } else { 1 << 20 };
const HEADER: [&str; 17] = [
    "called_at",
    "phone_number",
    "kind",
    "verdict",
    "reasons",
    "call_id",
    "call_record",
    "check_record",
    "amended_at",
    "amendment_record",
    "agent",
    "campaign",
    "local_time",
    "rule",
    "finding_id",
    "proposal",
    "review",
];

/// A call's position in the sort order: its time and record ID.
type Cursor = (u64, RecordId);

/// Keeps the first of many calls, by a rank and then by time.
pub struct FirstCalls<R> {
    calls: BinaryHeap<(R, AssessedCall)>,
    limit: usize,
}

impl<R: Ord> FirstCalls<R> {
    pub fn new(limit: usize) -> Self {
        Self { calls: BinaryHeap::new(), limit }
    }

    pub fn push(&mut self, rank: R, call: &AssessedCall) {
        if self.calls.len() < self.limit {
            self.calls.push((rank, call.clone()));
        } else if let Some(mut last) = self.calls.peek_mut().filter(|last| (&rank, call) < (&last.0, &last.1)) {
            *last = (rank, call.clone());
        }
    }

    pub fn finish(self) -> Vec<AssessedCall> {
        self.calls.into_sorted_vec().into_iter().map(|(_, call)| call).collect()
    }
}

impl Sortable for AssessedCall {
    fn prefix(&self) -> u64 {
        self.at_ms
    }
}

impl ComplianceService {
    /// Returns one page of a period's violations.
    pub async fn violations(
        &self,
        tenant: TenantId,
        calendar: Calendar,
        request: v1::ListViolationsRequest,
    ) -> Result<v1::ListViolationsResponse, Error> {
        let limit = match request.limit {
            0 => DEFAULT_PAGE_SIZE,
            limit @ 1..=MAX_PAGE_SIZE => limit,
            _ => return Err(InvalidField::new("limit", format!("must be 1 to {MAX_PAGE_SIZE}")).into()),
        } as usize;
        let selection = Selection::from_flags(request.undetermined, request.policy_warnings)?;
        let from = if request.cursor.is_empty() {
            (*calendar.times().start(), RecordId::default())
        } else {
            parse_cursor(&request.cursor, &calendar)?
        };
        let work = async {
            let dir = convert::archive_dir(&self.cluster.snapshot().catalog, Some(tenant))?;
            let (log, behind) = self.audit.prepare_read(&dir, "violations", Instant::now() + CATCH_UP_TIMEOUT).await?;
            let days = calendar.day_of(from.0).unwrap_or(*calendar.days().start())..=*calendar.days().end();
            let rest = ScanScope::new(&dir, days.clone(), Some(RecordKind::Calls));
            let (counts, mut calls) = (self.audit.archiver()?.inventory(&log).await?.records_per_day(&rest), 0);
            let next_page_day = counts.into_iter().find(|(_, count)| {
                calls += count;
                calls - count >= CALLS_PER_PAGE
            });
            let last = next_page_day.and_then(|(day, _)| day.yesterday().ok()).unwrap_or(*days.end());
            let evaluation = self
                .read_period(
                    (&log, behind),
                    (tenant, &dir),
                    &calendar.with_days(*days.start()..=last),
                    request.default_start,
                )
                .await?;
            let keep = move |earliest: &mut FirstCalls<()>, assessed: &AssessedCall| {
                if assessed.is_in(selection) && (assessed.at_ms, assessed.record) >= from {
                    earliest.push((), assessed);
                }
                Ok(())
            };
            let (totals, earliest) = evaluation.finish(FirstCalls::new(limit + 1), keep).await?;
            let (omissions, mut assessed_calls) =
                (totals.omissions(totals.period.omissions.notes()), earliest.finish());
            let next =
                assessed_calls.drain(limit.min(assessed_calls.len())..).next().map(|next| (next.at_ms, next.record));
            let next = next.or(next_page_day.map(|_| (totals.period.times.end() + 1, RecordId::default())));
            Ok(v1::ListViolationsResponse {
                violations: assessed_calls
                    .into_iter()
                    .map(|assessed| assessed.into_proto(selection, &totals.dictionary))
                    .collect(),
                undetermined: totals.report.undetermined,
                cursor: next.map(|(at_ms, record)| format!("{at_ms}_{record}")).unwrap_or_default(),
                omissions: dnc_diagnostic::messages(&omissions),
                diagnostics: omissions,
            })
        };
        self.audit.run_job(self.audit.acquire_slot(Account::Tenant(tenant))?, JOB_TIMEOUT, work).await
    }

    /// Streams all of a period's selected calls as CSV, oldest first.
    pub async fn export_violations(
        &self,
        tenant: TenantId,
        calendar: Calendar,
        has_default_start: bool,
        selection: Selection,
    ) -> Result<Export, Error> {
        let slot = Arc::new(self.audit.acquire_slot(Account::Tenant(tenant))?);
        let work = async {
            let dir = convert::archive_dir(&self.cluster.snapshot().catalog, Some(tenant))?;
            let (log, behind) = self.audit.prepare_read(&dir, "violations", Instant::now() + CATCH_UP_TIMEOUT).await?;
            let evaluation = self.read_period((&log, behind), (tenant, &dir), &calendar, has_default_start).await?;
            let keep = move |sorter: &mut Sorter<AssessedCall>, assessed: &AssessedCall| {
                if assessed.is_in(selection) { sorter.push(assessed.clone()) } else { Ok(()) }
            };
            evaluation.finish(Sorter::new(Arc::clone(&self.spool_dir), RUN_LENGTH), keep).await
        };
        let (totals, sorter) = self.audit.run_job(Arc::clone(&slot), JOB_TIMEOUT, work).await?;
        let (omissions, dictionary) = (totals.omissions(totals.period.omissions.notes()), totals.dictionary);
        let ((sender, mut receiver), audit) = (mpsc::channel(2), self.audit.clone());
        tokio::spawn(async move {
            if let Err(error) =
                audit.run_job(slot, JOB_TIMEOUT, write_csv(sorter, dictionary, selection, &sender)).await
            {
                let _ = sender.send(Err(error)).await;
            }
        });
        Ok(Export { omissions, chunks: futures::stream::poll_fn(move |context| receiver.poll_recv(context)).boxed() })
    }
}

fn parse_cursor(text: &str, calendar: &Calendar) -> Result<Cursor, InvalidField> {
    let parsed = text.split_once('_').and_then(|(at_ms, record)| Some((at_ms.parse().ok()?, record.parse().ok()?)));
    let parsed = parsed.filter(|(at_ms, _)| calendar.times().contains(at_ms));
    parsed.ok_or_else(|| InvalidField::new("cursor", "must be the cursor returned with the previous page"))
}

async fn write_csv(
    sorter: Sorter<AssessedCall>,
    mut dictionary: Dictionary,
    selection: Selection,
    sender: &mpsc::Sender<Result<Vec<u8>, Error>>,
) -> Result<(), Error> {
    let (mut sorted, mut chunk) =
        (tokio::task::spawn_blocking(|| sorter.finish()).await??, csv_line(HEADER.into_iter()));
    while !chunk.is_empty() {
        sender.send(Ok(chunk)).await.map_err(|_| Error::Stopping)?;
        (chunk, sorted, dictionary) = tokio::task::spawn_blocking(move || {
            next_chunk(&mut sorted, &dictionary, selection).map(|chunk| (chunk, sorted, dictionary))
        })
        .await??;
    }
    Ok(())
}

/// Encodes the next chunk of CSV rows. Returns an empty chunk at the end.
fn next_chunk(
    sorted: &mut SortedValues<AssessedCall>,
    dictionary: &Dictionary,
    selection: Selection,
) -> io::Result<Vec<u8>> {
    let mut chunk = csv::Writer::from_writer(Vec::new());
    while chunk.get_ref().len() < CHUNK_BYTES
        && let Some(assessed) = sorted.next()?.map(|assessed| assessed.into_proto(selection, dictionary))
    {
        let (reasons, call_id) = (assessed.reasons.join(" "), harmless(&assessed.call_id).into_owned());
        chunk.write_record([
            assessed.called_at,
            assessed.phone_number,
            assessed.kind,
            assessed.verdict,
            reasons,
            call_id,
            assessed.call_record,
            assessed.check_record,
            assessed.amended_at,
            assessed.amendment_record,
            harmless(&assessed.agent).into_owned(),
            harmless(&assessed.campaign).into_owned(),
            assessed.local_time,
            harmless(&assessed.rule).into_owned(),
            assessed.finding_id,
            assessed.proposal,
            assessed.review.map(|it| if it.reopened { "reopened".into() } else { it.result }).unwrap_or_default(),
        ])?;
    }
    chunk.into_inner().map_err(csv::IntoInnerError::into_error)
}
