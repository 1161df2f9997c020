//! What the columns of a table hold, by their names.

use super::sample::Content;

/// Parts of a name that stand for phone numbers, whatever else it says.
const PHONE: [&str; 8] = ["phone", "telefon", "telefón", "mobile", "cellular", "landline", "msisdn", "rufnummer"];
/// The same, as a word of its own.
const PHONE_WORDS: [&str; 5] = ["tel", "cell", "mobil", "handy", "ph"];
/// Names that are the number's own, without a word for phones.
const NUMBER: [&str; 6] = ["number", "numbers", "contactnumber", "contactnumbers", "e164", "e.164"];
/// What a column is that says something about a phone, and holds no number.
const ABOUT: [&str; 21] = [
    "type",
    "types",
    "code",
    "codes",
    "ext",
    "extension",
    "status",
    "carrier",
    "country",
    "count",
    "date",
    "id",
    "source",
    "provider",
    "label",
    "flag",
    "operator",
    "network",
    "timezone",
    "reason",
    "description",
];
/// Whose number it is: perhaps that of the caller, who is not to be listed.
const PARTIES: [&str; 9] = ["from", "to", "caller", "callee", "agent", "sender", "recipient", "our", "own"];
const CALLING_CODE: [&str; 8] =
    ["countrycode", "callingcode", "dialcode", "dialingcode", "diallingcode", "phonecode", "isdcode", "phonecountry"];
const NOT_TO_CALL: [&str; 9] = [
    "donotcall",
    "donotallowphone",
    "donotphone",
    "donotcontact",
    "optout",
    "optedout",
    "unsubscribed",
    "verdict",
    "resultcode",
];
/// What else than calls a person may have asked for, or not: a flag about these says nothing of calls.
const NOT_CALLS: [&str; 8] = ["email", "emails", "mail", "mailing", "sms", "text", "fax", "newsletter"];
const MAY_CALL: [&str; 5] = ["maycall", "oktocall", "callable", "optin", "optedin"];
/// The names of columns that make a table a list of changes; `opstype` is India's.
const ACTION: [&str; 8] =
    ["action", "actiontype", "change", "changetype", "operation", "operationtype", "opstype", "optype"];

/// Words for columns whose digits are plainly not numbers to call.
const UNRELATED: &str = "order account acct id uuid guid fax ssn social invoice case ticket policy ref reference zip postal \
    postcode npi ein tin tax serial sku upc isbn tracking amount balance price total revenue loan card routing license claim \
    confirmation transaction employee member membership date time timestamp created updated dob ip note notes comment \
    comments description reason proof source because";
/// Words for the parties of a call, in names that have no word for a phone.
const LINES: &str = "callerid cid ani dnis did outbound originator originating src";
/// Parts of names of columns that mark a person who must not be called, but do not select rows.
const WARNINGS: &str =
    "litigat plaintiff complain blacklist blocklist blocked suppress unsub optout optedout donotcall revoked";
/// The words that flag and phone columns have in common with all others of their kind.
const GENERIC: &str =
    "dnc do not call calls contact allow opt opted out in may ok to callable flag is on phone number no tel telephone";

/// What a column holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Phone numbers.
    Number {
        /// Whose they are is not sure.
        of_party: bool,
    },
    /// The area code of the numbers.
    AreaCode,
    /// Their country.
    Country,
    /// Whether the row's number must not be called; or, if `callable`, whether it may.
    Flag { callable: bool },
    /// Whether the number comes on a list or goes off it.
    Action,
    /// An opt-out date, a litigator mark or similar.
    Warning,
    /// A status in the sender's own vocabulary.
    Status,
    /// A party of a call. If it contains numbers, they may be the company's own.
    Party,
    /// Plainly not numbers to call, whatever its digits look like.
    Unrelated,
    /// Anything else.
    Other,
}

/// A column's name as it is compared.
pub(super) fn normal(name: &str) -> String {
    name.chars().filter(|c| !c.is_whitespace() && !matches!(c, '_' | '-')).flat_map(char::to_lowercase).collect()
}

// === impl Role ===

