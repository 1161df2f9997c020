//! `dnc review`: text replies that may be opt-outs.

use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_proto::v1::{ListReviewsRequest, ResolveReviewsRequest, Review};

use super::pages::Pages;
use super::{client, explain, plain};
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc review`.
#[derive(clap::Args)]
pub struct ReviewArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the replies that wait for a review, oldest first.
    List {
        #[command(flatten)]
        pages: Pages,
        #[command(flatten)]
        caller: Caller,
    },
    /// Record a number's replies as the consumer's opt-outs. This ends its exemptions.
    Confirm(Decision),
    /// Decide that a reply is not an opt-out, which lifts its block.
    Dismiss(Decision),
}

#[derive(clap::Args)]
struct Decision {
    /// Phone number.
    number: String,
    /// Only the reply with this ID. Repeatable. Required to dismiss if the number has several.
    #[arg(long, value_name = "ID")]
    id: Vec<String>,
    /// Person who decides.
    #[arg(long, value_name = "NAME")]
    reviewed_by: String,
    #[command(flatten)]
    caller: Caller,
}

/// Does what was asked.
pub fn run(asked: ReviewArgs) -> crate::Run {
    Box::pin(async move {
        match asked.command {
            Command::List { pages, caller } => {
                let client = client(&caller)?;
                let ask = async |limit, cursor| {
                    client
                        .list_reviews(ListReviewsRequest { limit, cursor })
                        .await
                        .map(|page| (page.reviews, page.cursor))
                };
                pages.show(caller.output, "reviews", ask, table).await?;
            }
            Command::Confirm(decision) => decision.send(true).await?,
            Command::Dismiss(decision) => decision.send(false).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn table(reviews: &[Review]) -> Result<()> {
    if reviews.is_empty() {
        return output::line("no replies are waiting for a review");
    }
    let row = |it: &Review| {
        let text = if it.text.is_empty() { "(no readable text)" } else { &it.text };
        [&it.received_at, &it.phone_number, &it.review_id, text].map(plain).into()
    };
    output::table(&["RECEIVED", "NUMBER", "ID", "TEXT"], &reviews.iter().map(row).collect::<Vec<_>>())
}

impl Decision {
    async fn send(self, is_opt_out: bool) -> Result<()> {
        let client = client(&self.caller)?;
        let request =
            ResolveReviewsRequest { phone_number: self.number, review_ids: self.id, reviewed_by: self.reviewed_by };
        let done =
            if is_opt_out { client.confirm_reviews(request).await } else { client.dismiss_reviews(request).await };
        let done = done.map_err(explain).context("failed to resolve the review")?;
        match self.caller.output {
            Output::Json | Output::Jsonl => output::json(&done),
            Output::Text if is_opt_out => output::line(format_args!("{} has opted out", done.phone_number)),
            Output::Text => output::line(format_args!(
                "dismissed; other opt-outs and lists may still apply to {}",
                done.phone_number
            )),
        }
    }
}
