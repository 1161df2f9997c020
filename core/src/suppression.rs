//! Suppressions: opt-outs, the entries of live registries.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::ids::{RequestId, TenantId};
use crate::scope_name;
use crate::tenant::TenantOptions;

/// Longest name of a brand or campaign, longest text about a removal, bytes.
pub const MAX_TEXT: usize = 1_024;

/// The reason of a company's opt-out that blocks a number until a person has reviewed its text reply. It is stored: never change it.
pub const REVIEW_REASON: &str = "text reply needs review";

/// Most bytes of an entry's details.
pub const MAX_DETAILS: usize = 32 << 10;

/// What an entry takes in a log besides its texts, bytes.
pub const FIXED_BYTES: usize = 256;

/// One opt-out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suppression {
    /// Names it: the id of the request that made it.
    pub id: RequestId,
    /// Whose it is: no other tenant is answered from it or sees it.
    pub tenant: TenantId,
    /// For which calls it holds.
    pub scope: Scope,
    /// Who asked for it.
    pub origin: Origin,
    /// When it was added, milliseconds since 1970.
    pub added_ms: u64,
    /// When the person asked, if that was before it was added, in milliseconds since 1970. Stored from feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_ms: Option<u64>,
    /// When it ends, milliseconds since 1970; it does not end by itself if there is none.
    pub expires_ms: Option<u64>,
    /// When somebody last made sure that it still holds, milliseconds since 1970.
    pub verified_ms: u64,
    /// What people said of it: a Protobuf message, `SuppressionDetails`. Nodes keep these bytes as they came, so that two
    /// releases never store different ones, whatever fields each of them knows.
    #[serde(with = "serde_bytes")]
    pub details: Vec<u8>,
}

/// For which calls of its tenant a suppression holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Scope {
    /// All of them.
    Tenant,
    /// Those for this brand.
    Brand(String),
    /// Those of this campaign.
    Campaign(String),
}

/// Who asked for a suppression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Origin {
    /// The person called.
    Consumer,
    /// The company itself.
    Company,
}

/// How an entry was removed; kept with what it was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// The request that removed it; none if it ended by itself.
    pub request: Option<RequestId>,
    /// Why.
    pub reason: String,
    /// Who.
    pub removed_by: String,
    /// When, milliseconds since 1970.
    pub removed_ms: u64,
}

// === impl Suppression ===

impl Suppression {
    /// An opt-out for all calls of a tenant that does not end by itself, with nothing more said.
    pub fn new(id: RequestId, tenant: TenantId, origin: Origin, added_ms: u64) -> Suppression {
        Suppression {
            id,
            tenant,
            scope: Scope::Tenant,
            origin,
            added_ms,
            requested_ms: None,
            expires_ms: None,
            verified_ms: added_ms,
            details: Vec::new(),
        }
    }

    /// The day of the request, or else the day on which it was added, as [`latest_day`] counts.
    pub fn day(&self) -> Date {
        latest_day(self.requested_ms.unwrap_or(self.added_ms))
    }

    /// Whether it ends an existing exemption that dates from this day. An old request does not end a later relationship.
    pub fn ends_exemption_of(&self, since: Date) -> bool {
        self.origin.ends_exemptions() && (self.requested_ms.is_none() || since <= self.day())
    }

    /// How many bytes it takes in logs and messages, at most.
    pub fn size(&self) -> usize {
        let scope = match &self.scope {
            Scope::Tenant => 0,
            Scope::Brand(name) | Scope::Campaign(name) => name.len(),
        };
        FIXED_BYTES + scope + self.details.len()
    }

    /// Whether both have all but their ids in common.
    pub fn is_like(&self, other: &Suppression) -> bool {
        let Suppression { id: _, tenant, scope, origin, added_ms, requested_ms, expires_ms, verified_ms, details } =
            self;
        *tenant == other.tenant
            && *scope == other.scope
            && *origin == other.origin
            && *added_ms == other.added_ms
            && *requested_ms == other.requested_ms
            && *expires_ms == other.expires_ms
            && *verified_ms == other.verified_ms
            && *details == other.details
    }
}

/// The day that it was at this time, milliseconds since 1970, where it is latest. Nobody says in which time zone a day
/// of a purchase is meant, so one up to this day may have been before.
pub fn latest_day(ms: u64) -> Date {
    let time = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.map_or(Date::MAX, |time| jiff::tz::offset(14).to_datetime(time).date())
}

