//! Converts opt-outs between their API form and their stored form. Fields are validated here, so later code can trust
//! them.

use dnc_api::fields::parse_number;
use dnc_clock::DAY_MS;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::optouts::suppression::{self, Origin, Scope, Suppression};
use dnc_core::policy::Law;
use dnc_core::shard::query::SuppressionEntry;
use dnc_proto::v1;
use jiff::civil::Date;
use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan};

use super::{Addition, details};

/// The maximum `expires_in`: 100 years, which effectively means never.
const MAX_EXPIRES_IN_SECS: u64 = 100 * 366 * 24 * 3_600;

/// A consumer's opt-out must last at least 5 years (47 CFR 64.1200(d)(6)). 1,827 days is the longest that 5 years can
/// be.
const MIN_DURATION_MS: u64 = 1_827 * DAY_MS;
/// An expiry this much short of the minimum is rounded up to it, because the client may use calendar years, 365-day
/// years or a different clock.
const DURATION_TOLERANCE_MS: u64 = 3 * DAY_MS;

/// Validates an add request and converts it to an entry of `tenant`.
pub fn parse_addition(
    mut request: Addition,
    id: RequestId,
    tenant: TenantId,
    law: &Law,
    now_ms: u64,
) -> Result<(PhoneNumber, Suppression), InvalidField> {
    let number = parse_number(&request.phone_number)?;
    let origin = parse_origin(&request.origin)?;
    let mut expires_ms = parse_expiry(&request.expires_at, request.expires_in, now_ms)?;
    let requested_ms = parse_requested_at(&request.requested_at, now_ms)?;
    if origin == Origin::Consumer && !request.force {
        let field = if request.expires_in.is_some() { "expires_in" } else { "expires_at" };
        let start_ms = requested_ms.unwrap_or(now_ms);
        expires_ms = expires_ms.map(|expiry_ms| enforce_min_duration(field, expiry_ms, start_ms)).transpose()?;
        // Rejecting the request would lose the opt-outs of a client that sends one expiry for every state.
        expires_ms = expires_ms.map(|expiry_ms| expiry_ms.max(earliest_state_expiry(law, number, start_ms)));
    }
    let entry = Suppression {
        scope: parse_scope(&request.scope)?,
        requested_ms,
        expires_ms,
        details: details::encode_suppression(&request.take_details())?,
        ..Suppression::new(id, tenant, origin, now_ms)
    };
    Ok((number, entry))
}

/// Converts a stored entry to its API form. `registry` is the name of its registry.
pub fn entry_to_proto(entry: SuppressionEntry, registry: &str) -> v1::Suppression {
    let suppression = entry.suppression;
    let message = v1::Suppression {
        suppression_id: suppression.id.to_string(),
        phone_number: entry.number.to_string(),
        registry: registry.to_owned(),
        scope: format_scope(&suppression.scope),
        origin: suppression.origin.as_str().into(),
        added_at: format_time(suppression.added_ms),
        requested_at: suppression.requested_ms.map_or_else(String::new, format_time),
        expires_at: suppression.expires_ms.map_or_else(String::new, format_time),
        last_verified_at: format_time(suppression.verified_ms),
        removal: entry.removal.map(removal_to_proto),
        ..v1::Suppression::default()
    };
    message.with_details(details::decode(&suppression.details))
}

/// Converts the removal record of an opt-out or exemption to its API form.
pub fn removal_to_proto(removal: suppression::Removal) -> v1::Removal {
    v1::Removal {
        request_id: removal.request.map_or_else(String::new, |request| request.to_string()),
        reason: removal.reason,
        removed_by: removal.removed_by,
        removed_at: format_time(removal.removed_ms),
        opted_in_at: removal.opted_in_ms.map_or_else(String::new, format_time),
    }
}

/// Parses an RFC 3339 time into Unix milliseconds.
pub fn parse_time(field: &'static str, text: &str) -> Result<u64, InvalidField> {
    let invalid =
        || InvalidField::new(field, "must be an RFC 3339 time in 1970 or later, such as 2027-01-31T12:00:00Z");
    let time: Timestamp = text.parse().map_err(|_| invalid())?;
    u64::try_from(time.as_millisecond()).map_err(|_| invalid())
}

/// Parses the time at which the consumer requested an opt-out, and caps it at `added_ms`. A date alone means midnight
/// UTC.
pub fn parse_requested_at(text: &str, added_ms: u64) -> Result<Option<u64>, InvalidField> {
    const FIELD: &str = "requested_at";
    if text.is_empty() {
        return Ok(None);
    }
    let ms = parse_time(FIELD, text).or_else(|_| parse_time(FIELD, &format!("{text}T00:00:00Z")));
    match ms.map_err(|_| InvalidField::new(FIELD, "must be a date such as 2026-01-31, or an RFC 3339 time"))? {
        ms if ms < DAY_MS => Err(InvalidField::new(FIELD, "is a placeholder date; omit it")),
        // East of UTC, it may be tomorrow already.
        ms if ms > added_ms + DAY_MS => {
            Err(InvalidField::new(FIELD, "must not be in the future").with_code("date_in_future"))
        }
        ms => Ok(Some(ms.min(added_ms))),
    }
}

