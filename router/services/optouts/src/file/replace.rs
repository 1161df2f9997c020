//! What a source has said before and its new file does not say any more.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::ControlFlow;

use anyhow::{Context, Result, ensure};
use dnc_core::digits::thousands;
use dnc_core::exemption::Ground;
use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_proto::v1::{
    BulkRevokeExemptionsRequest, Exemption, NamedExemption, SearchExemptionsRequest, SearchExemptionsResponse,
};
use jiff::civil::Date;

use super::exemptions::Row;

/// The size of a page of exemptions.
const PAGE: u32 = 1_000;
/// Exemptions that are ended at a time.
const BATCH: usize = 5_000;
/// Sources that are named.
const NAMED: usize = 5;

/// A number, a basis and a brand: a source has one exemption for each.
type Key = (PhoneNumber, Ground, Box<str>);
/// The date that a file has for each.
type Days = HashMap<Key, Date>;

/// A tenant's exemptions, reached through a client or inside a router.
pub trait ExemptionStore: Sync {
    /// A page of a search.
    fn search(&self, request: SearchExemptionsRequest)
    -> impl Future<Output = Result<SearchExemptionsResponse>> + Send;

    /// Revokes exemptions, and returns how many revocations were not acknowledged.
    fn revoke(&self, request: BulkRevokeExemptionsRequest) -> impl Future<Output = Result<usize>> + Send;
}

/// Passes each page of a search to `each`, until it has seen enough.
pub async fn pages(
    store: &impl ExemptionStore,
    mut request: SearchExemptionsRequest,
    mut each: impl FnMut(Vec<Exemption>) -> Result<ControlFlow<()>>,
) -> Result<()> {
    loop {
        let page = store.search(request.clone()).await?;
        if each(page.exemptions)?.is_break() || page.cursor.is_empty() {
            return Ok(());
        }
        request.cursor = page.cursor;
    }
}

/// Exemptions that end with the file that named them.
#[derive(Default)]
pub struct LeftOut {
    /// How many the source has that stand, and how many the file names.
    standing: u64,
    named: u64,
    /// What stands as the file says it, or for an earlier day.
    known: HashSet<Key>,
    ending: Vec<NamedExemption>,
    /// Those of `ending` that the file names with an earlier day or on an unreadable line, by id. A later file may restore them.
    corrected: HashSet<String>,
}

/// Looks for what stands of a source and is not in its file, or for an earlier day there.
pub async fn left_out(
    store: &impl ExemptionStore,
    source: &str,
    rows: &[Row],
    unreadable: &BTreeSet<PhoneNumber>,
) -> Result<LeftOut> {
    let days: Days = rows.iter().map(|row| ((row.number, row.ground, row.brand().into()), row.since)).collect();
    let mut left_out = LeftOut { named: days.len() as u64, ..LeftOut::default() };
    let question = SearchExemptionsRequest { source: source.into(), limit: PAGE, ..Default::default() };
    let page = |found: Vec<Exemption>| {
        found.into_iter().try_for_each(|one| {
            if one.phone_number.parse().is_ok_and(|number| unreadable.contains(&number)) {
                left_out.corrected.insert(one.exemption_id.clone());
            }
            left_out.note(one, &days)
        })?;
        Ok(ControlFlow::Continue(()))
    };
    pages(store, question, page).await.context("failed to read the source's existing exemptions")?;
    Ok(left_out)
}

