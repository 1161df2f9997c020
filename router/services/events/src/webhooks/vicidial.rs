//! Maps opt-out events to requests for VICIdial's Non-Agent API, which reports both success and failure in the body of
//! a 200 response. Does no I/O.

use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::webhook::{EventFilter, Vicidial};
use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;
use dnc_proto::v1;

use super::queue::DeliveryFailure;
use crate::event::EventKind;

/// The `campaign_id` of VICIdial's system-wide DNC list.
const SYSTEM_LIST: &str = "SYSTEM_INTERNAL";
/// The `country_code` setting that keeps every number's country code.
const NO_COUNTRY: &str = "none";
/// The fictional number that a test delivery adds.
pub const TEST_NUMBER: u64 = 12_015_550_100;
/// Longer error messages are truncated.
const MAX_ERROR_CHARS: usize = 100;

/// A Non-Agent API function that changes a DNC list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    Add,
    Delete,
}

/// Validates the settings of a request, and fills in their defaults.
pub fn parse_settings(request: v1::VicidialSettings) -> Result<Vicidial, InvalidField> {
    let v1::VicidialSettings { campaign_id, country_code, remove_released } = request;
    let campaign_id = if campaign_id.is_empty() { SYSTEM_LIST.into() } else { campaign_id };
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    if !(2..=30).contains(&campaign_id.len()) || !campaign_id.bytes().all(is_allowed) {
        return Err(InvalidField::new("campaign_id", "must be 2 to 30 letters, digits, hyphens or underscores"));
    }
    let invalid = || InvalidField::new("country_code", "must be a country calling code, such as 1 or 44, or none");
    let country_code = match country_code.as_str() {
        "" => Some(1),
        NO_COUNTRY => None,
        code => Some(code.parse().ok().filter(|code| *code == 1 || Area::country(*code).is_ok()).ok_or_else(invalid)?),
    };
    Ok(Vicidial { campaign_id, country_code, remove_released })
}

/// Converts the settings to their API form.
pub fn settings_to_proto(settings: &Vicidial) -> v1::VicidialSettings {
    v1::VicidialSettings {
        campaign_id: settings.campaign_id.clone(),
        country_code: settings.country_code.map_or_else(|| NO_COUNTRY.into(), |code| code.to_string()),
        remove_released: settings.remove_released,
    }
}

/// Returns the filter for the events that change VICIdial's list. With `remove_released`, these include removed and
/// expired opt-outs.
pub fn filter(settings: &Vicidial) -> EventFilter {
    let kinds =
        [EventKind::OptOutAdded].into_iter().chain(settings.remove_released.then_some(EventKind::OptOutRemoved));
    EventFilter { event_types: kinds.map(|kind| kind.as_str().into()).collect(), ..EventFilter::default() }
}

/// Splits a webhook's secret into the user and password.
pub fn parse_login(secret: &str) -> Result<(&str, &str), InvalidField> {
    let login = secret.split_once(':').filter(|(user, password)| !user.is_empty() && !password.is_empty());
    login
        .filter(|_| !secret.contains(char::is_control))
        .ok_or_else(|| InvalidField::new("secret", "must be user:password of a VICIdial API user"))
}

/// Formats a number as VICIdial's leads store it. A foreign number keeps its country code, or it would be mistaken for
/// a domestic one.
fn format_number(settings: &Vicidial, number: PhoneNumber) -> String {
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

    /// Builds the form body. The password goes in the body, because a URL would expose it in access logs.
    pub fn form(self, settings: &Vicidial, (user, password): (&str, &str), number: PhoneNumber) -> String {
        let fields = [
            ("source", "dnc"),
            ("user", user),
            ("pass", password),
            ("function", self.name()),
            ("phone_number", &format_number(settings, number)),
            ("campaign_id", &settings.campaign_id),
        ];
        form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
    }

    /// Succeeds if the response shows that the list is in the desired state. PHP may print warnings before the result.
    pub fn parse_response(self, body: &str) -> Result<(), DeliveryFailure> {
        let lines = || body.lines().map(str::trim);
        let is_success = |line: &str| line.strip_prefix("SUCCESS: ").is_some_and(|rest| rest.starts_with(self.name()));
        let Some(error) = lines().find_map(|line| line.strip_prefix("ERROR:")) else {
            let reason = "the response is not from VICIdial's Non-Agent API; the URL must lead to non_agent_api.php";
            return if lines().any(is_success) {
                Ok(())
            } else {
                Err(DeliveryFailure { reason: reason.into(), ..DeliveryFailure::default() })
            };
        };
        // Keep only the message. It is followed by the request's fields, including the phone number and the password.
        let is_message_char = |letter: &char| letter.is_ascii_alphabetic() || " _/,".contains(*letter);
        let message: String = error.chars().take_while(is_message_char).take(MAX_ERROR_CHARS).collect();
        let already_done = match self {
            Function::Add => "DNC NUMBER ALREADY EXISTS",
            Function::Delete => "DNC NUMBER DOES NOT EXIST",
        };
        if message.contains(already_done) {
            return Ok(());
        }
        Err(DeliveryFailure {
            reason: format!("VICIdial reported an error: {}", message.trim()),
            // The phone number is the only required field that differs between requests.
            is_rejection: message.contains("REQUIRED FIELDS"),
            ..DeliveryFailure::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_settings(campaign_id: &str, country_code: &str) -> Result<Vicidial, InvalidField> {
        let (campaign_id, country_code) = (campaign_id.into(), country_code.into());
        parse_settings(v1::VicidialSettings { campaign_id, country_code, remove_released: false })
    }

    #[test]
    fn only_the_configured_country_code_is_stripped() {
        let numbers = ["+12079460000", "+442079460000"].map(|text| PhoneNumber::parse(text).expect("a number"));
        let sent = |code| numbers.map(|number| format_number(&test_settings("", code).expect("valid"), number));
        assert_eq!(sent(""), ["2079460000", "442079460000"]);
        assert_eq!(sent("44"), ["12079460000", "2079460000"]);
        assert_eq!(sent("none"), ["12079460000", "442079460000"]);
        assert!(
            ["4", "0", "120", "US"].iter().all(|code| test_settings("", code).is_err())
                && test_settings("A B", "").is_err()
        );
    }

    #[test]
    fn response_body_determines_success() {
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
            assert_eq!(function.parse_response(body).is_ok(), is_delivered, "{body}");
        }
    }

    #[test]
    fn error_omits_password_and_number() {
        let failure =
            |body| Function::Add.parse_response(body).map_err(|failure| (failure.reason, failure.is_rejection));
        let login = "VICIdial reported an error: Invalid Username/Password";
        assert_eq!(failure("ERROR: Invalid Username/Password: |api|hush|0|"), Err((login.into(), false)));
        let fields = "VICIdial reported an error: add_dnc_phone YOU MUST USE ALL REQUIRED FIELDS";
        assert_eq!(
            failure("ERROR: add_dnc_phone YOU MUST USE ALL REQUIRED FIELDS - api|20155"),
            Err((fields.into(), true))
        );
    }
}
