//! Rules: patterns that list numbers without naming them.
//!
//! All rules are evaluated for every check, so they are prepared once for each catalog that changes
//! them: area codes, exchanges and prefixes are looked up, regular expressions are run as sets in
//! time linear in the number's digits. [`RuleSet`] is that preparation.

mod examples;
mod regexes;

use std::fmt;
use std::sync::Arc;

use regex::bytes::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use self::regexes::Regexes;
use crate::area::Area;
use crate::ids::{RequestId, TenantId};
use crate::number::PhoneNumber;
use crate::shared_map::SharedMap;

/// Most rules in a catalog.
pub const MAX_RULES: usize = 10_000;
/// Most of them that are regular expressions.
pub const MAX_REGEX_RULES: usize = 1_000;
/// Longest regular expression, bytes.
pub const MAX_REGEX_BYTES: usize = 256;
/// Largest compiled regular expression, bytes.
const MAX_COMPILED_BYTES: usize = 64 << 10;

/// Which numbers a rule lists.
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

/// One rule, as the catalog has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Names it: the id of the request that made it.
    pub id: RequestId,
    /// For whose checks it holds; none means all.
    pub tenant: Option<TenantId>,
    /// Which numbers it lists.
    pub pattern: Pattern,
    /// Why, for people.
    pub description: String,
    /// Who made it.
    pub author: String,
    /// When, milliseconds since 1970.
    pub created_ms: u64,
}

/// A pattern that is none.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadPattern {
    /// No such type.
    #[error("the rule type must be area_code, exchange, prefix or regex")]
    Type,
    /// Not an area code.
    #[error("an area code must be 3 digits, such as 201, or + and a country code outside North America")]
    AreaCode,
    /// Not an exchange.
    #[error("an exchange must be 3 digits starting with 2 to 9, such as 555")]
    Exchange,
    /// Not a prefix.
    #[error("a prefix must be 6 digits (area code and exchange), such as 201555")]
    Prefix,
    /// Longer than allowed.
    #[error("a regular expression must be at most {MAX_REGEX_BYTES} bytes")]
    TooLong,
    /// Larger than allowed once compiled.
    #[error("this regular expression is too large: use fewer repetitions")]
    TooLarge,
    /// One that lists every number there is.
    #[error("this regular expression matches every number")]
    Everything,
    /// One that lists no number at all.
    #[error(
        "this regular expression matches no dialable number; it is matched against the E.164 form, such as \
         +12015550100, so for 201-555 start with ^\\+1201555"
    )]
    Nothing,
    /// Not a regular expression.
    #[error("invalid regular expression: {0}")]
    Regex(String),
}

// === impl Pattern ===

impl Pattern {
    /// Reads a pattern of a type (`area_code`, `exchange`, `prefix`, `regex`) that lists a number at least.
    pub fn parse(kind: &str, text: &str) -> Result<Pattern, BadPattern> {
        let pattern = Pattern::read(kind, text)?;
        if pattern.examples().is_some_and(|some| some.is_empty()) { Err(BadPattern::Nothing) } else { Ok(pattern) }
    }

    /// Two numbers that it lists, made up and always the same, or as many as there are; none if that takes too long to
    /// say.
    pub fn examples(&self) -> Option<Vec<PhoneNumber>> {
        let expression = match self {
            Pattern::AreaCode(area) if area.is_nanp() => format!(r"^\+1{area}"),
            Pattern::AreaCode(country) => format!(r"^\{country}"),
            Pattern::Exchange(exchange) => format!(r"^\+1\d\d\d{exchange:03}"),
            Pattern::Prefix(prefix) => format!(r"^\+1{prefix:06}"),
            Pattern::Regex(text) => return examples::of(text, 2),
        };
        examples::of(&expression, 2)
    }

