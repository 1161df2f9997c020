//! Reports or revokes the other exemptions of people who are no longer in a source's file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::is_same_source;
use dnc_diagnostic::reason;
use dnc_proto::v1::{self, NamedExemption, WriteOutcome};

use super::exemptions::ExemptionFile;
use super::replace::{MAX_LISTED_SOURCES, PAGE_SIZE, REVOKE_BATCH_SIZE, for_each_page};
use super::upload::{Batch, Destination, UploadTally};
use crate::error::{Error, Result};

/// Up to this many numbers are searched one by one. For more, all of the tenant's exemptions are read once.
const MAX_SINGLE_SEARCHES: usize = 200;

/// The numbers that lose an exemption, and are not in the file at all.
pub(super) struct AbsentNumbers {
    count: usize,
    /// Their active exemptions, each with its source unless that is the file's.
    exemptions: Vec<(NamedExemption, Option<String>)>,
}

/// Returns the active exemptions of `numbers`, without their free text.
pub(super) async fn active_exemptions(
    store: &dyn Destination,
    numbers: &BTreeSet<PhoneNumber>,
) -> Result<Vec<v1::Exemption>> {
    let searches = match numbers.len() {
        ..=MAX_SINGLE_SEARCHES => numbers.iter().map(PhoneNumber::to_string).collect(),
        _ => vec![String::new()],
    };
    let mut found = Vec::new();
    for number in searches {
        let on_page = |page: Vec<v1::Exemption>| {
            for v1::Exemption { phone_number, exemption_id, source, ground, since, brand, .. } in page {
                if phone_number.parse().is_ok_and(|number| numbers.contains(&number)) {
                    found.push(v1::Exemption {
                        phone_number,
                        exemption_id,
                        source,
                        ground,
                        since,
                        brand,
                        ..Default::default()
                    });
                }
            }
            Ok(ControlFlow::Continue(()))
        };
        for_each_page(store, v1::SearchExemptionsRequest { number, limit: PAGE_SIZE, ..Default::default() }, on_page)
            .await?;
    }
    Ok(found)
}

impl AbsentNumbers {
    pub async fn find(
        store: &dyn Destination,
        withdrawn: &[NamedExemption],
        file: &ExemptionFile,
        source: &str,
    ) -> Result<Self> {
        let mut numbers: BTreeSet<PhoneNumber> =
            withdrawn.iter().filter_map(|item| item.phone_number.parse().ok()).collect();
        let refusing = file.refusals.iter().filter_map(|refusal| refusal.phone_number.parse().ok());
        for present in file.rows.iter().map(|row| row.number).chain(file.unreadable.iter().copied()).chain(refusing) {
            numbers.remove(&present);
        }
        let found = active_exemptions(store, &numbers)
            .await
            .map_err(|error| error.context("failed to read the other exemptions of the absent numbers"))?;
        let exemptions = Vec::from_iter(found.into_iter().map(
            |v1::Exemption { phone_number, exemption_id, source: own, .. }| {
                (NamedExemption { phone_number, exemption_id }, Some(own).filter(|own| !is_same_source(own, source)))
            },
        ));
        Ok(Self { count: numbers.len(), exemptions })
    }

    /// Revokes their exemptions if the job asks for that, and otherwise warns about those that stay.
    pub async fn settle(
        self,
        store: &dyn Destination,
        job: &v1::UploadExemptionsHeader,
        tally: &mut UploadTally,
    ) -> Result<()> {
        // The file's own exemptions end last, because a retry finds the numbers through them.
        let (own, others): (Vec<_>, Vec<_>) = self.exemptions.iter().partition(|(_, source)| source.is_none());
        let batches = Vec::from_iter(
            others
                .chunks(REVOKE_BATCH_SIZE)
                .chain(own.chunks(REVOKE_BATCH_SIZE))
                .filter(|_| job.revoke_absent && !job.dry_run),
        );
        for batch in batches {
            let request = v1::BulkRevokeExemptionsRequest {
                items: batch.iter().map(|(item, _)| item.clone()).collect(),
                reason: format!("no longer in the file from {}", job.source),
                revoked_by: job.granted_by.clone(),
                ..Default::default()
            };
            let results = store.write(Batch::Revoke(request)).await?.results;
            let revoked = results.iter().filter(|result| result.outcome() == WriteOutcome::Acknowledged).count();
            if revoked != batch.len() {
                return Err(Error::NotRevoked("exemptions of absent numbers".into()));
            }
        }
        let mut by_source = BTreeMap::<&str, BTreeSet<&str>>::new();
        for (item, source) in self.exemptions.iter().filter_map(|(item, source)| Some((item, source.as_deref()?))) {
            by_source
                .entry(if source.is_empty() { "granted individually" } else { source })
                .or_default()
                .insert(&item.phone_number);
        }
        let (absent, count) = (self.count, BTreeSet::from_iter(by_source.values().flatten()).len());
        let sources =
            by_source.iter().take(MAX_LISTED_SOURCES).map(|(source, numbers)| format!("{source}: {}", numbers.len()));
        let sources = Vec::from_iter(sources).join(", ");
        tally.notes.extend(match job.revoke_absent {
            true => (absent > 0).then(|| {
                // Reference: Numbers that are no longer in the file lose all of their exemptions, which no undo
                // restores.
                reason!("absent_numbers_revoked", count = absent).warning(format!(
                    "absent numbers that lose all exemptions, which no undo restores: {absent}, of which {count} have one from another source"
                ))
            }),
            false => (count > 0).then(|| {
                // Reference: Some numbers are no longer in the file, but keep an exemption from another source.
                reason!("absent_numbers_stay_exempt", count).warning(format!(
                    "numbers that are no longer in the file, but keep another exemption: {count} of {absent} ({sources})"
                ))
            }),
        });
        Ok(())
    }
}
