//! `dnc events`: streams the cluster's events. The API's event filter calls registries `providers`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_client::Client;
use dnc_proto::v1::{Event, EventFilter, SubscribeRequest};
use serde_json::Value;

use crate::args::{ClientArgs, OutputFormat};
use crate::{call, output, sanitize, user_error};

/// Without `--follow`, the stream counts as caught up after this long without an event.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// The flags that select events.
#[derive(clap::Args)]
pub struct EventFilterArgs {
    /// Only these event types, such as dnc.number.suppressed (default: all except dnc.check.performed).
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',')]
    types: Vec<String>,
    /// Only phone numbers that match this regular expression, such as '^\+1201'.
    #[arg(long = "numbers", value_name = "PATTERN")]
    patterns: Vec<String>,
    /// Only these registries, by name or type.
    #[arg(long = "registry", value_name = "NAME", value_delimiter = ',')]
    registries: Vec<String>,
    /// Only these severities: low, medium, high, critical.
    #[arg(long = "severity", value_name = "SEVERITY", value_delimiter = ',')]
    severities: Vec<String>,
}

/// Arguments of `dnc events`.
#[derive(clap::Args)]
pub struct EventsArgs {
    /// Stream events until Ctrl-C. If a router fails, continue on another one.
    #[arg(short, long, required_unless_present = "cursor")]
    follow: bool,
    /// Start after the event with this cursor. Without --follow, exit after 2 seconds without an event.
    #[arg(long)]
    cursor: Option<String>,
    #[command(flatten)]
    filter: EventFilterArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Prints events as they arrive, and finally the cursor to resume from.
pub fn run(args: EventsArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let mut cursor = args.cursor.unwrap_or_default();
        let request = SubscribeRequest { filter: Some(args.filter.into()), cursor: cursor.clone() };
        let send = async |client: &Client| client.subscribe(request).await;
        let mut events = call(&args.client_args, "failed to subscribe", send).await?;
        let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
        let result = loop {
            let event = tokio::select! {
                event = events.next() => event,
                _ = &mut interrupted => break Ok(()),
                () = tokio::time::sleep(IDLE_TIMEOUT), if !args.follow => break Ok(()),
            };
            match event {
                Ok(event) => cursor = print_event(event, args.client_args.output)?,
                Err(error) => break Err(user_error(error)),
            }
        };
        output::note(format_args!("to resume from here: --cursor {cursor}"));
        result.context("the event stream failed").map(|()| ExitCode::SUCCESS)
    })
}

/// Prints an event and returns its cursor.
fn print_event(event: Event, format: OutputFormat) -> Result<String> {
    match (event.r#type.as_str(), format) {
        ("dnc.stream.subscribed", _) => output::note("subscribed"),
        ("dnc.stream.bookmark" | "dnc.stream.closing", _) => {}
        (_, OutputFormat::Json | OutputFormat::Jsonl) => output::line(&event.json)?,
        (kind, OutputFormat::Text) => {
            let json: Value = serde_json::from_str(&event.json).context("failed to parse an event")?;
            let fields = json["data"].as_object().into_iter().flatten().filter(|(name, _)| *name != "phone_number");
            let details =
                fields.map(|(name, value)| (name, format_value(value))).filter(|(_, value)| !value.is_empty());
            let details: Vec<String> = details.map(|(name, value)| format!("{name}={}", sanitize(&value))).collect();
            output::line(format_args!(
                "{:24}  {kind:24}  {:12}  {}",
                format_value(&json["time"]),
                event.phone_number,
                details.join(" ")
            ))?;
        }
    }
    Ok(event.cursor)
}

fn format_value(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(format_value).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

impl From<EventFilterArgs> for EventFilter {
    fn from(EventFilterArgs { types, patterns, registries, severities }: EventFilterArgs) -> EventFilter {
        EventFilter { event_types: types, phone_patterns: patterns, providers: registries, severities }
    }
}