// === impl Removal ===

impl Removal {
    /// The last day on which a person ended it, as [`latest_day`] counts; none if it ended by itself, or with the file
    /// that it came from.
    pub fn day_by_hand(&self) -> Option<Date> {
        self.request.map(|_| latest_day(self.removed_ms))
    }
}

// === impl Scope ===

impl Scope {
    /// Whether an opt-out of this scope applies to a call, for a tenant that has declared no names.
    pub fn holds_for(&self, brand: Option<&str>, campaign: Option<&str>) -> bool {
        TenantOptions::default().applies(self, Origin::Company, brand, campaign)
    }

    /// Whether both are the same scope, in any spelling.
    pub fn is_same(&self, other: &Scope) -> bool {
        match (self, other) {
            (Scope::Tenant, Scope::Tenant) => true,
            (Scope::Brand(one), Scope::Brand(other)) | (Scope::Campaign(one), Scope::Campaign(other)) => {
                scope_name::key(one) == scope_name::key(other)
            }
            _ => false,
        }
    }
}

// === impl Origin ===

impl Origin {
    /// The word for it in requests and answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Origin::Consumer => "consumer",
            Origin::Company => "company",
        }
    }

    /// Whether it ends the tenant's exemptions for the number. A person's own request does, whatever brand or campaign
    /// it names: it ends the relationship that they rest on (47 CFR 64.1200(f)(5)(i)). What the company enters for
    /// reasons of its own says nothing about that; it lists the number while it stands.
    pub fn ends_exemptions(self) -> bool {
        self == Origin::Consumer
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_name_is_the_same_in_other_letters_and_with_other_spaces(
            name in "[a-zA-Z0-9éßΣςıİЖж東.,&-]{0,12}",
            space in "[ \t\u{a0}\u{200b}]{0,3}",
            at in 0usize..12,
        ) {
            let cut = name.char_indices().nth(at).map_or(name.len(), |(cut, _)| cut);
            let other = format!("{space}{}{space}{}", name[..cut].to_uppercase(), name[cut..].to_lowercase());
            for of in [Scope::Brand, Scope::Campaign] {
                let (one, other) = (of(name.clone()), of(other.clone()));
                // Final sigma is a matter of the word, not of the letter, for `str::to_lowercase`: up again it is the
                // same.
                prop_assert!(one.is_same(&other), "{:?} {:?}", one, other);
                prop_assert!(!one.is_same(&Scope::Tenant));
            }
            prop_assert!(Scope::Brand(name.clone()).holds_for(Some(&other), None));
            prop_assert!(Scope::Campaign(other).holds_for(None, Some(&name)));
        }
    }

    #[test]
    fn other_names_stay_others_and_a_name_without_a_letter_is_any() {
        let brand = Scope::Brand("Acme Inc".into());
        assert!(brand.holds_for(Some("ACME  inc "), None));
        assert!(!brand.holds_for(Some("acme incs"), None));
        assert!(!brand.is_same(&Scope::Campaign("Acme Inc".into())));
        assert!(brand.holds_for(Some(" \u{200b}"), None));
        assert!(Scope::Brand("\u{feff}".into()).holds_for(Some("acme"), None));
    }

    #[test]
    fn the_day_of_an_entry_is_the_latest_that_it_was_anywhere() {
        let day = |ms| Suppression::new(RequestId(1), TenantId(1), Origin::Consumer, ms).day().to_string();
        let ten = 10 * 3_600_000;
        assert_eq!(
            (day(0).as_str(), day(ten - 1).as_str(), day(ten).as_str()),
            ("1970-01-01", "1970-01-01", "1970-01-02")
        );
        assert_eq!(day(u64::MAX), "9999-12-31");
    }

    #[test]
    fn a_call_that_does_not_say_its_brand_is_suppressed_by_any() {
        let brand = Scope::Brand("acme".into());
        assert!(brand.holds_for(None, None));
        assert!(brand.holds_for(Some("acme"), Some("spring")));
        assert!(!brand.holds_for(Some("other"), None));
        let campaign = Scope::Campaign("spring".into());
        assert!(campaign.holds_for(Some("acme"), None));
        assert!(!campaign.holds_for(None, Some("autumn")));
        assert!(Scope::Tenant.holds_for(Some("other"), Some("autumn")));
    }
}
