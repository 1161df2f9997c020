//! Suppression rules: patterns that make every matching phone number LISTED.
//!
//! Every check evaluates the rules, so they are compiled into a [`RuleSet`] once per change. Area codes, exchanges and
//! prefixes become index lookups, and regular expressions run as sets, in time linear in the number's length.

mod examples;
mod regexes;

use std::fmt;
use std::sync::Arc;

use regex::bytes::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use self::regexes::Regexes;
use crate::base::ids::{RequestId, TenantId};
use crate::base::shared_map::SharedMap;
use crate::number::PhoneNumber;
use crate::number::area::Area;

/// The maximum number of rules in a catalog.
pub const MAX_RULES: usize = 10_000;
/// The maximum number of regular expression rules in a catalog.
pub const MAX_REGEX_RULES: usize = 1_000;
/// The maximum source length of a regular expression.
pub const MAX_REGEX_BYTES: usize = 256;
/// The maximum compiled size of one regular expression.
const MAX_COMPILED_BYTES: usize = 64 << 10;

/// The phone numbers that a rule matches.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Pattern {
    /// All of an area code, or of a country outside North America.
    AreaCode(Area),
    /// An exchange (the NXX), in any area code of North America.
    Exchange(u16),
    /// An area code and exchange: 201555.
    Prefix(u32),
    /// A regular expression over `+` and the E.164 digits, in the syntax of the `regex` crate.
    Regex(String),
}

/// A rule's record in the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// The rule's ID, which is the ID of the request that created it.
    pub id: RequestId,
    /// The tenant that the rule applies to, or `None` for all tenants.
    pub tenant: Option<TenantId>,
    /// The numbers that the rule blocks.
    pub pattern: Pattern,
    /// A human-readable reason for the rule.
    pub description: String,
    /// Who created the rule.
    pub author: String,
    /// The creation time, in Unix milliseconds.
    pub created_ms: u64,
}

/// An invalid rule pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("the rule type must be area_code, exchange, prefix or regex")]
    Type,
    #[error("an area code must be 3 digits, such as 201, or + and a country code outside North America")]
    AreaCode,
    #[error("an exchange must be 3 digits starting with 2 to 9, such as 555")]
    Exchange,
    #[error("a prefix must be 6 digits (area code and exchange), such as 201555")]
    Prefix,
    /// Longer than allowed.
    #[error("a regular expression must be at most {MAX_REGEX_BYTES} bytes")]
    TooLong,
    /// Larger than allowed once compiled.
    #[error("this regular expression is too large: use fewer repetitions")]
    TooLarge,
    #[error("this regular expression matches every number")]
    MatchesEverything,
    #[error(
        "this regular expression matches no dialable number; it is matched against the E.164 form, such as \
         +12015550100, so for 201-555 start with ^\\+1201555"
    )]
    MatchesNothing,
    #[error("invalid regular expression: {0}")]
    Regex(String),
}

// === impl Pattern ===

impl Pattern {
    /// Parses a pattern of type `area_code`, `exchange`, `prefix` or `regex`. Rejects one that is known to match no
    /// number.
    pub fn parse(kind: &str, text: &str) -> Result<Pattern, PatternError> {
        let pattern = Pattern::parse_syntax(kind, text)?;
        if pattern.examples().is_some_and(|numbers| numbers.is_empty()) {
            Err(PatternError::MatchesNothing)
        } else {
            Ok(pattern)
        }
    }

    /// Returns up to 2 deterministic, fictitious numbers that match, or `None` if the search exceeds its budget.
    pub fn examples(&self) -> Option<Vec<PhoneNumber>> {
        let expression = match self {
            Pattern::AreaCode(area) if area.is_nanp() => format!(r"^\+1{area}"),
            Pattern::AreaCode(country) => format!(r"^\{country}"),
            Pattern::Exchange(exchange) => format!(r"^\+1\d\d\d{exchange:03}"),
            Pattern::Prefix(prefix) => format!(r"^\+1{prefix:06}"),
            Pattern::Regex(text) => return examples::find(text, 2),
        };
        examples::find(&expression, 2)
    }

