//! Decides how a source's new exemption relates to its earlier ones: whether it repeats or replaces them, or is older.

use dnc_core::base::ids::RequestId;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Exemption, SUPERSEDED_REASON, is_same_source};
use dnc_core::optouts::suppression::Removal;
use dnc_core::optouts::undo::UndoState;
use dnc_core::policy::Relationship;
use dnc_core::shard::command::ShardRejection;

use super::edits::Edit;
use super::exemptions_many::is_superseded;
use super::refusals::is_refusal_record;
use super::{ApplyError, ApplyRules};
use crate::shard::records::{StoredExemption, exemption_details, exemption_source};

/// Whether two exemptions have the same basis, source and brand.
pub(super) fn is_same_subject(old: &Exemption, new: &Exemption) -> bool {
    old.basis == new.basis && is_same_source(&old.source(), &new.source()) && old.brand() == new.brand()
}

/// Whether `new` names the brand of a consent that the same source had without one.
pub(super) fn adds_brand(old: &Exemption, new: &Exemption) -> bool {
    old.basis == new.basis
        && new.basis.is_consent()
        && old.brand().is_empty()
        && !new.brand().is_empty()
        && is_same_source(&old.source(), &new.source())
}

/// Returns the ID of an active exemption that is equivalent to `new`, and the indexes of those that `new` replaces.
pub(super) fn classify(
    existing: &[StoredExemption],
    new: &Exemption,
    rules: ApplyRules,
) -> Result<(Option<RequestId>, Vec<usize>), ApplyError> {
    let (source, is_current) = (exemption_source(new)?, rules >= ApplyRules::Level6);
    let (mut duplicate, mut later_date, mut same_subject, mut unbranded) = (None, None, Vec::new(), Vec::new());
    for (index, (old, _)) in existing.iter().enumerate().filter(|(_, (_, removal))| removal.is_none()) {
        // Different notes or proof do not make it a different purchase.
        let terms = |exemption: &Exemption| {
            (
                exemption.since,
                exemption.expires_ms,
                is_current.then(|| (exemption.is_informational(), exemption.relationship())),
            )
        };
        let is_same = rules.is_same_source(&exemption_source(old)?, &source)
            && old.basis == new.basis
            && old.brand() == new.brand();
        if old.id == new.id || (is_same && terms(old) == terms(new)) {
            duplicate = duplicate.or(Some(old.id));
        } else if is_same {
            later_date = later_date.max(Some(old.since).filter(|since| *since > new.since));
            same_subject.push(index);
        } else if is_current && adds_brand(old, new) {
            unbranded.push(index);
        } else if is_current && adds_brand(new, old) && old.since >= new.since {
            later_date = later_date.max(Some(old.since));
        }
    }
    match later_date {
        _ if duplicate.is_some() => Ok((duplicate, unbranded)),
        Some(day) => Err(ShardRejection::NewerExemption(day).into()),
        // A late retry of a request that was already applied.
        None if existing.iter().any(|(old, _)| old.id == new.id) => Err(ShardRejection::EntryRemoved.into()),
        None => Ok((None, [same_subject, unbranded].concat())),
    }
}

/// Gives an exemption without an expiry that of its source's latest copy, unless it has a later date. A file may simply
/// lack the column.
pub(super) fn keep_expiry(new: &Exemption, existing: &[StoredExemption]) -> Result<Option<Exemption>, ShardRejection> {
    let copies = existing.iter().filter(|(old, end)| {
        new.expires_ms.is_none()
            && (is_same_subject(old, new) || adds_brand(old, new))
            && !end.as_ref().is_some_and(|end| end.is_undone() || is_refusal_record(old, end))
    });
    let latest = copies.max_by_key(|(old, end)| (end.is_none(), old.granted_ms)).map(|(old, _)| old);
    match latest.filter(|old| old.expires_ms.is_some() && new.since <= old.since) {
        Some(old) if old.has_expired(new.granted_ms) => Err(ShardRejection::NotRenewed(old.since)),
        old => Ok(old.map(|old| Exemption { expires_ms: old.expires_ms, ..new.clone() })),
    }
}

/// Rejects a consent or an open contract that would reverse its source's shortening or narrowing of it, unless it has a later date. A source
/// that has only ever extended a consent may extend it again.
pub(super) fn reject_widening(new: &Exemption, existing: &[StoredExemption]) -> Result<(), ShardRejection> {
    let versions = existing.iter().filter(|(old, end)| {
        (new.basis.is_consent() || new.relationship() == Some(Relationship::Contract))
            && is_same_subject(old, new)
            && !end.as_ref().is_some_and(|end| end.is_undone() || is_refusal_record(old, end))
    });
    let latest = versions.clone().max_by_key(|(old, end)| (end.is_none(), old.granted_ms)).map(|(old, _)| old);
    let was_narrowed = |latest: &&Exemption| {
        versions.clone().any(|(old, end)| end.as_ref().is_some_and(is_superseded) && latest.is_narrower_than(old))
    };
    match latest.filter(|latest| new.since <= latest.since && latest.is_narrower_than(new)).filter(was_narrowed) {
        Some(latest) => Err(ShardRejection::Withdrawn(latest.since)),
        None => Ok(()),
    }
}

/// Ends the exemptions at `indexes`, because `exemption` replaces them.
pub(super) fn supersede(
    number: PhoneNumber,
    existing: &mut [StoredExemption],
    indexes: &[usize],
    exemption: &Exemption,
    edits: &mut Vec<Edit>,
) -> Result<(), ApplyError> {
    for &index in indexes {
        let (old, old_removal) = &mut existing[index];
        let removal = Removal {
            request: None,
            reason: SUPERSEDED_REASON.to_owned(),
            removed_by: exemption_details(exemption)?.granted_by,
            removed_ms: exemption.granted_ms,
            undo: UndoState::after(exemption.import),
            opted_in_ms: None,
        };
        edits.push(Edit::End(number, old.clone(), removal.clone()));
        *old_removal = Some(removal);
    }
    Ok(())
}
