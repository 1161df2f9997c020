//! `dnc hours`: checks whether the calling hours allow a call to a number.

use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_proto::v1::{CallingHours, GetHoursRequest};
use jiff::Timestamp;

use super::policy::PartyAddressArgs;
use crate::args::ClientArgs;
use crate::{call, output};

/// Arguments of `dnc hours`.
#[derive(clap::Args)]
pub struct HoursArgs {
    /// Phone number.
    number: String,
    /// Time of the call with its UTC offset, such as 2026-12-21T14:30:00-05:00 (default: now).
    #[arg(long, value_name = "TIME", default_value = "")]
    at: String,
    #[command(flatten)]
    address: PartyAddressArgs,
    /// manual, autodialer (with a random or sequential number generator), prerecorded or ai_voice. Some states limit only automated calls.
    #[arg(long, value_name = "NAME", default_value = "")]
    technology: String,
    /// marketing or informational. Most states limit only marketing.
    #[arg(long, value_name = "NAME", default_value = "")]
    purpose: String,
    /// Campaign whose defaults apply.
    #[arg(long, value_name = "NAME", default_value = "")]
    campaign: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Prints the calling hours. The exit code is 0 only if they allow the call.
pub fn run(args: HoursArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let HoursArgs {
            number: phone_number,
            at,
            address: PartyAddressArgs { state, zip, time_zone },
            technology,
            purpose,
            campaign,
            client_args,
        } = args;
        let time = at.parse().unwrap_or_else(|_| Timestamp::now());
        let request = GetHoursRequest { phone_number, at, state, zip, time_zone, technology, purpose, campaign };
        let send = async |client: &Client| client.get_hours(request).await;
        let hours = call(&client_args, "failed to check the calling hours", send).await?;
        client_args.output.print(&hours, |hours| print_hours(hours, time))?;
        Ok(ExitCode::from(u8::from(!hours.allowed)))
    })
}

fn print_hours(hours: &CallingHours, time: Timestamp) -> Result<()> {
    let allowed = if hours.allowed {
        format!("yes, until {}", format_local(&hours.until, hours))
    } else {
        format!("no: {}", denial_reason(hours))
    };
    let mut times: Vec<String> = hours.time_zones.iter().filter_map(|zone| format_in_zone(time, zone)).collect();
    times.sort();
    times.dedup();
    output::fields([
        ("allowed", allowed),
        ("local time", times.join(", or ")),
        ("place", hours.places.join(", or ")),
        ("window", hours.window.clone()),
        ("policy", format!("{} (rules {})", hours.mode, hours.version)),
    ])
}

/// Describes the rule that forbids a call, and when the next calling window opens.
pub fn denial_reason(hours: &CallingHours) -> String {
    match hours.next_allowed.as_str() {
        "" => hours.rule.clone(),
        next => format!("{}; next allowed {}", hours.rule, format_local(next, hours)),
    }
}

/// Formats a time in the called party's time zone if there is exactly one candidate, and otherwise in UTC.
fn format_local(time: &str, hours: &CallingHours) -> String {
    let zone = if let [zone] = &hours.time_zones[..] { zone } else { "UTC" };
    time.parse().ok().and_then(|time| format_in_zone(time, zone)).unwrap_or_else(|| time.into())
}

fn format_in_zone(time: Timestamp, zone: &str) -> Option<String> {
    Some(
        time.to_zoned(jiff::tz::TimeZoneDatabase::bundled().get(zone).ok()?)
            .strftime("%a %b %-d, %H:%M %Z")
            .to_string(),
    )
}
