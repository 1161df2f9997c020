//! The law tables that an administrator has imported in place of the built-in one. Needs feature level 7.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{LAW, Law};
use crate::base::failure::InvalidField;

/// An imported table, which is stored as its text.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ImportedLaw(Arc<Law>);

/// The active table, and those that an undo restores. `None` stands for the built-in table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LawTables {
    /// Counts the changes, to detect concurrent ones.
    pub edition: u64,
    pub active: Option<ImportedLaw>,
    /// Oldest first.
    pub earlier: Vec<Option<ImportedLaw>>,
}

impl LawTables {
    /// The number of imports that can be undone.
    const MAX_EARLIER: usize = 3;

    #[inline]
    pub fn law(&self) -> &Law {
        Law::or_built_in(self.active.as_ref())
    }

    /// Activates a table. For an undo, it must be the last of `earlier`.
    pub(crate) fn activate(&mut self, table: Option<ImportedLaw>, is_undo: bool) {
        let replaced = std::mem::replace(&mut self.active, table);
        if is_undo {
            self.earlier.pop();
        } else {
            self.earlier.push(replaced);
            self.earlier.drain(..self.earlier.len().saturating_sub(Self::MAX_EARLIER));
        }
        self.edition += 1;
    }
}

impl Law {
    #[inline]
    pub fn or_built_in(table: Option<&ImportedLaw>) -> &Self {
        table.map_or_else(|| &*LAW, |table| &table.0)
    }
}

impl Deref for ImportedLaw {
    type Target = Law;

    fn deref(&self) -> &Law {
        &self.0
    }
}

impl TryFrom<String> for ImportedLaw {
    type Error = InvalidField;

    fn try_from(text: String) -> Result<Self, InvalidField> {
        Ok(Self(Arc::new(Law::parse(&text)?)))
    }
}

impl From<ImportedLaw> for String {
    fn from(table: ImportedLaw) -> Self {
        table.text().into()
    }
}

impl PartialEq for ImportedLaw {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Eq for ImportedLaw {}

impl fmt::Debug for ImportedLaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ImportedLaw").field(&self.version()).finish()
    }
}
