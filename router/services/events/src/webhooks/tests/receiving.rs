//! Tests of text replies that arrive at an inbound webhook.

use dnc_core::base::failure::{Failure, FailureKind};
use dnc_core::catalog::PredecessorEvidence;
use dnc_optouts::suppress::SearchRequest;

use super::*;
use crate::Error;

async fn with_inbound(fake: &FakeCluster) -> Webhooks {
    let (webhooks, [name, provider, secret]) =
        (loopback_webhooks(fake), ["sms", "bandwidth", "user:old"].map(String::from));
    let request = v1::CreateWebhookRequest { name, provider, secret, ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    webhooks
}

async fn send_reply(webhooks: &Webhooks, login: &str, id: u32, text: &str) -> Result<(), Error> {
    let headers = headers(&[("authorization", &format!("Basic {}", STANDARD.encode(login)))]);
    let body =
        format!(r#"[{{"type":"message-received","message":{{"id":"{id}","from":"+12015550100","text":"{text}"}}}}]"#);
    receive(webhooks, "sms", InboundRequest { headers: &headers, body: body.as_bytes() }).await
}

async fn receive(webhooks: &Webhooks, name: &str, request: InboundRequest<'_>) -> Result<(), Error> {
    webhooks.receive(webhooks.authenticate("default", name, request).await?).await.map(drop)
}

#[tokio::test]
async fn a_late_stop_is_dated_when_it_was_sent_and_any_retry_is_accepted() {
    let webhooks = with_inbound(&FakeCluster::at_latest_level()).await;
    let headers = headers(&[("authorization", &format!("Basic {}", STANDARD.encode("user:old")))]);
    let sent = dnc_clock::format_rfc3339((dnc_clock::now_ms() - 3 * 3_600_000) | 1);
    for (id, time) in [(1, &*sent), (1, &sent), (2, "2099-01-01T00:00:00Z"), (2, &sent)] {
        let body = format!(
            r#"[{{"type":"message-received","message":{{"id":"{id}","time":"{time}","from":"+12015550100","text":"STOP"}}}}]"#
        );
        receive(&webhooks, "sms", InboundRequest { headers: &headers, body: body.as_bytes() }).await.expect("accepted");
    }
    let query = SearchRequest { number: "+12015550100".into(), ..SearchRequest::default() };
    let mut entries = webhooks.suppressions.search(DEFAULT_TENANT_ID, &query).await.expect("found").suppressions;
    entries.sort_by_key(|entry| entry.source.clone());
    assert_eq!(Vec::from_iter(entries.iter().map(|entry| &*entry.requested_at)), [&*sent, ""]);
}

#[tokio::test]
async fn ambiguous_replies_beyond_16_add_a_single_opt_out() {
    let webhooks = with_inbound(&FakeCluster::at_latest_level()).await;
    for id in 0..18 {
        send_reply(&webhooks, "user:old", id, "wrong number").await.expect("accepted");
    }
    let query = SearchRequest { number: "+12015550100".into(), ..SearchRequest::default() };
    let entries = webhooks.suppressions.search(DEFAULT_TENANT_ID, &query).await.expect("found").suppressions;
    assert_eq!((entries.len(), entries.iter().filter(|entry| entry.origin == "consumer").count()), (17, 1));
}

#[tokio::test]
async fn retried_update_keeps_old_secret_unless_overlap_is_zero() {
    let webhooks = with_inbound(&FakeCluster::at_latest_level()).await;
    for (overlap_s, is_old_valid) in [(None, true), (None, true), (Some(0), false)] {
        let request =
            v1::UpdateWebhookRequest { name: "sms".into(), secret: "user:new".into(), overlap_s, ..Default::default() };
        webhooks.update(DEFAULT_TENANT_ID, request).await.expect("updated");
        send_reply(&webhooks, "user:new", 1, "hello").await.expect("accepted");
        assert_eq!(send_reply(&webhooks, "user:old", 1, "hello").await.is_ok(), is_old_valid);
    }
}

#[tokio::test]
async fn unknown_webhook_is_retryable_while_awaiting_restore() {
    let fake = FakeCluster::at_latest_level();
    let webhooks = loopback_webhooks(&fake);
    assert!(matches!(send_reply(&webhooks, "user:old", 1, "STOP").await, Err(Error::InvalidSignature)));
    fake.change(Change::AwaitRestore { cluster: 7, clue: PredecessorEvidence::Archive });
    assert!(matches!(send_reply(&webhooks, "user:old", 1, "STOP").await, Err(Error::NotReady)));
}

#[tokio::test]
async fn missing_secret_key_is_a_retryable_error() {
    let webhooks = with_inbound(&FakeCluster::at_latest_level()).await.with_secrets(Secrets::default());
    let error = send_reply(&webhooks, "user:old", 1, "STOP").await.expect_err("not verified");
    assert_eq!(error.kind(), FailureKind::Unavailable, "{error}");
}

const CRM_SECRET: &str = "0123456789abcdef";

async fn with_generic(signature_header: &str) -> Webhooks {
    let webhooks = loopback_webhooks(&FakeCluster::at_latest_level());
    let generic = v1::GenericSettings {
        number_paths: vec!["phone".into()],
        condition_path: "dnd".into(),
        condition_values: vec!["true".into()],
        signature_header: signature_header.into(),
    };
    let [name, provider, secret] = ["crm", "generic", CRM_SECRET].map(String::from);
    let request = v1::CreateWebhookRequest { name, provider, secret, generic: Some(generic), ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    webhooks
}

async fn post(webhooks: &Webhooks, header: (&'static str, &str), body: &str) -> Result<(), FailureKind> {
    let request = InboundRequest { headers: &headers(&[header]), body: body.as_bytes() };
    receive(webhooks, "crm", request).await.map_err(|error| error.kind())
}

#[tokio::test]
async fn generic_sender_stores_each_valid_opt_out_once_and_reports_the_invalid_one() {
    let webhooks = with_generic("").await;
    let body = r#"[{"phone": "12", "dnd": true}, {"phone": "201-555-0100", "dnd": true}, {"phone": 2015550101, "dnd": false},
        {"phone": "+12015550100", "dnd": true}]"#;
    let basic = format!("Basic {}", STANDARD.encode(format!("any:{CRM_SECRET}")));
    let bearer = format!("Bearer {CRM_SECRET}");
    assert_eq!(post(&webhooks, ("authorization", "Bearer "), body).await, Err(FailureKind::Unauthenticated));
    for header in [("x-dnc-secret", CRM_SECRET), ("authorization", &basic), ("authorization", &bearer)] {
        assert_eq!(post(&webhooks, header, body).await, Err(FailureKind::Invalid));
    }
    let stored = webhooks.suppressions.search(DEFAULT_TENANT_ID, &SearchRequest::default()).await.expect("found");
    let stored: Vec<_> = stored.suppressions.iter().map(|entry| [&entry.phone_number, &entry.origin]).collect();
    assert_eq!(stored, [["+12015550100", "consumer"]]);
}

#[tokio::test]
async fn generic_sender_that_signs_cannot_use_the_secret_itself() {
    let (webhooks, body) = (with_generic("X-Signature").await, "phone=2015550100&dnd=true");
    let tag = ring::hmac::sign(&ring::hmac::Key::new(ring::hmac::HMAC_SHA256, CRM_SECRET.as_bytes()), body.as_bytes());
    let hex: String = tag.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
    for signature in [STANDARD.encode(tag), format!("sha256={hex}")] {
        assert_eq!(post(&webhooks, ("x-signature", &signature), body).await, Ok(()));
        assert_eq!(
            post(&webhooks, ("x-signature", &signature), &format!("{body}&")).await,
            Err(FailureKind::Unauthenticated)
        );
    }
    assert_eq!(post(&webhooks, ("x-dnc-secret", CRM_SECRET), body).await, Err(FailureKind::Unauthenticated));
}

#[tokio::test]
async fn new_forward_url_receives_no_secret_that_its_author_does_not_know() {
    let webhooks = with_inbound(&FakeCluster::at_latest_level()).await;
    let ((port, mut forwarded), name) = (start_target().await, String::from("sms"));
    let request =
        v1::UpdateWebhookRequest { name, forward_url: Some(format!("http://127.0.0.1:{port}/")), ..Default::default() };
    assert!(matches!(webhooks.update(DEFAULT_TENANT_ID, request.clone()).await, Err(Error::Invalid(_))));
    let request = v1::UpdateWebhookRequest { secret: "user:new".into(), ..request };
    webhooks.update(DEFAULT_TENANT_ID, request).await.expect("updated");
    assert!(send_reply(&webhooks, "user:old", 1, "hello").await.is_err() && forwarded.is_empty());
    send_reply(&webhooks, "user:new", 1, "hello").await.expect("accepted");
    assert!(forwarded.try_recv().is_ok());
}
