//! The evidence for one number: its calls with their findings, the records behind them, and the proofs of those.

mod page;
mod policy;
mod sentences;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::RangeInclusive;

use dnc_audit::archive::name::RecordId;
use dnc_audit::archive::{Omissions, Scope};
use dnc_audit::filter::{self, Filter};
use dnc_audit::search::{CATCH_UP, matching};
use dnc_audit::{LONG, words};
use dnc_cluster::shares::Account;
use dnc_core::failure::Invalid;
use dnc_core::ids::{ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::past::{NumberPast, PastQuery};
use dnc_core::release::TENANT_ISOLATION;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proof::entry::Kind;
use dnc_proof::proof::Proof;
use dnc_proto::v1;
use dnc_read::answer::invalid_number;
use jiff::Span;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use tokio::time::Instant;

use self::sentences::Writer;
use crate::calls::verdict::past_of;
use crate::report::events::{self, EventReader};
use crate::report::findings::{Conclusion, Finding, Matcher, WINDOW_DAYS, WINDOW_MS};
use crate::report::recording::RecordingTimeline;
use crate::{Compliance, Error};

/// The most records that are read, and the most that are shown and proven.
const MAX_READ: usize = 100_000;
const MAX_SHOWN: usize = 1_000;
/// The changes that bear on whether a number may be called.
const RELEVANT: [&str; 5] = [words::SUPPRESSED, words::RELEASED, words::GRANTED, words::ENDED, "words_erased"];

/// Everything that the page shows.
struct Dossier {
    number: PhoneNumber,
    company: String,
    zone: TimeZone,
    times: RangeInclusive<u64>,
    /// The calls of the range, oldest first.
    findings: Vec<Finding>,
    /// Those calls, their checks, the range's other checks, and all opt-outs and exemptions.
    records: BTreeMap<RecordId, v1::AuditRecord>,
    /// What the cluster has now, which includes entries from before the log.
    stored: NumberPast,
    omissions: Vec<Diagnostic>,
    checkpoint: String,
}

impl Compliance {
    /// The evidence for one of a tenant's numbers.
    pub async fn evidence(&self, tenant: TenantId, asked: v1::EvidenceRequest) -> Result<v1::NumberEvidence, Error> {
        let number = PhoneNumber::parse(&asked.phone_number)
            .map_err(|why| Invalid::new("phone_number", invalid_number(why).message))?;
        let zone =
            if asked.time_zone.is_empty() { TimeZone::UTC } else { filter::time_zone("time_zone", &asked.time_zone)? };
        let times = filter::times(&asked.from, &asked.until, &zone)?;
        let work = async {
            let known = self.cluster.known();
            let folder = words::folder(&known.catalog, Some(tenant))?;
            let (log, behind) = self.audit.read(&folder, "evidence", Instant::now() + CATCH_UP).await?;
            let all =
                Filter { number: Some(number.to_u64()), times: 0..=u64::MAX, call_id: None, verdict: None, kind: None };
            let (first, last) =
                (words::day(*times.start()), words::day(*times.end()).saturating_add(Span::new().days(1)));
            let (reader, mut omissions) =
                (EventReader::new(&known.catalog), Omissions { behind, ..Omissions::default() });
            let (mut events, mut records) = (Vec::new(), BTreeMap::new());
            for (kind, days) in [
                (Kind::Calls, first..=last),
                (Kind::Checks, first.saturating_sub(Span::new().days(WINDOW_DAYS))..=last),
                (Kind::Changes, Date::MIN..=Date::MAX),
            ] {
                let mut walk = self
                    .audit
                    .walk(&log, Scope { number: all.number, ..Scope::days(&folder, days, Some(kind)) })
                    .await?;
                while let Some((name, block)) = walk.next().await? {
                    let Some(block) = block else { continue };
                    let wanted = |other, _| other == number.to_u64();
                    let keep = |event| {
                        events.push(event);
                        Ok::<_, Infallible>(())
                    };
                    let Ok(()) = reader.read((&name, &block), &events::outcomes(&block), wanted, keep);
                    records.extend(
                        matching(&name, &block, &all, 0)
                            .filter(|(_, it)| kind != Kind::Changes || RELEVANT.contains(&it.event.as_str())),
                    );
                    if records.len() > MAX_READ {
                        return Err(Error::TooMany(MAX_READ));
                    }
                }
                let gaps = if kind == Kind::Changes { Vec::new() } else { walk.omissions().gaps.clone() };
                omissions.merge(&Omissions { gaps, ..walk.omissions().clone() });
            }
            let mut recording = RecordingTimeline::default();
            // A policy has no number, so the index cannot find it.
            let mut walk = self.audit.walk(&log, Scope::days(&folder, Date::MIN..=last, Some(Kind::Changes))).await?;
            while let Some((_, block)) = walk.next().await? {
                block.iter().for_each(|block| recording.take(block, &events::outcomes(block)));
            }
            omissions.recording_off = recording.was_off(times.start().saturating_sub(WINDOW_MS)..=*times.end());
            let mut matcher = Matcher::new(
                omissions.expired.iter().filter(|(_, kind)| *kind == Kind::Checks).map(|(day, _)| *day).collect(),
            );
            events.sort_unstable();
            events.into_iter().for_each(|event| _ = matcher.take(event));
            matcher.finish();
            let findings: Vec<Finding> = matcher.findings().filter(|finding| times.contains(&finding.at_ms)).collect();
            let mut notes = omissions.notes_with_gaps();
            notes.extend(select(&mut records, &findings, &times)?);
            let stored = self.stored(tenant, number).await.unwrap_or_else(|| {
                notes.push(
                    reason!("earlier_entries_unavailable")
                        .message("opt-outs and exemptions from before the audit log could not be read"),
                );
                NumberPast::default()
            });
            let (checkpoint, missing_witnesses) = self.audit.archiver()?.cosigned(&log).await;
            let mut proofs = Vec::new();
            for id in records.keys() {
                proofs.push(self.audit.proof(&log, checkpoint.clone(), &folder, *id).await?);
            }
            let company =
                known.view.tenant(tenant).map(|it| it.options.company_name.clone()).filter(|name| !name.is_empty());
            let (company, checkpoint) = (company.unwrap_or_else(|| format!("tenant {folder}")), checkpoint.to_string());
            let dossier =
                Dossier { number, company, zone, times, findings, records, stored, omissions: notes, checkpoint };
            let proof = Proof::encode_all(proofs);
            let (violations, undetermined) = dossier.counts();
            Ok(v1::NumberEvidence {
                html: page::html(&dossier, &proof),
                proof,
                calls: dossier.findings.len() as u64,
                violations,
                undetermined,
                proof_has_other_numbers: dossier.has_other_numbers(),
                omissions: dnc_diagnostic::messages(&dossier.omissions),
                diagnostics: dossier.omissions,
                missing_witnesses,
            })
        };
        self.audit.bounded(self.audit.slot(Account::Tenant(tenant))?, LONG, work).await
    }

    async fn stored(&self, tenant: TenantId, number: PhoneNumber) -> Option<NumberPast> {
        let known = Some(self.cluster.known()).filter(|known| known.catalog.level >= TENANT_ISOLATION)?;
        let shard = ShardId(number.block().shard(known.catalog.shard_map.shards()));
        let query = PastQuery { tenant, numbers: vec![number], versions: Vec::new() };
        past_of(&self.cluster, shard, query, Instant::now() + CATCH_UP).await.1.numbers.pop()
    }
}

/// Keeps the records to show. Returns a note if checks that no call relied on were left out.
fn select(
    records: &mut BTreeMap<RecordId, v1::AuditRecord>,
    findings: &[Finding],
    times: &RangeInclusive<u64>,
) -> Result<Option<Diagnostic>, Error> {
    let needed: BTreeSet<RecordId> = findings.iter().flat_map(|it| [Some(it.record), it.check]).flatten().collect();
    let is_needed =
        |id: &RecordId, record: &v1::AuditRecord| needed.contains(id) || RELEVANT.contains(&record.event.as_str());
    let count = records.iter().filter(|(id, record)| is_needed(id, record)).count();
    let mut room = MAX_SHOWN.checked_sub(count).ok_or(Error::TooMany(MAX_SHOWN))?;
    let mut left_out = 0;
    records.retain(|id, record| {
        if is_needed(id, record) {
            return true;
        }
        let is_other_check = record.event == "check" && times.contains(&time_of(record));
        let fits = is_other_check && room > 0;
        (room, left_out) = (room - usize::from(fits), left_out + usize::from(is_other_check && !fits));
        fits
    });
    Ok((left_out > 0).then(|| {
        reason!("checks_omitted", count = left_out)
            .message(format!("{left_out} later checks that no call relied on are not shown; request a shorter range"))
    }))
}

fn time_of(record: &v1::AuditRecord) -> u64 {
    record.at.parse().map_or(0, words::millis)
}

impl Dossier {
    /// Whether text that was entered with a record has digits that the page withholds. A proof cannot leave them out.
    fn has_other_numbers(&self) -> bool {
        let writer = Writer { zone: &self.zone, number: self.number };
        self.records.values().any(|record| writer.withholds_from(record))
    }

    /// The counts of violations and of undetermined calls.
    fn counts(&self) -> (u64, u64) {
        let count = |is: fn(Conclusion) -> bool| self.findings.iter().filter(|it| is(it.conclusion)).count() as u64;
        (count(|it| matches!(it, Conclusion::Violation(_))), count(|it| matches!(it, Conclusion::Undetermined(_))))
    }
}
