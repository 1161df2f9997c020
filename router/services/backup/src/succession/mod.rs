//! Keeps two clusters with a common history from both serving as if each had every opt-out (`docs/contributing/adr/0038`).
//!
//! A cluster that replaces another is its *successor*, and the other is its *predecessor*.
//!
//! - [`search`]: an empty cluster looks for a predecessor, and waits for its restore.
//! - [`successor`]: a restore decides whether it is a replacement, and marks the predecessor in its backup location.
//! - [`predecessors`]: a successor watches whether they still serve, or have changes that it lacks.
//! - [`guard`]: a router looks for such a mark, and stops serving.

mod activity;
mod continuity;
mod guard;
mod neighbors;
mod predecessors;
mod search;
mod successor;

pub use self::guard::GuardSources;
