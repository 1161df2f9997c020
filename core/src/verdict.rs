//! The verdict: from what the replicas found and what the catalog says, may this tenant call this number?
//!
//! A number is CLEAR only if nothing that the tenant may be answered from lists it (no suppression of
//! its own, no rule, no list that it holds), or an exemption lifts what does; and if every list that
//! must cover the number does so and is not too old. When that cannot be known it is UNKNOWN; and
//! LISTED wins over both.

mod missing;

use std::collections::BTreeSet;
use std::fmt;

use dnc_diagnostic::Diagnostic;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use self::missing::Search;
pub use self::missing::{Fault, Missing};
use crate::exemption::{Exemption, Ground};
use crate::ids::{RegistryId, RequestId, TenantId, VersionId};
use crate::number::PhoneNumber;
use crate::policy::{Consent, LineType, Mode};
use crate::registry::{RegistryKind, Source};
use crate::suppression::{Origin, Scope, Suppression};
use crate::tenant::Tenant;
use crate::view::{View, ViewRegistry};

const OTHER_CAMPAIGN: &str = "the consumer opted out of another campaign. For marketing, FCC rules apply that opt-out to all campaigns: \
    see the tenant setting opt_outs_across_campaigns";

/// The answer to a check. Only `Clear` may be called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// No registry lists the number, and what must cover it does.
    Clear,
    /// A registry lists it.
    Listed,
    /// It cannot be known.
    Unknown(Cause),
}

/// Why a verdict is UNKNOWN.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Cause {
    /// A list that must cover the number's area does not, or the tenant does not hold it.
    NotCovered,
    /// A list that covers it is older than it may be at the time of a call.
    Stale,
    /// Too few replicas answered.
    Unavailable,
    /// The cluster was restored from a backup, and nobody has confirmed that later opt-outs are there.
    Restored,
    /// The lists allow the call, but the enforced calling hours do not.
    OutsideHours,
    /// The lists allow the call, but it lacks the consent that the tenant enforces.
    NoConsent,
}

/// Why a number is LISTED. The order is the order in which reasons are given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// The person asked not to be called.
    ConsumerOptOut,
    /// The company entered it.
    InternalSuppression,
    /// A litigation list.
    LitigationList,
    /// A rule matches it.
    MatchedSuppressionRule,
    /// A state's registry.
    StateDncRegistry,
    /// A country's registry.
    FederalDncRegistry,
    /// A wireless list.
    WirelessList,
    /// A partner's list.
    PartnerList,
}

/// What speaks for a verdict.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Evidence {
    /// The registry's name; empty for a rule.
    pub registry: String,
    /// Whether it lists the number.
    pub listed: bool,
    /// Its version that was asked; none for a live registry.
    pub version: Option<VersionId>,
    /// Where the version's part for the number's area comes from; none for a live registry.
    pub source: Option<Source>,
    /// The entry of a live registry.
    pub suppression: Option<RequestId>,
    /// The rule, with its description.
    pub rule: Option<(RequestId, String)>,
    /// Whether an exemption lifts it.
    pub lifted: bool,
}

/// A verdict with its reasons and evidence.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Judgement {
    /// The answer.
    pub verdict: Verdict,
    /// Why it is listed; no reason twice, in their fixed order.
    pub reasons: Vec<Reason>,
    /// What speaks for it: what lists it, lifted or not; where nothing does, the lists that were asked.
    pub evidence: Vec<Evidence>,
    /// The exemption that lifts what lists it.
    pub exemption: Option<(RequestId, Ground)>,
    /// The lists that keep it from being CLEAR: they must cover it and do not, or are too old.
    pub missing: Vec<Missing>,
    /// What the verdict depends on that a client might not expect, such as a waiver.
    pub notes: Vec<Diagnostic>,
    /// For CLEAR: when the first list or exemption that it relies on expires, in milliseconds since 1970.
    pub valid_until_ms: Option<u64>,
    /// The consent on record for the call's brand.
    pub consent: Consent,
    /// The number's line type.
    pub line_type: LineType,
}

/// Who asks, and about which call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CallScope {
    /// The tenant.
    pub tenant: TenantId,
    /// For which brand the call is, if that is known.
    pub brand: Option<String>,
    /// Of which campaign it is, if that is known.
    pub campaign: Option<String>,
}

/// The time of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The UTC date: the clock for the age of lists and of business relationships.
    pub today: Date,
    /// Milliseconds since 1970.
    pub ms: u64,
}

/// What the replicas found for one number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Bulk registries whose version in the view lists it.
    pub bulk: Vec<RegistryId>,
    /// Entries of live registries, of all tenants.
    pub live: Vec<LiveFinding>,
    /// Exemptions that every counted answer shows, of all tenants.
    pub exemptions: Vec<Exemption>,
}

