//! What providers of text messages send, and how each shows that it is from them. Pure.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_core::access::is_same;
use dnc_core::failure::Invalid;
use dnc_core::webhook::{Inbound, Provider};
use http::{HeaderMap, HeaderName, HeaderValue};
use reqwest::Url;
use ring::{hmac, signature};
use serde_json::Value;

/// How far the time that Telnyx signs may be from ours, seconds.
const TOLERANCE: u64 = 300;
const TWILIO_SIGNATURE: &str = "x-twilio-signature";
/// Names the algorithm if Twilio signs with a shared key instead of the auth token.
const TWILIO_SETTINGS: &str = "x-twilio-webhooks-signature-settings";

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
    /// What they wrote or tapped, and the data behind a button; none for a picture or a location.
    pub texts: Vec<String>,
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
        Provider::Twilio => {
            (!secret.is_empty(), "the auth token of the Twilio account, or the secret of its shared key")
        }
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

/// Where Telnyx puts the text of an SMS, an RCS message or suggestion, and a WhatsApp message, button or edit.
const TELNYX_TEXTS: [&str; 13] = [
    "/text",
    "/body/text",
    "/body/text/body",
    "/body/suggestion_response/text",
    "/body/suggestion_response/postback_data",
    "/body/button/text",
    "/body/button/payload",
    "/body/interactive/button_reply/title",
    "/body/interactive/button_reply/id",
    "/body/interactive/list_reply/title",
    "/body/edit/message/text/body",
    "/body/reaction/emoji",
    "/subject",
];
const BANDWIDTH_INBOUND: [&str; 2] = ["message-received", "suggestion-response"];

fn bandwidth_texts(message: &Value) -> Vec<String> {
    let suggestion = &message["suggestionResponse"];
    let data = text(&suggestion["postbackData"]);
    let decoded = STANDARD
        .decode(&data)
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok())
        .filter(|text| !text.contains(char::is_control));
    readable(
        [text(&message["text"]), text(&message["content"]["text"]), text(&suggestion["text"]), decoded.unwrap_or(data)]
            .into_iter(),
    )
}

fn readable(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut texts: Vec<String> = texts.filter(|text| !text.trim().is_empty()).collect();
    texts.dedup();
    texts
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
                let given = decoded(header(TWILIO_SIGNATURE));
                spellings(&from.url).iter().any(|url| is_same(self.twilio_signature(url, secret).as_ref(), &given))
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

    fn twilio_signature(self, url: &str, secret: &str) -> hmac::Tag {
        let settings = self.headers.get(TWILIO_SETTINGS).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let is_sha256 = settings.split(',').any(|part| part.trim().eq_ignore_ascii_case("algorithm=HMAC_SHA256"));
        let algorithm = if is_sha256 { hmac::HMAC_SHA256 } else { hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY };
        let fields: BTreeSet<_> = form_urlencoded::parse(self.body).collect();
        let signed: String =
            std::iter::once(url).chain(fields.iter().flat_map(|(name, value)| [&**name, &**value])).collect();
        hmac::sign(&hmac::Key::new(algorithm, secret.as_bytes()), signed.as_bytes())
    }

    /// The headers with which the receiver at another URL can verify it as it verifies the provider's requests.
    pub(super) fn forwarded_headers(self, provider: Provider, url: &str, secret: &str) -> HeaderMap {
        let names: &[&'static str] = match provider {
            Provider::Twilio => &["content-type", TWILIO_SETTINGS, "i-twilio-idempotency-token"],
            Provider::Telnyx => &["content-type", "telnyx-timestamp", "telnyx-signature-ed25519"],
            Provider::Bandwidth => &["content-type", "authorization"],
        };
        let kept =
            names.iter().filter_map(|name| Some((HeaderName::from_static(name), self.headers.get(*name)?.clone())));
        let mut headers: HeaderMap = kept.collect();
        let signature = || HeaderValue::try_from(STANDARD.encode(self.twilio_signature(url, secret))).ok();
        headers.extend(
            (provider == Provider::Twilio)
                .then(signature)
                .flatten()
                .map(|value| (HeaderName::from_static(TWILIO_SIGNATURE), value)),
        );
        headers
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
                // WhatsApp may name the sender by a user ID, such as US.1234.
                let from = field("WaId")
                    .filter(|_| from.starts_with("whatsapp:") && from.contains('.'))
                    .map_or(from, |digits| format!("+{digits}"));
                let message = Text {
                    id: field("MessageSid").unwrap_or_default(),
                    // Other channels than SMS stand before it, as in whatsapp:+12015550100.
                    from: from.rsplit(':').next().unwrap_or_default().into(),
                    texts: readable(
                        ["Body", "ButtonText", "ButtonPayload", "ListTitle", "ListId"].into_iter().filter_map(field),
                    ),
                    is_marked: field("OptOutType").is_some_and(|kind| kind.eq_ignore_ascii_case("stop")),
                };
                Ok(if is_report { Vec::new() } else { vec![message] })
            }
            Provider::Telnyx => {
                let json = json()?;
                let (kind, message) =
                    (json["data"]["event_type"].as_str().ok_or_else(unreadable)?, &json["data"]["payload"]);
                let is_marked = text(&message["autoresponse_type"]).eq_ignore_ascii_case("stop");
                let from =
                    readable([text(&message["from"]["phone_number"]), text(&message["body"]["from"])].into_iter());
                let (id, from) = (text(&message["id"]), from.into_iter().next().unwrap_or_default());
                let texts = readable(TELNYX_TEXTS.into_iter().filter_map(|path| message.pointer(path)).map(text));
                Ok((kind == "message.received").then_some(Text { id, from, texts, is_marked }).into_iter().collect())
            }
            Provider::Bandwidth => {
                let json = json()?;
                let received = json
                    .as_array()
                    .ok_or_else(unreadable)?
                    .iter()
                    .filter(|event| BANDWIDTH_INBOUND.iter().any(|kind| event["type"] == *kind));
                let read = |message: &Value| Text {
                    id: text(&message["id"]),
                    from: text(&message["from"]),
                    texts: bandwidth_texts(message),
                    is_marked: false,
                };
                Ok(received.map(|event| read(&event["message"])).collect())
            }
        }
    }
}
