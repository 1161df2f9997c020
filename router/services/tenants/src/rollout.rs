//! The rollout of registries at the gate: their stages, and what they would have stopped.

use dnc_clock::today;
use dnc_cluster::SharedCluster;
use dnc_core::counts::Counts;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::gate::{Passage, Stage, can_roll_out};
use dnc_core::ids::TenantId;
use dnc_core::registry::Registry;
use dnc_core::tenant::Holds;
use dnc_diagnostic::{Diagnose, Reason};
use dnc_proto::v1;
use dnc_reports::{Period, ReportScope, Reports};
use jiff::Span;

/// Days that are counted unless others are asked for, and at most.
const DAYS: u32 = 7;
const MAX_DAYS: u32 = 366;

/// Shows rollouts. They are changed like other tenant settings.
#[derive(Clone)]
pub struct Rollouts {
    cluster: SharedCluster,
    reports: Reports,
}

/// Why a rollout is not shown.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The counters were not read.
    #[error(transparent)]
    Report(#[from] dnc_reports::Error),
}

/// The name of a stage.
pub fn word(stage: Option<Stage>) -> String {
    stage.map_or(Stage::ENFORCE.into(), |stage| stage.to_string())
}

// === impl Rollouts ===

impl Rollouts {
    /// Those of this cluster.
    pub fn new(cluster: SharedCluster, reports: Reports) -> Rollouts {
        Rollouts { cluster, reports }
    }

    /// The lists of a tenant that can be rolled out, and what its gate has done in the last days.
    pub async fn show(&self, tenant: TenantId, asked: v1::GetRolloutRequest) -> Result<v1::Rollout, Error> {
        let days = match asked.days {
            0 => DAYS,
            days @ ..=MAX_DAYS => days,
            _ => return Err(Invalid::new("days", format!("must be at most {MAX_DAYS}")).into()),
        };
        let (last, mut sum) = (today(), Counts::default());
        let since = last.saturating_sub(Span::new().days(days - 1)).to_string();
        let period = Period::parse(&since, &last.to_string())?;
        let counted = self.reports.counts(ReportScope::Tenant(tenant), period, self.reports.deadline()).await?;
        counted.values().for_each(|day| sum.add(day));
        let count = |word: &str| sum.gate.get(word).copied().unwrap_or(0);
        let known = self.cluster.known();
        let tenant = known.catalog.tenants.get(&tenant).ok_or(dnc_reports::Error::NotReady)?;
        let is_theirs = |registry: &&Registry| match (registry.owner, &tenant.terms.holds) {
            (Some(owner), _) => owner == tenant.id,
            (None, Holds::Everything) => true,
            (None, Holds::These(held)) => held.contains_key(&registry.id) || tenant.rollout.contains_key(&registry.id),
        };
        let lists =
            known.catalog.registries.values().filter(|registry| can_roll_out(registry.kind) && !registry.retired);
        let registries = lists.filter(is_theirs).map(|registry| v1::RegistryRollout {
            registry: registry.name.clone(),
            stage: word(tenant.rollout.get(&registry.id).copied()),
            let_pass: count(&Passage::counter_of(registry.id)),
        });
        let [clear, stopped, let_pass] =
            [Passage::Clear, Passage::Stopped, Passage::LetPass(Vec::new())].map(|passage| count(passage.as_str()));
        Ok(v1::Rollout {
            tenant: tenant.name.clone(),
            since,
            clear,
            stopped,
            let_pass,
            registries: registries.collect(),
        })
    }
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::Report(why) => why.kind(),
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::Report(why) => why.reason(),
        }
    }
}
