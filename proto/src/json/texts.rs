//! Texts of a known form, as the document describes them.

use serde_json::json;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema, SchemaType, Type};
use utoipa::{PartialSchema, ToSchema};

/// Makes a type that stands for texts of one form.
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
    /// A phone number as text: E.164, or ten digits of the North American plan, a 1 in front or not.
    ///
    /// Spaces, dots, hyphens, slashes and parentheses between digits are read too, though the pattern
    /// does not say so; what could be read in two ways is refused.
    PhoneText as "PhoneNumber",
    32,
    PHONE_PATTERN,
    "+12015550100",
    "A phone number in E.164 format, or a 10-digit North American number."
);

text!(
    /// What names a request, and what it made. Dashes elsewhere are read too.
    IdText as "Id",
    36,
    ID_PATTERN,
    "019aa5f0-7c3e-7b1a-9d52-3f6e8c1b2a40",
    "A UUID, with or without dashes. An empty request ID is treated as omitted."
);

text!(
    /// The name of a registry, or an empty one where there is a usual one.
    NameText as "RegistryName",
    64,
    "^([a-z0-9][a-z0-9._-]*)?$",
    "internal",
    "The name of a registry. If the name is optional, an empty string is treated as omitted."
);

text!(
    /// What coverage is counted by. Other countries are read by their two letters too, though the pattern does not say so.
    AreaText as "Area",
    5,
    AREA_PATTERN,
    "201",
    "A North American area code, or + followed by another country's calling code. A country, state or province, such \
     as US, US-TX or CA-ON, means all of its area codes."
);

/// The country codes of two digits and of three, that of Italy apart; `PHONE_PATTERN` and `AREA_PATTERN` have them.
macro_rules! codes {
    (two) => {
        "(?:2[07]|3[0-46]|4[013-9]|5[1-8]|6[0-6]|8[1246]|9[0-58])"
    };
    (three) => {
        "(?:2[1-689]|3[578]|42|5[09]|6[7-9]|8[035789]|9[679])[0-9]"
    };
}

/// What [`PhoneText`] matches: the country codes of E.164, and no trunk prefix behind them but where
/// it belongs to the number.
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

/// What [`AreaText`] matches.
pub const AREA_PATTERN: &str = concat!(
    r"^(?:[0-9]{3}|\+?1[0-9]{3}|\+(?:7|39|",
    codes!(two),
    "|",
    codes!(three),
    ")|US(?:-(?:A[KLRSZ]|C[AOT]|D[CE]|FL|G[AU]|HI|I[ADLN]|K[SY]|LA|M[ADEINOPST]|N[CDEHJMVY]|O[HKR]|P[AR]|RI|S[CD]|T[NX]|UT",
    "|V[AIT]|W[AIVY]))?|CA(?:-(?:AB|BC|MB|N[BLSTU]|ON|PE|QC|SK|YT))?)$"
);

/// What [`IdText`] matches.
pub const ID_PATTERN: &str = "^(?:[0-9a-fA-F]{32}|[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12})?$";
