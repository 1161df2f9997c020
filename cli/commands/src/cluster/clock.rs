//! `dnc cluster confirm-clock`: confirms the date after the cluster's clock has jumped ahead. Until then, no opt-out or
//! audit record expires.

use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_proto::v1::ConfirmClockRequest;
use jiff::civil::Date;

use crate::args::ClientArgs;
use crate::{call_and_print, output};

#[derive(clap::Args)]
pub struct ConfirmClockArgs {
    /// Today's date, as YYYY-MM-DD. Take it from a calendar, not from the cluster's machines.
    #[arg(value_parser = crate::args::parse_date)]
    date: Date,
    #[command(flatten)]
    client_args: ClientArgs,
}

impl ConfirmClockArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let send =
            async |client: &Client| client.confirm_clock(ConfirmClockRequest { date: self.date.to_string() }).await;
        call_and_print(&self.client_args, "failed to confirm the clock", send, |confirmed| {
            let now = &confirmed.now;
            match confirmed.grace_until.as_str() {
                "" => output::line(format_args!("the clock shows {now}, and has not jumped")),
                until => {
                    output::line(format_args!("confirmed {now}: opt-outs and audit records expire again after {until}"))
                }
            }
        })
        .await?;
        Ok(ExitCode::SUCCESS)
    }
}
