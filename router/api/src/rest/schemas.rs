//! OpenAPI descriptions of the headers and path parameters that many handlers share. The tests verify that the
//! documented patterns and lengths match the parsers.

use utoipa::{IntoParams, ToSchema};

/// The header that names the tenant.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "describes what `extract::Tenant` reads")]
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

/// The header that makes a write idempotent.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "describes what `write_id::WriteId` reads")]
pub struct IdempotencyKeyHeader {
    /// A unique key that the client chooses for each write. A retry with the same key is applied only once, and is
    /// rejected if its body or parameters differ. Keys are scoped to a tenant, method and path.
    #[param(rename = "Idempotency-Key", nullable = false, min_length = 1, max_length = 128, pattern = "^[!-~]+$")]
    key: Option<String>,
}

/// The registry in the path.
#[derive(IntoParams)]
#[into_params(parameter_in = Path)]
#[expect(dead_code, reason = "describes what `extract::NamePath` reads")]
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
    use dnc_core::base::ids::RequestId;
    use dnc_core::number::area::Area;
    use dnc_core::number::jurisdiction::Jurisdiction;
    use dnc_proto::json::{AREA_PATTERN, ID_PATTERN, NameText, PhoneText};
    use proptest::prelude::*;
    use regex::Regex;
    use utoipa::PartialSchema;

    #[test]
    fn max_lengths_match_the_parsers() {
        let max_length = |schema| serde_json::to_value(schema).expect("JSON")["maxLength"].take();
        assert_eq!(max_length(PhoneText::schema()), dnc_core::number::MAX_QUERY_CHARS);
        assert_eq!(max_length(NameText::schema()), dnc_core::registry::MAX_NAME_LEN);
    }

    #[test]
    fn area_pattern_matches_the_parser() {
        let pattern = Regex::new(AREA_PATTERN).expect("a pattern");
        for code in 0..12_000_u32 {
            for text in [code.to_string(), format!("+{code}"), format!("{code:03}"), format!("+{code:04}")] {
                assert_eq!(pattern.is_match(&text), text.parse::<Area>().is_ok(), "{text}");
            }
        }
        for country in ["US", "CA"] {
            assert!(pattern.is_match(country));
            for subdivision in
                ('A'..='Z').flat_map(|first| ('A'..='Z').map(move |second| format!("{country}-{first}{second}")))
            {
                assert_eq!(
                    pattern.is_match(&subdivision),
                    subdivision.parse::<Jurisdiction>().is_ok(),
                    "{subdivision}"
                );
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn ids_that_match_the_pattern_parse(text in ID_PATTERN.trim_start_matches('^').trim_end_matches('$')) {
            prop_assert!(text.is_empty() || text.parse::<RequestId>().is_ok(), "{}", text);
        }
    }
}
