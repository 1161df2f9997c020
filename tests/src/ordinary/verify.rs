//! Verifies that a CLEAR response is justified by the lists, opt-outs and exemptions that the test has written.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::{CheckResponse, Evidence};
use jiff::civil::Date;

use super::model::{ListModel, ListSource};
use crate::numbers::today;

/// The legal limit on a list's age.
const FEDERAL_MAX_AGE_DAYS: i32 = 31;

/// The per-number entries that the cluster has acknowledged for one tenant.
#[derive(Clone, Debug, Default)]
pub struct ExpectedEntries {
    /// Active opt-outs, each with its lowercase brand. `None` applies to all brands.
    pub opt_outs: BTreeMap<PhoneNumber, Vec<Option<String>>>,
    /// Numbers with an exemption that was granted after their last opt-out, each with its purchase date.
    pub exempt: BTreeMap<PhoneNumber, String>,
    /// The exemption IDs of the imported consents that were not withdrawn.
    pub consents: BTreeMap<PhoneNumber, String>,
    /// The numbers whose consent was withdrawn.
    pub withdrawn: BTreeSet<PhoneNumber>,
    /// The numbers of known plaintiffs that were added individually.
    pub litigators: BTreeSet<PhoneNumber>,
}

/// Fails unless a CLEAR response for `number` is justified. `brand` is empty if the check specified none. Evidence is
/// `lifted` if an exemption overrides the listing.
pub fn verify_clear(
    model: ListModel,
    entries: &ExpectedEntries,
    number: PhoneNumber,
    brand: &str,
    response: &CheckResponse,
) -> Result<()> {
    let mut opt_outs = entries.opt_outs.get(&number).into_iter().flatten();
    let applies = |scope: &Option<String>| brand.is_empty() || scope.as_ref().is_none_or(|scope| scope == brand);
    ensure!(!opt_outs.any(applies), "the number has an active opt-out");
    ensure!(!entries.litigators.contains(&number), "the number belongs to a litigator");
    for source in ListSource::covering(number) {
        let is_from_source = |evidence: &&Evidence| evidence.registry == source.registry;
        let evidence = response.evidence.iter().find(is_from_source);
        let evidence = evidence.with_context(|| format!("no list of {} covers the number", source.registry))?;
        let date: Date = evidence.list_date.parse().context("parse the list date")?;
        let age = today().since(date)?.get_days();
        ensure!(age <= FEDERAL_MAX_AGE_DAYS, "the list of {} dated {date} is too old", source.registry);
        if model.is_listed(source, number, date) {
            let exempt =
                evidence.lifted && (entries.exempt.contains_key(&number) || entries.consents.contains_key(&number));
            ensure!(exempt, "{} listed the number on {date}, but the response is CLEAR", source.registry);
        }
    }
    Ok(())
}
