//! `dnc review`: lists and resolves text message replies that may be opt-outs.

use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_proto::v1::{ListReviewsRequest, ResolveReviewsRequest, Review};

use super::pages::PagingArgs;
use crate::args::ClientArgs;
use crate::{call_and_print, connect, output};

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
        paging: PagingArgs,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Record a number's replies as the consumer's opt-outs. This ends its exemptions.
    Confirm(DecisionArgs),
    /// Decide that a reply is not an opt-out, which lifts its block.
    Dismiss(DecisionArgs),
}

#[derive(clap::Args)]
struct DecisionArgs {
    /// Phone number.
    number: String,
    /// Only the reply with this ID. Repeatable. Required to dismiss if the number has several.
    #[arg(long, value_name = "ID")]
    id: Vec<String>,
    /// Person who decides. Default: the API key's name, or your login name.
    #[arg(id = crate::author::ID, long = "by", alias = "reviewed-by", value_name = "NAME", default_value = "")]
    reviewed_by: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: ReviewArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            Command::List { paging, client_args } => {
                let client = connect(&client_args)?;
                let fetch_page = async |limit, cursor| {
                    client
                        .list_reviews(ListReviewsRequest { limit, cursor })
                        .await
                        .map(|page| (page.reviews, page.cursor))
                };
                paging.print(client_args.output, "reviews", fetch_page, print_table).await?;
            }
            Command::Confirm(decision) => decision.resolve(true).await?,
            Command::Dismiss(decision) => decision.resolve(false).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn print_table(reviews: &[Review]) -> Result<()> {
    if reviews.is_empty() {
        return output::line("no replies are waiting for a review");
    }
    let row = |review: &Review| {
        let text = if review.text.is_empty() { "(no readable text)" } else { &review.text };
        [&review.received_at, &review.phone_number, &review.review_id, text].map(String::from)
    };
    output::table(&["RECEIVED", "NUMBER", "ID", "TEXT"], reviews.iter().map(row))
}

impl DecisionArgs {
    async fn resolve(self, is_opt_out: bool) -> Result<()> {
        let request =
            ResolveReviewsRequest { phone_number: self.number, review_ids: self.id, reviewed_by: self.reviewed_by };
        let send = async |client: &Client| {
            if is_opt_out { client.confirm_reviews(request).await } else { client.dismiss_reviews(request).await }
        };
        call_and_print(&self.client_args, "failed to resolve the review", send, |response| {
            let number = &response.phone_number;
            if is_opt_out {
                output::line(format_args!("{number} has opted out"))
            } else {
                output::line(format_args!("dismissed; other opt-outs and lists may still apply to {number}"))
            }
        })
        .await
    }
}
