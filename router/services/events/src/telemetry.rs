//! Metrics for event streams and webhooks.

use metrics::{counter, gauge};

/// Adjusts the gauge of connected subscribers.
pub fn adjust_subscribers(delta: f64) {
    gauge!("dnc_event_subscribers").increment(delta);
}

/// Counts an event sent to a subscriber, by type.
pub fn event_sent(kind: &'static str) {
    counter!("dnc_events_sent_total", "type" => kind).increment(1);
}

/// Counts a stream that the router closed, by reason.
pub fn stream_closed(reason: &'static str) {
    counter!("dnc_event_streams_closed_total", "why" => reason).increment(1);
}

/// Counts a webhook delivery attempt. `outcome` is `taken` (accepted) or `failed`.
pub fn delivery_attempt(outcome: &'static str) {
    counter!("dnc_webhook_attempts_total", "outcome" => outcome).increment(1);
}

/// Sets the number of outbound webhooks in `state`: `failing`, `paused` or `missed_events`.
pub fn set_webhook_count(state: &'static str, count: usize) {
    gauge!("dnc_webhooks", "state" => state).set(count as f64);
}

/// Sets the gauges across all webhooks: undelivered events, the age of the oldest, and parked events (set aside after a
/// rejection).
pub fn webhook_backlog(events: u64, age_s: u64, parked: u64) {
    gauge!("dnc_webhook_backlog_events").set(events as f64);
    gauge!("dnc_webhook_backlog_age_seconds").set(age_s as f64);
    gauge!("dnc_webhook_parked_events").set(parked as f64);
}

/// Counts the outcome of an inbound webhook request, or of one text message in it.
pub fn record_inbound(outcome: &'static str) {
    counter!("dnc_inbound_messages_total", "outcome" => outcome).increment(1);
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    ["opt_out", "review", "other", "refused"].into_iter().for_each(|outcome| {
        counter!("dnc_inbound_messages_total", "outcome" => outcome).increment(0);
    });
}
