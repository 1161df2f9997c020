//! Decides whether a tenant may call a number, from the replicas' lookup results and the [`View`]: the registries,
//! tenants and rules at one catalog revision.
//!
//! A number is LISTED if it matches one of the tenant's suppressions (opt-outs), a rule, or a list that the tenant
//! uses, unless an exemption overrides that listing. Exemptions override only federal and state lists, never an opt-out
//! or a rule. LISTED takes precedence over UNKNOWN. Any other number is CLEAR only if every list that must cover the
//! number does so and is current. If that cannot be established, it is UNKNOWN.

mod class;
mod exemptions;
pub mod gate;
pub mod hits;
mod line_type;
mod missing;
pub mod read_rule;
mod state_rules;

use std::collections::BTreeSet;
use std::fmt;

use dnc_diagnostic::Diagnostic;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

pub use self::class::OwnValues;
use self::exemptions::{active_relationship, apply_exemptions, consent};
use self::missing::CoverageCheck;
pub use self::missing::{ListFault, MissingList};
use self::state_rules::ActiveRelationship;
pub use self::state_rules::{StateFacts, StateRulesResult};
use crate::base::ids::{RegistryId, RequestId, TenantId, VersionId};
use crate::catalog::tenant::Tenant;
use crate::catalog::view::{View, ViewRegistry};
use crate::number::PhoneNumber;
use crate::optouts::exemption::{Basis, Exemption};
use crate::optouts::suppression::{Origin, Scope, Suppression};
use crate::policy::{Consent, ConsentPlace, LineType, PolicyMode, Purpose, StateSet};
use crate::registry::{RegistryKind, SourceFile};

const REPLACEMENT_NOTE: &str = "the server cannot read its backup location, so another server may have replaced it";
const HANDOVER_NOTE: &str = "the server that this one replaces is back, and its last changes have not arrived yet";
const OTHER_CAMPAIGN_NOTE: &str = "the consumer opted out of another campaign. For marketing, FCC rules apply that opt-out to all campaigns: \
    see the tenant setting opt_outs_across_campaigns";

/// The result of a check. Only a `Clear` number may be called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// No listing applies, and every required list covers the number.
    Clear,
    /// An opt-out, a rule or a list blocks the number.
    Listed,
    /// The call cannot be confirmed as allowed.
    Unknown(Cause),
}

/// Why a verdict is UNKNOWN.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Cause {
    /// A required list does not cover the number's area, or the tenant is not subscribed to it.
    NotCovered,
    /// A list that covers the number is past its maximum age.
    Stale,
    /// Too few replicas responded, or the server cannot tell whether it was replaced.
    Unavailable,
    /// The cluster was restored from a backup or the number's shard was recovered, and no operator has confirmed that
    /// the missing opt-outs were re-entered.
    Restored,
    /// The lists allow the call, but the enforced calling hours do not.
    OutsideHours,
    /// The lists allow the call, but it lacks the consent that the tenant enforces.
    NoConsent,
    /// The lists that were checked allow the call, but the enforced state rules do not.
    StateRules,
    /// The call is otherwise allowed, but the number has reached an enforced attempt limit, or may have.
    AttemptLimit,
}

/// Why a number is LISTED. Results report reasons in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Reason {
    /// The consumer requested not to be called.
    ConsumerOptOut,
    /// The company added the number to its internal DNC list.
    InternalSuppression,
    LitigationList,
    /// A rule matches the number.
    MatchedSuppressionRule,
    StateDncRegistry,
    /// A country's registry.
    FederalDncRegistry,
    WirelessList,
    PartnerList,
}

/// A list, opt-out or rule that a verdict is based on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Evidence {
    /// The registry's name; empty for a rule.
    pub registry: String,
    /// Whether this source lists the number.
    pub listed: bool,
    /// The list version that was checked. `None` for an opt-out or a rule.
    pub version: Option<VersionId>,
    /// The file that the version's data for the number's area came from. `None` for an opt-out or a rule.
    pub source: Option<SourceFile>,
    /// The ID of the matching opt-out.
    pub suppression: Option<RequestId>,
    /// The ID and description of the matching rule.
    pub rule: Option<(RequestId, String)>,
    /// Whether an exemption overrides this listing.
    pub overridden: bool,
}

