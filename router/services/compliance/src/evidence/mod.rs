//! Collects the evidence for one number: its calls with their results (whether each was a violation), the underlying
//! audit records, and their proofs.

mod calls;
mod notes;
mod page;
mod policy;
mod sentences;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use dnc_audit::archive::name::RecordId;
use dnc_audit::archive::{Log, ScanScope};
use dnc_audit::filter::{self, Filter};
use dnc_audit::search::{CATCH_UP_TIMEOUT, matching_records};
use dnc_audit::{JOB_TIMEOUT, convert};
use dnc_cluster::shares::Account;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, ShardId, TenantId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::Catalog;
use dnc_core::number::PhoneNumber;
use dnc_core::policy::{StateSet, parse_state};
use dnc_core::registry::RegistryKind;
use dnc_core::shard::number_history::{HistoryQuery, NumberHistory};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_history::History;
use dnc_optouts::exempt::Exemptions;
use dnc_proof::entry::RecordKind;
use dnc_proof::proof::Proof;
use dnc_proto::v1;
use dnc_read::response::invalid_number;
use jiff::Span;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use tokio::time::Instant;

use self::sentences::SentenceWriter;
use crate::calls::RowKind;
use crate::calls::details::{
    IMPORT_ID, IMPORT_WITHDRAWN, NOT_DIALED, REQUEST_DISMISSED, ROLLOUT_PASS, ROWS_DISMISSED, STOP_DISPOSITION,
    WRONG_NUMBER,
};
use crate::calls::history::query_history;
use crate::period::{Period, unread_note};
use crate::violations::corrections::UnreadRow;
use crate::violations::event_reader::EventReader;
use crate::violations::events::{self, ReportEvent};
use crate::violations::matcher::Matcher;
use crate::violations::{AssessedCall, CHECK_VALIDITY_DAYS, Conclusion, ReportItem};
use crate::{ComplianceService, Error};

const MAX_RECORDS_READ: usize = 100_000;
/// The limit on the records that are shown and proven.
const MAX_RECORDS_SHOWN: usize = 1_000;
const MAX_REPEATS_SHOWN: usize = MAX_RECORDS_SHOWN / 4;
/// The change events that affect whether a number may be called, and the erasure of its personal details
/// (`words_erased`).
const RELEVANT_EVENTS: [&str; 11] = [
    convert::REASSIGNED_ANSWER,
    WRONG_NUMBER,
    STOP_DISPOSITION,
    REQUEST_DISMISSED,
    convert::CONSENT_REFUSED,
    convert::REFUSAL_UNDONE,
    convert::OPT_OUT_ADDED,
    convert::OPT_OUT_REMOVED,
    convert::EXEMPTION_GRANTED,
    convert::EXEMPTION_ENDED,
    "words_erased",
];

/// Everything that the page shows.
struct Dossier {
    number: PhoneNumber,
    company: String,
    ftc_subscription: String,
    zone: TimeZone,
    period: Period,
    /// The calls of the range, oldest first.
    assessed_calls: Vec<AssessedCall>,
    /// The calls of withdrawn imports.
    withdrawn: Vec<(AssessedCall, RequestId)>,
    /// The rejected and skipped rows that have this number.
    rows: Vec<UnreadRow>,
    requests_not_entered: u64,
    dismissed_requests: u64,
    /// Those calls, their checks, the range's other checks, and all opt-outs and exemptions.
    records: BTreeMap<RecordId, v1::AuditRecord>,
    /// The number's opt-outs and exemptions in the shards, which include those from before the audit log. Reading them
    /// needs feature level 5.
    stored: NumberHistory,
    /// Its exemptions with their details, which the audit log omits so that they can be erased.
    exemptions: Vec<v1::Exemption>,
    /// The names of the lead files, by the IDs of their scrubs.
    scrub_files: BTreeMap<String, String>,
    /// The lists of the states in which the number's owner is not known to be.
    other_state_lists: BTreeSet<String>,
    /// The count of call logs with an unread note that may be about this number.
    logs_with_notes: u64,
    omissions: Vec<Diagnostic>,
    checkpoint: String,
}

