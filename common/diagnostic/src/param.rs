//! The values of a diagnostic's parameters, in Protobuf and in JSON.

use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;

/// A string, an integer or a list of strings.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message, Serialize)]
#[serde(transparent)]
pub struct Param {
    /// `None` if a later release sent a new type.
    #[prost(oneof = "Value", tags = "1, 2, 3")]
    pub value: Option<Value>,
}

/// The value of a parameter.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Oneof, Serialize, ToSchema)]
#[serde(untagged)]
pub enum Value {
    /// A name, an ID, or a date or time in RFC 3339 format.
    #[prost(string, tag = "1")]
    Text(String),
    /// A count, a limit or a numeric ID.
    #[prost(int64, tag = "2")]
    Integer(i64),
    /// Several names.
    #[prost(message, tag = "3")]
    #[schema(value_type = Vec<String>)]
    List(TextList),
}

/// Wraps a list of strings, because a Protobuf `oneof` cannot contain a repeated field.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message, Serialize)]
#[serde(transparent)]
pub struct TextList {
    #[prost(string, repeated, tag = "1")]
    pub items: Vec<String>,
}

impl utoipa::PartialSchema for Param {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
        Value::schema()
    }
}

impl ToSchema for Param {}

impl fmt::Display for Param {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(Value::Text(text)) => f.write_str(text),
            Some(Value::Integer(number)) => number.fmt(f),
            Some(Value::List(list)) => f.write_str(&list.items.join(", ")),
            None => Ok(()),
        }
    }
}

/// A type that can be a parameter.
pub trait ToParam {
    /// Converts the value to a parameter. An integer beyond `i64` saturates.
    fn to_param(&self) -> Value;
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl ToParam for $integer {
            fn to_param(&self) -> Value {
                Value::Integer(i64::try_from(*self).unwrap_or(i64::MAX))
            }
        }
    )*};
}

integers!(i32, i64, u32, u64, usize);

impl ToParam for str {
    fn to_param(&self) -> Value {
        Value::Text(self.into())
    }
}

impl ToParam for String {
    fn to_param(&self) -> Value {
        Value::Text(self.clone())
    }
}

impl<T: fmt::Display> ToParam for Vec<T> {
    fn to_param(&self) -> Value {
        Value::List(TextList { items: self.iter().map(T::to_string).collect() })
    }
}

impl<T: ToParam + ?Sized> ToParam for &T {
    fn to_param(&self) -> Value {
        T::to_param(self)
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use serde_json::json;

    use crate::{Diagnostic, reason};

    #[test]
    fn parameters_keep_their_types_in_json_and_protobuf_even_when_empty() {
        let sent = reason!("sample", name = "", days = 0, areas = vec![201, 212]).message("text");
        assert_eq!(Diagnostic::decode(&*sent.encode_to_vec()).unwrap(), sent);
        assert_eq!(json!(sent)["params"], json!({ "name": "", "days": 0, "areas": ["201", "212"] }));
    }
}
