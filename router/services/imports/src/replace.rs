//! Replaces the exemptions from one source (such as a CRM) with a new file: finds the source's active exemptions that
//! the file no longer contains, and withdraws them.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::ControlFlow;

use dnc_core::base::digits::thousands;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Basis;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_proto::v1::{BulkRevokeExemptionsRequest, Exemption, NamedExemption, SearchExemptionsRequest, WriteOutcome};
use jiff::civil::Date;

use super::exemptions::ExemptionRow;
use super::upload::{Batch, Destination, UploadTally};
use crate::error::{Error, Result};

pub(super) const PAGE_SIZE: u32 = 1_000;
pub(super) const REVOKE_BATCH_SIZE: usize = 5_000;
/// The maximum number of sources listed in a warning.
pub(super) const MAX_LISTED_SOURCES: usize = 5;

/// A number, a basis (`ground` in the API) and a brand: a source has one exemption for each.
type GrantKey = (PhoneNumber, Basis, Box<str>);
/// The file's date for each exemption.
type FileDates = HashMap<GrantKey, Date>;

/// Calls `on_page` for each page of a search, until it returns `Break` or the pages run out.
pub async fn for_each_page(
    store: &dyn Destination,
    mut request: SearchExemptionsRequest,
    mut on_page: impl FnMut(Vec<Exemption>) -> Result<ControlFlow<()>>,
) -> Result<()> {
    loop {
        let page = store.search_exemptions(request.clone()).await?;
        if on_page(page.exemptions)?.is_break() || page.cursor.is_empty() {
            return Ok(());
        }
        request.cursor = page.cursor;
    }
}

/// The exemptions to withdraw when a new file replaces a source's previous one.
#[derive(Default)]
pub struct Withdrawals {
    /// The number of active exemptions from the source.
    active: u64,
    in_file: u64,
    /// The active exemptions that the file contains with the same or a later date.
    retained: HashSet<GrantKey>,
    to_withdraw: Vec<NamedExemption>,
    /// The IDs in `to_withdraw` that the file has with an earlier date or on an unreadable line. A later file may
    /// restore them.
    corrected: HashSet<String>,
}

/// Finds the active exemptions of `source` that are missing from the file or have an earlier date in it.
pub async fn find_withdrawals(
    store: &dyn Destination,
    source: &str,
    rows: &[ExemptionRow],
    unreadable: &BTreeSet<PhoneNumber>,
) -> Result<Withdrawals> {
    let dates: FileDates = rows.iter().map(|row| ((row.number, row.basis, row.brand().into()), row.since)).collect();
    let mut withdrawals = Withdrawals { in_file: dates.len() as u64, ..Withdrawals::default() };
    let request = SearchExemptionsRequest { source: source.into(), limit: PAGE_SIZE, ..Default::default() };
    let on_page = |exemptions: Vec<Exemption>| {
        exemptions.into_iter().try_for_each(|exemption| {
            if exemption.phone_number.parse().is_ok_and(|number| unreadable.contains(&number)) {
                withdrawals.corrected.insert(exemption.exemption_id.clone());
            }
            withdrawals.classify(exemption, &dates)
        })?;
        Ok(ControlFlow::Continue(()))
    };
    for_each_page(store, request, on_page)
        .await
        .map_err(|error| error.context("failed to read the source's existing exemptions"))?;
    Ok(withdrawals)
}

