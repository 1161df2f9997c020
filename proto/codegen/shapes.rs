//! Generates the shape of each request message (its repeated fields and their item limits), for `src/shape.rs`.

use std::collections::BTreeMap;
use std::fmt::Write;

use heck::ToShoutySnakeCase;
use prost_reflect::{Kind, MessageDescriptor};

use crate::Result;
use crate::declaration::{Operation, Options};

/// The limit of a repeated field that declares no `max_items`.
const DEFAULT_MAX_ITEMS: u64 = 10_000;

/// A static for each request message, and for each message that one contains.
pub fn statics(operations: &[Operation]) -> Result<String> {
    let mut shapes = BTreeMap::new();
    for operation in operations {
        add(&mut shapes, &operation.method.input())?;
    }
    Ok(shapes.into_values().collect())
}

/// The name of a message's static.
pub fn name(message: &MessageDescriptor) -> String {
    message.full_name().trim_start_matches("dnc.v1.").to_shouty_snake_case()
}

fn add(shapes: &mut BTreeMap<String, String>, message: &MessageDescriptor) -> Result<()> {
    if shapes.contains_key(&name(message)) {
        return Ok(());
    }
    let mut fields = String::new();
    for field in message.fields() {
        let is_repeated = field.is_list() || field.is_map();
        let item = match field.kind() {
            _ if field.is_map() => "Item::Bytes".into(),
            Kind::Message(nested) => {
                add(shapes, &nested)?;
                format!("Item::Message(&{})", name(&nested))
            }
            _ if !is_repeated => continue,
            Kind::String | Kind::Bytes => "Item::Bytes".into(),
            Kind::Fixed64 => "Item::Fixed64".into(),
            Kind::Uint32 | Kind::Uint64 | Kind::Enum(_) => "Item::Varint".into(),
            _ => return Err(format!("{}: add this type to `Item`", field.full_name()).into()),
        };
        let max_items = Options::for_field(&field).number("max_items").unwrap_or(DEFAULT_MAX_ITEMS);
        writeln!(
            fields,
            "Field {{ number: {}, name: {:?}, max_items: {max_items}, item: {item} }},",
            field.number(),
            field.name()
        )?;
    }
    shapes.insert(name(message), format!("pub(crate) static {}: Shape = Shape(&[{fields}]);\n", name(message)));
    Ok(())
}
