//! An entry as a caller writes it, and what it means: parsed here, valid ever after.

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::{BadRequestId, RequestId, TenantId};
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::query::Entry;
use dnc_core::suppression::{self, Origin, Scope, Suppression};
use dnc_proto::v1;
use jiff::Timestamp;
use uuid::Uuid;

use super::{Addition, limits};

/// Seconds after which an entry can end at the latest: a century is meant as never.
const MAX_EXPIRES_IN: u64 = 100 * 366 * 24 * 3_600;

const DAY_MS: u64 = 24 * 3_600 * 1_000;
/// For so long a person's own request holds at least: five years (47 CFR 64.1200(d)(6)), the longest that they can be.
const LEAST_MS: u64 = 1_827 * DAY_MS;
/// What counts as five years all the same, and is made that: by a calendar, in years of 365 days, by another clock.
const SHORT_MS: u64 = 3 * DAY_MS;

/// What an addition says, as an entry of this tenant.
pub fn read(
    mut asked: Addition,
    id: RequestId,
    tenant: TenantId,
    now_ms: u64,
) -> Result<(PhoneNumber, Suppression), Invalid> {
    let number = number(&asked.phone_number)?;
    let origin = origin(&asked.origin)?;
    let mut expires_ms = ends(&asked.expires_at, asked.expires_in, now_ms)?;
    if origin == Origin::Consumer && !asked.force {
        let field = if asked.expires_in.is_some() { "expires_in" } else { "expires_at" };
        expires_ms = expires_ms.map(|end| long_enough(field, end, now_ms)).transpose()?;
    }
    let entry = Suppression {
        scope: scope(&asked.scope)?,
        requested_ms: requested(&asked.requested_at, now_ms)?,
        expires_ms,
        details: limits::suppression(&asked.take_details())?,
        ..Suppression::new(id, tenant, origin, now_ms)
    };
    Ok((number, entry))
}

/// An entry of the registry of this name, as callers see it.
pub fn shown(entry: Entry, registry: &str) -> v1::Suppression {
    let suppression = entry.suppression;
    let typed = v1::Suppression {
        suppression_id: suppression.id.to_string(),
        phone_number: entry.number.to_string(),
        registry: registry.to_owned(),
        scope: shown_scope(&suppression.scope),
        origin: suppression.origin.as_str().into(),
        added_at: shown_time(suppression.added_ms),
        requested_at: suppression.requested_ms.map_or_else(String::new, shown_time),
        expires_at: suppression.expires_ms.map_or_else(String::new, shown_time),
        last_verified_at: shown_time(suppression.verified_ms),
        removal: entry.removal.map(shown_removal),
        ..v1::Suppression::default()
    };
    typed.with_details(limits::read(&suppression.details))
}

/// How an entry or an exemption was ended, as callers see it.
pub fn shown_removal(removal: suppression::Removal) -> v1::Removal {
    v1::Removal {
        request_id: removal.request.map_or_else(String::new, |request| request.to_string()),
        reason: removal.reason,
        removed_by: removal.removed_by,
        removed_at: shown_time(removal.removed_ms),
    }
}

/// The number that a caller means.
pub fn number(text: &str) -> Result<PhoneNumber, Invalid> {
    let bad = |error: NumberError| Invalid::new("phone_number", format!("not a phone number: {error}"));
    PhoneNumber::parse(text).map_err(bad)
}

/// The id that a request brings, or a new one.
pub fn request_id(given: &str) -> Result<RequestId, Invalid> {
    match given {
        "" => Ok(RequestId(Uuid::now_v7().as_u128())),
        given => given.parse().map_err(|why: BadRequestId| Invalid::new("request_id", why.to_string())),
    }
}

/// A point in time, milliseconds since 1970.
pub fn time(field: &'static str, text: &str) -> Result<u64, Invalid> {
    let bad = || Invalid::new(field, "must be an RFC 3339 time in 1970 or later, such as 2027-01-31T12:00:00Z");
    let time: Timestamp = text.parse().map_err(|_| bad())?;
    u64::try_from(time.as_millisecond()).map_err(|_| bad())
}

