//! Records the rows of an exemption file that refuse consent.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::scope_name;
use dnc_core::optouts::exemption::{Basis, is_same_source};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use super::Upload;
use super::exemptions::MAX_BATCH_ROWS;
use crate::absent::active_exemptions;
use crate::error::Result;
use crate::exemptions::ExemptionFile;

impl Upload<'_> {
    pub(super) async fn apply_refusals(
        &mut self,
        file: &ExemptionFile,
        job: &v1::UploadExemptionsHeader,
    ) -> Result<()> {
        let mut refusals = file.refusals.clone();
        let dated = refusals.iter().filter(|refusal| !refusal.date.is_empty());
        let numbers = dated.filter_map(|refusal| refusal.phone_number.parse().ok()).collect();
        match active_exemptions(self.destination, &numbers).await {
            Ok(active) => self.tally.notes.extend(settle_dates(&mut refusals, &active, &job.source)),
            Err(error) => self.tally.notes.push(
                reason!("effect_unknown")
                    .warning(format!("people who said no may keep a later consent: {}", error.full_message())),
            ),
        }
        let requests = refusals.iter().filter(|refusal| refusal.do_not_call).count();
        let mut is_entered = job.dry_run && !job.no_opt_outs;
        for items in refusals.chunks(MAX_BATCH_ROWS) {
            let request = v1::RecordRefusalsRequest {
                items: items.into(),
                source: job.source.clone(),
                recorded_by: job.granted_by.clone(),
                import_id: self.tally.import_id.clone(),
                dry_run: job.dry_run,
                add_opt_outs: !job.no_opt_outs,
            };
            match self.destination.record_refusals(request).await {
                // A dry run also works without a cluster.
                Err(error) if job.dry_run => {
                    self.tally.notes.push(
                        reason!("effect_unknown").warning(format!(
                            "the effect of this file's refusals is unknown: {}",
                            error.full_message()
                        )),
                    );
                    return Ok(());
                }
                response => {
                    let response = response?;
                    self.tally.consents_ended += response.consents_ended;
                    self.tally.opt_outs += response.opt_outs;
                    // A router of release 0.4 adds none.
                    is_entered |= response.opt_outs + response.opt_outs_outranked > 0;
                }
            }
            self.tally.refusals += items.len() as u64;
        }
        let (count, ended, verb) =
            (self.tally.refusals, self.tally.consents_ended, if job.dry_run { "would end" } else { "ended" });
        let columns = Vec::from_iter(file.refusing_columns.iter().cloned());
        self.tally.notes.extend((count > 0).then(|| {
            // Reference: Some numbers refuse calls in the file, which ends their exemptions from any source.
            reason!("consent_refused", count, ended, columns).info(format!(
                "numbers that refuse calls in {}: {count}; exemptions from any source that they {verb}: {ended}",
                columns.join(", ")
            ))
        }));
        if let count @ 1.. = if job.dry_run && is_entered { requests as u64 } else { self.tally.opt_outs } {
            let state = if job.dry_run { "would become" } else { "are now" };
            // Reference: The file's rows that say not to call become opt-outs.
            let note = reason!("do_not_call_entered", count);
            self.tally.notes.push(note.info(format!("rows that say not to call, which {state} opt-outs: {count}")));
        } else if let count @ 1.. = if is_entered { 0 } else { requests } {
            // Reference: Some people asked not to be called, but this exemption import adds no opt-out; import those rows
            // as opt-outs too.
            self.tally.notes.push(reason!("do_not_call_without_opt_out", count).warning(format!(
                "people who asked not to be called, and can still be CLEAR, because this import adds no opt-out: {count}; import these rows as opt-outs too"
            )));
        }
        if !job.dry_run {
            self.warn_about_other_brands(&refusals).await;
        }
        Ok(())
    }

    /// Only a replacement withdraws the consent of a row that is skipped.
    pub(super) async fn warn_about_skipped_consents(&mut self, file: &ExemptionFile, source: &str) {
        let is_own = |consent: &&v1::Exemption| is_consent(consent) && is_same_source(&consent.source, source);
        let note = match active_exemptions(self.destination, &file.skipped_consents).await {
            Ok(active) => {
                let count = active.iter().filter(is_own).count();
                // Reference: Rows that were skipped for their status still have a consent from an earlier import; replace
                // the source to withdraw it.
                let note = reason!("skipped_consents_active", count).warning(format!(
                    "consents from earlier imports that stay active, although their rows are now skipped for their status: {count}"
                ));
                (count > 0).then_some(note)
            }
            Err(error) => Some(
                reason!("effect_unknown")
                    .warning(format!("skipped rows may keep an earlier consent: {}", error.full_message())),
            ),
        };
        self.tally.notes.extend(note);
    }

    /// A CRM and a web form often have different names for one brand.
    async fn warn_about_other_brands(&mut self, refusals: &[v1::ConsentRefusal]) {
        let branded = Vec::from_iter(refusals.iter().filter(|refusal| !refusal.brand.is_empty()));
        let refused = BTreeSet::from_iter(branded.iter().map(|no| (&no.phone_number, scope_name::key(&no.brand))));
        let numbers = branded.iter().filter_map(|refusal| refusal.phone_number.parse().ok()).collect();
        let is_other = |consent: &&v1::Exemption| {
            is_consent(consent)
                && !consent.brand.is_empty()
                && !refused.contains(&(&consent.phone_number, scope_name::key(&consent.brand)))
        };
        let count = match active_exemptions(self.destination, &numbers).await {
            Ok(active) => BTreeSet::from_iter(active.iter().filter(is_other).map(|it| &it.phone_number)).len(),
            Err(error) => {
                let message =
                    format!("people who said no may keep a consent for another brand: {}", error.full_message());
                return self.tally.notes.push(reason!("effect_unknown").warning(message));
            }
        };
        self.tally.notes.extend((count > 0).then(|| {
            // Reference: Some numbers keep a consent for a different brand than the one that they refused; correct the
            // file if both names mean the same brand.
            reason!("other_brand_consent_stays", count).warning(format!(
                "numbers that keep a consent for another brand than the one that they refused: {count}; if both names mean the same brand, correct the file and import it again"
            ))
        }));
    }
}

