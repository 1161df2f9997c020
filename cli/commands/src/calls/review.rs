//! `dnc calls review`: marks findings of the compliance report as explained or confirmed.

use anyhow::{Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::{ListViolationsRequest, ReviewFindingsRequest, ReviewFindingsResponse, Violation};

use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::report::{PeriodArgs, ReportPeriod};
use crate::{UserContext, connect};

/// The most findings in one page, and in one review.
const BATCH_SIZE: u32 = 10_000;

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("findings").required(true))]
#[command(group = clap::ArgGroup::new("result").required(true))]
pub struct ReviewArgs {
    /// Finding IDs of calls or gaps, from `dnc report` or `dnc calls violations`.
    #[arg(group = "findings", value_name = "ID")]
    ids: Vec<String>,
    /// The period's calls that a later import or an undo may explain, and that have no review.
    #[arg(long, group = "findings")]
    proposed: bool,
    /// The period's calls that have only this finding, such as unchecked or request_time, and no review.
    #[arg(long, group = "findings", value_name = "KIND")]
    all: Option<String>,
    #[command(flatten)]
    period: PeriodArgs,
    /// The calls were allowed, or the gap hides nothing.
    #[arg(long, group = "result")]
    explained: bool,
    /// The findings are right.
    #[arg(long, group = "result")]
    confirmed: bool,
    /// What happened, for the report and the evidence.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Where the supporting document is, such as a ticket or a URL.
    #[arg(long, value_name = "TEXT")]
    reference: String,
    /// The person who reviews. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "reviewed-by", value_name = "NAME", default_value = "")]
    reviewed_by: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

impl ReviewArgs {
    pub async fn run(self) -> Result<()> {
        let client = connect(&self.client_args)?;
        let ids = if self.ids.is_empty() { self.open_findings(&client).await? } else { self.ids.clone() };
        ensure!(!ids.is_empty(), "no such call of this period awaits a review; check the period");
        let (result, mut total) = (if self.explained { "explained" } else { "confirmed" }, 0);
        for batch in ids.chunks(BATCH_SIZE as usize) {
            let request = ReviewFindingsRequest {
                finding_ids: batch.to_vec(),
                result: result.into(),
                reason: self.reason.clone(),
                reference: self.reference.clone(),
                reviewed_by: self.reviewed_by.clone(),
            };
            let context = if total == 0 { "failed to record the review" } else { "the review is only partly recorded" };
            total += client.review_findings(request).await.user_context(context)?.reviewed;
        }
        self.client_args.output.print(&ReviewFindingsResponse { reviewed: total }, |_| {
            output::line(format_args!("findings marked as {result}: {}", thousands(total)))
        })
    }

    async fn open_findings(&self, client: &Client) -> Result<Vec<String>> {
        let ReportPeriod { start_date, end_date, time_zone, default_start } = self.period.resolve(client).await?;
        let first = ListViolationsRequest {
            start_date,
            end_date,
            time_zone,
            default_start,
            limit: BATCH_SIZE,
            ..Default::default()
        };
        let mut ids = std::collections::BTreeMap::new();
        for (undetermined, policy_warnings) in [(false, false), (true, false), (false, true)] {
            let mut request = ListViolationsRequest { undetermined, policy_warnings, ..first.clone() };
            loop {
                let page = client.list_violations(request.clone()).await.user_context("failed to list the findings")?;
                for call in page.violations {
                    // The first list that has a call shows its worst finding.
                    let is_selected = self.selects(&call);
                    ids.entry(call.finding_id).or_insert(is_selected);
                }
                request.cursor = page.cursor;
                if request.cursor.is_empty() {
                    break;
                }
            }
        }
        Ok(ids.into_iter().filter_map(|(id, is_selected)| is_selected.then_some(id)).collect())
    }

    fn selects(&self, call: &Violation) -> bool {
        let findings = if call.kinds.is_empty() { &call.reasons } else { &call.kinds };
        let fits = self.all.as_ref().map_or(!call.proposal.is_empty(), |kind| findings.iter().eq([kind]));
        fits && call.review.as_ref().is_none_or(|review| review.reopened)
    }
}
