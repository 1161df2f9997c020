//! What providers of text messages send, and how each shows that it is from them. Pure.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_core::access::is_same;
use dnc_core::failure::Invalid;
use dnc_core::webhook::{Inbound, Provider};
use http::HeaderMap;
use reqwest::Url;
use ring::{hmac, signature};
use serde_json::Value;

/// How far the time that Telnyx signs may be from ours, seconds.
const TOLERANCE: u64 = 300;

/// A request of a provider.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// Its headers.
    pub headers: &'a HeaderMap,
    /// Its body, as it came.
    pub body: &'a [u8],
}

/// A text message that somebody has sent.
#[derive(Debug, PartialEq, Eq)]
pub struct Text {
    /// The provider's id of it.
    pub id: String,
    pub from: String,
    pub text: String,
    /// The provider itself takes it for an opt-out.
    pub is_marked: bool,
}

/// The path that a provider calls.
pub fn path(tenant: &str, name: &str) -> String {
    format!("/api/v1/dnc/inbound/{tenant}/{name}")
}

/// The URL that a webhook of this provider is given. Twilio signs it, and behind a proxy a router cannot know it.
pub fn url(provider: Provider, given: String) -> Result<String, Invalid> {
    let is_url = given.len() <= 1_024 && Url::parse(&given).is_ok_and(|url| url.scheme().starts_with("http"));
    match provider {
        Provider::Twilio if !is_url => {
            Err(Invalid::new("url", "must be the webhook URL exactly as configured in Twilio"))
        }
        Provider::Telnyx | Provider::Bandwidth if !given.is_empty() => {
            Err(Invalid::new("url", "must be omitted for this provider"))
        }
        _ => Ok(given),
    }
}

/// Refuses what cannot be the secret of a provider.
pub fn check_secret(provider: Provider, secret: &str) -> Result<(), Invalid> {
    let (is_one, what) = match provider {
        Provider::Twilio => (!secret.is_empty(), "the auth token of the Twilio account"),
        Provider::Telnyx => {
            (STANDARD.decode(secret).is_ok_and(|key| key.len() == 32), "Telnyx's public key: 32 bytes in base64")
        }
        Provider::Bandwidth => (
            secret.split_once(':').is_some_and(|(_, password)| !password.is_empty()),
            "user:password, as configured in Bandwidth",
        ),
    };
    if is_one && secret.len() <= 1_024 { Ok(()) } else { Err(Invalid::new("secret", format!("must be {what}"))) }
}

/// The same URL with the usual port of its scheme and without: Twilio signs either.
fn spellings(given: &str) -> Vec<String> {
    let Ok(url) = Url::parse(given) else { return vec![given.into()] };
    let (host, port) = (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
    let rest = format!("{}{}", url.path(), url.query().map(|query| format!("?{query}")).unwrap_or_default());
    vec![given.into(), format!("{}://{host}{rest}", url.scheme()), format!("{}://{host}:{port}{rest}", url.scheme())]
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().into()
}

// === impl Request ===

impl Request<'_> {
    /// Whether it is from whoever has the secret.
    pub(super) fn is_signed(self, from: &Inbound, secret: &str, now_s: u64) -> bool {
        let header = |name| self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let decoded = |text: &str| STANDARD.decode(text).unwrap_or_default();
        match from.provider {
            Provider::Twilio => {
                let fields: BTreeSet<_> = form_urlencoded::parse(self.body).collect();
                let fields: String = fields.iter().flat_map(|(name, value)| [&**name, &**value]).collect();
                let (key, given) = (
                    hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes()),
                    header("x-twilio-signature"),
                );
                spellings(&from.url)
                    .into_iter()
                    .any(|url| hmac::verify(&key, (url + &fields).as_bytes(), &decoded(given)).is_ok())
            }
            Provider::Telnyx => {
                let (at, given) = (header("telnyx-timestamp"), decoded(header("telnyx-signature-ed25519")));
                let key = signature::UnparsedPublicKey::new(&signature::ED25519, decoded(secret));
                at.parse().is_ok_and(|at: u64| at.abs_diff(now_s) <= TOLERANCE)
                    && key.verify(&[at.as_bytes(), b"|", self.body].concat(), &given).is_ok()
            }
            Provider::Bandwidth => header("authorization").split_once(' ').is_some_and(|(scheme, given)| {
                scheme.eq_ignore_ascii_case("basic") && is_same(&decoded(given), secret.as_bytes())
            }),
        }
    }

    /// The messages in it that people have sent. Reports on those that were sent to them come the same way.
    pub(super) fn texts(self, provider: Provider) -> Result<Vec<Text>, Invalid> {
        let unreadable = || Invalid::new("body", format!("is not a valid {} payload", provider.as_str()));
        let json = || serde_json::from_slice::<Value>(self.body).map_err(|_| unreadable());
        match provider {
            Provider::Twilio => {
                let field = |name| {
                    form_urlencoded::parse(self.body).find(|(own, _)| own == name).map(|(_, value)| value.into_owned())
                };
                let is_report =
                    field("MessageStatus").or(field("SmsStatus")).is_some_and(|status| !status.starts_with("receiv"));
                let from = field("From").ok_or_else(unreadable)?;
                let message = Text {
                    id: field("MessageSid").unwrap_or_default(),
                    // Other channels than SMS stand before it, as in whatsapp:+12015550100.
                    from: from.rsplit(':').next().unwrap_or_default().into(),
                    text: field("Body").unwrap_or_default(),
                    is_marked: field("OptOutType").is_some_and(|kind| kind.eq_ignore_ascii_case("stop")),
                };
                Ok(if is_report { Vec::new() } else { vec![message] })
            }
            Provider::Telnyx => {
                let json = json()?;
                let (kind, message) =
                    (json["data"]["event_type"].as_str().ok_or_else(unreadable)?, &json["data"]["payload"]);
                let is_marked = text(&message["autoresponse_type"]).eq_ignore_ascii_case("stop");
                let (id, from) = (text(&message["id"]), text(&message["from"]["phone_number"]));
                Ok((kind == "message.received")
                    .then(|| Text { id, from, text: text(&message["text"]), is_marked })
                    .into_iter()
                    .collect())
            }
            Provider::Bandwidth => {
                let json = json()?;
                let received =
                    json.as_array().ok_or_else(unreadable)?.iter().filter(|event| event["type"] == "message-received");
                let read = |message: &Value| Text {
                    id: text(&message["id"]),
                    from: text(&message["from"]),
                    text: text(&message["text"]),
                    is_marked: false,
                };
                Ok(received.map(|event| read(&event["message"])).collect())
            }
        }
    }
}
