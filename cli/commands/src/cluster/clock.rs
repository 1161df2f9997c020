//! `dnc cluster confirm-clock`.

use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_proto::v1::ConfirmClockRequest;
use jiff::civil::Date;

use crate::args::{Caller, Output};
use crate::{client, explain, output};

#[derive(clap::Args)]
pub struct ConfirmClock {
    /// Today's date, as YYYY-MM-DD. Take it from a calendar, not from the cluster's machines.
    #[arg(value_parser = crate::args::date)]
    date: Date,
    #[command(flatten)]
    caller: Caller,
}

impl ConfirmClock {
    pub async fn run(self) -> Result<ExitCode> {
        let confirmed = client(&self.caller)?.confirm_clock(ConfirmClockRequest { date: self.date.to_string() }).await;
        let confirmed = confirmed.map_err(explain).context("failed to confirm the clock")?;
        match (self.caller.output, confirmed.grace_until.as_str()) {
            (Output::Text, "") => output::line(format_args!("the clock shows {}, and has not jumped", confirmed.now)),
            (Output::Text, until) => output::line(format_args!(
                "confirmed {}: opt-outs and audit records expire again after {until}",
                confirmed.now
            )),
            _ => output::json(&confirmed),
        }?;
        Ok(ExitCode::SUCCESS)
    }
}
