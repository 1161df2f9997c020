//! Identifiers, error kinds, feature levels and general data structures. Nothing here knows about phone numbers.

pub mod bits;
pub mod digits;
pub mod failure;
pub(crate) mod hex;
pub mod ids;
pub mod release;
pub mod scope_name;
pub mod share;
pub mod shared_map;
pub mod time;
