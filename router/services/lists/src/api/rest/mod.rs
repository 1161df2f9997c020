//! Hand-written REST handlers.

pub mod import;
pub mod registries;
mod registry_body;
pub mod sync;
pub mod versions;
