//! Scores the wordings that no pattern foresees: a logistic regression over words, word pairs and parts of words. Pure.

use std::collections::HashMap;

/// Passes over the examples, and the size of a step.
const EPOCHS: usize = 12;
const RATE: f32 = 2.0;
/// The length of the parts of words, which match other inflections and typos.
const PART: usize = 4;
/// Words that are up to this far apart make a pair.
const REACH: usize = 3;

/// A weight for each feature of the examples.
pub struct Model {
    index: HashMap<String, usize>,
    weights: Vec<f32>,
}

/// The distinct features of a normalized text, which is ASCII.
fn features(text: &str) -> Vec<String> {
    let words: Vec<&str> = text.split(' ').collect();
    let mut found = vec![String::new()];
    for (at, word) in words.iter().enumerate() {
        let marked = format!("<{word}>");
        found.extend((PART..=marked.len()).map(|end| marked[end - PART..end].to_owned()));
        found.push(format!("={word}"));
        found.extend(words.get(at + 1).map(|next| format!("{word} {next}")));
        found.extend(words[at + 1..].iter().take(REACH).map(|later| format!("{word}+{later}")));
    }
    found.sort_unstable();
    found.dedup();
    found
}

impl Model {
    /// Learns from normalized texts, each with whether it is an opt-out. The same examples always give the same model.
    pub fn train(examples: impl Iterator<Item = (String, bool)>) -> Self {
        let mut index = HashMap::new();
        let mut number = |feature| {
            let next = index.len();
            *index.entry(feature).or_insert(next)
        };
        let mut examples: Vec<(u64, Vec<usize>, bool)> = examples
            .map(|(text, is_opt_out)| {
                let order = xxhash_rust::xxh3::xxh3_64(text.as_bytes());
                (order, features(&text).into_iter().map(&mut number).collect(), is_opt_out)
            })
            .collect();
        examples.sort_unstable();
        let mut model = Self { weights: vec![0.0; index.len()], index };
        for (_, known, is_opt_out) in std::iter::repeat_n(&examples, EPOCHS).flatten() {
            let error = f32::from(u8::from(*is_opt_out)) - model.probability(known, known.len());
            let step = RATE * error / (known.len() as f32).sqrt();
            known.iter().for_each(|at| model.weights[*at] += step);
        }
        model
    }

    /// How much a normalized text is like the opt-outs, from 0 to 1.
    pub fn score(&self, text: &str) -> f32 {
        let all = features(text);
        let known: Vec<usize> = all.iter().filter_map(|feature| self.index.get(feature).copied()).collect();
        self.probability(&known, all.len())
    }

    fn probability(&self, known: &[usize], count: usize) -> f32 {
        let sum: f32 = known.iter().map(|at| self.weights[*at]).sum();
        1.0 / (1.0 + (-sum / (count as f32).sqrt()).exp())
    }
}
