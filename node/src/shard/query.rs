//! Everything that is asked of a shard besides checks. The caller has made sure that this replica
//! leads and has applied what was acknowledged. [`search`] finds suppressions.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::Instant;

use dnc_consensus::Keyspace;
use dnc_core::codec;
use dnc_core::counts::Counts;
use dnc_core::exemption::Exemption;
use dnc_core::feed::Topic;
use dnc_core::ids::{RegistryId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::suppression::Removal;
use jiff::civil::Date;

use super::records::{Kept, read_or_default};
use super::{Shard, ShardError, changes, feed, journal, keys, scan, scan_from, search, search_exemptions, tables};

/// Bytes of records after which an answer ends.
pub(super) const MAX_BYTES: usize = 4 << 20;

/// Places of an index after which a page ends that has an entry at least.
pub(super) const MAX_LOOKED: u64 = 20_000;

// === impl Shard ===

impl Shard {
    /// Where a feed ends, by what this replica has applied. Blocks.
    pub fn feed_end(&self, topic: Topic) -> Result<u64, ShardError> {
        Ok(feed::page(&self.loaded()?.state, topic, None, 0)?.end)
    }

    /// Answers a question, until the deadline. Blocks.
    pub fn query(&self, query: &ShardQuery, deadline: Instant) -> Result<ShardAnswer, ShardError> {
        let loaded = self.loaded()?;
        let state = &loaded.state;
        match query {
            ShardQuery::Search(search) => search::page(state, search, deadline),
            ShardQuery::Exemptions { tenant, number } if self.owns(*number) => exemptions(state, *tenant, *number),
            ShardQuery::Exemptions { .. } => Err(ShardError::Foreign),
            ShardQuery::SearchExemptions(search) => search_exemptions::page(state, search, deadline),
            ShardQuery::ExemptTenants(number) => Ok(ShardAnswer::Tenants(loaded.exempt_tenants(*number))),
            ShardQuery::Past(query) => self.past(&loaded, query).map(ShardAnswer::Past),
            ShardQuery::Changes { after } => changes::page(state, *after).map(ShardAnswer::Changes),
            ShardQuery::NumberEvents { tenant, number, through } => {
                feed::of_number(&loaded, *tenant, *number, *through).map(ShardAnswer::Feed)
            }
            ShardQuery::Live => live(state),
            ShardQuery::Counts { tenant, first, last } => counts(state, *tenant, *first, *last),
            ShardQuery::Table { table, after } => tables::page(state, *table, after.as_deref()),
            ShardQuery::Blocks { registry, version, from } => {
                Ok(tables::blocks(&*self.versions.content(state, (*registry, *version))?, *from))
            }
            ShardQuery::Journal => journal::page(state).map(ShardAnswer::Journal),
            ShardQuery::Cell(name) => read_or_default(state, &keys::cell(*name)).map(ShardAnswer::Cell),
            ShardQuery::Feed { topic, after, .. } => {
                feed::page(state, *topic, *after, self.barrier.load(Ordering::Acquire)).map(ShardAnswer::Feed)
            }
        }
    }
}

/// All exemptions of a number: those that stand first, then as many of the ended ones as there is room for.
fn exemptions(state: &Keyspace, tenant: TenantId, number: PhoneNumber) -> Result<ShardAnswer, ShardError> {
    let (mut standing, mut ended): (Vec<(Exemption, Option<Removal>)>, Vec<_>) = Default::default();
    let mut bytes = 0;
    scan(state, &keys::exemptions(tenant, number), |_, value| {
        let (exemption, removal): Kept = codec::open(value)?;
        match removal {
            None => standing.push((exemption, None)),
            Some(removal) if bytes < MAX_BYTES => {
                bytes += value.len();
                ended.push((exemption, Some(removal)));
            }
            Some(_) => {}
        }
        Ok(())
    })?;
    standing.append(&mut ended);
    Ok(ShardAnswer::Exemptions(standing))
}

fn live(state: &Keyspace) -> Result<ShardAnswer, ShardError> {
    let mut live: Vec<(RegistryId, TenantId, u64)> = Vec::new();
    scan(state, &[keys::LIVE], |key, value| {
        let (registry, tenant) = keys::parse_live(key)?;
        live.push((registry, tenant, codec::open(value)?));
        Ok(())
    })?;
    live.retain(|(_, _, count)| *count > 0);
    Ok(ShardAnswer::Live(live))
}

fn counts(state: &Keyspace, tenant: Option<TenantId>, first: Date, last: Date) -> Result<ShardAnswer, ShardError> {
    let mut counts: Vec<(TenantId, Date, Counts)> = Vec::new();
    let mut bytes = 0;
    let start = keys::counts(first, TenantId(0));
    scan_from(state, &[keys::COUNTS], &start, |key, value| {
        let (day, of) = keys::parse_counts(key)?;
        if day > last {
            return Ok(ControlFlow::Break(()));
        }
        if tenant.is_none_or(|only| only == of) {
            bytes += value.len();
            if bytes > MAX_BYTES {
                return Err(ShardError::TooMuch(MAX_BYTES));
            }
            counts.push((of, day, codec::open(value)?));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(ShardAnswer::Counts(counts))
}
