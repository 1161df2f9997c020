//! The policy stage: rules that depend on more than the lists, such as the time of day.
//!
//! It runs after the verdict and outside the judgement cache, which keeps results for a whole UTC day. A [`Policy`] sees only numbers
//! that could otherwise be called, and can only name a cause for UNKNOWN, so no policy can make a number CLEAR or hide a listing.

use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Cause, Now};
use dnc_core::view::View;

/// How numbers are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckKind {
    /// One number per request, including the gate.
    Single,
    /// Many numbers in one request.
    Bulk,
    /// The same in the packed encoding.
    Packed,
    /// A stream.
    Stream,
}

/// What a policy can depend on, besides the number.
#[derive(Clone, Copy)]
pub struct PolicyInput<'a> {
    /// The catalog view that gave the verdict, with the tenant's settings.
    pub view: &'a View,
    /// The tenant, brand and campaign.
    pub scope: &'a CallScope,
    /// How the number is checked.
    pub kind: CheckKind,
    /// The time by the cluster's clock.
    pub now: Now,
}

/// A rule that can withhold a CLEAR.
pub trait Policy: Send + Sync {
    /// Why the number must not be called now, or `None` if this policy allows the call. Must not block.
    fn objection(&self, number: PhoneNumber, input: &PolicyInput<'_>) -> Option<Cause>;
}

/// The first objection of any policy.
pub(crate) fn objection(policies: &[Box<dyn Policy>], number: PhoneNumber, input: &PolicyInput<'_>) -> Option<Cause> {
    policies.iter().find_map(|policy| policy.objection(number, input))
}

// === impl CheckKind ===

impl CheckKind {
    /// The name in spans.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Single => "one",
            Self::Bulk => "bulk",
            Self::Packed => "packed",
            Self::Stream => "stream",
        }
    }
}
