//! Exemptions: why a tenant may call a number although a federal or state registry lists it.
//!
//! An established business relationship lasts 18 months after a purchase and 3 months after an
//! inquiry (16 CFR 310.2(q)), some states allow less; written consent lasts until it is revoked.
//! An exemption never lifts an internal request, a litigation list or a rule.

use jiff::Span;
use jiff::civil::{Date, date};
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::ids::{RequestId, TenantId};
use crate::policy::Consent;
use crate::registry::RegistryKind;
use crate::scope_name;

/// The reason recorded when another date from the same source replaces an exemption. It is stored and compared: never change it.
pub const SUPERSEDED: &str = "a later one of the same source took its place";

/// What an exemption rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Ground {
    /// The person bought something.
    Purchase,
    /// The person asked about something.
    Inquiry,
    /// The person agreed in writing.
    Consent,
    /// The person agreed, but not in writing. It overrides no listing. Needs feature level 5.
    ExpressConsent,
}

/// One exemption of one tenant for one number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exemption {
    /// Names it: the id of the request that made it.
    pub id: RequestId,
    /// Whose it is.
    pub tenant: TenantId,
    /// What it rests on.
    pub ground: Ground,
    /// The day of the purchase, the inquiry or the consent.
    pub since: Date,
    /// When it ends at the latest, milliseconds since 1970, where it was granted until then.
    pub expires_ms: Option<u64>,
    /// When it was granted, milliseconds since 1970.
    pub granted_ms: u64,
    /// What people said of it, the proof above all: a Protobuf message, `ExemptionDetails`. Nodes keep these bytes as they came.
    #[serde(with = "serde_bytes")]
    pub details: Vec<u8>,
}

/// How many months a business relationship lasts, for one registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Months {
    /// After a purchase.
    pub purchase: u8,
    /// After an inquiry.
    pub inquiry: u8,
}

/// The fields of `ExemptionDetails` that checks depend on.
#[derive(Message)]
struct CheckDetails {
    #[prost(string, tag = "5")]
    source: String,
    #[prost(string, tag = "9")]
    brand: String,
}

// === impl Ground ===

impl Ground {
    /// Whether a date cannot be real: the zero of a database or spreadsheet, or consent from before the TCPA of 1991.
    pub fn is_placeholder(self, since: Date) -> bool {
        let is_unix_epoch = (date(1969, 12, 31)..=date(1970, 1, 1)).contains(&since);
        since.year() <= 1904 || is_unix_epoch || (self.is_consent() && since.year() < 1991)
    }

    /// The level of consent that it gives.
    pub fn consent(self) -> Consent {
        match self {
            Ground::Purchase | Ground::Inquiry => Consent::None,
            Ground::Consent => Consent::Written,
            Ground::ExpressConsent => Consent::Express,
        }
    }

    /// Whether it is consent instead of a business relationship.
    pub fn is_consent(self) -> bool {
        self.consent() != Consent::None
    }

    /// The word for it in requests and answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Ground::Purchase => "purchase",
            Ground::Inquiry => "inquiry",
            Ground::Consent => "consent",
            Ground::ExpressConsent => "express_consent",
        }
    }
}

impl std::str::FromStr for Ground {
    type Err = UnknownGround;

    fn from_str(text: &str) -> Result<Self, UnknownGround> {
        [Ground::Purchase, Ground::Inquiry, Ground::Consent, Ground::ExpressConsent]
            .into_iter()
            .find(|ground| ground.as_str() == text)
            .ok_or(UnknownGround)
    }
}

/// Text that names no ground.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("the basis must be purchase, inquiry, consent (written) or express_consent")]
pub struct UnknownGround;

// === impl Months ===

impl Default for Months {
    fn default() -> Self {
        Months { purchase: 18, inquiry: 3 }
    }
}

// === impl Exemption ===

impl Exemption {
    /// The name of its source; empty if it has none.
    pub fn source(&self) -> String {
        self.decoded().source
    }

    /// The brand that it is limited to; empty if it has none.
    pub fn brand(&self) -> String {
        self.decoded().brand
    }

