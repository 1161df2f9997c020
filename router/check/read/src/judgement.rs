//! A judgement with the words for it. Many numbers share one, so the words are made once, when somebody first needs them.

use std::sync::{Arc, OnceLock};

use dnc_core::verdict::{Cause, Judgement, Verdict};
use dnc_proto::v1;
use prost::Message;

use crate::answer;
use crate::policy::PolicyKind;

/// A judgement of one or of many numbers.
#[derive(Debug)]
pub struct SharedJudgement {
    judgement: Judgement,
    told: OnceLock<v1::PackedAnswer>,
    encoded: OnceLock<Vec<u8>>,
    json: OnceLock<String>,
    /// This judgement as UNKNOWN, outside the calling hours and without consent.
    withheld: [OnceLock<Arc<SharedJudgement>>; 2],
}

// === impl SharedJudgement ===

impl SharedJudgement {
    /// The judgement.
    pub fn judgement(&self) -> &Judgement {
        &self.judgement
    }

    /// May the numbers be called?
    pub fn verdict(&self) -> Verdict {
        self.judgement.verdict
    }

    /// The same in the words of answers.
    pub fn told(&self) -> &v1::PackedAnswer {
        self.told.get_or_init(|| answer::packed(&self.judgement))
    }

    /// What all answers to these numbers share, encoded.
    pub fn encoded(&self) -> &[u8] {
        self.encoded.get_or_init(|| answer::shared(self).encode_to_vec())
    }

    /// This judgement with the verdict UNKNOWN because of a policy. The evidence stays.
    pub(crate) fn withheld(&self, by: PolicyKind) -> &Arc<SharedJudgement> {
        self.withheld[by as usize].get_or_init(|| {
            let cause = match by {
                PolicyKind::Hours => Cause::OutsideHours,
                PolicyKind::Consent => Cause::NoConsent,
            };
            Arc::new(
                Judgement { verdict: Verdict::Unknown(cause), valid_until_ms: None, ..self.judgement.clone() }.into(),
            )
        })
    }

    /// The same as JSON.
    pub(crate) fn json(&self) -> &str {
        self.json.get_or_init(|| answer::JsonWriter::shared(self))
    }
}

impl From<Judgement> for SharedJudgement {
    fn from(judgement: Judgement) -> SharedJudgement {
        let (told, encoded, json, withheld) = Default::default();
        SharedJudgement { judgement, told, encoded, json, withheld }
    }
}
