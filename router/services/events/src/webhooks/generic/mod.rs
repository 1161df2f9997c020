//! The settings and the authentication of a generic sender: a CRM, or any other system that has no built-in format.
//! [`body`] finds the opt-outs in its requests. Does no I/O.

mod body;
mod formats;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::access::constant_time_eq;
use dnc_core::catalog::webhook::GenericSender;
use dnc_proto::v1;
use http::HeaderName;
use ring::hmac;

pub use self::body::{Entry, entries};
use super::providers::InboundRequest;

pub const MIN_SECRET_BYTES: usize = 16;
/// For senders that cannot set `Authorization`.
pub const SECRET_HEADER: &str = "x-dnc-secret";
const MAX_PATHS: usize = 8;
const MAX_VALUES: usize = 16;
const MAX_TEXT_BYTES: usize = 128;

pub fn parse_settings(settings: v1::GenericSettings) -> Result<GenericSender, InvalidField> {
    let v1::GenericSettings { number_paths, condition_path, condition_values, signature_header } = settings;
    let texts = |field, texts: Vec<String>, (min, max): (usize, usize)| {
        let texts: Vec<String> = texts.iter().map(|text| text.trim().to_owned()).collect();
        let is_valid = |text: &String| (1..=MAX_TEXT_BYTES).contains(&text.len());
        match (min..=max).contains(&texts.len()) && texts.iter().all(is_valid) {
            true => Ok(texts),
            false => {
                Err(InvalidField::new(field, format!("must have {min} to {max} items of 1 to {MAX_TEXT_BYTES} bytes")))
            }
        }
    };
    InvalidField::check_len("condition_path", &condition_path, MAX_TEXT_BYTES)?;
    let condition_path = condition_path.trim().to_owned();
    if condition_path.is_empty() && !condition_values.is_empty() {
        return Err(InvalidField::new("condition_path", "is required with condition_values"));
    }
    if !signature_header.is_empty()
        && (signature_header.len() > MAX_TEXT_BYTES || HeaderName::try_from(&signature_header).is_err())
    {
        return Err(InvalidField::new("signature_header", "must be the name of an HTTP header"));
    }
    Ok(GenericSender {
        number_paths: texts("number_paths", number_paths, (1, MAX_PATHS))?,
        condition_values: texts(
            "condition_values",
            condition_values,
            (usize::from(!condition_path.is_empty()), MAX_VALUES),
        )?,
        condition_path,
        signature_header: signature_header.to_ascii_lowercase(),
    })
}

pub fn settings_to_proto(sender: &GenericSender) -> v1::GenericSettings {
    let GenericSender { number_paths, condition_path, condition_values, signature_header } = sender.clone();
    v1::GenericSettings { number_paths, condition_path, condition_values, signature_header }
}

/// Whether the request has the secret, or its HMAC of the body if the sender signs.
pub fn is_authentic(request: InboundRequest<'_>, sender: &GenericSender, secret: &str) -> bool {
    let matches = |provided: &[u8], expected: &str| constant_time_eq(provided, expected.as_bytes());
    if !sender.signature_header.is_empty() {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), request.body);
        let provided = request.header(&sender.signature_header).trim_start_matches("sha256=");
        let hex: String = tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        return matches(provided.to_ascii_lowercase().as_bytes(), &hex)
            || matches(provided.as_bytes(), &STANDARD.encode(tag));
    }
    let is_authorized = match request.header("authorization").split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => matches(token.trim().as_bytes(), secret),
        Some((scheme, login)) if scheme.eq_ignore_ascii_case("basic") => {
            let login = STANDARD.decode(login.trim()).unwrap_or_default();
            login.splitn(2, |byte| *byte == b':').nth(1).is_some_and(|password| matches(password, secret))
        }
        _ => false,
    };
    is_authorized || matches(request.header(SECRET_HEADER).as_bytes(), secret)
}