/// For a source without active exemptions: returns a warning that lists some other sources, if there are any, because
/// the name may be misspelled.
async fn unknown_source_warning(store: &dyn Destination, source: &str) -> Result<Option<String>> {
    let mut others = BTreeSet::new();
    let request = SearchExemptionsRequest { limit: PAGE_SIZE, ..Default::default() };
    let on_page = |exemptions: Vec<Exemption>| {
        others.extend(
            exemptions
                .into_iter()
                .map(|exemption| exemption.source)
                .filter(|other| !other.is_empty() && other != source),
        );
        Ok(if others.is_empty() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    };
    for_each_page(store, request, on_page)
        .await
        .map_err(|error| error.context("failed to list the exemption sources"))?;
    let others: Vec<_> = others.iter().take(MAX_LISTED_SOURCES).map(|other| format!("{other:?}")).collect();
    let warning =
        || format!("the source {source:?} has no active exemptions, but other sources do ({})", others.join(", "));
    Ok((!others.is_empty()).then(warning))
}

// === impl Withdrawals ===

impl Withdrawals {
    fn classify(&mut self, exemption: Exemption, dates: &FileDates) -> Result<()> {
        let key = (
            exemption.phone_number.parse().map_err(Error::malformed_exemption)?,
            exemption.ground.parse().map_err(Error::malformed_exemption)?,
            exemption.brand.as_str().into(),
        );
        let since: Date = exemption.since.parse().map_err(Error::malformed_exemption)?;
        self.active += 1;
        // A grant can only move a stored date forward, so an earlier date in the file requires a withdrawal first.
        if dates.get(&key).is_some_and(|file_date| since <= *file_date) {
            self.retained.insert(key);
        } else {
            let Exemption { phone_number, exemption_id, .. } = exemption;
            self.corrected.extend(dates.contains_key(&key).then(|| exemption_id.clone()));
            self.to_withdraw.push(NamedExemption { phone_number, exemption_id });
        }
        Ok(())
    }

    pub(super) fn items(&self) -> &[NamedExemption] {
        &self.to_withdraw
    }

    /// Returns how many exemptions would be withdrawn.
    pub fn count(&self) -> u64 {
        self.to_withdraw.len() as u64
    }

    /// Builds the error for a rejected file, with a warning about the exemptions that remain active as a result.
    pub fn rejection(&self, error: &Diagnostic) -> Diagnostic {
        match self.count() {
            0 => error.reason().message(format!("nothing was sent: {error}")),
            // Reference: The file was rejected, so the exemptions that it withdraws are still in force; fix it, or
            // apply only the withdrawals.
            count => reason!("withdrawals_not_applied", count, causes = error.codes()).message(format!(
                "nothing was sent: {error}\nWARNING: {} exemptions that this file withdraws are STILL IN FORCE, so those \
                 numbers can still be CLEAR. If the file is complete, apply only the withdrawals",
                thousands(count)
            )),
        }
    }

    /// Returns how many active exemptions the file keeps.
    pub fn retained_count(&self) -> u64 {
        self.retained.len() as u64
    }

    /// Returns a warning if the file withdraws at least 10% of the source's exemptions or doubles them, or if the
    /// source name may be misspelled.
    pub async fn safety_warning(&self, store: &dyn Destination, source: &str) -> Result<Option<String>> {
        if self.active == 0 { unknown_source_warning(store, source).await } else { Ok(self.size_warning()) }
    }

    fn size_warning(&self) -> Option<String> {
        let (withdrawn, active, in_file) = (self.count(), self.active, self.in_file);
        if withdrawn > 0 && withdrawn * 10 >= active {
            return Some(format!(
                "{} of this source's {} exemptions are missing from the file or have an earlier date in it",
                thousands(withdrawn),
                thousands(active)
            ));
        }
        (active > 0 && in_file >= active * 2).then(|| {
            format!("the file has {} exemptions, but the source has only {}", thousands(in_file), thousands(active))
        })
    }

    /// Withdraws the exemptions and counts them. `left_out` distinguishes a withdrawal from a manual
    /// revocation.
    pub async fn apply(
        self,
        store: &dyn Destination,
        source: &str,
        revoked_by: &str,
        tally: &mut UploadTally,
    ) -> Result<()> {
        let (corrected, withdrawn): (Vec<_>, Vec<_>) =
            self.to_withdraw.iter().cloned().partition(|exemption| self.corrected.contains(&exemption.exemption_id));
        let batches: Vec<_> = withdrawn
            .chunks(REVOKE_BATCH_SIZE)
            .map(|batch| (batch, false))
            .chain(corrected.chunks(REVOKE_BATCH_SIZE).map(|batch| (batch, true)))
            .collect();
        for (batch, corrected) in batches {
            let request = BulkRevokeExemptionsRequest {
                items: batch.to_vec(),
                reason: format!("no longer in the file from {source}"),
                revoked_by: revoked_by.into(),
                left_out: true,
                corrected,
                request_id: String::new(),
                import_id: tally.import_id.clone(),
            };
            let response = store.write(Batch::Revoke(request)).await;
            let results = response
                .map_err(|error| error.context("failed to withdraw the exemptions that are missing from the file"))?
                .results;
            let withdrawn = results.iter().filter(|result| result.outcome() == WriteOutcome::Acknowledged).count();
            tally.removed += withdrawn as u64;
            let unconfirmed = batch.len().saturating_sub(withdrawn);
            if unconfirmed > 0 {
                return Err(Error::NotRevoked(format!("{unconfirmed} withdrawn exemptions")));
            }
        }
        Ok(())
    }
}

/// Converts a warning from [`Withdrawals::safety_warning`] to the error that rejects the file.
pub fn safety_error(warning: String) -> Diagnostic {
    // Reference: The file would change the source's exemptions far more than usual, or the source may be misspelled;
    // force the import if this is intended.
    reason!("replacement_suspicious").message(format!("{warning}; force the import if this is intended"))
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    fn active_exemption(i: u64, since: &str) -> Exemption {
        let (phone_number, ground) = (number(i).to_string(), "purchase".into());
        Exemption { phone_number, ground, since: since.into(), ..Default::default() }
    }

    fn number(i: u64) -> PhoneNumber {
        format!("201555{:04}", 100 + i).parse().unwrap()
    }

    #[test]
    fn warns_if_file_drops_10_percent_or_doubles() {
        for (numbers, withdrawn, warns) in [(0..20, 0, false), (0..19, 1, false), (0..18, 2, true), (0..40, 0, true)] {
            let dates: FileDates =
                numbers.map(|i| ((number(i), Basis::Purchase, "".into()), date(2026, 5, 1))).collect();
            let mut withdrawals = Withdrawals { in_file: dates.len() as u64, ..Withdrawals::default() };
            for i in 0..20 {
                withdrawals.classify(active_exemption(i, "2026-05-01"), &dates).unwrap();
            }
            assert_eq!((withdrawals.count(), withdrawals.size_warning().is_some()), (withdrawn, warns));
        }
    }

    #[test]
    fn exemption_dated_after_its_row_is_withdrawn() {
        let dates = FileDates::from([((number(1), Basis::Purchase, "".into()), date(2026, 5, 1))]);
        for (since, withdrawn) in [("2026-04-30", 0), ("2026-05-01", 0), ("2026-05-02", 1)] {
            let mut withdrawals = Withdrawals::default();
            withdrawals.classify(active_exemption(1, since), &dates).unwrap();
            assert_eq!((withdrawals.count(), withdrawals.retained_count()), (withdrawn, 1 - withdrawn), "{since}");
        }
    }
}
