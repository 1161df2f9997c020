//! Webhooks, as their tenant holds them: events that go out to a URL, or text messages that come in from a provider.

use serde::{Deserialize, Serialize};

use crate::ids::RequestId;
use crate::registry::SealedKey;

/// Most webhooks of a tenant, and of a cluster.
pub const MAX_OF_TENANT: usize = 20;
/// One router delivers all of them.
pub const MAX_WEBHOOKS: usize = 1_000;

/// One webhook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// Tells it from an earlier one of the same name.
    pub id: RequestId,
    /// Counts its changes, from 1.
    pub edition: u64,
    /// What signs its requests, or verifies them.
    pub secret: SealedKey,
    /// Which way they go.
    pub direction: Direction,
}

/// Which way a webhook goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a cluster has at most 1,000")]
pub enum Direction {
    /// Events go out.
    Outbound(Outbound),
    /// Text messages come in.
    Inbound(Inbound),
}

/// Where events go, and which.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbound {
    /// Where.
    pub url: String,
    /// Which.
    pub filter: EventFilter,
    /// The cursor behind which it begins.
    pub from: String,
    /// The secret before, and until when that signs too, milliseconds since 1970.
    pub previous: Option<(SealedKey, u64)>,
    /// Why nothing is sent.
    pub paused: Option<String>,
    /// Kept from feature level 5.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: OutboundOptions,
}

/// How events are sent, and what a user has asked the delivering router to do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OutboundOptions {
    /// The names of extra headers, and all of them with their values as encrypted JSON.
    pub headers: Option<(Vec<String>, SealedKey)>,
    /// Whether the content type is `application/cloudevents+json`.
    pub is_cloud_events: bool,
    /// The IDs of the last events that were skipped.
    pub skipped: Vec<String>,
    /// Events that were parked before this time are skipped, in milliseconds since 1970.
    pub skip_parked_ms: u64,
    /// The last replay, and the cursor that it starts at.
    pub replay: Option<(RequestId, String)>,
    /// The last resync.
    pub resync: Option<RequestId>,
    /// Set if the target is VICIdial's Non-Agent API. The webhook's secret is then `user:password`.
    pub vicidial: Option<Vicidial>,
}

/// A DNC list of VICIdial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vicidial {
    /// The campaign that has the list, or `SYSTEM_INTERNAL`.
    pub campaign_id: String,
    /// The country calling code that the list's numbers omit.
    pub country_code: Option<u16>,
    /// Whether a number is deleted from the list when its last opt-out ends.
    pub remove_released: bool,
}

/// The optional settings of an inbound webhook.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InboundOptions {
    /// The previous secret, and until when it is accepted, in milliseconds since 1970.
    pub previous: Option<(SealedKey, u64)>,
    /// Where every request is forwarded; empty if nowhere.
    pub forward_url: String,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Webhook {
    /// Whether it uses what feature level 5 brought.
    pub fn has_options(&self) -> bool {
        match &self.direction {
            Direction::Outbound(to) => !is_default(&to.options),
            Direction::Inbound(from) => !is_default(&from.options),
        }
    }
}

/// Which events, as it was asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventFilter {
    /// Their types.
    pub event_types: Vec<String>,
    /// Regular expressions for their numbers.
    pub phone_patterns: Vec<String>,
    /// Their registries.
    pub providers: Vec<String>,
    /// Their severities.
    pub severities: Vec<String>,
}

/// Where text messages come from, and what a STOP among them is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inbound {
    /// Who sends them.
    pub provider: Provider,
    /// The URL that the provider calls, where that is signed.
    pub url: String,
    /// The scope of the opt-outs, as requests write it.
    pub scope: String,
    /// Kept from feature level 5.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: InboundOptions,
}

/// A provider of text messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Provider {
    /// Signs URL and form with the account's token.
    Twilio,
    /// Signs time and body with Ed25519.
    Telnyx,
    /// Shows a user and a password.
    Bandwidth,
}

// === impl Provider ===

impl Provider {
    /// All of them.
    pub const ALL: [Provider; 3] = [Provider::Twilio, Provider::Telnyx, Provider::Bandwidth];

    /// The word for it in requests and answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Provider::Twilio => "twilio",
            Provider::Telnyx => "telnyx",
            Provider::Bandwidth => "bandwidth",
        }
    }
}
