//! Finds the opt-outs in a generic sender's request, by the paths in the webhook's settings.
//!
//! A record that lacks a configured field is an error, so that a wrong path cannot drop opt-outs unnoticed.

use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::webhook::GenericSender;
use dnc_core::number::PhoneNumber;
use serde_json::Value;

use super::formats::parse;

/// Ends a number's path if the sender omits that field when it is empty.
const OPTIONAL: char = '?';
/// Senders spell a checkbox in many ways. The values of each group are equal in a condition.
const BOOLEANS: [[&str; 7]; 2] =
    [["true", "1", "yes", "y", "on", "t", "1.0"], ["false", "0", "no", "n", "off", "f", "0.0"]];
/// Tags and multiple choices often come as one text.
const LIST_PUNCTUATION: [char; 8] = [',', ';', '|', '\n', '[', ']', '"', '\''];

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
            let is_batch = paths.iter().any(|number_path| share_array(value, number_path, path));
            match is_met(&fields_at(value, path), &self.sender.condition_values, is_batch) {
                Ok(true) => self.visit(value, paths, None),
                Ok(false) => self.entries.push(Entry::Ignored),
                Err(problem) => self.reject(format!("has {problem} at {}", self.sender.condition_path)),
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
                    Field::Blank => {}
                    Field::Mismatch => self.reject(format!("has {configured} in another shape or spelling")),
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

/// Evaluates a condition, or says what keeps it from being decided. In a batch, each field is about another number.
fn is_met(fields: &[Field], expected: &[String], is_batch: bool) -> Result<bool, &'static str> {
    let normalized = |text: &str| {
        let text = text.trim().to_lowercase();
        BOOLEANS.iter().find(|group| group.contains(&text.as_str())).map_or(text, |group| group[0].into())
    };
    let is_boolean = |text: &String| text == "true" || text == "false";
    let expected: Vec<String> = expected.iter().map(|value| normalized(value)).collect();
    let is_checkbox = expected.iter().all(is_boolean);
    let evaluate = |field: &Field| match field {
        Field::Text(text)
            if text.split(LIST_PUNCTUATION).chain([text.as_str()]).any(|item| expected.contains(&normalized(item))) =>
        {
            Ok(true)
        }
        Field::Text(text) if is_checkbox && !is_boolean(&normalized(text)) => Err("neither yes nor no"),
        Field::Text(_) | Field::Blank => Ok(false),
        Field::Mismatch | Field::Missing => Err("no text, number or boolean"),
    };
    let results: Vec<_> = fields.iter().map(evaluate).collect();
    match results.iter().filter(|result| **result == Ok(true)).count() {
        0 => results.into_iter().find(Result::is_err).unwrap_or(Ok(false)),
        met if met < results.len() && (is_batch || is_checkbox) => Err("conflicting values for one record"),
        _ => Ok(true),
    }
}

/// Whether two paths go through the same array.
fn share_array(value: &Value, one: &str, other: &str) -> bool {
    let mut shared = one.split('.').zip(other.split('.')).take_while(|(one, other)| one == other);
    let mut value = value;
    value.is_array()
        || shared.any(|(name, _)| {
            value = &value[name];
            value.is_array()
        })
}

/// A field's name without letter case, punctuation or a form's index.
fn simplified(name: &str) -> impl Iterator<Item = char> {
    let unindexed = name.strip_suffix("[0]").unwrap_or(name);
    unindexed.chars().filter(|char| char.is_alphanumeric()).flat_map(char::to_lowercase)
}

/// What a path leads to.
enum Field {
    Text(String),
    Blank,
    /// The field has another shape or spelling than the path.
    Mismatch,
    Missing,
}

/// The fields at a path. It continues in every element of an array, unless it has an index there.
fn fields_at(value: &Value, path: &str) -> Vec<Field> {
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    match value {
        Value::Null => vec![Field::Blank],
        Value::String(text) if text.trim().is_empty() => vec![Field::Blank],
        Value::Array(items) => match first.parse::<usize>() {
            Ok(index) => items.get(index).map_or_else(|| vec![Field::Missing], |item| fields_at(item, rest)),
            Err(_) => items.iter().flat_map(|item| fields_at(item, path)).collect(),
        },
        Value::Object(_) if path.is_empty() => vec![Field::Mismatch],
        Value::Object(fields) => {
            // A field's own name can contain dots.
            let whole = fields.get(path).filter(|_| path != first).map(|field| fields_at(field, ""));
            let is_similar = |name: &String| [first, path].iter().any(|wanted| simplified(name).eq(simplified(wanted)));
            match (fields.get(first).map(|field| fields_at(field, rest)), whole) {
                (None, None) => vec![if fields.keys().any(is_similar) { Field::Mismatch } else { Field::Missing }],
                (nested, None) => nested.unwrap_or_default(),
                (nested, Some(whole)) => {
                    nested.into_iter().flatten().filter(|field| matches!(field, Field::Text(_))).chain(whole).collect()
                }
            }
        }
        _ if !path.is_empty() => vec![Field::Mismatch],
        Value::String(text) => vec![Field::Text(text.clone())],
        other => vec![Field::Text(other.to_string())],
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
            (r#"{"phone": $1, "phone": $2, "tags": "vip|dnc"}"#, "phone", "tags=dnc", "12"),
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
    fn condition_that_cannot_be_decided_is_an_error() {
        let batch = r#"{"c": [{"p": $1, "s": "stop"}, {"p": $2, "s": null}]}"#;
        assert_eq!(read(batch, "c.p,owner?", "c.s=stop"), "!");
        assert_eq!(read(batch, "c.1.p", "c.s=stop"), "!");
        assert_eq!(read("p=$1&dnd=1&p=$2&dnd=0", "p", "dnd=true"), "!");
        assert_eq!(read("p=$1&dnd=active", "p", "dnd=true"), "!");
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
            (r#"{"phone": $1, "Mobile": $2}"#, "phone,mobile?", "", "1!"),
            (r#"{"phone": $1, "m": $2}"#, "phone,m.n?", "", "1!"),
            ("phone=$1&mobile[0]=$2", "phone,mobile?", "", "1!"),
            ("", "phone", "", "!"),
            (r#"{"phone": $1"#, "phone", "", "unreadable"),
            ("--b\r\nContent-Disposition: form-data; name=\"phone\"\r\n\r\n$1", "phone", "", "unreadable"),
        ] {
            assert_eq!(read(body, numbers, condition), expected, "{body}");
        }
    }
}
