//! `dnc hours`: do the calling hours allow a call to this number?

use std::process::ExitCode;

use anyhow::Context;
use dnc_proto::v1::{CallingHours, GetHoursRequest};
use jiff::Timestamp;

use super::policy::PartyAddress;
use super::{client, explain};
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc hours`.
#[derive(clap::Args)]
pub struct Hours {
    /// Phone number.
    number: String,
    /// Time of the call with its UTC offset, such as 2026-12-21T14:30:00-05:00 (default: now).
    #[arg(long, value_name = "TIME", default_value = "")]
    at: String,
    #[command(flatten)]
    address: PartyAddress,
    /// manual, autodialer, prerecorded or ai_voice. Some states limit only automated calls.
    #[arg(long, value_name = "NAME", default_value = "")]
    technology: String,
    /// Campaign whose default technology applies.
    #[arg(long, value_name = "NAME", default_value = "")]
    campaign: String,
    #[command(flatten)]
    caller: Caller,
}

/// Prints the hours. The exit code says whether the call is allowed.
pub fn run(args: Hours) -> crate::Run {
    Box::pin(async move {
        let Hours {
            number: phone_number,
            at,
            address: PartyAddress { state, zip, time_zone },
            technology,
            campaign,
            caller,
        } = args;
        let time = at.parse().unwrap_or_else(|_| Timestamp::now());
        let request = GetHoursRequest { phone_number, at, state, zip, time_zone, technology, campaign };
        let hours =
            client(&caller)?.get_hours(request).await.map_err(explain).context("failed to check the calling hours")?;
        let mut times: Vec<String> = hours.time_zones.iter().filter_map(|zone| in_zone(time, zone)).collect();
        times.sort();
        times.dedup();
        match caller.output {
            Output::Json | Output::Jsonl => output::json(&hours),
            Output::Text => output::fields([
                (
                    "allowed",
                    if hours.allowed {
                        format!("yes, until {}", local(&hours.until, &hours))
                    } else {
                        format!("no: {}", why(&hours))
                    },
                ),
                ("local time", times.join(", or ")),
                ("place", hours.places.join(", or ")),
                ("window", hours.window.clone()),
                ("policy", format!("{} (rules {})", hours.mode, hours.version)),
            ]),
        }?;
        Ok(ExitCode::from(u8::from(!hours.allowed)))
    })
}

/// The rule that forbids a call, and when the next window opens.
pub fn why(hours: &CallingHours) -> String {
    match hours.next_allowed.as_str() {
        "" => hours.rule.clone(),
        next => format!("{}; next allowed {}", hours.rule, local(next, hours)),
    }
}

/// A time on the called party's clock if there is only one, or else in UTC.
fn local(time: &str, hours: &CallingHours) -> String {
    let zone = if let [zone] = &hours.time_zones[..] { zone } else { "UTC" };
    time.parse().ok().and_then(|time| in_zone(time, zone)).unwrap_or_else(|| time.into())
}

fn in_zone(time: Timestamp, zone: &str) -> Option<String> {
    Some(
        time.to_zoned(jiff::tz::TimeZoneDatabase::bundled().get(zone).ok()?)
            .strftime("%a %b %-d, %H:%M %Z")
            .to_string(),
    )
}
