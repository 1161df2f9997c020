//! Scores how likely an SMS reply is to be an opt-out, using logistic regression over words, word pairs and character
//! n-grams.

use std::collections::HashMap;

/// The number of training passes over the examples.
const EPOCHS: usize = 12;
const LEARNING_RATE: f32 = 2.0;
/// Character n-grams let a word match its inflections and typos.
const NGRAM_LEN: usize = 4;
/// Words up to this many positions apart form a pair feature.
const MAX_PAIR_DISTANCE: usize = 3;

/// A trained model: one weight for each feature in the training examples.
pub struct Model {
    index: HashMap<String, usize>,
    weights: Vec<f32>,
}

/// Returns the distinct features of a normalized text, which is ASCII. The empty feature is the bias term.
fn features(text: &str) -> Vec<String> {
    let words: Vec<&str> = text.split(' ').collect();
    let mut features = vec![String::new()];
    for (i, word) in words.iter().enumerate() {
        let padded = format!("<{word}>");
        features.extend((NGRAM_LEN..=padded.len()).map(|end| padded[end - NGRAM_LEN..end].to_owned()));
        features.push(format!("={word}"));
        features.extend(words.get(i + 1).map(|next| format!("{word} {next}")));
        features.extend(words[i + 1..].iter().take(MAX_PAIR_DISTANCE).map(|later| format!("{word}+{later}")));
    }
    features.sort_unstable();
    features.dedup();
    features
}

impl Model {
    /// Trains on `(normalized text, is_opt_out)` pairs. Training is deterministic.
    pub fn train(examples: impl Iterator<Item = (String, bool)>) -> Self {
        let mut index = HashMap::new();
        let mut intern = |feature| {
            let next = index.len();
            *index.entry(feature).or_insert(next)
        };
        let mut examples: Vec<(u64, Vec<usize>, bool)> = examples
            .map(|(text, is_opt_out)| {
                let shuffle_key = xxhash_rust::xxh3::xxh3_64(text.as_bytes());
                (shuffle_key, features(&text).into_iter().map(&mut intern).collect(), is_opt_out)
            })
            .collect();
        examples.sort_unstable();
        let mut model = Self { weights: vec![0.0; index.len()], index };
        for (_, feature_ids, is_opt_out) in std::iter::repeat_n(&examples, EPOCHS).flatten() {
            let error = f32::from(u8::from(*is_opt_out)) - model.probability(feature_ids, feature_ids.len());
            let step = LEARNING_RATE * error / (feature_ids.len() as f32).sqrt();
            feature_ids.iter().for_each(|i| model.weights[*i] += step);
        }
        model
    }

    /// Estimates how likely a normalized text is to be an opt-out, from 0 to 1.
    pub fn score(&self, text: &str) -> f32 {
        let all_features = features(text);
        let feature_ids: Vec<usize> =
            all_features.iter().filter_map(|feature| self.index.get(feature).copied()).collect();
        self.probability(&feature_ids, all_features.len())
    }

    fn probability(&self, feature_ids: &[usize], total_features: usize) -> f32 {
        let sum: f32 = feature_ids.iter().map(|i| self.weights[*i]).sum();
        1.0 / (1.0 + (-sum / (total_features as f32).sqrt()).exp())
    }
}