/// Parses the time at which the consumer opted in again.
pub fn parse_opt_in(text: &str, now_ms: u64) -> Result<u64, InvalidField> {
    let time = parse_requested_at(text, now_ms).ok().flatten();
    time.ok_or_else(|| InvalidField::new("opted_in_at", "must be a past date or RFC 3339 time"))
}

/// Formats Unix milliseconds as an RFC 3339 time in UTC.
pub fn format_time(ms: u64) -> String {
    dnc_clock::timestamp_at(ms).to_string()
}

/// Parses the party that requested the opt-out: the consumer (the default) or the company.
pub fn parse_origin(text: &str) -> Result<Origin, InvalidField> {
    match text {
        "" | "consumer" => Ok(Origin::Consumer),
        "company" => Ok(Origin::Company),
        _ => Err(InvalidField::new("origin", "must be consumer or company")),
    }
}

/// Returns the expiry of a consumer's opt-out, rounded up to 5 years if it is slightly short. Fails if it is any
/// shorter.
fn enforce_min_duration(field: &'static str, expiry_ms: u64, start_ms: u64) -> Result<u64, InvalidField> {
    let earliest = start_ms + MIN_DURATION_MS;
    if expiry_ms + DURATION_TOLERANCE_MS < earliest {
        let requirement = "a consumer's opt-out must be honored for at least 5 years (47 CFR 64.1200(d)(6))";
        let until = format_time(earliest);
        return Err(InvalidField::new(
            field,
            format!("{requirement}; use {until} or later, omit the expiration, or set `force` to allow an earlier one"),
        ));
    }
    Ok(expiry_ms.max(earliest))
}

/// The earliest expiry of a consumer's opt-out that the states of a number's area code allow, or 0. It is the end of a
/// year, so that an undated row does not get a later one each night.
fn earliest_state_expiry(law: &Law, number: PhoneNumber, start_ms: u64) -> u64 {
    let day = dnc_clock::utc_date(start_ms);
    let rows = Jurisdiction::for_area(number.area())
        .iter()
        .filter_map(|state| Law::row_on(&law.opt_out_years, *state, Date::MAX));
    let end = rows.map(|(_, years)| day.first_of_year().saturating_add((i16::from(*years) + 1).years())).max();
    end.and_then(|end| Offset::UTC.to_timestamp(end.into()).ok()).map_or(0, |end| end.as_millisecond().unsigned_abs())
}

/// Parses the calls to which an opt-out applies: `tenant` (the default), `brand NAME` or `campaign NAME`.
pub fn parse_scope(text: &str) -> Result<Scope, InvalidField> {
    let invalid = || {
        InvalidField::new(
            "scope",
            format!("must be tenant, brand NAME or campaign NAME, with a name of at most {MAX_ID_BYTES} bytes"),
        )
    };
    let text = text.trim();
    if text.is_empty() || text.eq_ignore_ascii_case("tenant") {
        return Ok(Scope::Tenant);
    }
    let (kind, name) = text.split_once(char::is_whitespace).ok_or_else(invalid)?;
    let name = name.trim();
    if name.len() > MAX_ID_BYTES || name.chars().any(char::is_control) {
        return Err(invalid());
    }
    match kind.to_ascii_lowercase().as_str() {
        "brand" => Ok(Scope::Brand(name.into())),
        "campaign" => Ok(Scope::Campaign(name.into())),
        _ => Err(invalid()),
    }
}

/// Formats a scope in the syntax that [`parse_scope`] accepts.
pub fn format_scope(scope: &Scope) -> String {
    match scope {
        Scope::Tenant => "tenant".into(),
        Scope::Brand(name) => format!("brand {name}"),
        Scope::Campaign(name) => format!("campaign {name}"),
    }
}