/// As much of a suppression as judges a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveFinding {
    /// The registry that it is in.
    pub registry: RegistryId,
    /// The entry.
    pub id: RequestId,
    /// Whose it is.
    pub tenant: TenantId,
    /// For which calls it holds.
    pub scope: Scope,
    /// Who asked for it.
    pub origin: Origin,
}

/// Judges one number for one asker.
pub fn judge(number: PhoneNumber, findings: &Findings, view: &View, asker: &CallScope, now: Now) -> Judgement {
    let Some(tenant) = view.tenant(asker.tenant).filter(|tenant| tenant.options.suspended.is_none()) else {
        // Nothing is CLEAR for a tenant that this view does not know, or that is suspended.
        return Judgement::unknown(Cause::NotCovered);
    };
    let (mut missing, mut notes) = (Vec::new(), Vec::new());
    let mut listings = own_listings(findings, view, tenant, asker);
    listings.extend(rule_listings(number, view, asker));
    for id in &findings.bulk {
        match view.registry(*id) {
            Some(registry) if registry.answers(tenant, number) => {
                listings.extend(reason_of(registry.kind).map(|reason| (reason, bulk_evidence(registry, number, true))));
            }
            Some(registry) if registry.is_undecided_by(tenant) => missing.push(Missing {
                registry: Some(registry.name.clone()),
                kind: registry.kind,
                fault: Fault::Undecided,
                required: false,
            }),
            // A list that the tenant does without.
            Some(_) => {}
            // None that this view asked for; if one comes all the same, it lists: the safe side.
            None => {
                let evidence = Evidence { listed: true, ..Evidence::of(format!("registry {id}")) };
                listings.push((Reason::PartnerList, evidence));
            }
        }
    }
    let applies =
        |it: &&Exemption| it.tenant == tenant.id && !it.has_expired(now.ms) && it.is_for(asker.brand.as_deref());
    let exemptions: Vec<&Exemption> = findings.exemptions.iter().filter(applies).collect();
    let (exemption, exempt_until_ms) = lift(&mut listings, &exemptions, view, tenant, now, &mut notes);
    let (consent, consent_until_ms) = consent(&exemptions, tenant, now);
    let (line_type, landline_days) = LineType::of(number, &findings.bulk, view, tenant, now.today);
    listings.sort_by_key(|(reason, _)| *reason);
    let mut reasons: Vec<Reason> = listings.iter().filter(|(_, e)| !e.lifted).map(|(reason, _)| *reason).collect();
    reasons.dedup();
    let mut evidence: Vec<Evidence> = listings.into_iter().map(|(_, evidence)| evidence).collect();
    if !reasons.is_empty() {
        return Judgement {
            verdict: Verdict::Listed,
            reasons,
            evidence,
            exemption,
            missing,
            notes,
            valid_until_ms: None,
            consent,
            line_type,
        };
    }
    let mut search = Search::new(view, tenant, number, now.today);
    for registry in
        view.registries.iter().filter(|registry| !registry.kind.is_line_type() && registry.answers(tenant, number))
    {
        // Evidence is every list that was asked, also one of which "everything" was said, and that speaks for less.
        if registry.told(number).is_some() && !evidence.iter().any(|e| e.registry == registry.name) {
            evidence.push(bulk_evidence(registry, number, false));
        }
        search.note(registry);
    }
    for registry in
        view.registries.iter().filter(|registry| registry.active.is_none() && registry.is_undecided_by(tenant))
    {
        search.note_undecided(registry);
    }
    let end_of = |days_left: Option<i64>| days_left.map(|days| now.midnight_ms(days + 1));
    let mut valid_until_ms = earlier(end_of(search.days_left), exempt_until_ms);
    if tenant.options.policies.consent == Mode::Enforce {
        valid_until_ms = earlier(valid_until_ms, earlier(consent_until_ms, end_of(landline_days)));
    }
    let (mut lacking, waivers) = search.finish();
    lacking.retain(|list| missing.iter().all(|known| known.registry != list.registry));
    missing.extend(lacking);
    let verdict =
        match missing.iter().any(|missing| !matches!(missing.fault, Fault::Stale { .. } | Fault::Future { .. })) {
            true => Verdict::Unknown(Cause::NotCovered),
            false if !missing.is_empty() => Verdict::Unknown(Cause::Stale),
            false if view.unconfirmed => Verdict::Unknown(Cause::Restored),
            false => Verdict::Clear,
        };
    if verdict == Verdict::Clear {
        notes.extend(waivers);
        let is_for_campaign =
            |entry: &LiveFinding| entry.origin == Origin::Consumer && matches!(entry.scope, Scope::Campaign(_));
        if findings.live.iter().any(|entry| entry.tenant == tenant.id && is_for_campaign(entry)) {
            notes.push(dnc_diagnostic::reason!("opt_out_in_other_campaign").message(OTHER_CAMPAIGN));
        }
    }
    let valid_until_ms = valid_until_ms.filter(|_| verdict == Verdict::Clear);
    Judgement { verdict, reasons, evidence, exemption, missing, notes, valid_until_ms, consent, line_type }
}

