//! The journal: a shard's queue of audit records that have not been archived yet ([`dnc_core::shard::journal`]).

use std::ops::ControlFlow;

use dnc_consensus::{ApplyTransaction, Keyspace};
use dnc_core::base::ids::{Position, RegistryId, RequestId, TenantId};
use dnc_core::catalog::audit::Actor;
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::suppression::Suppression;
use dnc_core::shard::journal::{EventGroup, JournalEntry, JournalEvent, JournalPage};
use serde::{Deserialize, Serialize};

use super::apply::ApplyRules;
use super::query::MAX_RESPONSE_BYTES;
use super::records::{exemption_details, read_or_default, suppression_details};
use super::{ShardError, keys, scan_from};

/// The start and size of the journal.
#[derive(Default, Serialize, Deserialize)]
struct Extent {
    /// No entry has a lower log index. Scans start here, to skip the tombstones of deleted entries.
    first: u64,
    bytes: u64,
}

/// Collects one command's changes for the journal.
pub struct AuditBuffer {
    actor: Actor,
    changes: Vec<EventGroup>,
}

/// The size of the journal in bytes.
pub fn bytes(state: &Keyspace) -> Result<u64, ShardError> {
    Ok(read_or_default::<Extent>(state, &[keys::JOURNAL_EXTENT])?.bytes)
}

/// Adds the entry of the command that is being applied.
pub fn append(tx: &mut ApplyTransaction<'_>, entry: &JournalEntry) -> Result<(), ShardError> {
    let mut extent: Extent = read_or_default(tx.state(), &[keys::JOURNAL_EXTENT])?;
    let value = codec::encode(entry);
    extent.bytes += value.len() as u64;
    tx.put(&keys::journal(Position { term: tx.position().term, index: tx.position().index }), &value);
    tx.put(&[keys::JOURNAL_EXTENT], &codec::encode(&extent));
    Ok(())
}

/// Deletes the entries up to and including `through`, but only if that entry exists. After a recovery without a quorum
/// it may not, and then the earlier entries may differ from those that were archived.
pub fn trim(tx: &mut ApplyTransaction<'_>, through: Position) -> Result<(), ShardError> {
    let mut extent: Extent = read_or_default(tx.state(), &[keys::JOURNAL_EXTENT])?;
    let (last, mut archived) = (keys::journal(through), Vec::new());
    scan_entries(tx.state(), &extent, |key, value| {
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
        extent.bytes = extent.bytes.checked_sub(bytes).ok_or(ShardError::Inconsistent)?;
    }
    extent.first = through.index + 1;
    tx.put(&[keys::JOURNAL_EXTENT], &codec::encode(&extent));
    Ok(())
}

/// Returns the oldest entries, up to the response size limit.
pub fn page(state: &Keyspace) -> Result<JournalPage, ShardError> {
    let (mut page, mut bytes) = (JournalPage::default(), 0);
    scan_entries(state, &read_or_default(state, &[keys::JOURNAL_EXTENT])?, |key, value| {
        bytes += value.len();
        if bytes > MAX_RESPONSE_BYTES && !page.entries.is_empty() {
            page.more = true;
            return Ok(ControlFlow::Break(()));
        }
        page.entries.push((keys::parse_journal(key)?, codec::decode(value)?));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(page)
}

fn scan_entries(
    state: &Keyspace,
    extent: &Extent,
    visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, ShardError>,
) -> Result<(), ShardError> {
    scan_from(state, &[keys::JOURNAL], &keys::journal(Position { term: 0, index: extent.first }), visit)
}

/// The audit event for a new opt-out. Its details were already validated, so the fallback to the default loses nothing.
pub fn suppressed_event(registry: RegistryId, suppression: &Suppression, rules: ApplyRules) -> JournalEvent {
    let Suppression { scope, origin, added_ms, requested_ms, expires_ms, .. } = suppression.clone();
    let details = suppression_details(suppression).unwrap_or_default();
    let custom =
        ["seller", "telemarketer", "goods"].map(|name| (name, details.metadata.get(name).map_or("", String::as_str)));
    // A single opt-out is entered as the consumer asks, but a file can be of any age. Imports exist from feature level 6.
    let is_undated =
        requested_ms.is_none() || details.metadata.contains_key(dnc_core::optouts::suppression::EARLIER_REQUEST_FIELD);
    let date = (suppression.import.is_some() && is_undated).then_some(("requested_at", ""));
    let missing = missing_fields(
        rules,
        [("consumer_name", details.consumer_name.as_str())].into_iter().chain(custom).chain(date),
    );
    let previous_import = details.metadata.get(dnc_core::optouts::suppression::PREVIOUS_IMPORT_FIELD);
    let previous_import =
        previous_import.filter(|_| rules >= ApplyRules::Level7).and_then(|time| time.parse::<jiff::Timestamp>().ok());
    JournalEvent::Suppressed {
        previous_import_ms: previous_import.and_then(|time| time.as_millisecond().try_into().ok()),
        registry,
        scope,
        origin,
        added_ms,
        requested_ms,
        expires_ms,
        added_by: details.added_by,
        missing,
    }
}

/// The audit event for a new exemption. Written consent requires all 4 fields below, and other bases only the first 2.
pub fn granted_event(exemption: &Exemption, rules: ApplyRules) -> JournalEvent {
    let details = exemption_details(exemption).unwrap_or_default();
    let required = [
        ("consumer_name", details.consumer_name.as_str()),
        ("purpose", &details.purpose),
        ("consent_request", &details.consent_request),
        ("proof", &details.proof),
    ];
    let required_count = if exemption.basis == Basis::WrittenConsent { required.len() } else { 2 };
    let terms =
        if rules >= ApplyRules::Level6 { exemption.details_for_audit() } else { exemption.details_with_brand() };
    JournalEvent::Granted {
        exemption: Exemption { id: RequestId(0), details: terms, ..*exemption },
        missing: missing_fields(rules, required.into_iter().take(required_count)),
        granted_by: details.granted_by,
        proof_sha256: details.proof_sha256,
    }
}

/// The names of the empty fields. All replicas must store the same result, so changing the list of fields needs a new
/// `ApplyRules` variant.
fn missing_fields<'a>(rules: ApplyRules, fields: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Vec<String>> {
    (rules >= ApplyRules::Level5)
        .then(|| fields.filter(|(_, text)| text.is_empty()).map(|(name, _)| name.into()).collect())
}

// === impl AuditBuffer ===

impl AuditBuffer {
    /// Starts an empty list of the changes made by `actor`.
    pub fn new(actor: Actor) -> AuditBuffer {
        AuditBuffer { actor, changes: Vec::new() }
    }

    /// Records an event for an entry.
    pub fn add(&mut self, tenant: TenantId, number: PhoneNumber, id: Option<RequestId>, event: JournalEvent) {
        match self.changes.last_mut() {
            Some(last) if last.tenant == tenant && last.event == event => last.entries.push((number, id)),
            _ => self.changes.push(EventGroup { tenant, event, entries: vec![(number, id)] }),
        }
    }

    /// Appends the records in the same transaction as the changes that they describe.
    pub fn write(self, tx: &mut ApplyTransaction<'_>) -> Result<(), ShardError> {
        if self.changes.is_empty() {
            return Ok(());
        }
        append(tx, &JournalEntry::Changes { actor: self.actor, changes: self.changes })
    }
}
