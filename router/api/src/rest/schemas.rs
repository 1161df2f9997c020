//! What many handlers share: the headers and the path that they read. The tests hold texts of a known form against what is read.

use utoipa::{IntoParams, ToSchema};

/// The header that names the tenant.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "describes what `read::Tenant` reads")]
pub struct TenantHeader {
    /// The tenant. Defaults to the API key's tenant, or otherwise to `default`.
    #[param(
        rename = "x-dnc-tenant",
        nullable = false,
        min_length = 1,
        max_length = 64,
        pattern = "^[a-z0-9][a-z0-9._-]*$"
    )]
    tenant: Option<String>,
}

/// The header that makes a write safe to repeat.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "describes what `write_id::WriteId` reads")]
pub struct KeyHeader {
    /// A unique key that the client chooses for each write. A retry with the same key is applied only once, and is
    /// rejected if its body or parameters differ. Keys are scoped to a tenant, method and path.
    #[param(rename = "Idempotency-Key", nullable = false, min_length = 1, max_length = 128, pattern = "^[!-~]+$")]
    key: Option<String>,
}

/// The registry in the path.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "describes what `read::NamePath` reads")]
pub struct RegistryPath {
    /// The registry's name or numeric ID.
    #[param(min_length = 1, max_length = 64, pattern = "^[a-z0-9][a-z0-9._-]*$")]
    id: String,
}

/// The bytes of a file.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
pub struct Binary(#[expect(dead_code, reason = "it only describes a body")] Vec<u8>);

#[cfg(test)]
mod tests {
    use dnc_core::area::Area;
    use dnc_core::ids::RequestId;
    use dnc_core::number::PhoneNumber;
    use dnc_core::place::Place;
    use dnc_proto::json::{AREA_PATTERN, ID_PATTERN, NameText, PHONE_PATTERN, PhoneText};
    use proptest::prelude::*;
    use regex::Regex;
    use utoipa::PartialSchema;

    #[test]
    fn the_longest_texts_are_those_that_are_read() {
        let longest = |schema| serde_json::to_value(schema).expect("JSON")["maxLength"].take();
        assert_eq!(longest(PhoneText::schema()), dnc_core::number::MAX_QUERY_CHARS);
        assert_eq!(longest(NameText::schema()), dnc_core::registry::MAX_NAME);
    }

    #[test]
    fn the_pattern_of_an_area_matches_what_is_read() {
        let pattern = Regex::new(AREA_PATTERN).expect("a pattern");
        for code in 0..12_000_u32 {
            for text in [code.to_string(), format!("+{code}"), format!("{code:03}"), format!("+{code:04}")] {
                assert_eq!(pattern.is_match(&text), text.parse::<Area>().is_ok(), "{text}");
            }
        }
        for country in ["US", "CA"] {
            assert!(pattern.is_match(country));
            for part in
                ('A'..='Z').flat_map(|first| ('A'..='Z').map(move |second| format!("{country}-{first}{second}")))
            {
                assert_eq!(pattern.is_match(&part), part.parse::<Place>().is_ok(), "{part}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn the_pattern_of_a_number_matches_what_is_read(text in r"(\+?1?[0-9]{10})|(\+[0-9]{5,17})|([0-9+]{0,16})") {
            let pattern = Regex::new(PHONE_PATTERN).expect("a pattern");
            prop_assert_eq!(pattern.is_match(&text), PhoneNumber::parse(&text).is_ok(), "{}", text);
        }

        #[test]
        fn what_the_pattern_of_an_id_matches_is_read(text in ID_PATTERN.trim_start_matches('^').trim_end_matches('$')) {
            prop_assert!(text.is_empty() || text.parse::<RequestId>().is_ok(), "{}", text);
        }
    }
}
