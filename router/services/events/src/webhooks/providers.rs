//! Parses and authenticates the webhook requests of the SMS providers Twilio, Telnyx and Bandwidth. Does no I/O.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::access::constant_time_eq;
use dnc_core::catalog::webhook::{Inbound, Provider};
use http::{HeaderMap, HeaderName, HeaderValue};
use reqwest::Url;
use ring::{hmac, signature};
use serde_json::Value;

use super::generic;

/// The allowed difference between Telnyx's signed timestamp and the local time.
const MAX_CLOCK_SKEW_S: u64 = 300;
const TWILIO_SIGNATURE: &str = "x-twilio-signature";
/// Names the algorithm if Twilio signs with a shared key instead of the auth token.
const TWILIO_SETTINGS: &str = "x-twilio-webhooks-signature-settings";

/// An HTTP request from an SMS provider.
#[derive(Clone, Copy)]
pub struct InboundRequest<'a> {
    /// The headers, which carry the signature or credentials.
    pub headers: &'a HeaderMap,
    /// The raw body, exactly as received.
    pub body: &'a [u8],
}

/// An inbound text message.
#[derive(Debug, PartialEq, Eq)]
pub struct TextMessage {
    /// The provider's message ID.
    pub id: String,
    pub from: String,
    /// The text that the sender typed or tapped, and any button payload. Empty for a picture or a location.
    pub texts: Vec<String>,
    /// Whether the provider itself classified the message as an opt-out.
    pub is_flagged_opt_out: bool,
    /// When the provider received it, in Unix milliseconds, if the request says so.
    pub sent_ms: Option<u64>,
}

/// The path that a provider calls.
pub fn path(tenant: &str, name: &str) -> String {
    format!("/api/v1/dnc/inbound/{tenant}/{name}")
}

/// Validates a webhook's public URL. Only Twilio needs one: it signs the URL, which a router behind a proxy cannot
/// determine.
pub fn validate_url(provider: Provider, configured: String) -> Result<String, InvalidField> {
    let is_url = configured.len() <= 1_024 && Url::parse(&configured).is_ok_and(|url| url.scheme().starts_with("http"));
    match provider {
        Provider::Twilio if !is_url => {
            Err(InvalidField::new("url", "must be the webhook URL exactly as configured in Twilio"))
        }
        Provider::Telnyx | Provider::Bandwidth | Provider::Generic if !configured.is_empty() => {
            Err(InvalidField::new("url", "must be omitted for this provider"))
        }
        _ => Ok(configured),
    }
}

/// Validates the format of a provider's secret.
pub fn check_secret(provider: Provider, secret: &str) -> Result<(), InvalidField> {
    let (is_valid, expected) = match provider {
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
        Provider::Generic => (secret.len() >= generic::MIN_SECRET_BYTES, "at least 16 characters"),
    };
    if is_valid && secret.len() <= 1_024 {
        Ok(())
    } else {
        Err(InvalidField::new("secret", format!("must be {expected}")))
    }
}

/// Whether the sender's requests contain the secret itself, so that forwarding them discloses it.
pub fn sends_secret(inbound: &Inbound) -> bool {
    inbound.provider == Provider::Bandwidth
        || inbound.options.generic.as_ref().is_some_and(|sender| sender.signature_header.is_empty())
}

