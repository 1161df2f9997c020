//! Classifies a text reply in English, Spanish or French as an opt-out, a possible opt-out, or neither. Does no I/O.
//!
//! The FCC's rule lists opt-out keywords and also accepts any other reasonable wording (47 CFR 64.1200(a)(10)). A
//! missed opt-out is a violation, and a false one permanently revokes a customer's exemptions, so ambiguous replies go
//! to a person for review. The phrases in `patterns.txt` decide the clear cases, and a model trained on `examples.tsv`
//! scores the rest.

mod model;
#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use self::model::Model;

/// A longer message is truncated to bound the work, and is classified as at least `Review`.
const MAX_CHARS: usize = 8_192;
/// Minimum model scores, in order: for an opt-out, for a review, and for a review if the reply has a word that is
/// common in opt-outs.
const MIN_OPT_OUT_SCORE: f32 = 0.95;
const MIN_REVIEW_SCORE: f32 = 0.3;
const MIN_PLAUSIBLE_SCORE: f32 = 0.1;
/// Separates clauses in normalized text. Unlike a period, it is a regex word character.
const BREAK: &str = "_";
/// Emoji that may mean "stop".
const STOP_EMOJI: [char; 12] = ['🛑', '🖕', '👎', '🚫', '⛔', '❌', '✋', '😡', '🤬', '😠', '🙅', '📵'];
/// Typos of "stop" that are not real words. `LONG_KEYWORDS` tolerate any 2 typos instead.
const STOP_TYPOS: [&str; 11] = ["stpo", "sotp", "tsop", "sto", "stip", "stol", "srop", "syop", "dtop", "stob", "st0p"];
/// Words that people type without spaces. A word must come before any word that is its prefix.
const RUN_TOGETHER: &str = "please pls stop quit dont donot no more calling calls call texting texts text messaging messages contact \
    remove leave alone me it now";
/// Words that are recognized with two neighboring letters swapped, or with one letter missing or repeated.
const TYPO_TOLERANT_WORDS: &str = "contact contacting remove delete cancel calling texting messaging messages number sending anymore interested \
    llamar llamen llamando mensajes appeler arretez";
const LONG_KEYWORDS: [&str; 3] = ["unsubscribe", "desabonner", "desuscribir"];
/// Prefixes of the opposites of `LONG_KEYWORDS`, which are within 2 typos of them and must not be corrected.
const SUBSCRIBE_PREFIXES: [&str; 6] = ["subs", "resub", "susc", "resusc", "reabon", "sabon"];

/// The classification of a reply, ordered from least to most restrictive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplyIntent {
    Other,
    /// A possible opt-out, which a person must review.
    Review,
    OptOut,
}

/// One regex for each section of `patterns.txt`. The less obvious ones:
///
/// - `reaction`: the prefix of a quoted message, such as "Liked".
/// - `footer`: the business's own opt-out instructions, quoted back.
/// - `threat`: opt-outs that look negated or limited.
/// - `request`, `invitation`, `callback`: a request for no contact, for contact, and for a phone call.
/// - `everyday`: keywords that often mean something else in a longer message.
/// - `limit`, `pause`, `lasting`: a request is limited to a time or channel, is clearly temporary, or is permanent.
/// - `hedge`: phrases that may withdraw the request or make it a question.
/// - `hint`: phrases that are not requests but need a review.
/// - `refusal`, `mention`: negative wording, and words that are common in opt-outs. A high model score needs both to
///   count as an opt-out.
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
        let (_, patterns) =
            sections.iter().find(|(section_name, _)| *section_name == name).expect("the section exists");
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

impl ReplyIntent {
    /// The name used in metrics and API responses.
    pub fn as_str(self) -> &'static str {
        match self {
            ReplyIntent::Other => "other",
            ReplyIntent::Review => "review",
            ReplyIntent::OptOut => "opt_out",
        }
    }
}