impl ComplianceService {
    /// Builds the evidence page and proofs for one of a tenant's numbers.
    pub async fn evidence(&self, tenant: TenantId, request: v1::EvidenceRequest) -> Result<v1::NumberEvidence, Error> {
        let number = PhoneNumber::parse(&request.phone_number)
            .map_err(|error| InvalidField::new("phone_number", invalid_number(error).message))?;
        let zone = if request.time_zone.is_empty() {
            TimeZone::UTC
        } else {
            filter::parse_time_zone("time_zone", &request.time_zone)?
        };
        let times = filter::parse_time_range(&request.from, &request.until, &zone)?;
        let chosen_start = filter::parse_time_range(&request.from, &request.from, &zone)?;
        let chosen_start_ms = (!request.from.is_empty()).then(|| *chosen_start.end());
        let work = async {
            let snapshot = self.cluster.snapshot();
            let dir = convert::archive_dir(&snapshot.catalog, Some(tenant))?;
            let (log, behind) = self.audit.prepare_read(&dir, "evidence", Instant::now() + CATCH_UP_TIMEOUT).await?;
            let mut period = self.start_period((&log, behind), &dir, times, chosen_start_ms).await?;
            period.corrections.kept_number = Some(number.to_u64());
            let mut reader = EventReader::new(&snapshot.catalog, period.times.clone());
            let (mut events, records) = self.read_number(&log, &dir, number, &mut period, &mut reader).await?;
            events.extend(self.unlogged_events(tenant, &period, [number.to_u64()]).await?);
            let (checkpoint, missing_witnesses) = self.audit.archiver()?.cosign(&log).await;
            let options = snapshot.view.tenant(tenant).map(|tenant| &tenant.options);
            let ftc = options.map(|options| options.ftc_subscription.clone()).unwrap_or_default();
            let company = options.map(|options| options.company_name.clone());
            let company = company.filter(|name| !name.is_empty()).unwrap_or_else(|| format!("tenant {dir}"));
            let (period, (assessed_calls, withdrawn, rows, stored, omissions)) =
                (self.finish_period(&log, &dir, period, reader.attempt_window_days).await?, Default::default());
            let mut dossier = Dossier {
                number,
                company,
                ftc_subscription: crate::html::ftc_subscription(&ftc.account_number, ftc.expires_on),
                zone,
                period,
                assessed_calls,
                withdrawn,
                rows,
                requests_not_entered: 0,
                dismissed_requests: 0,
                records,
                stored,
                exemptions: Vec::new(),
                scrub_files: BTreeMap::new(),
                other_state_lists: BTreeSet::new(),
                logs_with_notes: 0,
                omissions,
                checkpoint: checkpoint.to_string(),
            };
            dossier.evaluate(events, &reader);
            dossier.logs_with_notes = self.logs_with_notes((&log, &dir, tenant), &dossier).await?;
            dossier.retain_shown()?;
            dossier.other_state_lists = dossier.lists_of_other_states(&snapshot.catalog);
            dossier.scrub_files = self.scrub_files(tenant, &dossier).await;
            let exemptions = Exemptions::new(self.cluster.clone(), CATCH_UP_TIMEOUT);
            match self
                .stored_history(tenant, number)
                .await
                .zip(exemptions.list(tenant, &request.phone_number).await.ok())
            {
                Some((stored, (_, exemptions))) => (dossier.stored, dossier.exemptions) = (stored, exemptions),
                None => dossier.omissions.push(
                    // Reference: Opt-outs and exemptions from before the audit log could not be read, so the evidence
                    // may lack them.
                    reason!("earlier_entries_unavailable")
                        .warning("opt-outs and exemptions from before the audit log could not be read"),
                ),
            }
            let mut proofs = Vec::new();
            let mut by_block = BTreeMap::<_, Vec<_>>::new();
            dossier.records.keys().for_each(|&RecordId(index, row)| by_block.entry(index).or_default().push(row));
            for (index, rows) in by_block {
                proofs.extend(self.audit.build_proofs(&log, checkpoint.clone(), &dir, index, rows).await?);
            }
            let proof = Proof::encode_all(proofs);
            let (violations, undetermined) = dossier.counts();
            Ok(v1::NumberEvidence {
                html: page::render(&dossier, &proof),
                proof,
                calls: dossier.assessed_calls.len() as u64,
                violations,
                undetermined,
                call_results: calls::call_results(&dossier),
                proof_has_other_numbers: dossier.has_other_numbers(),
                omissions: dnc_diagnostic::messages(&dossier.omissions),
                diagnostics: dossier.omissions,
                missing_witnesses,
                log_started_at: dossier.period.coverage.started_at(),
            })
        };
        self.audit.run_job(self.audit.acquire_slot(Account::Tenant(tenant))?, JOB_TIMEOUT, work).await
    }

