//! Reads and changes the settings, rules and closures of calling hours and consent. No I/O: `Tenants` proposes the result.

mod patch;
mod show;

use serde::Serialize;

pub use self::patch::apply;
pub use self::show::{hours, policies};

/// The ID of a rule or closure. It depends only on its content, so a retried request adds nothing twice.
fn id(rule: &impl Serialize) -> String {
    let hash = xxhash_rust::xxh3::xxh3_64(&dnc_core::codec::encode(rule));
    // The letters keep logs and spreadsheets from taking it for a number.
    format!("p{:010x}", hash >> 24)
}
