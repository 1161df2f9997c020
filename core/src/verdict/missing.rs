//! What keeps a number that nothing lists from being CLEAR: the lists that must cover it and do not, or are too old.

use std::fmt;

use dnc_diagnostic::{Diagnostic, reason};
use jiff::civil::Date;

use crate::number::PhoneNumber;
use crate::registry::{RegistryKind, Source};
use crate::tenant::Tenant;
use crate::view::{Presence, Reach, View, ViewRegistry};

/// A list without which a number is not CLEAR.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Missing {
    /// The registry that lacks it; none if no registry speaks for the number's country.
    pub registry: Option<String>,
    /// Whose numbers the list holds.
    pub kind: RegistryKind,
    /// What is wrong with it.
    pub fault: Fault,
    /// Whether the tenant requires it: no waiver changes that.
    pub required: bool,
}

/// What is wrong with a list that must cover a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fault {
    /// No registry could have it.
    NoRegistry,
    /// The tenant does not hold the registry for the number's area.
    NotHeld,
    /// The registry does not say which country its list is of.
    NoPlace,
    /// The registry is not consulted.
    Disabled,
    /// The registry never had a list.
    NeverLoaded,
    /// The registry's list does not speak for the number's area.
    NotCovered,
    /// The list is too old.
    Stale {
        /// Its own date.
        list_date: Date,
        /// Days that it is older than it may be.
        days: i64,
    },
    /// The list is dated in the future, so its age is unknown.
    Future {
        /// Its own date.
        list_date: Date,
    },
    /// The registry lists the number, and the tenant has neither subscribed to it for the number's area code nor declined it.
    Undecided,
}

/// The lists that are missing for one number and tenant, gathered while its registries are gone through.
pub(super) struct Search<'a> {
    view: &'a View,
    tenant: &'a Tenant,
    number: PhoneNumber,
    today: Date,
    /// Whether a federal list of the number's country covers it, and is fresh.
    federal: bool,
    /// The fewest days after today for which a list that must be current stays so.
    pub(super) days_left: Option<i64>,
    found: Vec<Missing>,
    waivers: Vec<Diagnostic>,
}

// === impl Search ===

impl<'a> Search<'a> {
    pub(super) fn new(view: &'a View, tenant: &'a Tenant, number: PhoneNumber, today: Date) -> Self {
        Search { view, tenant, number, today, federal: false, days_left: None, found: Vec::new(), waivers: Vec::new() }
    }

    /// A registry that answers the tenant covers the number, or must.
    #[inline]
    pub(super) fn note(&mut self, registry: &ViewRegistry) {
        let source = registry.source(self.number).filter(|source| source.list_date <= self.today);
        let days_left = source.map(|source| i64::from(registry.max_age_days) - source.age_days(self.today));
        let is_fresh = days_left.is_some_and(|days| days >= 0);
        self.federal |= is_fresh && registry.kind == RegistryKind::Federal && registry.reach.place.is_some();
        if is_fresh {
            if registry.kind.ages() || self.tenant.terms.requires.registries.contains_key(&registry.id) {
                self.days_left = super::earlier(self.days_left, days_left);
            }
            return;
        }
        if let Some(fault) = self.fault(registry, &registry.reach) {
            self.add(registry, fault, false);
        } else if let Some((waiver, without)) = registry.reach.waiver(self.number.area())
            && self.fault(registry, without).is_some()
        {
            let (name, because) = (&registry.name, &waiver.because);
            self.waivers.push(reason!("waiver", registry = name).message(format!(
                "registry {name} has no current list for this area code, which is waived: {because}"
            )));
        }
    }

    /// A registry that the tenant has not declined may list the number while it is disabled, and nobody can tell.
    #[cold]
    pub(super) fn note_undecided(&mut self, registry: &ViewRegistry) {
        if absence(registry) == Fault::Disabled && registry.reach.owes(self.number.area()) {
            self.add(registry, Fault::Disabled, false);
        }
    }