/// Classifies a message by its visible text, which is first, and its other parts, such as a button's payload.
pub fn classify_parts(parts: &[String]) -> ReplyIntent {
    let classify_part = |(index, part): (usize, &String)| match classify(part) {
        // The payload of a button "Cancel appointment" may be "cancel".
        ReplyIntent::OptOut if index > 0 && strip(&PATTERNS.everyday, &normalize(part)).is_empty() => {
            ReplyIntent::Review
        }
        intent => intent,
    };
    parts.iter().enumerate().map(classify_part).max().unwrap_or(ReplyIntent::Review)
}

/// Classifies a single piece of text.
pub fn classify(text: &str) -> ReplyIntent {
    if let Some((end, _)) = text.char_indices().nth(MAX_CHARS) {
        return classify(&text[..end]).max(ReplyIntent::Review);
    }
    let patterns = &*PATTERNS;
    let (own_text, comment) = without_quotes(text);
    let full = normalize(&own_text);
    let (without_signature, is_quoting) =
        (strip(&patterns.signature, &full), patterns.footer.is_match(full.as_bytes()));
    let body = strip(&patterns.footer, &without_signature);
    let rest = strip(&patterns.harmless, &body);
    let has = |pattern: &Regex, text: &str| pattern.is_match(text.as_bytes());
    let is_short = body.split_whitespace().filter(|word| *word != BREAK).count() <= 5;
    let bare_keyword = |clause: &str| {
        let words = strip(&patterns.filler, clause);
        (has(&patterns.keyword, &words) && !strip(&patterns.keyword, &words).contains(char::is_alphanumeric))
            .then(|| has(&patterns.everyday, &words))
    };
    // "Cancel" alone is an opt-out, but as one sentence among many it may be about an order.
    let keyword = rest.split(BREAK).filter_map(bare_keyword).map(|is_everyday| is_short || !is_everyday).max();
    let (is_request, is_refusal) = (has(&patterns.request, &rest), has(&patterns.refusal, &rest));
    let (is_hedged, is_limited) = (has(&patterns.hedge, &body), has(&patterns.limit, &body));
    let is_invited = patterns.invitation.is_match(&patterns.request.replace_all(body.as_bytes(), BREAK.as_bytes()));
    let wants_calls = has(&patterns.pause, &body)
        || patterns.callback.is_match(&patterns.request.replace_all(body.as_bytes(), BREAK.as_bytes()));
    let is_lasting = has(&patterns.lasting, &body);
    let is_mentioned = has(&patterns.mention, &rest);
    // A harmless phrase, such as "don't stop", misleads the model, so it is left out unless the model is certain.
    let score =
        Some(MODEL.score(&body)).filter(|score| *score >= MIN_OPT_OUT_SCORE).unwrap_or_else(|| MODEL.score(&rest));
    let is_certain = score >= MIN_OPT_OUT_SCORE && is_mentioned && is_refusal && rest == body;
    let is_possible = score >= if is_mentioned { MIN_PLAUSIBLE_SCORE } else { MIN_REVIEW_SCORE } && !rest.is_empty();
    // An everyday keyword is clear as part of a request, as in "We moved away last year, remove my number".
    let is_keyword =
        keyword.is_some_and(|is_clear| is_clear || (is_request && !is_limited && score >= MIN_REVIEW_SCORE));
    let is_ambiguous = has(&patterns.hint, &rest)
        || (is_hedged && has(&patterns.keyword, &body))
        || (is_quoting && !body.contains(char::is_alphanumeric))
        // The words after a reaction may refer to its quote, as "yes, that" does to a STOP footer.
        || strip(&patterns.signature, &normalize(&comment)).contains(char::is_alphanumeric)
        || is_near_stop(strip(&patterns.filler, &rest).trim_matches(['_', ' ']))
        || own_text.contains(STOP_EMOJI)
        || has_non_latin_letters(&own_text);
    match () {
        () if has(&patterns.threat, &body) => ReplyIntent::OptOut,
        () if is_keyword && !is_hedged && !is_invited => ReplyIntent::OptOut,
        () if keyword.is_some() => ReplyIntent::Review,
        // "Don't call now, try me after 5" and "don't text, call me" still want calls. "Don't call, text me" does not.
        () if is_request && is_limited && is_invited && wants_calls && !is_ambiguous && !is_lasting => {
            ReplyIntent::Other
        }
        () if (is_request || is_certain) && (is_limited || is_invited || is_hedged) => ReplyIntent::Review,
        () if is_request && !is_short && score < MIN_PLAUSIBLE_SCORE => ReplyIntent::Review,
        () if is_request || is_certain => ReplyIntent::OptOut,
        () if is_ambiguous || (is_possible && (is_refusal || !is_invited)) => ReplyIntent::Review,
        () => ReplyIntent::Other,
    }
}

