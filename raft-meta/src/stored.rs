//! How the catalog lies in the group's state: tenants, rules, API keys and records apart, for there are thousands of them, and a change is to
//! write what it changed. The rest is written as a whole.
//!
//! | key | value |
//! | --- | --- |
//! | `catalog/`, part | the catalog without what lies apart, cut into parts |
//! | `tenant/`, `rule/`, `key/`, number or id | one of them |
//! | `waiting/`, revision | a change that waits for the archive of the audit log |
//! | `history/`, revision | a step of the view's history |
//! | `restoring/tenant/`, `restoring/rule/`, number or id | one that a restore has brought, until all count |
//!
//! Release 0.1 wrote all into `catalog/`. That is read, and put apart by the next change.

use std::mem::take;
use std::ops::ControlFlow;
use std::sync::Arc;

use dnc_consensus::{Keyspace, MachineError, Transition};
use dnc_core::access::{KeyId, KeyRecord};
use dnc_core::audit::Waiting;
use dnc_core::catalog::history::Step;
use dnc_core::catalog::{Catalog, Restoring};
use dnc_core::codec;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::release::{self, NoCatalog};
use dnc_core::rule::Rule;
use dnc_core::shared_map::{Difference, SharedMap};
use serde::Serialize;
use serde::de::DeserializeOwned;

const CATALOG: &[u8] = b"catalog/";
const TENANTS: &[u8] = b"tenant/";
const RULES: &[u8] = b"rule/";
const KEYS: &[u8] = b"key/";
const WAITING: &[u8] = b"waiting/";
const HISTORY: &[u8] = b"history/";
const RESTORING_TENANTS: &[u8] = b"restoring/tenant/";
const RESTORING_RULES: &[u8] = b"restoring/rule/";
/// One pair of the state has a limit of its own.
const PART_BYTES: usize = 1 << 20;

/// How the state is laid out now.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Layout {
    /// Whether tenants, rules and keys lie apart: release 0.1 did not put them there.
    is_apart: bool,
    /// Bytes of all that lies apart, encoded.
    bytes: usize,
    /// Parts that the rest is cut into.
    parts: u32,
}

/// What a change writes.
pub(crate) struct Writes {
    /// Keys, with the value that each has from now on.
    entries: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Bytes of the whole catalog, encoded.
    pub(crate) bytes: usize,
    /// How the state is laid out afterwards.
    pub(crate) layout: Layout,
}

/// A key of something that lies apart: its bytes are in the order of the ids.
trait Key: Ord + Copy {
    fn bytes(self) -> Vec<u8>;
}

/// Why a stored catalog cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotRead {
    /// The state cannot be read, or what lies apart not.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// It is none, or one for a later release.
    #[error(transparent)]
    Catalog(#[from] NoCatalog),
}

impl Key for TenantId {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
}

impl Key for RequestId {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
}

impl Key for KeyId {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
}

impl Key for u64 {
    fn bytes(self) -> Vec<u8> {
        self.to_be_bytes().to_vec()
    }
}

// === impl Layout ===

impl Layout {
    /// Reads the catalog, and how it lies there.
    pub(crate) fn load(state: &Keyspace) -> Result<(Catalog, Layout), NotRead> {
        let (mut encoded, mut parts) = (Vec::new(), 0);
        let collect = |_: &[u8], part: &[u8]| {
            encoded.extend_from_slice(part);
            parts += 1;
            ControlFlow::Continue(())
        };
        state.scan(CATALOG, collect).map_err(MachineError::from)?;
        let mut catalog = match encoded.as_slice() {
            [] => Catalog::default(),
            encoded => release::open_catalog(encoded)?,
        };
        let is_apart = catalog.tenants.is_empty() && catalog.keys.all.is_empty();
        let mut bytes = read(state, TENANTS, |tenant| catalog.tenants.insert(tenant))?;
        bytes += read(state, RULES, |rule: Rule| drop(catalog.rules.insert(rule.id, Arc::new(rule))))?;
        bytes += read(state, KEYS, |key: KeyRecord| drop(catalog.keys.all.insert(key.id, Arc::new(key))))?;
        bytes += read(state, WAITING, |one: Waiting| drop(catalog.audit.waiting.insert(one.revision, Arc::new(one))))?;
        bytes += read(state, HISTORY, |step: Step| drop(catalog.history.steps.insert(step.revision, Arc::new(step))))?;
        if let Some(restoring) = &mut catalog.restoring {
            bytes += read(state, RESTORING_TENANTS, |tenant| restoring.tenants.insert(tenant))?;
            bytes += read(state, RESTORING_RULES, |rule: Rule| drop(restoring.rules.insert(rule.id, Arc::new(rule))))?;
        }
        // What is not apart yet is counted when it is put there.
        Ok((catalog, Layout { is_apart, bytes: if is_apart { bytes } else { 0 }, parts }))
    }