/// A verdict with its reasons and evidence.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Evaluation {
    /// Whether the number may be called.
    pub verdict: Verdict,
    /// Why the number is LISTED, sorted and without duplicates.
    pub reasons: Vec<Reason>,
    /// Every listing of the number, overridden or not. Unless the verdict is LISTED, also the other lists that were
    /// checked.
    pub evidence: Vec<Evidence>,
    /// The ID and basis of the first exemption that overrides a listing.
    pub exemption: Option<(RequestId, Basis)>,
    /// Whether written consent made up for a state's list that would otherwise have been needed.
    pub has_consent_instead_of_list: bool,
    /// The required lists that prevent CLEAR because they do not cover the number or are too old.
    pub missing: Vec<MissingList>,
    /// Circumstances behind the verdict that a client might not expect, such as a waiver.
    pub notes: Vec<Diagnostic>,
    /// For CLEAR: when the first list or exemption that it relies on expires, in milliseconds since 1970.
    pub valid_until_ms: Option<u64>,
    /// The consent on record for the call's brand: for marketing, and for informational calls alone.
    pub consent: Consent,
    pub informational_consent: Consent,
    pub line_type: LineType,
    pub consent_place: ConsentPlace,
    pub state_facts: StateFacts,
    pub state_rules: Option<StateRulesResult>,
    /// Set by the check pipeline, and never cached.
    pub attempts: Option<Box<crate::policy::AttemptsResult>>,
}

/// The tenant, brand and campaign that a check is made for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CallScope {
    /// The tenant whose lists, opt-outs and rules apply.
    pub tenant: TenantId,
    /// The call's brand, if known.
    pub brand: Option<String>,
    /// The call's campaign, if known.
    pub campaign: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckTime {
    /// The UTC date, which determines the age of lists and business relationships.
    pub today: Date,
    /// Milliseconds since 1970.
    pub ms: u64,
}

/// The replicas' lookup results for one number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matches {
    /// The imported lists whose active version contains the number.
    pub lists: Vec<RegistryId>,
    /// The number's opt-outs, for all tenants.
    pub opt_outs: Vec<OptOutMatch>,
    /// The exemptions, for all tenants, that appear in every replica response that was used.
    pub exemptions: Vec<Exemption>,
}

/// The fields of a suppression that are needed to evaluate a check.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OptOutMatch {
    /// The internal registry that contains the opt-out.
    pub registry: RegistryId,
    pub id: RequestId,
    /// The owning tenant.
    pub tenant: TenantId,
    /// The calls that the opt-out applies to.
    pub scope: Scope,
    /// Who requested the opt-out.
    pub origin: Origin,
}