    fn parse_syntax(kind: &str, text: &str) -> Result<Pattern, PatternError> {
        let digits = |count: usize| text.len() == count && text.bytes().all(|b| b.is_ascii_digit());
        match kind {
            "area_code" => text.parse().map(Pattern::AreaCode).map_err(|_| PatternError::AreaCode),
            "exchange" if digits(3) && text >= "200" => {
                text.parse().map(Pattern::Exchange).map_err(|_| PatternError::Exchange)
            }
            "exchange" => Err(PatternError::Exchange),
            "prefix" if digits(6) => text.parse().map(Pattern::Prefix).map_err(|_| PatternError::Prefix),
            "prefix" => Err(PatternError::Prefix),
            "regex" if text.len() > MAX_REGEX_BYTES => Err(PatternError::TooLong),
            "regex" => {
                let compiled = compile(text)?;
                // An expression that matches the empty string matches everything. It most likely comes from a blank
                // form field.
                if compiled.is_match(b"") {
                    Err(PatternError::MatchesEverything)
                } else {
                    Ok(Pattern::Regex(text.into()))
                }
            }
            _ => Err(PatternError::Type),
        }
    }

    /// Returns the API name of the pattern's type.
    pub fn kind(&self) -> &'static str {
        match self {
            Pattern::AreaCode(_) => "area_code",
            Pattern::Exchange(_) => "exchange",
            Pattern::Prefix(_) => "prefix",
            Pattern::Regex(_) => "regex",
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Pattern::AreaCode(area) => write!(f, "{area}"),
            Pattern::Exchange(exchange) => write!(f, "{exchange:03}"),
            Pattern::Prefix(prefix) => write!(f, "{prefix:06}"),
            Pattern::Regex(text) => f.write_str(text),
        }
    }
}

fn compile(text: &str) -> Result<Regex, PatternError> {
    RegexBuilder::new(text).unicode(false).size_limit(MAX_COMPILED_BYTES).build().map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => PatternError::TooLarge,
        // The `regex` crate's error includes a multi-line diagram. Keep only the last line.
        other => PatternError::Regex(other.to_string().lines().last().unwrap_or_default().trim().to_owned()),
    })
}

/// All rules, prepared for matching.
#[derive(Clone, Default)]
pub struct RuleSet {
    /// The catalog's rule map that this set was built from.
    source: SharedMap<RequestId, Arc<Rule>>,
    /// Sorted by ID.
    rules: Vec<Arc<Rule>>,
    /// Pairs of a key and an index into `rules`. Sorted vectors are cheap to clone and extend, even with thousands of
    /// rules.
    by_area: Vec<(Area, u32)>,
    by_exchange: Vec<(u16, u32)>,
    by_prefix: Vec<(u32, u32)>,
    regexes: Regexes,
    /// The indexes in `rules` of the regular expressions.
    by_regex: Vec<u32>,
}

// === impl RuleSet ===

impl RuleSet {
    /// Prepares the rules of a catalog.
    pub fn new(rules: &SharedMap<RequestId, Arc<Rule>>) -> RuleSet {
        RuleSet::default().updated(rules)
    }

    /// Builds the set for an updated rule map, reusing the work in `self`. Adding a rule to thousands costs little more
    /// than adding the first.
    pub fn updated(&self, rules: &SharedMap<RequestId, Arc<Rule>>) -> RuleSet {
        let same = |(old, new): (&Arc<Rule>, &Arc<Rule>)| Arc::ptr_eq(old, new);
        let only_appended = self.rules.len() <= rules.len() && self.rules.iter().zip(rules.values()).all(same);
        let mut set = if only_appended { self.clone() } else { RuleSet::default() };
        set.source = rules.clone();
        for (rule, position) in rules.values().zip(0u32..).skip(set.rules.len()) {
            match &rule.pattern {
                Pattern::AreaCode(area) => set.by_area.push((*area, position)),
                Pattern::Exchange(exchange) => set.by_exchange.push((*exchange, position)),
                Pattern::Prefix(prefix) => set.by_prefix.push((*prefix, position)),
                Pattern::Regex(_) => set.by_regex.push(position),
            }
            set.rules.push(Arc::clone(rule));
        }
        set.by_area.sort();
        set.by_exchange.sort();
        set.by_prefix.sort();
        set.regexes = self.regexes.updated(&set.rules, &set.by_regex);
        set
    }

