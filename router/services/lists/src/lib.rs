//! The lists service: turns uploaded and downloaded Do-Not-Call list files into the versions that checks read.
//!
//! A registry is a named list with its settings, and a version is its immutable content after one import. [`import`]
//! parses files, writes them to the shards and activates the new version, [`sync`] downloads files on a [`schedule`],
//! and [`registries`] manages the registries.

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
pub use self::spool::SpooledList;

/// Returns secrets whose encryption key is `byte` repeated.
#[cfg(test)]
fn test_secrets(byte: u8) -> dnc_keyring::secrets::Secrets {
    dnc_keyring::Keyring::from_text(&format!("{byte:02x}").repeat(32)).expect("valid key").into()
}
