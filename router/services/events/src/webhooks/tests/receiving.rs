//! Tests of text replies that arrive at an inbound webhook.

use dnc_core::catalog::PredecessorEvidence;
use dnc_core::failure::{Failure, FailureKind};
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
    webhooks.receive("default", "sms", InboundRequest { headers: &headers, body: body.as_bytes() }).await.map(drop)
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