    /// Returns whether this set was built from `rules` or an unmodified clone of it.
    pub fn is_built_from(&self, rules: &SharedMap<RequestId, Arc<Rule>>) -> bool {
        self.source.is_copy_of(rules)
    }

    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Returns whether there are no rules.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Whether the tenant has regular expressions of its own.
    pub fn has_regexes(&self, tenant: TenantId) -> bool {
        self.regexes.has_rules_for(tenant)
    }

    /// Returns the global and tenant rules that match `number`, ordered by ID.
    pub fn matching(&self, number: PhoneNumber, tenant: TenantId) -> Vec<&Rule> {
        if self.rules.is_empty() {
            return Vec::new();
        }
        let mut matched: Vec<u32> = Vec::new();
        let area = number.area();
        matched.extend(lookup(&self.by_area, area));
        if area.is_nanp() {
            // Eleven digits: 1, area code, exchange, line.
            let prefix = u32::try_from(number.block().0 % 1_000_000).expect("six digits");
            let exchange = u16::try_from(prefix % 1_000).expect("three digits");
            matched.extend(lookup(&self.by_exchange, exchange));
            matched.extend(lookup(&self.by_prefix, prefix));
        }
        self.regexes.find(number, tenant, &mut matched);
        matched.sort_unstable();
        matched
            .into_iter()
            .map(|position| self.rules[position as usize].as_ref())
            .filter(|rule| rule.tenant.is_none_or(|owner| owner == tenant))
            .collect()
    }
}

/// Returns the indexes of the rules for one area, exchange or prefix.
fn lookup<K: Ord + Copy>(index: &[(K, u32)], key: K) -> impl Iterator<Item = u32> + '_ {
    let first = index.partition_point(|(other, _)| *other < key);
    index[first..].iter().take_while(move |(other, _)| *other == key).map(|(_, position)| *position)
}

impl FromIterator<Rule> for RuleSet {
    fn from_iter<T: IntoIterator<Item = Rule>>(rules: T) -> Self {
        RuleSet::new(&rules.into_iter().map(|rule| (rule.id, Arc::new(rule))).collect())
    }
}

impl PartialEq for RuleSet {
    /// Two sets of the same rules match the same numbers.
    fn eq(&self, other: &Self) -> bool {
        self.rules == other.rules
    }
}

impl Eq for RuleSet {}

