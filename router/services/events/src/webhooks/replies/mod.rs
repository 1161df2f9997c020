//! What a text reply means, in English, Spanish or French. Pure.
//!
//! The law names some words and counts any other reasonable wording (47 CFR 64.1200(a)(10)). A missed opt-out is a violation, and a
//! wrong one permanently ends a customer's exemptions, so everything in between goes to a person. The phrases in `patterns.txt`
//! decide what they can. A model that learns from `examples.tsv` judges the rest.

mod model;
#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use self::model::Model;

/// Only the start of a longer message is read, which bounds the work, and it needs at least a review.
const MAX_CHARS: usize = 8_192;
/// The scores from which a reply is an opt-out, needs a review, and needs one if it has a word that opt-outs often have.
const CERTAIN: f32 = 0.95;
const POSSIBLE: f32 = 0.3;
const UNLIKELY: f32 = 0.1;
/// Separates clauses. Unlike a period, it is a word to a regular expression.
const BREAK: &str = "_";
/// Emoji that may mean "stop".
const UNFRIENDLY: [char; 12] = ['🛑', '🖕', '👎', '🚫', '⛔', '❌', '✋', '😡', '🤬', '😠', '🙅', '📵'];
/// Typos of "stop" that are no other word. The long keywords tolerate any two typos.
const STOP_TYPOS: [&str; 11] = ["stpo", "sotp", "tsop", "sto", "stip", "stol", "srop", "syop", "dtop", "stob", "st0p"];
/// Words that people run together. A word comes before any that it starts with.
const RUN_TOGETHER: &str = "please pls stop quit dont donot no more calling calls call texting texts text messaging messages contact \
    remove leave alone me it now";
/// Words that are recognized with two neighboring letters swapped, or with one letter missing or repeated.
const COMMON: &str = "contact contacting remove delete cancel calling texting messaging messages number sending anymore interested \
    llamar llamen llamando mensajes appeler arretez";
const LONG_KEYWORDS: [&str; 3] = ["unsubscribe", "desabonner", "desuscribir"];
/// The starts of their opposites, which are within two typos of them.
const SUBSCRIBE: [&str; 6] = ["subs", "resub", "susc", "resusc", "reabon", "sabon"];

/// What a reply is, from the least to the most restrictive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Meaning {
    Other,
    /// It may be an opt-out.
    Review,
    OptOut,
}

/// One expression for each section of `patterns.txt`.
struct Patterns {
    reaction: Regex,
    footer: Regex,
    signature: Regex,
    threat: Regex,
    harmless: Regex,
    request: Regex,
    keyword: Regex,
    everyday: Regex,
    filler: Regex,
    limit: Regex,
    pause: Regex,
    lasting: Regex,
    invitation: Regex,
    callback: Regex,
    hedge: Regex,
    hint: Regex,
    refusal: Regex,
    mention: Regex,
}

static PATTERNS: LazyLock<Patterns> = LazyLock::new(|| {
    let mut macros: Vec<(&str, String)> = Vec::new();
    let mut sections: Vec<(&str, Vec<String>)> = Vec::new();
    for line in include_str!("patterns.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let expand = |text: &str| macros.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value));
        match (line.strip_prefix("== "), line.split_once(" = "), sections.last_mut()) {
            (Some(name), ..) => sections.push((name, Vec::new())),
            (None, Some((name, value)), _) => macros.push((name, format!("(?:{})", expand(value)))),
            (None, None, section) => section.expect("a pattern is in a section").1.push(expand(line)),
        }
    }
    let section = |name: &str| {
        let (_, patterns) = sections.iter().find(|(own, _)| *own == name).expect("the section exists");
        RegexBuilder::new(&format!(r"\b(?:{})\b", patterns.join("|").replace(r"\w", "[a-z0-9]").replace(r"\.", BREAK)))
            .unicode(false)
            .build()
            .expect("the patterns are valid")
    };
    Patterns {
        reaction: section("reaction"),
        footer: section("footer"),
        signature: section("signature"),
        threat: section("threat"),
        harmless: section("harmless"),
        request: section("request"),
        keyword: section("keyword"),
        everyday: section("everyday"),
        filler: section("filler"),
        limit: section("limit"),
        pause: section("pause"),
        lasting: section("lasting"),
        invitation: section("invitation"),
        callback: section("callback"),
        hedge: section("hedge"),
        hint: section("hint"),
        refusal: section("refusal"),
        mention: section("mention"),
    }
});

static MODEL: LazyLock<Model> = LazyLock::new(|| {
    let examples = include_str!("examples.tsv").lines().filter_map(|line| line.split_once('\t'));
    Model::train(examples.map(|(label, text)| (normalize(&text.replace("\\n", "\n")), label == "opt-out")))
});

