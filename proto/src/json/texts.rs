//! OpenAPI schemas for strings with a fixed format.

use serde_json::json;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaType, Type};
use utoipa::{PartialSchema, ToSchema};

/// Defines a marker type whose schema describes one string format.
macro_rules! text {
    ($(#[doc = $doc:literal])* $type:ident as $name:literal, $max:expr, $pattern:expr, $example:literal, $about:literal) => {
        $(#[doc = $doc])*
        pub struct $type;

        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                ObjectBuilder::new()
                    .schema_type(SchemaType::Type(Type::String))
                    .description(Some($about))
                    .max_length(Some($max))
                    .pattern(Some($pattern))
                    .examples([json!($example)])
                    .into()
            }
        }

        impl ToSchema for $type {
            fn name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }

            fn schemas(_: &mut Vec<(String, RefOr<Schema>)>) {}
        }
    };
}

text!(
    /// A phone number: E.164, or 10 North American digits with an optional leading 1.
    ///
    /// The parser also accepts spaces, dots, hyphens, slashes and parentheses between digits, although the pattern does
    /// not. Ambiguous input is rejected.
    PhoneText as "PhoneNumber",
    32,
    PHONE_PATTERN,
    "+12015550100",
    "A phone number in E.164 format, or a 10-digit North American number."
);

text!(
    /// The ID of a request, or of an entry that it created. The parser also accepts dashes in other positions.
    IdText as "Id",
    36,
    ID_PATTERN,
    "019aa5f0-7c3e-7b1a-9d52-3f6e8c1b2a40",
    "A UUID, with or without dashes. An empty request ID is treated as omitted."
);

text!(
    /// A registry name. It may be empty where there is a default registry.
    NameText as "RegistryName",
    64,
    "^([a-z0-9][a-z0-9._-]*)?$",
    "internal",
    "The name of a registry. If the name is optional, an empty string is treated as omitted."
);

text!(
    /// An area code or country code, the unit of coverage. The parser also accepts the 2-letter codes of other
    /// countries, although the pattern does not.
    AreaText as "Area",
    5,
    AREA_PATTERN,
    "201",
    "A North American area code, or + followed by another country's calling code. A country, state or province, such \
     as US, US-TX or CA-ON, means all of its area codes."
);

/// Regex fragments for the 2-digit (except Italy's) and 3-digit country codes, shared by `PHONE_PATTERN` and
/// `AREA_PATTERN`.
macro_rules! codes {
    (two) => {
        "(?:2[07]|3[0-46]|4[013-9]|5[1-8]|6[0-6]|8[1246]|9[0-58])"
    };
    (three) => {
        "(?:2[1-689]|3[578]|42|5[09]|6[7-9]|8[035789]|9[679])[0-9]"
    };
}

/// The regex for [`PhoneText`]. It requires an E.164 country code, and allows a trunk prefix after it only where the
/// prefix is part of the number.
pub const PHONE_PATTERN: &str = concat!(
    r"^(?:(?:\+?1)?[2-9][0-8][0-9](?:[2-9][02-9][0-9]|[2-9]1[02-9])[0-9]{4}",
    r"|\+(?:7[1-9][0-9]{5,13}|39[0-9]{5,13}|(?:225|229|24[12]|37[89])[0-9]{4,12}",
    "|",
    codes!(two),
    "[1-9][0-9]{4,12}",
    "|",
    codes!(three),
    "[1-9][0-9]{3,11}))$"
);

/// The regex for [`AreaText`].
pub const AREA_PATTERN: &str = concat!(
    r"^(?:[0-9]{3}|\+?1[0-9]{3}|\+(?:7|39|",
    codes!(two),
    "|",
    codes!(three),
    ")|US(?:-(?:A[KLRSZ]|C[AOT]|D[CE]|FL|G[AU]|HI|I[ADLN]|K[SY]|LA|M[ADEINOPST]|N[CDEHJMVY]|O[HKR]|P[AR]|RI|S[CD]|T[NX]|UT",
    "|V[AIT]|W[AIVY]))?|CA(?:-(?:AB|BC|MB|N[BLSTU]|ON|PE|QC|SK|YT))?)$"
);

/// The regex for [`IdText`].
pub const ID_PATTERN: &str = "^(?:[0-9a-fA-F]{32}|[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12})?$";
