//! Reads the opt-outs in a request of a CRM or any other system, by the paths in the webhook's settings. Does no I/O.
//!
//! A request that lacks a configured field is an error, so that a wrong path cannot drop opt-outs unnoticed.

use std::convert::Infallible;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_core::access::constant_time_eq;
use dnc_core::failure::InvalidField;
use dnc_core::webhook::GenericSender;
use dnc_proto::v1;
use futures::{FutureExt, stream};
use http::HeaderName;
use ring::hmac;
use serde_json::{Map, Value};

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

/// The records of a body: a JSON object, the objects of a JSON array, or a URL-encoded or multipart form.
pub fn records(content_type: &str, body: &[u8]) -> Result<Vec<Value>, InvalidField> {
    if let Ok(boundary) = multer::parse_boundary(content_type) {
        // The whole body is in memory, so the parser never waits.
        let record = multipart_record(boundary, body).now_or_never().and_then(Result::ok);
        return Ok(vec![record.ok_or_else(|| InvalidField::new("body", "is not a valid multipart form"))?]);
    }
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).trim_ascii();
    if body.starts_with(b"{") || body.starts_with(b"[") {
        return match serde_json::from_slice(body).map_err(|_| InvalidField::new("body", "is not valid JSON"))? {
            Value::Array(records) => Ok(records),
            record => Ok(vec![record]),
        };
    }
    let mut fields = Map::new();
    for pair in body.split(|byte| *byte == b'&') {
        let Some((name, value)) = form_urlencoded::parse(pair).next() else { continue };
        // Decoding an unescaped leading `+` as a space would make some foreign numbers look North American.
        let has_plus = pair.splitn(2, |byte| *byte == b'=').nth(1).is_some_and(|raw| raw.starts_with(b"+"));
        let value = if has_plus { value.replacen(' ', "+", 1) } else { value.into_owned() };
        add_field(&mut fields, name.into_owned(), value);
    }
    Ok(vec![fields.into()])
}

async fn multipart_record(boundary: String, body: &[u8]) -> multer::Result<Value> {
    let mut form = multer::Multipart::new(stream::iter([Ok::<_, Infallible>(body.to_vec())]), boundary);
    let mut fields = Map::new();
    while let Some(field) = form.next_field().await? {
        add_field(&mut fields, field.name().unwrap_or_default().to_owned(), field.text().await?);
    }
    Ok(fields.into())
}

/// A form can repeat a field, so each is an array.
fn add_field(fields: &mut Map<String, Value>, name: String, value: String) {
    if let Value::Array(values) = fields.entry(name).or_insert(Value::Array(Vec::new())) {
        values.push(value.into());
    }
}

/// The phone numbers that a record opts out, as it has them. There are none if its condition is not met.
pub fn opted_out_numbers(record: &Value, sender: &GenericSender) -> Result<Vec<String>, InvalidField> {
    if !sender.condition_path.is_empty() {
        let values = texts_at(record, &sender.condition_path).ok_or_else(|| {
            InvalidField::new(
                "body",
                format!("has no text, number or boolean at the condition's path, {}", sender.condition_path),
            )
        })?;
        // Tags and multiple choices often come as one text.
        let mut items = values.iter().flat_map(|text| text.split([',', ';']).chain([text.as_str()]));
        let expected: Vec<String> = sender.condition_values.iter().map(|value| value.to_lowercase()).collect();
        if !items.any(|item| expected.contains(&item.trim().to_lowercase())) {
            return Ok(Vec::new());
        }
    }
    let numbers = sender.number_paths.iter().filter_map(|path| texts_at(record, path)).flatten();
    let numbers: Vec<String> = numbers.filter(|text| !text.trim().is_empty()).collect();
    if numbers.is_empty() {
        return Err(InvalidField::new("body", format!("has no phone number at {}", sender.number_paths.join(" or "))));
    }
    Ok(numbers)
}

