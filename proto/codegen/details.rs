//! Generates the methods that move fields, matched by name, between public API messages and the internal details
//! messages of `dnc/internal/v1/details.proto`.

use std::fmt::Write;

use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

/// Each details message, with the public messages that contain all of its fields.
const DETAILS_MESSAGES: [(&str, [&str; 2]); 2] = [
    ("SuppressionDetails", ["AddSuppressionRequest", "Suppression"]),
    ("ExemptionDetails", ["GrantExemptionRequest", "Exemption"]),
];

/// Returns the Rust source of the methods.
pub fn functions(pool: &DescriptorPool) -> Result<String, Box<dyn std::error::Error>> {
    let find = |name: String| pool.get_message_by_name(&name).ok_or(format!("there is no message {name}"));
    let mut code = String::new();
    for (details, api_messages) in DETAILS_MESSAGES {
        let descriptor = find(format!("dnc.internal.v1.{details}"))?;
        for api_message in api_messages {
            write_accessors(&mut code, &descriptor, &find(format!("dnc.v1.{api_message}"))?)?;
        }
        write_texts_method(&mut code, &descriptor)?;
    }
    Ok(code)
}

fn write_accessors(
    code: &mut String,
    details: &MessageDescriptor,
    api_message: &MessageDescriptor,
) -> Result<(), Box<dyn std::error::Error>> {
    let (mut take_fields, mut set_fields) = (String::new(), String::new());
    let fields: Vec<FieldDescriptor> = api_message.fields().collect();
    for field in details.fields() {
        let name = field.name();
        if !api_message.get_field_by_name(name).is_some_and(|api_field| has_same_type(&api_field, &field)) {
            return Err(format!("{} has no field like {}.{name}", api_message.name(), details.name()).into());
        }
        // Maps are ordered in details messages, but may be unordered in public ones.
        let conversion = if field.is_map() { ".into_iter().collect()" } else { "" };
        writeln!(take_fields, "            {name}: std::mem::take(&mut self.{name}){conversion},")?;
        writeln!(set_fields, "        self.{name} = details.{name}{conversion};")?;
    }
    let fields: Vec<&str> = fields.iter().map(FieldDescriptor::name).collect();
    let (api_message, details) = (api_message.name(), details.name());
    write!(
        code,
        "impl crate::v1::{api_message} {{
    /// The field names, in field number order.
    pub const FIELDS: &'static [&'static str] = &{fields:?};

    /// Moves the detail fields out, leaving their defaults.
    pub fn take_details(&mut self) -> crate::internal::{details} {{
        crate::internal::{details} {{
{take_fields}        }}
    }}

    /// Sets the detail fields.
    pub fn with_details(mut self, details: crate::internal::{details}) -> Self {{
{set_fields}        self
    }}
}}

"
    )?;
    Ok(())
}

/// Generates `texts()`, which returns a message's string fields with their names, for length validation.
fn write_texts_method(code: &mut String, details: &MessageDescriptor) -> Result<(), Box<dyn std::error::Error>> {
    let texts = details.fields().filter(|field| !field.is_list() && field.kind() == Kind::String);
    let texts: Vec<String> = texts.map(|field| format!("(\"{0}\", self.{0}.as_str())", field.name())).collect();
    write!(
        code,
        "impl crate::internal::{} {{
    /// The name and value of each string field.
    pub fn texts(&self) -> [(&'static str, &str); {}] {{
        [{}]
    }}
}}

",
        details.name(),
        texts.len(),
        texts.join(", ")
    )?;
    Ok(())
}

fn has_same_type(a: &FieldDescriptor, b: &FieldDescriptor) -> bool {
    a.cardinality() == b.cardinality() && (a.kind() == b.kind() || (a.is_map() && b.is_map()))
}
