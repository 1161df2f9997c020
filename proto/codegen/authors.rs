//! Generates the implementations of `Attributed` (`src/author.rs`), from the fields that declare `author: true`.

use std::collections::BTreeMap;
use std::fmt::Write;

use prost_reflect::{FieldDescriptor, MessageDescriptor};

use crate::Result;
use crate::declaration::{Operation, Options, rust_type};

/// An implementation for each request that has an author, and for each of its items that has one.
pub fn implementations(operations: &[Operation]) -> Result<String> {
    let mut implementations = BTreeMap::new();
    for request in operations.iter().map(Operation::argument).filter(has_author) {
        add(&mut implementations, &request)?;
    }
    Ok(implementations.into_values().collect())
}

/// Whether the message, or one that it contains, has a field for the author.
pub fn has_author(message: &MessageDescriptor) -> bool {
    message.fields().any(|field| is_author(&field) || field.kind().as_message().is_some_and(has_author))
}

fn is_author(field: &FieldDescriptor) -> bool {
    Options::for_field(field).flag("author")
}

fn add(implementations: &mut BTreeMap<String, String>, message: &MessageDescriptor) -> Result<()> {
    let name = rust_type(message);
    let mut code = format!("impl Attributed for {name} {{\nfn set_author(&mut self, name: &str) {{\n");
    for field in message.fields() {
        if is_author(&field) {
            writeln!(code, "name.clone_into(&mut self.r#{});", field.name())?;
        } else if let Some(item) = field.kind().as_message().filter(|item| has_author(item)) {
            add(implementations, item)?;
            writeln!(code, "for item in self.r#{}.iter_mut() {{ item.set_author(name); }}", field.name())?;
        }
    }
    implementations.insert(name, code + "}\n}\n");
    Ok(())
}