impl Role {
    /// What a column of this name holds.
    pub fn of(name: &str) -> Self {
        // A sentence, or a row of numbers, is no name.
        if name.len() > 64 || name.bytes().filter(u8::is_ascii_digit).count() >= 7 {
            return Self::Other;
        }
        let normal = normal(name);
        let words = words(name);
        let is_in = |list: &[&str]| list.iter().any(|known| normal.contains(known));
        let has_word = |list: &[&str]| words.iter().any(|word| list.contains(&word.as_str()));
        let stem = PHONE.iter().find(|stem| normal.contains(**stem));
        let about = stem.is_some_and(|stem| ABOUT.contains(&normal.replacen(stem, "", 1).as_str())) || has_word(&ABOUT);
        let is_flag = !has_word(&["date", "time", "timestamp", "ip", "reason", "source", "id"])
            && !has_word(&NOT_CALLS)
            && !normal.contains("email");
        let has_any = |list: &str| words.iter().any(|word| is_among(list, word));
        let is_email = normal.contains("email") || has_word(&["mail", "newsletter"]);
        let is_warning = (has_word(&["dnc", "stop", "stopped"])
            || WARNINGS.split(' ').any(|part| normal.contains(part)))
            && !has_word(&NOT_CALLS)
            && !has_word(&["reason", "source", "id", "type", "ip", "checked", "check", "scrub", "scrubbed"]);
        match () {
            () if ACTION.contains(&normal.as_str()) => Self::Action,
            () if normal == "npa" || normal.contains("areacode") => Self::AreaCode,
            () if normal == "country" || is_in(&CALLING_CODE) => Self::Country,
            () if is_in(&NOT_TO_CALL) && is_flag => Self::Flag { callable: false },
            () if is_in(&MAY_CALL) && is_flag => Self::Flag { callable: true },
            () if !about && (stem.is_some() || has_word(&PHONE_WORDS)) => Self::Number { of_party: has_word(&PARTIES) },
            () if NUMBER.contains(&normal.as_str()) => Self::Number { of_party: false },
            () if has_word(&["dnc"]) && is_flag && !has_word(&["type"]) => Self::Flag { callable: false },
            () if is_warning && !is_email => Self::Warning,
            () if has_any(LINES) || normal.contains("callerid") => Self::Party,
            () if has_any(UNRELATED) || (is_email && has_word(&["status", "marketing"])) => Self::Unrelated,
            () if has_word(&["status", "subscription", "disposition"]) && !is_email => Self::Status,
            () if has_word(&PARTIES) && !is_email => Self::Party,
            () => Self::Other,
        }
    }
}