/// When a person asked for an opt-out that was added at `added_ms`. A date alone is midnight UTC.
pub fn requested(text: &str, added_ms: u64) -> Result<Option<u64>, Invalid> {
    const FIELD: &str = "requested_at";
    if text.is_empty() {
        return Ok(None);
    }
    let ms = time(FIELD, text).or_else(|_| time(FIELD, &format!("{text}T00:00:00Z")));
    match ms.map_err(|_| Invalid::new(FIELD, "must be a date such as 2026-01-31, or an RFC 3339 time"))? {
        ms if ms < DAY_MS => Err(Invalid::new(FIELD, "is a placeholder date; omit it")),
        // East of UTC, it may be tomorrow already.
        ms if ms > added_ms + DAY_MS => {
            Err(Invalid::new(FIELD, "must not be in the future").with_code("date_in_future"))
        }
        ms => Ok(Some(ms.min(added_ms))),
    }
}

/// A time as answers have it: RFC 3339, UTC.
pub fn shown_time(ms: u64) -> String {
    let ms = i64::try_from(ms).unwrap_or(i64::MAX);
    Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX).to_string()
}

/// Who asked for it.
pub fn origin(text: &str) -> Result<Origin, Invalid> {
    match text {
        "" | "consumer" => Ok(Origin::Consumer),
        "company" => Ok(Origin::Company),
        _ => Err(Invalid::new("origin", "must be consumer or company")),
    }
}

/// The end of what a person asked for.
fn long_enough(field: &'static str, end_ms: u64, now_ms: u64) -> Result<u64, Invalid> {
    let earliest = now_ms + LEAST_MS;
    if end_ms + SHORT_MS < earliest {
        let why = "a consumer's opt-out must be honored for at least 5 years (47 CFR 64.1200(d)(6))";
        let until = shown_time(earliest);
        return Err(Invalid::new(
            field,
            format!("{why}; use {until} or later, omit the expiration, or set `force` to allow an earlier one"),
        ));
    }
    Ok(end_ms.max(earliest))
}

/// For which calls it holds.
pub fn scope(text: &str) -> Result<Scope, Invalid> {
    let bad = || {
        Invalid::new(
            "scope",
            format!("must be tenant, brand NAME or campaign NAME, with a name of at most {MAX_ID_BYTES} bytes"),
        )
    };
    let text = text.trim();
    if text.is_empty() || text.eq_ignore_ascii_case("tenant") {
        return Ok(Scope::Tenant);
    }
    let (kind, name) = text.split_once(char::is_whitespace).ok_or_else(bad)?;
    let name = name.trim();
    if name.len() > MAX_ID_BYTES || name.chars().any(char::is_control) {
        return Err(bad());
    }
    match kind.to_ascii_lowercase().as_str() {
        "brand" => Ok(Scope::Brand(name.into())),
        "campaign" => Ok(Scope::Campaign(name.into())),
        _ => Err(bad()),
    }
}

/// A scope as callers write it.
pub fn shown_scope(scope: &Scope) -> String {
    match scope {
        Scope::Tenant => "tenant".into(),
        Scope::Brand(name) => format!("brand {name}"),
        Scope::Campaign(name) => format!("campaign {name}"),
    }
}

