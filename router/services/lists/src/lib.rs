//! Lists: from the files that callers send and the sources that registries name to the versions that checks are judged by.
//!
//! [`import`] reads, stages, seals and activates; [`sync`] fetches by [`schedule`];
//! [`registries`] is what a list belongs to.

mod api;
pub mod import;
mod options;
pub mod registries;
pub mod schedule;
mod spool;
pub mod sync;
pub mod telemetry;

pub use self::api::ListsApi;
pub use self::options::Options;
pub use self::spool::Received;

/// Secrets under a key of the test's own.
#[cfg(test)]
fn test_secrets(byte: u8) -> dnc_keyring::secrets::Secrets {
    dnc_keyring::Keyring::from_text(&format!("{byte:02x}").repeat(32)).expect("a key").into()
}
