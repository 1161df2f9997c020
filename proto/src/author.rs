//! Requests that name the author of a change, in fields that declare `author: true`.

use crate::v1;

/// A request with fields for the author of a change.
pub trait Attributed {
    /// Replaces the author of the request and of each of its items.
    fn set_author(&mut self, name: &str);
}

include!(concat!(env!("OUT_DIR"), "/authors.rs"));

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost_reflect::{DescriptorPool, FieldDescriptor, MessageDescriptor};

    use super::*;

    /// The fields of a message and of the messages that it contains.
    fn all_fields(message: &MessageDescriptor) -> Vec<FieldDescriptor> {
        let mut fields: Vec<_> = message.fields().collect();
        for field in message.fields() {
            fields.extend(field.kind().as_message().into_iter().flat_map(all_fields));
        }
        fields
    }

    fn is_named_like_an_author(field: &FieldDescriptor) -> bool {
        field.name() == "author" || field.name().ends_with("_by")
    }

    fn declares_author(field: &FieldDescriptor) -> bool {
        let option = field.parent_pool().get_extension_by_name("dnc.v1.property").expect("the option");
        let options = field.options();
        let property = options.get_extension(&option);
        property.as_message().expect("a message").has_field_by_name("author")
    }

    #[test]
    fn every_author_field_of_a_request_is_declared() {
        let pool = DescriptorPool::decode(v1::DESCRIPTORS).expect("descriptors");
        let mut candidates: Vec<FieldDescriptor> = Vec::new();
        for service in pool.services() {
            let fields = service.methods().flat_map(|method| all_fields(&method.input()));
            candidates.extend(fields.filter(is_named_like_an_author));
        }
        assert!(candidates.iter().any(|field| field.full_name() == "dnc.v1.UploadRemovalsHeader.removed_by"));
        let undeclared: BTreeSet<_> =
            candidates.iter().filter(|field| !declares_author(field)).map(FieldDescriptor::full_name).collect();
        assert!(undeclared.is_empty(), "set `author` to true or false in the option (property) of {undeclared:?}");
    }

    #[test]
    fn the_author_of_a_bulk_request_replaces_that_of_each_item() {
        let item = |name: &str| v1::AddSuppressionRequest { added_by: name.into(), ..Default::default() };
        let mut request =
            v1::BulkAddSuppressionsRequest { items: vec![item("agent-7"), item("")], ..Default::default() };
        request.set_author("ada");
        assert_eq!(request.items, [item("ada"), item("ada")]);
    }
}
