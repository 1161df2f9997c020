//! Checks and opt-outs by hour, so that a client can add them up for the days of any time zone.

use dnc_clock::{DAY_MS, format_rfc3339, now_ms, today};
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_7;
use dnc_core::shard::counts::HourlyCounter;
use dnc_core::shard::job::{self, Job, JobKind, JobSearch};
use dnc_core::shard::query::{MAX_PAGE_SIZE, QueryResponse, ShardQuery};
use dnc_proto::v1;
use jiff::ToSpan;
use tokio::time::Instant;

use super::{Error, Period, ReportScope, Reports};

/// The days before today that are included.
const HISTORY_DAYS: i32 = 14;
const MAX_FLUSH_DELAY_MS: u64 = 60_000;

impl Reports {
    /// A tenant's recent activity, without the opt-outs of undone imports.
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
        let mut hours = Vec::from_iter(hours);
        self.recent_imports(tenant, deadline).await?.iter().for_each(|job| subtract_undone(&mut hours, job));
        hours.retain(|hour| [hour.clear, hour.listed, hour.unknown, hour.opt_outs] != [0; 4]);
        Ok(v1::Activity { hours, active_opt_outs: self.active_opt_outs(scope, deadline).await? })
    }

    /// The newest imports that can have added opt-outs.
    async fn recent_imports(&self, tenant: TenantId, deadline: Instant) -> Result<Vec<Job>, Error> {
        let snapshot = self.cluster.snapshot();
        if snapshot.catalog.level < LEVEL_7 {
            return Ok(Vec::new());
        }
        let kinds = vec![JobKind::OptOuts, JobKind::Exemptions, JobKind::Calls];
        let since_ms = now_ms().saturating_sub((u64::from(HISTORY_DAYS.unsigned_abs()) + 1) * DAY_MS);
        let query = ShardQuery::Jobs(JobSearch { tenant, kinds, since_ms, before: None, limit: MAX_PAGE_SIZE });
        let shard = job::shard_of(tenant, snapshot.catalog.shard_map.shards());
        match self.cluster.query(shard, &query, deadline).await? {
            QueryResponse::Jobs(jobs) => Ok(jobs),
            _ => Err(Error::UnexpectedResponse(shard)),
        }
    }
}

/// Takes a job's undone opt-outs off the hours in which it ran.
fn subtract_undone(hours: &mut [v1::HourCounts], job: &Job) {
    let Some(mut left) = job.details.opt_outs_undone else { return };
    let ended_ms = job.finished_ms.or(job.undo.as_ref().map(|undo| undo.started_ms)).unwrap_or(job.started_ms);
    // Counts belong to the hour in which they are flushed. Times in this format sort as text.
    let [first, last] = [job.started_ms, ended_ms + MAX_FLUSH_DELAY_MS].map(format_rfc3339);
    let hour_of = |time: &str| time[.."2027-01-01T00".len()].to_owned();
    let ran = hour_of(&first)..=hour_of(&last);
    for hour in hours.iter_mut().filter(|hour| ran.contains(&hour_of(&hour.starts_at))) {
        let taken = left.min(hour.opt_outs);
        hour.opt_outs -= taken;
        left -= taken;
    }
}

#[cfg(test)]
mod tests {
    use dnc_clock::HOUR_MS;
    use dnc_core::base::ids::RequestId;

    use super::*;

    #[test]
    fn an_undone_import_leaves_only_the_hours_in_which_it_ran() {
        let hour = |hour| v1::HourCounts {
            starts_at: format!("1970-01-01T{hour:02}:00:00Z"),
            opt_outs: 10,
            ..Default::default()
        };
        let mut job = Job::new(RequestId(1), TenantId(1), JobKind::OptOuts, HOUR_MS + 5);
        job.finished_ms = Some(2 * HOUR_MS + 5);
        for (undone, expected) in [(None, [10; 4]), (Some(14), [10, 0, 6, 10]), (Some(99), [10, 0, 0, 10])] {
            let mut hours = [0, 1, 2, 3].map(hour);
            job.details.opt_outs_undone = undone;
            subtract_undone(&mut hours, &job);
            assert_eq!(hours.map(|hour| hour.opt_outs), expected);
        }
    }
}
