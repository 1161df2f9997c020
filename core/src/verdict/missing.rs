//! Finds the lists that keep an unlisted number from being CLEAR: those that must cover it but do not, or are too old.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

use std::fmt;

use dnc_diagnostic::{Diagnostic, reason};
use jiff::civil::Date;

use crate::catalog::tenant::Tenant;
use crate::catalog::view::{ListAvailability, RegistryCoverage, View, ViewRegistry};
use crate::number::PhoneNumber;
use crate::number::jurisdiction::Jurisdiction;
use crate::registry::{RegistryKind, SourceFile};

/// A list that must be present and current before a number can be CLEAR.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MissingList {
    /// The registry that lacks the list, or `None` if there is no registry for the number's country.
    pub registry: Option<String>,
    pub kind: RegistryKind,
    /// Why the list cannot be used.
    pub fault: ListFault,
    /// Whether the tenant requires the list, in which case waivers do not apply.
    pub required: bool,
}

/// Why a list that must cover a number cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListFault {
    /// No suitable registry exists.
    NoRegistry,
    /// The tenant is not subscribed to the registry for the number's area.
    NotSubscribed,
    /// The registry has no valid jurisdiction.
    NoJurisdiction,
    Disabled,
    /// The registry never had a list.
    NeverLoaded,
    /// The registry's list does not cover the number's area.
    NotCovered,
    /// The list is too old.
    Stale {
        /// The publisher's date for the list.
        list_date: Date,
        /// The number of days past the maximum age.
        days: i64,
    },
    /// The list is dated in the future, so its age is unknown.
    Future {
        /// The publisher's date for the list.
        list_date: Date,
    },
    /// The registry lists the number, and the tenant has neither subscribed to it for the number's area code nor
    /// declined it.
    Undecided,
    /// The tenant's FTC subscription has expired.
    Lapsed {
        last_day: Date,
    },
}

/// Accumulates the missing lists for one number as the tenant's registries are visited.
pub(super) struct CoverageCheck<'a> {
    view: &'a View,
    tenant: &'a Tenant,
    number: PhoneNumber,
    today: Date,
    /// Whether a current federal list of the number's country covers it.
    has_federal_coverage: bool,
    /// The number of days after today for which every list that must be current stays current.
    pub(super) days_remaining: Option<i64>,
    missing: Vec<MissingList>,
    waivers: Vec<Diagnostic>,
}

// === impl CoverageCheck ===

impl<'a> CoverageCheck<'a> {
    pub(super) fn new(view: &'a View, tenant: &'a Tenant, number: PhoneNumber, today: Date) -> Self {
        CoverageCheck {
            view,
            tenant,
            number,
            today,
            has_federal_coverage: false,
            days_remaining: None,
            missing: Vec::new(),
            waivers: Vec::new(),
        }
    }

    /// Records whether a registry that the tenant uses covers the number, or should and does not.
    #[inline]
    pub(super) fn visit(&mut self, registry: &ViewRegistry) {
        if let Some(last_day) = self.tenant.options.ftc_subscription.expires_on {
            self.visit_subscription(registry, last_day);
        }
        let source = registry.source(self.number).filter(|source| source.list_date <= self.today);
        let days_remaining = source.map(|source| registry.age_limit.days_left(source.list_date, self.today));
        let is_fresh = days_remaining.is_some_and(|days| days >= 0);
        self.has_federal_coverage |=
            is_fresh && registry.kind == RegistryKind::Federal && registry.coverage.jurisdiction.is_some();
        if is_fresh {
            if registry.kind.can_expire() || self.tenant.terms.requires.registries.contains_key(&registry.id) {
                self.days_remaining = super::earlier(self.days_remaining, days_remaining);
            }
            return;
        }
        if let Some(fault) = self.fault(registry, &registry.coverage) {
            self.add(registry, fault, /* required */ false);
        } else if let Some((waiver, unwaived)) = registry.coverage.waiver(self.number.area())
            && self.fault(registry, unwaived).is_some()
        {
            let (name, justification) = (&registry.name, &waiver.justification);
            // Reference: A registry has no current list for some area codes, and a waiver lets numbers there be CLEAR
            // without one.
            self.waivers.push(reason!("waiver", registry = name).warning(format!(
                "registry {name} has no current list for this area code, which is waived: {justification}"
            )));
        }
    }

    /// The National DNC Registry covers a number only while the seller's own subscription lasts. No waiver applies.
    fn visit_subscription(&mut self, registry: &ViewRegistry, last_day: Date) {
        if registry.kind != RegistryKind::Federal
            || registry.coverage.jurisdiction != Some(Jurisdiction::UNITED_STATES)
            || registry.source(self.number).is_none()
        {
            return;
        }
        match (last_day - self.today).get_days().into() {
            ..0 => self.add(registry, ListFault::Lapsed { last_day }, /* required */ true),
            days => self.days_remaining = super::earlier(self.days_remaining, Some(days)),
        }
    }

