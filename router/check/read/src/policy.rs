//! Calling hours and consent as API messages. Many checks share each result, so it is encoded once.
//!
//! In protobuf field names, a `place` is a legal jurisdiction.

use std::sync::{Arc, OnceLock};

use dnc_core::base::failure::InvalidField;
use dnc_core::policy::ConsentPlace;
use dnc_core::policy::{Address, CallOptions, CallProfile, Consent, Hours, LineType, Location, PolicyMode, Rulebook};
use dnc_proto::v1;
use jiff::Timestamp;
use jiff::civil::Date;
use serde::Serialize;

/// A restriction on the call itself, as opposed to a listing of the number.
#[derive(Clone, Copy, Debug)]
pub enum PolicyKind {
    Hours,
    Consent,
    StateRules,
}

/// The result of a policy, as a field of `CheckResponse`.
pub trait PolicyMessage: prost::Message + Serialize {
    /// The field's number and name.
    const FIELD: (u32, &'static str);

    /// Whether the policy is enforced and forbids the call.
    fn forbids_call(&self) -> bool;
}

/// A result that many checks share.
#[derive(Debug)]
pub struct SharedResult<M> {
    message: M,
    forbids_call: bool,
    encoded: OnceLock<Vec<u8>>,
    json: OnceLock<Vec<u8>>,
}

/// The calling hours of a location.
pub type SharedHours = Arc<SharedResult<v1::CallingHours>>;
/// The consent result for a call profile and line type.
pub type SharedConsent = Arc<SharedResult<v1::ConsentCheck>>;

/// The policy results of one number. A policy that is off has none.
#[derive(Clone, Debug, Default)]
pub struct PolicyResults {
    /// Whether the number may be called at this time.
    pub hours: Option<SharedHours>,
    /// Whether the recorded consent is sufficient for the call.
    pub consent: Option<SharedConsent>,
}

/// The policy results of numbers that were checked together. The columns of a policy that is off are empty.
#[derive(Clone, Debug, Default)]
pub struct PolicyColumns {
    /// The distinct calling hours.
    pub hours: Vec<SharedHours>,
    /// For each number, its index in `hours`.
    pub hours_index: Vec<u32>,
    /// One for each distinct evaluation.
    pub consents: Vec<Option<SharedConsent>>,
}

pub fn parse_options(options: &v1::CallOptions) -> Result<CallOptions, InvalidField> {
    let v1::CallOptions { channel, purpose, technology, state, zip, time_zone } = options;
    Ok(CallOptions {
        profile: CallProfile::parse(channel, purpose, technology)?,
        address: Address::parse(state, zip, time_zone)?,
    })
}

/// Evaluates the calling hours, without the weekly window.
pub fn evaluate_hours(
    rulebook: Rulebook<'_>,
    mode: PolicyMode,
    location: &Location,
    profile: CallProfile,
    at: Timestamp,
) -> v1::CallingHours {
    let message = v1::CallingHours {
        mode: mode.as_str().into(),
        places: location.jurisdictions().iter().map(ToString::to_string).collect(),
        time_zones: location.zones().iter().map(|zone| zone.name().into()).collect(),
        version: rulebook.version(),
        ..v1::CallingHours::default()
    };
    match rulebook.hours(location, profile, at) {
        Hours::Open { until } => v1::CallingHours { allowed: true, until: until.to_string(), ..message },
        Hours::Closed { next, restriction } => v1::CallingHours {
            next_allowed: next.map(|next| next.to_string()).unwrap_or_default(),
            rule: restriction.to_string(),
            reason: restriction.code().into(),
            rule_place: restriction.jurisdiction().unwrap_or_default(),
            ..message
        },
    }
}

pub fn attempts_to_proto(result: &dnc_core::policy::AttemptsResult) -> v1::AttemptsCheck {
    v1::AttemptsCheck {
        allowed: result.denial.is_none(),
        mode: result.mode.as_str().into(),
        used: result.used,
        max: result.rule.max,
        window_hours: result.rule.window_hours,
        reason: result.denial.map_or("", |denial| denial.as_str()).into(),
        rule: result.denial.map(|_| result.to_string()).unwrap_or_default(),
        next_allowed: result.next_allowed_ms.map(dnc_clock::format_rfc3339).unwrap_or_default(),
    }
}

/// Evaluates whether the recorded consent is enough.
pub fn evaluate_consent(
    rulebook: Rulebook<'_>,
    mode: PolicyMode,
    profile: CallProfile,
    (line_type, recorded, place): (LineType, Consent, ConsentPlace),
    day: Date,
) -> v1::ConsentCheck {
    let requirement = rulebook.consent(profile, line_type, place, day);
    let (allowed, [channel, purpose, technology]) =
        (recorded >= requirement.required, profile.names().map(String::from));
    v1::ConsentCheck {
        allowed,
        required: requirement.required.as_str().into(),
        recorded: recorded.as_str().into(),
        line_type: line_type.as_str().into(),
        mode: mode.as_str().into(),
        channel,
        purpose,
        technology,
        rule: if allowed { "" } else { requirement.citation }.into(),
        version: rulebook.version(),
    }
}

impl PolicyMessage for v1::CallingHours {
    const FIELD: (u32, &'static str) = (17, "hours");

    fn forbids_call(&self) -> bool {
        !self.allowed && self.mode == PolicyMode::Enforce.as_str()
    }
}

impl PolicyMessage for v1::ConsentCheck {
    const FIELD: (u32, &'static str) = (18, "consent");

    fn forbids_call(&self) -> bool {
        !self.allowed && self.mode == PolicyMode::Enforce.as_str()
    }
}

impl<M: PolicyMessage> SharedResult<M> {
    /// Wraps a message for sharing between checks.
    pub fn new(message: M) -> Arc<Self> {
        Arc::new(Self {
            forbids_call: message.forbids_call(),
            message,
            encoded: OnceLock::new(),
            json: OnceLock::new(),
        })
    }

