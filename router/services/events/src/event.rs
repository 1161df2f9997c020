//! Event types, and their serialization as CloudEvents 1.0.

use std::sync::Arc;

use dnc_clock::{format_rfc3339, now_ms};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::registry::RegistryKind;
use dnc_proto::v1;
use serde::Serialize;
use serde_json::Value;
use xxhash_rust::xxh3::Xxh3;

/// The type of an event. `OptOutRemoved` includes expiry. A violation is an attempt to call a number that is not CLEAR,
/// a provider is the source of a list, and a review concerns an SMS reply that may be an opt-out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    OptOutAdded,
    OptOutRemoved,
    Check,
    ListSynced,
    Violation,
    ProviderStatus,
    ListExpiring,
    ReviewNeeded,
    LeadsBlocked,
    /// Some events were lost. Sent regardless of the subscriber's filter.
    Gap,
    /// A control event of the stream itself, or a webhook test, with its CloudEvents type.
    Control(&'static str),
}

/// The importance of an event, which subscribers can filter by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    Low,
    Medium,
    High,
    Critical,
}

/// The fields that similar events share, such as the opt-outs of one batch.
#[derive(Debug)]
pub struct EventDetails {
    pub kind: EventKind,
    /// `None` if the event applies to all tenants.
    pub tenant: Option<TenantId>,
    pub severity: Severity,
    /// The name and kind of each list registry that the event concerns.
    pub providers: Vec<(String, RegistryKind)>,
    pub at_ms: u64,
    /// The CloudEvent's `data`. Always a JSON object.
    pub data: Value,
}

/// An event, independent of any subscriber. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Event {
    pub details: Arc<EventDetails>,
    pub number: Option<PhoneNumber>,
    /// Identifies the opt-out, sync or violation, and is random for events that are not stored. The event ID is derived
    /// from it.
    pub key: u128,
}

/// An event addressed to one subscriber or webhook.
#[derive(Clone, Debug)]
pub struct Message {
    pub(crate) event: Event,
    pub(crate) source: Arc<str>,
    /// Where to resume after this event. Empty if the subscription has no position yet.
    pub cursor: String,
}

#[derive(Serialize)]
struct CloudEvent<'a> {
    specversion: &'static str,
    id: String,
    source: &'a str,
    r#type: &'static str,
    time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    phone_number: Option<&'a str>,
    severity: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    cursor: &'a str,
    data: Data<'a>,
}

#[derive(Serialize)]
struct Data<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    phone_number: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    suppression_id: Option<String>,
    #[serde(flatten)]
    rest: &'a Value,
}

// === impl EventKind ===

impl EventKind {
    /// The types that a filter can request.
    pub const ALL: [EventKind; 9] = [
        EventKind::OptOutAdded,
        EventKind::OptOutRemoved,
        EventKind::Check,
        EventKind::ListSynced,
        EventKind::Violation,
        EventKind::ProviderStatus,
        EventKind::ListExpiring,
        EventKind::ReviewNeeded,
        EventKind::LeadsBlocked,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            EventKind::OptOutAdded => "dnc.number.suppressed",
            EventKind::OptOutRemoved => "dnc.number.released",
            EventKind::Check => "dnc.check.performed",
            EventKind::ListSynced => "dnc.list.synced",
            EventKind::Violation => "dnc.compliance.violation",
            EventKind::ProviderStatus => "dnc.provider.status",
            EventKind::ListExpiring => "dnc.list.expiring",
            EventKind::ReviewNeeded => "dnc.review.needed",
            EventKind::LeadsBlocked => "dnc.leads.blocked",
            EventKind::Gap => "dnc.stream.gap",
            EventKind::Control(name) => name,
        }
    }

    /// Whether events of this type reveal which numbers a tenant intends to call.
    pub fn reveals_calls(self) -> bool {
        matches!(self, EventKind::Check | EventKind::Violation)
    }
}

// === impl Severity ===

impl Severity {
    pub const ALL: [Severity; 4] = [Severity::Low, Severity::Medium, Severity::High, Severity::Critical];

    pub fn as_str(self) -> &'static str {
        match self {
            Severity::Low => "LOW",
            Severity::Medium => "MEDIUM",
            Severity::High => "HIGH",
            Severity::Critical => "CRITICAL",
        }
    }
}

// === impl Event ===

impl Event {
    /// Creates an event at the current time, with no phone number, list or tenant.
    pub fn now(kind: EventKind, severity: Severity, data: Value) -> Event {
        let details = EventDetails { kind, tenant: None, severity, providers: Vec::new(), at_ms: now_ms(), data };
        Event { details: Arc::new(details), number: None, key: rand::random() }
    }

    /// Whether `tenant` may receive this event.
    pub fn is_visible_to(&self, tenant: TenantId) -> bool {
        self.details.tenant.is_none_or(|owner| owner == tenant)
    }
}

// === impl Message ===

impl Message {
    /// The event ID. For a stored event, it is the same on every router and on every redelivery.
    pub fn id(&self) -> String {
        let mut hash = Xxh3::new();
        hash.update(&self.event.key.to_be_bytes());
        hash.update(&self.event.number.map_or(0, PhoneNumber::to_u64).to_be_bytes());
        hash.update(self.kind().as_bytes());
        // Give the events of a resync (which resends all opt-outs) new IDs. A receiver that lost an opt-out may still
        // remember its event ID and drop it as a duplicate.
        if let Some(resync) = self.event.details.data["resync"].as_str() {
            hash.update(resync.as_bytes());
        }
        RequestId(hash.digest128()).to_string()
    }

    /// The CloudEvents type, such as `dnc.number.suppressed`.
    pub fn kind(&self) -> &'static str {
        self.event.details.kind.as_str()
    }

    /// Serializes the message as a CloudEvent.
    pub fn json(&self) -> String {
        self.encode_json(false)
    }

    /// Like [`Self::json`], plus a top-level `phone_number` for clients of the original API specification. That is not
    /// a valid CloudEvents attribute name.
    pub fn compat_json(&self) -> String {
        self.encode_json(true)
    }

    fn encode_json(&self, is_compat: bool) -> String {
        let Event { details, number, key } = &self.event;
        let number = number.map(PhoneNumber::text);
        let subject = number.as_ref().map(|text| text.as_str());
        let is_opt_out =
            matches!(details.kind, EventKind::OptOutAdded | EventKind::OptOutRemoved | EventKind::ReviewNeeded);
        let event = CloudEvent {
            specversion: "1.0",
            id: self.id(),
            source: &self.source,
            r#type: self.kind(),
            time: format_rfc3339(details.at_ms),
            subject,
            phone_number: subject.filter(|_| is_compat),
            severity: details.severity.as_str(),
            cursor: &self.cursor,
            data: Data {
                phone_number: subject,
                suppression_id: is_opt_out.then(|| RequestId(*key).to_string()),
                rest: &details.data,
            },
        };
        serde_json::to_string(&event).expect("an event should serialize to JSON")
    }
}

impl From<Message> for v1::Event {
    fn from(message: Message) -> v1::Event {
        v1::Event {
            id: message.id(),
            r#type: message.kind().into(),
            phone_number: message.event.number.map(|number| number.to_string()).unwrap_or_default(),
            json: message.json(),
            cursor: message.cursor,
        }
    }
}
