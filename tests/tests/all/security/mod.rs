//! TLS, API keys and the privacy of phone numbers.

pub mod authentication;
pub mod privacy;
pub mod tls;
pub mod tls_migration;