    /// What is wrong with a registry's list for the number, if the registry has this reach.
    fn fault(&self, registry: &ViewRegistry, reach: &Reach) -> Option<Fault> {
        let area = self.number.area();
        match registry.source(self.number) {
            Some(source) => self.late(registry, source).filter(|_| registry.kind.ages() && reach.owes(area)),
            None if reach.owes(area) || (reach.shares(area) && !self.others_cover(registry)) => Some(absence(registry)),
            None => None,
        }
    }

    /// All that is missing, including what the tenant requires; and a note for each waiver without which more would be missing.
    pub(super) fn finish(mut self) -> (Vec<Missing>, Vec<Diagnostic>) {
        let requires = &self.tenant.terms.requires;
        if requires.federal && !self.federal {
            self.require_federal();
        }
        let area = self.number.area();
        for id in requires.registries.iter().filter(|(_, areas)| areas.contains(area)).map(|(id, _)| *id) {
            match self.view.registry(id) {
                Some(registry) => self.require(registry),
                None => self.found.push(Missing {
                    registry: Some(format!("registry {id}")),
                    kind: RegistryKind::Partner,
                    fault: Fault::NotCovered,
                    required: true,
                }),
            }
        }
        (self.found, self.waivers)
    }

    /// A registry that the tenant requires by its name.
    fn require(&mut self, registry: &ViewRegistry) {
        // Outside of a federal list's country there is nothing on it. Of any other, whoever loaded it said what it covers there.
        let area = self.number.area();
        let is_elsewhere = registry.reach.place.is_some_and(|place| place.excludes(area));
        let source = match registry.kind {
            RegistryKind::Federal => registry.source(self.number),
            _ if is_elsewhere => registry.told(self.number),
            _ => registry.source(self.number),
        };
        let fault = match source {
            _ if !registry.answers(self.tenant, self.number) => Some(Fault::NotHeld),
            None => Some(absence(registry)),
            Some(source) => self.late(registry, source),
        };
        if let Some(fault) = fault {
            self.add(registry, fault, true);
        }
    }

    /// Names the federal registry that could cover the number, if there is one: the nearest to doing so.
    #[cold]
    fn require_federal(&mut self) {
        let could = |registry: &&ViewRegistry| {
            let elsewhere = registry.reach.place.is_some_and(|place| place.excludes(self.number.area()));
            let is_visible = registry.owner.is_none_or(|owner| owner == self.tenant.id);
            let is_retired = registry.reach.presence == Presence::Retired;
            registry.kind == RegistryKind::Federal && is_visible && !is_retired && !elsewhere
        };
        let fault = |registry: &ViewRegistry| match registry.source(self.number) {
            _ if !registry.answers(self.tenant, self.number) => (3, Fault::NotHeld),
            _ if registry.reach.place.is_none() => (2, Fault::NoPlace),
            Some(source) => (0, self.late(registry, source).unwrap_or(Fault::NotCovered)),
            None => (1, absence(registry)),
        };
        let could = self.view.registries.iter().filter(could).map(|registry| (registry, fault(registry)));
        match could.min_by_key(|(_, (far, _))| *far) {
            Some((registry, (_, fault))) => self.add(registry, fault, true),
            None => {
                let (kind, fault) = (RegistryKind::Federal, Fault::NoRegistry);
                self.found.push(Missing { registry: None, kind, fault, required: true });
            }
        }
    }

    /// Whether another list of the same place covers the number.
    #[cold]
    fn others_cover(&self, registry: &ViewRegistry) -> bool {
        self.view.registries.iter().any(|other| {
            other.kind == registry.kind
                && other.reach.place == registry.reach.place
                && other.answers(self.tenant, self.number)
                && other.source(self.number).is_some_and(|source| self.late(other, source).is_none())
        })
    }

    #[inline]
    fn late(&self, registry: &ViewRegistry, source: &Source) -> Option<Fault> {
        if source.list_date > self.today {
            return Some(Fault::Future { list_date: source.list_date });
        }
        let days = source.age_days(self.today) - i64::from(registry.max_age_days);
        (days > 0).then_some(Fault::Stale { list_date: source.list_date, days })
    }