fn is_consent(exemption: &v1::Exemption) -> bool {
    exemption.ground.parse().is_ok_and(Basis::is_consent)
}

/// Drops the date of a refusal if it is that of the source's own consent, because a CRM that changes a yes to a no often keeps
/// it. Returns a warning if other refusals leave a later consent active.
fn settle_dates(refusals: &mut [v1::ConsentRefusal], active: &[v1::Exemption], source: &str) -> Option<Diagnostic> {
    let (mut consents, mut outdated) = (BTreeMap::<&str, Vec<&v1::Exemption>>::new(), BTreeSet::new());
    for consent in active.iter().filter(|exemption| is_consent(exemption)) {
        consents.entry(&consent.phone_number).or_default().push(consent);
    }
    for refusal in refusals.iter_mut().filter(|refusal| !refusal.date.is_empty()) {
        let Some((number, consents)) = consents.get_key_value(refusal.phone_number.as_str()) else { continue };
        if consents.iter().any(|consent| consent.since == refusal.date && is_same_source(&consent.source, source)) {
            refusal.date.clear();
        } else if consents.iter().any(|consent| consent.since > refusal.date) {
            outdated.insert(number);
        }
    }
    (!outdated.is_empty()).then(|| {
        // Reference: Some numbers keep a consent that is dated after their refusal; check the dates of those rows.
        reason!("later_consent_stays", count = outdated.len()).warning(format!(
            "numbers that keep a consent dated after their no: {}; if a row's date is not that of the no, clear that date and import again",
            outdated.len()
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_no_with_the_date_of_its_sources_yes_counts_from_the_import() {
        let phone_number = || "+12015550100".to_owned();
        let active = [("crm", "2026-03-01"), ("web", "2026-06-01")].map(|(source, since)| {
            let [source, since, ground] = [source, since, "consent"].map(String::from);
            v1::Exemption { phone_number: phone_number(), source, since, ground, ..Default::default() }
        });
        for (source, date, warns) in [("CRM", "", false), ("survey", "2026-03-01", true)] {
            let mut refusals =
                [v1::ConsentRefusal { phone_number: phone_number(), date: "2026-03-01".into(), ..Default::default() }];
            assert_eq!(settle_dates(&mut refusals, &active, source).is_some(), warns);
            assert_eq!(refusals[0].date, date);
        }
    }
}