/// Why a source of which nothing stands may be misspelt: others are there. The first ones are named.
async fn other_sources(store: &impl ExemptionStore, source: &str) -> Result<Option<String>> {
    let mut others = BTreeSet::new();
    let question = SearchExemptionsRequest { limit: PAGE, ..Default::default() };
    let page = |found: Vec<Exemption>| {
        others.extend(found.into_iter().map(|one| one.source).filter(|other| !other.is_empty() && other != source));
        Ok(if others.is_empty() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    };
    pages(store, question, page).await.context("failed to list the exemption sources")?;
    let others: Vec<_> = others.iter().take(NAMED).map(|other| format!("{other:?}")).collect();
    let doubt =
        || format!("the source {source:?} has no active exemptions, but other sources do ({})", others.join(", "));
    Ok((!others.is_empty()).then(doubt))
}

// === impl LeftOut ===

impl LeftOut {
    fn note(&mut self, one: Exemption, days: &Days) -> Result<()> {
        let unread = || "cannot parse an exemption that the router returned";
        let known = (
            one.phone_number.parse().with_context(unread)?,
            one.ground.parse().with_context(unread)?,
            one.brand.as_str().into(),
        );
        let since: Date = one.since.parse().with_context(unread)?;
        self.standing += 1;
        // The cluster puts a later day in the place of an earlier one, and not the other way round.
        if days.get(&known).is_some_and(|day| since <= *day) {
            self.known.insert(known);
        } else {
            let Exemption { phone_number, exemption_id, .. } = one;
            self.corrected.extend(days.contains_key(&known).then(|| exemption_id.clone()));
            self.ending.push(NamedExemption { phone_number, exemption_id });
        }
        Ok(())
    }

    /// How many would end.
    pub fn count(&self) -> u64 {
        self.ending.len() as u64
    }

    /// The error for a file with this fault. It warns of the exemptions that stay in force.
    pub fn rejection(&self, fault: &Diagnostic) -> Diagnostic {
        match self.count() {
            0 => fault.reason().message(format!("nothing was sent: {fault}")),
            count => reason!("withdrawals_not_applied", count, causes = fault.codes()).message(format!(
                "nothing was sent: {fault}\nWARNING: {} exemptions that this file withdraws are STILL IN FORCE, so those \
                 numbers can still be CLEAR. If the file is complete, apply only the withdrawals",
                thousands(count)
            )),
        }
    }

    /// How many stand that the file names.
    pub fn known(&self) -> u64 {
        self.known.len() as u64
    }

    /// What makes it likely that it is the wrong file, half of one, or the wrong source.
    pub async fn doubt(&self, store: &impl ExemptionStore, source: &str) -> Result<Option<String>> {
        if self.standing == 0 { other_sources(store, source).await } else { Ok(self.doubt_of_file()) }
    }

    fn doubt_of_file(&self) -> Option<String> {
        let (ending, standing, named) = (self.count(), self.standing, self.named);
        if ending > 0 && ending * 10 >= standing {
            return Some(format!(
                "{} of this source's {} exemptions are missing from the file or have an earlier date in it",
                thousands(ending),
                thousands(standing)
            ));
        }
        (standing > 0 && named >= standing * 2).then(|| {
            format!("the file has {} exemptions, but the source has only {}", thousands(named), thousands(standing))
        })
    }

    /// Ends them; how many there were.
    pub async fn end(self, store: &impl ExemptionStore, source: &str, by: &str) -> Result<u64> {
        let (corrected, withdrawn): (Vec<_>, Vec<_>) =
            self.ending.iter().cloned().partition(|one| self.corrected.contains(&one.exemption_id));
        let parts: Vec<_> = withdrawn
            .chunks(BATCH)
            .map(|part| (part, false))
            .chain(corrected.chunks(BATCH).map(|part| (part, true)))
            .collect();
        for (part, corrected) in parts {
            let request = BulkRevokeExemptionsRequest {
                items: part.to_vec(),
                reason: format!("no longer in the file from {source}"),
                revoked_by: by.into(),
                left_out: true,
                corrected,
                request_id: String::new(),
            };
            let open = store.revoke(request).await;
            let open = open.context("failed to withdraw the exemptions that are missing from the file")?;
            ensure!(open == 0, "{open} withdrawn exemptions may still be active, and none were granted; try again");
        }
        Ok(self.count())
    }
}

/// The fault of a file about which [`LeftOut::doubt`] has a doubt.
pub fn suspicious(doubt: String) -> Diagnostic {
    reason!("replacement_suspicious").message(format!("{doubt}; force the import if this is intended"))
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    fn standing(i: u64, since: &str) -> Exemption {
        let (phone_number, ground) = (number(i).to_string(), "purchase".into());
        Exemption { phone_number, ground, since: since.into(), ..Default::default() }
    }

    fn number(i: u64) -> PhoneNumber {
        format!("201555{:04}", 100 + i).parse().unwrap()
    }

    #[test]
    fn a_file_that_lacks_a_tenth_or_names_twice_as_many_is_doubted() {
        for (numbers, ending, is_doubted) in [(0..20, 0, false), (0..19, 1, false), (0..18, 2, true), (0..40, 0, true)]
        {
            let days: Days = numbers.map(|i| ((number(i), Ground::Purchase, "".into()), date(2026, 5, 1))).collect();
            let mut left_out = LeftOut { named: days.len() as u64, ..LeftOut::default() };
            for i in 0..20 {
                left_out.note(standing(i, "2026-05-01"), &days).unwrap();
            }
            assert_eq!((left_out.count(), left_out.doubt_of_file().is_some()), (ending, is_doubted));
        }
    }

    #[test]
    fn what_stands_for_a_later_day_than_the_file_says_ends() {
        let days = Days::from([((number(1), Ground::Purchase, "".into()), date(2026, 5, 1))]);
        for (since, ending) in [("2026-04-30", 0), ("2026-05-01", 0), ("2026-05-02", 1)] {
            let mut left_out = LeftOut::default();
            left_out.note(standing(1, since), &days).unwrap();
            assert_eq!((left_out.count(), left_out.known()), (ending, 1 - ending), "{since}");
        }
    }
}
