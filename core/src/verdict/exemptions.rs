//! What a number's exemptions mean for a call: the listings that they override, its consent and its business relationships.

use dnc_diagnostic::Diagnostic;

use super::{CheckTime, Evidence, Reason, earlier};
use crate::base::ids::RequestId;
use crate::catalog::tenant::Tenant;
use crate::catalog::view::View;
use crate::optouts::exemption::{Basis, Exemption};
use crate::policy::{Consent, RelationshipMonths};
use crate::verdict::ActiveRelationship;

pub(super) fn active_relationship(
    exemption: &Exemption,
    tenant: &Tenant,
    now: CheckTime,
) -> Option<ActiveRelationship> {
    let (kind, since) = (exemption.relationship()?, exemption.since);
    let until_ms = exempt_until_ms(exemption, RelationshipMonths::default(), tenant, now)?;
    (since <= now.today && now.ms < until_ms).then_some(ActiveRelationship { kind, since, until_ms })
}

/// Returns the strongest consent among a call's exemptions, and when it expires.
pub(super) fn consent(
    exemptions: &[&Exemption],
    is_informational: bool,
    tenant: &Tenant,
    now: CheckTime,
) -> (Consent, Option<u64>) {
    if exemptions.is_empty() {
        return (Consent::None, None);
    }
    let is_valid = |exemption: &&&Exemption| {
        exemption.basis.is_consent()
            && exemption.is_informational() == is_informational
            && exemption.since <= now.today
            && !exemption.basis.is_placeholder(exemption.since)
            && tenant.options.overdue_source(exemption, now.today).is_none()
    };
    let level = |exemption: &&Exemption| {
        let source_expiry = tenant.options.source_expiry(exemption).map(|day| now.start_ms(day));
        (exemption.basis.consent(), earlier(exemption.expires_ms, source_expiry).unwrap_or(u64::MAX))
    };
    let (consent, end_ms) = exemptions.iter().filter(is_valid).map(level).max().unwrap_or((Consent::None, u64::MAX));
    (consent, Some(end_ms).filter(|end| *end < u64::MAX))
}

/// Marks the listings that `exemptions` override. Returns the first exemption used, and the earliest time at which an
/// overridden listing applies again.
pub(super) fn apply_exemptions(
    listings: &mut [(Reason, Evidence)],
    exemptions: &[&Exemption],
    view: &View,
    tenant: &Tenant,
    now: CheckTime,
    notes: &mut Vec<Diagnostic>,
) -> (Option<(RequestId, Basis)>, Option<u64>) {
    if exemptions.is_empty() {
        return (None, None);
    }
    let (mut used, mut until_ms) = (None, None);
    for (_, evidence) in listings.iter_mut().filter(|(_, evidence)| evidence.version.is_some()) {
        let Some(registry) = view.registries.iter().find(|r| r.name == evidence.registry) else {
            continue;
        };
        let mut overriding =
            exemptions.iter().filter(|e| e.overrides(registry.kind, registry.exemption_months, now.today));
        let overdue = |exemption: &&Exemption| tenant.options.overdue_source(exemption, now.today);
        if let Some(exemption) = overriding.clone().find(|exemption| overdue(exemption).is_none()) {
            evidence.overridden = true;
            used = used.or(Some((exemption.id, exemption.basis)));
            // The listing stays overridden until the last of its exemptions expires.
            let expiries = overriding.map(|exemption| {
                exempt_until_ms(exemption, registry.exemption_months, tenant, now).unwrap_or(u64::MAX)
            });
            until_ms = earlier(until_ms, expiries.max().filter(|end| *end < u64::MAX));
        } else if let Some(source) = overriding.find_map(overdue).filter(|_| notes.is_empty()) {
            // Reference: The exemptions of a source do not apply, because it is past its maximum age; import it again.
            notes.push(dnc_diagnostic::reason!("exemption_source_overdue").warning(format!(
                "an exemption does not apply because its source, {source}, is past its maximum age: import it again"
            )));
        }
    }
    (used, until_ms)
}

/// Returns when an exemption stops overriding a registry's listings: the earliest of its own expiry, the end of the
/// registry's business relationship period, and its source's expiry.
fn exempt_until_ms(exemption: &Exemption, months: RelationshipMonths, tenant: &Tenant, now: CheckTime) -> Option<u64> {
    let expiry_date = earlier(exemption.ebr_end_date(months), tenant.options.source_expiry(exemption));
    earlier(exemption.expires_ms, expiry_date.map(|day| now.start_ms(day)))
}
