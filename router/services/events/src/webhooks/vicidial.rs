//! Opt-outs as calls of VICIdial's Non-Agent API, which reports success and failure in the text of a response with status 200. Pure.

use dnc_core::area::Area;
use dnc_core::failure::Invalid;
use dnc_core::number::PhoneNumber;
use dnc_core::webhook::{EventFilter, Vicidial};
use dnc_proto::v1;

use super::queue::Failure;
use crate::event::Kind;

/// The list of the whole system.
const SYSTEM_LIST: &str = "SYSTEM_INTERNAL";
/// The `country_code` that sends every number in full.
const NO_COUNTRY: &str = "none";
/// The fictional number that a test adds.
pub const TEST_NUMBER: u64 = 12_015_550_100;
/// The characters of an error that are kept.
const MAX_ERROR: usize = 100;

/// A function of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    Add,
    Delete,
}

/// Validates the settings of a request, and fills in their defaults.
pub fn settings(request: v1::VicidialSettings) -> Result<Vicidial, Invalid> {
    let v1::VicidialSettings { campaign_id, country_code, remove_released } = request;
    let campaign_id = if campaign_id.is_empty() { SYSTEM_LIST.into() } else { campaign_id };
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    if !(2..=30).contains(&campaign_id.len()) || !campaign_id.bytes().all(is_allowed) {
        return Err(Invalid::new("campaign_id", "must be 2 to 30 letters, digits, hyphens or underscores"));
    }
    let invalid = || Invalid::new("country_code", "must be a country calling code, such as 1 or 44, or none");
    let country_code = match country_code.as_str() {
        "" => Some(1),
        NO_COUNTRY => None,
        code => Some(code.parse().ok().filter(|code| *code == 1 || Area::country(*code).is_ok()).ok_or_else(invalid)?),
    };
    Ok(Vicidial { campaign_id, country_code, remove_released })
}

/// The settings for a response.
pub fn shown(settings: &Vicidial) -> v1::VicidialSettings {
    v1::VicidialSettings {
        campaign_id: settings.campaign_id.clone(),
        country_code: settings.country_code.map_or_else(|| NO_COUNTRY.into(), |code| code.to_string()),
        remove_released: settings.remove_released,
    }
}

/// The events that the list follows.
pub fn filter(settings: &Vicidial) -> EventFilter {
    let kinds = [Kind::Suppressed].into_iter().chain(settings.remove_released.then_some(Kind::Released));
    EventFilter { event_types: kinds.map(|kind| kind.as_str().into()).collect(), ..EventFilter::default() }
}

/// The user and the password in a webhook's secret.
pub fn login(secret: &str) -> Result<(&str, &str), Invalid> {
    let login = secret.split_once(':').filter(|(user, password)| !user.is_empty() && !password.is_empty());
    login
        .filter(|_| !secret.contains(char::is_control))
        .ok_or_else(|| Invalid::new("secret", "must be user:password of a VICIdial API user"))
}

/// A number as leads store it. One of another country keeps its country code, or it would stand for a domestic number.
fn digits(settings: &Vicidial, number: PhoneNumber) -> String {
    let (full, code) = (number.to_u64().to_string(), settings.country_code.map(|code| code.to_string()));
    code.and_then(|code| full.strip_prefix(&code).map(String::from)).unwrap_or(full)
}

