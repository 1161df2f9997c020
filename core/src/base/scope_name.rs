//! Normalizes brand and campaign names, so that different spellings of a name compare equal.
//!
//! Treating two names as the same makes more opt-outs apply, so the comparison errs in that direction.

use std::collections::BTreeMap;

use icu_normalizer::DecomposingNormalizerBorrowed;
use serde::{Deserialize, Serialize};

/// Values that programs and spreadsheets send for a missing name, in lowercase without punctuation.
const PLACEHOLDERS: [&str; 28] = [
    "allbrands",
    "anybrand",
    "allcampaigns",
    "anycampaign",
    "undefined",
    "null",
    "nil",
    "none",
    "nan",
    "na",
    "unknown",
    "unspecified",
    "unset",
    "notset",
    "notapplicable",
    "empty",
    "blank",
    "default",
    "tbd",
    "any",
    "all",
    "0",
    "false",
    "objectobject",
    "string",
    "brand",
    "campaign",
    "ref",
];

/// The start and end of a spreadsheet's error, a database's null, or a template variable that was not filled in.
const TEMPLATES: [(&str, &str); 10] = [
    ("#", "!"),
    ("#", "?"),
    ("\\N", ""),
    ("{", "}"),
    ("$", ""),
    ("%", "%"),
    ("<", ">"),
    ("[[", "]]"),
    ("#{", "}"),
    ("--A--", "--B--"),
];

/// Ignored endings of a company's name: "the" and legal entity suffixes. A longer one comes before any that it ends
/// with.
const SUFFIXES: [&str; 15] = [
    "the",
    "incorporated",
    "corporation",
    "company",
    "limited",
    "gmbh",
    "corp",
    "pllc",
    "inc",
    "llc",
    "llp",
    "ltd",
    "plc",
    "lp",
    "co",
];

/// The brands or the campaigns that a tenant has declared: the spelling of each, by its [`key`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclaredNames(BTreeMap<String, String>);

/// Returns the normalized form of a name, or `None` for a placeholder or a name without a letter or digit.
///
/// It ignores case, accents, Unicode forms, spaces, punctuation, "and", a leading "the" and suffixes such as "Inc".
/// Word boundaries are ignored too, because `AcmeInc` is `Acme Inc`.
pub fn key(name: &str) -> Option<String> {
    let letters = exact_key(name)?;
    let joined = letters.replace("and", "");
    let mut key = joined.strip_prefix("the").unwrap_or(&joined);
    while let Some(shorter) = SUFFIXES.iter().find_map(|suffix| key.strip_suffix(suffix)) {
        key = shorter;
    }
    Some(if key.is_empty() { letters } else { key.to_owned() })
}

/// Like [`key`], but keeps all words, so that `solar` and `solar-co` differ. For lookups that can allow a call.
pub fn exact_key(name: &str) -> Option<String> {
    let name = clean_up(name.trim());
    if TEMPLATES.iter().any(|(start, end)| name.starts_with(start) && name.ends_with(end)) {
        return None;
    }
    let decomposed = DecomposingNormalizerBorrowed::new_nfkd().normalize_iter(fold_case(name.chars()));
    let letters: String = fold_case(decomposed).filter(|letter| letter.is_alphanumeric()).collect();
    if letters.is_empty() || PLACEHOLDERS.contains(&letters.as_str()) {
        return None;
    }
    Some(letters)
}

/// Removes trademark signs, decodes `&amp;`, and repairs UTF-8 that was misread as Latin-1.
fn clean_up(name: &str) -> String {
    let latin1: Option<Vec<u8>> = name.chars().map(|letter| u8::try_from(letter).ok()).collect();
    let decoded = latin1.and_then(|bytes| String::from_utf8(bytes).ok());
    // A real `É` or `ß` before a no-break space or a sign such as `®` is also valid UTF-8, for a phonetic or N'Ko letter.
    let decoded = decoded.filter(|text| !text.contains(|c| matches!(c, '\u{260}'..='\u{27f}' | '\u{7e0}'..='\u{7ff}')));
    decoded.as_deref().unwrap_or(name).replace(['\u{2122}', '\u{2120}'], "").replace("&amp;", "&")
}

