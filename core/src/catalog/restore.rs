//! A catalog being restored from a backup: what it is to hold waits apart until the shards hold all of it, and then
//! counts in one step. Until then the catalog has no registries, so that no check is CLEAR.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::NextIds;
use crate::ids::{RegistryId, RequestId};
use crate::registry::Registry;
use crate::rule::Rule;
use crate::shared_map::SharedMap;
use crate::tenant::{Tenant, Tenants};

/// What a catalog that is being restored will hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    /// Names the backup.
    pub backup: RequestId,
    /// Its tenants.
    pub tenants: Tenants,
    /// Its registries, by number.
    pub registries: BTreeMap<RegistryId, Registry>,
    /// Its rules, by id.
    pub rules: SharedMap<RequestId, Arc<Rule>>,
}

/// A part of what a catalog will hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "one part is handled at a time")]
pub enum RestorePart {
    /// A tenant.
    Tenant(Tenant),
    /// A registry; it has its active version at most, complete and made from no other.
    Registry(Box<Registry>),
    /// A rule.
    Rule(Rule),
}

/// Where a cluster's catalog came from, if it was restored. Kept for good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    /// Names the backup.
    pub backup: RequestId,
    /// The cluster that it was made of.
    pub cluster: u128,
    /// The catalog's revision there.
    pub revision: u64,
    /// The last ids that were given there.
    pub next: NextIds,
    /// When the restore ended, milliseconds since 1970.
    pub at_ms: u64,
    /// Nobody has confirmed yet that opt-outs are there which came after the backup: until then no number is clear.
    #[serde(default)]
    pub unconfirmed: bool,
}

// === impl Restoring ===

impl Restoring {
    /// Nothing of the backup is there yet.
    pub fn new(backup: RequestId) -> Restoring {
        Restoring { backup, tenants: Tenants::default(), registries: BTreeMap::new(), rules: SharedMap::default() }
    }
}
