//! What a tenant has said about the dispositions of its dialer that the vocabulary does not know.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{Layout, plain_name};
use crate::{FileKind, is_stop_disposition};

/// The layout, without columns, in which the command line and the console save the answers.
pub const DISPOSITIONS_LAYOUT: &str = "dispositions";

/// From the least to the most restrictive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DispositionMeaning {
    /// The attempt never reached the carrier.
    NotDialed,
    Other,
    WrongNumber,
    DoNotCall,
}

/// The answers in all of a tenant's layouts. They apply to every call, so that a changed header loses none.
#[derive(Clone, Debug, Default)]
pub struct Dispositions(BTreeMap<String, DispositionMeaning>);

impl Dispositions {
    pub fn of(layouts: &[Layout]) -> Self {
        let mut answers = BTreeMap::new();
        let layouts = layouts.iter().filter(|layout| layout.kind == FileKind::Calls);
        for (value, &meaning) in layouts.flat_map(|layout| &layout.dispositions) {
            let strictest = answers.entry(plain_name(value)).or_insert(meaning);
            *strictest = meaning.max(*strictest);
        }
        Self(answers)
    }

    /// No answer overrides a disposition that itself says not to call.
    pub fn meaning(&self, disposition: &str) -> Option<DispositionMeaning> {
        if self.0.is_empty() {
            return None;
        }
        self.0.get(&plain_name(disposition)).copied().filter(|_| !is_stop_disposition(disposition))
    }

    /// This holds even for a disposition such as `Blocked by DNC`, which still adds an opt-out.
    pub fn is_not_dialed(&self, disposition: &str) -> bool {
        !self.0.is_empty() && self.0.get(&plain_name(disposition)) == Some(&DispositionMeaning::NotDialed)
    }
}

impl DispositionMeaning {
    pub fn as_str(self) -> &'static str {
        ["not_dialed", "other", "wrong_number", "do_not_call"][self as usize]
    }
}

impl FromStr for DispositionMeaning {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut all = [Self::NotDialed, Self::Other, Self::WrongNumber, Self::DoNotCall].into_iter();
        all.find(|meaning| plain_name(meaning.as_str()) == plain_name(text))
            .ok_or("the meaning of a disposition must be do_not_call, wrong_number, not_dialed or other")
    }
}
