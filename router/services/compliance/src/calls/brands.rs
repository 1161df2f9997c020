//! Finds the brands that a call's report names outside its `brand` field. They put the brand of the call, or of its check,
//! in doubt.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::scope_name;
use dnc_core::tenant::TenantOptions;

use super::ReportedCall;
use super::history::CallHistory;
use super::verdict::relevant_names;

/// The stored fields in which dialers also write a brand.
const FIELDS: [&str; 5] = ["caller_id_name", "seller", "telemarketer", "subject", "script"];
/// A shorter name would also be found inside other words.
const MIN_PARTIAL_LETTERS: usize = 5;

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct BrandHints {
    /// See [`super::details::OTHER_SELLER`].
    pub has_other_seller: bool,
    /// See [`super::details::POSSIBLE_BRANDS`].
    pub possible: BTreeSet<String>,
    /// See [`super::details::UNMATCHED_TEXT`].
    pub has_unmatched_text: bool,
}

impl CallHistory {
    pub fn resolve_brands(&self, calls: &mut [ReportedCall]) {
        let Some(tenant) = self.snapshot.catalog.tenants.get(&self.tenant) else { return };
        let (company, declared) = (scope_name::key(self.company_name()), by_key(tenant.options.brands.spellings()));
        for call in calls {
            let history = self.numbers.get(&call.number);
            let [named, _] = history.and_then(|number| relevant_names(number, call)).unwrap_or_default();
            let named = by_key(named.iter());
            apply_seller(call, &tenant.options, &named, company.as_ref());
            // A brand changes no stored result unless the number has an entry for one.
            let known = Vec::from_iter(named.iter().chain(declared.iter().filter(|_| !named.is_empty())));
            find_hints(call, &known, company.as_ref());
        }
    }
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

fn find_hints(call: &mut ReportedCall, known: &[(&String, &&str)], company: Option<&String>) {
    let key_of = |text: &str| scope_name::key(text).filter(|key| Some(key) != company);
    let possible = Some(call.possible_brand.as_str()).filter(|name| !name.is_empty());
    let mut found = BTreeSet::new();
    if !known.is_empty() {
        let own = scope_name::key(&call.brand);
        let stored = FIELDS.iter().filter_map(|field| call.details.get(*field)).chain([&call.campaign]);
        for text in stored.map(String::as_str).chain(possible).chain(call.other_text.lines()) {
            let Some(key) = key_of(text) else { continue };
            let is_exact = known.iter().any(|(brand, _)| **brand == key);
            let is_named = |brand: &str| if is_exact { brand == key } else { mentions(text, &key, brand) };
            if !own.as_deref().is_some_and(is_named) {
                found.extend(known.iter().filter(|(brand, _)| is_named(brand)).map(|(_, name)| (**name).to_owned()));
            }
        }
    }
    if call.brand.is_empty() && found.is_empty() {
        found.extend(possible.filter(|name| key_of(name).is_some()).map(String::from));
        call.hints.has_unmatched_text = !call.other_text.is_empty() || call.details.contains_key(FIELDS[0]);
    }
    call.hints.possible = found;
}

/// Whether a text has a brand's name, or the start of it, as in a caller ID name of 15 characters.
fn mentions(text: &str, key: &str, brand: &str) -> bool {
    if brand.len() < MIN_PARTIAL_LETTERS {
        return text.split(|c: char| !c.is_alphanumeric()).any(|word| word.eq_ignore_ascii_case(brand));
    }
    key.contains(brand) || (key.len() >= MIN_PARTIAL_LETTERS && brand.starts_with(key))
}
