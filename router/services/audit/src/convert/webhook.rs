//! The details of a webhook's settings, for the records of catalog changes.

use dnc_clock::format_rfc3339;
use dnc_core::catalog::webhook::{Direction, Webhook};
use dnc_proof::facts::RecordOutcome;

use super::{comma_list, or_empty};

/// Records only the origin of a URL, because its path may contain a secret.
pub(super) fn with_webhook(outcome: RecordOutcome, webhook: &Webhook) -> RecordOutcome {
    let outcome = outcome.with("edition", webhook.edition);
    match &webhook.direction {
        Direction::Outbound(outbound) => outcome
            .with(
                "target",
                or_empty(reqwest::Url::parse(&outbound.url).ok().map(|url| url.origin().ascii_serialization())),
            )
            .with("event_types", comma_list(&outbound.filter.event_types))
            .with("paused", or_empty(outbound.paused.as_ref()))
            .with("last_skipped_event", or_empty(outbound.options.skipped.last()))
            .with(
                "parked_skipped_at",
                or_empty(Some(outbound.options.skip_parked_ms).filter(|ms| *ms > 0).map(format_rfc3339)),
            ),
        Direction::Inbound(inbound) => {
            let outcome = inbound.options.generic.iter().fold(outcome, |outcome, sender| {
                let condition = format!("{}={}", sender.condition_path, sender.condition_values.join(","));
                outcome.with("number_paths", sender.number_paths.join(",")).with("condition", condition)
            });
            outcome.with("provider", inbound.provider.as_str()).with("scope", &inbound.scope).with(
                "forwards_to",
                or_empty(
                    reqwest::Url::parse(&inbound.options.forward_url)
                        .ok()
                        .map(|url| url.origin().ascii_serialization()),
                ),
            )
        }
    }
}
