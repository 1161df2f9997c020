//! Sends a message by SMTP, to each recipient separately, so that one rejected address does not stop the others.

use std::time::Duration;

use dnc_core::base::failure::InvalidField;
use dnc_events::webhooks::TargetClients;
use dnc_proto::v1::SetAlertsRequest as Settings;
use futures::StreamExt;
use lettre::address::Envelope;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue, MIME_VERSION_1_0};
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use reqwest::Url;

const MAX_RECIPIENTS: usize = 20;
/// Microsoft 365 allows no more.
const MAX_CONNECTIONS: usize = 3;
/// For one recipient. It is shorter than the limit for all, so that this module can say what a timeout means.
const TIMEOUT: Duration = Duration::from_secs(15);

pub struct MailRoute {
    host: String,
    port: u16,
    /// `None` for plaintext.
    tls: Option<fn(TlsParameters) -> Tls>,
    envelope: Envelope,
}

impl MailRoute {
    pub fn parse(settings: &Settings) -> Result<Self, InvalidField> {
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

/// Fails unless a recipient gets the message. Otherwise, returns what went wrong for the others, if anything.
pub async fn send(
    settings: &Settings,
    targets: &TargetClients,
    subject: &str,
    text: &str,
) -> Result<Option<String>, String> {
    let MailRoute { host, port, tls, envelope } = MailRoute::parse(settings).map_err(|error| error.to_string())?;
    let addresses = targets.resolve(&host, tls.is_some()).await?;
    let address = addresses.iter().min().ok_or(
        "it needs encryption and a public address, unless its network is in the setting events.private_targets",
    )?;
    let mut builder = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(address.to_string()).port(port);
    // Google's relay closes the connection if the greeting has a loopback address.
    if let Some(name) = Url::parse(&settings.console_url).ok().and_then(|url| url.domain().map(String::from)) {
        builder = builder.hello_name(ClientId::Domain(name));
    } else if let Some(sender) = envelope.from() {
        builder = builder.hello_name(ClientId::Domain(sender.domain().into()));
    }
    if let Some(mode) = tls {
        builder = builder.tls(mode(TlsParameters::new(host).map_err(|error| error.to_string())?));
    }
    if !settings.smtp_user.is_empty() {
        builder = builder.credentials((&settings.smtp_user, &settings.smtp_password).into());
    }
    let (transport, sender) = (&builder.build::<Tokio1Executor>(), envelope.from());
    let send_to = |recipient: Address| async move {
        let email = compose(sender, &recipient, subject, text).map_err(|error| (true, error.to_string()))?;
        match tokio::time::timeout(TIMEOUT, transport.send(email)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(explain(Some(&error), settings, &recipient)),
            Err(_) => Err(explain(None, settings, &recipient)),
        }
    };
    // A wrong password must not be tried once for each recipient.
    let (mut recipients, mut results) = (envelope.to().iter().cloned(), Vec::new());
    match send_to(recipients.next().ok_or("there is no recipient")?).await {
        Err((true, problem)) => return Err(problem),
        first => results.push(first),
    }
    results.extend(futures::stream::iter(recipients).map(send_to).buffered(MAX_CONNECTIONS).collect::<Vec<_>>().await);
    let problems = Vec::from_iter(results.iter().filter_map(|result| Some(result.as_ref().err()?.1.as_str())));
    match problems.len() {
        0 => Ok(None),
        count if count == results.len() => Err(problems.join("; ")),
        _ => Ok(Some(format!("some recipients get no alerts by email: {:.400}", problems.join("; ")))),
    }
}

/// Returns whether a failure would be the same for every recipient, and what to do about it. `None` is a timeout.
fn explain(error: Option<&lettre::transport::smtp::Error>, settings: &Settings, recipient: &Address) -> (bool, String) {
    let scheme = settings.smtp_url.split(':').next();
    let Some(error) = error else {
        let advice = if scheme == Some("smtps") { "" } else { "; if its port expects TLS, as 465 does, choose TLS" };
        return (true, format!("it did not respond in time{advice}"));
    };
    match error.status().map(u16::from) {
        Some(530 | 534 | 535) => (
            true,
            format!(
                "it rejects the login; Gmail needs an app password, and Microsoft 365 takes no password at all ({error})"
            ),
        ),
        Some(_) => (false, format!("{recipient} ({error})")),
        None if scheme == Some("smtps") => {
            (true, format!("{error}; if its port expects STARTTLS, as 587 does, choose STARTTLS"))
        }
        None => (true, error.to_string()),
    }
}

fn compose(
    sender: Option<&Address>,
    recipient: &Address,
    subject: &str,
    text: &str,
) -> Result<lettre::Message, lettre::error::Error> {
    let sender = sender.ok_or(lettre::error::Error::MissingFrom)?;
    lettre::Message::builder()
        .to(recipient.clone().into())
        .from(sender.clone().into())
        .subject(subject)
        .message_id(Some(format!("<{}@{}>", uuid::Uuid::new_v4(), sender.domain())))
        .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into()))
        .header(MIME_VERSION_1_0)
        .header(ContentType::TEXT_PLAIN)
        .header(ContentTransferEncoding::Base64)
        .body(text.to_owned())
}