/// Computes the verdict for one number and one call.
pub fn evaluate(number: PhoneNumber, matches: &Matches, view: &View, call: &CallScope, now: CheckTime) -> Evaluation {
    let Some(tenant) = view.tenant(call.tenant).filter(|tenant| tenant.options.suspended.is_none()) else {
        // Nothing is CLEAR for a tenant that this view does not know, or that is suspended.
        return Evaluation::unknown(Cause::NotCovered);
    };
    let (mut missing, mut notes) = (Vec::new(), Vec::new());
    let mut listings = Vec::with_capacity(matches.opt_outs.len() + matches.lists.len());
    listings.extend(opt_out_listings(matches, view, tenant, call));
    listings.extend(rule_listings(number, view, call));
    for id in &matches.lists {
        match view.registry(*id) {
            Some(registry) if registry.applies_to(tenant, number) => {
                listings.extend(reason_of(registry.kind).map(|reason| (reason, list_evidence(registry, number, true))));
            }
            Some(registry) if registry.is_undecided_by(tenant) => missing.push(MissingList {
                registry: Some(registry.name.clone()),
                kind: registry.kind,
                fault: ListFault::Undecided,
                required: false,
            }),
            // The tenant does not use this list.
            Some(_) => {}
            // Only registries in the view are queried. If an unknown one appears anyway, fail safe and treat it as a
            // listing.
            None => {
                let evidence = Evidence { listed: true, ..Evidence::new(format!("registry {id}")) };
                listings.push((Reason::PartnerList, evidence));
            }
        }
    }
    let applies = |exemption: &&Exemption| {
        exemption.tenant == tenant.id
            && !exemption.has_expired(now.ms)
            && exemption.applies_to_brand(call.brand.as_deref())
    };
    let exemptions: Vec<&Exemption> = matches.exemptions.iter().filter(applies).collect();
    let (exemption, exempt_until_ms) = apply_exemptions(&mut listings, &exemptions, view, tenant, now, &mut notes);
    let [(consent, consent_until_ms), (informational_consent, informational_until_ms)] =
        [false, true].map(|is_informational| consent(&exemptions, is_informational, tenant, now));
    let relationships = exemptions.iter().filter_map(|exemption| active_relationship(exemption, tenant, now)).collect();
    let relies_on_relationship = exemption.is_some() && consent < Consent::Written;
    let written_until_ms = (consent == Consent::Written).then(|| consent_until_ms.unwrap_or(u64::MAX));
    let state_facts =
        StateFacts::new(number, (view, tenant), relationships, relies_on_relationship, written_until_ms, now.today);
    let (line_type, landline_days) = LineType::for_number(number, &matches.lists, view, tenant, now.today);
    listings.sort_by_key(|(reason, _)| *reason);
    let mut reasons: Vec<Reason> = listings.iter().filter(|(_, e)| !e.overridden).map(|(reason, _)| *reason).collect();
    reasons.dedup();
    // `collect` would shrink the buffer in place, which costs more than a new one.
    let mut evidence = Vec::with_capacity(listings.len());
    evidence.extend(listings.into_iter().map(|(_, evidence)| evidence));
    let base =
        Evaluation { exemption, consent, informational_consent, line_type, state_facts, ..Evaluation::unavailable() };
    let finish = |evaluation: Evaluation| {
        evaluation.with_state_rules(StateSet::default(), view, tenant, now).without_unused_consent_end()
    };
    if !reasons.is_empty() {
        return finish(Evaluation { verdict: Verdict::Listed, reasons, evidence, missing, notes, ..base });
    }
    let mut coverage = CoverageCheck::new(view, tenant, number, now.today);
    for registry in
        view.registries.iter().filter(|registry| !registry.kind.is_line_type() && registry.applies_to(tenant, number))
    {
        // Every checked list is evidence, including one that was declared to cover everything but effectively covers
        // less.
        if registry.declared_source(number).is_some() && !evidence.iter().any(|e| e.registry == registry.name) {
            evidence.push(list_evidence(registry, number, /* listed */ false));
        }
        coverage.visit(registry);
    }
    for registry in
        view.registries.iter().filter(|registry| registry.active.is_none() && registry.is_undecided_by(tenant))
    {
        coverage.visit_undecided(registry);
    }
    let expiry_ms = |days_remaining: Option<i64>| days_remaining.map(|days| now.midnight_ms(days + 1));
    let mut valid_until_ms = earlier(expiry_ms(coverage.days_remaining), exempt_until_ms);
    if tenant.options.policies.may_enforce_consent() {
        valid_until_ms = [valid_until_ms, consent_until_ms, informational_until_ms, expiry_ms(landline_days)]
            .into_iter()
            .flatten()
            .min();
    }
    if tenant.options.policies.state_rules == PolicyMode::Enforce && exemption.is_some() {
        // A state may not recognize the relationship that remains after the consent.
        valid_until_ms = earlier(valid_until_ms, consent_until_ms);
    }
    let (mut uncovered, waivers) = coverage.finish();
    uncovered.retain(|list| missing.iter().all(|existing| existing.registry != list.registry));
    missing.extend(uncovered);
    // Written consent would override a state's listing, so that list cannot matter.
    let is_needless =
        |list: &MissingList| consent == Consent::Written && list.kind == RegistryKind::State && !list.required;
    let has_consent_instead_of_list = missing.iter().any(is_needless);
    if has_consent_instead_of_list {
        missing.retain(|list| !is_needless(list));
        valid_until_ms = earlier(valid_until_ms, consent_until_ms);
    }
    // A cluster that awaits its restore rejects lists, so advice to load one would mislead.
    if view.restore_unconfirmed && view.versions().next().is_none() {
        missing.clear();
    }
    let verdict = match missing
        .iter()
        .any(|missing| !matches!(missing.fault, ListFault::Stale { .. } | ListFault::Future { .. }))
    {
        true => Verdict::Unknown(Cause::NotCovered),
        false if !missing.is_empty() => Verdict::Unknown(Cause::Stale),
        false if view.restore_unconfirmed || view.is_shard_unconfirmed(number) => Verdict::Unknown(Cause::Restored),
        false if view.may_be_replaced => {
            // Reference: The server cannot read its backup location since it started, so another server may have
            // replaced it; reconnect the location, or confirm that no other server was restored.
            notes.push(dnc_diagnostic::reason!("replacement_unchecked").warning(REPLACEMENT_NOTE));
            Verdict::Unknown(Cause::Unavailable)
        }
        false if view.awaits_handover => {
            // Reference: The server that this one replaces is back, and its last changes have not arrived yet; retry.
            notes.push(dnc_diagnostic::reason!("handover_pending").warning(HANDOVER_NOTE));
            Verdict::Unknown(Cause::Unavailable)
        }
        false => Verdict::Clear,
    };
    if verdict == Verdict::Clear {
        notes.extend(waivers);
        let is_for_campaign =
            |entry: &OptOutMatch| entry.origin == Origin::Consumer && matches!(entry.scope, Scope::Campaign(_));
        if matches.opt_outs.iter().any(|entry| entry.tenant == tenant.id && is_for_campaign(entry)) {
            // Reference: The number has an opt-out for another campaign, which does not block this call.
            notes.push(dnc_diagnostic::reason!("opt_out_in_other_campaign").warning(OTHER_CAMPAIGN_NOTE));
        }
    }
    let valid_until_ms = valid_until_ms.filter(|_| verdict == Verdict::Clear);
    finish(Evaluation { verdict, evidence, missing, notes, valid_until_ms, has_consent_instead_of_list, ..base })
}

