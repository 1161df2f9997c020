//! The catalog's key layout in the meta group's state. Tenants, rules, API keys, users and audit records number in the
//! thousands, so each is split out under its own key, and a change writes only those that it modifies. The rest of the
//! catalog, its base, is written as a whole.
//!
//! | key | value |
//! | --- | --- |
//! | `catalog/`, part | one part of the encoded base |
//! | `tenant/`, `rule/`, `key/`, ID | a tenant, rule or API key |
//! | `user/`, name | a user, from feature level 7 |
//! | `waiting/`, revision | a change that is not in the audit archive yet |
//! | `history/`, revision | a past change to the lists, tenants or rules that checks use |
//! | `restoring/tenant/`, `restoring/rule/`, ID | a tenant or rule staged by a restore that is not active yet |
//!
//! Release 0.1 stored everything under `catalog/`. That layout is still read, and the next change splits it.

use std::mem::take;
use std::ops::ControlFlow;
use std::sync::Arc;

use dnc_consensus::{ApplyTransaction, Keyspace, MachineError};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_7;
use dnc_core::base::shared_map::{Difference, SharedMap};
use dnc_core::catalog::OpenCatalogError;
use dnc_core::catalog::access::users::User;
use dnc_core::catalog::access::{KeyId, KeyRecord};
use dnc_core::catalog::audit::UnarchivedChange;
use dnc_core::catalog::history::HistoryStep;
use dnc_core::catalog::{Catalog, PendingRestore, open_catalog};
use dnc_core::codec;
use dnc_core::registry::rule::Rule;
use serde::Serialize;
use serde::de::DeserializeOwned;

const CATALOG: &[u8] = b"catalog/";
const TENANTS: &[u8] = b"tenant/";
const RULES: &[u8] = b"rule/";
const API_KEYS: &[u8] = b"key/";
const USERS: &[u8] = b"user/";
const UNARCHIVED: &[u8] = b"waiting/";
const HISTORY: &[u8] = b"history/";
const RESTORING_TENANTS: &[u8] = b"restoring/tenant/";
const RESTORING_RULES: &[u8] = b"restoring/rule/";
/// The base is stored in parts of this size, because the store limits the size of a key-value pair.
const PART_BYTES: usize = 1 << 20;

/// The current layout of the stored catalog.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Layout {
    /// Whether tenants, rules and API keys have their own keys. False for state written by release 0.1.
    is_split: bool,
    has_split_users: bool,
    /// The encoded size of all split-out entries.
    bytes: usize,
    /// The number of parts of the base.
    parts: u32,
}

/// The storage writes for one catalog change.
pub(crate) struct Writes {
    /// Keys and their new values. `None` deletes the key.
    entries: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// The encoded size of the whole catalog.
    pub(crate) bytes: usize,
    /// The layout after these writes.
    pub(crate) layout: Layout,
}

/// The ID of a split-out entry. Its bytes sort in ID order.
trait EntryId: Ord {
    fn key_bytes(&self) -> Vec<u8>;
}

/// Why a stored catalog cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    /// The store failed, or a split-out entry cannot be decoded.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// The base is corrupt or requires a newer release.
    #[error(transparent)]
    Catalog(#[from] OpenCatalogError),
}

impl EntryId for TenantId {
    fn key_bytes(&self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
}

impl EntryId for RequestId {
    fn key_bytes(&self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
}

impl EntryId for KeyId {
    fn key_bytes(&self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
}

impl EntryId for String {
    fn key_bytes(&self) -> Vec<u8> {
        self.as_bytes().to_vec()
    }
}

impl EntryId for u64 {
    fn key_bytes(&self) -> Vec<u8> {
        self.to_be_bytes().to_vec()
    }
}

// === impl Layout ===

impl Layout {
    pub(crate) fn load(state: &Keyspace) -> Result<(Catalog, Layout), LoadError> {
        let (mut encoded, mut parts) = (Vec::new(), 0);
        let collect = |_: &[u8], part: &[u8]| {
            encoded.extend_from_slice(part);
            parts += 1;
            ControlFlow::Continue(())
        };
        state.scan(CATALOG, collect).map_err(MachineError::from)?;
        let mut catalog = match encoded.as_slice() {
            [] => Catalog::default(),
            encoded => open_catalog(encoded)?,
        };
        let is_split = catalog.tenants.is_empty() && catalog.keys.all.is_empty();
        let has_split_users = catalog.keys.users.is_empty();
        let mut bytes = load_entries(state, TENANTS, |tenant| catalog.tenants.insert(tenant))?;
        bytes += load_entries(state, RULES, |rule: Rule| drop(catalog.rules.insert(rule.id, Arc::new(rule))))?;
        bytes += load_entries(state, API_KEYS, |key: KeyRecord| drop(catalog.keys.all.insert(key.id, Arc::new(key))))?;
        bytes += load_entries(state, USERS, |user: User| {
            drop(catalog.keys.users.insert(user.name.clone(), Arc::new(user)))
        })?;
        bytes += load_entries(state, UNARCHIVED, |record: UnarchivedChange| {
            drop(catalog.audit.unarchived.insert(record.revision, Arc::new(record)))
        })?;
        bytes += load_entries(state, HISTORY, |step: HistoryStep| catalog.history.steps.insert(Arc::new(step)))?;
        if let Some(restoring) = &mut catalog.restoring {
            bytes += load_entries(state, RESTORING_TENANTS, |tenant| restoring.tenants.insert(tenant))?;
            bytes += load_entries(state, RESTORING_RULES, |rule: Rule| {
                drop(restoring.rules.insert(rule.id, Arc::new(rule)))
            })?;
        }
        // Entries that are not split out yet are counted when they are first written.
        Ok((catalog, Layout { is_split, has_split_users, bytes: if is_split { bytes } else { 0 }, parts }))
    }

