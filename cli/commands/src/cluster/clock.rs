//! `dnc cluster confirm-clock`: confirms the date after the cluster's clock has jumped ahead. Until then, no opt-out or
//! audit record expires.

use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_proto::v1::ConfirmClockRequest;
use jiff::civil::Date;

use crate::args::{ClientArgs, OutputFormat};
use crate::{connect, output, user_error};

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
        let confirmed =
            connect(&self.client_args)?.confirm_clock(ConfirmClockRequest { date: self.date.to_string() }).await;
        let confirmed = confirmed.map_err(user_error).context("failed to confirm the clock")?;
        match (self.client_args.output, confirmed.grace_until.as_str()) {
            (OutputFormat::Text, "") => {
                output::line(format_args!("the clock shows {}, and has not jumped", confirmed.now))
            }
            (OutputFormat::Text, until) => output::line(format_args!(
                "confirmed {}: opt-outs and audit records expire again after {until}",
                confirmed.now
            )),
            _ => output::json(&confirmed),
        }?;
        Ok(ExitCode::SUCCESS)
    }
}
