//! Imports, syncs and coverage of lists.

pub mod coverage;
pub mod import_guards;
pub mod lists;
pub mod random_actions;
pub mod sync;
