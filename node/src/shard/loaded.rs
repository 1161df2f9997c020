//! The state of a replica and what is made from it in memory. They are published together, so that a
//! reader never asks the filters of one state for the records of another.

use std::collections::HashMap;
use std::sync::Arc;

use dnc_consensus::Keyspace;
use dnc_core::codec;
use dnc_core::ids::{RegistryId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::Suppression;
use parking_lot::RwLock;

use super::bloom::{Bloom, Growth};
use super::keys::{self, BundleId, EntryName, ExemptionName, LiveKey};
use super::live_index::{Builder, Effect, LiveIndex};
use super::records::{EntryValue, Kept};
use super::{ShardError, scan_uncached};

/// Entries of the index that a growing filter takes at a time: a write waits for them, and checks wait behind it.
const GROWTH_STEP: usize = 1_024;

/// A state, its index and its filters.
pub struct Loaded {
    /// The replicated state. It stays readable while it is held, whatever is loaded later.
    pub state: Keyspace,
    /// What stands in it. A command changes it in one step, right after the state.
    pub index: RwLock<LiveIndex>,
    /// Says of nearly every number for which nothing stands that nothing does. Checks ask it.
    pub standing: Bloom,
    /// Says of nearly every number for which nothing was ever removed or ended that nothing was. Additions ask it.
    pub past: Bloom,
}

/// One of the filters.
#[derive(Clone, Copy, Debug)]
enum Filter {
    Standing,
    Past,
}

// === impl Loaded ===

impl Loaded {
    /// Reads a state.
    pub fn read(state: &Keyspace) -> Result<Loaded, ShardError> {
        let (mut index, mut past) = (Builder::default(), Vec::new());
        suppressions(state, &mut index)?;
        removed(state, |number| past.push(number))?;
        exemptions(state, |number, (exemption, removal)| match removal {
            None => index.push(number, exemption.id, Effect::of_exemption(&exemption)),
            Some(_) => past.push(number),
        })?;
        let index = index.build();
        let mut numbers: Vec<_> = index.numbers(None).collect();
        numbers.dedup();
        let (standing, past) = (Bloom::new(&numbers), Bloom::new(&past));
        Ok(Loaded { state: state.clone(), index: RwLock::new(index), standing, past })
    }

    /// Whether this stands.
    pub fn stands(&self, name: LiveKey) -> bool {
        self.standing.current().may_contain(name.number()) && self.index.read().contains(name)
    }

    /// Whether anything may have been removed or ended for a number; if not, nothing was.
    pub fn may_have_past(&self, number: PhoneNumber) -> bool {
        self.past.current().may_contain(number)
    }

    /// The names of all that stands for a number, in their order.
    pub fn names(&self, number: PhoneNumber) -> Vec<LiveKey> {
        if !self.standing.current().may_contain(number) {
            return Vec::new();
        }
        self.index.read().of(number).into_iter().map(|(name, _)| name).collect()
    }

    /// Those of a tenant's suppressions, in one registry or in all.
    pub fn suppressions(&self, number: PhoneNumber, tenant: TenantId, registry: Option<RegistryId>) -> Vec<EntryName> {
        let is_meant = |name: &EntryName| name.tenant == tenant && registry.is_none_or(|only| only == name.registry);
        let meant = |name| match name {
            LiveKey::Suppression(name) if is_meant(&name) => Some(name),
            _ => None,
        };
        self.names(number).into_iter().filter_map(meant).collect()
    }

    /// The tenants that have an exemption for a number, in ascending order.
    pub fn exempt_tenants(&self, number: PhoneNumber) -> Vec<TenantId> {
        let tenant = |name| if let LiveKey::Exemption(name) = name { Some(name.tenant) } else { None };
        self.names(number)
            .into_iter()
            .filter_map(tenant)
            .collect::<std::collections::BTreeSet<_>>()
            .into_iter()
            .collect()
    }

    /// Those of a tenant's exemptions.
    pub fn exemptions(&self, number: PhoneNumber, tenant: TenantId) -> Vec<ExemptionName> {
        let meant = |name| match name {
            LiveKey::Exemption(name) if name.tenant == tenant => Some(name),
            _ => None,
        };
        self.names(number).into_iter().filter_map(meant).collect()
    }

    /// Grows the filters that are nearly full, in the background, by reading what is written. What is being written
    /// meanwhile, [`Bloom::around`] puts in.
    pub fn grow(self: &Arc<Self>, shard: u32) {
        for filter in [Filter::Standing, Filter::Past] {
            self.grow_one(filter, shard);
        }
    }

    fn grow_one(self: &Arc<Self>, filter: Filter, shard: u32) {
        let Some(growth) = self.filter(filter).grow() else {
            return;
        };
        let loaded = Arc::clone(self);
        let spawned = std::thread::Builder::new().name(format!("bloom-{shard}")).spawn(move || {
            match loaded.fill(filter, &growth) {
                Ok(()) => {
                    loaded.filter(filter).grown(growth);
                    // More may have come meanwhile than fits, and nobody else looks until the next write.
                    loaded.grow_one(filter, shard);
                }
                Err(error) => {
                    tracing::error!(shard, %error, "failed to grow a Bloom filter");
                    loaded.filter(filter).give_up();
                }
            }
        });
        if let Err(error) = spawned {
            tracing::error!(shard, %error, "failed to start growing a Bloom filter");
            self.filter(filter).give_up();
        }
    }

    fn fill(&self, filter: Filter, growth: &Growth) -> Result<(), ShardError> {
        match filter {
            Filter::Standing => {
                let mut above = None;
                loop {
                    let some: Vec<_> = self.index.read().numbers(above).take(GROWTH_STEP).collect();
                    let Some(last) = some.last() else { return Ok(()) };
                    above = Some(*last);
                    some.into_iter().for_each(|number| growth.insert(number));
                }
            }
            Filter::Past => {
                removed(&self.state, |number| growth.insert(number))?;
                exemptions(&self.state, |number, (_, removal)| {
                    if removal.is_some() {
                        growth.insert(number);
                    }
                })
            }
        }
    }

    fn filter(&self, filter: Filter) -> &Bloom {
        match filter {
            Filter::Standing => &self.standing,
            Filter::Past => &self.past,
        }
    }
}

/// Puts the suppressions that stand into an index.
fn suppressions(state: &Keyspace, index: &mut Builder) -> Result<(), ShardError> {
    let mut bundles = HashMap::new();
    scan_uncached(state, &[keys::COMMON], |key, value| {
        bundles.insert(BundleId::parse_common(key)?, Suppression { details: Vec::new(), ..codec::open(value)? });
        Ok(())
    })?;
    scan_uncached(state, &[keys::ENTRY], |key, value| {
        let (name, value) = (EntryName::parse_whole(key)?, codec::open(value)?);
        let suppression = match &value {
            EntryValue::Own(suppression) | EntryValue::Indexed(_, suppression) => suppression,
            EntryValue::Bundled(bundle) => bundles.get(bundle).ok_or(ShardError::Index)?,
        };
        index.push(name.number, name.id, Effect::of_suppression(name.registry, suppression));
        Ok(())
    })
}

/// Calls `each` for the number of each suppression that was removed.
fn removed(state: &Keyspace, mut each: impl FnMut(PhoneNumber)) -> Result<(), ShardError> {
    scan_uncached(state, &[keys::TRACE], |key, _| {
        each(EntryName::parse_whole(key)?.number);
        Ok(())
    })
}

/// Calls `each` for all exemptions, ended ones included.
fn exemptions(state: &Keyspace, mut each: impl FnMut(PhoneNumber, Kept)) -> Result<(), ShardError> {
    scan_uncached(state, &[keys::EXEMPTION], |key, value| {
        each(keys::parse_exemption(key)?, codec::open(value)?);
        Ok(())
    })
}
