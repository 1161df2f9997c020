//! `dnc webhook`: manages outbound webhooks, which deliver events, and inbound ones, which receive SMS replies such as
//! STOP.
//!
//! Only an inbound webhook has a `path`. An event is parked (set aside) if its target rejects it, and a number is
//! released when its last opt-out ends.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_client::Client;
use dnc_proto::v1::{
    CreateWebhookRequest, CreatedWebhook, DeliveryLog, GenericSettings, ListDeliveriesRequest, ReplayEventsRequest,
    ResyncWebhookRequest, SkipEventsRequest, TestWebhookRequest, UpdateWebhookRequest, VicidialSettings, Webhook,
};

use super::events::EventFilterArgs;
use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::{call, call_and_print, call_and_print_list, sanitize};

/// Arguments of `dnc webhook`.
#[derive(clap::Args)]
pub struct WebhookArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Add an outbound webhook, which sends new events to a URL. Its signing secret is shown only once.
    Add {
        #[command(flatten)]
        webhook: WebhookNameArgs,
        /// URL that receives the events.
        url: String,
        #[command(flatten)]
        filter: EventFilterArgs,
        #[command(flatten)]
        request: RequestOptions,
    },
    /// Add an outbound webhook that puts new opt-outs on a DNC list of VICIdial. Resync it to send the existing ones.
    AddVicidial {
        #[command(flatten)]
        webhook: WebhookNameArgs,
        /// URL of the Non-Agent API, which ends with /vicidial/non_agent_api.php.
        url: String,
        /// File with user:password of a VICIdial API user; - for standard input.
        #[arg(long, value_name = "FILE")]
        secret_file: PathBuf,
        /// Campaign that has the list. The default is the list of the whole system.
        #[arg(long, value_name = "ID", default_value = "SYSTEM_INTERNAL")]
        campaign_id: String,
        /// Country calling code that the leads' phone numbers omit, or none. Other countries' numbers are sent in full.
        #[arg(long, value_name = "CODE", default_value = "1")]
        country_code: String,
        /// Delete a number from the list when its last opt-out ends.
        #[arg(long)]
        remove_released: bool,
    },
    /// Add an inbound webhook, which turns text replies, or a CRM's requests, into opt-outs or reviews.
    AddInbound {
        #[command(flatten)]
        webhook: WebhookNameArgs,
        /// SMS provider that sends the messages, or generic for a CRM or any other system.
        #[arg(long, value_parser = ["twilio", "telnyx", "bandwidth", "generic"])]
        provider: String,
        /// File with Twilio's auth token or shared key, Telnyx's public key, user:password for Bandwidth, or a secret of
        /// at least 16 characters for generic; - for standard input.
        #[arg(long, value_name = "FILE")]
        secret_file: PathBuf,
        /// For Twilio: the webhook URL, exactly as configured at Twilio. It must lead to
        /// /api/v1/dnc/inbound/TENANT/NAME.
        #[arg(long, required_if_eq("provider", "twilio"))]
        url: Option<String>,
        /// Scope of the opt-outs: tenant, "brand NAME" or "campaign NAME".
        #[arg(long, default_value = "tenant")]
        scope: String,
        /// Also send every request of the provider to this URL of your own.
        #[arg(long, value_name = "URL")]
        forward_url: Option<String>,
        #[command(flatten)]
        generic: GenericOptions,
    },
    /// Show a webhook and its state.
    Show {
        /// The webhook's name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// List the tenant's webhooks and their status.
    List(ClientArgs),
    /// Pause a webhook. Undelivered events are kept for up to a week.
    Pause(WebhookNameArgs),
    /// Resume a paused webhook where delivery stopped.
    Resume(WebhookNameArgs),
    /// Change a webhook's URL, secret or other settings.
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true).args(["header", "header_file", "content_type"]))]
    Update {
        #[command(flatten)]
        webhook: WebhookNameArgs,
        /// The new URL. Give the extra headers, and VICIdial's secret, again with it.
        #[arg(long, group = "change")]
        url: Option<String>,
        /// File with the new secret; - for standard input.
        #[arg(long, value_name = "FILE", group = "change")]
        secret_file: Option<PathBuf>,
        /// Generate a new secret for an outbound webhook.
        #[arg(long, group = "change", conflicts_with = "secret_file")]
        rotate: bool,
        /// How long the old secret stays valid, such as 1h; 0s revokes it immediately. Default: 24h.
        #[arg(long, value_name = "DURATION")]
        overlap: Option<jiff::SignedDuration>,
        #[command(flatten)]
        request: RequestOptions,
        /// Remove all extra headers.
        #[arg(long, group = "change", conflicts_with_all = ["header", "header_file"])]
        remove_headers: bool,
        /// For an inbound webhook: where to forward requests. An empty value stops that.
        #[arg(long, value_name = "URL", group = "change")]
        forward_url: Option<String>,
    },
    /// Show an outbound webhook's last 100 delivery attempts, and its parked events.
    Log(WebhookNameArgs),
    /// Skip events that the target rejects, so that the later events of their numbers are sent.
    Skip {
        #[command(flatten)]
        webhook: WebhookNameArgs,
        /// Event IDs, as shown by `dnc webhook log`.
        #[arg(value_name = "EVENT_ID", required_unless_present = "all_parked")]
        event_ids: Vec<String>,
        /// Give up all events that are parked now.
        #[arg(long, conflicts_with = "event_ids")]
        all_parked: bool,
    },
    /// Send the events since a time again, with the same IDs. Events are kept for a week.
    Replay {
        #[command(flatten)]
        webhook: WebhookNameArgs,
        /// A date (UTC), a time such as 2026-12-20T14:30:00-05:00, or how long ago, such as 2h.
        #[arg(long = "from", alias = "since", value_name = "TIME")]
        since: String,
    },
    /// Send every active opt-out, for a target that is new or has missed events.
    Resync(WebhookNameArgs),
    /// Send a test event, and show the response. Exits with 1 if the target does not accept it.
    Test(WebhookNameArgs),
    /// Delete a webhook. Undelivered events are not sent.
    Remove(WebhookNameArgs),
}

