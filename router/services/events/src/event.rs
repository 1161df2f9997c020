//! Events, and what they look like as CloudEvents 1.0.

use std::sync::Arc;

use dnc_clock::{now_ms, time};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::registry::RegistryKind;
use dnc_proto::v1;
use serde::Serialize;
use serde_json::Value;
use xxhash_rust::xxh3::Xxh3;

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Suppressed,
    Released,
    Check,
    Synced,
    Violation,
    ProviderStatus,
    ListExpiring,
    ReviewNeeded,
    /// Events are missing. It is sent whatever the filter.
    Gap,
    /// Something about the stream itself, by its type.
    Stream(&'static str),
}

/// How much an event matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    Low,
    Medium,
    High,
    Critical,
}

/// What events that are alike have in common.
#[derive(Debug)]
pub struct About {
    pub kind: Kind,
    /// None for what concerns all tenants.
    pub tenant: Option<TenantId>,
    pub severity: Severity,
    /// The registries of lists that it is about.
    pub providers: Vec<(String, RegistryKind)>,
    pub at_ms: u64,
    /// A JSON object.
    pub data: Value,
}

/// One event.
#[derive(Clone, Debug)]
pub struct Event {
    pub about: Arc<About>,
    pub number: Option<PhoneNumber>,
    /// Names what it is about: an opt-out, a sync, a violation.
    pub key: u128,
}

/// An event on its way to somebody.
#[derive(Clone, Debug)]
pub struct Message {
    pub(crate) event: Event,
    pub(crate) source: Arc<str>,
    /// Where to go on behind it; empty if the subscription has no place yet.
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

// === impl Kind ===

impl Kind {
    /// Those that can be asked for.
    pub const ALL: [Kind; 8] = [
        Kind::Suppressed,
        Kind::Released,
        Kind::Check,
        Kind::Synced,
        Kind::Violation,
        Kind::ProviderStatus,
        Kind::ListExpiring,
        Kind::ReviewNeeded,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Suppressed => "dnc.number.suppressed",
            Kind::Released => "dnc.number.released",
            Kind::Check => "dnc.check.performed",
            Kind::Synced => "dnc.list.synced",
            Kind::Violation => "dnc.compliance.violation",
            Kind::ProviderStatus => "dnc.provider.status",
            Kind::ListExpiring => "dnc.list.expiring",
            Kind::ReviewNeeded => "dnc.review.needed",
            Kind::Gap => "dnc.stream.gap",
            Kind::Stream(name) => name,
        }
    }

    /// Whether it tells whom somebody wants to call.
    pub fn is_of_calls(self) -> bool {
        matches!(self, Kind::Check | Kind::Violation)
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
    /// One that is about no number, no list and no tenant, and that happens now.
    pub fn now(kind: Kind, severity: Severity, data: Value) -> Event {
        let about = About { kind, tenant: None, severity, providers: Vec::new(), at_ms: now_ms(), data };
        Event { about: Arc::new(about), number: None, key: rand::random() }
    }

    /// Whether a tenant is told of it.
    pub fn is_for(&self, tenant: TenantId) -> bool {
        self.about.tenant.is_none_or(|own| own == tenant)
    }
}

// === impl Message ===

impl Message {
    /// The same from every router, and each time that it comes.
    pub fn id(&self) -> String {
        let mut hash = Xxh3::new();
        hash.update(&self.event.key.to_be_bytes());
        hash.update(&self.event.number.map_or(0, PhoneNumber::to_u64).to_be_bytes());
        hash.update(self.kind().as_bytes());
        // A receiver that has lost an opt-out may still remember its event.
        if let Some(resync) = self.event.about.data["resync"].as_str() {
            hash.update(resync.as_bytes());
        }
        RequestId(hash.digest128()).to_string()
    }

    /// Its type.
    pub fn kind(&self) -> &'static str {
        self.event.about.kind.as_str()
    }

    /// As a CloudEvent.
    pub fn json(&self) -> String {
        self.written(false)
    }

    /// The same with `phone_number` beside `type`, where clients of the first specification look. CloudEvents allow no such name.
    pub fn loose_json(&self) -> String {
        self.written(true)
    }

    fn written(&self, is_loose: bool) -> String {
        let Event { about, number, key } = &self.event;
        let number = number.map(PhoneNumber::text);
        let subject = number.as_ref().map(|text| text.as_str());
        let is_opt_out = matches!(about.kind, Kind::Suppressed | Kind::Released | Kind::ReviewNeeded);
        let event = CloudEvent {
            specversion: "1.0",
            id: self.id(),
            source: &self.source,
            r#type: self.kind(),
            time: time(about.at_ms),
            subject,
            phone_number: subject.filter(|_| is_loose),
            severity: about.severity.as_str(),
            cursor: &self.cursor,
            data: Data {
                phone_number: subject,
                suppression_id: is_opt_out.then(|| RequestId(*key).to_string()),
                rest: &about.data,
            },
        };
        serde_json::to_string(&event).expect("texts and numbers are JSON")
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
