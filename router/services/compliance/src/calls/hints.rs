//! Finds the brands and the kinds of call that a call's report suggests outside the fields for them. They put the facts of
//! the call, or of its check, in doubt.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::scope_name;
use dnc_core::catalog::tenant::TenantOptions;
use dnc_core::policy::{Channel, Purpose};
use dnc_files::{Automation, CallKind};
use foldhash::HashMap;

use super::ReportedCall;
use super::history::CallHistory;
use super::verdict::relevant_names;

/// The stored fields in which dialers also write a brand or a kind of call.
const FIELDS: [&str; 6] = ["caller_id_name", "seller", "telemarketer", "subject", "script", "disposition"];
/// A shorter name would also be found inside other words.
const MIN_PARTIAL_LETTERS: usize = 5;

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Hints {
    /// See [`super::details::OTHER_SELLER`].
    pub has_other_seller: bool,
    /// See [`super::details::POSSIBLE_BRANDS`].
    pub possible: BTreeSet<String>,
    /// See [`super::details::UNMATCHED_TEXT`].
    pub has_unmatched_text: bool,
    /// See [`super::details::BRAND_COLUMN`].
    pub brand_column: String,
    /// The more restricted technology, purpose and channel that the text suggests; each may be empty.
    pub kinds: [&'static str; 3],
}

impl CallHistory {
    pub fn add_hints(&self, calls: &mut [ReportedCall]) {
        let mut kinds = HashMap::default();
        calls.iter_mut().for_each(|call| call.hints.kinds = find_kinds(call, &mut kinds));
        let Some(tenant) = self.snapshot.catalog.tenants.get(&self.tenant) else { return };
        let (company, declared) = (scope_name::key(self.company_name()), by_key(tenant.options.brands.spellings()));
        for call in calls {
            let history = self.numbers.get(&call.number);
            let [named, _] = history.and_then(|number| relevant_names(number, call)).unwrap_or_default();
            let named = by_key(named.iter());
            apply_seller(call, &tenant.options, &named, company.as_ref());
            // A brand changes no stored result unless the number has an entry for one.
            let known = Vec::from_iter(named.iter().chain(declared.iter().filter(|_| !named.is_empty())));
            find_brands(call, &known, company.as_ref());
        }
    }
}

fn texts(call: &ReportedCall) -> impl Iterator<Item = &str> {
    let stored = FIELDS.iter().filter_map(|field| call.details.get(*field));
    let fields = stored.chain([&call.campaign, &call.possible_brand]).map(String::as_str);
    fields.chain(call.other_text.lines()).filter(|text| !text.is_empty())
}

/// `known` caches the result for each text.
fn find_kinds(call: &ReportedCall, known: &mut HashMap<String, CallKind>) -> [&'static str; 3] {
    let (mut automation, mut is_marketing, mut is_text) = (None, false, false);
    for text in texts(call) {
        let kind = known.get(text).copied().unwrap_or_else(|| *known.entry(text.into()).or_insert(CallKind::of(text)));
        automation = automation.max(kind.automation);
        is_marketing |= kind.purpose == Some(Purpose::Marketing);
        is_text |= kind.channel == Some(Channel::Text);
    }
    let technology = automation.map(|kind| if kind == Automation::Recording { "prerecorded" } else { "autodialer" });
    [technology, is_marketing.then_some("marketing"), is_text.then_some("text")].map(Option::unwrap_or_default)
}

fn by_key<'a>(names: impl Iterator<Item = &'a String>) -> BTreeMap<String, &'a str> {
    names.filter_map(|name| Some((scope_name::key(name)?, name.as_str()))).collect()
}

/// Takes a call's seller for its brand, if that is a declared brand or one that the number's opt-outs or exemptions name.
/// Any other seller is the company behind all brands, unless the company has another name.
fn apply_seller(
    call: &mut ReportedCall,
    options: &TenantOptions,
    named: &BTreeMap<String, &str>,
    company: Option<&String>,
) {
    let has_declared = options.brands.spellings().len() > 0;
    let seller = call.details.get("seller").filter(|_| call.brand.is_empty() && (has_declared || !named.is_empty()));
    let Some((seller, key)) = seller.and_then(|seller| Some((seller, scope_name::key(seller)?))) else { return };
    if Some(&key) == company {
        return;
    }
    if (has_declared && options.brands.resolve(seller).is_some()) || named.contains_key(&key) {
        call.brand = seller.clone();
    } else {
        call.hints.has_other_seller = company.is_some() && !named.is_empty();
    }
}

fn find_brands(call: &mut ReportedCall, known: &[(&String, &&str)], company: Option<&String>) {
    let key_of = |text: &str| scope_name::key(text).filter(|key| Some(key) != company);
    let possible = Some(call.possible_brand.as_str()).filter(|name| !name.is_empty());
    let mut found = BTreeSet::new();
    if !known.is_empty() {
        let own = scope_name::key(&call.brand);
        for (text, key) in texts(call).filter_map(|text| Some((text, key_of(text)?))) {
            let brands = known.iter().map(|(brand, name)| (closeness(text, &key, (brand, name)), brand, name));
            let best = brands.clone().map(|(closeness, ..)| closeness).max().flatten();
            if best.is_some() && own.as_ref().and_then(|own| closeness(text, &key, (own, &call.brand))) < best {
                found.extend(brands.filter(|(closeness, ..)| *closeness == best).map(|(.., name)| (**name).to_owned()));
            }
        }
    }
    if !call.brand.is_empty() {
        call.hints.brand_column = call.possible_brand.clone();
    } else if found.is_empty() {
        found.extend(possible.filter(|name| key_of(name).is_some()).map(String::from));
        call.hints.has_unmatched_text = !call.other_text.is_empty() || call.details.contains_key(FIELDS[0]);
    }
    call.hints.possible = found;
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Closeness {
    FirstWord,
    /// The text has the brand's name, or the start of it, as in a caller ID name of 15 characters.
    Part,
    Whole,
}

/// How clearly a text names a brand. Both are given with their keys.
fn closeness(text: &str, key: &str, (brand, name): (&str, &str)) -> Option<Closeness> {
    let is_separator = |c: char| !c.is_alphanumeric();
    let has_word = |wanted: &str| text.split(is_separator).any(|word| word.eq_ignore_ascii_case(wanted));
    let is_long = |text: &str| text.len() >= MIN_PARTIAL_LETTERS;
    match () {
        () if key == brand => Some(Closeness::Whole),
        () if !is_long(brand) => has_word(brand).then_some(Closeness::Part),
        () if key.contains(brand) || (is_long(key) && brand.starts_with(key)) => Some(Closeness::Part),
        () => {
            name.split(is_separator).next().filter(|word| is_long(word) && has_word(word)).map(|_| Closeness::FirstWord)
        }
    }
}

/// Whether a text names a brand.
pub fn mentions(text: &str, name: &str) -> bool {
    let keys = scope_name::key(text).zip(scope_name::key(name));
    keys.is_some_and(|(key, brand)| closeness(text, &key, (&brand, name)).is_some())
}
