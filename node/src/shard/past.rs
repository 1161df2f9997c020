//! The past of numbers: their listings in retained versions, and all their opt-outs and exemptions.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use dnc_consensus::Keyspace;
use dnc_core::block::{Block, BlockId};
use dnc_core::codec;
use dnc_core::exemption::Exemption;
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::past::{NumberPast, PastPage, PastQuery};
use dnc_core::suppression::{Removal, Suppression};

use super::keys::{self, EntryName};
use super::loaded::Loaded;
use super::prune::line;
use super::records::{Kept, Trace, entry};
use super::versions::{Key, Mark, MarkState, read_mark};
use super::{Shard, ShardError, scan};

/// The count of opt-outs and exemptions after which a page ends.
const MAX_ENTRIES: usize = 10_000;

impl Shard {
    pub(super) fn past(&self, loaded: &Loaded, query: &PastQuery) -> Result<PastPage, ShardError> {
        let mut page = PastPage { revision: self.barrier.load(Ordering::Acquire), ..PastPage::default() };
        let mut entries = 0;
        for &number in &query.numbers {
            if !self.owns(number) {
                return Err(ShardError::Foreign);
            }
            let past = entries_of(loaded, query.tenant, number)?;
            entries += past.opt_outs.len() + past.exemptions.len();
            page.numbers.push(past);
            if entries >= MAX_ENTRIES {
                break;
            }
        }
        let numbers = &query.numbers[..page.numbers.len()];
        for &key in &query.versions {
            let listed = match self.versions.resident(key) {
                Some(resident) => Some(resident.holding(numbers).ones().collect()),
                None => stored_listings(&loaded.state, key, numbers)?,
            };
            match listed {
                Some(listed) => listed.into_iter().for_each(|at: usize| page.numbers[at].listed.push(key.1)),
                None => page.deleted.push(key.1),
            }
        }
        Ok(page)
    }
}

fn entries_of(loaded: &Loaded, tenant: TenantId, number: PhoneNumber) -> Result<NumberPast, ShardError> {
    let (mut past, state) = (NumberPast::default(), &loaded.state);
    // An entry that is removed meanwhile is in the second filter before it leaves the index.
    if loaded.names(number).is_empty() && !loaded.may_have_past(number) {
        return Ok(past);
    }
    let bare = |it: Suppression| Suppression { details: Vec::new(), ..it };
    let unexplained = |it: Removal| Removal { reason: String::new(), removed_by: String::new(), ..it };
    scan(state, &keys::whole_of(keys::ENTRY, tenant, number), |key, value| {
        let (name, opt_out) = entry(key, value, |key| state.get(key))?;
        past.opt_outs.push((name.registry, bare(opt_out), None));
        Ok(())
    })?;
    scan(state, &keys::whole_of(keys::TRACE, tenant, number), |key, value| {
        let (opt_out, removal): Trace = codec::open(value)?;
        past.opt_outs.retain(|(_, known, removal)| removal.is_some() || known.id != opt_out.id);
        past.opt_outs.push((EntryName::parse_whole(key)?.registry, bare(opt_out), Some(unexplained(removal))));
        Ok(())
    })?;
    scan(state, &keys::exemptions(tenant, number), |_, value| {
        let (exemption, removal): Kept = codec::open(value)?;
        let details = exemption.check_details();
        past.exemptions.push((Exemption { details, ..exemption }, removal.map(unexplained)));
        Ok(())
    })?;
    Ok(past)
}

/// The positions of the numbers that a version on disk lists, unless it has been deleted. Reads only their blocks.
fn stored_listings(state: &Keyspace, key: Key, numbers: &[PhoneNumber]) -> Result<Option<Vec<usize>>, ShardError> {
    let sealed = || Ok::<_, ShardError>(read_mark(state, key)?.filter(|it| matches!(it.state, MarkState::Sealed(_))));
    let Some(Mark { ancestry, .. }) = sealed()? else { return Ok(None) };
    let (line, mut by_block) = (line(key.1, &ancestry), BTreeMap::<BlockId, Vec<usize>>::new());
    numbers.iter().enumerate().for_each(|(at, number)| by_block.entry(number.block()).or_default().push(at));
    let mut listed = Vec::new();
    for (id, positions) in by_block {
        let mut block = Block::default();
        // Keys are ordered by version, so the newest block of the line comes last.
        scan(state, &keys::versions_of(key.0, id), |stored, value| {
            if line.contains(&keys::parse_block(stored)?.1) {
                block = Block::from_bytes(value)?;
            }
            Ok(())
        })?;
        listed.extend(positions.into_iter().filter(|at| block.contains(numbers[*at].line())));
    }
    // A version is marked as dropped before its first block is deleted.
    Ok(sealed()?.map(|_| listed))
}
