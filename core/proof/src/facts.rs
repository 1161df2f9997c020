//! What a record says, besides its time, its number and its id: who asked, and what came of it.
//!
//! Each is a JSON object that many records share. Records commit to its text, so a later release can add fields.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Who asked, and where. What is empty is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Context {
    /// Their API key or token.
    #[serde(skip_serializing_if = "is_nothing")]
    pub key: String,
    /// Who they say they are.
    #[serde(skip_serializing_if = "is_nothing")]
    pub checked_by: String,
    /// For which brand.
    #[serde(skip_serializing_if = "is_nothing")]
    pub brand: String,
    /// Of which campaign.
    #[serde(skip_serializing_if = "is_nothing")]
    pub campaign: String,
    /// The router that answered.
    #[serde(skip_serializing_if = "is_nothing")]
    pub router: String,
    /// The API that they called.
    #[serde(skip_serializing_if = "is_nothing")]
    pub api: String,
    /// The revision of the catalog that judged a check, or that a change has made.
    #[serde(skip_serializing_if = "is_nothing")]
    pub revision: u64,
    /// What a dialer reported about a call, such as its duration, by name.
    #[serde(skip_serializing_if = "is_nothing")]
    pub call: BTreeMap<String, String>,
}

/// What came of it. What is empty is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outcome {
    /// `check`, `call`, or the name of a change.
    pub event: String,
    /// `CLEAR`, `LISTED` or `UNKNOWN`.
    #[serde(skip_serializing_if = "is_nothing")]
    pub verdict: String,
    /// Why it is UNKNOWN.
    #[serde(skip_serializing_if = "is_nothing")]
    pub cause: String,
    /// Why it is LISTED.
    #[serde(skip_serializing_if = "is_nothing")]
    pub reasons: Vec<String>,
    /// The lists, opt-outs and rules that speak for the verdict.
    #[serde(skip_serializing_if = "is_nothing")]
    pub evidence: Vec<Evidence>,
    /// All else, by name.
    #[serde(skip_serializing_if = "is_nothing")]
    pub details: BTreeMap<String, String>,
}

/// One list, opt-out or rule, with the names that answers have for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The registry; none for a rule.
    #[serde(skip_serializing_if = "is_nothing")]
    pub registry: String,
    /// Whether it lists the number.
    pub listed: bool,
    /// The version that was asked.
    #[serde(skip_serializing_if = "is_nothing")]
    pub version: u64,
    /// The list's own date.
    #[serde(skip_serializing_if = "is_nothing")]
    pub list_date: String,
    /// The file that the list came in.
    #[serde(skip_serializing_if = "is_nothing")]
    pub file: String,
    /// SHA-256 of that file, hexadecimal.
    #[serde(skip_serializing_if = "is_nothing")]
    pub file_sha256: String,
    /// The opt-out.
    #[serde(skip_serializing_if = "is_nothing")]
    pub suppression_id: String,
    /// The rule.
    #[serde(skip_serializing_if = "is_nothing")]
    pub rule_id: String,
    /// Whether an exemption lifts this listing.
    #[serde(skip_serializing_if = "is_nothing")]
    pub lifted: bool,
}

/// A context or an outcome.
pub trait Fact: Serialize + DeserializeOwned + Default {
    /// As records hold it.
    fn encode(&self) -> String {
        serde_json::to_string(self).expect("texts and numbers are JSON")
    }

    /// Reads what a record holds.
    fn decode(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }
}

impl Fact for Context {}
impl Fact for Outcome {}

// === impl Outcome ===

impl Outcome {
    /// Something has happened, and nothing more is said yet.
    pub fn of(event: &str) -> Outcome {
        Outcome { event: event.into(), ..Outcome::default() }
    }

    /// The same with one more detail, unless that is empty.
    pub fn with(mut self, name: &str, value: impl ToString) -> Outcome {
        let value = value.to_string();
        if !value.is_empty() {
            self.details.insert(name.into(), value);
        }
        self
    }

    /// A detail; empty if it is not there.
    pub fn detail(&self, name: &str) -> &str {
        self.details.get(name).map_or("", String::as_str)
    }
}

fn is_nothing<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