impl fmt::Debug for RuleSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RuleSet").field(&self.rules).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(patterns: &[(&str, &str, Option<u32>)]) -> RuleSet {
        let rules = patterns.iter().zip(1u128..).map(|((kind, text, tenant), id)| Rule {
            id: RequestId(id),
            tenant: tenant.map(TenantId),
            pattern: Pattern::parse(kind, text).expect("a pattern"),
            description: String::new(),
            author: String::new(),
            created_ms: 0,
        });
        rules.collect()
    }

    fn ids(set: &RuleSet, number: &str, tenant: u32) -> Vec<u128> {
        let number = PhoneNumber::parse(number).expect("a number");
        set.matching(number, TenantId(tenant)).iter().map(|rule| rule.id.0).collect()
    }

    #[test]
    fn each_pattern_type_matches_its_numbers() {
        let set = set(&[
            ("area_code", "201", None),
            ("exchange", "555", None),
            ("prefix", "202555", None),
            ("regex", r"^\+1201555\d*0$", None),
            ("area_code", "+65", None),
        ]);
        assert_eq!(ids(&set, "2015550100", 1), [1, 2, 4]);
        assert_eq!(ids(&set, "2015550101", 1), [1, 2]);
        assert_eq!(ids(&set, "2025550101", 1), [2, 3]);
        assert_eq!(ids(&set, "2022220101", 1), [0u128; 0]);
        assert_eq!(ids(&set, "+6561234567", 1), [5]);
    }

    #[test]
    fn tenant_rule_applies_only_to_its_tenant() {
        let set = set(&[("area_code", "201", Some(2)), ("area_code", "201", None)]);
        assert_eq!(ids(&set, "2015550100", 1), [2]);
        assert_eq!(ids(&set, "2015550100", 2), [1, 2]);
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        use PatternError as Error;
        for (kind, text, error) in [
            ("area", "201", Error::Type),
            ("area_code", "20", Error::AreaCode),
            ("exchange", "155", Error::Exchange),
            ("exchange", "5555", Error::Exchange),
            ("prefix", "20155", Error::Prefix),
            ("prefix", "20155x", Error::Prefix),
            ("regex", "", Error::MatchesEverything),
            ("regex", "a*", Error::MatchesEverything),
            ("regex", &"a".repeat(MAX_REGEX_BYTES + 1), Error::TooLong),
            ("regex", r"((\d{50}){50}){50}", Error::TooLarge),
            // Patterns written for a display format instead of E.164, or for numbers that cannot exist.
            ("regex", "^201555", Error::MatchesNothing),
            ("regex", "201-555-[0-9]{4}", Error::MatchesNothing),
            ("regex", r"\(201\) 555", Error::MatchesNothing),
            ("regex", r"^\+1201555\d{5}", Error::MatchesNothing),
            ("regex", r"^\+1201155", Error::MatchesNothing),
            ("prefix", "201155", Error::MatchesNothing),
            ("exchange", "911", Error::MatchesNothing),
            ("area_code", "123", Error::MatchesNothing),
        ] {
            assert_eq!(Pattern::parse(kind, text), Err(error), "{kind} {text}");
        }
        assert!(matches!(Pattern::parse("regex", "("), Err(Error::Regex(error)) if !error.contains('\n')));
    }

    #[test]
    fn incremental_update_matches_full_rebuild() {
        let patterns = [("area_code", "201"), ("prefix", "201555"), ("regex", r"^\+1201555\d*0$"), ("exchange", "555")];
        let mut rules = SharedMap::default();
        let mut set = RuleSet::default();
        // IDs mostly ascend, but some are out of order. An ID that appears again removes its rule.
        for (step, id) in [10, 20, 30, 40, 50, 5, 60, 20, 35, 70, 50, 80].into_iter().enumerate() {
            let (kind, text) = patterns[step % patterns.len()];
            let pattern = Pattern::parse(kind, text).expect("a pattern");
            let (id, text) = (RequestId(id), String::new());
            if rules.remove(&id).is_none() {
                let rule = Rule { id, tenant: None, pattern, description: text.clone(), author: text, created_ms: 0 };
                rules.insert(id, Arc::new(rule));
            }
            set = set.updated(&rules);
            let rebuilt = RuleSet::new(&rules);
            for number in ["2015550100", "2015550101", "2025550100", "2012220100"] {
                assert_eq!(ids(&set, number, 1), ids(&rebuilt, number, 1), "{number} after step {step}");
            }
        }
    }

    #[test]
    fn uncompilable_rule_matches_every_number() {
        let rule = Rule {
            id: RequestId(1),
            tenant: Some(TenantId(2)),
            pattern: Pattern::Regex("(".into()),
            description: String::new(),
            author: String::new(),
            created_ms: 0,
        };
        let set = RuleSet::from_iter([rule]);
        assert_eq!(ids(&set, "2015550100", 2), [1]);
        assert_eq!(ids(&set, "2015550100", 1), [0u128; 0]);
    }
}
