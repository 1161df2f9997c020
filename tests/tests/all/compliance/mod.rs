//! The audit log, call logs and the compliance report.

pub mod audit;
pub mod call_facts;
pub mod calls;