    /// A disabled registry that the tenant has not declined might list the number but cannot be checked, so it counts
    /// as missing.
    #[cold]
    pub(super) fn visit_undecided(&mut self, registry: &ViewRegistry) {
        if uncovered_fault(registry) == ListFault::Disabled && registry.coverage.must_cover(self.number.area()) {
            self.add(registry, ListFault::Disabled, /* required */ false);
        }
    }

    /// Returns the problem with a registry's list for the number, if any, assuming the given `coverage`.
    fn fault(&self, registry: &ViewRegistry, coverage: &RegistryCoverage) -> Option<ListFault> {
        let area = self.number.area();
        match registry.source(self.number) {
            Some(source) => {
                self.age_fault(registry, source).filter(|_| registry.kind.can_expire() && coverage.must_cover(area))
            }
            None if coverage.must_cover(area)
                || (coverage.must_cover_jointly(area) && !self.others_cover(registry)) =>
            {
                Some(uncovered_fault(registry))
            }
            None => None,
        }
    }

    /// Returns all missing lists, including those that the tenant requires, and a note for each waiver that excused
    /// one.
    pub(super) fn finish(mut self) -> (Vec<MissingList>, Vec<Diagnostic>) {
        let requires = &self.tenant.terms.requires;
        if requires.federal && !self.has_federal_coverage {
            self.require_federal();
        }
        let area = self.number.area();
        for id in requires.registries.iter().filter(|(_, areas)| areas.contains(area)).map(|(id, _)| *id) {
            match self.view.registry(id) {
                Some(registry) => self.require(registry),
                None => self.missing.push(MissingList {
                    registry: Some(format!("registry {id}")),
                    kind: RegistryKind::Partner,
                    fault: ListFault::NotCovered,
                    required: true,
                }),
            }
        }
        (self.missing, self.waivers)
    }

    /// Checks a registry that the tenant explicitly requires.
    fn require(&mut self, registry: &ViewRegistry) {
        // A federal list has no numbers outside its country. For other kinds, trust the coverage declared at import.
        let area = self.number.area();
        let is_elsewhere = registry.coverage.jurisdiction.is_some_and(|jurisdiction| jurisdiction.excludes(area));
        let source = match registry.kind {
            RegistryKind::Federal => registry.source(self.number),
            _ if is_elsewhere => registry.declared_source(self.number),
            _ => registry.source(self.number),
        };
        let fault = match source {
            _ if !registry.applies_to(self.tenant, self.number) => Some(ListFault::NotSubscribed),
            None => Some(uncovered_fault(registry)),
            Some(source) => self.age_fault(registry, source),
        };
        if let Some(fault) = fault {
            self.add(registry, fault, /* required */ true);
        }
    }

    /// Reports missing federal coverage against the registry that comes closest to providing it (the lowest rank
    /// below), if there is one.
    #[cold]
    fn require_federal(&mut self) {
        let eligible = |registry: &&ViewRegistry| {
            let elsewhere =
                registry.coverage.jurisdiction.is_some_and(|jurisdiction| jurisdiction.excludes(self.number.area()));
            let is_visible = registry.owner.is_none_or(|owner| owner == self.tenant.id);
            let is_retired = registry.coverage.availability == ListAvailability::Retired;
            registry.kind == RegistryKind::Federal && is_visible && !is_retired && !elsewhere
        };
        let fault = |registry: &ViewRegistry| match registry.source(self.number) {
            _ if !registry.applies_to(self.tenant, self.number) => (3, ListFault::NotSubscribed),
            _ if registry.coverage.jurisdiction.is_none() => (2, ListFault::NoJurisdiction),
            Some(source) => (0, self.age_fault(registry, source).unwrap_or(ListFault::NotCovered)),
            None => (1, uncovered_fault(registry)),
        };
        let eligible = self.view.registries.iter().filter(eligible).map(|registry| (registry, fault(registry)));
        match eligible.min_by_key(|(_, (rank, _))| *rank) {
            Some((registry, (_, fault))) => self.add(registry, fault, /* required */ true),
            None => {
                let (kind, fault) = (RegistryKind::Federal, ListFault::NoRegistry);
                self.missing.push(MissingList { registry: None, kind, fault, required: true });
            }
        }
    }

    /// Returns whether another current list of the same kind and jurisdiction covers the number.
    #[cold]
    fn others_cover(&self, registry: &ViewRegistry) -> bool {
        self.view.registries.iter().any(|other| {
            other.kind == registry.kind
                && other.coverage.jurisdiction == registry.coverage.jurisdiction
                && other.applies_to(self.tenant, self.number)
                && other.source(self.number).is_some_and(|source| self.age_fault(other, source).is_none())
        })
    }