    /// Reads the number's records, and the corrections of all call logs.
    async fn read_number(
        &self,
        log: &Arc<Log>,
        dir: &str,
        number: PhoneNumber,
        period: &mut Period,
        reader: &mut EventReader,
    ) -> Result<(Vec<ReportEvent>, BTreeMap<RecordId, v1::AuditRecord>), Error> {
        let by_number =
            |number| Filter { number: Some(number), times: 0..=u64::MAX, call_id: None, verdict: None, kind: None };
        let [first, last] = [*period.times.start(), *period.times.end()].map(dnc_clock::utc_date);
        let (number, last, mut events, mut records) =
            (number.to_u64(), last.saturating_add(Span::new().days(1)), Vec::new(), BTreeMap::new());
        let day_before = first.saturating_sub(Span::new().days(1));
        for (kind, days) in [
            (RecordKind::Changes, Date::MIN..=Date::MAX),
            (RecordKind::Calls, first..=last),
            (RecordKind::Calls, day_before..=day_before),
            (RecordKind::Checks, first.saturating_sub(Span::new().days(CHECK_VALIDITY_DAYS))..=last),
        ] {
            // Earlier calls count toward the attempt limits that the period's calls have.
            let days = days.start().saturating_sub(Span::new().days(reader.attempt_window_days))..=*days.end();
            // Corrections and changes of the audit policy have no phone number, so the index cannot find them.
            let scope = ScanScope {
                number: (kind != RecordKind::Changes).then_some(number),
                ..ScanScope::new(dir, days, Some(kind))
            };
            let mut scan = self.audit.scan(log, scope).await?;
            while let Some((name, block)) = scan.next().await? {
                let Some(block) = block else { continue };
                let (outcomes, mut has_number) = (events::decode_outcomes(&block), false);
                let wanted = |other, _| {
                    has_number |= other == number;
                    other == number
                };
                let keep = |event| {
                    events.push(event);
                    Ok::<_, Infallible>(())
                };
                let Ok(()) = reader.read((&name, &block), &outcomes, wanted, keep);
                if has_number {
                    events.extend(
                        reader
                            .withdrawn_calls((&name, &block), &outcomes, &period.corrections, |other| other == number),
                    );
                    records.extend(
                        matching_records(&name, &block, &by_number(number), 0)
                            .filter(|(_, record)| record.event != "call_stopped"),
                    );
                }
                if outcomes.iter().any(|outcome| is_correction(&outcome.event)) {
                    records.extend(
                        matching_records(&name, &block, &by_number(0), 0)
                            .filter(|(_, record)| is_correction(&record.event)),
                    );
                }
                if kind == RecordKind::Changes {
                    period.add_changes((&name, &block), &outcomes);
                }
                if records.len() > MAX_RECORDS_READ {
                    return Err(Error::TooManyRecords(MAX_RECORDS_READ));
                }
            }
            period.add_omissions(kind, scan.omissions());
        }
        Ok((events, records))
    }

