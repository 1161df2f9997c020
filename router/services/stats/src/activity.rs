//! Checks and opt-outs by hour, so that a client can add them up for the days of any time zone.

use dnc_clock::today;
use dnc_core::base::ids::TenantId;
use dnc_core::shard::counts::HourlyCounter;
use dnc_proto::v1;
use jiff::ToSpan;

use super::{Error, Period, ReportScope, Reports};

/// The days before today that are included.
const HISTORY_DAYS: i32 = 14;

impl Reports {
    /// A tenant's recent activity.
    pub async fn activity(&self, tenant: TenantId) -> Result<v1::Activity, Error> {
        let (scope, deadline, today) = (ReportScope::Tenant(tenant), self.deadline(), today());
        let period = Period::parse(&today.saturating_sub(HISTORY_DAYS.days()).to_string(), &today.to_string())?;
        let days = self.counts(scope, period, deadline).await?;
        let hours = days.iter().flat_map(|(day, counts)| {
            (0..24).map(move |hour| v1::HourCounts {
                starts_at: format!("{day}T{hour:02}:00:00Z"),
                clear: counts.in_hour(hour, HourlyCounter::Clear),
                listed: counts.in_hour(hour, HourlyCounter::Listed),
                unknown: counts.in_hour(hour, HourlyCounter::Unknown),
                opt_outs: counts.in_hour(hour, HourlyCounter::OptOuts),
            })
        });
        Ok(v1::Activity {
            hours: hours.filter(|hour| [hour.clear, hour.listed, hour.unknown, hour.opt_outs] != [0; 4]).collect(),
            active_opt_outs: self.active_opt_outs(scope, deadline).await?,
        })
    }
}