/// The strongest consent among a call's exemptions, and when it ends.
fn consent(exemptions: &[&Exemption], tenant: &Tenant, now: Now) -> (Consent, Option<u64>) {
    let is_valid = |it: &&&Exemption| {
        it.ground.is_consent()
            && it.since <= now.today
            && !it.ground.is_placeholder(it.since)
            && tenant.options.overdue_source(it, now.today).is_none()
    };
    let level = |it: &&Exemption| {
        let source_end = tenant.options.source_end(it).map(|day| now.midnight_ms((day - now.today).get_days().into()));
        (it.ground.consent(), earlier(it.expires_ms, source_end).unwrap_or(u64::MAX))
    };
    let (consent, end_ms) = exemptions.iter().filter(is_valid).map(level).max().unwrap_or((Consent::None, u64::MAX));
    (consent, Some(end_ms).filter(|end| *end < u64::MAX))
}

/// The tenant's own entries that hold for this call.
fn own_listings(findings: &Findings, view: &View, tenant: &Tenant, asker: &CallScope) -> Vec<(Reason, Evidence)> {
    let (brand, campaign) = (asker.brand.as_deref(), asker.campaign.as_deref());
    let own = findings
        .live
        .iter()
        .filter(|e| e.tenant == asker.tenant && tenant.options.applies(&e.scope, e.origin, brand, campaign));
    own.map(|entry| {
        let reason = match entry.origin {
            Origin::Consumer => Reason::ConsumerOptOut,
            Origin::Company => Reason::InternalSuppression,
        };
        // An entry of a registry that this view does not know, or that was given up, still lists: the safe side.
        let name = view.registry(entry.registry).map(|registry| registry.name.clone());
        let registry = name.unwrap_or_else(|| format!("registry {}", entry.registry));
        (reason, Evidence { listed: true, suppression: Some(entry.id), ..Evidence::of(registry) })
    })
    .collect()
}

/// The rules that match.
fn rule_listings(number: PhoneNumber, view: &View, asker: &CallScope) -> Vec<(Reason, Evidence)> {
    let matching = view.rules.matching(number, asker.tenant);
    matching
        .into_iter()
        .map(|rule| {
            let named = Some((rule.id, rule.description.clone()));
            (Reason::MatchedSuppressionRule, Evidence { listed: true, rule: named, ..Evidence::of(String::new()) })
        })
        .collect()
}

/// Marks the listings that an exemption of the tenant lifts; gives the first exemption that lifts any, and when a listing returns.
fn lift(
    listings: &mut [(Reason, Evidence)],
    own: &[&Exemption],
    view: &View,
    tenant: &Tenant,
    now: Now,
    notes: &mut Vec<Diagnostic>,
) -> (Option<(RequestId, Ground)>, Option<u64>) {
    let (mut used, mut until_ms) = (None, None);
    for (_, evidence) in listings.iter_mut().filter(|(_, evidence)| evidence.version.is_some()) {
        let Some(registry) = view.registries.iter().find(|r| r.name == evidence.registry) else {
            continue;
        };
        let mut lifting = own.iter().filter(|e| e.lifts(registry.kind, registry.exemption_months, now.today));
        let overdue = |exemption: &&Exemption| tenant.options.overdue_source(exemption, now.today);
        if let Some(exemption) = lifting.clone().find(|exemption| overdue(exemption).is_none()) {
            evidence.lifted = true;
            used = used.or(Some((exemption.id, exemption.ground)));
            // The listing stays lifted until the last of its exemptions ends.
            let ends = lifting.map(|exemption| exempt_until_ms(exemption, registry, tenant, now).unwrap_or(u64::MAX));
            until_ms = earlier(until_ms, ends.max().filter(|end| *end < u64::MAX));
        } else if let Some(source) = lifting.find_map(overdue).filter(|_| notes.is_empty()) {
            notes.push(dnc_diagnostic::reason!("exemption_source_overdue").message(format!(
                "an exemption does not apply because its source, {source}, is past its maximum age: import it again"
            )));
        }
    }
    (used, until_ms)
}

/// When an exemption stops lifting a registry's listings: by its own expiry, the registry's months, or its source's maximum age.
fn exempt_until_ms(exemption: &Exemption, registry: &ViewRegistry, tenant: &Tenant, now: Now) -> Option<u64> {
    let first_day_without = earlier(exemption.end(registry.exemption_months), tenant.options.source_end(exemption));
    earlier(exemption.expires_ms, first_day_without.map(|day| now.midnight_ms((day - now.today).get_days().into())))
}

fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    one.into_iter().chain(other).min()
}

impl Now {
    /// The start of the UTC day that is `days` after today.
    fn midnight_ms(self, days: i64) -> u64 {
        const DAY_MS: u64 = 86_400_000;
        (self.ms / DAY_MS).saturating_add_signed(days) * DAY_MS
    }
}

fn reason_of(kind: RegistryKind) -> Option<Reason> {
    Some(match kind {
        RegistryKind::Federal => Reason::FederalDncRegistry,
        RegistryKind::State => Reason::StateDncRegistry,
        RegistryKind::Internal => Reason::InternalSuppression,
        RegistryKind::Litigation => Reason::LitigationList,
        RegistryKind::Wireless => Reason::WirelessList,
        RegistryKind::Partner => Reason::PartnerList,
        RegistryKind::LineType(_) => return None,
    })
}

fn bulk_evidence(registry: &ViewRegistry, number: PhoneNumber, listed: bool) -> Evidence {
    Evidence {
        listed,
        version: registry.active.as_ref().map(|active| active.id),
        source: registry.told(number).cloned(),
        ..Evidence::of(registry.name.clone())
    }
}

// === impl Reason, Cause, Verdict ===

impl Reason {
    /// The word for it in answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Reason::ConsumerOptOut => "consumer_opt_out",
            Reason::InternalSuppression => "internal_suppression",
            Reason::LitigationList => "litigation_list",
            Reason::MatchedSuppressionRule => "matched_suppression_rule",
            Reason::StateDncRegistry => "state_dnc_registry",
            Reason::FederalDncRegistry => "federal_dnc_registry",
            Reason::WirelessList => "wireless_list",
            Reason::PartnerList => "partner_list",
        }
    }
}

impl Cause {
    /// The word for it in answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Cause::NotCovered => "not_covered",
            Cause::Stale => "stale",
            Cause::Unavailable => "unavailable",
            Cause::Restored => "restored",
            Cause::OutsideHours => "outside_hours",
            Cause::NoConsent => "no_consent",
        }
    }
}

impl Verdict {
    /// The verdict of the lists alone, before any policy.
    pub fn of_lists(self) -> Verdict {
        if let Verdict::Unknown(Cause::OutsideHours | Cause::NoConsent) = self { Verdict::Clear } else { self }
    }
}

impl Judgement {
    /// The words for why it is not CLEAR: its reasons, or its cause.
    pub fn grounds(&self) -> Vec<String> {
        match self.verdict {
            Verdict::Unknown(cause) => vec![cause.as_str().into()],
            _ => self.reasons.iter().map(|reason| reason.as_str().into()).collect(),
        }
    }

    /// The registries behind it, each once: those that list the number, or are missing, or else were asked.
    pub fn registries(&self) -> Vec<String> {
        let counts = |evidence: &&Evidence| self.verdict == Verdict::Clear || (evidence.listed && !evidence.lifted);
        let asked = self.evidence.iter().filter(counts).map(|evidence| &evidence.registry);
        let names: BTreeSet<&String> =
            asked.chain(self.missing.iter().filter_map(|list| list.registry.as_ref())).collect();
        names.into_iter().filter(|name| !name.is_empty()).cloned().collect()
    }

    /// The judgement when too few replicas answered.
    pub fn unavailable() -> Judgement {
        Judgement::unknown(Cause::Unavailable)
    }

    fn unknown(cause: Cause) -> Judgement {
        Judgement {
            verdict: Verdict::Unknown(cause),
            reasons: Vec::new(),
            evidence: Vec::new(),
            exemption: None,
            missing: Vec::new(),
            notes: Vec::new(),
            valid_until_ms: None,
            consent: Consent::None,
            line_type: LineType::Unknown,
        }
    }
}

impl Evidence {
    /// What a registry says, as long as it says nothing.
    fn of(registry: String) -> Evidence {
        Evidence { registry, listed: false, version: None, source: None, suppression: None, rule: None, lifted: false }
    }
}

impl LiveFinding {
    /// What judges a check of a suppression in this registry.
    pub fn of(registry: RegistryId, suppression: &Suppression) -> LiveFinding {
        LiveFinding {
            registry,
            id: suppression.id,
            tenant: suppression.tenant,
            scope: suppression.scope.clone(),
            origin: suppression.origin,
        }
    }
}

impl CallScope {
    /// A tenant that does not say for which call it asks.
    pub fn tenant(tenant: TenantId) -> CallScope {
        CallScope { tenant, brand: None, campaign: None }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verdict::Clear => "CLEAR",
            Verdict::Listed => "LISTED",
            Verdict::Unknown(_) => "UNKNOWN",
        })
    }
}

#[cfg(test)]
mod tests;
