//! Opt-outs, exemptions and reassigned numbers, and their imports.

pub mod bad_input;
pub mod bulk_writes;
pub mod consent;
pub mod erase;
pub mod history;
pub mod lead_lists;
pub mod opt_outs;
pub mod reassigned;
pub mod removals;
pub mod repeats;
pub mod uploads;
