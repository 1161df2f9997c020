//! Reports on rollouts: the gradual enforcement of a registry at the gate, the endpoint that allows or denies calls. It
//! shows each registry's stage, and how many calls it would have blocked.

use dnc_clock::today;
use dnc_cluster::SharedCluster;
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::rollout::{RolloutStage, can_roll_out};
use dnc_core::catalog::tenant::Subscriptions;
use dnc_core::registry::Registry;
use dnc_core::shard::counts::Counts;
use dnc_core::verdict::gate::GateOutcome;
use dnc_proto::v1;
use dnc_stats::{Period, ReportScope, Reports};
use jiff::Span;

/// The default length of the reporting period.
const DEFAULT_DAYS: u32 = 7;
const MAX_DAYS: u32 = 366;

/// Shows rollouts. They are changed like other tenant settings.
#[derive(Clone)]
pub struct Rollouts {
    cluster: SharedCluster,
    reports: Reports,
}

/// An error from reporting on a rollout.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// Reading the counters failed.
    #[error(transparent)]
    #[failure(kind = _0.kind(), reason_of = _0)]
    Report(#[from] dnc_stats::Error),
}

/// Returns the API name of a stage. `None` means fully enforced.
pub fn stage_name(stage: Option<RolloutStage>) -> String {
    stage.map_or(RolloutStage::ENFORCE.into(), |stage| stage.to_string())
}

// === impl Rollouts ===

impl Rollouts {
    pub fn new(cluster: SharedCluster, reports: Reports) -> Rollouts {
        Rollouts { cluster, reports }
    }

    /// Returns the tenant's registries that can be rolled out, and its gate counts for the last `request.days` days. In
    /// the response, `stopped` counts denied calls, and `let_pass` counts the calls that were allowed only because of a
    /// rollout.
    pub async fn report(&self, tenant: TenantId, request: v1::GetRolloutRequest) -> Result<v1::Rollout, Error> {
        let days = match request.days {
            0 => DEFAULT_DAYS,
            days @ ..=MAX_DAYS => days,
            _ => return Err(InvalidField::new("days", format!("must be at most {MAX_DAYS}")).into()),
        };
        let (last_day, mut total) = (today(), Counts::default());
        let since = last_day.saturating_sub(Span::new().days(days - 1)).to_string();
        let period = Period::parse(&since, &last_day.to_string())?;
        let daily_counts = self.reports.counts(ReportScope::Tenant(tenant), period, self.reports.deadline()).await?;
        daily_counts.values().for_each(|day| total.add(day));
        let count = |key: &str| total.gate.get(key).copied().unwrap_or(0);
        let snapshot = self.cluster.snapshot();
        let tenant = snapshot.catalog.tenants.get(&tenant).ok_or(dnc_stats::Error::NotReady)?;
        let applies_to_tenant = |registry: &&Registry| match (registry.owner, &tenant.terms.subscriptions) {
            (Some(owner), _) => owner == tenant.id,
            (None, Subscriptions::Everything) => true,
            (None, Subscriptions::Only(subscribed)) => {
                subscribed.contains_key(&registry.id) || tenant.rollout.contains_key(&registry.id)
            }
        };
        let lists =
            snapshot.catalog.registries.values().filter(|registry| can_roll_out(registry.kind) && !registry.retired);
        let registries = lists.filter(applies_to_tenant).map(|registry| v1::RegistryRollout {
            registry: registry.name.clone(),
            stage: stage_name(tenant.rollout.get(&registry.id).copied()),
            let_pass: count(&GateOutcome::rollout_counter_key(registry.id)),
        });
        let [clear, denied, allowed_by_rollout] =
            [GateOutcome::Clear, GateOutcome::Denied, GateOutcome::AllowedByRollout(Vec::new())]
                .map(|outcome| count(outcome.as_str()));
        Ok(v1::Rollout {
            tenant: tenant.name.clone(),
            since,
            clear,
            stopped: denied,
            let_pass: allowed_by_rollout,
            registries: registries.collect(),
        })
    }
}
