//! Whether a text message asks not to be contacted. Pure.
//!
//! The law names some words and counts any other reasonable wording (47 CFR 64.1200(a)(10)). An opt-out too many is removed again, and
//! one too few is a violation, so this leans to yes.

/// A message that is one of these, besides [`FILLERS`], is an opt-out. Within a sentence they can mean something else.
const KEYWORDS: &str = "stop stopall quit end cancel revoke remove alto parar basta arret";
const FILLERS: &str = "please pls plz now all me it this these them thanks thank thx you just i want to the my ok no and \
    text texts texting message messages call calls calling number subscription consent por favor";
/// These are one wherever they stand.
const PHRASES: [&str; 9] = [
    "unsubscribe",
    "opt out",
    "optout",
    "opt me out",
    "remove me",
    "remove my number",
    "take me off",
    "lose my number",
    "leave me alone",
];
/// And so is one of the first with one of the second behind it.
const REFUSALS: [&str; 7] = ["stop", "quit", "do not", "dont", "never", "no more", "revoke"];
const CONTACT: [&str; 8] = ["call", "text", "messag", "contact", "send", "bother", "spam", "my consent"];

/// Whether it does.
pub fn is_opt_out(text: &str) -> bool {
    let text = text.to_lowercase().replace(['\'', '’'], "");
    let words: Vec<&str> =
        text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let is_among = |list: &str, word: &str| list.split_whitespace().any(|known| known == word);
    let mut meant = words.iter().filter(|word| !is_among(FILLERS, word)).peekable();
    let only_keywords = meant.peek().is_some() && meant.all(|word| is_among(KEYWORDS, word));
    // "Stop, wrong number", but not "stop by at noon".
    let begins_with_stop = matches!(words[..], ["stop", next, ..] if !is_among("by in at over", next));
    let line = format!(" {} ", words.join(" "));
    only_keywords
        || begins_with_stop
        || PHRASES.iter().any(|phrase| line.contains(&format!(" {phrase} ")))
        || REFUSALS.iter().any(|refusal| CONTACT.iter().any(|contact| line.contains(&format!(" {refusal} {contact}"))))
}