/// Returns the URL as configured, without its port and with an explicit port, because Twilio may sign either form.
fn url_variants(configured: &str) -> Vec<String> {
    let Ok(url) = Url::parse(configured) else { return vec![configured.into()] };
    let (host, port) = (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
    let rest = format!("{}{}", url.path(), url.query().map(|query| format!("?{query}")).unwrap_or_default());
    vec![
        configured.into(),
        format!("{}://{host}{rest}", url.scheme()),
        format!("{}://{host}:{port}{rest}", url.scheme()),
    ]
}

/// Where Telnyx puts the text of an SMS, an RCS message or suggestion, and a WhatsApp message, button or edit.
const TELNYX_TEXT_POINTERS: [&str; 13] = [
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
const BANDWIDTH_INBOUND_TYPES: [&str; 2] = ["message-received", "suggestion-response"];

fn bandwidth_texts(message: &Value) -> Vec<String> {
    let suggestion = &message["suggestionResponse"];
    let data = string_or_empty(&suggestion["postbackData"]);
    let decoded = STANDARD
        .decode(&data)
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok())
        .filter(|text| !text.contains(char::is_control));
    non_blank(
        [
            string_or_empty(&message["text"]),
            string_or_empty(&message["content"]["text"]),
            string_or_empty(&suggestion["text"]),
            decoded.unwrap_or(data),
        ]
        .into_iter(),
    )
}

fn non_blank(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut texts: Vec<String> = texts.filter(|text| !text.trim().is_empty()).collect();
    texts.dedup();
    texts
}

fn time_ms(value: &Value) -> Option<u64> {
    value.as_str()?.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok()
}

fn string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().into()
}

// === impl InboundRequest ===

impl<'a> InboundRequest<'a> {
    /// A header's value, or an empty string.
    pub(super) fn header(self, name: &str) -> &'a str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Whether the request's signature or credentials match `secret`.
    pub(super) fn is_signed(self, inbound: &Inbound, secret: &str, now_s: u64) -> bool {
        let header = |name| self.header(name);
        let decoded = |text: &str| STANDARD.decode(text).unwrap_or_default();
        match inbound.provider {
            Provider::Twilio => {
                let provided = decoded(header(TWILIO_SIGNATURE));
                url_variants(&inbound.url)
                    .iter()
                    .any(|url| constant_time_eq(self.twilio_signature(url, secret).as_ref(), &provided))
            }
            Provider::Telnyx => {
                let (timestamp, provided) = (header("telnyx-timestamp"), decoded(header("telnyx-signature-ed25519")));
                let key = signature::UnparsedPublicKey::new(&signature::ED25519, decoded(secret));
                timestamp.parse().is_ok_and(|timestamp: u64| timestamp.abs_diff(now_s) <= MAX_CLOCK_SKEW_S)
                    && key.verify(&[timestamp.as_bytes(), b"|", self.body].concat(), &provided).is_ok()
            }
            Provider::Bandwidth => header("authorization").split_once(' ').is_some_and(|(scheme, provided)| {
                scheme.eq_ignore_ascii_case("basic") && constant_time_eq(&decoded(provided), secret.as_bytes())
            }),
            Provider::Generic => {
                inbound.options.generic.as_ref().is_some_and(|sender| generic::is_authentic(self, sender, secret))
            }
        }
    }

    fn twilio_signature(self, url: &str, secret: &str) -> hmac::Tag {
        let settings = self.header(TWILIO_SETTINGS);
        let is_sha256 = settings.split(',').any(|part| part.trim().eq_ignore_ascii_case("algorithm=HMAC_SHA256"));
        let algorithm = if is_sha256 { hmac::HMAC_SHA256 } else { hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY };
        let fields: BTreeSet<_> = form_urlencoded::parse(self.body).collect();
        let signed: String =
            std::iter::once(url).chain(fields.iter().flat_map(|(name, value)| [&**name, &**value])).collect();
        hmac::sign(&hmac::Key::new(algorithm, secret.as_bytes()), signed.as_bytes())
    }

    /// Builds the headers for forwarding to `url`, so that the receiver can verify the request as if it came from the
    /// provider.
    pub(super) fn forwarded_headers(self, inbound: &Inbound, url: &str, secret: &str) -> HeaderMap {
        let provider = inbound.provider;
        let signature_header = inbound.options.generic.as_ref().map_or("", |sender| &sender.signature_header);
        let names: &[&str] = match provider {
            Provider::Twilio => &["content-type", TWILIO_SETTINGS, "i-twilio-idempotency-token"],
            Provider::Telnyx => &["content-type", "telnyx-timestamp", "telnyx-signature-ed25519"],
            Provider::Bandwidth => &["content-type", "authorization"],
            Provider::Generic if signature_header.is_empty() => {
                &["content-type", "authorization", generic::SECRET_HEADER]
            }
            Provider::Generic => &["content-type", signature_header],
        };
        let copied =
            names.iter().filter_map(|name| Some((HeaderName::try_from(*name).ok()?, self.headers.get(*name)?.clone())));
        let mut headers: HeaderMap = copied.collect();
        let signature = || HeaderValue::try_from(STANDARD.encode(self.twilio_signature(url, secret))).ok();
        headers.extend(
            (provider == Provider::Twilio)
                .then(signature)
                .flatten()
                .map(|value| (HeaderName::from_static(TWILIO_SIGNATURE), value)),
        );
        headers
    }

