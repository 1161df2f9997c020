//! The formats of the audit log, and what verifies them. Like `dnc_core` it does no I/O and reads no clock, and it needs nothing else of
//! the project: whoever holds a [`proof::Proof`] and a public key can check it with this crate alone.
//!
//! There are two Merkle trees, both by RFC 6962 ([`merkle`]). The leaves of the inner one are the [`records`] of a [`block`]; its root
//! stands in an [`entry`] of the log. The leaves of the outer one are these entries; it is stored as [`tiles`], and its root is signed
//! as a [`checkpoint`]. `docs/audit/format.md` has all of it byte by byte.

pub mod block;
pub mod checkpoint;
mod columns;
pub mod entry;
pub mod facts;
pub mod index;
pub mod merkle;
pub mod note;
mod padded;
pub mod proof;
pub mod records;
mod text;
pub mod tiles;
pub mod witness;