/// The values at a path, as text. The path continues in every element of an array, unless it has an index there. `None`
/// if it leads nowhere, or to an object.
fn texts_at(value: &Value, path: &str) -> Option<Vec<String>> {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    match value {
        Value::Null => Some(Vec::new()),
        Value::Array(items) => match first.parse::<usize>() {
            Ok(index) => texts_at(items.get(index)?, rest),
            Err(_) if items.is_empty() => Some(Vec::new()),
            Err(_) => items.iter().filter_map(|item| texts_at(item, path)).reduce(|mut all, texts| {
                all.extend(texts);
                all
            }),
        },
        Value::Object(_) if path.is_empty() => None,
        // A field's own name can contain dots.
        Value::Object(fields) => match fields.get(path) {
            Some(field) => texts_at(field, ""),
            None => texts_at(fields.get(first)?, rest),
        },
        _ if !path.is_empty() => None,
        Value::String(text) => Some(vec![text.clone()]),
        other => Some(vec![other.to_string()]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(body: &str, numbers: &str, condition: &str) -> Result<String, String> {
        let (condition_path, values) = condition.split_once('=').unwrap_or_default();
        let list = |text: &str| text.split_terminator(',').map(String::from).collect();
        let (number_paths, condition_values) = (list(numbers), list(values));
        let settings = v1::GenericSettings {
            number_paths,
            condition_path: condition_path.into(),
            condition_values,
            ..Default::default()
        };
        let sender = parse_settings(settings).map_err(|error| error.to_string())?;
        let content_type = if body.starts_with("--b") { "multipart/form-data; boundary=b" } else { "" };
        let records = records(content_type, body.as_bytes()).map_err(|error| error.to_string())?;
        let numbers =
            records.iter().map(|record| opted_out_numbers(record, &sender).map_err(|error| error.to_string()));
        Ok(numbers.collect::<Result<Vec<_>, _>>()?.concat().join(" "))
    }

    #[test]
    fn finds_numbers_and_conditions_in_json_and_forms() {
        for (body, numbers, condition, expected) in [
            (r#"{"contact": {"phone": "1", "dnd": true}}"#, "contact.phone", "contact.dnd=TRUE", "1"),
            (r#"{"phone": 2, "mobile": null, "tags": "lead, DNC"}"#, "phone,mobile,fax", "tags=stop,dnc", "2"),
            (r#"{"phones": [{"n": "1"}, {"n": "2"}], "tags": ["dnc"]}"#, "phones.n", "tags=dnc", "1 2"),
            (r#"{"phones": ["1", "2"], "a.b": 1}"#, "phones.1", "a.b=1", "2"),
            (r#"[{"p": "1", "s": "no"}, {"p": "2", "s": "yes"}, {"s": null}]"#, "p", "s=yes", "2"),
            ("contact%5Bphone%5D=+6562345678&contact[phone]=2", "contact[phone]", "", "+6562345678 2"),
            ("--b\r\nContent-Disposition: form-data; name=\"phone\"\r\n\r\n1\r\n--b--\r\n", "phone", "", "1"),
        ] {
            assert_eq!(read(body, numbers, condition).as_deref(), Ok(expected), "{body}");
        }
    }

    #[test]
    fn missing_field_is_an_error_and_not_a_request_to_ignore() {
        for (body, numbers, condition) in [
            (r#"{"phone": "1", "DND": true}"#, "phone", "dnd=true"),
            (r#"{"phone": "1", "dnd": {"value": true}}"#, "phone", "dnd=true"),
            (r#"{"phone": "", "dnd": true}"#, "phone", "dnd=true"),
            (r#"{"phone": "1""#, "phone", ""),
            ("", "phone", ""),
            ("--b\r\nContent-Disposition: form-data; name=\"phone\"\r\n\r\n1", "phone", ""),
            ("phone=1", "", ""),
            ("phone=1&dnd=1", "phone", "dnd="),
        ] {
            assert!(read(body, numbers, condition).is_err(), "{body}");
        }
    }
}
