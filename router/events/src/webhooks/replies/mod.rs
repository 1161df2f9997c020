//! What a text reply means, in English, Spanish or French. Pure.
//!
//! The law names some words and counts any other reasonable wording (47 CFR 64.1200(a)(10)). A missed opt-out is a violation, and a
//! wrong one permanently ends a customer's exemptions, so everything in between goes to a person. The phrases are in `patterns.txt`.

#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// Longer messages are cut, which bounds the work.
const MAX_CHARS: usize = 2_000;
/// Emoji that may mean "stop".
const UNFRIENDLY: [char; 12] = ['🛑', '🖕', '👎', '🚫', '⛔', '❌', '✋', '😡', '🤬', '😠', '🙅', '📵'];
/// Typos of "stop" that are no other word. The long keywords tolerate any two typos.
const STOP_TYPOS: [&str; 11] = ["stpo", "sotp", "tsop", "sto", "stip", "stol", "srop", "syop", "dtop", "stob", "st0p"];
/// Words that people run together. A word comes before any that it starts with.
const RUN_TOGETHER: &str = "please pls stop quit dont donot no more calling calls call texting texts text messaging messages contact \
    remove leave alone me it now";
const LONG_KEYWORDS: [&str; 3] = ["unsubscribe", "desabonner", "desuscribir"];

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
    invitation: Regex,
    hedge: Regex,
    hint: Regex,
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
        RegexBuilder::new(&format!(r"\b(?:{})\b", patterns.join("|")))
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
        invitation: section("invitation"),
        hedge: section("hedge"),
        hint: section("hint"),
    }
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

/// Classifies a reply.
pub fn classify(text: &str) -> Meaning {
    let text: String = text.chars().take(MAX_CHARS).collect();
    let patterns = &*PATTERNS;
    let own = without_quotes(&text);
    let full = normalize(&own);
    let (unsigned, is_quoting) = (without(&patterns.signature, &full), patterns.footer.is_match(full.as_bytes()));
    let written = without(&patterns.footer, &unsigned);
    let rest = without(&patterns.harmless, &written);
    let has = |pattern: &Regex, text: &str| pattern.is_match(text.as_bytes());
    let is_unreadable = own
        .nfkd()
        .filter(|letter| letter.is_alphabetic())
        .any(|letter| letter > '\u{24f}' && !is_combining_mark(letter));
    let is_only_footer = is_quoting && !written.contains(char::is_alphanumeric);
    let bare = |clause: &str| {
        let words = without(&patterns.filler, clause);
        (has(&patterns.keyword, &words) && !without(&patterns.keyword, &words).contains(char::is_alphanumeric))
            .then(|| has(&patterns.everyday, &words))
    };
    let is_short = written.split_whitespace().filter(|word| *word != ".").count() <= 5;
    // "Cancel" alone is an opt-out, but as one sentence among many it may be about an order.
    let keyword = rest.split('.').filter_map(bare).map(|is_everyday| is_short || !is_everyday).max();
    let is_request = has(&patterns.request, &rest);
    let is_invited = has(&patterns.invitation, &without(&patterns.request, &written));
    match () {
        () if has(&patterns.threat, &written) => Meaning::OptOut,
        () if keyword == Some(true) && !has(&patterns.hedge, &written) && !is_invited => Meaning::OptOut,
        () if keyword.is_some() => Meaning::Review,
        () if is_request && has(&patterns.limit, &written) => {
            if is_invited {
                Meaning::Other
            } else {
                Meaning::Review
            }
        }
        () if is_request && (is_invited || has(&patterns.hedge, &written)) => Meaning::Review,
        () if is_request => Meaning::OptOut,
        () if has(&patterns.hedge, &written) && has(&patterns.keyword, &written) => Meaning::Review,
        () if has(&patterns.hint, &rest) || own.contains(UNFRIENDLY) || is_unreadable || is_only_footer => {
            Meaning::Review
        }
        () => Meaning::Other,
    }
}

/// The text without quoted lines, and without the message that a reaction quotes.
fn without_quotes(text: &str) -> String {
    const QUOTES: [char; 5] = ['"', '“', '”', '«', '»'];
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with('>')).collect();
    let text = if lines.is_empty() { text.into() } else { lines.join("\n") };
    let Some((before, after)) = text.split_once(QUOTES) else { return text };
    if !PATTERNS.reaction.is_match(normalize(before).as_bytes()) {
        return text;
    }
    // A long quote is cut without its closing mark.
    format!("{before}\n{}", after.rsplit_once(QUOTES).map_or("", |(_, rest)| rest))
}

/// Lowercase ASCII words without accents, apostrophes or common typos, with ` . ` between clauses.
fn normalize(text: &str) -> String {
    let mut plain = String::new();
    for letter in text.nfkd().filter(|letter| !is_combining_mark(*letter)).flat_map(char::to_lowercase) {
        match letter {
            'a'..='z' | '0'..='9' => plain.push(letter),
            '#' => plain.push_str(" number "),
            '\'' | '’' | '‘' | '`' | '*' | '\u{200b}'..='\u{200d}' | '\u{feff}' => {}
            '.' | ',' | '!' | '?' | ';' | ':' | '\n' | '(' | ')' | '—' | '–' | '~' | '|' => plain.push_str(" . "),
            _ => plain.push(' '),
        }
    }
    let mut words: Vec<&str> = plain.split_whitespace().collect();
    words.dedup_by(|next, last| *next == "." && *last == ".");
    if words.iter().all(|word| word.len() == 1) {
        // "S T O P" and "S.T.O.P."
        return spelled(&words.concat().replace('.', "")).into();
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
        _ if word.starts_with("subs") || word.starts_with("resub") => word,
        _ => LONG_KEYWORDS
            .into_iter()
            .find(|keyword| word.len() > 7 && strsim::damerau_levenshtein(word, keyword) <= 2)
            .unwrap_or(word),
    }
}

/// The text without its matches.
fn without(pattern: &Regex, text: &str) -> String {
    String::from_utf8_lossy(&pattern.replace_all(text.as_bytes(), b" ".as_slice()))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}
