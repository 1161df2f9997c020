//! `dnc webhook`: events that go out, and STOP messages that come in.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_proto::v1::{CreateWebhookRequest, CreatedWebhook, UpdateWebhookRequest, Webhook};

use super::events::Filter;
use super::{client, explain, plain};
use crate::args::{Caller, Output};
use crate::output::{self, thousands};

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
        which: Which,
        /// URL that receives the events.
        url: String,
        #[command(flatten)]
        filter: Filter,
    },
    /// Add an inbound webhook, which turns STOP text messages from a provider into opt-outs.
    AddInbound {
        #[command(flatten)]
        which: Which,
        /// SMS provider that sends the messages.
        #[arg(long, value_parser = ["twilio", "telnyx", "bandwidth"])]
        provider: String,
        /// File with Twilio's auth token, Telnyx's public key, or user:password for Bandwidth; - for standard input.
        #[arg(long, value_name = "FILE")]
        secret_file: PathBuf,
        /// For Twilio: the webhook URL, exactly as configured at Twilio. It must lead to
        /// /api/v1/dnc/inbound/TENANT/NAME.
        #[arg(long, required_if_eq("provider", "twilio"))]
        url: Option<String>,
        /// Scope of the opt-outs: tenant, "brand NAME" or "campaign NAME".
        #[arg(long, default_value = "tenant")]
        scope: String,
    },
    /// List the tenant's webhooks and their status.
    List(Caller),
    /// Pause a webhook. Undelivered events are kept for up to a week.
    Pause(Which),
    /// Resume a paused webhook where delivery stopped.
    Resume(Which),
    /// Change a webhook's URL or secret.
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
    Update {
        #[command(flatten)]
        which: Which,
        /// The new URL.
        #[arg(long, group = "change")]
        url: Option<String>,
        /// File with the new secret; - for standard input.
        #[arg(long, value_name = "FILE", group = "change")]
        secret_file: Option<PathBuf>,
        /// Generate a new secret for an outbound webhook. The old secret also signs events for 1 day.
        #[arg(long, group = "change", conflicts_with = "secret_file")]
        rotate: bool,
    },
    /// Delete a webhook. Undelivered events are not sent.
    Remove(Which),
}

#[derive(clap::Args)]
struct Which {
    /// The webhook's name.
    name: String,
    #[command(flatten)]
    caller: Caller,
}

/// Does what was asked.
pub async fn run(asked: WebhookArgs) -> Result<ExitCode> {
    match asked.command {
        Command::Add { which, url, filter } => {
            which.create(CreateWebhookRequest { url, filter: Some(filter.into()), ..Default::default() }).await
        }
        Command::AddInbound { which, provider, secret_file, url, scope } => {
            let (secret, url) = (secret(&secret_file)?, url.unwrap_or_default());
            which.create(CreateWebhookRequest { provider, secret, url, scope, ..Default::default() }).await
        }
        Command::List(caller) => list(&caller).await,
        Command::Pause(which) => which.update(UpdateWebhookRequest { paused: Some(true), ..Default::default() }).await,
        Command::Resume(which) => {
            which.update(UpdateWebhookRequest { paused: Some(false), ..Default::default() }).await
        }
        Command::Update { which, url, secret_file, rotate } => {
            let (secret, url) =
                (secret_file.as_deref().map(secret).transpose()?.unwrap_or_default(), url.unwrap_or_default());
            which.update(UpdateWebhookRequest { url, secret, rotate, ..Default::default() }).await
        }
        Command::Remove(Which { name, caller }) => {
            client(&caller)?
                .delete_webhook(name.clone())
                .await
                .map_err(explain)
                .context("failed to delete the webhook")?;
            match caller.output {
                Output::Json | Output::Jsonl => output::json(&serde_json::json!({ "deleted": name })),
                Output::Text => output::line(format_args!("webhook {name} is deleted")),
            }
        }
    }?;
    Ok(ExitCode::SUCCESS)
}

fn secret(file: &Path) -> Result<String> {
    let text = if file == "-" { std::io::read_to_string(std::io::stdin()) } else { std::fs::read_to_string(file) };
    let text = text.with_context(|| format!("failed to read {}", file.display()))?;
    let secret = text.trim_start_matches('\u{feff}').trim();
    anyhow::ensure!(!secret.is_empty(), "{} is empty", file.display());
    Ok(secret.into())
}

async fn list(caller: &Caller) -> Result<()> {
    let listed = client(caller)?.webhooks().await.map_err(explain).context("failed to list the webhooks")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::list(caller.output, &listed, &listed.webhooks),
        Output::Text if listed.webhooks.is_empty() => output::line("no webhooks"),
        Output::Text => table(&listed.webhooks),
    }
}

fn table(webhooks: &[Webhook]) -> Result<()> {
    let row = |one: &Webhook| {
        let (place, delivered) =
            if one.path.is_empty() { (&one.url, thousands(one.delivered)) } else { (&one.path, String::new()) };
        [&one.name, &one.kind, place, &one.state, &delivered, &one.problem].map(|text| plain(text)).into()
    };
    output::table(
        &["NAME", "KIND", "URL", "STATE", "DELIVERED", "PROBLEM"],
        &webhooks.iter().map(row).collect::<Vec<_>>(),
    )
}

// === impl Which ===

impl Which {
    async fn create(self, request: CreateWebhookRequest) -> Result<()> {
        let made =
            client(&self.caller)?.create_webhook(CreateWebhookRequest { name: self.name.clone(), ..request }).await;
        self.show(made.map_err(explain).context("failed to create the webhook")?)
    }

    async fn update(self, request: UpdateWebhookRequest) -> Result<()> {
        let changed =
            client(&self.caller)?.update_webhook(UpdateWebhookRequest { name: self.name.clone(), ..request }).await;
        self.show(changed.map_err(explain).context("failed to update the webhook")?)
    }

    fn show(&self, now: CreatedWebhook) -> Result<()> {
        if self.caller.output != Output::Text {
            return output::json(&now);
        }
        table(now.webhook.as_slice())?;
        if now.secret.is_empty() {
            Ok(())
        } else {
            output::line(format_args!("\nsigning secret, shown only once: {}", now.secret))
        }
    }
}