/// When an entry ends. It cannot have ended before it began.
pub fn ends(at: &str, in_seconds: Option<u64>, now_ms: u64) -> Result<Option<u64>, Invalid> {
    let end = match (at, in_seconds) {
        ("", None) => return Ok(None),
        (at, None) => time("expires_at", at)?,
        ("", Some(seconds)) if (1..=MAX_EXPIRES_IN).contains(&seconds) => now_ms + seconds * 1_000,
        ("", Some(_)) => {
            return Err(Invalid::new("expires_in", format!("must be 1 to {MAX_EXPIRES_IN} seconds")));
        }
        (_, Some(_)) => {
            return Err(
                Invalid::new("expires_in", "cannot be combined with expires_at").with_code("conflicting_fields")
            );
        }
    };
    if end <= now_ms {
        return Err(Invalid::new("expires_at", "must not be in the past"));
    }
    Ok(Some(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scope_reads_back_from_what_is_shown() {
        for scope in [Scope::Tenant, Scope::Brand("acme inc".into()), Scope::Campaign("spring".into())] {
            assert_eq!(self::scope(&shown_scope(&scope)), Ok(scope));
        }
        for (text, read) in [
            ("", Scope::Tenant),
            (" Tenant", Scope::Tenant),
            ("Brand   ACME Inc ", Scope::Brand("ACME Inc".into())),
            ("campaign\u{a0}spring", Scope::Campaign("spring".into())),
        ] {
            assert_eq!(scope(text), Ok(read));
        }
        for bad in ["brand", "brand ", "brand  ", "planet earth", "brand a\nb", &format!("brand {}", "x".repeat(129))] {
            assert_eq!(scope(bad).expect_err(bad).field, "scope");
        }
    }

    #[test]
    fn an_end_is_a_time_or_a_span_and_lies_ahead() {
        let now = 1_800_000_000_000;
        assert_eq!(ends("", None, now), Ok(None));
        assert_eq!(ends("", Some(60), now), Ok(Some(now + 60_000)));
        assert_eq!(ends(&shown_time(now + 1), None, now), Ok(Some(now + 1)));
        for (at, span, field) in [
            (shown_time(now), None, "expires_at"),
            ("tomorrow".into(), None, "expires_at"),
            ("2027-01-01".into(), None, "expires_at"),
            ("1969-12-31T00:00:00Z".into(), None, "expires_at"),
            (String::new(), Some(0), "expires_in"),
            (String::new(), Some(u64::MAX), "expires_in"),
            (shown_time(now + 1), Some(1), "expires_in"),
        ] {
            assert_eq!(ends(&at, span, now).expect_err(&at).field, field);
        }
    }

    #[test]
    fn what_a_person_asked_for_holds_for_five_years_unless_it_is_forced() {
        let now = 1_800_000_000_000;
        let read = |origin: &str, force, expires_in| {
            let asked = Addition {
                phone_number: "2015550100".into(),
                origin: origin.into(),
                expires_in: Some(expires_in),
                force,
                ..Addition::default()
            };
            super::read(asked, RequestId(1), TenantId(1), now).map(|(_, entry)| entry.expires_ms)
        };
        let days = |days: u64| days * DAY_MS / 1_000;
        for short in [1, days(365), days(1_820)] {
            assert_eq!(read("", false, short).expect_err("too soon").field, "expires_in");
            assert_eq!(read("consumer", true, short), Ok(Some(now + short * 1_000)));
            assert_eq!(read("company", false, short), Ok(Some(now + short * 1_000)));
        }
        // Five years, however they are counted, are five whole years.
        for five in [1_825, 1_826, 1_827] {
            assert_eq!(read("", false, days(five) - 30), Ok(Some(now + LEAST_MS)));
        }
        assert_eq!(read("", false, days(3_000)), Ok(Some(now + 3_000 * DAY_MS)));
    }

    #[test]
    fn a_request_date_is_a_day_or_a_time_and_never_after_the_entry() {
        let now = time("now", "2026-06-01T20:00:00Z").expect("a time");
        let read = |text| requested(text, now).map(|ms| ms.map(shown_time).unwrap_or_default());
        assert_eq!(read(""), Ok(String::new()));
        assert_eq!(read("2020-03-04"), Ok("2020-03-04T00:00:00Z".into()));
        assert_eq!(read("2020-03-04T09:00:00-05:00"), Ok("2020-03-04T14:00:00Z".into()));
        assert_eq!(read("2026-06-02"), Ok(shown_time(now)));
        for bad in ["2026-06-03", "3/4/2020", "1970-01-01", "1900-01-01"] {
            assert_eq!(read(bad).expect_err(bad).field, "requested_at");
        }
    }

    #[test]
    fn a_time_reads_back_from_what_is_shown_to_the_millisecond() {
        for ms in [0, 1, 999, 1_000, 1_800_000_000_123] {
            assert_eq!(time("from", &shown_time(ms)), Ok(ms));
        }
    }
}
