//! What is counted of events.

use metrics::{counter, gauge};

/// A subscriber has come, or gone.
pub fn subscribers(by: f64) {
    gauge!("dnc_event_subscribers").increment(by);
}

/// An event of this type was handed to a subscriber.
pub fn sent(kind: &'static str) {
    counter!("dnc_events_sent_total", "type" => kind).increment(1);
}

/// The router has ended a stream.
pub fn closed(why: &'static str) {
    counter!("dnc_event_streams_closed_total", "why" => why).increment(1);
}

/// An attempt to deliver an event was `taken`, or has `failed`.
pub fn attempt(outcome: &'static str) {
    counter!("dnc_webhook_attempts_total", "outcome" => outcome).increment(1);
}

/// So many outbound webhooks are `failing` or `paused`, or have `missed_events`.
pub fn webhooks(state: &'static str, count: usize) {
    gauge!("dnc_webhooks", "state" => state).set(count as f64);
}

/// The events that wait for all webhooks, the age of the oldest in seconds, and the parked events.
pub fn webhook_backlog(events: u64, age_s: u64, parked: u64) {
    gauge!("dnc_webhook_backlog_events").set(events as f64);
    gauge!("dnc_webhook_backlog_age_seconds").set(age_s as f64);
    gauge!("dnc_webhook_parked_events").set(parked as f64);
}

/// What has become of a request of a provider, or of a message in it.
pub fn inbound(outcome: &'static str) {
    counter!("dnc_inbound_messages_total", "outcome" => outcome).increment(1);
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    ["opt_out", "review", "other", "refused"].into_iter().for_each(|outcome| {
        counter!("dnc_inbound_messages_total", "outcome" => outcome).increment(0);
    });
}
