//! Access to remote storage and servers, shared by list syncs, backups, the audit archive and webhooks.
//!
//! A [`Location`] is a parsed URL, [`open_bucket`] opens an S3 location, and [`client`] builds an HTTP client with
//! timeouts. [`SyncOptions`] are the router's `[sync]` settings, which configure both. No error here contains a
//! credential or a query string.

mod bucket;
mod error;
mod http_client;
mod location;
mod options;
mod own_storage;
mod rate_limit;

pub use self::bucket::{Bucket, bucket_error, object_storage_cause, open_bucket};
pub use self::error::{RetryHint, SourceError};
pub use self::http_client::{client, client_with_redirects, http_cause};
pub use self::location::{Location, LocationError};
pub use self::options::SyncOptions;
pub use self::own_storage::{OwnStorage, StorageAccess};
pub use self::rate_limit::RateLimit;

/// The error message for a location outside the `sync.places` allowlist.
pub const LOCATION_NOT_ALLOWED: &str = "this location is not allowed by the router's settings: add it to sync.places";