#[derive(clap::Args)]
struct WebhookNameArgs {
    /// The webhook's name.
    name: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct RequestOptions {
    /// Extra request header, as "Name: value". Repeatable. It is stored encrypted; with update, these replace all
    /// others.
    #[arg(long, value_name = "HEADER")]
    header: Vec<String>,
    /// File with such headers, one per line, which keeps secrets off the command line; - for standard input.
    #[arg(long, value_name = "FILE")]
    header_file: Option<PathBuf>,
    /// Content type of the requests. Default: application/json.
    #[arg(long, value_name = "TYPE", value_parser = ["application/json", "application/cloudevents+json"])]
    content_type: Option<String>,
}

#[derive(clap::Args)]
struct GenericOptions {
    /// For generic: the form field or JSON path of the phone number, such as contact.phone. Repeatable. End it
    /// with ? if the sender may omit the field.
    #[arg(long, value_name = "PATH", required_if_eq("provider", "generic"))]
    number_path: Vec<String>,
    /// For generic: only a request with one of these comma-separated values is an opt-out, such as contact.dnd=true.
    /// Default: every request is one.
    #[arg(long, value_name = "PATH=VALUES", requires = "number_path")]
    when: Option<String>,
    /// For generic: the header with the HMAC-SHA256 of the body. Default: requests contain the secret itself.
    #[arg(long, value_name = "NAME", requires = "number_path")]
    signature_header: Option<String>,
}

impl GenericOptions {
    fn into_settings(self) -> Result<Option<GenericSettings>> {
        let condition =
            self.when.as_deref().map(|when| when.split_once('=').context("--when must look like PATH=VALUE"));
        let (path, values) = condition.transpose()?.unwrap_or_default();
        Ok((!self.number_path.is_empty()).then(|| GenericSettings {
            condition_path: path.into(),
            condition_values: values.split_terminator(',').map(String::from).collect(),
            number_paths: self.number_path.clone(),
            signature_header: self.signature_header.clone().unwrap_or_default(),
        }))
    }
}

impl RequestOptions {
    /// Returns the headers from the flags and the header file, and the content type.
    fn read(self) -> Result<(HashMap<String, String>, String)> {
        let file = self.header_file.as_deref().map(read_secret).transpose()?.unwrap_or_default();
        let lines = self.header.iter().map(String::as_str).chain(file.lines().filter(|line| !line.trim().is_empty()));
        let header =
            |line: &str| line.split_once(':').map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()));
        let headers = lines.map(header).collect::<Option<_>>().context("a header must look like \"Name: value\"")?;
        Ok((headers, self.content_type.unwrap_or_default()))
    }
}

