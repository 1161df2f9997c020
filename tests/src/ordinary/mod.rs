//! Randomized testing of everyday operations against one invariant: every CLEAR verdict must be justified.
//!
//! [`ListModel`] defines each registry's contents on each day. [`ActionRunner`] performs random actions, such as
//! importing a list of any date or a change list that may leave a gap, rolling back, disabling a registry, adding an
//! opt-out or granting an exemption. The cluster may reject an action, which then has no effect. [`verify_clear`]
//! validates a CLEAR response against the contents of each cited list on its claimed date.

mod actions;
mod model;
mod verify;

pub use self::actions::{ActionRunner, BRANDS, TENANTS};
pub use self::model::{ListModel, ListSource, SOURCES, all_numbers, days_ago};
pub use self::verify::{ExpectedEntries, verify_clear};
