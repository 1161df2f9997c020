//! Messages as JSON: what REST answers with and takes, and what `-o json` prints, is the message itself by serde.
//!
//! The `schema` and `property` options in the .proto files become attributes that name the functions here. A message whose JSON
//! differs from its fields has its own type in a submodule.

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
pub use self::texts::{AREA_PATTERN, AreaText, ID_PATTERN, IdText, NameText, PHONE_PATTERN, PhoneText};
pub use self::version::Version;

/// Has messages written and described as the types of the same names that are here.
macro_rules! own_forms {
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

own_forms!(Holds, ImportResult, RegistrySettings, Requires, StartedSync, Version);

/// Whether there is nothing to show: an empty text or list, 0, or false.
pub fn is_nothing<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A value, unless there is nothing to show.
fn some<T: Default + PartialEq>(value: T) -> Option<T> {
    Some(value).filter(|value| !is_nothing(value))
}

/// Writes null where there is nothing to show.
pub fn or_null<T: Default + PartialEq + Serialize, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
    if is_nothing(value) { to.serialize_none() } else { value.serialize(to) }
}

/// Reads a text that is null where there is none, and never empty.
pub fn filled<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    match Option::<String>::deserialize(from)? {
        Some(text) if text.is_empty() => Err(D::Error::invalid_length(0, &"a non-empty string")),
        text => Ok(text.unwrap_or_default()),
    }
}

/// Writes a map in the order of its keys.
pub fn ordered<S: Serializer>(map: &HashMap<String, String>, to: S) -> Result<S::Ok, S::Error> {
    map.iter().collect::<BTreeMap<_, _>>().serialize(to)
}

/// Texts that are null where they are empty, in both directions.
pub mod nullable {
    use serde::{Deserialize, Deserializer, Serializer};

    /// Writes null for an empty text.
    pub fn serialize<S: Serializer>(text: &String, to: S) -> Result<S::Ok, S::Error> {
        super::or_null(text, to)
    }

    /// Reads an empty text from null.
    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
        Ok(Option::deserialize(from)?.unwrap_or_default())
    }
}

/// Writes a moment by RFC 3339.
pub fn moment<S: Serializer>(at: &Option<Timestamp>, to: S) -> Result<S::Ok, S::Error> {
    read_moment(*at).serialize(to)
}

fn read_moment(at: Option<Timestamp>) -> Option<jiff::Timestamp> {
    at.and_then(|at| jiff::Timestamp::new(at.seconds, at.nanos).ok())
}

/// The scope of a rule.
#[derive(Serialize, ToSchema)]
pub struct RuleScope<'a> {
    /// The tenant whose checks the rule applies to. Null for a global rule.
    tenant: Option<&'a str>,
    global: bool,
}

/// Writes the tenant of a rule as a [`RuleScope`].
pub fn rule_scope<S: Serializer>(tenant: &str, to: S) -> Result<S::Ok, S::Error> {
    let tenant = Some(tenant).filter(|tenant| !tenant.is_empty());
    RuleScope { tenant, global: tenant.is_none() }.serialize(to)
}
