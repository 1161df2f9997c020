//! The JSON form of messages. REST bodies and `-o json` output are the protobuf messages, serialized with serde.
//!
//! The `schema` and `property` options in the .proto files become attributes that refer to the functions here. A
//! message whose JSON differs from its fields has its own type in a submodule.

mod check;
mod import;
mod registry;
mod sync;
mod tenant;
#[cfg(test)]
mod tests;
mod texts;
mod version;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

use prost_types::Timestamp;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::Schema;
use utoipa::{PartialSchema, ToSchema};

pub use self::check::{CheckAnswer, cause_word, reason_word, verdict_word};
pub use self::import::ImportResult;
pub use self::registry::{NewRegistry, RegistryBody, RegistryChange, RegistrySettings};
pub use self::sync::StartedSync;
pub use self::tenant::{Holds, NewRequires, Requires};
pub use self::texts::{AREA_PATTERN, AreaText, ID_PATTERN, IdText, NameText, PhoneText};
pub use self::version::Version;

/// Implements `Serialize` and `ToSchema` for `v1` messages by delegating to this module's types of the same names.
macro_rules! delegate_json {
    ($($message:ident),*) => {$(
        impl Serialize for crate::v1::$message {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                $message::from(self.clone()).serialize(to)
            }
        }

        impl PartialSchema for crate::v1::$message {
            fn schema() -> RefOr<Schema> {
                $message::schema()
            }
        }

        impl ToSchema for crate::v1::$message {
            fn name() -> Cow<'static, str> {
                $message::name()
            }

            fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
                $message::schemas(schemas);
            }
        }
    )*};
}

delegate_json!(Holds, ImportResult, RegistrySettings, Requires, StartedSync, Version);

/// Whether `value` is its type's default: an empty string or list, 0, or false.
pub fn is_nothing<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn non_default<T: Default + PartialEq>(value: T) -> Option<T> {
    Some(value).filter(|value| !is_nothing(value))
}

/// Serializes a default value as null.
pub fn or_null<T: Default + PartialEq + Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    if is_nothing(value) { serializer.serialize_none() } else { value.serialize(serializer) }
}

/// Deserializes null as an empty string, and rejects a literal empty string.
pub fn filled<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    match Option::<String>::deserialize(deserializer)? {
        Some(text) if text.is_empty() => Err(D::Error::invalid_length(0, &"a non-empty string")),
        text => Ok(text.unwrap_or_default()),
    }
}

/// Serializes a map sorted by key.
pub fn ordered<S: Serializer>(map: &HashMap<String, String>, serializer: S) -> Result<S::Ok, S::Error> {
    map.iter().collect::<BTreeMap<_, _>>().serialize(serializer)
}

/// A serde adapter that represents an empty string as null.
pub mod nullable {
    use serde::{Deserialize, Deserializer, Serializer};

    /// Serializes an empty string as null.
    pub fn serialize<S: Serializer>(text: &String, serializer: S) -> Result<S::Ok, S::Error> {
        super::or_null(text, serializer)
    }

    /// Deserializes null as an empty string.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        Ok(Option::deserialize(deserializer)?.unwrap_or_default())
    }
}

/// Serializes a timestamp in RFC 3339 format.
pub fn moment<S: Serializer>(time: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
    to_timestamp(*time).serialize(serializer)
}

fn to_timestamp(time: Option<Timestamp>) -> Option<jiff::Timestamp> {
    time.and_then(|time| jiff::Timestamp::new(time.seconds, time.nanos).ok())
}

/// The scope of a rule.
#[derive(Serialize, ToSchema)]
pub struct RuleScope<'a> {
    /// The tenant whose checks the rule applies to. Null for a global rule.
    tenant: Option<&'a str>,
    global: bool,
}

/// Serializes a rule's tenant as a [`RuleScope`].
pub fn rule_scope<S: Serializer>(tenant: &str, serializer: S) -> Result<S::Ok, S::Error> {
    let tenant = Some(tenant).filter(|tenant| !tenant.is_empty());
    RuleScope { tenant, global: tenant.is_none() }.serialize(serializer)
}