    #[inline]
    fn age_fault(&self, registry: &ViewRegistry, source: &SourceFile) -> Option<ListFault> {
        if source.list_date > self.today {
            return Some(ListFault::Future { list_date: source.list_date });
        }
        let days = -registry.age_limit.days_left(source.list_date, self.today);
        (days > 0).then_some(ListFault::Stale { list_date: source.list_date, days })
    }

    #[cold]
    fn add(&mut self, registry: &ViewRegistry, fault: ListFault, required: bool) {
        if let Some(existing) =
            self.missing.iter_mut().find(|existing| existing.registry.as_ref() == Some(&registry.name))
        {
            existing.required |= required;
            return;
        }
        self.missing.push(MissingList { registry: Some(registry.name.clone()), kind: registry.kind, fault, required });
    }
}

/// Why a registry does not cover a number.
fn uncovered_fault(registry: &ViewRegistry) -> ListFault {
    match registry.coverage.availability {
        ListAvailability::Disabled => ListFault::Disabled,
        ListAvailability::NeverLoaded => ListFault::NeverLoaded,
        ListAvailability::Loaded | ListAvailability::Retired => ListFault::NotCovered,
    }
}

// === impl MissingList ===

impl MissingList {
    /// Returns a suggested fix for the user. Uppercase words are placeholders.
    pub fn remedy(&self) -> String {
        let name = self.registry.as_deref().unwrap_or("NAME");
        let action = match self.fault {
            ListFault::NoRegistry => {
                let kind = self.kind;
                return format!(
                    "create one and load its list: dnc registry add NAME --type {kind} --jurisdiction CODE"
                );
            }
            ListFault::NotSubscribed => {
                return format!(
                    "if the tenant may use the list, subscribe: dnc tenant update TENANT --subscribe {name}=AREA"
                );
            }
            ListFault::Undecided => {
                return format!(
                    "subscribe with dnc tenant update TENANT --subscribe {name}=all, or decline it: dnc tenant update \
                     TENANT --declines {name}"
                );
            }
            ListFault::Lapsed { .. } => {
                "renew it with the FTC, and enter its new last day: dnc tenant update TENANT --ftc-expires DATE".into()
            }
            ListFault::Future { .. } => {
                format!("load the list again with the correct date: dnc import --registry {name} --force FILE")
            }
            ListFault::NoJurisdiction => {
                return format!("set its jurisdiction: dnc registry update {name} --jurisdiction CODE");
            }
            ListFault::Disabled => format!("enable it: dnc registry update {name} --enabled true"),
            ListFault::NeverLoaded | ListFault::NotCovered => format!("load a list: dnc import --registry {name} FILE"),
            ListFault::Stale { .. } => format!("load a newer list: dnc import --registry {name} FILE"),
        };
        if self.required {
            return action;
        }
        format!(
            "{action}; or, if you do not need it there, waive it: dnc registry update {name} --waive AREA --because \
             REASON"
        )
    }
}

impl fmt::Display for MissingList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.registry.as_deref().unwrap_or_default();
        match self.fault {
            ListFault::NoRegistry => write!(f, "there is no {} registry for the number's country", self.kind),
            ListFault::NotSubscribed => write!(f, "the tenant is not subscribed to registry {name} for this area code"),
            ListFault::Undecided => {
                write!(f, "the number is on registry {name}, which the tenant has neither subscribed to nor declined")
            }
            ListFault::Lapsed { last_day } => {
                write!(f, "the company's FTC subscription, which registry {name} needs, expired on {last_day}")
            }
            ListFault::Future { list_date } => {
                write!(f, "the list in registry {name} is dated in the future ({list_date})")
            }
            ListFault::NoJurisdiction => write!(f, "registry {name} has no valid jurisdiction"),
            ListFault::Disabled => write!(f, "registry {name} must cover the number, but is disabled"),
            ListFault::NeverLoaded => write!(f, "registry {name} must cover the number, but no list has been loaded"),
            ListFault::NotCovered => {
                write!(f, "registry {name} must cover the number, but has no list for this area code")
            }
            ListFault::Stale { list_date, days } => {
                let s = if days == 1 { "" } else { "s" };
                write!(f, "the list in registry {name} is dated {list_date} and expired {days} day{s} ago")
            }
        }
    }
}

// === impl ListFault ===

impl ListFault {
    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            ListFault::NoRegistry => "no_registry",
            ListFault::NotSubscribed | ListFault::Undecided | ListFault::Lapsed { .. } => "not_held",
            ListFault::NoJurisdiction => "no_jurisdiction",
            ListFault::Disabled => "disabled",
            ListFault::NeverLoaded => "never_loaded",
            ListFault::NotCovered => "not_covered",
            ListFault::Stale { .. } | ListFault::Future { .. } => "stale",
        }
    }
}
