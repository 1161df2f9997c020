//! Parses the body of a generic sender's request into a JSON value, whatever its format.

use std::convert::Infallible;

use dnc_core::base::failure::InvalidField;
use futures::{FutureExt, stream};
use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// Parses JSON, or a URL-encoded or multipart form.
pub fn parse(content_type: &str, body: &[u8]) -> Result<Value, InvalidField> {
    if let Ok(boundary) = multer::parse_boundary(content_type) {
        // The whole body is in memory, so the parser never waits.
        let record = multipart_record(boundary, body).now_or_never().and_then(Result::ok);
        return record.ok_or_else(|| InvalidField::new("body", "is not a valid multipart form"));
    }
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).trim_ascii();
    if body.starts_with(b"{") || body.starts_with(b"[") {
        let parsed = serde_json::from_slice(body).map(|Lossless(value)| value);
        return parsed.map_err(|_| InvalidField::new("body", "is not valid JSON"));
    }
    let mut fields = Map::new();
    for pair in body.split(|byte| *byte == b'&') {
        let Some((name, value)) = form_urlencoded::parse(pair).next() else { continue };
        // Decoding an unescaped leading `+` as a space would make some foreign numbers look North American.
        let has_plus = pair.splitn(2, |byte| *byte == b'=').nth(1).is_some_and(|raw| raw.starts_with(b"+"));
        let value = if has_plus { value.replacen(' ', "+", 1) } else { value.into_owned() };
        add_field(&mut fields, name.into_owned(), value.into());
    }
    Ok(fields.into())
}

async fn multipart_record(boundary: String, body: &[u8]) -> multer::Result<Value> {
    let mut form = multer::Multipart::new(stream::iter([Ok::<_, Infallible>(body.to_vec())]), boundary);
    let mut fields = Map::new();
    while let Some(field) = form.next_field().await? {
        add_field(&mut fields, field.name().unwrap_or_default().to_owned(), field.text().await?.into());
    }
    Ok(fields.into())
}

/// A repeated field becomes an array of its values.
fn add_field(fields: &mut Map<String, Value>, name: String, value: Value) {
    match fields.get_mut(&name) {
        None => drop(fields.insert(name, value)),
        Some(Value::Array(values)) => values.push(value),
        Some(first) => *first = Value::Array(vec![first.take(), value]),
    }
}

/// JSON whose repeated fields are all kept. [`Value`] keeps only the last, which could drop a number.
struct Lossless(Value);

struct LosslessVisitor;

impl<'de> Deserialize<'de> for Lossless {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(LosslessVisitor).map(Self)
    }
}

macro_rules! visit_scalars {
    ($($method:ident($type:ty)),*) => {$(
        fn $method<E>(self, value: $type) -> Result<Value, E> {
            Ok(value.into())
        }
    )*};
}

impl<'de> Visitor<'de> for LosslessVisitor {
    type Value = Value;

    visit_scalars!(visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str));

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element::<Lossless>().transpose()).map(|item| Ok(item?.0)).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        while let Some((name, Lossless(value))) = entries.next_entry()? {
            add_field(&mut fields, name, value);
        }
        Ok(fields.into())
    }
}
