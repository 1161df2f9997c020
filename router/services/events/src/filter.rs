//! Parses and evaluates the event filters of subscribers and webhooks.

use dnc_core::base::failure::InvalidField;
use dnc_core::registry::{MAX_NAME_LEN, RegistryKind};
use dnc_proto::v1;
use regex::bytes::{RegexSet, RegexSetBuilder};

use crate::Error;
use crate::event::{Event, EventKind, Severity};

/// The limit for each list in a filter.
const MAX_ENTRIES: usize = 16;
const MAX_PATTERN_BYTES: usize = 128;
/// Applies separately to one filter's compiled patterns and to their DFA cache.
const MAX_REGEX_MEMORY_BYTES: usize = 64 << 10;

/// A validated event filter. The default selects no event type.
#[derive(Debug, Default)]
pub struct Filter {
    kinds: Vec<EventKind>,
    /// Patterns that are plain number prefixes. Most are, and so need no memory for a compiled regex.
    prefixes: Vec<String>,
    patterns: Option<RegexSet>,
    providers: Vec<String>,
    severities: Vec<Severity>,
}

/// Returns the literal number prefix if `pattern` is nothing more than that.
fn literal_prefix(pattern: &str) -> Option<String> {
    let digits = pattern.strip_prefix(r"^\+")?;
    let digits = digits.strip_suffix(".*").unwrap_or(digits);
    digits.bytes().all(|digit| digit.is_ascii_digit()).then(|| format!("+{digits}"))
}

/// Maps each name to one of `variants`, ignoring case.
fn parse_names<T: Copy>(
    field: &'static str,
    names: &[String],
    variants: &[T],
    name_of: fn(T) -> &'static str,
) -> Result<Vec<T>, InvalidField> {
    let unknown = || {
        InvalidField::new(
            field,
            format!(
                "each must be one of {}",
                variants.iter().map(|variant| name_of(*variant)).collect::<Vec<_>>().join(", ")
            ),
        )
    };
    let find = |given: &String| {
        variants.iter().copied().find(|variant| name_of(*variant).eq_ignore_ascii_case(given)).ok_or_else(unknown)
    };
    names.iter().map(find).collect()
}

// === impl Filter ===

impl Filter {
    /// Validates a requested filter. `may_see_calls` is whether the client may receive check and violation events.
    pub fn parse(request: &v1::EventFilter, may_see_calls: bool) -> Result<Filter, Error> {
        let v1::EventFilter { event_types, phone_patterns, providers, severities } = request;
        for (field, values, max_len) in [
            ("event_types", event_types, MAX_NAME_LEN),
            ("phone_patterns", phone_patterns, MAX_PATTERN_BYTES),
            ("providers", providers, MAX_NAME_LEN),
            ("severities", severities, MAX_NAME_LEN),
        ] {
            if values.len() > MAX_ENTRIES {
                return Err(InvalidField::new(field, format!("must have at most {MAX_ENTRIES} entries")).into());
            }
            values.iter().try_for_each(|value| InvalidField::require(field, value, max_len))?;
        }
        let is_allowed = |kind: &EventKind| may_see_calls || !kind.reveals_calls();
        let kinds = match parse_names("event_types", event_types, &EventKind::ALL, EventKind::as_str)? {
            none if none.is_empty() => {
                EventKind::ALL.into_iter().filter(|kind| *kind != EventKind::Check && is_allowed(kind)).collect()
            }
            kinds if kinds.iter().all(is_allowed) => kinds,
            _ => return Err(Error::PermissionDenied),
        };
        let regexes: Vec<&String> = phone_patterns.iter().filter(|pattern| literal_prefix(pattern).is_none()).collect();
        let compile = || {
            RegexSetBuilder::new(&regexes)
                .unicode(false)
                .size_limit(MAX_REGEX_MEMORY_BYTES)
                .dfa_size_limit(MAX_REGEX_MEMORY_BYTES)
                .build()
        };
        // Discard the regex error, because it quotes the pattern, which may contain a phone number.
        let invalid =
            |_| InvalidField::new("phone_patterns", r"each must be a small regular expression, such as ^\+1201");
        Ok(Filter {
            kinds,
            prefixes: phone_patterns.iter().filter_map(|pattern| literal_prefix(pattern)).collect(),
            patterns: (!regexes.is_empty()).then(compile).transpose().map_err(invalid)?,
            providers: providers.iter().map(|name| name.to_ascii_lowercase()).collect(),
            severities: parse_names("severities", severities, &Severity::ALL, Severity::as_str)?,
        })
    }

    /// Whether the filter selects this event type.
    pub fn wants(&self, kind: EventKind) -> bool {
        self.kinds.contains(&kind)
    }

    /// Whether `event` passes the filter. Gap events always do. `providers` selects list registries by name or type; it
    /// does not exclude events without a registry, nor do patterns exclude events without a number.
    pub fn matches(&self, event: &Event) -> bool {
        let details = &event.details;
        let matches_provider = |(name, kind): &(String, RegistryKind)| {
            self.providers
                .iter()
                .any(|given| given == name || given.strip_suffix("_dnc").unwrap_or(given) == kind.as_str())
        };
        details.kind == EventKind::Gap
            || self.wants(details.kind)
                && (self.severities.is_empty() || self.severities.contains(&details.severity))
                && (self.providers.is_empty()
                    || details.providers.is_empty()
                    || details.providers.iter().any(matches_provider))
                && event.number.is_none_or(|number| self.matches_number(number.text().as_str()))
    }

    fn matches_number(&self, number: &str) -> bool {
        (self.prefixes.is_empty() && self.patterns.is_none())
            || self.prefixes.iter().any(|prefix| number.starts_with(prefix))
            || self.patterns.as_ref().is_some_and(|patterns| patterns.is_match(number.as_bytes()))
    }
}
