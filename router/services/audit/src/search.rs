//! Finds records. A search by number reads only the blocks that the index names; any other reads all blocks of its days.

use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::actor;
use dnc_cluster::shares::Account;
use dnc_core::failure::Invalid;
use dnc_pipeline::AuditSink;
use dnc_proof::block::Block;
use dnc_proof::entry::{CLUSTER, Kind};
use dnc_proof::facts::{Context, Evidence, Fact, Outcome};
use dnc_proof::records::{Record, Records};
use dnc_proto::v1;
use futures::future::BoxFuture;
use jiff::civil::Date;
use tokio::time::Instant;

use crate::archive::name::{BlockName, RecordId};
use crate::archive::{Log, Scope, Walk};
use crate::filter::Filter;
use crate::{Audit, Error, LONG, Reader, words};

/// Records in a page unless more are asked for, and at most.
const PAGE: u32 = 100;
const MAX_PAGE: u32 = 1_000;
/// Time for what waits to get into the archive, before that is read; and for a page after that.
pub const CATCH_UP: Duration = Duration::from_secs(4);
const LOOK: Duration = Duration::from_secs(3);

/// What the records of a block say, read once for all of them.
pub struct Facts {
    pub contexts: Vec<Context>,
    pub outcomes: Vec<Outcome>,
}

/// The records of a block that a filter lets through, from one on.
pub fn matching<'a>(
    name: &'a BlockName,
    block: &'a Block,
    filter: &'a Filter,
    first: usize,
) -> impl Iterator<Item = (RecordId, v1::AuditRecord)> + 'a {
    let (records, kind) = (block.records(), name.shelf.kind);
    let facts = Facts::of(records);
    let is_call = move |id: &str| filter.call_id.as_ref().is_none_or(|wanted| kind != Kind::Changes && wanted == id);
    let heads = records.heads().filter(move |head| filter.times.contains(&head.at_ms) && is_call(head.id));
    heads.flat_map(|head| head.rows.clone().map(move |row| (head.clone(), row))).filter_map(move |(head, row)| {
        let (number, outcome) = records.row(row);
        let outcome = &facts.outcomes[outcome];
        let is_wanted = row >= first
            && filter.number.is_none_or(|wanted| wanted == number)
            && filter.verdict.is_none_or(|wanted| wanted == outcome.verdict)
            && !block.is_erased(row);
        is_wanted.then(|| {
            let record = Record { at_ms: head.at_ms, micros: head.micros, number, id: head.id, ..Record::default() };
            let shown =
                shown((name.index, row as u64), kind, &record, facts.contexts[head.context].clone(), outcome.clone());
            (RecordId(name.index, row), shown)
        })
    })
}

/// A record as answers show it.
pub fn shown(place: (u64, u64), kind: Kind, record: &Record<'_>, by: Context, outcome: Outcome) -> v1::AuditRecord {
    let evidence = |evidence| {
        let Evidence { registry, listed, version, list_date, file, file_sha256, suppression_id, rule_id, lifted } =
            evidence;
        let rule = String::new();
        v1::Evidence { registry, listed, version, list_date, file, file_sha256, suppression_id, rule_id, rule, lifted }
    };
    let (outcome, call_id) = match kind {
        Kind::Changes => (outcome.with("entry_id", record.id), ""),
        Kind::Checks => (outcome, record.id),
        Kind::Calls => (by.call.iter().fold(outcome, |outcome, (name, value)| outcome.with(name, value)), record.id),
    };
    v1::AuditRecord {
        id: RecordId(place.0, place.1 as usize).to_string(),
        at: format!("{:.3}", words::moment(record.at_ms)),
        event: outcome.event,
        phone_number: if record.number == 0 { String::new() } else { format!("+{}", record.number) },
        verdict: outcome.verdict,
        unknown_cause: outcome.cause,
        reasons: outcome.reasons,
        evidence: outcome.evidence.into_iter().map(evidence).collect(),
        call_id: call_id.into(),
        checked_by: by.checked_by,
        brand: by.brand,
        campaign: by.campaign,
        key: by.key,
        router: by.router,
        api: by.api,
        latency_us: record.micros,
        revision: by.revision,
        details: outcome.details,
    }
}

fn cursor(text: &str) -> Result<(Date, RecordId), Invalid> {
    let read = text.split_once('_').and_then(|(day, id)| Some((day.parse().ok()?, id.parse().ok()?)));
    read.ok_or_else(|| Invalid::new("cursor", "must be the cursor returned with the previous page"))
}

