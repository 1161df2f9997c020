//! Derives the JSON form and the OpenAPI schema of messages, from the `schema` and `property` options.
//!
//! A message is written as JSON if a generated route returns it, if it sets `output`, or if such a message contains it.
//! The same goes for request bodies and `input`.

use std::collections::BTreeMap;
use std::fmt::Write;

use heck::{ToShoutySnakeCase, ToUpperCamelCase};
use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};
use tonic_prost_build::Builder;

use crate::Result;
use crate::declaration::{Operation, Options, field};

/// Messages whose JSON form is a hand-written type in `src/json/`.
const HAND_WRITTEN: [&str; 8] =
    ["Diagnostic", "Param", "Holds", "ImportResult", "RegistrySettings", "Requires", "StartedSync", "Version"];

/// Makes a message the query of an upload or of a hand-written route.
const QUERY: &str = "#[derive(utoipa::IntoParams)] #[into_params(parameter_in = Query)]";

/// Attributes that connect messages and fields to hand-written code.
const ADAPTERS: [(&str, &str); 9] = [
    ("ExportViolationsRequest", QUERY),
    ("Holds", r#"#[derive(serde::Deserialize)] #[serde(from = "crate::json::Holds")]"#),
    ("Requires", r#"#[derive(serde::Deserialize)] #[serde(from = "crate::json::NewRequires")]"#),
    ("CreateTenantRequest.requires", "#[schema(value_type = Option<crate::json::NewRequires>)]"),
    ("UpdateTenantRequest.requires", "#[schema(value_type = Option<crate::json::NewRequires>)]"),
    ("TenantSettingsPatch.requires", "#[schema(value_type = Option<crate::json::NewRequires>)]"),
    ("Registry.settings", "#[serde(flatten)] #[schema(value_type = RegistrySettings)]"),
    ("Suppression.metadata", r#"#[serde(serialize_with = "crate::json::ordered")]"#),
    (
        "Rule.tenant",
        r#"#[serde(flatten, serialize_with = "crate::json::rule_scope")] #[schema(value_type = crate::json::RuleScope<'static>)]"#,
    ),
];

/// How a message is used as JSON.
#[derive(Clone, Copy, Default)]
struct Usage {
    output: bool,
    input: bool,
}

/// Adds the serde and utoipa attributes.
pub fn attributes(mut builder: Builder, pool: &DescriptorPool, operations: &[Operation]) -> Result<Builder> {
    let routes =
        || operations.iter().flat_map(|operation| operation.generated_routes().map(move |route| (operation, route)));
    let mut usages = BTreeMap::new();
    for (operation, route) in routes() {
        // The JSON response of a bulk write is not its message.
        if let Some(response) = route.response(&operation.method)?.filter(|_| !operation.is_bulk_write()) {
            mark(&mut usages, &response, |usage| &mut usage.output);
        }
        if route.has_body() || operation.file_header.is_some() {
            mark(&mut usages, &operation.argument(), |usage| &mut usage.input);
        }
    }
    for message in pool.all_messages() {
        let options = Options::for_message(&message);
        if options.flag("output") || options.flag("stored") {
            mark(&mut usages, &message, |usage| &mut usage.output);
        }
        if options.flag("input") {
            mark(&mut usages, &message, |usage| &mut usage.input);
        }
    }
    for (name, usage) in usages {
        let message = message(pool, &name)?;
        builder = builder.message_attribute(format!(".dnc.v1.{name}"), derives(&message, usage));
        let bodies: Vec<_> =
            routes().filter(|(operation, route)| route.has_body() && operation.argument() == message).collect();
        for field in message.fields() {
            let is_in_body = bodies.iter().all(|(_, route)| route.fields.contains(&field));
            let attribute = if is_in_body { property(&field, usage) } else { "#[serde(skip)]".into() };
            builder = builder.field_attribute(format!(".{}", field.full_name()), attribute);
        }
    }
    for header in operations.iter().filter_map(|operation| operation.file_header.as_ref()) {
        builder = builder.message_attribute(format!(".{}", header.full_name()), QUERY);
    }
    for (path, attribute) in ADAPTERS {
        builder = match path.split_once('.') {
            None => builder.message_attribute(format!(".{}", message(pool, path)?.full_name()), attribute),
            Some((parent, name)) => {
                builder.field_attribute(format!(".{}", field(&message(pool, parent)?, name)?.full_name()), attribute)
            }
        };
    }
    Ok(builder)
}

fn message(pool: &DescriptorPool, name: &str) -> Result<MessageDescriptor> {
    Ok(pool.get_message_by_name(&format!("dnc.v1.{name}")).ok_or(format!("there is no top-level message {name}"))?)
}

/// Sets a flag for a message and for all that it contains.
fn mark(usages: &mut BTreeMap<String, Usage>, message: &MessageDescriptor, flag: fn(&mut Usage) -> &mut bool) {
    if message.package_name() != "dnc.v1" || HAND_WRITTEN.contains(&message.name()) {
        return;
    }
    if message.is_map_entry() || !std::mem::replace(flag(usages.entry(message.name().into()).or_default()), true) {
        for contained in message.fields().filter_map(|field| field.kind().as_message().cloned()) {
            mark(usages, &contained, flag);
        }
    }
}

fn derives(message: &MessageDescriptor, usage: Usage) -> String {
    let options = Options::for_message(message);
    let name = options.text("name").unwrap_or(message.name().into());
    let mut code = format!("#[derive(utoipa::ToSchema)] #[schema(as = {name})]");
    if usage.output {
        code += " #[derive(serde::Serialize)]";
    }
    if options.flag("stored") {
        code += " #[derive(serde::Deserialize)] #[serde(default, deny_unknown_fields)]";
    } else if usage.input {
        code += " #[derive(serde::Deserialize)] #[serde(deny_unknown_fields)]";
    }
    code
}

fn property(field: &FieldDescriptor, usage: Usage) -> String {
    let options = Options::for_field(field);
    let (mut serde, mut schema) = (String::new(), String::new());
    if options.flag("skip") {
        return "#[serde(skip)]".into();
    }
    if let Some(name) = options.text("name") {
        serde += &format!("rename = {name:?}, ");
    }
    if let Some(alias) = options.text("alias") {
        serde += &format!("alias = {alias:?}, ");
    }
    match (usage.input, options.flag("required")) {
        (true, false) => serde += "default, ",
        (false, true) => schema += "required, nullable = false, ",
        // prost makes every message field optional.
        (true, true) if field.kind().as_message().is_some() && !field.is_list() && !field.is_map() => {
            schema += "required, nullable = false, "
        }
        _ => {}
    }
    let empty = options.variant("empty");
    serde += match empty.as_str() {
        "Omitted" => r#"skip_serializing_if = "crate::json::is_nothing", "#,
        "Null" if Options::for_message(field.parent_message()).flag("stored") => r#"with = "crate::json::nullable", "#,
        "Null" if usage.input => r#"deserialize_with = "crate::json::filled", "#,
        "Null" => r#"serialize_with = "crate::json::or_null", "#,
        _ => "",
    };
    if empty == "Null" {
        schema += "nullable, ";
    }
    if let Some(text) = text_type(&options).map(|text| format!("crate::json::{text}")) {
        let value_type = match (field.is_list(), field.supports_presence()) {
            (true, _) => format!("Vec<{text}>"),
            (false, true) => format!("Option<{text}>"),
            (false, false) => text,
        };
        schema += &format!("value_type = {value_type}, ");
    }
    match field.kind() {
        Kind::Message(message) if message.full_name() == "google.protobuf.Timestamp" => {
            serde += r#"serialize_with = "crate::json::moment", "#;
            schema += "value_type = Option<jiff::Timestamp>, ";
        }
        // utoipa's default, int64, would forbid the upper half of the range.
        Kind::Uint64 if usage.input && !field.is_list() && !options.has("maximum") => {
            schema += r#"format = "uint64", maximum = 18_446_744_073_709_551_615_u64, "#;
        }
        _ => {}
    }
    schema += &keywords(&options);
    let attribute = |name, list: String| if list.is_empty() { list } else { format!("#[{name}({list})] ") };
    attribute("serde", serde) + &attribute("schema", schema)
}

/// The type in `src/json/texts.rs` that describes a string.
pub fn text_type(options: &Options) -> Option<String> {
    options.has("text").then(|| options.variant("text") + "Text")
}

/// A field's JSON Schema keywords, in utoipa's syntax.
pub fn keywords(options: &Options) -> String {
    let texts = ["pattern", "format", "example"].map(|name| Some(format!("{name} = {:?}", options.text(name)?)));
    let number = |name, suffix| Some(format!("{name} = {}{suffix}", options.number(name)?));
    let sizes = ["min_length", "max_length", "min_items", "max_items"].map(|name| number(name, ""));
    let bounds = ["minimum", "maximum"].map(|name| number(name, "u64"));
    texts.into_iter().chain(sizes).chain(bounds).flatten().collect::<Vec<_>>().join(", ")
}

/// For each public enum, the names of its values in JSON: `not_covered` for `UNKNOWN_CAUSE_NOT_COVERED`.
pub fn enum_names(pool: &DescriptorPool) -> Result<String> {
    let mut code = String::new();
    for descriptor in pool
        .all_enums()
        .filter(|descriptor| descriptor.package_name() == "dnc.v1" && descriptor.parent_message().is_none())
    {
        let prefix = descriptor.name().to_shouty_snake_case() + "_";
        let names: Vec<_> =
            descriptor.values().map(|value| value.name().trim_start_matches(&prefix).to_lowercase()).collect();
        writeln!(code, "impl {} {{\npub const WORDS: &[&str] = &{names:?};", descriptor.name())?;
        writeln!(code, "pub const fn word(self) -> &'static str {{ match self {{")?;
        for name in names {
            writeln!(code, "Self::{} => {name:?},", name.to_upper_camel_case())?;
        }
        writeln!(code, "}} }}\n}}")?;
    }
    Ok(code)
}
