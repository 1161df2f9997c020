//! Reads settings from `DNC_` environment variables.

use figment::providers::{Format, Toml};
use figment::value::{Dict, Map, Tag, Value};
use figment::{Metadata, Profile, Provider};

const PREFIX: &str = "DNC_";
/// Replaces the dot in a nested key: `DNC_RAFT__HEARTBEAT_MS` is `raft.heartbeat_ms`.
const KEY_SEPARATOR: &str = "__";

static STRING_DEFAULT: Value = Value::String(Tag::Default, String::new());

/// A figment provider for the settings from environment variables.
pub struct EnvProvider(Dict);

impl EnvProvider {
    /// Collects the variables that match a key in `defaults`. Each value is parsed as the type of its default, so a
    /// zone named `1` stays a string. Lists are comma-separated.
    pub fn read(defaults: &Dict, variables: &[(String, String)]) -> Self {
        let mut settings = Dict::new();
        for (name, text) in variables {
            let Some(key) = key_of(name) else { continue };
            let path: Vec<&str> = key.split(KEY_SEPARATOR).collect();
            if let Some(expected) = find_default(defaults, &path) {
                insert(&mut settings, &path, parse_value(text, expected));
            }
        }
        Self(settings)
    }
}

impl Provider for EnvProvider {
    fn metadata(&self) -> Metadata {
        Metadata::named("DNC_ environment variable")
    }

    fn data(&self) -> figment::Result<Map<Profile, Dict>> {
        Ok(Map::from([(Profile::Default, self.0.clone())]))
    }
}

fn key_of(variable: &str) -> Option<String> {
    variable.strip_prefix(PREFIX).map(str::to_lowercase)
}

pub fn is_setting(defaults: &Dict, variable: &str) -> bool {
    key_of(variable).is_some_and(|key| find_default(defaults, &Vec::from_iter(key.split(KEY_SEPARATOR))).is_some())
}

fn find_default<'a>(defaults: &'a Dict, path: &[&str]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    match (defaults.get(*first)?, rest) {
        // A table that is empty by default accepts any keys, either as one inline table or as one variable per key.
        (table @ Value::Dict(_, inner), []) => inner.is_empty().then_some(table),
        (Value::Dict(_, inner), [_]) if inner.is_empty() => Some(&STRING_DEFAULT),
        (value, []) => Some(value),
        (Value::Dict(_, inner), rest) => find_default(inner, rest),
        _ => None,
    }
}

fn insert(settings: &mut Dict, path: &[&str], value: Value) {
    let Some((first, rest)) = path.split_first() else { return };
    if rest.is_empty() {
        settings.insert((*first).to_owned(), value);
        return;
    }
    let inner = settings.entry((*first).to_owned()).or_insert_with(|| Value::from(Dict::new()));
    if let Value::Dict(_, inner) = inner {
        insert(inner, rest, value);
    }
}

fn parse_value(text: &str, expected: &Value) -> Value {
    match expected {
        Value::String(..) => Value::from(text),
        Value::Array(..) => {
            let parts: Vec<Value> =
                text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(Value::from).collect();
            Value::from(parts)
        }
        // An inline TOML table. Anything else stays a string, which deserialization rejects.
        Value::Dict(..) => {
            let table =
                Toml::from_str::<Dict>(&format!("table = {text}")).ok().and_then(|mut parsed| parsed.remove("table"));
            table.unwrap_or_else(|| Value::from(text))
        }
        // Parses numbers and booleans. Anything else stays a string, which deserialization rejects.
        _ => text.parse().expect("parsing a value falls back to text"),
    }
}
