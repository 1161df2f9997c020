//! Reads the answers about reassigned numbers, and finds the exemptions that lack a current one.

use std::ops::ControlFlow;

use dnc_consensus::Keyspace;
use dnc_core::base::ids::TenantId;
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::optouts::exemption::Basis;
use dnc_core::optouts::reassigned::{AnswerLog, DueSearch};
use dnc_core::shard::query::QueryResponse;

use super::query::MAX_SCANNED;
use super::records::{StoredExemption, read_or_default};
use super::{ShardError, keys, scan_from_uncached};

pub fn answers(state: &Keyspace, tenant: TenantId, number: PhoneNumber) -> Result<AnswerLog, ShardError> {
    read_or_default(state, &keys::answers(tenant, number))
}

/// A number is never split between pages.
pub fn due_page(state: &Keyspace, search: &DueSearch) -> Result<QueryResponse, ShardError> {
    let DueSearch { tenant, from, today, months } = *search;
    let (mut due, mut scanned, mut last, mut next) = (Vec::new(), 0, None, None);
    let prefix = keys::index(keys::EXEMPTION, tenant, None);
    scan_from_uncached(state, &prefix, &keys::exemptions_from(tenant, from), |key, value| {
        let number = keys::parse_exemption(key)?;
        if last.replace(number) != Some(number) && scanned >= MAX_SCANNED / 2 {
            next = Some(number);
            return Ok(ControlFlow::Break(()));
        }
        scanned += 1;
        if let (exemption, None) = codec::decode_stored::<StoredExemption>(value)?
            && number.is_nanp()
            && !Jurisdiction::UNITED_STATES.excludes(number.area())
            && exemption.ebr_end_date(months).is_none_or(|end| today < end)
        {
            let log = answers(state, tenant, number)?;
            let is_purchase = exemption.basis == Basis::Purchase;
            let since = if is_purchase { log.date_to_ask(exemption.since, today) } else { exemption.since };
            due.extend((!log.is_current_for(since, today)).then_some((number, since)));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    due.sort_unstable();
    Ok(QueryResponse::DueExemptions(due, next))
}
