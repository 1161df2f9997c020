//! The gate, which allows or denies a call. A call is allowed if its number is CLEAR, or would be CLEAR without the
//! registries that a gradual rollout does not yet enforce for that number.

use crate::base::ids::RegistryId;
use crate::catalog::rollout::can_roll_out;
use crate::catalog::view::View;
use crate::number::PhoneNumber;
use crate::verdict::{CallScope, CheckTime, Evaluation, Matches, Verdict, evaluate};

/// The gate's decision on a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GateOutcome {
    /// The call is allowed, because the number is CLEAR.
    Clear,
    /// The call is allowed, because these registries list the number but are not yet enforced for it.
    AllowedByRollout(Vec<RegistryId>),
    Denied,
}

/// Decides whether to allow a call. `view` must be the snapshot of registries, tenants and rules that produced
/// `evaluation`.
pub fn decide_call(
    number: PhoneNumber,
    evaluation: &Evaluation,
    view: &View,
    scope: &CallScope,
    now: CheckTime,
) -> GateOutcome {
    let rollout = match (evaluation.verdict, view.tenant(scope.tenant)) {
        (Verdict::Clear, _) => return GateOutcome::Clear,
        (Verdict::Listed, Some(tenant)) if evaluation.missing.is_empty() => &tenant.rollout,
        _ => return GateOutcome::Denied,
    };
    let unenforced_id = |name: &str| {
        let registry = view.registries.iter().find(|registry| registry.name == name && can_roll_out(registry.kind))?;
        rollout.get(&registry.id).filter(|stage| !stage.enforces(number)).map(|_| registry.id)
    };
    let listings = evaluation.evidence.iter().filter(|evidence| evidence.listed && !evidence.overridden);
    let registries: Option<Vec<RegistryId>> = listings.map(|evidence| unenforced_id(&evidence.registry)).collect();
    // A LISTED verdict can mask a missing or expired list, so evaluate again without the listings.
    let is_clear_otherwise = || evaluate(number, &Matches::default(), view, scope, now).verdict == Verdict::Clear;
    match registries {
        Some(registries) if !registries.is_empty() && is_clear_otherwise() => GateOutcome::AllowedByRollout(registries),
        _ => GateOutcome::Denied,
    }
}

// === impl GateOutcome ===

impl GateOutcome {
    /// The decision's name in counters, metrics and responses.
    pub fn as_str(&self) -> &'static str {
        match self {
            GateOutcome::Clear => "clear",
            GateOutcome::AllowedByRollout(_) => "let_pass",
            GateOutcome::Denied => "stopped",
        }
    }

    /// The counter key for calls that a rollout allowed although `registry` lists the number.
    pub fn rollout_counter_key(registry: RegistryId) -> String {
        format!("let_pass {registry}")
    }
}
