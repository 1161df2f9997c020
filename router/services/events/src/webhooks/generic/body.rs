//! Finds the opt-outs in a generic sender's request, by the paths in the webhook's settings.
//!
//! A record that lacks a configured field is an error, so that a wrong path cannot drop opt-outs unnoticed.

use std::convert::Infallible;

use dnc_core::failure::InvalidField;
use dnc_core::number::PhoneNumber;
use dnc_core::webhook::GenericSender;
use futures::{FutureExt, stream};
use serde_json::{Map, Value};

/// Ends a number's path if the sender omits that field when it is empty.
const OPTIONAL: char = '?';
/// Senders spell a checkbox in many ways. The values of each group are equal in a condition.
const BOOLEANS: [[&str; 5]; 2] = [["true", "1", "yes", "y", "on"], ["false", "0", "no", "n", "off"]];

pub enum Entry {
    OptOut(PhoneNumber),
    /// A record whose condition is not met.
    Ignored,
    Invalid(InvalidField),
}

struct Search<'a> {
    sender: &'a GenericSender,
    entries: Vec<Entry>,
    limit: usize,
}

/// The entries of a request. The search stops once it has more than `limit`.
pub fn entries(
    content_type: &str,
    body: &[u8],
    sender: &GenericSender,
    limit: usize,
) -> Result<Vec<Entry>, InvalidField> {
    let mut search = Search { sender, entries: Vec::new(), limit };
    let paths: Vec<&str> = sender.number_paths.iter().map(|path| path.trim_end_matches(OPTIONAL)).collect();
    let condition = Some(sender.condition_path.as_str()).filter(|path| !path.is_empty());
    search.visit(&parse(content_type, body)?, &paths, condition);
    Ok(search.entries)
}

impl Search<'_> {
    /// Follows the part that all paths share, so that each element of an array on the way is a record with its own
    /// condition. The paths are relative to `value`.
    fn visit(&mut self, value: &Value, paths: &[&str], condition: Option<&str>) {
        let all = || paths.iter().copied().chain(condition).map(|path| path.split_once('.').unwrap_or((path, "")));
        let shared = all().next().map(|(first, _)| first);
        let shared = shared.filter(|shared| all().all(|(first, rest)| first == *shared && !rest.is_empty()));
        if self.entries.len() > self.limit {
            return;
        }
        if let Value::Array(records) = value
            && (condition.is_some() || !records.is_empty())
            && all().all(|(first, _)| first.parse::<usize>().is_err())
        {
            records.iter().for_each(|record| self.visit(record, paths, condition));
        } else if let Some((start, inner)) = shared.and_then(|name| Some((name.len() + 1, value.get(name)?))) {
            let paths: Vec<&str> = paths.iter().map(|path| &path[start..]).collect();
            self.visit(inner, &paths, condition.map(|path| &path[start..]));
        } else if let Some(path) = condition {
            let fields = fields_at(value, path);
            if fields
                .iter()
                .any(|field| matches!(field, Field::Text(text) if is_met(text, &self.sender.condition_values)))
            {
                self.visit(value, paths, None);
            } else if fields.iter().all(|field| matches!(field, Field::Text(_))) {
                self.entries.push(Entry::Ignored);
            } else {
                self.reject(format!("has no text, number or boolean at {}", self.sender.condition_path));
            }
        } else {
            self.add_numbers(value, paths);
        }
    }

    fn add_numbers(&mut self, record: &Value, paths: &[&str]) {
        let (sender, before) = (self.sender, self.entries.len());
        for (path, configured) in paths.iter().zip(&sender.number_paths) {
            for field in fields_at(record, path) {
                match field {
                    _ if self.entries.len() > self.limit => return,
                    Field::Text(text) => match dnc_files::phone_numbers(&text) {
                        Some(numbers) => self.entries.extend(numbers.into_iter().map(Entry::OptOut)),
                        None => self.reject(format!("has an invalid phone number at {configured}")),
                    },
                    Field::Object => self.reject(format!("has an object at {configured}, not a phone number")),
                    Field::Missing if configured.ends_with(OPTIONAL) => {}
                    Field::Missing => {
                        self.reject(format!("lacks {configured}; if it is optional, end its path with ?"))
                    }
                }
            }
        }
        if self.entries.len() == before {
            self.reject(format!("has no phone number at {}", sender.number_paths.join(" or ")));
        }
    }

    fn reject(&mut self, problem: String) {
        self.entries.push(Entry::Invalid(InvalidField::new("body", problem)));
    }
}

fn is_met(text: &str, expected: &[String]) -> bool {
    let normalized = |text: &str| {
        let text = text.trim().to_lowercase();
        BOOLEANS.iter().find(|group| group.contains(&text.as_str())).map_or(text, |group| group[0].into())
    };
    let expected: Vec<String> = expected.iter().map(|value| normalized(value)).collect();
    // Tags and multiple choices often come as one text.
    text.split([',', ';']).chain([text]).any(|item| expected.contains(&normalized(item)))
}

/// What a path leads to.
enum Field {
    Text(String),
    Object,
    Missing,
}

/// The fields at a path, without those that are null or blank. The path continues in every element of an array, unless it
/// has an index there.
fn fields_at(value: &Value, path: &str) -> Vec<Field> {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    let descend = |inner: Option<&Value>| inner.map_or_else(|| vec![Field::Missing], |inner| fields_at(inner, rest));
    match value {
        Value::Null => Vec::new(),
        Value::Array(items) => match first.parse::<usize>() {
            Ok(index) => descend(items.get(index)),
            Err(_) => items.iter().flat_map(|item| fields_at(item, path)).collect(),
        },
        Value::Object(_) if path.is_empty() => vec![Field::Object],
        // A field's own name can contain dots.
        Value::Object(fields) => {
            fields.get(path).map_or_else(|| descend(fields.get(first)), |field| fields_at(field, ""))
        }
        _ if !path.is_empty() => vec![Field::Missing],
        Value::String(text) if text.trim().is_empty() => Vec::new(),
        Value::String(text) => vec![Field::Text(text.clone())],
        other => vec![Field::Text(other.to_string())],
    }
}