/// Returns the tenant's opt-outs that apply to this call.
fn opt_out_listings(
    matches: &Matches,
    view: &View,
    tenant: &Tenant,
    call: &CallScope,
) -> impl Iterator<Item = (Reason, Evidence)> {
    let (brand, campaign) = (call.brand.as_deref(), call.campaign.as_deref());
    let applicable = matches.opt_outs.iter().filter(move |e| {
        e.tenant == call.tenant && tenant.options.opt_out_applies(&e.scope, e.origin, brand, campaign)
    });
    applicable.map(|entry| {
        let reason = match entry.origin {
            Origin::Consumer => Reason::ConsumerOptOut,
            Origin::Company => Reason::InternalSuppression,
        };
        // Fail safe: an opt-out still applies if its registry is retired or not in this view.
        let name = view.registry(entry.registry).map(|registry| registry.name.clone());
        let registry = name.unwrap_or_else(|| format!("registry {}", entry.registry));
        (reason, Evidence { listed: true, suppression: Some(entry.id), ..Evidence::new(registry) })
    })
}

fn rule_listings(number: PhoneNumber, view: &View, call: &CallScope) -> impl Iterator<Item = (Reason, Evidence)> {
    let matching = view.rules.matching(number, call.tenant);
    matching.into_iter().map(|rule| {
        let details = Some((rule.id, rule.description.clone()));
        (Reason::MatchedSuppressionRule, Evidence { listed: true, rule: details, ..Evidence::new(String::new()) })
    })
}

fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    one.into_iter().chain(other).min()
}