    /// Extracts the inbound messages. Skips delivery reports for outbound messages, which arrive at the same webhook.
    pub(super) fn messages(self, provider: Provider) -> Result<Vec<TextMessage>, InvalidField> {
        let invalid = || InvalidField::new("body", format!("is not a valid {} payload", provider.as_str()));
        let json = || serde_json::from_slice::<Value>(self.body).map_err(|_| invalid());
        match provider {
            Provider::Twilio => {
                let field = |name| {
                    form_urlencoded::parse(self.body).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
                };
                let is_report =
                    field("MessageStatus").or(field("SmsStatus")).is_some_and(|status| !status.starts_with("receiv"));
                let from = field("From").ok_or_else(invalid)?;
                // WhatsApp may name the sender by a user ID, such as US.1234.
                let from = field("WaId")
                    .filter(|_| from.starts_with("whatsapp:") && from.contains('.'))
                    .map_or(from, |digits| format!("+{digits}"));
                let message = TextMessage {
                    id: field("MessageSid").unwrap_or_default(),
                    // Channels other than SMS prefix the number, as in whatsapp:+12015550100.
                    from: from.rsplit(':').next().unwrap_or_default().into(),
                    texts: non_blank(
                        ["Body", "ButtonText", "ButtonPayload", "ListTitle", "ListId"].into_iter().filter_map(field),
                    ),
                    is_flagged_opt_out: field("OptOutType").is_some_and(|kind| kind.eq_ignore_ascii_case("stop")),
                    sent_ms: None,
                };
                Ok(if is_report { Vec::new() } else { vec![message] })
            }
            Provider::Telnyx => {
                let json = json()?;
                let (kind, message) =
                    (json["data"]["event_type"].as_str().ok_or_else(invalid)?, &json["data"]["payload"]);
                let is_flagged_opt_out = string_or_empty(&message["autoresponse_type"]).eq_ignore_ascii_case("stop");
                let from = non_blank(
                    [string_or_empty(&message["from"]["phone_number"]), string_or_empty(&message["body"]["from"])]
                        .into_iter(),
                );
                let (id, from) = (string_or_empty(&message["id"]), from.into_iter().next().unwrap_or_default());
                let texts = non_blank(
                    TELNYX_TEXT_POINTERS.into_iter().filter_map(|path| message.pointer(path)).map(string_or_empty),
                );
                let sent_ms = time_ms(&message["received_at"]).or_else(|| time_ms(&json["data"]["occurred_at"]));
                Ok((kind == "message.received")
                    .then_some(TextMessage { id, from, texts, is_flagged_opt_out, sent_ms })
                    .into_iter()
                    .collect())
            }
            Provider::Bandwidth => {
                let json = json()?;
                let received = json
                    .as_array()
                    .ok_or_else(invalid)?
                    .iter()
                    .filter(|event| BANDWIDTH_INBOUND_TYPES.iter().any(|kind| event["type"] == *kind));
                let parse = |event: &Value, message: &Value| TextMessage {
                    id: string_or_empty(&message["id"]),
                    from: string_or_empty(&message["from"]),
                    texts: bandwidth_texts(message),
                    is_flagged_opt_out: false,
                    sent_ms: time_ms(&message["time"]).or_else(|| time_ms(&event["time"])),
                };
                Ok(received.map(|event| parse(event, &event["message"])).collect())
            }
            Provider::Generic => Err(invalid()),
        }
    }
}