impl Meaning {
    /// Its name in metrics and responses.
    pub fn as_str(self) -> &'static str {
        match self {
            Meaning::Other => "other",
            Meaning::Review => "review",
            Meaning::OptOut => "opt_out",
        }
    }
}

/// Classifies a message by its visible text, which is first, and its other parts, such as a button's payload.
pub fn classify_parts(parts: &[String]) -> Meaning {
    let of_part = |(at, part): (usize, &String)| match classify(part) {
        // The payload of a button "Cancel appointment" may be "cancel".
        Meaning::OptOut if at > 0 && without(&PATTERNS.everyday, &normalize(part)).is_empty() => Meaning::Review,
        meaning => meaning,
    };
    parts.iter().enumerate().map(of_part).max().unwrap_or(Meaning::Review)
}

/// Classifies a text.
pub fn classify(text: &str) -> Meaning {
    if let Some((end, _)) = text.char_indices().nth(MAX_CHARS) {
        return classify(&text[..end]).max(Meaning::Review);
    }
    let patterns = &*PATTERNS;
    let (own, comment) = without_quotes(text);
    let full = normalize(&own);
    let (unsigned, is_quoting) = (without(&patterns.signature, &full), patterns.footer.is_match(full.as_bytes()));
    let written = without(&patterns.footer, &unsigned);
    let rest = without(&patterns.harmless, &written);
    let has = |pattern: &Regex, text: &str| pattern.is_match(text.as_bytes());
    let is_short = written.split_whitespace().filter(|word| *word != BREAK).count() <= 5;
    let bare = |clause: &str| {
        let words = without(&patterns.filler, clause);
        (has(&patterns.keyword, &words) && !without(&patterns.keyword, &words).contains(char::is_alphanumeric))
            .then(|| has(&patterns.everyday, &words))
    };
    // "Cancel" alone is an opt-out, but as one sentence among many it may be about an order.
    let keyword = rest.split(BREAK).filter_map(bare).map(|is_everyday| is_short || !is_everyday).max();
    let (is_request, is_refusal) = (has(&patterns.request, &rest), has(&patterns.refusal, &rest));
    let (is_hedged, is_limited) = (has(&patterns.hedge, &written), has(&patterns.limit, &written));
    let is_invited = patterns.invitation.is_match(&patterns.request.replace_all(written.as_bytes(), BREAK.as_bytes()));
    let wants_calls = has(&patterns.pause, &written)
        || patterns.callback.is_match(&patterns.request.replace_all(written.as_bytes(), BREAK.as_bytes()));
    let is_lasting = has(&patterns.lasting, &written);
    let is_mentioned = has(&patterns.mention, &rest);
    // A harmless phrase, such as "don't stop", misleads the model, so it is left out unless the model is certain.
    let score = Some(MODEL.score(&written)).filter(|score| *score >= CERTAIN).unwrap_or_else(|| MODEL.score(&rest));
    let is_certain = score >= CERTAIN && is_mentioned && is_refusal && rest == written;
    let is_possible = score >= if is_mentioned { UNLIKELY } else { POSSIBLE } && !rest.is_empty();
    // An everyday keyword is clear as part of a request, as in "We moved away last year, remove my number".
    let is_keyword = keyword.is_some_and(|is_clear| is_clear || (is_request && !is_limited && score >= POSSIBLE));
    let is_doubtful = has(&patterns.hint, &rest)
        || (is_hedged && has(&patterns.keyword, &written))
        || (is_quoting && !written.contains(char::is_alphanumeric))
        // The words after a reaction may refer to its quote, as "yes, that" does to a STOP footer.
        || without(&patterns.signature, &normalize(&comment)).contains(char::is_alphanumeric)
        || is_near_stop(without(&patterns.filler, &rest).trim_matches(['_', ' ']))
        || own.contains(UNFRIENDLY)
        || has_other_script(&own);
    match () {
        () if has(&patterns.threat, &written) => Meaning::OptOut,
        () if is_keyword && !is_hedged && !is_invited => Meaning::OptOut,
        () if keyword.is_some() => Meaning::Review,
        // "Don't call now, try me after 5" and "don't text, call me" still want calls. "Don't call, text me" does not.
        () if is_request && is_limited && is_invited && wants_calls && !is_doubtful && !is_lasting => Meaning::Other,
        () if (is_request || is_certain) && (is_limited || is_invited || is_hedged) => Meaning::Review,
        () if is_request && !is_short && score < UNLIKELY => Meaning::Review,
        () if is_request || is_certain => Meaning::OptOut,
        () if is_doubtful || (is_possible && (is_refusal || !is_invited)) => Meaning::Review,
        () => Meaning::Other,
    }
}

/// Whether it has letters that are not Latin.
fn has_other_script(text: &str) -> bool {
    text.nfkd().any(|letter| letter.is_alphabetic() && letter > '\u{24f}' && !is_combining_mark(letter))
}

