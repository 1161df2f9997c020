//! Processes that join, leave and share the work.

pub mod joining;
pub mod lifecycle;
pub mod moves;
pub mod stalled_plans;
pub mod two_routers;
pub mod voters;