fn has_non_latin_letters(text: &str) -> bool {
    text.nfkd().any(|letter| letter.is_alphabetic() && letter > '\u{24f}' && !is_combining_mark(letter))
}

/// Whether a whole reply may be a mistyped "stop".
fn is_near_stop(text: &str) -> bool {
    let typos = if text.starts_with("st") && text.ends_with('p') { 2 } else { 1 };
    text.starts_with('s') && strsim::damerau_levenshtein(text, "stop") <= typos
}

/// Removes quoted lines and the message that a reaction (such as `Liked "..."`) quotes. Returns the sender's own text,
/// and separately the part of it that follows the reaction.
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

/// Returns the text after the closing quotation mark, given the text after the opening one. Quotes may be nested, and
/// more may follow.
fn after_quote(text: &str) -> &str {
    let (mut depth, mut last) = (1, '"');
    for (index, letter) in text.char_indices() {
        let rest = &text[index + letter.len_utf8()..];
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
    // A long quote is truncated and has no closing mark. Guess where it ends, without hiding the sender's own words.
    ["…", "...", "\n"].into_iter().find_map(|mark| text.split_once(mark)).map_or(text, |(_, rest)| rest)
}

/// Converts text to lowercase ASCII words without accents, apostrophes or common typos, with [`BREAK`] between clauses.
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
        return correct_spelling(&words.concat().replace(BREAK, "")).into();
    }
    words
        .into_iter()
        .flat_map(|word| split_joined_words(word).unwrap_or_else(|| vec![correct_spelling(word)]))
        .collect::<Vec<_>>()
        .join(" ")
}

/// Splits words that are run together, as in "dontcallme". Returns `None` unless all parts are known.
fn split_joined_words(word: &str) -> Option<Vec<&'static str>> {
    let (mut parts, mut rest) = (Vec::new(), word);
    while !rest.is_empty() {
        let part = RUN_TOGETHER.split(' ').find(|part| rest.starts_with(part))?;
        parts.push(part);
        rest = &rest[part.len()..];
    }
    Some(parts)
}

fn correct_spelling(word: &str) -> &str {
    let mut letters: Vec<char> = word.trim_end_matches(|letter: char| letter.is_ascii_digit()).chars().collect();
    letters.dedup();
    match letters.into_iter().collect::<String>().as_str() {
        "stop" if word != "stoop" => "stop",
        "quit" => "quit",
        _ if STOP_TYPOS.contains(&word) => "stop",
        _ if SUBSCRIBE_PREFIXES.iter().any(|start| word.starts_with(start)) => word,
        _ => LONG_KEYWORDS
            .into_iter()
            .find(|keyword| word.len() > 7 && strsim::damerau_levenshtein(word, keyword) <= 2)
            .or_else(|| TYPO_TOLERANT_WORDS.split(' ').find(|common| is_typo_of(word, common)))
            .unwrap_or(word),
    }
}

/// Whether `word` is `target` with a swapped, missing or repeated inner letter. Substitutions do not count, because
/// they often form real words.
fn is_typo_of(word: &str, target: &str) -> bool {
    let has_same_ends =
        word.get(..1) == target.get(..1) && (word.len() == target.len() || word.ends_with(&target[target.len() - 1..]));
    has_same_ends
        && word.len() <= target.len() + 1
        && word.chars().all(|letter| target.contains(letter))
        && strsim::damerau_levenshtein(word, target) == 1
        && (word.len() != target.len() || strsim::levenshtein(word, target) == 2)
}

/// Removes all matches of `pattern` and collapses whitespace.
fn strip(pattern: &Regex, text: &str) -> String {
    String::from_utf8_lossy(&pattern.replace_all(text.as_bytes(), b" ".as_slice()))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}
