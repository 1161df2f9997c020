//! A tenant's webhook configuration. Outbound webhooks deliver events to a URL, and inbound webhooks receive text
//! messages from a provider.

use serde::{Deserialize, Serialize};

use crate::base::ids::RequestId;
use crate::base::release::{LEVEL_5, LEVEL_6};
use crate::codec::is_default;
use crate::registry::SealedKey;

pub const MAX_WEBHOOKS_PER_TENANT: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    /// Distinguishes this webhook from an earlier one with the same name.
    pub id: RequestId,
    /// The resource version, starting at 1.
    pub edition: u64,
    /// The encrypted secret that signs outbound requests or verifies inbound ones.
    pub secret: SealedKey,
    /// The direction and its settings.
    pub direction: Direction,
}

/// Whether a webhook sends or receives requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a tenant has at most 20")]
pub enum Direction {
    /// Delivers events.
    Outbound(Outbound),
    /// Receives text messages.
    Inbound(Inbound),
}

/// The settings of an outbound webhook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbound {
    /// The URL that events are sent to.
    pub url: String,
    /// The events to deliver.
    pub filter: EventFilter,
    /// The event cursor after which delivery starts.
    #[serde(rename = "from")]
    pub start_cursor: String,
    /// The previous secret, and the time until which requests are also signed with it, in Unix milliseconds.
    #[serde(rename = "previous")]
    pub previous_secret: Option<(SealedKey, u64)>,
    /// Why delivery is paused, if it is.
    pub paused: Option<String>,
    /// Optional settings, which need feature level 5.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: OutboundOptions,
}

/// Delivery options, and users' requests to the delivering router.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OutboundOptions {
    /// The names of extra headers, and the headers with their values as encrypted JSON.
    pub headers: Option<(Vec<String>, SealedKey)>,
    /// Whether the content type is `application/cloudevents+json`.
    pub is_cloud_events: bool,
    /// The IDs of the last events that were skipped.
    pub skipped: Vec<String>,
    /// Events that were parked (set aside after failed deliveries) at or before this time are skipped, in Unix
    /// milliseconds.
    pub skip_parked_ms: u64,
    /// The latest request to redeliver events, and the cursor that it starts at.
    pub replay: Option<(RequestId, String)>,
    /// The latest request to resend all active opt-outs.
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
    /// Whether a number is deleted from the list when its last opt-out is removed or expires.
    pub remove_released: bool,
}

/// The optional settings of an inbound webhook.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InboundOptions {
    /// The previous secret, and until when it is accepted, in milliseconds since 1970.
    #[serde(rename = "previous")]
    pub previous_secret: Option<(SealedKey, u64)>,
    /// The URL that every request is forwarded to. Empty disables forwarding.
    pub forward_url: String,
    /// Set for [`Provider::Generic`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generic: Option<GenericSender>,
}

/// How to read the requests of a system that has no built-in format. A *path* is a form field's name, or the names of
/// nested JSON fields with dots between them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GenericSender {
    pub number_paths: Vec<String>,
    /// If it is empty, every request is an opt-out.
    pub condition_path: String,
    /// The values at `condition_path` that mean an opt-out.
    pub condition_values: Vec<String>,
    /// The header with the body's HMAC, in lowercase. If it is empty, requests contain the secret itself.
    pub signature_header: String,
}

impl Webhook {
    /// The feature level that the webhook's settings need, because an older release would drop them.
    pub fn needed_level(&self) -> u32 {
        match &self.direction {
            Direction::Inbound(inbound) if inbound.provider == Provider::Generic => LEVEL_6,
            Direction::Inbound(inbound) if !is_default(&inbound.options) => LEVEL_5,
            Direction::Outbound(outbound) if !is_default(&outbound.options) => LEVEL_5,
            _ => 0,
        }
    }
}

/// An event filter, stored as the client specified it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventFilter {
    /// The event types to match.
    pub event_types: Vec<String>,
    /// Regular expressions for the event's phone number.
    pub phone_patterns: Vec<String>,
    /// The registries to match.
    pub providers: Vec<String>,
    /// The severities to match.
    pub severities: Vec<String>,
}

/// The settings of an inbound webhook, which turns STOP messages into opt-outs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inbound {
    /// The messaging provider that calls the webhook.
    pub provider: Provider,
    /// The URL that the provider calls, if the provider's signature includes it.
    pub url: String,
    /// The scope of the resulting opt-outs, in the syntax of API requests.
    pub scope: String,
    /// Optional settings, which need feature level 5.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: InboundOptions,
}

/// The sender of an inbound webhook's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Provider {
    /// Signs the URL and the form fields with the account's auth token.
    Twilio,
    /// Signs the timestamp and the body with Ed25519.
    Telnyx,
    /// Authenticates with a username and password.
    Bandwidth,
    /// A CRM or any other system, as [`GenericSender`] describes it.
    Generic,
}

// === impl Provider ===

impl Provider {
    /// Every supported provider.
    pub const ALL: [Provider; 4] = [Provider::Twilio, Provider::Telnyx, Provider::Bandwidth, Provider::Generic];

    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Provider::Twilio => "twilio",
            Provider::Telnyx => "telnyx",
            Provider::Bandwidth => "bandwidth",
            Provider::Generic => "generic",
        }
    }
}
