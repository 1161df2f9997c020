//! All violations of a period, as pages or as a file.

use std::collections::BinaryHeap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use dnc_audit::archive::Scope;
use dnc_audit::archive::name::RecordId;
use dnc_audit::search::CATCH_UP;
use dnc_audit::{Error, Export, LONG, words};
use dnc_cluster::shares::Account;
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_files::spreadsheet::{csv_line, harmless};
use dnc_proof::entry::Kind;
use dnc_proto::v1;
use futures::StreamExt;
use jiff::civil::Date;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::evaluation::{Evaluation, RUN_LENGTH};
use super::findings::{Finding, Selection};
use super::sort::{Sorted, Sorter};
use super::tally::Tally;
use crate::Compliance;

/// Violations in a page by default, and at most.
pub const PAGE: u32 = 1_000;
const MAX_PAGE: u32 = 10_000;
/// A page evaluates whole days until they have this many calls.
const CALLS_PER_PAGE: u64 = if cfg!(test) { 10 } else { 1_000_000 };
/// Bytes in a piece of a file.
const PIECE: usize = 1 << 20;
const HEADER: [&str; 10] = [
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
];

/// The position of a call among all.
type Cursor = (u64, RecordId);

impl Evaluation {
    /// The totals, and the first violations or undetermined calls from a position on.
    pub async fn first(self, count: usize, from: Cursor, selection: Selection) -> Result<(Tally, Vec<Finding>), Error> {
        let keep = move |first: &mut BinaryHeap<Finding>, finding: Finding| {
            if finding.is_in(selection) && (finding.at_ms, finding.record) >= from {
                if first.len() < count {
                    first.push(finding);
                } else if let Some(mut last) = first.peek_mut().filter(|last| finding < **last) {
                    *last = finding;
                }
            }
            Ok(())
        };
        let (tally, first) = self.finish(BinaryHeap::new(), keep).await?;
        Ok((tally, first.into_sorted_vec()))
    }
}

impl Compliance {
    /// A page of the violations of some days.
    pub async fn violations(
        &self,
        tenant: TenantId,
        days: RangeInclusive<Date>,
        asked: v1::ListViolationsRequest,
    ) -> Result<v1::ListViolationsResponse, Error> {
        let limit = match asked.limit {
            0 => PAGE,
            limit @ 1..=MAX_PAGE => limit,
            _ => return Err(Invalid::new("limit", format!("must be 1 to {MAX_PAGE}")).into()),
        } as usize;
        let selection = Selection::of(asked.undetermined, asked.policy_warnings)?;
        let from = if asked.cursor.is_empty() {
            (words::midnight(*days.start()), RecordId::default())
        } else {
            cursor(&asked.cursor, &days)?
        };
        let work = async {
            let folder = words::folder(&self.cluster.known().catalog, Some(tenant))?;
            let (log, behind) = self.audit.read(&folder, "violations", Instant::now() + CATCH_UP).await?;
            let rest = Scope::days(&folder, words::day(from.0)..=*days.end(), Some(Kind::Calls));
            let (counts, mut calls) = (self.audit.archiver()?.inventory(&log).await?.records(&rest), 0);
            let later = counts.into_iter().find(|(_, count)| {
                calls += count;
                calls - count >= CALLS_PER_PAGE
            });
            let last = later.and_then(|(day, _)| day.yesterday().ok()).unwrap_or(*days.end());
            let evaluation = self.evaluation((&log, behind), &folder, words::day(from.0)..=last).await?;
            let omissions = evaluation.omissions.notes();
            let (_, mut found) = evaluation.first(limit + 1, from, selection).await?;
            let next = found.drain(limit.min(found.len())..).next().map(|next| (next.at_ms, next.record));
            let next = next.or(later.map(|(day, _)| (words::midnight(day), RecordId::default())));
            Ok(v1::ListViolationsResponse {
                violations: found.into_iter().map(|it| it.shown(selection)).collect(),
                cursor: next.map(|(at_ms, record)| format!("{at_ms}_{record}")).unwrap_or_default(),
                omissions: dnc_diagnostic::messages(&omissions),
                diagnostics: omissions,
            })
        };
        self.audit.bounded(self.audit.slot(Account::Tenant(tenant))?, LONG, work).await
    }

    /// All violations of some days as CSV, oldest first.
    pub async fn export_violations(
        &self,
        tenant: TenantId,
        days: RangeInclusive<Date>,
        selection: Selection,
    ) -> Result<Export, Error> {
        let slot = Arc::new(self.audit.slot(Account::Tenant(tenant))?);
        let work = async {
            let folder = words::folder(&self.cluster.known().catalog, Some(tenant))?;
            let (log, behind) = self.audit.read(&folder, "violations", Instant::now() + CATCH_UP).await?;
            let evaluation = self.evaluation((&log, behind), &folder, days).await?;
            let (omissions, sorter) =
                (evaluation.omissions.notes(), Sorter::new(Arc::clone(&self.spool_dir), RUN_LENGTH));
            let keep = move |all: &mut Sorter<Finding>, it: Finding| {
                if it.is_in(selection) { all.push(it) } else { Ok(()) }
            };
            Ok::<_, Error>((omissions, evaluation.finish(sorter, keep).await?.1))
        };
        let (omissions, sorter) = self.audit.bounded(Arc::clone(&slot), LONG, work).await?;
        let ((pieces, mut taken), audit) = (mpsc::channel(2), self.audit.clone());
        tokio::spawn(async move {
            if let Err(why) = audit.bounded(slot, LONG, write(sorter, selection, &pieces)).await {
                let _ = pieces.send(Err(why)).await;
            }
        });
        Ok(Export { omissions, pieces: futures::stream::poll_fn(move |context| taken.poll_recv(context)).boxed() })
    }
}

fn cursor(text: &str, days: &RangeInclusive<Date>) -> Result<Cursor, Invalid> {
    let read = text.split_once('_').and_then(|(at_ms, record)| Some((at_ms.parse().ok()?, record.parse().ok()?)));
    let read = read.filter(|(at_ms, _)| days.contains(&words::day(*at_ms)));
    read.ok_or_else(|| Invalid::new("cursor", "must be the cursor returned with the previous page"))
}

async fn write(
    sorter: Sorter<Finding>,
    selection: Selection,
    pieces: &mpsc::Sender<Result<Vec<u8>, Error>>,
) -> Result<(), Error> {
    let (mut sorted, mut piece) =
        (tokio::task::spawn_blocking(|| sorter.finish()).await??, csv_line(HEADER.into_iter()));
    while !piece.is_empty() {
        pieces.send(Ok(piece)).await.map_err(|_| Error::Stopping)?;
        (piece, sorted) =
            tokio::task::spawn_blocking(move || rows(&mut sorted, selection).map(|piece| (piece, sorted))).await??;
    }
    Ok(())
}

/// The next piece of the file; empty at its end.
fn rows(sorted: &mut Sorted<Finding>, selection: Selection) -> io::Result<Vec<u8>> {
    let mut piece = csv::Writer::from_writer(Vec::new());
    while piece.get_ref().len() < PIECE
        && let Some(it) = sorted.next()?.map(|it| it.shown(selection))
    {
        let (reasons, call_id) = (it.reasons.join(" "), harmless(&it.call_id).into_owned());
        piece.write_record([
            it.called_at,
            it.phone_number,
            it.kind,
            it.verdict,
            reasons,
            call_id,
            it.call_record,
            it.check_record,
            it.amended_at,
            it.amendment_record,
        ])?;
    }
    piece.into_inner().map_err(csv::IntoInnerError::into_error)
}