    /// What is to be written so that a state that holds `before` holds `after`.
    pub(crate) fn writes(self, before: &Catalog, after: &mut Catalog) -> Writes {
        let (tenants, rules, keys) = (take(&mut after.tenants), take(&mut after.rules), take(&mut after.keys.all));
        let brought =
            after.restoring.as_mut().map(|restoring| (take(&mut restoring.tenants), take(&mut restoring.rules)));
        let (waiting, steps) = (take(&mut after.audit.waiting), take(&mut after.history.steps));
        let rest = codec::encode(after);
        (after.audit.waiting, after.history.steps) = (waiting, steps);
        (after.tenants, after.rules, after.keys.all) = (tenants, rules, keys);
        if let (Some(restoring), Some(brought)) = (&mut after.restoring, brought) {
            (restoring.tenants, restoring.rules) = brought;
        }

        let nothing = Catalog::default();
        let before = if self.is_apart { before } else { &nothing };
        let (mut entries, mut bytes) = (Vec::new(), self.bytes);
        compare(TENANTS, before.tenants.by_id(), after.tenants.by_id(), &mut entries, &mut bytes);
        compare(RULES, &before.rules, &after.rules, &mut entries, &mut bytes);
        compare(KEYS, &before.keys.all, &after.keys.all, &mut entries, &mut bytes);
        compare(WAITING, &before.audit.waiting, &after.audit.waiting, &mut entries, &mut bytes);
        compare(HISTORY, &before.history.steps, &after.history.steps, &mut entries, &mut bytes);
        let none = Restoring::new(RequestId(0));
        let [before, after] = [before, after].map(|catalog| catalog.restoring.as_deref().unwrap_or(&none));
        compare(RESTORING_TENANTS, before.tenants.by_id(), after.tenants.by_id(), &mut entries, &mut bytes);
        compare(RESTORING_RULES, &before.rules, &after.rules, &mut entries, &mut bytes);

        entries.extend(rest.chunks(PART_BYTES).zip(0..).map(|(part, at)| (part_key(at), Some(part.to_vec()))));
        let parts = u32::try_from(rest.len().div_ceil(PART_BYTES)).expect("a catalog has few parts");
        entries.extend((parts..self.parts).map(|at| (part_key(at), None)));
        Writes { entries, bytes: rest.len() + bytes, layout: Layout { is_apart: true, bytes, parts } }
    }
}

// === impl Writes ===

impl Writes {
    /// Puts them into a transition.
    pub(crate) fn put(&self, tx: &mut Transition<'_>) {
        for (key, value) in &self.entries {
            match value {
                Some(value) => tx.put(key, value),
                None => tx.delete(key),
            }
        }
    }
}

/// Reads what lies apart under a prefix; how many bytes that is.
fn read<V: Serialize + DeserializeOwned>(
    state: &Keyspace,
    prefix: &[u8],
    mut take: impl FnMut(V),
) -> Result<usize, MachineError> {
    let (mut bytes, mut damaged) = (0, None);
    state.scan(prefix, |_, value| match codec::decode::<V>(value) {
        Ok(found) => {
            // As this release would write it: all voters count alike.
            bytes += codec::encode(&found).len();
            take(found);
            ControlFlow::Continue(())
        }
        Err(why) => {
            damaged = Some(MachineError::new(why));
            ControlFlow::Break(())
        }
    })?;
    damaged.map_or(Ok(bytes), Err)
}

/// What differs between two states of what lies under a prefix.
fn compare<K: Key, V: Serialize + PartialEq>(
    prefix: &[u8],
    before: &SharedMap<K, Arc<V>>,
    after: &SharedMap<K, Arc<V>>,
    entries: &mut Vec<(Vec<u8>, Option<Vec<u8>>)>,
    bytes: &mut usize,
) {
    for Difference { key, before, now } in after.differences(before) {
        let value = now.map(|is| codec::encode(is.as_ref()));
        *bytes += value.as_ref().map_or(0, Vec::len);
        *bytes -= before.map_or(0, |was| codec::encode(was.as_ref()).len());
        entries.push(([prefix, &key.bytes()].concat(), value));
    }
}

fn part_key(at: u32) -> Vec<u8> {
    [CATALOG, &at.to_be_bytes()].concat()
}
