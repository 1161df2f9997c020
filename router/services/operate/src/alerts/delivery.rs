//! Sends a message by email or to a webhook, or a heartbeat. All follow the rules for webhook targets.

use std::time::Duration;

use dnc_core::base::failure::InvalidField;
use dnc_events::webhooks::TargetClients;
use dnc_proto::v1::SetAlertsRequest as Settings;
use lettre::address::Envelope;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue, MIME_VERSION_1_0};
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use reqwest::{Response, Url};
use serde::{Deserialize, Serialize};

use super::digest::Message;

const SEND_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_RECIPIENTS: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Channel {
    Email,
    Webhook,
    Heartbeat,
}

struct MailRoute {
    host: String,
    port: u16,
    /// `None` for plaintext.
    tls: Option<fn(TlsParameters) -> Tls>,
    envelope: Envelope,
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

    pub async fn send(self, settings: &Settings, targets: &TargetClients, message: &Message) -> Result<(), String> {
        let text = format!("{}\n\nOpen the console: {}\n", message.lines.join("\n\n"), settings.console_url);
        let sending = async {
            let request = match self {
                Self::Email => return send_email(settings, targets, message.subject, &text).await,
                Self::Heartbeat => targets.post(&settings.heartbeat_url)?.header("content-length", 0),
                Self::Webhook => {
                    // Slack reads these characters as markup.
                    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                    let body = serde_json::json!({"text": format!("{}\n{text}", message.subject), "mrkdwn": false})
                        .to_string();
                    targets.post(&settings.webhook_url)?.header("content-type", "application/json").body(body)
                }
            };
            let status = Response::status(&request.send().await.map_err(dnc_remote::http_cause)?);
            if status.is_success() { Ok(()) } else { Err(format!("it responded with {status}")) }
        };
        limited(["mail server", "webhook", "heartbeat monitor"][self as usize], sending).await
    }
}

pub async fn limited(destination: &str, sending: impl Future<Output = Result<(), String>>) -> Result<(), String> {
    let result = tokio::time::timeout(SEND_TIMEOUT, sending).await;
    let result = result.unwrap_or_else(|_| Err("it did not respond in time".into()));
    result.map_err(|cause| format!("cannot send to the {destination}: {cause:.200}"))
}

impl MailRoute {
    fn parse(settings: &Settings) -> Result<Self, InvalidField> {
        let invalid = || InvalidField::new("smtp_url", "must be a mail server such as smtp://mail.example.com:587");
        let url = Url::parse(&settings.smtp_url)
            .ok()
            .filter(|url| url.username().is_empty() && url.password().is_none())
            .ok_or_else(invalid)?;
        let (port, tls): (_, Option<fn(_) -> _>) = match url.scheme() {
            "smtp" => (587, Some(Tls::Required)),
            "smtps" => (465, Some(Tls::Wrapper)),
            "smtp+plain" => (25, None),
            _ => return Err(invalid()),
        };
        let address = |field, text: &String| {
            text.parse::<Address>().map_err(|_| InvalidField::new(field, "must be an email address"))
        };
        let recipients =
            settings.recipients.iter().map(|text| address("recipients", text)).collect::<Result<Vec<_>, _>>()?;
        let envelope = Envelope::new(Some(address("sender", &settings.sender)?), recipients).ok();
        Ok(Self {
            host: url.host_str().ok_or_else(invalid)?.trim_matches(['[', ']']).into(),
            port: url.port().unwrap_or(port),
            tls,
            envelope: envelope
                .filter(|envelope| envelope.to().len() <= MAX_RECIPIENTS)
                .ok_or_else(|| InvalidField::new("recipients", format!("must have 1 to {MAX_RECIPIENTS} addresses")))?,
        })
    }
}

pub async fn send_email(settings: &Settings, targets: &TargetClients, subject: &str, text: &str) -> Result<(), String> {
    let MailRoute { host, port, tls, envelope } = MailRoute::parse(settings).map_err(|error| error.to_string())?;
    let addresses = targets.resolve(&host, tls.is_some()).await?;
    let address = addresses.iter().min().ok_or(
        "it needs encryption and a public address, unless its network is in the setting events.private_targets",
    )?;
    let mut builder = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(address.to_string()).port(port);
    if let Some(mode) = tls {
        builder = builder.tls(mode(TlsParameters::new(host).map_err(|error| error.to_string())?));
    }
    if !settings.smtp_user.is_empty() {
        builder = builder.credentials((&settings.smtp_user, &settings.smtp_password).into());
    }
    let email = compose(&envelope, subject, text).map_err(|error| error.to_string())?;
    builder.build::<Tokio1Executor>().send(email).await.map(drop).map_err(|error| error.to_string())
}

fn compose(envelope: &Envelope, subject: &str, text: &str) -> Result<lettre::Message, lettre::error::Error> {
    let sender = envelope.from().ok_or(lettre::error::Error::MissingFrom)?;
    let email =
        envelope.to().iter().fold(lettre::Message::builder(), |email, address| email.to(address.clone().into()));
    email
        .from(sender.clone().into())
        .subject(subject)
        .message_id(Some(format!("<{}@{}>", uuid::Uuid::new_v4(), sender.domain())))
        .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into()))
        .header(MIME_VERSION_1_0)
        .header(ContentType::TEXT_PLAIN)
        .header(ContentTransferEncoding::Base64)
        .body(text.to_owned())
}