pub fn run(args: WebhookArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            Command::Add { webhook, url, filter, request } => {
                let (headers, content_type) = request.read()?;
                webhook
                    .create(CreateWebhookRequest {
                        url,
                        filter: Some(filter.into()),
                        headers,
                        content_type,
                        ..Default::default()
                    })
                    .await
            }
            Command::AddVicidial { webhook, url, secret_file, campaign_id, country_code, remove_released } => {
                let vicidial = Some(VicidialSettings { campaign_id, country_code, remove_released });
                webhook
                    .create(CreateWebhookRequest {
                        url,
                        secret: read_secret(&secret_file)?,
                        vicidial,
                        ..Default::default()
                    })
                    .await
            }
            Command::AddInbound { webhook, provider, secret_file, url, scope, forward_url, generic } => {
                let (forward_url, generic) = (forward_url.unwrap_or_default(), generic.into_settings()?);
                let (secret, url) = (read_secret(&secret_file)?, url.unwrap_or_default());
                webhook
                    .create(CreateWebhookRequest {
                        provider,
                        secret,
                        url,
                        scope,
                        forward_url,
                        generic,
                        ..Default::default()
                    })
                    .await
            }
            Command::Show { name, client_args } => show(&name, &client_args).await,
            Command::List(client_args) => list(&client_args).await,
            Command::Pause(webhook) => {
                webhook.update(UpdateWebhookRequest { paused: Some(true), ..Default::default() }).await
            }
            Command::Resume(webhook) => {
                webhook.update(UpdateWebhookRequest { paused: Some(false), ..Default::default() }).await
            }
            Command::Update { webhook, url, secret_file, rotate, overlap, request, remove_headers, forward_url } => {
                let (headers, content_type) = request.read()?;
                let overlap_s = overlap
                    .map(|overlap| u32::try_from(overlap.as_secs()))
                    .transpose()
                    .context("--overlap is out of range")?;
                let (secret, url) =
                    (secret_file.as_deref().map(read_secret).transpose()?.unwrap_or_default(), url.unwrap_or_default());
                webhook
                    .update(UpdateWebhookRequest {
                        url,
                        secret,
                        rotate,
                        overlap_s,
                        headers,
                        remove_headers,
                        content_type,
                        forward_url,
                        ..Default::default()
                    })
                    .await
            }
            Command::Log(WebhookNameArgs { name, client_args }) => {
                let send = async |client: &Client| client.list_deliveries(ListDeliveriesRequest { name }).await;
                call_and_print(&client_args, "failed to read the delivery log", send, print_log).await
            }
            Command::Skip { webhook: WebhookNameArgs { name, client_args }, event_ids, all_parked } => {
                let send =
                    async |client: &Client| client.skip_events(SkipEventsRequest { name, event_ids, all_parked }).await;
                let print = |webhook: &Webhook| print_confirmation(webhook, "the events are skipped");
                call_and_print(&client_args, "failed to skip the events", send, print).await
            }
            Command::Replay { webhook: WebhookNameArgs { name, client_args }, since } => {
                let since = crate::period::start_time(since);
                let send = async |client: &Client| client.replay_events(ReplayEventsRequest { name, since }).await;
                let print = |webhook: &Webhook| print_confirmation(webhook, "the replay has started");
                call_and_print(&client_args, "failed to start the replay", send, print).await
            }
            Command::Resync(WebhookNameArgs { name, client_args }) => {
                let send = async |client: &Client| client.resync_webhook(ResyncWebhookRequest { name }).await;
                let print = |webhook: &Webhook| print_confirmation(webhook, "the resync has started");
                call_and_print(&client_args, "failed to start the resync", send, print).await
            }
            Command::Test(webhook) => return webhook.test().await,
            Command::Remove(webhook) => webhook.remove().await,
        }?;
        Ok(ExitCode::SUCCESS)
    })
}

