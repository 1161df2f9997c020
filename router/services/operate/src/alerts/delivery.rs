//! Sends a message by email or to a webhook, or a heartbeat. All follow the rules for webhook targets.

use std::time::Duration;

use dnc_core::base::failure::InvalidField;
use dnc_events::webhooks::TargetClients;
use dnc_proto::v1::SetAlertsRequest as Settings;
use dnc_remote::http_cause;
use reqwest::{Method, Response, StatusCode, Url};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::digest::Message;
use super::email::{self, MailRoute};

const SEND_TIMEOUT: Duration = Duration::from_secs(25);
const TEAMS_DOMAINS: [&str; 4] = ["logic.azure.com", "logic.azure.us", "powerplatform.com", "webhook.office.com"];
const DISCORD_DOMAINS: [&str; 2] = ["discord.com", "discordapp.com"];
const MAX_DISCORD_CHARS: usize = 2_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Channel {
    Email,
    Webhook,
    Heartbeat,
}

impl Channel {
    pub fn enabled(settings: &Settings) -> Vec<Self> {
        let all = [
            (Self::Email, &settings.smtp_url),
            (Self::Webhook, &settings.webhook_url),
            (Self::Heartbeat, &settings.heartbeat_url),
        ];
        all.into_iter().filter(|(_, url)| !url.is_empty()).map(|(channel, _)| channel).collect()
    }

    pub fn validate(self, settings: &Settings, targets: &TargetClients) -> Result<(), InvalidField> {
        match self {
            Self::Email => MailRoute::parse(settings).map(drop),
            Self::Webhook => targets.parse_url_field("webhook_url", &settings.webhook_url).map(drop),
            Self::Heartbeat => targets.parse_url_field("heartbeat_url", &settings.heartbeat_url).map(drop),
        }
    }

    /// Fails unless someone gets the message. Otherwise, returns what went wrong for the others, if anything.
    pub async fn send(
        self,
        settings: &Settings,
        targets: &TargetClients,
        message: &Message,
    ) -> Result<Option<String>, String> {
        let (text, link) = (message.lines.join("\n\n"), format!("\n\nOpen the console: {}\n", settings.console_url));
        let sending = async {
            let mut response = match self {
                Self::Email => return email::send(settings, targets, &message.subject, &(text + &link)).await,
                Self::Heartbeat => heartbeat(&settings.heartbeat_url, targets).await?,
                Self::Webhook => {
                    let body =
                        chat_body(&settings.webhook_url, &format!("{}\n{text}", message.label), &link).to_string();
                    let request = targets.post(&settings.webhook_url)?.header("content-type", "application/json");
                    request.body(body).send().await.map_err(http_cause)?
                }
            };
            let status = response.status();
            if status.is_success() {
                return Ok(None);
            }
            let body = response.chunk().await.ok().flatten().unwrap_or_default();
            let words = Vec::from_iter(String::from_utf8_lossy(&body).split_whitespace().map(String::from)).join(" ");
            Err(format!("it responded with {status} {words:.120}").trim_end().into())
        };
        limited(["mail server", "webhook", "heartbeat monitor"][self as usize], sending).await
    }
}

pub async fn limited<T>(destination: &str, sending: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let result = tokio::time::timeout(SEND_TIMEOUT, sending).await;
    let result = result.unwrap_or_else(|_| Err("it did not respond in time".into()));
    result.map_err(|cause| format!("cannot send to the {destination}: {cause:.300}"))
}

/// Sends a POST, and then a GET if the monitor takes only that, as Uptime Kuma does before version 2.
async fn heartbeat(url: &str, targets: &TargetClients) -> Result<Response, String> {
    let response = targets.post(url)?.header("content-length", 0).send().await.map_err(http_cause)?;
    if ![StatusCode::NOT_FOUND, StatusCode::METHOD_NOT_ALLOWED].contains(&response.status()) {
        return Ok(response);
    }
    let (client, request) = targets.post(url)?.build_split();
    let mut request = request.map_err(http_cause)?;
    *request.method_mut() = Method::GET;
    client.execute(request).await.map_err(http_cause)
}

/// The body that the service at `url` needs. Most services take Slack's.
fn chat_body(url: &str, text: &str, link: &str) -> Value {
    let url = Url::parse(url).ok();
    let host = format!(".{}", url.as_ref().and_then(Url::domain).unwrap_or_default());
    let is_at = |domains: &[&str]| domains.iter().any(|domain| host.ends_with(&format!(".{domain}")));
    if is_at(&TEAMS_DOMAINS) {
        let whole = [text, link].concat();
        let lines = whole.lines().filter(|line| !line.is_empty());
        let body = Vec::from_iter(lines.map(|line| json!({"type": "TextBlock", "text": line, "wrap": true})));
        let card = json!({
            "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2",
            "body": body,
        });
        let attachment = json!({"contentType": "application/vnd.microsoft.card.adaptive", "content": card});
        return json!({"type": "message", "attachments": [attachment]});
    }
    if is_at(&DISCORD_DOMAINS) {
        let room = MAX_DISCORD_CHARS.saturating_sub(link.len());
        let content = format!("{text:.room$}{link}");
        return match url.is_some_and(|url| url.path().ends_with("/slack")) {
            true => json!({"text": content}),
            false => json!({"content": content, "allowed_mentions": {"parse": []}}),
        };
    }
    // Slack reads these characters as markup.
    let text = [text, link].concat().replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({"text": text, "mrkdwn": false})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_chat_gets_the_body_that_it_needs() {
        let body = |url| chat_body(url, &"New: <a>\n\n".repeat(500), "\n\nlink");
        let teams = body("https://x.a1.environment.api.powerplatform.com/powerautomate/automations/direct/workflows/1");
        assert_eq!(teams["attachments"][0]["content"]["body"][1]["text"], "New: <a>");
        let discord = body("https://discord.com/api/webhooks/1/token");
        let content = discord["content"].as_str().unwrap();
        assert!(content.len() == MAX_DISCORD_CHARS && content.ends_with("link"), "{content}");
        for url in ["https://hooks.slack.com/services/1", "https://notdiscord.com/hook"] {
            assert!(body(url)["text"].as_str().unwrap().starts_with("New: &lt;a&gt;"));
        }
    }
}
