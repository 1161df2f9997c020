//! `dnc events`: what happens, as it happens.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_proto::v1::{Event, EventFilter, SubscribeRequest};
use serde_json::Value;

use super::{client, explain};
use crate::args::{Caller, Output};
use crate::output;

/// Without `--follow`, all is taken to be there when nothing has come for so long.
const QUIET: Duration = Duration::from_secs(2);

/// Which events.
#[derive(clap::Args)]
pub struct Filter {
    /// Only these event types, such as dnc.number.suppressed (default: all except dnc.check.performed).
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',')]
    types: Vec<String>,
    /// Only phone numbers that match this regular expression, such as '^\+1201'.
    #[arg(long = "numbers", value_name = "PATTERN")]
    patterns: Vec<String>,
    /// Only these registries, by name or type.
    #[arg(long = "registry", value_name = "NAME", value_delimiter = ',')]
    providers: Vec<String>,
    /// Only these severities: low, medium, high, critical.
    #[arg(long = "severity", value_name = "SEVERITY", value_delimiter = ',')]
    severities: Vec<String>,
}

/// Arguments of `dnc events`.
#[derive(clap::Args)]
pub struct Events {
    /// Stream events until Ctrl-C. If a router fails, continue on another one.
    #[arg(short, long, required_unless_present = "cursor")]
    follow: bool,
    /// Start after the event with this cursor. Without --follow, exit after 2 seconds without an event.
    #[arg(long)]
    cursor: Option<String>,
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    caller: Caller,
}

/// Prints them.
pub fn run(asked: Events) -> crate::Run {
    Box::pin(async move {
        let mut cursor = asked.cursor.unwrap_or_default();
        let request = SubscribeRequest { filter: Some(asked.filter.into()), cursor: cursor.clone() };
        let mut events =
            client(&asked.caller)?.subscribe(request).await.map_err(explain).context("failed to subscribe")?;
        let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
        let ended = loop {
            let event = tokio::select! {
                event = events.next() => event,
                _ = &mut interrupted => break Ok(()),
                () = tokio::time::sleep(QUIET), if !asked.follow => break Ok(()),
            };
            match event {
                Ok(event) => cursor = show(event, asked.caller.output)?,
                Err(why) => break Err(explain(why)),
            }
        };
        output::note(format_args!("to resume from here: --cursor {cursor}"));
        ended.context("the event stream failed").map(|()| ExitCode::SUCCESS)
    })
}

/// Prints one, and gives its cursor back.
fn show(event: Event, output: Output) -> Result<String> {
    match (event.r#type.as_str(), output) {
        ("dnc.stream.subscribed", _) => output::note("subscribed"),
        ("dnc.stream.bookmark" | "dnc.stream.closing", _) => {}
        (_, Output::Json | Output::Jsonl) => output::line(&event.json)?,
        (kind, Output::Text) => {
            let json: Value = serde_json::from_str(&event.json).context("failed to parse an event")?;
            let fields = json["data"].as_object().into_iter().flatten().filter(|(name, _)| *name != "phone_number");
            let said = fields.map(|(name, value)| (name, text(value))).filter(|(_, value)| !value.is_empty());
            let said: Vec<String> = said.map(|(name, value)| format!("{name}={}", super::plain(&value))).collect();
            output::line(format_args!(
                "{:24}  {kind:24}  {:12}  {}",
                text(&json["time"]),
                event.phone_number,
                said.join(" ")
            ))?;
        }
    }
    Ok(event.cursor)
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(all) => all.iter().map(text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

impl From<Filter> for EventFilter {
    fn from(Filter { types, patterns, providers, severities }: Filter) -> EventFilter {
        EventFilter { event_types: types, phone_patterns: patterns, providers, severities }
    }
}