fn read_secret(file: &Path) -> Result<String> {
    let text = if file == "-" { std::io::read_to_string(std::io::stdin()) } else { std::fs::read_to_string(file) };
    let text = text.with_context(|| format!("failed to read {}", file.display()))?;
    let secret = text.trim_start_matches('\u{feff}').trim();
    anyhow::ensure!(!secret.is_empty(), "{} is empty", file.display());
    Ok(secret.into())
}

async fn show(name: &str, client_args: &ClientArgs) -> Result<()> {
    let list = crate::call(client_args, "failed to list the webhooks", Client::webhooks).await?;
    let webhook = list.webhooks.iter().find(|webhook| webhook.name == name);
    let webhook = anyhow::Context::context(webhook, "there is no webhook with this name; see `dnc webhook list`")?;
    client_args.output.print(webhook, |webhook| print_table(std::slice::from_ref(webhook)))
}

async fn list(client_args: &ClientArgs) -> Result<()> {
    call_and_print_list(
        client_args,
        "failed to list the webhooks",
        Client::webhooks,
        |list| &list.webhooks,
        |list| {
            if list.webhooks.is_empty() { output::line("no webhooks") } else { print_table(&list.webhooks) }
        },
    )
    .await
}

fn print_table(webhooks: &[Webhook]) -> Result<()> {
    let row = |webhook: &Webhook| {
        let url = if webhook.path.is_empty() { &webhook.url } else { &webhook.path };
        let [delivered, backlog, parked] = [webhook.delivered, webhook.backlog, webhook.parked]
            .map(|count| if webhook.path.is_empty() { thousands(count) } else { String::new() });
        let state = &match webhook.waiting {
            Some(true) => "waiting".to_owned(),
            None if !webhook.path.is_empty() && webhook.last_message_at.is_empty() => "unknown".to_owned(),
            _ => webhook.state.clone(),
        };
        [&webhook.name, &webhook.kind, url, state, &delivered, &backlog, &parked, &webhook.problem].map(String::from)
    };
    output::table(
        &["NAME", "KIND", "URL", "STATE", "DELIVERED", "BACKLOG", "PARKED", "PROBLEM"],
        webhooks.iter().map(row),
    )?;
    webhooks.iter().flat_map(details).try_for_each(output::line)
}

fn details(webhook: &Webhook) -> impl Iterator<Item = String> {
    let lines = [
        (&webhook.backlog_since, format!("the oldest event that is being sent is from {}", webhook.backlog_since)),
        (
            &webhook.missed_events_at,
            format!("MISSED opt-out events (found at {}); run dnc webhook resync", webhook.missed_events_at),
        ),
        (&webhook.forward_url, format!("forwards to {}", webhook.forward_url)),
        (
            &webhook.last_message_at,
            format!("last message at {}: {}", webhook.last_message_at, webhook.last_message_outcome),
        ),
        (
            &webhook.last_refusal_at,
            format!(
                "last of {} rejected requests at {}: {}",
                webhook.refusals, webhook.last_refusal_at, webhook.last_refusal
            ),
        ),
    ];
    let lines = lines.into_iter().filter(|(field, _)| !field.is_empty()).map(|(_, line)| line);
    lines
        .chain(webhook.vicidial.as_ref().map(|list| {
            let removal = if list.remove_released { "deleted" } else { "kept" };
            format!(
                "VICIdial list {}, country code {}; released numbers are {removal}",
                list.campaign_id, list.country_code
            )
        }))
        .chain(webhook.generic.as_ref().map(|generic| {
            let numbers = format!("opts out the numbers at {}", generic.number_paths.join(", "));
            match generic.condition_path.as_str() {
                "" => numbers,
                path => format!("{numbers} if {path} is {}", generic.condition_values.join(" or ")),
            }
        }))
        .chain(webhook.resyncing.then(|| "a resync is in progress".into()))
        .map(|line| format!("{}: {}", webhook.name, sanitize(&line)))
}

