//! Part of the test that phone numbers do not leak into logs or errors: requests that it sends for only a sample of its
//! numbers.
//!
//! `Explain` and `cluster/why` describe the state of a number's shard. `dnc/internal` is the company's internal DNC
//! list (its opt-outs), and `ground` is an exemption's legal basis.

use anyhow::Result;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_proto::v1::cluster_service_client::ClusterServiceClient;
use dnc_proto::v1::explain_request::What;
use dnc_proto::v1::sync_service_client::SyncServiceClient;
use dnc_tests::numbers;
use serde_json::{Value, json};
use tonic::transport::Channel;

use super::canaries::url_encode;
use super::requests::{Outcomes, RouterAddrs, request_with_id};

/// Sends the sampled gRPC and REST requests for `number`, formatted as `text`. The gRPC requests also use `text` as
/// their request ID.
pub async fn send_all(
    outcomes: &mut Outcomes,
    addrs: &RouterAddrs,
    channel: &Channel,
    number: PhoneNumber,
    text: &str,
) -> Result<()> {
    let explain = v1::ExplainRequest { what: Some(What::PhoneNumber(text.into())) };
    outcomes.record(
        "Explain",
        number,
        ClusterServiceClient::new(channel.clone()).explain(request_with_id(explain, text)).await,
    );
    let lookup = v1::LookupRequest { registry: "federal".into(), phone_number: text.into() };
    outcomes.record(
        "Lookup",
        number,
        SyncServiceClient::new(channel.clone()).lookup(request_with_id(lookup, text)).await,
    );

    for (endpoint, body) in rest_calls(number, text) {
        let (_, route) = endpoint.split_once(' ').expect("a method and a route");
        let path = format!("/api/v1/{}", route.replace("{phone}", &url_encode(text)));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        outcomes.send_rest(endpoint, number, (addrs.rest, &path), &[], body).await?;
    }
    let id = format!("{:032x}", number.to_u64().reverse_bits());
    let file =
        format!("suppression_id,phone_number,added_at,reason\n{id},\"{text}\",2026-12-01T00:00:00Z,\"{text}\"\n");
    let (target, csv) = ((addrs.rest, "/api/v1/dnc/suppression/import"), [("content-type", "text/csv")]);
    outcomes.send_rest("POST dnc/suppression/import", number, target, &csv, file).await
}

/// Returns routes and bodies, ordered so that earlier requests create what later ones need.
fn rest_calls(number: PhoneNumber, text: &str) -> Vec<(&'static str, Value)> {
    let since = numbers::today().to_string();
    let grant = json!({ "phone_number": text, "ground": "consent", "since": since, "proof": text, "granted_by": text });
    // The number opted out today, so only a forced grant succeeds.
    let mut forced = grant.clone();
    forced["force"] = true.into();
    let unknown_exemption = json!({ "phone_number": text, "exemption_id": "0198c0de-0000-7000-8000-000000000001" });
    let opt_out = json!({ "phone_number": text, "reason": text, "added_by": text });
    let rule = |pattern: &str| json!({ "type": "prefix", "pattern": pattern, "description": text });
    vec![
        ("POST dnc/exemptions/bulk", json!({ "items": [grant], "source": text })),
        ("POST dnc/exemptions", grant),
        ("POST dnc/exemptions", forced),
        ("GET dnc/exemptions/{phone}", Value::Null),
        ("GET dnc/exemptions?number={phone}", Value::Null),
        ("DELETE dnc/exemptions/{phone}?reason={phone}&revoked_by={phone}", Value::Null),
        ("POST dnc/exemptions/bulk-revoke", json!({ "items": [unknown_exemption], "reason": text })),
        ("POST dnc/exemptions/refusals", json!({ "items": [{ "phone_number": text }], "source": text })),
        (
            "POST dnc/reassigned",
            json!({ "items": [{ "phone_number": text, "answer": "no", "answered_on": "2026-01-16" }], "source": text }),
        ),
        ("POST dnc/calls/not-dialed", json!({ "phone_number": text, "call_id": text })),
        ("POST dnc/preview/suppressions", json!({ "items": [opt_out] })),
        ("POST dnc/suppression/bulk", json!({ "items": [opt_out] })),
        ("POST dnc/suppression/bulk-remove", json!({ "phone_numbers": [text], "reason": text })),
        ("POST dnc/internal", opt_out),
        ("POST dnc/suppression/{phone}/verify", json!({})),
        ("POST dnc/suppression/{phone}/undo", json!({ "reason": text, "dry_run": true })),
        // The first number got this ID from the imported file.
        (
            "POST dnc/suppression/{phone}/undo",
            json!({ "suppression_id": format!("{:032x}", 1), "reason": text, "dry_run": true }),
        ),
        ("DELETE dnc/internal/{phone}?reason={phone}&removed_by={phone}", Value::Null),
        ("POST dnc/suppression/rules", rule(text)),
        ("POST dnc/suppression/rules", rule(&number.to_string()[2..8])),
        ("POST dnc/registries/federal/lookup", json!({ "phone_number": text })),
        ("POST dnc/erase", json!({ "phone_number": text })),
        ("GET cluster/why?phone_number={phone}", Value::Null),
    ]
}