/// Whether a whole reply may be a mistyped "stop".
fn is_near_stop(text: &str) -> bool {
    let typos = if text.starts_with("st") && text.ends_with('p') { 2 } else { 1 };
    text.starts_with('s') && strsim::damerau_levenshtein(text, "stop") <= typos
}

/// The text without quoted lines, and without the message that a reaction quotes. Also the part of it that follows a reaction.
fn without_quotes(text: &str) -> (String, String) {
    const QUOTES: [char; 5] = ['"', '“', '”', '«', '»'];
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with('>')).collect();
    let text = if lines.is_empty() { text.into() } else { lines.join("\n") };
    match text.split_once(QUOTES) {
        Some((before, after)) if PATTERNS.reaction.is_match(normalize(before).as_bytes()) => {
            let comment = after_quote(after);
            (format!("{before}\n{comment}"), comment.into())
        }
        _ => (text, String::new()),
    }
}

/// What follows a quote, given the text after its opening mark. The quote may contain others, and so may what follows.
fn after_quote(text: &str) -> &str {
    let (mut depth, mut last) = (1, '"');
    for (at, letter) in text.char_indices() {
        let rest = &text[at + letter.len_utf8()..];
        match letter {
            '“' | '«' => depth += 1,
            '"' if last.is_whitespace() && rest.starts_with(char::is_alphanumeric) => depth += 1,
            '"' | '”' | '»' => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return rest;
        }
        last = letter;
    }
    // A long quote is cut without its closing mark. Where it ends is a guess, which must not hide the sender's own words.
    ["…", "...", "\n"].into_iter().find_map(|mark| text.split_once(mark)).map_or(text, |(_, rest)| rest)
}

/// Lowercase ASCII words without accents, apostrophes or common typos, with [`BREAK`] between clauses.
fn normalize(text: &str) -> String {
    let mut plain = String::new();
    for letter in text.nfkd().filter(|letter| !is_combining_mark(*letter)).flat_map(char::to_lowercase) {
        match letter {
            'a'..='z' | '0'..='9' => plain.push(letter),
            '#' => plain.push_str(" number "),
            '\'' | '’' | '‘' | '`' | '*' | '\u{200b}'..='\u{200d}' | '\u{feff}' => {}
            '.' | ',' | '!' | '?' | ';' | ':' | '\n' | '(' | ')' | '—' | '–' | '~' | '|' => {
                plain.extend([" ", BREAK, " "])
            }
            _ => plain.push(' '),
        }
    }
    let mut words: Vec<&str> = plain.split_whitespace().collect();
    words.dedup_by(|next, last| *next == BREAK && *last == BREAK);
    words.pop_if(|last| *last == BREAK);
    if words.iter().all(|word| word.len() == 1) {
        // "S T O P" and "S.T.O.P."
        return spelled(&words.concat().replace(BREAK, "")).into();
    }
    words.into_iter().flat_map(|word| split(word).unwrap_or_else(|| vec![spelled(word)])).collect::<Vec<_>>().join(" ")
}

/// The parts of words that are run together, as in "dontcallme".
fn split(word: &str) -> Option<Vec<&'static str>> {
    let (mut parts, mut rest) = (Vec::new(), word);
    while !rest.is_empty() {
        let part = RUN_TOGETHER.split(' ').find(|part| rest.starts_with(part))?;
        parts.push(part);
        rest = &rest[part.len()..];
    }
    Some(parts)
}

fn spelled(word: &str) -> &str {
    let mut letters: Vec<char> = word.trim_end_matches(|letter: char| letter.is_ascii_digit()).chars().collect();
    letters.dedup();
    match letters.into_iter().collect::<String>().as_str() {
        "stop" if word != "stoop" => "stop",
        "quit" => "quit",
        _ if STOP_TYPOS.contains(&word) => "stop",
        _ if SUBSCRIBE.iter().any(|start| word.starts_with(start)) => word,
        _ => LONG_KEYWORDS
            .into_iter()
            .find(|keyword| word.len() > 7 && strsim::damerau_levenshtein(word, keyword) <= 2)
            .or_else(|| COMMON.split(' ').find(|common| is_slip(word, common)))
            .unwrap_or(word),
    }
}

/// Whether a word is another one with a slip in its middle. A replaced letter makes real words too often.
fn is_slip(word: &str, of: &str) -> bool {
    let has_same_ends = word.get(..1) == of.get(..1) && (word.len() == of.len() || word.ends_with(&of[of.len() - 1..]));
    has_same_ends
        && word.len() <= of.len() + 1
        && word.chars().all(|letter| of.contains(letter))
        && strsim::damerau_levenshtein(word, of) == 1
        && (word.len() != of.len() || strsim::levenshtein(word, of) == 2)
}

/// The text without its matches.
fn without(pattern: &Regex, text: &str) -> String {
    String::from_utf8_lossy(&pattern.replace_all(text.as_bytes(), b" ".as_slice()))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}
