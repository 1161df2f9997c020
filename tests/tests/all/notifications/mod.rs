//! Events, webhooks and alerts.

pub mod alerts;
pub mod events;
pub mod webhooks;