impl CheckTime {
    /// The start of a UTC day.
    pub(crate) fn start_ms(self, day: Date) -> u64 {
        self.midnight_ms((day - self.today).get_days().into())
    }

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

fn list_evidence(registry: &ViewRegistry, number: PhoneNumber, listed: bool) -> Evidence {
    Evidence {
        listed,
        version: registry.active.as_ref().map(|active| active.id),
        source: registry.declared_source(number).cloned(),
        ..Evidence::new(registry.name.clone())
    }
}

// === impl Reason, Cause, Verdict ===

impl Reason {
    /// Returns the name used in the API.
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
    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Cause::NotCovered => "not_covered",
            Cause::Stale => "stale",
            Cause::Unavailable => "unavailable",
            Cause::Restored => "restored",
            Cause::OutsideHours => "outside_hours",
            Cause::NoConsent => "no_consent",
            Cause::StateRules => "state_rules",
            Cause::AttemptLimit => "attempt_limit",
        }
    }
}

impl Verdict {
    /// The verdict of the lists alone, before any policy.
    pub fn before_policies(self) -> Verdict {
        if let Verdict::Unknown(Cause::OutsideHours | Cause::NoConsent | Cause::StateRules | Cause::AttemptLimit) = self
        {
            Verdict::Clear
        } else {
            self
        }
    }
}

impl Evaluation {
    /// The consent on record for a call. One whose purpose is unknown may be marketing.
    pub fn consent_for(&self, purpose: Option<Purpose>) -> Consent {
        if purpose == Some(Purpose::Informational) {
            self.consent.max(self.informational_consent)
        } else {
            self.consent
        }
    }

    /// Returns the API names of the reasons (LISTED) or the cause (UNKNOWN). Empty for CLEAR.
    pub fn reason_codes(&self) -> Vec<String> {
        match self.verdict {
            Verdict::Unknown(cause) => vec![cause.as_str().into()],
            _ => self.reasons.iter().map(|reason| reason.as_str().into()).collect(),
        }
    }

    /// Returns the distinct registries behind the verdict: those that list the number or are missing, or for CLEAR,
    /// those that were checked.
    pub fn registries(&self) -> Vec<String> {
        let is_relevant =
            |evidence: &&Evidence| self.verdict == Verdict::Clear || (evidence.listed && !evidence.overridden);
        let relevant = self.evidence.iter().filter(is_relevant).map(|evidence| &evidence.registry);
        let names: BTreeSet<&String> =
            relevant.chain(self.missing.iter().filter_map(|list| list.registry.as_ref())).collect();
        names.into_iter().filter(|name| !name.is_empty()).cloned().collect()
    }

    /// Returns the result for a check to which too few replicas responded.
    pub fn unavailable() -> Evaluation {
        Evaluation::unknown(Cause::Unavailable)
    }

    fn unknown(cause: Cause) -> Evaluation {
        Evaluation {
            verdict: Verdict::Unknown(cause),
            reasons: Vec::new(),
            evidence: Vec::new(),
            exemption: None,
            has_consent_instead_of_list: false,
            missing: Vec::new(),
            notes: Vec::new(),
            valid_until_ms: None,
            consent: Consent::None,
            informational_consent: Consent::None,
            line_type: LineType::Unknown,
            consent_place: ConsentPlace::default(),
            state_facts: StateFacts::default(),
            state_rules: None,
            attempts: None,
        }
    }
}

impl Evidence {
    /// Creates evidence with only a registry name.
    fn new(registry: String) -> Evidence {
        Evidence {
            registry,
            listed: false,
            version: None,
            source: None,
            suppression: None,
            rule: None,
            overridden: false,
        }
    }
}

impl OptOutMatch {
    /// Extracts the fields that checks need from a suppression in `registry`.
    pub fn new(registry: RegistryId, suppression: &Suppression) -> OptOutMatch {
        OptOutMatch {
            registry,
            id: suppression.id,
            tenant: suppression.tenant,
            scope: suppression.scope.clone(),
            origin: suppression.origin,
        }
    }
}

impl CallScope {
    /// Creates a scope with no brand or campaign.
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
