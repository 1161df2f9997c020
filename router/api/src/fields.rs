//! Parses the fields that the requests of several services have.

use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{ParseRequestIdError, RequestId};
use dnc_core::number::{NumberError, PhoneNumber};
use uuid::Uuid;

pub fn parse_number(text: &str) -> Result<PhoneNumber, InvalidField> {
    let invalid = |error: NumberError| InvalidField::new("phone_number", format!("not a phone number: {error}"));
    PhoneNumber::parse(text).map_err(invalid)
}

/// Parses a request ID, or generates one if `text` is empty.
pub fn request_id_or_new(text: &str) -> Result<RequestId, InvalidField> {
    match text {
        "" => Ok(RequestId(Uuid::now_v7().as_u128())),
        text => text.parse().map_err(|error: ParseRequestIdError| InvalidField::new("request_id", error.to_string())),
    }
}