    fn read(kind: &str, text: &str) -> Result<Pattern, BadPattern> {
        let digits = |count: usize| text.len() == count && text.bytes().all(|b| b.is_ascii_digit());
        match kind {
            "area_code" => text.parse().map(Pattern::AreaCode).map_err(|_| BadPattern::AreaCode),
            "exchange" if digits(3) && text >= "200" => {
                text.parse().map(Pattern::Exchange).map_err(|_| BadPattern::Exchange)
            }
            "exchange" => Err(BadPattern::Exchange),
            "prefix" if digits(6) => text.parse().map(Pattern::Prefix).map_err(|_| BadPattern::Prefix),
            "prefix" => Err(BadPattern::Prefix),
            "regex" if text.len() > MAX_REGEX_BYTES => Err(BadPattern::TooLong),
            "regex" => {
                let compiled = compile(text)?;
                // What matches no digits at all matches everything: most likely an empty line of a form.
                if compiled.is_match(b"") { Err(BadPattern::Everything) } else { Ok(Pattern::Regex(text.into())) }
            }
            _ => Err(BadPattern::Type),
        }
    }

    /// The word for its type.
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

fn compile(text: &str) -> Result<Regex, BadPattern> {
    RegexBuilder::new(text).unicode(false).size_limit(MAX_COMPILED_BYTES).build().map_err(|why| match why {
        regex::Error::CompiledTooBig(_) => BadPattern::TooLarge,
        // The crate's own drawing of where the mistake is has several lines.
        other => BadPattern::Regex(other.to_string().lines().last().unwrap_or_default().trim().to_owned()),
    })
}

/// All rules, prepared for matching.
#[derive(Clone, Default)]
pub struct RuleSet {
    /// What it was prepared from.
    of: SharedMap<RequestId, Arc<Rule>>,
    /// In the order of their ids.
    rules: Vec<Arc<Rule>>,
    /// Which rule is for what, ordered, so that a set of thousands is copied and added to quickly.
    by_area: Vec<(Area, u32)>,
    by_exchange: Vec<(u16, u32)>,
    by_prefix: Vec<(u32, u32)>,
    regexes: Regexes,
    /// Which rules are regular expressions.
    by_regex: Vec<u32>,
}

// === impl RuleSet ===

impl RuleSet {
    /// Prepares the rules of a catalog.
    pub fn new(rules: &SharedMap<RequestId, Arc<Rule>>) -> RuleSet {
        RuleSet::default().then(rules)
    }

    /// Prepares the rules of the next catalog. What is prepared already is taken over: a rule that is added to thousands costs
    /// little more than the first.
    pub fn then(&self, rules: &SharedMap<RequestId, Arc<Rule>>) -> RuleSet {
        let same = |(old, new): (&Arc<Rule>, &Arc<Rule>)| Arc::ptr_eq(old, new);
        let grew = self.rules.len() <= rules.len() && self.rules.iter().zip(rules.values()).all(same);
        let mut set = if grew { self.clone() } else { RuleSet::default() };
        set.of = rules.clone();
        for (rule, at) in rules.values().zip(0u32..).skip(set.rules.len()) {
            match &rule.pattern {
                Pattern::AreaCode(area) => set.by_area.push((*area, at)),
                Pattern::Exchange(exchange) => set.by_exchange.push((*exchange, at)),
                Pattern::Prefix(prefix) => set.by_prefix.push((*prefix, at)),
                Pattern::Regex(_) => set.by_regex.push(at),
            }
            set.rules.push(Arc::clone(rule));
        }
        set.by_area.sort();
        set.by_exchange.sort();
        set.by_prefix.sort();
        set.regexes = self.regexes.then(&set.rules, &set.by_regex);
        set
    }

    /// Whether it was prepared from this very map, and nothing was changed in it since.
    pub fn are(&self, rules: &SharedMap<RequestId, Arc<Rule>>) -> bool {
        self.of.is_copy_of(rules)
    }

    /// How many rules there are.
    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Whether the tenant has regular expressions of its own.
    pub fn has_regexes(&self, tenant: TenantId) -> bool {
        self.regexes.has(tenant)
    }

