//! The JSON response to a bulk check.

use dnc_core::verdict::Verdict;
use dnc_pipeline::BulkResult;
use dnc_proto::json::CheckAnswer;
use dnc_read::answer::{JsonWriter, invalid_number, malformed};
use jiff::Timestamp;
use serde::Serialize;
use utoipa::ToSchema;

/// The start of the response.
const WHOLE: &str = r#"{"results":["#;

/// The response to a bulk check.
#[derive(Serialize, ToSchema)]
#[schema(as = BulkAnswer)]
pub struct BulkShown<'a> {
    /// One result per number, in request order.
    results: Vec<CheckAnswer<'a>>,
    total_checked: usize,
    /// How many numbers must not be called (`on_dnc_list` is true). Includes `total_unknown` and `total_errors`.
    total_on_list: usize,
    /// How many numbers are UNKNOWN.
    total_unknown: usize,
    /// How many inputs are not valid phone numbers.
    total_errors: usize,
    /// The catalog revision used to evaluate all of the numbers.
    revision: u64,
    checked_at: Timestamp,
    #[serde(skip_serializing_if = "str::is_empty")]
    call_id: &'a str,
}

/// A [`BulkShown`] of what was judged of these texts, written.
pub fn write(judged: &BulkResult, texts: &[String], call_id: &str) -> Vec<u8> {
    let mut json = Vec::with_capacity(texts.len() * JsonWriter::USUAL_BYTES);
    json.extend_from_slice(WHOLE.as_bytes());
    let (mut clear, mut unknown, mut errors) = (0, 0, 0);
    let writer = JsonWriter::new(judged.revision, judged.checked_at, "");
    for (at, (item, text)) in judged.items.iter().zip(texts).enumerate() {
        if at > 0 {
            json.push(b',');
        }
        match item {
            Ok(answer) => {
                clear += usize::from(answer.verdict() == Verdict::Clear);
                unknown += usize::from(matches!(answer.verdict(), Verdict::Unknown(_)));
                writer.write(answer, &mut json);
            }
            Err(why) => {
                errors += 1;
                let (why, none) = (invalid_number(*why), String::new());
                let answer = malformed(text, why, none, judged.revision, judged.checked_at);
                json.extend_from_slice(plain(&CheckAnswer::of(&answer)).as_bytes());
            }
        }
    }
    let around = plain(&BulkShown {
        results: Vec::new(),
        total_checked: texts.len(),
        total_on_list: texts.len() - clear,
        total_unknown: unknown,
        total_errors: errors,
        revision: judged.revision,
        checked_at: judged.checked_at,
        call_id,
    });
    json.extend_from_slice(around.strip_prefix(WHOLE).expect("the results come first").as_bytes());
    json
}

fn plain(shown: &impl Serialize) -> String {
    serde_json::to_string(shown).expect("texts and numbers can be written")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use dnc_cluster::testing::{clear, listed, number};
    use dnc_core::number::NumberError;
    use dnc_core::verdict::Judgement;
    use dnc_read::answer::Answer;
    use dnc_read::judgement::SharedJudgement;

    use super::*;

    #[test]
    fn what_is_copied_is_what_would_be_written_for_each_number() {
        let (revision, checked_at) = (7, Timestamp::UNIX_EPOCH);
        let judgements = [listed("federal"), clear("federal"), Judgement::unavailable()]
            .map(|judgement| Arc::new(SharedJudgement::from(judgement)));
        let texts: Vec<String> =
            (0..20).map(|at| if at % 5 == 4 { format!("no \"{at}\"") } else { format!("20155501{at:02}") }).collect();
        let item = |(at, text): (usize, &String)| match at % 5 {
            4 => Err(NumberError::Letter),
            _ => Ok(Answer {
                number: number(text),
                judged: Arc::clone(&judgements[at % 3]),
                revision,
                checked_at,
                policy: Default::default(),
            }),
        };
        let judged = BulkResult { revision, checked_at, items: texts.iter().enumerate().map(item).collect() };
        let answers: Vec<_> = judged
            .items
            .iter()
            .zip(&texts)
            .map(|(item, text)| match item {
                Ok(answer) => answer.clone().into_message(String::new()),
                Err(why) => malformed(text, invalid_number(*why), String::new(), revision, checked_at),
            })
            .collect();
        let whole = BulkShown {
            results: answers.iter().map(CheckAnswer::of).collect(),
            total_checked: 20,
            total_on_list: 15,
            total_unknown: 5,
            total_errors: 4,
            revision,
            checked_at,
            call_id: "a \"call\"",
        };
        assert_eq!(String::from_utf8_lossy(&write(&judged, &texts, whole.call_id)), plain(&whole));
    }
}