impl Function {
    fn name(self) -> &'static str {
        match self {
            Function::Add => "add_dnc_phone",
            Function::Delete => "delete_dnc_phone",
        }
    }

    /// The body of a call. It has the password, which a URL would leave in access logs.
    pub fn form(self, settings: &Vicidial, (user, password): (&str, &str), number: PhoneNumber) -> String {
        let fields = [
            ("source", "dnc"),
            ("user", user),
            ("pass", password),
            ("function", self.name()),
            ("phone_number", &digits(settings, number)),
            ("campaign_id", &settings.campaign_id),
        ];
        form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
    }

    /// Whether a response says that the list is now as it should be. PHP may print warnings before the result.
    pub fn outcome(self, body: &str) -> Result<(), Failure> {
        let lines = || body.lines().map(str::trim);
        let is_success = |line: &str| line.strip_prefix("SUCCESS: ").is_some_and(|rest| rest.starts_with(self.name()));
        let Some(error) = lines().find_map(|line| line.strip_prefix("ERROR:")) else {
            let why = "the response is not from VICIdial's Non-Agent API; the URL must lead to non_agent_api.php";
            return if lines().any(is_success) {
                Ok(())
            } else {
                Err(Failure { why: why.into(), ..Failure::default() })
            };
        };
        // The words are followed by the request's fields, among them the number and the password.
        let is_word = |letter: &char| letter.is_ascii_alphabetic() || " _/,".contains(*letter);
        let words: String = error.chars().take_while(is_word).take(MAX_ERROR).collect();
        let as_wanted = match self {
            Function::Add => "DNC NUMBER ALREADY EXISTS",
            Function::Delete => "DNC NUMBER DOES NOT EXIST",
        };
        if words.contains(as_wanted) {
            return Ok(());
        }
        Err(Failure {
            why: format!("VICIdial reported an error: {}", words.trim()),
            // The number is the only required field that differs between calls.
            is_rejection: words.contains("REQUIRED FIELDS"),
            ..Failure::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(campaign_id: &str, country_code: &str) -> Result<Vicidial, Invalid> {
        let (campaign_id, country_code) = (campaign_id.into(), country_code.into());
        settings(v1::VicidialSettings { campaign_id, country_code, remove_released: false })
    }

    #[test]
    fn only_the_lists_own_country_code_is_dropped() {
        let numbers = ["+12079460000", "+442079460000"].map(|text| PhoneNumber::parse(text).expect("a number"));
        let sent = |code| numbers.map(|number| digits(&with("", code).expect("valid"), number));
        assert_eq!(sent(""), ["2079460000", "442079460000"]);
        assert_eq!(sent("44"), ["12079460000", "2079460000"]);
        assert_eq!(sent("none"), ["12079460000", "442079460000"]);
        assert!(["4", "0", "120", "US"].iter().all(|code| with("", code).is_err()) && with("A B", "").is_err());
    }

    #[test]
    fn a_call_is_delivered_only_if_the_text_says_so() {
        let (add, delete) = (Function::Add, Function::Delete);
        for (function, body, is_delivered) in [
            (add, "SUCCESS: add_dnc_phone DNC NUMBER HAS BEEN ADDED - api|2015550100|SYSTEM_INTERNAL\n", true),
            (add, "<b>Notice</b>: x<br />\nSUCCESS: add_dnc_phone DNC NUMBER HAS BEEN ADDED: |api|", true),
            (add, "ERROR: add_dnc_phone DNC NUMBER ALREADY EXISTS: |api|2015550100", true),
            (delete, "ERROR: delete_dnc_phone DNC NUMBER DOES NOT EXIST - api|2015550100", true),
            (add, "ERROR: delete_dnc_phone DNC NUMBER DOES NOT EXIST - api|2015550100", false),
            (add, "ERROR: add_dnc_phone USER DOES NOT HAVE PERMISSION TO ADD DNC NUMBERS - api|0", false),
            (add, "<html>Login</html>", false),
            (add, "", false),
        ] {
            assert_eq!(function.outcome(body).is_ok(), is_delivered, "{body}");
        }
    }

    #[test]
    fn an_error_repeats_neither_the_password_nor_the_number() {
        let failure = |body| Function::Add.outcome(body).map_err(|failure| (failure.why, failure.is_rejection));
        let login = "VICIdial reported an error: Invalid Username/Password";
        assert_eq!(failure("ERROR: Invalid Username/Password: |api|hush|0|"), Err((login.into(), false)));
        let fields = "VICIdial reported an error: add_dnc_phone YOU MUST USE ALL REQUIRED FIELDS";
        assert_eq!(
            failure("ERROR: add_dnc_phone YOU MUST USE ALL REQUIRED FIELDS - api|20155"),
            Err((fields.into(), true))
        );
    }
}
