//! Writes how details (`dnc/internal/v1/details.proto`) come out of callers' messages and into them: field by field, by their names.

use std::fmt::Write;

use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

/// Details, and the messages that have their fields.
const CARRIERS: [(&str, [&str; 2]); 2] = [
    ("SuppressionDetails", ["AddSuppressionRequest", "Suppression"]),
    ("ExemptionDetails", ["GrantExemptionRequest", "Exemption"]),
];

/// The functions, as Rust.
pub fn functions(pool: &DescriptorPool) -> Result<String, Box<dyn std::error::Error>> {
    let find = |name: String| pool.get_message_by_name(&name).ok_or(format!("there is no message {name}"));
    let mut code = String::new();
    for (details, carriers) in CARRIERS {
        let of = find(format!("dnc.internal.v1.{details}"))?;
        for carrier in carriers {
            carry(&mut code, &of, &find(format!("dnc.v1.{carrier}"))?)?;
        }
        texts(&mut code, &of)?;
    }
    Ok(code)
}

fn carry(
    code: &mut String,
    details: &MessageDescriptor,
    carrier: &MessageDescriptor,
) -> Result<(), Box<dyn std::error::Error>> {
    let (mut out, mut back) = (String::new(), String::new());
    let fields: Vec<FieldDescriptor> = carrier.fields().collect();
    for field in details.fields() {
        let name = field.name();
        if !carrier.get_field_by_name(name).is_some_and(|own| is_alike(&own, &field)) {
            return Err(format!("{} has no field like {}.{name}", carrier.name(), details.name()).into());
        }
        // Maps are ordered in details, and need not be in what callers send.
        let as_is = if field.is_map() { ".into_iter().collect()" } else { "" };
        writeln!(out, "            {name}: std::mem::take(&mut self.{name}){as_is},")?;
        writeln!(back, "        self.{name} = details.{name}{as_is};")?;
    }
    let fields: Vec<&str> = fields.iter().map(FieldDescriptor::name).collect();
    let (carrier, details) = (carrier.name(), details.name());
    write!(
        code,
        "impl crate::v1::{carrier} {{
    /// The names of its fields, in the order of their numbers.
    pub const FIELDS: &'static [&'static str] = &{fields:?};

    /// Takes the details out.
    pub fn take_details(&mut self) -> crate::internal::{details} {{
        crate::internal::{details} {{
{out}        }}
    }}

    /// With these details.
    pub fn with_details(mut self, details: crate::internal::{details}) -> Self {{
{back}        self
    }}
}}

"
    )?;
    Ok(())
}

/// All texts of a message by their names, for who limits them.
fn texts(code: &mut String, details: &MessageDescriptor) -> Result<(), Box<dyn std::error::Error>> {
    let texts = details.fields().filter(|field| !field.is_list() && field.kind() == Kind::String);
    let texts: Vec<String> = texts.map(|field| format!("(\"{0}\", self.{0}.as_str())", field.name())).collect();
    write!(
        code,
        "impl crate::internal::{} {{
    /// Its texts, each with the name of its field.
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

fn is_alike(one: &FieldDescriptor, other: &FieldDescriptor) -> bool {
    one.cardinality() == other.cardinality() && (one.kind() == other.kind() || (one.is_map() && other.is_map()))
}
