//! Errors, warnings and notes as data: a stable code, typed parameters, and a message for people.
//!
//! Programs branch on the code, never on the message. A message describes the problem and its fix, but mentions no flag
//! or form field: each front end (the CLI or the REST API) adds that from its own [`AdviceTable`].
//! An error declares its code with [`derive@Diagnose`] or the derive of `Failure`. A note declares its code with
//! [`reason!`], and its level with [`Reason::info`] or [`Reason::warning`].
//!
//! `docs/reference/reasons.md` lists every code, with one sentence for API users. That sentence is a comment that
//! starts with `Reference:`, directly above the variant or statement that has the code. If several have the same code,
//! exactly one has the comment, which must be true for all of them.

mod advice;
mod param;
#[cfg(test)]
mod reference;

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use utoipa::ToSchema;

pub use dnc_diagnostic_derive::Diagnose;

pub use self::advice::AdviceTable;
pub use self::param::{Param, TextList, ToParam, Value};

/// Builds a [`Reason`]: `reason!("list_expired", registry, days = 3)`. A code and its parameter names never change once
/// released. No parameter may contain a phone number.
#[macro_export]
macro_rules! reason {
    (@value $name:ident) => { $name };
    (@value $name:ident $value:expr) => { $value };
    ($code:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        $crate::Reason::new($code)$(.with(stringify!($name), &$crate::reason!(@value $name $($value)?)))*
    };
}

/// The machine-readable part of a [`Diagnostic`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// A stable name in snake case.
    pub code: String,
    /// The values that a program or a front end needs.
    pub params: BTreeMap<String, Param>,
}

/// An error, a warning or a note.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Message, Serialize, ToSchema)]
pub struct Diagnostic {
    /// A stable name for this kind of diagnostic, such as `list_expired`. Later releases may add codes.
    #[prost(string, tag = "1")]
    pub code: String,
    /// A description for people. Its wording may change.
    #[prost(string, tag = "2")]
    pub message: String,
    /// The values that belong to this code, by name.
    #[prost(btree_map = "string, message", tag = "3")]
    pub params: BTreeMap<String, Param>,
    /// For a note: `info` for a plain fact, or `warning` for a risk that needs a decision. Treat a note with no level or
    /// another one as a warning.
    #[prost(string, tag = "4")]
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schema(required = false)]
    pub level: String,
}

const INFO_LEVEL: &str = "info";
const WARNING_LEVEL: &str = "warning";

/// An error that has a code. Derive it, unless the code is itself data.
pub trait Diagnose: fmt::Display {
    /// The error's code and parameters.
    fn reason(&self) -> Reason;

    /// The error's code, parameters and message.
    fn diagnostic(&self) -> Diagnostic {
        self.reason().message(self.to_string())
    }
}

impl Reason {
    /// Wraps a code that another process sent. To define a code, use [`reason!`], so that it appears in the reference.
    pub fn new(code: &str) -> Self {
        Self { code: code.into(), params: BTreeMap::new() }
    }

    /// Adds a parameter.
    pub fn with(mut self, name: &str, value: &dyn ToParam) -> Self {
        self.params.insert(name.into(), Param { value: Some(value.to_param()) });
        self
    }

    /// An error.
    pub fn message(self, message: impl Into<String>) -> Diagnostic {
        Diagnostic { code: self.code, message: message.into(), params: self.params, level: String::new() }
    }

    /// A note that states a fact, such as how a file was read. Ordinary work has only these.
    pub fn info(self, message: impl Into<String>) -> Diagnostic {
        Diagnostic { level: INFO_LEVEL.into(), ..self.message(message) }
    }

    /// A note about a risk that needs a decision.
    pub fn warning(self, message: impl Into<String>) -> Diagnostic {
        Diagnostic { level: WARNING_LEVEL.into(), ..self.message(message) }
    }
}

impl Diagnostic {
    /// Whether a note needs attention. So does one from an older router, which has no level.
    pub fn is_warning(&self) -> bool {
        self.level != INFO_LEVEL
    }

    /// The codes of this diagnostic's causes, followed by its own code, without duplicates.
    pub fn codes(&self) -> Vec<&str> {
        let causes =
            ["causes", "cause"].into_iter().flat_map(|name| match self.params.get(name).map(|param| &param.value) {
                Some(Some(Value::Text(code))) => std::slice::from_ref(code),
                Some(Some(Value::List(codes))) => &codes.items[..],
                _ => &[],
            });
        distinct(causes.chain([&self.code]).map(String::as_str))
    }
}

/// The items in order, without repetitions. For short lists, such as the parameter `causes`.
pub fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut unique = Vec::new();
    for item in items {
        if !unique.contains(&item) {
            unique.push(item);
        }
    }
    unique
}

/// The messages alone, for a text field such as `notes`.
pub fn messages<'a>(diagnostics: impl IntoIterator<Item = &'a Diagnostic>) -> Vec<String> {
    diagnostics.into_iter().map(|diagnostic| diagnostic.message.clone()).collect()
}

/// The diagnostics of a response. Falls back to its `notes`, because a router of release 0.3 or earlier sends only
/// text.
pub fn from_response(diagnostics: &[Diagnostic], notes: &[String]) -> Vec<Diagnostic> {
    if diagnostics.is_empty() {
        notes.iter().map(|note| reason!("unspecified").message(note)).collect()
    } else {
        diagnostics.into()
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Diagnostic {}

impl Diagnose for Diagnostic {
    fn reason(&self) -> Reason {
        Reason { code: self.code.clone(), params: self.params.clone() }
    }
}
