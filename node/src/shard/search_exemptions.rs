//! Paginated searches for a tenant's exemptions. They are ordered only by number, so filtering by source (the file or
//! system that supplied them) or basis (purchase, inquiry or consent) scans and skips the others.

use std::ops::ControlFlow;
use std::time::Instant;

use dnc_consensus::Keyspace;
use dnc_core::codec;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::shard::query::{ExemptionEntry, ExemptionSearch, MAX_PAGE_SIZE, QueryResponse};

use super::query::{MAX_RESPONSE_BYTES, MAX_SCANNED};
use super::records::{StoredExemption, exemption_source};
use super::{ShardError, keys, scan_from};

/// Returns one page of results. Fails if nothing is found before `deadline`.
pub fn page(state: &Keyspace, search: &ExemptionSearch, deadline: Instant) -> Result<QueryResponse, ShardError> {
    let limit = search.limit.clamp(1, MAX_PAGE_SIZE) as usize;
    let prefix = keys::index(keys::EXEMPTION, search.tenant, None);
    let mut start = keys::exemptions_from(search.tenant, search.first);
    if let Some(after) = &search.after {
        // The smallest key after `after`.
        start = start.max([prefix.as_slice(), after, &[0]].concat());
    }
    let (mut found, mut more) = (Vec::new(), false);
    let (mut scanned, mut bytes) = (0, 0);
    scan_from(state, &prefix, &start, |key, value| {
        let number = keys::parse_exemption(key)?;
        if number.to_u64() > search.last {
            return Ok(ControlFlow::Break(()));
        }
        scanned += 1;
        if scanned % MAX_SCANNED == 0 {
            if !found.is_empty() {
                more = true;
                return Ok(ControlFlow::Break(()));
            }
            if Instant::now() >= deadline {
                return Err(ShardError::ScanTimeout(scanned));
            }
        }
        let (exemption, removal): StoredExemption = codec::decode_stored(value)?;
        if removal.is_some() != search.revoked || !matches_filters(search, &exemption)? {
            return Ok(ControlFlow::Continue(()));
        }
        if found.len() == limit || bytes >= MAX_RESPONSE_BYTES {
            more = true;
            return Ok(ControlFlow::Break(()));
        }
        bytes += value.len();
        found.push(ExemptionEntry { sort_key: key[prefix.len()..].to_vec(), number, exemption, removal });
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(QueryResponse::FoundExemptions { found, more })
}

fn matches_filters(search: &ExemptionSearch, exemption: &Exemption) -> Result<bool, ShardError> {
    if search.basis.is_some_and(|basis| basis != exemption.basis) {
        return Ok(false);
    }
    Ok(match &search.source {
        Some(source) => dnc_core::optouts::exemption::is_same_source(&exemption_source(exemption)?, source),
        None => true,
    })
}