/// Converts to uppercase first, because some letters have two lowercase forms.
fn fold_case(letters: impl Iterator<Item = char>) -> impl Iterator<Item = char> {
    letters.flat_map(char::to_uppercase).flat_map(char::to_lowercase)
}

impl DeclaredNames {
    /// The maximum number of brands, or of campaigns, that a tenant can declare.
    pub const MAX: usize = 500;

    /// The spellings by key.
    pub(crate) fn entries_mut(&mut self) -> &mut BTreeMap<String, String> {
        &mut self.0
    }

    /// Returns the name's key, or `None` if it is a placeholder, or if names are declared and it is not among them.
    pub fn resolve(&self, name: &str) -> Option<String> {
        key(name).filter(|key| self.0.is_empty() || self.0.contains_key(key))
    }

    /// Returns the name's key only if the name is declared.
    pub fn declared_key(&self, name: &str) -> Option<String> {
        if self.0.is_empty() || name.is_empty() { None } else { self.resolve(name) }
    }

    /// Declares a name, or replaces its spelling. Returns `false` for a placeholder.
    pub fn insert(&mut self, name: &str) -> bool {
        key(name).map(|key| self.0.insert(key, name.trim().to_owned())).is_some()
    }

    /// Removes a name in any spelling.
    pub fn remove(&mut self, name: &str) {
        key(name).and_then(|key| self.0.remove(&key));
    }

    /// The names as they were declared.
    pub fn spellings(&self) -> impl ExactSizeIterator<Item = &String> {
        self.0.values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spellings_of_the_same_name_share_a_key() {
        let names: [&[&str]; 6] = [
            &[
                "Harbor Solar",
                "harbor-solar, L.L.C.",
                "HarborSolarLLC",
                "The Harbor Solar Co., Inc.",
                "Ｈarbor\u{a0}Solar",
            ],
            &["Caf\u{e9} Nord", "Cafe\u{301} Nord GmbH", "CAFE_NORD", "Caf\u{c3}\u{a9} Nord", "Cafe Nord\u{2122}"],
            &["Lee & Sons", "Lee and Sons Ltd", "Lee+Sons", "Lee &amp; Sons, The"],
            &["O'Neil", "O\u{2019}Neil Corp."],
            &["Inc", "INC."],
            &["東京ガス", "東京ｶﾞｽ"],
        ];
        let keys = names.map(|spellings| key(spellings[0]).expect("a name"));
        for (spellings, expected) in names.into_iter().zip(&keys) {
            assert!(spellings.iter().all(|name| key(name).as_ref() == Some(expected)), "{spellings:?}");
            assert_eq!(keys.iter().filter(|other| *other == expected).count(), 1, "{spellings:?}");
        }
        assert_ne!(key("fall-2026"), key("fall-2027"));
    }

    #[test]
    fn placeholders_have_no_key() {
        for name in
            ["", "-", "undefined", "NULL", "(none)", "N/A", "#N/A", "[object Object]", "{{ seller }}", "${NAME}", "%s%"]
        {
            assert_eq!(key(name), None, "{name}");
        }
        for name in ["--A--campaign_name--B--", "#DIV/0!", "#NAME?", "\\N", "All Brands"] {
            assert_eq!(key(name), None, "{name}");
        }
    }

    #[test]
    fn latin_1_text_is_not_taken_for_misread_utf_8() {
        assert_eq!(
            [key("CAFÉ®"), key("CAFÉ\u{a0}ROUGE"), key("Groß®")],
            [key("Café"), key("Cafe Rouge"), key("Gross")]
        );
    }

    #[test]
    fn undeclared_name_does_not_resolve_once_any_is_declared() {
        let mut names = DeclaredNames::default();
        assert!(names.resolve("Harbour Solar").is_some());
        assert!(names.insert("Harbor Solar") && !names.insert("null"));
        assert!(names.resolve("harbor solar inc").is_some() && names.resolve("Harbour Solar").is_none());
        names.remove("HARBOR SOLAR");
        assert_eq!(names, DeclaredNames::default());
    }
}