fn print_log(DeliveryLog { attempts, parked }: &DeliveryLog) -> Result<()> {
    let rows = attempts.iter().map(|attempt| {
        let result = if attempt.problem.is_empty() {
            format!("delivered ({})", attempt.status)
        } else {
            attempt.problem.clone()
        };
        [
            &attempt.at,
            &attempt.event_id,
            &attempt.r#type,
            &attempt.phone_number,
            &attempt.duration_ms.to_string(),
            &result,
        ]
        .map(String::from)
    });
    output::Table::new(&["TIME", "EVENT", "TYPE", "NUMBER", "MS", "RESULT"], rows)
        .optional(&["EVENT", "MS"])
        .print()?;
    if parked.is_empty() {
        return Ok(());
    }
    let rows = parked.iter().map(|event| {
        [&event.parked_at, &event.event_id, &event.r#type, &event.phone_number, &event.problem].map(String::from)
    });
    output::line("")?;
    output::table(&["PARKED", "EVENT", "TYPE", "NUMBER", "PROBLEM"], rows)
}

fn print_confirmation(webhook: &Webhook, message: &str) -> Result<()> {
    if webhook.state == "paused" {
        return output::line("the webhook is paused; this takes effect when you resume it");
    }
    output::line(format_args!("{message}; follow the webhook with dnc webhook list"))
}

fn print_with_secret(response: &CreatedWebhook) -> Result<()> {
    print_table(response.webhook.as_slice())?;
    if response.secret.is_empty() {
        return Ok(());
    }
    output::line(format_args!("\nsigning secret, shown only once: {}", response.secret))
}

// === impl WebhookNameArgs ===

impl WebhookNameArgs {
    async fn create(self, request: CreateWebhookRequest) -> Result<()> {
        let send =
            async |client: &Client| client.create_webhook(CreateWebhookRequest { name: self.name, ..request }).await;
        call_and_print(&self.client_args, "failed to create the webhook", send, print_with_secret).await
    }

    async fn update(self, request: UpdateWebhookRequest) -> Result<()> {
        let send =
            async |client: &Client| client.update_webhook(UpdateWebhookRequest { name: self.name, ..request }).await;
        call_and_print(&self.client_args, "failed to update the webhook", send, print_with_secret).await
    }

    async fn test(self) -> Result<ExitCode> {
        let send = async |client: &Client| client.test_webhook(TestWebhookRequest { name: self.name }).await;
        let attempt = call(&self.client_args, "failed to test the webhook", send).await?;
        self.client_args.output.print(&attempt, |attempt| match attempt.problem.as_str() {
            "" => output::line(format_args!(
                "the target accepted the event with {} in {} ms",
                attempt.status, attempt.duration_ms
            )),
            problem => output::line(format_args!("the event was not delivered: {}", sanitize(problem))),
        })?;
        Ok(if attempt.problem.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    async fn remove(self) -> Result<()> {
        let Self { name, client_args } = self;
        let send = async |client: &Client| client.delete_webhook(name.clone()).await;
        call(&client_args, "failed to delete the webhook", send).await?;
        let document = serde_json::json!({ "deleted": name });
        client_args.output.print(&document, |_| output::line(format_args!("webhook {name} is deleted")))
    }
}
