//! The journal: records that wait for the archive of the audit log ([`dnc_core::journal`]).

use std::ops::ControlFlow;

use dnc_consensus::{Keyspace, Transition};
use dnc_core::audit::Actor;
use dnc_core::codec;
use dnc_core::exemption::{Exemption, Ground};
use dnc_core::ids::{Position, RegistryId, RequestId, TenantId};
use dnc_core::journal::{Changes, Event, JournalEntry, JournalPage};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::Suppression;
use serde::{Deserialize, Serialize};

use super::apply::Rules;
use super::query::MAX_BYTES;
use super::records::{read_or_default, said, said_of_exemption};
use super::{ShardError, keys, scan_from};

/// Where the journal begins, and how much it holds.
#[derive(Default, Serialize, Deserialize)]
struct Extent {
    /// No entry lies below this index of the log. Reading starts here, behind the tombstones.
    first: u64,
    bytes: u64,
}

/// What one command changes, on its way into the journal.
pub struct Notes {
    by: Actor,
    changes: Vec<Changes>,
}

/// How many bytes wait.
pub fn bytes(state: &Keyspace) -> Result<u64, ShardError> {
    Ok(read_or_default::<Extent>(state, &[keys::JOURNAL_EXTENT])?.bytes)
}

/// Adds the entry of the command that is being applied.
pub fn append(tx: &mut Transition<'_>, entry: &JournalEntry) -> Result<(), ShardError> {
    let mut extent: Extent = read_or_default(tx.state(), &[keys::JOURNAL_EXTENT])?;
    let value = codec::encode(entry);
    extent.bytes += value.len() as u64;
    tx.put(&keys::journal(Position { term: tx.at().term, index: tx.at().index }), &value);
    tx.put(&[keys::JOURNAL_EXTENT], &codec::encode(&extent));
    Ok(())
}

/// Deletes the entries up to one, if that is there. After a recovery without a majority it may not be, and then those below its index
/// may be others than were archived.
pub fn trim(tx: &mut Transition<'_>, through: Position) -> Result<(), ShardError> {
    let mut extent: Extent = read_or_default(tx.state(), &[keys::JOURNAL_EXTENT])?;
    let (last, mut archived) = (keys::journal(through), Vec::new());
    walk(tx.state(), &extent, |key, value| {
        if key > last.as_slice() {
            return Ok(ControlFlow::Break(()));
        }
        archived.push((key.to_vec(), value.len() as u64));
        Ok(ControlFlow::Continue(()))
    })?;
    if archived.last().is_none_or(|(key, _)| *key != last) {
        return Ok(());
    }
    for (key, bytes) in archived {
        tx.delete(&key);
        extent.bytes = extent.bytes.checked_sub(bytes).ok_or(ShardError::Index)?;
    }
    extent.first = through.index + 1;
    tx.put(&[keys::JOURNAL_EXTENT], &codec::encode(&extent));
    Ok(())
}

/// The oldest entries, as many as an answer holds.
pub fn page(state: &Keyspace) -> Result<JournalPage, ShardError> {
    let (mut page, mut bytes) = (JournalPage::default(), 0);
    walk(state, &read_or_default(state, &[keys::JOURNAL_EXTENT])?, |key, value| {
        bytes += value.len();
        if bytes > MAX_BYTES && !page.entries.is_empty() {
            page.more = true;
            return Ok(ControlFlow::Break(()));
        }
        page.entries.push((keys::parse_journal(key)?, codec::decode(value)?));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(page)
}

fn walk(
    state: &Keyspace,
    extent: &Extent,
    each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, ShardError>,
) -> Result<(), ShardError> {
    scan_from(state, &[keys::JOURNAL], &keys::journal(Position { term: 0, index: extent.first }), each)
}

/// That an opt-out stands. Its details were read before it was taken, so nothing is lost by the default.
pub fn suppressed(registry: RegistryId, suppression: &Suppression, rules: Rules) -> Event {
    let Suppression { scope, origin, added_ms, requested_ms, expires_ms, .. } = suppression.clone();
    let said = said(suppression).unwrap_or_default();
    let custom =
        ["seller", "telemarketer", "goods"].map(|name| (name, said.metadata.get(name).map_or("", String::as_str)));
    let missing = missing(rules, [("consumer_name", said.consumer_name.as_str())].into_iter().chain(custom));
    Event::Suppressed { registry, scope, origin, added_ms, requested_ms, expires_ms, added_by: said.added_by, missing }
}

/// The same for an exemption.
pub fn granted(exemption: &Exemption, rules: Rules) -> Event {
    let said = said_of_exemption(exemption).unwrap_or_default();
    let required = [
        ("consumer_name", said.consumer_name.as_str()),
        ("purpose", &said.purpose),
        ("consent_request", &said.consent_request),
        ("proof", &said.proof),
    ];
    let count = if exemption.ground == Ground::Consent { required.len() } else { 2 };
    Event::Granted {
        exemption: Exemption { id: RequestId(0), details: exemption.brand_details(), ..*exemption },
        missing: missing(rules, required.into_iter().take(count)),
        granted_by: said.granted_by,
        proof_sha256: said.proof_sha256,
    }
}

/// The names of the empty fields. Replicas must store the same, so another list of fields needs new rules.
fn missing<'a>(rules: Rules, fields: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Vec<String>> {
    (rules >= Rules::Level5).then(|| fields.filter(|(_, text)| text.is_empty()).map(|(name, _)| name.into()).collect())
}

// === impl Notes ===

impl Notes {
    /// Nothing is changed yet.
    pub fn new(by: Actor) -> Notes {
        Notes { by, changes: Vec::new() }
    }

    /// Notes what becomes of an entry.
    pub fn add(&mut self, tenant: TenantId, number: PhoneNumber, id: Option<RequestId>, event: Event) {
        match self.changes.last_mut() {
            Some(last) if last.tenant == tenant && last.event == event => last.entries.push((number, id)),
            _ => self.changes.push(Changes { tenant, event, entries: vec![(number, id)] }),
        }
    }

    /// Writes them together with what they are about.
    pub fn write(self, tx: &mut Transition<'_>) -> Result<(), ShardError> {
        if self.changes.is_empty() {
            return Ok(());
        }
        append(tx, &JournalEntry::Changes { by: self.by, changes: self.changes })
    }
}