/// Parses JSON, or a URL-encoded or multipart form.
fn parse(content_type: &str, body: &[u8]) -> Result<Value, InvalidField> {
    if let Ok(boundary) = multer::parse_boundary(content_type) {
        // The whole body is in memory, so the parser never waits.
        let record = multipart_record(boundary, body).now_or_never().and_then(Result::ok);
        return record.ok_or_else(|| InvalidField::new("body", "is not a valid multipart form"));
    }
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body).trim_ascii();
    if body.starts_with(b"{") || body.starts_with(b"[") {
        return serde_json::from_slice(body).map_err(|_| InvalidField::new("body", "is not valid JSON"));
    }
    let mut fields = Map::new();
    for pair in body.split(|byte| *byte == b'&') {
        let Some((name, value)) = form_urlencoded::parse(pair).next() else { continue };
        // Decoding an unescaped leading `+` as a space would make some foreign numbers look North American.
        let has_plus = pair.splitn(2, |byte| *byte == b'=').nth(1).is_some_and(|raw| raw.starts_with(b"+"));
        let value = if has_plus { value.replacen(' ', "+", 1) } else { value.into_owned() };
        add_field(&mut fields, name.into_owned(), value);
    }
    Ok(fields.into())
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

#[cfg(test)]
mod tests {
    use super::*;

    /// `$1` in the body is a number that ends in 1. Returns that digit for an opt-out, `-` for an ignored record and `!`
    /// for an invalid one.
    fn read(body: &str, numbers: &str, condition: &str) -> String {
        let (condition_path, values) = condition.split_once('=').unwrap_or_default();
        let [number_paths, condition_values] =
            [numbers, values].map(|text| text.split(',').map(String::from).collect());
        let sender = GenericSender {
            number_paths,
            condition_path: condition_path.into(),
            condition_values,
            ..Default::default()
        };
        let content_type = if body.starts_with("--b") { "multipart/form-data; boundary=b" } else { "" };
        let symbol = |entry| match entry {
            Entry::OptOut(number) => number.to_string().replace("+1201555010", ""),
            Entry::Ignored => "-".into(),
            Entry::Invalid(_) => "!".into(),
        };
        let entries = entries(content_type, body.replace('$', "201555010").as_bytes(), &sender, 10);
        entries.map_or_else(|_| "unreadable".into(), |entries| entries.into_iter().map(symbol).collect())
    }

    #[test]
    fn finds_numbers_and_conditions_in_json_and_forms() {
        for (body, numbers, condition, expected) in [
            (r#"{"contact": {"phone": "$1", "dnd": "Yes"}}"#, "contact.phone", "contact.dnd=TRUE", "1"),
            (r#"{"phone": $2, "mobile": null, "tags": "lead, DNC"}"#, "phone,mobile,fax?", "tags=stop,dnc", "2"),
            (r#"{"phones": [{"n": "$1"}, {"n": "$2"}], "tags": ["dnc"]}"#, "phones.n", "tags=dnc", "12"),
            (r#"{"phones": ["$1", "$2"], "a.b": 1}"#, "phones.1", "a.b=1", "2"),
            (r#"{"phone": "$1 ext. 12, $2"}"#, "phone", "", "12"),
            ("c%5Bphone%5D=$2&c[phone]=+6562345678", "c[phone]", "", "2+6562345678"),
            ("--b\r\nContent-Disposition: form-data; name=\"phone\"\r\n\r\n$1\r\n--b--\r\n", "phone", "", "1"),
        ] {
            assert_eq!(read(body, numbers, condition), expected, "{body}");
        }
    }

    #[test]
    fn each_element_of_an_array_is_a_record_with_its_own_condition() {
        let records =
            r#"[{"p": $1, "s": false}, {"p": $2, "s": true}, {"tel": $3, "s": true}, {"p": $4}, {"s": null}]"#;
        assert_eq!(read(records, "p", "s=true"), "-2!!-");
        let nested = format!(r#"{{"event": "stop", "a": {{"b": {records}}}}}"#);
        assert_eq!(read(&nested, "a.b.p", "a.b.s=true"), "-2!!-");
        assert_eq!(read(&nested, "a.b.p", "event=stop"), "12!4!");
    }

    #[test]
    fn missing_field_is_an_error_that_keeps_the_other_numbers() {
        for (body, numbers, condition, expected) in [
            (r#"{"phone": $1, "DND": true}"#, "phone", "dnd=true", "!"),
            (r#"{"phone": $1, "dnd": {"value": true}}"#, "phone", "dnd=true", "!"),
            (r#"{"phone": "", "dnd": true}"#, "phone?", "dnd=true", "!"),
            (r#"{"phones": [], "dnd": true}"#, "phones.n", "dnd=true", "!"),
            (r#"{"phone": $1, "mobilePhone": $2}"#, "phone,mobilephone", "", "1!"),
            (r#"{"phone": $1, "mobile": {"value": $2}}"#, "phone,mobile?", "", "1!"),
            ("", "phone", "", "!"),
            (r#"{"phone": $1"#, "phone", "", "unreadable"),
            ("--b\r\nContent-Disposition: form-data; name=\"phone\"\r\n\r\n$1", "phone", "", "unreadable"),
        ] {
            assert_eq!(read(body, numbers, condition), expected, "{body}");
        }
    }
}
