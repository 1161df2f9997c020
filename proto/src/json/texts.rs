//! OpenAPI schemas for strings with a fixed format.

use serde_json::json;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaFormat, SchemaType, Type};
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

/// A phone number. It has a format instead of a pattern, because generated clients would enforce a pattern, and none
/// describes all the punctuation that the parser accepts.
pub struct PhoneText;

impl PartialSchema for PhoneText {
    fn schema() -> RefOr<Schema> {
        ObjectBuilder::new()
            .schema_type(SchemaType::Type(Type::String))
            .description(Some(
                "A phone number in E.164 format, or a North American one such as (201) 555-0100. Responses use E.164.",
            ))
            .max_length(Some(32))
            .format(Some(SchemaFormat::Custom("phone-number".into())))
            .examples([json!("+12015550100")])
            .into()
    }
}

impl ToSchema for PhoneText {
    fn name() -> std::borrow::Cow<'static, str> {
        "PhoneNumber".into()
    }
}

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

/// The regex for [`AreaText`].
pub const AREA_PATTERN: &str = concat!(
    r"^(?:[0-9]{3}|\+?1[0-9]{3}|\+(?:7|39|",
    "(?:2[07]|3[0-46]|4[013-9]|5[1-8]|6[0-6]|8[1246]|9[0-58])|(?:2[1-689]|3[578]|42|5[09]|6[7-9]|8[035789]|9[679])[0-9]",
    ")|US(?:-(?:A[KLRSZ]|C[AOT]|D[CE]|FL|G[AU]|HI|I[ADLN]|K[SY]|LA|M[ADEINOPST]|N[CDEHJMVY]|O[HKR]|P[AR]|RI|S[CD]|T[NX]|UT",
    "|V[AIT]|W[AIVY]))?|CA(?:-(?:AB|BC|MB|N[BLSTU]|ON|PE|QC|SK|YT))?)$"
);

/// The regex for [`IdText`].
pub const ID_PATTERN: &str = "^(?:[0-9a-fA-F]{32}|[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12})?$";
