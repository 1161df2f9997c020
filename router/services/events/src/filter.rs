//! Which events somebody wants. Pure.

use dnc_core::failure::Invalid;
use dnc_core::registry::{MAX_NAME, RegistryKind};
use dnc_proto::v1;
use regex::bytes::{RegexSet, RegexSetBuilder};

use crate::Error;
use crate::event::{Event, Kind, Severity};

/// Most entries of each list, and the longest pattern.
const MAX_ENTRIES: usize = 16;
const MAX_PATTERN: usize = 128;
/// Memory for the patterns of one filter, and again for matching them.
const PATTERN_BYTES: usize = 64 << 10;

/// A filter that was read. The default takes nothing.
#[derive(Debug, Default)]
pub struct Filter {
    kinds: Vec<Kind>,
    /// Patterns that only say how a number begins: most do, and so take no memory.
    prefixes: Vec<String>,
    patterns: Option<RegexSet>,
    providers: Vec<String>,
    severities: Vec<Severity>,
}

/// How numbers begin, if a pattern says no more than that.
fn prefix(pattern: &str) -> Option<String> {
    let digits = pattern.strip_prefix(r"^\+")?;
    let digits = digits.strip_suffix(".*").unwrap_or(digits);
    digits.bytes().all(|digit| digit.is_ascii_digit()).then(|| format!("+{digits}"))
}

/// What each of some words names.
fn named<T: Copy>(
    field: &'static str,
    words: &[String],
    all: &[T],
    word: fn(T) -> &'static str,
) -> Result<Vec<T>, Invalid> {
    let unknown = || {
        Invalid::new(
            field,
            format!("each must be one of {}", all.iter().map(|one| word(*one)).collect::<Vec<_>>().join(", ")),
        )
    };
    let find =
        |given: &String| all.iter().copied().find(|one| word(*one).eq_ignore_ascii_case(given)).ok_or_else(unknown);
    words.iter().map(find).collect()
}

// === impl Filter ===

impl Filter {
    /// Reads a request of somebody who may see checks and violations, or may not.
    pub fn read(asked: &v1::EventFilter, may_see_calls: bool) -> Result<Filter, Error> {
        let v1::EventFilter { event_types, phone_patterns, providers, severities } = asked;
        for (field, words, longest) in [
            ("event_types", event_types, MAX_NAME),
            ("phone_patterns", phone_patterns, MAX_PATTERN),
            ("providers", providers, MAX_NAME),
            ("severities", severities, MAX_NAME),
        ] {
            if words.len() > MAX_ENTRIES {
                return Err(Invalid::new(field, format!("must have at most {MAX_ENTRIES} entries")).into());
            }
            words.iter().try_for_each(|word| Invalid::require(field, word, longest))?;
        }
        let may_have = |kind: &Kind| may_see_calls || !kind.is_of_calls();
        let kinds = match named("event_types", event_types, &Kind::ALL, Kind::as_str)? {
            none if none.is_empty() => {
                Kind::ALL.into_iter().filter(|kind| *kind != Kind::Check && may_have(kind)).collect()
            }
            kinds if kinds.iter().all(may_have) => kinds,
            _ => return Err(Error::NotTheirs),
        };
        let others: Vec<&String> = phone_patterns.iter().filter(|pattern| prefix(pattern).is_none()).collect();
        let compile = || {
            RegexSetBuilder::new(&others).unicode(false).size_limit(PATTERN_BYTES).dfa_size_limit(PATTERN_BYTES).build()
        };
        // The library's words would repeat the pattern, which can be a number.
        let bad = |_| Invalid::new("phone_patterns", r"each must be a small regular expression, such as ^\+1201");
        Ok(Filter {
            kinds,
            prefixes: phone_patterns.iter().filter_map(|pattern| prefix(pattern)).collect(),
            patterns: (!others.is_empty()).then(compile).transpose().map_err(bad)?,
            providers: providers.iter().map(|name| name.to_ascii_lowercase()).collect(),
            severities: named("severities", severities, &Severity::ALL, Severity::as_str)?,
        })
    }

    /// Whether it takes any event of this type.
    pub fn wants(&self, kind: Kind) -> bool {
        self.kinds.contains(&kind)
    }

    /// Whether it takes this one.
    pub fn takes(&self, event: &Event) -> bool {
        let about = &event.about;
        let is_named = |(name, kind): &(String, RegistryKind)| {
            self.providers
                .iter()
                .any(|given| given == name || given.strip_suffix("_dnc").unwrap_or(given) == kind.as_str())
        };
        about.kind == Kind::Gap
            || self.wants(about.kind)
                && (self.severities.is_empty() || self.severities.contains(&about.severity))
                && (self.providers.is_empty() || about.providers.is_empty() || about.providers.iter().any(is_named))
                && event.number.is_none_or(|number| self.takes_number(number.text().as_str()))
    }

    fn takes_number(&self, number: &str) -> bool {
        (self.prefixes.is_empty() && self.patterns.is_none())
            || self.prefixes.iter().any(|prefix| number.starts_with(prefix))
            || self.patterns.as_ref().is_some_and(|patterns| patterns.is_match(number.as_bytes()))
    }
}