    /// Computes the writes that turn the stored `before` into `after`. `after` is modified only temporarily, to encode
    /// its base.
    pub(crate) fn writes(self, before: &Catalog, after: &mut Catalog) -> Writes {
        let (tenants, rules, keys) = (take(&mut after.tenants), take(&mut after.rules), take(&mut after.keys.all));
        let staged =
            after.restoring.as_mut().map(|restoring| (take(&mut restoring.tenants), take(&mut restoring.rules)));
        let (unarchived, steps) = (take(&mut after.audit.unarchived), take(&mut after.history.steps));
        let users = (after.level >= LEVEL_7).then(|| take(&mut after.keys.users));
        let base = codec::encode(after);
        after.keys.users = users.unwrap_or(take(&mut after.keys.users));
        (after.audit.unarchived, after.history.steps) = (unarchived, steps);
        (after.tenants, after.rules, after.keys.all) = (tenants, rules, keys);
        if let (Some(restoring), Some(staged)) = (&mut after.restoring, staged) {
            (restoring.tenants, restoring.rules) = staged;
        }

        let empty = Catalog::default();
        let before = if self.is_split { before } else { &empty };
        let (mut entries, mut bytes) = (Vec::new(), self.bytes);
        diff_entries(TENANTS, before.tenants.by_id(), after.tenants.by_id(), &mut entries, &mut bytes);
        diff_entries(RULES, &before.rules, &after.rules, &mut entries, &mut bytes);
        diff_entries(API_KEYS, &before.keys.all, &after.keys.all, &mut entries, &mut bytes);
        diff_entries(UNARCHIVED, &before.audit.unarchived, &after.audit.unarchived, &mut entries, &mut bytes);
        diff_entries(
            HISTORY,
            before.history.steps.by_revision(),
            after.history.steps.by_revision(),
            &mut entries,
            &mut bytes,
        );
        let has_split_users = after.level >= LEVEL_7;
        if has_split_users {
            let split_users = if self.has_split_users { &before.keys.users } else { &empty.keys.users };
            diff_entries(USERS, split_users, &after.keys.users, &mut entries, &mut bytes);
        }
        let no_restore = PendingRestore::new(RequestId(0));
        let [before, after] = [before, after].map(|catalog| catalog.restoring.as_deref().unwrap_or(&no_restore));
        diff_entries(RESTORING_TENANTS, before.tenants.by_id(), after.tenants.by_id(), &mut entries, &mut bytes);
        diff_entries(RESTORING_RULES, &before.rules, &after.rules, &mut entries, &mut bytes);

        entries.extend(base.chunks(PART_BYTES).zip(0..).map(|(part, index)| (part_key(index), Some(part.to_vec()))));
        let parts = u32::try_from(base.len().div_ceil(PART_BYTES)).expect("a catalog has few parts");
        entries.extend((parts..self.parts).map(|index| (part_key(index), None)));
        Writes { entries, bytes: base.len() + bytes, layout: Layout { is_split: true, has_split_users, bytes, parts } }
    }
}

// === impl Writes ===

impl Writes {
    /// Adds the writes to `tx`.
    pub(crate) fn apply_to(&self, tx: &mut ApplyTransaction<'_>) {
        for (key, value) in &self.entries {
            match value {
                Some(value) => tx.put(key, value),
                None => tx.delete(key),
            }
        }
    }
}

/// Decodes each entry under `prefix`, and returns their total encoded size.
fn load_entries<V: Serialize + DeserializeOwned>(
    state: &Keyspace,
    prefix: &[u8],
    mut insert: impl FnMut(V),
) -> Result<usize, MachineError> {
    let (mut bytes, mut decode_error) = (0, None);
    state.scan(prefix, |_, value| match codec::decode::<V>(value) {
        Ok(entry) => {
            // Measure the entry in this release's encoding, so that all voters compute the same size.
            bytes += codec::encode(&entry).len();
            insert(entry);
            ControlFlow::Continue(())
        }
        Err(error) => {
            decode_error = Some(MachineError::new(error));
            ControlFlow::Break(())
        }
    })?;
    decode_error.map_or(Ok(bytes), Err)
}

/// Appends the writes for the entries under `prefix` that differ, and updates the total size in `bytes`.
fn diff_entries<K: EntryId, V: Serialize + PartialEq>(
    prefix: &[u8],
    before: &SharedMap<K, Arc<V>>,
    after: &SharedMap<K, Arc<V>>,
    entries: &mut Vec<(Vec<u8>, Option<Vec<u8>>)>,
    bytes: &mut usize,
) {
    for Difference { key, before, after: updated } in after.differences(before) {
        let value = updated.map(|new| codec::encode(new.as_ref()));
        *bytes += value.as_ref().map_or(0, Vec::len);
        *bytes -= before.map_or(0, |old| codec::encode(old.as_ref()).len());
        entries.push(([prefix, &key.key_bytes()].concat(), value));
    }
}

fn part_key(index: u32) -> Vec<u8> {
    [CATALOG, &index.to_be_bytes()].concat()
}