    #[cold]
    fn add(&mut self, registry: &ViewRegistry, fault: Fault, required: bool) {
        if let Some(known) = self.found.iter_mut().find(|known| known.registry.as_ref() == Some(&registry.name)) {
            known.required |= required;
            return;
        }
        self.found.push(Missing { registry: Some(registry.name.clone()), kind: registry.kind, fault, required });
    }
}

/// Why a registry does not cover a number.
fn absence(registry: &ViewRegistry) -> Fault {
    match registry.reach.presence {
        Presence::Disabled => Fault::Disabled,
        Presence::NeverLoaded => Fault::NeverLoaded,
        Presence::Loaded | Presence::Retired => Fault::NotCovered,
    }
}

// === impl Missing ===

impl Missing {
    /// What is to be done about it, in words for people. What stands in capitals is for them to fill in.
    pub fn remedy(&self) -> String {
        let name = self.registry.as_deref().unwrap_or("NAME");
        let act = match self.fault {
            Fault::NoRegistry => {
                let kind = self.kind;
                return format!(
                    "create one and load its list: dnc registry create NAME --type {kind} --jurisdiction CODE"
                );
            }
            Fault::NotHeld => {
                return format!(
                    "if the tenant may use the list, subscribe: dnc tenant update TENANT --subscribe {name}=AREA"
                );
            }
            Fault::Undecided => {
                return format!(
                    "subscribe with dnc tenant update TENANT --subscribe {name}=all, or decline it: dnc tenant update \
                     TENANT --declines {name}"
                );
            }
            Fault::Future { .. } => {
                format!("load the list again with the correct date: dnc import --registry {name} --force FILE")
            }
            Fault::NoPlace => return format!("set its jurisdiction: dnc registry update {name} --jurisdiction CODE"),
            Fault::Disabled => format!("enable it: dnc registry update {name} --enabled true"),
            Fault::NeverLoaded | Fault::NotCovered => format!("load a list: dnc import --registry {name} FILE"),
            Fault::Stale { .. } => format!("load a newer list: dnc import --registry {name} FILE"),
        };
        if self.required {
            return act;
        }
        format!(
            "{act}; or, if you do not need it there, waive it: dnc registry update {name} --waive AREA --because \
             REASON"
        )
    }
}

impl fmt::Display for Missing {
    /// What is wrong, in words for people.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.registry.as_deref().unwrap_or_default();
        match self.fault {
            Fault::NoRegistry => write!(f, "there is no {} registry for the number's country", self.kind),
            Fault::NotHeld => write!(f, "the tenant is not subscribed to registry {name} for this area code"),
            Fault::Undecided => {
                write!(f, "the number is on registry {name}, which the tenant has neither subscribed to nor declined")
            }
            Fault::Future { list_date } => {
                write!(f, "the list in registry {name} is dated in the future ({list_date})")
            }
            Fault::NoPlace => write!(f, "registry {name} has no valid jurisdiction"),
            Fault::Disabled => write!(f, "registry {name} must cover the number, but is disabled"),
            Fault::NeverLoaded => write!(f, "registry {name} must cover the number, but no list has been loaded"),
            Fault::NotCovered => write!(f, "registry {name} must cover the number, but has no list for this area code"),
            Fault::Stale { list_date, days } => {
                let s = if days == 1 { "" } else { "s" };
                write!(f, "the list in registry {name} is dated {list_date} and expired {days} day{s} ago")
            }
        }
    }
}

// === impl Fault ===

impl Fault {
    /// The word for it in answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Fault::NoRegistry => "no_registry",
            Fault::NotHeld | Fault::Undecided => "not_held",
            Fault::NoPlace => "no_jurisdiction",
            Fault::Disabled => "disabled",
            Fault::NeverLoaded => "never_loaded",
            Fault::NotCovered => "not_covered",
            Fault::Stale { .. } | Fault::Future { .. } => "stale",
        }
    }
}
