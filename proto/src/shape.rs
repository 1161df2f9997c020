//! Counts the items of an encoded request without decoding it.
//!
//! An empty item is 2 bytes on the wire and hundreds in memory, so limiting a message's encoded size does not limit its
//! decoded size.

use prost::encoding::{WireType, decode_key, decode_varint};

include!(concat!(env!("OUT_DIR"), "/shapes.rs"));

/// The repeated and the nested fields of a message.
#[derive(Debug, PartialEq, Eq)]
pub struct Shape(pub(crate) &'static [Field]);

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Field {
    number: u32,
    name: &'static str,
    max_items: usize,
    item: Item,
}

#[derive(Debug, PartialEq, Eq)]
enum Item {
    Bytes,
    Varint,
    Fixed64,
    Message(&'static Shape),
}

/// How many items of each kind a Protobuf or JSON request contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ItemCount {
    /// Nested messages, or JSON objects.
    pub messages: usize,
    /// Strings in lists and entries of maps, or JSON values.
    pub values: usize,
    /// Numeric values in lists.
    pub numbers: usize,
}

/// Why a message is rejected before decoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadMessage {
    /// A field has too many items. Contains the field's name and its limit.
    TooManyItems(&'static str, usize),
    /// The bytes are not a valid proto3 message.
    Malformed,
}

impl Shape {
    /// Adds the items of an encoded message to `count`. Only a shape's first 32 fields are counted; a test verifies
    /// that none has more.
    pub fn count(&self, mut message: &[u8], count: &mut ItemCount) -> Result<(), BadMessage> {
        let mut items = [0_usize; 32];
        while !self.0.is_empty() && !message.is_empty() {
            let (number, is_delimited, payload) = next_field(&mut message).ok_or(BadMessage::Malformed)?;
            let Some((field, items)) = self.0.iter().zip(&mut items).find(|(field, _)| field.number == number) else {
                continue;
            };
            let (total, added) = match field.item {
                Item::Varint if is_delimited => {
                    (&mut count.numbers, payload.iter().filter(|byte| **byte < 0x80).count())
                }
                Item::Fixed64 if is_delimited => (&mut count.numbers, payload.len() / 8),
                Item::Varint | Item::Fixed64 => (&mut count.numbers, 1),
                Item::Bytes => (&mut count.values, 1),
                Item::Message(_) => (&mut count.messages, 1),
            };
            (*total, *items) = (*total + added, *items + added);
            if *items > field.max_items {
                return Err(BadMessage::TooManyItems(field.name, field.max_items));
            }
            if let Item::Message(nested) = field.item {
                nested.count(payload, count)?;
            }
        }
        Ok(())
    }
}

/// Consumes a field. Returns its field number, whether it is length-delimited, and its payload (empty for a varint).
fn next_field<'a>(message: &mut &'a [u8]) -> Option<(u32, bool, &'a [u8])> {
    let (number, wire_type) = decode_key(message).ok()?;
    let length = match wire_type {
        WireType::Varint => decode_varint(message).ok().map(|_| 0)?,
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        WireType::LengthDelimited => decode_varint(message).ok()?.try_into().ok()?,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, wire_type == WireType::LengthDelimited, message.split_off(..length)?))
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::{endpoint, v1};

    fn count(shape: &Shape, message: &impl Message) -> Result<ItemCount, BadMessage> {
        let mut count = ItemCount::default();
        shape.count(&message.encode_to_vec(), &mut count).map(|()| count)
    }

    #[test]
    fn items_are_counted_at_every_depth_and_rejected_beyond_their_limit() {
        let item = v1::AddSuppressionRequest { metadata: [("a".into(), "b".into())].into(), ..Default::default() };
        let bulk = |items| v1::BulkAddSuppressionsRequest { items: vec![item.clone(); items], ..Default::default() };
        let expected = ItemCount { messages: 10_000, values: 10_000, numbers: 0 };
        assert_eq!(count(&BULK_ADD_SUPPRESSIONS_REQUEST, &bulk(10_000)), Ok(expected));
        assert_eq!(
            count(&BULK_ADD_SUPPRESSIONS_REQUEST, &bulk(10_001)),
            Err(BadMessage::TooManyItems("items", 10_000))
        );
        let warm = |shards| v1::WarmCacheRequest { shards: vec![300; shards] };
        assert_eq!(count(&WARM_CACHE_REQUEST, &warm(4_096)).map(|count| count.numbers), Ok(4_096));
        assert_eq!(count(&WARM_CACHE_REQUEST, &warm(4_097)), Err(BadMessage::TooManyItems("shards", 4_096)));
        assert_eq!(WARM_CACHE_REQUEST.count(&[0x0a, 0x05, 1], &mut ItemCount::default()), Err(BadMessage::Malformed));
    }

    #[test]
    fn no_message_has_more_fields_than_are_counted() {
        fn max_fields(shape: &Shape) -> usize {
            let nested =
                shape.0.iter().map(|field| if let Item::Message(nested) = field.item { max_fields(nested) } else { 0 });
            nested.fold(shape.0.len(), usize::max)
        }
        assert!(endpoint::all().all(|endpoint| max_fields(endpoint.request) <= 32));
    }
}