    /// Its details with only the source and the brand. Checks get these instead of the stored ones.
    pub fn check_details(&self) -> Vec<u8> {
        self.decoded().encode_to_vec()
    }

    /// Its details with only the brand, for the audit log. Empty without a brand, as in earlier releases.
    pub fn brand_details(&self) -> Vec<u8> {
        CheckDetails { source: String::new(), brand: self.brand() }.encode_to_vec()
    }

    /// Details that contain only a source.
    pub fn details_of_source(source: &str) -> Vec<u8> {
        CheckDetails { source: source.into(), brand: String::new() }.encode_to_vec()
    }

    /// Whether it applies to a call. One that is limited to a brand applies only if the call names that brand.
    pub fn is_for(&self, brand: Option<&str>) -> bool {
        let own = self.brand();
        own.is_empty() || scope_name::key(&own).is_some_and(|own| brand.and_then(scope_name::key) == Some(own))
    }

    fn decoded(&self) -> CheckDetails {
        CheckDetails::decode(self.details.as_slice()).unwrap_or_default()
    }

    /// Whether it has ended by this clock.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|end| end <= now_ms)
    }

    /// Whether it lifts the listing of a registry of this kind, which counts relationships in these months, today.
    pub fn lifts(&self, kind: RegistryKind, months: Months, today: Date) -> bool {
        if !matches!(kind, RegistryKind::Federal | RegistryKind::State) || self.since > today {
            return false;
        }
        match self.ground {
            Ground::Consent => !self.ground.is_placeholder(self.since),
            Ground::ExpressConsent => false,
            Ground::Purchase | Ground::Inquiry => self.end(months).is_some_and(|end| today < end),
        }
    }

    /// The first day on which a business relationship no longer counts. Consent has none.
    pub fn end(&self, months: Months) -> Option<Date> {
        let months = match self.ground {
            Ground::Consent | Ground::ExpressConsent => return None,
            Ground::Purchase => months.purchase,
            Ground::Inquiry => months.inquiry,
        };
        self.since.checked_add(Span::new().months(months)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exemption(ground: Ground) -> Exemption {
        Exemption {
            id: RequestId(1),
            tenant: TenantId(1),
            ground,
            since: date(2025, 5, 31),
            expires_ms: None,
            granted_ms: 0,
            details: Vec::new(),
        }
    }

    #[test]
    fn a_purchase_lasts_eighteen_months_and_an_inquiry_three() {
        let federal = |e: &Exemption, today| e.lifts(RegistryKind::Federal, Months::default(), today);
        let purchase = exemption(Ground::Purchase);
        assert!(federal(&purchase, date(2026, 11, 29)));
        assert!(!federal(&purchase, date(2026, 11, 30)));
        let inquiry = exemption(Ground::Inquiry);
        assert!(federal(&inquiry, date(2025, 8, 30)));
        assert!(!federal(&inquiry, date(2025, 8, 31)));
        assert!(federal(&exemption(Ground::Consent), date(2040, 1, 1)));
    }

    #[test]
    fn a_registry_can_count_in_other_months() {
        let tennessee = Months { purchase: 12, inquiry: 12 };
        let purchase = exemption(Ground::Purchase);
        assert!(purchase.lifts(RegistryKind::State, tennessee, date(2026, 5, 30)));
        assert!(!purchase.lifts(RegistryKind::State, tennessee, date(2026, 5, 31)));
    }

    #[test]
    fn only_federal_and_state_listings_can_be_lifted_and_not_before_their_day() {
        let consent = exemption(Ground::Consent);
        for kind in RegistryKind::ALL {
            let may = matches!(kind, RegistryKind::Federal | RegistryKind::State);
            assert_eq!(consent.lifts(kind, Months::default(), date(2025, 6, 1)), may, "{kind}");
        }
        assert!(!consent.lifts(RegistryKind::Federal, Months::default(), date(2025, 5, 30)));
    }

    #[test]
    fn an_end_that_has_come_has_come() {
        let ends = Exemption { expires_ms: Some(1_000), ..exemption(Ground::Consent) };
        assert!(!ends.has_expired(999));
        assert!(ends.has_expired(1_000));
    }
}