    /// The rules that list this number for this tenant, in the order of their ids.
    pub fn matching(&self, number: PhoneNumber, tenant: TenantId) -> Vec<&Rule> {
        if self.rules.is_empty() {
            return Vec::new();
        }
        let mut found: Vec<u32> = Vec::new();
        let area = number.area();
        found.extend(of(&self.by_area, area));
        if area.is_nanp() {
            // Eleven digits: 1, area code, exchange, line.
            let prefix = u32::try_from(number.block().0 % 1_000_000).expect("six digits");
            let exchange = u16::try_from(prefix % 1_000).expect("three digits");
            found.extend(of(&self.by_exchange, exchange));
            found.extend(of(&self.by_prefix, prefix));
        }
        self.regexes.find(number, tenant, &mut found);
        found.sort_unstable();
        found
            .into_iter()
            .map(|at| self.rules[at as usize].as_ref())
            .filter(|rule| rule.tenant.is_none_or(|owner| owner == tenant))
            .collect()
    }
}

/// The rules for one area, exchange or prefix.
fn of<K: Ord + Copy>(index: &[(K, u32)], key: K) -> impl Iterator<Item = u32> + '_ {
    let first = index.partition_point(|(other, _)| *other < key);
    index[first..].iter().take_while(move |(other, _)| *other == key).map(|(_, at)| *at)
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
    fn each_type_lists_what_it_says() {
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
    fn a_tenants_rule_lists_for_that_tenant_only() {
        let set = set(&[("area_code", "201", Some(2)), ("area_code", "201", None)]);
        assert_eq!(ids(&set, "2015550100", 1), [2]);
        assert_eq!(ids(&set, "2015550100", 2), [1, 2]);
    }

    #[test]
    fn what_is_no_pattern_is_refused() {
        use BadPattern as B;
        for (kind, text, why) in [
            ("area", "201", B::Type),
            ("area_code", "20", B::AreaCode),
            ("exchange", "155", B::Exchange),
            ("exchange", "5555", B::Exchange),
            ("prefix", "20155", B::Prefix),
            ("prefix", "20155x", B::Prefix),
            ("regex", "", B::Everything),
            ("regex", "a*", B::Everything),
            ("regex", &"a".repeat(MAX_REGEX_BYTES + 1), B::TooLong),
            ("regex", r"((\d{50}){50}){50}", B::TooLarge),
            // Written as people write numbers, and numbers that nobody has.
            ("regex", "^201555", B::Nothing),
            ("regex", "201-555-[0-9]{4}", B::Nothing),
            ("regex", r"\(201\) 555", B::Nothing),
            ("regex", r"^\+1201555\d{5}", B::Nothing),
            ("regex", r"^\+1201155", B::Nothing),
            ("prefix", "201155", B::Nothing),
            ("exchange", "911", B::Nothing),
            ("area_code", "123", B::Nothing),
        ] {
            assert_eq!(Pattern::parse(kind, text), Err(why), "{kind} {text}");
        }
        assert!(matches!(Pattern::parse("regex", "("), Err(B::Regex(why)) if !why.contains('\n')));
    }

    #[test]
    fn a_set_made_from_the_one_before_matches_as_one_made_anew() {
        let patterns = [("area_code", "201"), ("prefix", "201555"), ("regex", r"^\+1201555\d*0$"), ("exchange", "555")];
        let mut rules = SharedMap::default();
        let mut set = RuleSet::default();
        // Ids come in order, as a rule; some do not, and some rules go again.
        for (step, id) in [10, 20, 30, 40, 50, 5, 60, 20, 35, 70, 50, 80].into_iter().enumerate() {
            let (kind, text) = patterns[step % patterns.len()];
            let pattern = Pattern::parse(kind, text).expect("a pattern");
            let (id, text) = (RequestId(id), String::new());
            if rules.remove(&id).is_none() {
                let rule = Rule { id, tenant: None, pattern, description: text.clone(), author: text, created_ms: 0 };
                rules.insert(id, Arc::new(rule));
            }
            set = set.then(&rules);
            let anew = RuleSet::new(&rules);
            for number in ["2015550100", "2015550101", "2025550100", "2012220100"] {
                assert_eq!(ids(&set, number, 1), ids(&anew, number, 1), "{number} after step {step}");
            }
        }
    }

    #[test]
    fn a_rule_that_cannot_be_read_lists_every_number() {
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