// === impl Facts ===

impl Facts {
    /// Those of erased records are empty.
    pub fn of(records: &Records) -> Facts {
        fn all<T: Fact>(texts: &[String]) -> Vec<T> {
            texts.iter().map(|text| T::decode(text).unwrap_or_default()).collect()
        }
        Facts { contexts: all(records.contexts()), outcomes: all(records.outcomes()) }
    }
}

// === impl Audit ===

impl Audit {
    /// A page of records.
    pub async fn search(
        &self,
        reader: Reader,
        asked: v1::SearchAuditRequest,
    ) -> Result<v1::SearchAuditResponse, Error> {
        let given = asked.filter.unwrap_or_default();
        let (filter, folder) = (Filter::read(&given)?, self.folder(reader, given.cluster)?);
        let limit = match asked.limit {
            0 => PAGE,
            limit @ 1..=MAX_PAGE => limit,
            _ => return Err(Invalid::new("limit", format!("must be 1 to {MAX_PAGE}")).into()),
        };
        let (mut scope, mut from) = (filter.scope(&folder), RecordId::default());
        let (log, behind) = if asked.cursor.is_empty() {
            self.read(&folder, "search", Instant::now() + CATCH_UP).await?
        } else {
            let day;
            (day, from) = cursor(&asked.cursor)?;
            (scope.days, scope.from_index) = (day..=*scope.days.end(), from.0);
            (self.archiver()?.log().await?, false)
        };
        let (mut walk, deadline) = (self.walk(&log, scope).await?, Instant::now() + LOOK);
        let mut page = v1::SearchAuditResponse { behind, ..v1::SearchAuditResponse::default() };
        while let Some((name, block)) = walk.next().await? {
            let ends = |page, next: RecordId| v1::SearchAuditResponse {
                cursor: format!("{}_{next}", name.shelf.day),
                omissions: dnc_diagnostic::messages(&walk.omissions().notes()),
                diagnostics: walk.omissions().notes(),
                ..page
            };
            let first = if name.index == from.0 { from.1 } else { 0 };
            for (id, record) in block.iter().flat_map(|block| matching(&name, block, &filter, first)) {
                if page.records.len() == limit as usize {
                    return Ok(ends(page, id));
                }
                page.records.push(record);
            }
            if Instant::now() >= deadline {
                return Ok(ends(page, RecordId(name.index + 1, 0)));
            }
        }
        Ok(v1::SearchAuditResponse {
            omissions: dnc_diagnostic::messages(&walk.omissions().notes()),
            diagnostics: walk.omissions().notes(),
            ..page
        })
    }

    /// The log for somebody who reads a folder of it, with all that this router has recorded by now; and whether it lacks something.
    /// That they read it is recorded too, without what they look for: that would name a person once more.
    pub fn read<'a>(
        &'a self,
        folder: &'a str,
        how: &'a str,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(Arc<Log>, bool), Error>> {
        Box::pin(async move {
            let archiver = self.archiver()?;
            let soon = deadline.min(Instant::now() + CATCH_UP / 4);
            let is_sent = self.recorder.is_replicated(self.recorder.so_far(), soon).await;
            let (log, behind) = archiver.catch_up(deadline).await?;
            self.note_read(folder, how);
            Ok((log, behind || !is_sent))
        })
    }

    /// Records that somebody has read a folder.
    pub(crate) fn note_read(&self, folder: &str, how: &str) {
        let tenant = self.cluster.known().catalog.tenant_named(folder).map(|tenant| tenant.id);
        debug_assert!(tenant.is_some() || folder == CLUSTER);
        self.note(tenant, &actor::current(), None, &Outcome::of("audit_read").with("how", how));
    }

    /// Brings the index by number up to date.
    pub async fn index(&self) -> Result<v1::AuditIndex, Error> {
        let work = async {
            let archiver = self.archiver()?;
            archiver.index_all(&archiver.catch_up(Instant::now() + CATCH_UP).await?.0).await
        };
        self.bounded(self.slot(Account::Cluster)?, LONG, work).await
    }

    /// The blocks of a scope.
    pub fn walk<'a>(&'a self, log: &'a Arc<Log>, scope: Scope) -> BoxFuture<'a, Result<Walk, Error>> {
        Box::pin(async move { Walk::new(self.archiver()?, log, scope).await })
    }
}