    /// A scrub whose record has expired, or cannot be read, is shown with its ID alone.
    async fn scrub_files(&self, tenant: TenantId, dossier: &Dossier) -> BTreeMap<String, String> {
        let (history, mut files) = (History::new(self.cluster.clone(), CATCH_UP_TIMEOUT), BTreeMap::new());
        for id in BTreeSet::from_iter(dossier.records.values().filter_map(|record| events::scrub_id(&record.call_id))) {
            let Ok(parsed) = id.parse() else { continue };
            let Ok(job) = history.find_scrub(tenant, parsed).await else { break };
            files.extend(job.map(|job| (id.to_owned(), job.details.file_name)));
        }
        files
    }

    async fn stored_history(&self, tenant: TenantId, number: PhoneNumber) -> Option<NumberHistory> {
        let snapshot = Some(self.cluster.snapshot()).filter(|snapshot| snapshot.catalog.level >= LEVEL_5)?;
        let shard = ShardId(number.block().shard(snapshot.catalog.shard_map.shards()));
        let query = HistoryQuery { tenant, numbers: vec![number], versions: Vec::new() };
        query_history(&self.cluster, shard, query, Instant::now() + CATCH_UP_TIMEOUT).await.1.numbers.pop()
    }
}

fn is_correction(event: &str) -> bool {
    [IMPORT_WITHDRAWN, ROWS_DISMISSED, REQUEST_DISMISSED].contains(&event)
}

fn record_time_ms(record: &v1::AuditRecord) -> u64 {
    record.at.parse().map_or(0, convert::millis)
}

impl Dossier {
    fn evaluate(&mut self, mut events: Vec<ReportEvent>, reader: &EventReader) {
        let period = &self.period;
        let mut matcher = Matcher::new(&reader.dictionary, &period.corrections, period.check_gaps());
        events.sort_unstable();
        events.into_iter().for_each(|event| matcher.push(event));
        matcher.finish();
        for assessed in matcher.drain_items().filter(|assessed| period.includes(assessed)) {
            match assessed {
                ReportItem::Call(call) => self.assessed_calls.push(call),
                ReportItem::Withdrawn(call, import) => self.withdrawn.push((call, import)),
                ReportItem::Skipped(row) => self.rows.push(row),
                ReportItem::RequestNotEntered(request) if request.is_dismissed => self.dismissed_requests += 1,
                ReportItem::RequestNotEntered(_) => self.requests_not_entered += 1,
                ReportItem::ClearAfterOptOut { .. } | ReportItem::UnreportedCall { .. } => {}
            }
        }
        self.rows
            .extend(period.corrections.rows().map(|(row, _)| row).filter(|row| row.number == self.number.to_u64()));
        self.rows.sort();
        self.omissions = [period.omissions.notes_with_gaps(), period.coverage_notes()].concat();
        self.omissions.extend(period.unfinished_note().into_iter().chain(period.earlier_requests_note()));
        self.omissions.extend(unread_note(self.rows.iter().filter(|row| row.may_be_call()).count() as u64));
    }

