//! What people ordinarily do with a cluster, in any order, and the one rule that judges it: CLEAR needs proof.
//!
//! [`Truth`] knows what each registry holds on each day. [`Acts`] does something ordinary: loads a list of some day, a change list
//! that may not follow on what is there, goes back to an older version, disables a registry, takes an opt-out, grants an exemption. What
//! the cluster refuses is not done, and that is all right. [`proven`] looks at an answer that says CLEAR: the list that it names
//! must say so on the day of which it claims to be.

mod acts;
mod proof;
mod truth;

pub use self::acts::{Acts, BRANDS, TENANTS};
pub use self::proof::{Entries, proven};
pub use self::truth::{SOURCES, Source, Truth, ago, all};
