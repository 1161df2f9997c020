//! Hand-written REST handlers.

pub mod batches;
pub mod transfers;
