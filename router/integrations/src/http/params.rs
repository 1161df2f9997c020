//! The parameters of a request, from its query and from a URL-encoded, multipart or JSON body.

use std::convert::Infallible;

use percent_encoding::percent_decode;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;

use crate::error::AdapterError;

/// Generous, because VICIdial can append about 100 parameters of its own.
const MAX_PARAMS: usize = 1_000;
/// Bounds on a JSON body, checked before parsing, because a parsed value is far larger than its text.
const MAX_JSON_COMMAS: usize = 101_000;
const MAX_JSON_CONTAINERS: usize = 64;
/// In these parameters, an unescaped leading `+` is a plus sign. Decoding it as a space would make some foreign numbers
/// look North American.
const NUMBER_PARAMS: [&str; 3] = ["number", "phone_number", "dialed_number"];

/// Lowercase names and their values, in request order.
#[derive(Default)]
pub struct Params(Vec<(String, String)>);

impl Params {
    /// The first value that is not empty, trying each name in turn.
    pub fn first(&self, names: &[&str]) -> Option<&str> {
        let find = |name: &&str| self.0.iter().find(|(key, value)| key == name && !value.is_empty());
        names.iter().find_map(find).map(|(_, value)| value.as_str())
    }

    /// All values of a parameter that are not empty.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> + Clone {
        self.0.iter().filter(move |(key, value)| key == name && !value.is_empty()).map(|(_, value)| value.as_str())
    }

    /// Like [`Params::first`], but fails if the parameter is repeated with different values.
    pub fn unique(&self, names: &[&'static str]) -> Result<&str, AdapterError> {
        let Some((name, first)) = names.iter().find_map(|name| Some((name, self.all(name).next()?))) else {
            return Ok("");
        };
        if self.all(name).any(|value| value != first) {
            return Err(AdapterError::invalid(format!("the parameter {name} is repeated with different values")));
        }
        Ok(first)
    }

    /// The value of a parameter, even if it is empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The value of a parameter, or an empty string.
    pub fn text(&self, name: &str) -> &str {
        self.first(&[name]).unwrap_or_default()
    }

    /// Removes all values of a parameter, and joins them with commas.
    pub fn take_list(&mut self, name: &str) -> String {
        let values = self.0.extract_if(.., |(key, _)| key == name).map(|(_, value)| value);
        values.reduce(|list, value| list + "," + &value).unwrap_or_default()
    }

    /// Whether each parameter has one of these names, and appears only once.
    pub fn has_only(&self, names: &[&str]) -> bool {
        names.iter().filter(|name| self.0.iter().any(|(key, _)| key == *name)).count() == self.0.len()
    }

    pub fn add_form(&mut self, form: &[u8]) -> Result<(), AdapterError> {
        for pair in form.split(|byte| *byte == b'&') {
            let Some((name, value)) = form_urlencoded::parse(pair).next() else { continue };
            let raw = pair.splitn(2, |byte| *byte == b'=').nth(1).unwrap_or_default();
            let value = match name.to_ascii_lowercase().as_str() {
                "prefix" => percent_decode(raw).decode_utf8_lossy().into_owned(),
                name if NUMBER_PARAMS.contains(&name) && raw.starts_with(b"+") => value.replacen(' ', "+", 1),
                _ => value.into_owned(),
            };
            self.add(&name, value)?;
        }
        Ok(())
    }

    pub async fn add_body(&mut self, content_type: &str, body: Vec<u8>) -> Result<(), AdapterError> {
        match multer::parse_boundary(content_type) {
            Ok(boundary) => self.add_multipart(boundary, body).await,
            // Clients often send JSON without the content type.
            Err(_) if body.trim_ascii_start().starts_with(b"{") => self.add_json(&body),
            Err(_) => self.add_form(body.trim_ascii_end()),
        }
    }

    async fn add_multipart(&mut self, boundary: String, body: Vec<u8>) -> Result<(), AdapterError> {
        let malformed = |_| AdapterError::invalid("the multipart body is malformed");
        let mut form = multer::Multipart::new(futures::stream::iter([Ok::<_, Infallible>(body)]), boundary);
        while let Some(field) = form.next_field().await.map_err(malformed)? {
            let name = field.name().unwrap_or_default().to_owned();
            self.add(&name, String::from_utf8_lossy(&field.bytes().await.map_err(malformed)?).into_owned())?;
        }
        Ok(())
    }

    fn add_json(&mut self, body: &[u8]) -> Result<(), AdapterError> {
        let count = |chars: &[u8]| body.iter().filter(|byte| chars.contains(byte)).count();
        if count(b",") > MAX_JSON_COMMAS || count(b"{[") > MAX_JSON_CONTAINERS {
            return Err(AdapterError::invalid("the JSON body has too many values; split the request"));
        }
        let Fields(fields) =
            serde_json::from_slice(body).map_err(|_| AdapterError::invalid("the body is not a valid JSON object"))?;
        fields.into_iter().try_for_each(|(name, value)| self.add(&name, json_to_text(value)))
    }

    fn add(&mut self, name: &str, value: String) -> Result<(), AdapterError> {
        if self.0.len() == MAX_PARAMS {
            return Err(AdapterError::invalid(format!("a request can have at most {MAX_PARAMS} parameters")));
        }
        self.0.push((name.to_ascii_lowercase(), value));
        Ok(())
    }
}

/// The fields of a JSON object, including repeated ones, which a map would drop.
#[derive(Default)]
struct Fields(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(field) = map.next_entry()? {
            self.0.push(field);
        }
        Ok(self)
    }
}

fn json_to_text(value: Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text,
        Value::Array(items) => items.into_iter().map(json_to_text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