/// Parses an absolute or relative expiry into Unix milliseconds. It must be in the future. `None` means no expiry.
pub fn parse_expiry(expires_at: &str, in_seconds: Option<u64>, now_ms: u64) -> Result<Option<u64>, InvalidField> {
    let expiry_ms = match (expires_at, in_seconds) {
        ("", None) => return Ok(None),
        (expires_at, None) => parse_time("expires_at", expires_at)?,
        ("", Some(seconds)) if (1..=MAX_EXPIRES_IN_SECS).contains(&seconds) => now_ms + seconds * 1_000,
        ("", Some(_)) => {
            return Err(InvalidField::new("expires_in", format!("must be 1 to {MAX_EXPIRES_IN_SECS} seconds")));
        }
        (_, Some(_)) => {
            return Err(
                InvalidField::new("expires_in", "cannot be combined with expires_at").with_code("conflicting_fields")
            );
        }
    };
    if expiry_ms <= now_ms {
        return Err(InvalidField::new("expires_at", "must not be in the past"));
    }
    Ok(Some(expiry_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_round_trips() {
        for scope in [Scope::Tenant, Scope::Brand("acme inc".into()), Scope::Campaign("spring".into())] {
            assert_eq!(self::parse_scope(&format_scope(&scope)), Ok(scope));
        }
        for (text, expected) in [
            ("", Scope::Tenant),
            (" Tenant", Scope::Tenant),
            ("Brand   ACME Inc ", Scope::Brand("ACME Inc".into())),
            ("campaign\u{a0}spring", Scope::Campaign("spring".into())),
        ] {
            assert_eq!(parse_scope(text), Ok(expected));
        }
        for invalid in
            ["brand", "brand ", "brand  ", "planet earth", "brand a\nb", &format!("brand {}", "x".repeat(129))]
        {
            assert_eq!(parse_scope(invalid).expect_err(invalid).field, "scope");
        }
    }

    #[test]
    fn expiry_is_a_future_time_or_a_duration() {
        let now = 1_800_000_000_000;
        assert_eq!(parse_expiry("", None, now), Ok(None));
        assert_eq!(parse_expiry("", Some(60), now), Ok(Some(now + 60_000)));
        assert_eq!(parse_expiry(&format_time(now + 1), None, now), Ok(Some(now + 1)));
        for (expires_at, expires_in, field) in [
            (format_time(now), None, "expires_at"),
            ("tomorrow".into(), None, "expires_at"),
            ("2027-01-01".into(), None, "expires_at"),
            ("1969-12-31T00:00:00Z".into(), None, "expires_at"),
            (String::new(), Some(0), "expires_in"),
            (String::new(), Some(u64::MAX), "expires_in"),
            (format_time(now + 1), Some(1), "expires_in"),
        ] {
            assert_eq!(parse_expiry(&expires_at, expires_in, now).expect_err(&expires_at).field, field);
        }
    }

    #[test]
    fn consumer_opt_out_lasts_5_years_unless_forced() {
        let now = 1_800_000_000_000;
        let parse = |origin: &str, force, expires_in| {
            let request = Addition {
                phone_number: "2015550100".into(),
                origin: origin.into(),
                expires_in: Some(expires_in),
                force,
                ..Addition::default()
            };
            super::parse_addition(request, RequestId(1), TenantId(1), &dnc_core::policy::LAW, now)
                .map(|(_, entry)| entry.expires_ms)
        };
        let days = |days: u64| days * DAY_MS / 1_000;
        for short in [1, days(365), days(1_820)] {
            assert_eq!(parse("", false, short).expect_err("too soon").field, "expires_in");
            assert_eq!(parse("consumer", true, short), Ok(Some(now + short * 1_000)));
            assert_eq!(parse("company", false, short), Ok(Some(now + short * 1_000)));
        }
        // Every way of counting 5 years is rounded up to the full minimum.
        for five_years in [1_825, 1_826, 1_827] {
            assert_eq!(parse("", false, days(five_years) - 30), Ok(Some(now + MIN_DURATION_MS)));
        }
        assert_eq!(parse("", false, days(3_000)), Ok(Some(now + 3_000 * DAY_MS)));
    }

    #[test]
    fn consumer_opt_out_in_virginia_is_extended_to_10_years_unless_forced() {
        let now = parse_time("now", "2027-03-01T12:00:00Z").expect("a time");
        let expiry = |expires_at: &str, force| {
            let request = Addition {
                phone_number: "8045550100".into(),
                expires_at: expires_at.into(),
                force,
                ..Addition::default()
            };
            let (_, entry) =
                super::parse_addition(request, RequestId(1), TenantId(1), &dnc_core::policy::LAW, now).expect("valid");
            entry.expires_ms.map(format_time).unwrap_or_default()
        };
        assert_eq!(expiry("2032-03-01T12:00:00Z", false), "2038-01-01T00:00:00Z");
        assert_eq!(expiry("2032-03-01T12:00:00Z", true), "2032-03-01T12:00:00Z");
        assert_eq!(expiry("2040-01-01T00:00:00Z", false), "2040-01-01T00:00:00Z");
        assert_eq!(expiry("", false), "");
    }

    #[test]
    fn requested_at_accepts_date_or_time_and_is_capped_at_added_time() {
        let now = parse_time("now", "2026-06-01T20:00:00Z").expect("a time");
        let parse = |text| parse_requested_at(text, now).map(|ms| ms.map(format_time).unwrap_or_default());
        assert_eq!(parse(""), Ok(String::new()));
        assert_eq!(parse("2020-03-04"), Ok("2020-03-04T00:00:00Z".into()));
        assert_eq!(parse("2020-03-04T09:00:00-05:00"), Ok("2020-03-04T14:00:00Z".into()));
        assert_eq!(parse("2026-06-02"), Ok(format_time(now)));
        for invalid in ["2026-06-03", "3/4/2020", "1970-01-01", "1900-01-01"] {
            assert_eq!(parse(invalid).expect_err(invalid).field, "requested_at");
        }
    }

    #[test]
    fn time_round_trips_to_the_millisecond() {
        for ms in [0, 1, 999, 1_000, 1_800_000_000_123] {
            assert_eq!(parse_time("from", &format_time(ms)), Ok(ms));
        }
    }
}