fn is_among(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

pub(super) fn mentions_dnc(name: &str) -> bool {
    words(name).iter().any(|word| word == "dnc")
}

pub(super) fn is_text_message(name: &str) -> bool {
    words(name).iter().any(|word| is_among("sms text whatsapp", word))
}

/// Whether a column is about email, mail or text messages.
pub(super) fn is_other_channel(name: &str) -> bool {
    normal(name).contains("email") || words(name).iter().any(|word| NOT_CALLS.contains(&word.as_str()))
}

/// The value of a cell that says only yes or no.
pub(super) fn yes_or_no(text: &str) -> Option<bool> {
    let is_approval = is_among("approved confirmed granted accepted remove delete", &normal(text));
    is_approval.then_some(true).or_else(|| bars(text, false).filter(|yes| bars(text, true) == Some(!yes)))
}

/// The answer that approves a removal in a column of this name: yes for `Remove`, no for `Keep`.
pub(super) fn approving_answer(name: &str) -> Option<bool> {
    let has = |list: &str| words(name).iter().any(|word| is_among(list, word));
    let keeps = has("keep retain stay hold denied rejected");
    let removes = has("remove delete approved approval approve consent consented confirmed permission status decision");
    (keeps != removes).then_some(removes != has("not dont don never"))
}

/// Whether a column's whole name asks whether to remove a row.
pub(super) fn asks_for_approval(name: &str) -> bool {
    is_among("remove delete approved approval approve confirmed", &normal(name))
}

/// Whether a status says that a request was not granted, or not yet.
pub(super) fn denies(text: &str) -> bool {
    is_among(
        "no false denied rejected declined refused notapproved pending onhold inreview underreview donotremove keep canceled cancelled",
        &normal(text),
    )
}

/// Whether the name of a file or sheet says that its people may be called.
pub(super) fn names_callable_people(name: &str) -> bool {
    let name = format!(" {} ", words(name.rsplit('/').next().unwrap_or(name)).join(" "));
    let has = |phrases: &[&str]| phrases.iter().any(|phrase| name.contains(&format!(" {phrase} ")));
    has(&["subscribed", "opted in", "opt in", "opt ins", "optin", "optins", "callable", "ok to call"])
        && !has(&["un", "not"])
}

/// The words that tell which phone a column is about: `home` for both `Home Phone` and `DNC_Home`.
pub(super) fn owner_words(name: &str) -> Vec<String> {
    let words = words(name).into_iter().filter(|word| !is_among(GENERIC, word));
    words.map(|word| if word == "cell" { "mobile".into() } else { word }).collect()
}

/// The words that tell whose area code a column has: `home` for `Home Area Code`.
pub(super) fn area_owner_words(name: &str) -> Vec<String> {
    owner_words(name).into_iter().filter(|word| !is_among("area code areacode npa", word)).collect()
}

/// Whether numbers in a column of this unrelated name are still not for calling: fax numbers, and numbers in notes.
pub(super) fn is_never_called(name: &str) -> bool {
    let is_either = name.contains('/') || words(name).iter().any(|word| word == "or");
    words(name).iter().any(|word| {
        (word == "fax" && !is_either)
            || is_among("note notes comment comments description reason proof source because", word)
    })
}

/// Whether a name is that of a figure about a phone, such as `Phone Attempts`.
pub(super) fn is_statistic(name: &str) -> bool {
    words(name).iter().any(|word| is_among("score attempts tries calls zone rank rating priority updated", word))
}

/// Whether a column without a name marks rows as added or deleted.
pub(super) fn is_deletion(content: &Content<'_>) -> bool {
    let deletes = |cell: &str| is_among("d del delete deleted remove removed", &normal(cell));
    content.any(deletes) && content.all(|cell| deletes(cell) || is_among("a add added", &normal(cell)))
}

/// Whether a status means that its number must not be called. `None` if its meaning is unknown.
pub(super) fn status_bars(text: &str) -> Option<bool> {
    match normal(text).as_str() {
        "dncl" | "dncc" | "stop" | "stopped" | "blocked" | "suppressed" | "unsubscribe" | "donotcontact"
        | "litigator" => Some(true),
        "resubscribed" | "neversubscribed" | "notsubscribed" | "nonsubscribed" | "consented" | "oktocall"
        | "callable" => Some(false),
        // Yes, no and single letters have no fixed meaning here.
        word => bars(word, false).filter(|barred| word.len() > 1 && bars(word, true) == Some(*barred)),
    }
}

/// The words of a name: `Backup Phone_no2` and `backupPhoneNo2` have the same.
fn words(name: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut before = ' ';
    for c in name.chars() {
        let begins = !before.is_alphanumeric()
            || (before.is_lowercase() && c.is_uppercase())
            || before.is_numeric() != c.is_numeric();
        if c.is_alphanumeric() {
            if begins {
                words.push(String::new());
            }
            if let Some(word) = words.last_mut() {
                word.extend(c.to_lowercase());
            }
        }
        before = c;
    }
    words
}

/// Whether a flag says that its number must not be called; `None` if it says neither. What yes and no mean depends on the
/// column; other words mean the same in each.
pub(super) fn bars(text: &str, callable: bool) -> Option<bool> {
    const BARRED: [&str; 10] =
        ["d", "donotallow", "dnc", "listed", "donotcall", "optout", "optedout", "unsubscribed", "revoked", "withdrawn"];
    const FREE: [&str; 7] = ["c", "allow", "clear", "clean", "optin", "optedin", "subscribed"];
    const YES: [&str; 7] = ["yes", "y", "true", "t", "1", "x", "on"];
    const NO: [&str; 6] = ["no", "n", "false", "f", "0", "off"];
    let text = normal(text);
    let is_in = |words: &[&str]| words.contains(&text.as_str());
    match () {
        () if is_in(&BARRED) => Some(true),
        () if is_in(&FREE) => Some(false),
        () if is_in(&YES) => Some(!callable),
        () if is_in(&NO) => Some(callable),
        () => None,
    }
}

/// The calling code of a country that is named by a word, of those whose numbers are read without one.
pub(super) fn calling_code(name: &str) -> Option<u16> {
    const NORTH_AMERICA: [&str; 55] = [
        "us",
        "usa",
        "u.s.",
        "u.s.a.",
        "unitedstates",
        "unitedstatesofamerica",
        "america",
        "ca",
        "can",
        "canada",
        "pr",
        "pri",
        "puertorico",
        "do",
        "dom",
        "jm",
        "jam",
        "jamaica",
        "bs",
        "bhs",
        "bahamas",
        "bb",
        "brb",
        "barbados",
        "tt",
        "tto",
        "bm",
        "bmu",
        "bermuda",
        "ag",
        "atg",
        "ai",
        "aia",
        "dm",
        "dma",
        "gd",
        "grd",
        "gu",
        "gum",
        "guam",
        "kn",
        "kna",
        "ky",
        "cym",
        "lc",
        "lca",
        "mp",
        "mnp",
        "ms",
        "msr",
        "tc",
        "tca",
        "vc",
        "vct",
        "vi",
    ];
    // Most rows of most files: no allocation.
    if ["us", "usa", "united states"].iter().any(|known| name.eq_ignore_ascii_case(known)) {
        return Some(1);
    }
    let name = normal(name);
    match name.as_str() {
        known if NORTH_AMERICA.contains(&known) => Some(1),
        "gb" | "gbr" | "uk" | "unitedkingdom" | "greatbritain" | "england" | "scotland" | "wales" => Some(44),
        "in" | "ind" | "india" => Some(91),
        "sg" | "sgp" | "singapore" => Some(65),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NUMBER: Role = Role::Number { of_party: false };

    #[test]
    fn a_word_for_a_refusal_refuses_in_every_column() {
        for callable in [true, false] {
            assert_eq!(bars("Opted out", callable), Some(true));
            assert_eq!(bars("Do not call", callable), Some(true));
            assert_eq!(bars("opted-in", callable), Some(false));
            assert_eq!(bars("perhaps", callable), None);
            assert_eq!(bars("Yes", callable), Some(!callable));
            assert_eq!(bars("off", callable), Some(callable));
        }
    }

    #[test]
    fn columns_of_phone_numbers_are_known_by_many_names() {
        for name in [
            "phone",
            "Phone Number",
            "phone_number",
            "PHONES",
            "telephone-number",
            "Backup Phone Number",
            "phone2",
            "Mobile",
            "Cell",
            "homePhone",
            "Tel.",
            "Tel. 2",
            "Téléphone",
            "Telefon",
            "number",
            "Numbers",
            "Contact Number",
            "E.164",
            "alt_phone",
            "MSISDN",
            "DNC Phone",
        ] {
            assert_eq!(Role::of(name), NUMBER, "{name}");
        }
    }

    #[test]
    fn what_is_said_about_a_phone_is_no_number() {
        for name in
            ["Phone Type", "phonetype", "phone_ext", "Phone Status", "contact", "fax", "case number", "label", "hotel"]
        {
            assert!(!matches!(Role::of(name), Role::Number { .. }), "{name}");
        }
        assert_eq!(Role::of("call 201-555-0100 by phone"), Role::Other, "a sentence");
    }

    #[test]
    fn other_columns_change_what_a_number_means() {
        for (name, role) in [
            ("phone_code", Role::Country),
            ("Country", Role::Country),
            ("country_code", Role::Country),
            ("Area Code", Role::AreaCode),
            ("NPA", Role::AreaCode),
            ("Do Not Call", Role::Flag { callable: false }),
            ("DNC", Role::Flag { callable: false }),
            ("on_dnc_list", Role::Flag { callable: false }),
            ("OptedOut", Role::Flag { callable: false }),
            ("may_call", Role::Flag { callable: true }),
            ("opt_out_date", Role::Warning),
            ("Email Opt Out", Role::Other),
            ("Unsubscribed from all email", Role::Other),
            ("SMS opt in", Role::Other),
            ("Opstype", Role::Action),
            ("from_phone", Role::Number { of_party: true }),
        ] {
            assert_eq!(Role::of(name), role, "{name}");
        }
    }
}
