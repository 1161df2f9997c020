//! For those who run a cluster: its health and what is done about it ([`operate`]), backups ([`backup`]), tenants ([`tenants`]), the API
//! keys of callers ([`keys`]), reports ([`report`]) and the rollout of the gate ([`rollout`]).

pub mod backup;
pub mod findings;
pub mod keys;
pub mod operate;
pub mod policies;
pub mod report;
pub mod rollout;
pub mod telemetry;
pub mod tenants;
