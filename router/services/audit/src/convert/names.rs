//! The stored names of the events and details that reports read.

/// The names of the events that reports look for.
pub const OPT_OUT_ADDED: &str = "opt_out_added";
pub const OPT_OUT_REMOVED: &str = "opt_out_removed";
pub const EXEMPTION_GRANTED: &str = "exemption_granted";
pub const EXEMPTION_ENDED: &str = "exemption_ended";
pub const CONSENT_REFUSED: &str = "consent_refused";
/// A detail of that event: the person asked not to be called.
pub const DO_NOT_CALL: &str = "do_not_call";
pub const REFUSAL_UNDONE: &str = "refusal_undone";
pub const REASSIGNED_ANSWER: &str = "reassigned_answer";
pub const VERSION_ACTIVATED: &str = "version_activated";
pub const SYNC_ENDED: &str = "sync_ended";
pub const GAP: &str = "gap";
pub const ROUTER_RESUMED: &str = "router_resumed";
/// The detail of a CLEAR check that gives the earliest expiry of the lists and exemptions that it relied on. Release
/// 0.2 did not record it.
pub const VALID_UNTIL: &str = "valid_until";
/// The detail that lists the fields of 16 CFR 310.5 that a record lacks, or says `none`. Release 0.2 did not record it.
pub const MISSING_FIELDS: &str = "missing_fields";
/// Set if an opt-out names a brand or campaign that its tenant had not declared, and so applied to all calls.
pub const UNDECLARED_SCOPE: &str = "scope_undeclared";
/// Set in the context of a check that the client waited for before it dialed, as at the gate.
pub const BEFORE_DIALING: &str = "before_dialing";
/// Set if an opt-out was removed by an undo.
pub const UNDONE: &str = "undone";