    /// The result as a protobuf message.
    pub fn message(&self) -> &M {
        &self.message
    }

    /// Whether the policy is enforced and forbids the call.
    #[inline]
    pub fn forbids_call(&self) -> bool {
        self.forbids_call
    }

    fn encoded(&self) -> &[u8] {
        self.encoded.get_or_init(|| {
            let mut field = Vec::new();
            prost::encoding::message::encode(M::FIELD.0, &self.message, &mut field);
            field
        })
    }

    fn json(&self) -> &[u8] {
        self.json.get_or_init(|| {
            let mut field = format!(r#","{}":"#, M::FIELD.1).into_bytes();
            serde_json::to_writer(&mut field, &self.message).expect("strings and booleans are JSON");
            field
        })
    }
}

impl PolicyResults {
    /// Whether an enforced policy forbids the call.
    pub fn forbids_call(&self) -> bool {
        self.hours.as_ref().is_some_and(|result| result.forbids_call)
            || self.consent.as_ref().is_some_and(|result| result.forbids_call)
    }

    /// Removes the results of the policies that are not enforced.
    pub fn retain_enforced(&mut self) {
        self.hours.take_if(|hours| hours.message.mode != PolicyMode::Enforce.as_str());
        self.consent.take_if(|consent| consent.message.mode != PolicyMode::Enforce.as_str());
    }

    /// Appends the fields to an encoded `CheckResponse`.
    #[inline]
    pub(crate) fn write(&self, buffer: &mut Vec<u8>) {
        self.hours.iter().for_each(|hours| buffer.extend_from_slice(hours.encoded()));
        self.consent.iter().for_each(|consent| buffer.extend_from_slice(consent.encoded()));
    }

    /// Appends the fields to a JSON object that has others before them.
    #[inline]
    pub(crate) fn write_json(&self, json: &mut Vec<u8>) {
        self.hours.iter().for_each(|hours| json.extend_from_slice(hours.json()));
        self.consent.iter().for_each(|consent| json.extend_from_slice(consent.json()));
    }
}

impl PolicyColumns {
    /// The calling hours of the number at a position.
    #[inline]
    pub fn hours(&self, position: usize) -> Option<&SharedHours> {
        self.hours.get(*self.hours_index.get(position)? as usize)
    }

    /// The consent result for the distinct evaluation at `index`.
    #[inline]
    pub fn consent(&self, index: usize) -> Option<&SharedConsent> {
        self.consents.get(index)?.as_ref()
    }
}
