//! Whether an answer that says CLEAR has proof.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::{CheckResponse, Evidence};
use jiff::civil::Date;

use super::truth::{Source, Truth};
use crate::numbers::today;

/// Days that a list may be old by law.
const MAX_AGE: i32 = 31;

/// What people said of numbers, as far as it was acknowledged.
#[derive(Clone, Debug, Default)]
pub struct Entries {
    /// Opt-outs that stand: the brand that each is for, in small letters; all of them if it has none.
    pub opt_outs: BTreeMap<PhoneNumber, Vec<Option<String>>>,
    /// Numbers with an exemption that was granted after their last opt-out.
    pub exempt: BTreeMap<PhoneNumber, String>,
    /// The ids of the consents from a file that were not withdrawn.
    pub consents: BTreeMap<PhoneNumber, String>,
    /// The numbers whose consent was withdrawn.
    pub withdrawn: BTreeSet<PhoneNumber>,
    /// The litigators that were added by hand.
    pub litigators: BTreeSet<PhoneNumber>,
}

/// Refuses an answer of CLEAR that nothing proves: to a call for this brand, if one is named.
pub fn proven(truth: Truth, entries: &Entries, number: PhoneNumber, brand: &str, answer: &CheckResponse) -> Result<()> {
    let mut standing = entries.opt_outs.get(&number).into_iter().flatten();
    let holds = |scope: &Option<String>| brand.is_empty() || scope.as_ref().is_none_or(|scope| scope == brand);
    ensure!(!standing.any(holds), "its owner asked not to be called");
    ensure!(!entries.litigators.contains(&number), "it is a litigator's");
    for source in Source::of(number) {
        let of_source = |evidence: &&Evidence| evidence.registry == source.registry;
        let evidence = answer.evidence.iter().find(of_source);
        let evidence = evidence.with_context(|| format!("no list of {} speaks for it", source.registry))?;
        let date: Date = evidence.list_date.parse().context("a list's date")?;
        let age = today().since(date)?.get_days();
        ensure!(age <= MAX_AGE, "the list of {} is of {date}", source.registry);
        if truth.holds(source, number, date) {
            let exempt =
                evidence.lifted && (entries.exempt.contains_key(&number) || entries.consents.contains_key(&number));
            ensure!(exempt, "{} held it on {date}, and the answer says otherwise", source.registry);
        }
    }
    Ok(())
}