    /// Keeps the records to show, and notes if checks that no call relied on are left out.
    fn retain_shown(&mut self) -> Result<(), Error> {
        let import_of = |record: &v1::AuditRecord| sentences::detail(record, IMPORT_ID).to_owned();
        let requesting = self.records.values().filter(|record| record.event == STOP_DISPOSITION);
        let requesting = BTreeSet::from_iter(requesting.map(import_of));
        // The dismissal of all requests of a log has no number.
        self.records.retain(|_, record| {
            record.event != REQUEST_DISMISSED
                || !record.phone_number.is_empty()
                || requesting.contains(&import_of(record))
        });
        // A dialer may retry a blocked number thousands of times.
        let mut undialed = 0;
        self.rows.retain(|row| {
            undialed += usize::from(row.kind == RowKind::NotDialed);
            row.kind != RowKind::NotDialed || undialed <= MAX_REPEATS_SHOWN
        });
        if let count @ 1.. = undialed.saturating_sub(MAX_REPEATS_SHOWN) {
            // Reference: Later attempts that were not dialed are not shown; request a shorter period.
            self.omissions.push(
                reason!("undialed_attempts_omitted", count).info(format!(
                    "{count} later attempts that were not dialed are not shown; request a shorter range"
                )),
            );
        }
        let calls = self.assessed_calls.iter().chain(self.withdrawn.iter().map(|(call, _)| call));
        let imports =
            self.withdrawn.iter().map(|(_, import)| import).chain(self.rows.iter().flat_map(|row| &row.import));
        let repeats = Vec::from_iter(calls.clone().flat_map(|call| call.other_reports.iter().copied()));
        let mut needed: BTreeSet<RecordId> = calls
            .flat_map(|call| {
                std::iter::once(call.record)
                    .chain(call.results_from)
                    .chain(call.result.check)
                    .chain(call.result.facts_check)
                    .chain(call.result.address_check)
                    .chain(call.result.lead_mark)
                    .chain(call.review.as_ref().map(|latest| latest.review.record))
            })
            .chain(self.rows.iter().map(|row| row.record))
            .chain(imports.filter_map(|import| Some(self.period.corrections.by_import.get(import)?.record)))
            .collect();
        // A growing log that is imported each night reports each call hundreds of times.
        match repeats.len() {
            count if count > MAX_REPEATS_SHOWN => {
                // Reference: Repeated reports of the same calls count toward their results, but are not shown; request a shorter period.
                self.omissions.push(reason!("repeated_reports_omitted", count).info(format!(
                    "{count} repeated reports of these calls were evaluated, but are not shown; request a shorter range"
                )))
            }
            _ => needed.extend(repeats),
        }
        let is_in_period = |record: &v1::AuditRecord, event: &str| {
            record.event == event && self.period.times.contains(&record_time_ms(record))
        };
        let is_needed = |id: &RecordId, record: &v1::AuditRecord| {
            needed.contains(id)
                || RELEVANT_EVENTS.contains(&record.event.as_str())
                || is_in_period(record, ROLLOUT_PASS)
        };
        let count = self.records.iter().filter(|(id, record)| is_needed(id, record)).count();
        let (space, mut checks) =
            (MAX_RECORDS_SHOWN.checked_sub(count).ok_or(Error::TooManyRecords(MAX_RECORDS_SHOWN))?, 0);
        self.records.retain(|id, record| {
            let is_other_check =
                !is_needed(id, record) && ["check", NOT_DIALED].iter().any(|event| is_in_period(record, event));
            checks += usize::from(is_other_check);
            is_needed(id, record) || (is_other_check && checks <= space)
        });
        if let count @ 1.. = checks.saturating_sub(space) {
            // Reference: Later checks that no call relied on are not shown; request a shorter period.
            self.omissions.push(
                reason!("checks_omitted", count).info(format!(
                    "{count} later checks that no call relied on are not shown; request a shorter range"
                )),
            );
        }
        Ok(())
    }

    /// Whether any record's free text contains digits that the page redacts. A proof cannot omit them.
    fn has_other_numbers(&self) -> bool {
        self.records.values().any(|record| self.writer().needs_redaction(record))
    }

    fn writer(&self) -> SentenceWriter<'_> {
        let Self { zone, number, scrub_files, other_state_lists, .. } = self;
        SentenceWriter { zone, number: *number, scrub_files, other_state_lists }
    }

    fn lists_of_other_states(&self, catalog: &Catalog) -> BTreeSet<String> {
        let stated = self.records.values().flat_map(|record| sentences::detail(record, "state").split(", "));
        let own = StateSet::for_area(self.number.area()) | stated.flat_map(parse_state).collect();
        let others = catalog.registries.values().filter(|registry| {
            registry.kind == RegistryKind::State
                && parse_state(&registry.settings.jurisdiction).is_ok_and(|state| own.iter().all(|it| it != state))
        });
        others.map(|registry| registry.name.clone()).collect()
    }

    /// The counts of violations and of undetermined calls.
    fn counts(&self) -> (u64, u64) {
        let count = |predicate: fn(Conclusion) -> bool| {
            self.assessed_calls.iter().filter(|assessed| predicate(assessed.result.conclusion())).count() as u64
        };
        (
            count(|conclusion| matches!(conclusion, Conclusion::Violation(_))),
            count(|conclusion| matches!(conclusion, Conclusion::Undetermined(_))),
        )
    }
}
