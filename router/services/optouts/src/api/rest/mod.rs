//! Hand-written REST handlers.

pub mod transfers;
