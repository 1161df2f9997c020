//! Text replies that arrive at an inbound webhook.

use dnc_core::catalog::Clue;
use dnc_core::failure::{Failure, Kind};
use dnc_optouts::suppress::Question;

use super::*;
use crate::Error;

async fn with_inbound(fake: &Fake) -> Webhooks {
    let (webhooks, [name, provider, secret]) = (on_loopback(fake), ["sms", "bandwidth", "user:old"].map(String::from));
    let request = v1::CreateWebhookRequest { name, provider, secret, ..Default::default() };
    webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
    webhooks
}

async fn reply(webhooks: &Webhooks, login: &str, id: u32, text: &str) -> Result<(), Error> {
    let headers = headers(&[("authorization", &format!("Basic {}", STANDARD.encode(login)))]);
    let body =
        format!(r#"[{{"type":"message-received","message":{{"id":"{id}","from":"+12015550100","text":"{text}"}}}}]"#);
    webhooks.receive("default", "sms", Request { headers: &headers, body: body.as_bytes() }).await.map(drop)
}

#[tokio::test]
async fn a_numbers_17th_doubtful_reply_is_an_opt_out_and_later_ones_add_nothing() {
    let webhooks = with_inbound(&Fake::upgraded()).await;
    for id in 0..18 {
        reply(&webhooks, "user:old", id, "wrong number").await.expect("accepted");
    }
    let question = Question { number: "+12015550100".into(), ..Question::default() };
    let entries = webhooks.suppressions.search(DEFAULT_TENANT_ID, &question).await.expect("found").suppressions;
    assert_eq!((entries.len(), entries.iter().filter(|entry| entry.origin == "consumer").count()), (17, 1));
}

#[tokio::test]
async fn a_repeated_update_keeps_the_old_secret_valid_unless_it_ends_the_overlap() {
    let webhooks = with_inbound(&Fake::upgraded()).await;
    for (overlap_s, is_old_valid) in [(None, true), (None, true), (Some(0), false)] {
        let request =
            v1::UpdateWebhookRequest { name: "sms".into(), secret: "user:new".into(), overlap_s, ..Default::default() };
        webhooks.update(DEFAULT_TENANT_ID, request).await.expect("updated");
        reply(&webhooks, "user:new", 1, "hello").await.expect("accepted");
        assert_eq!(reply(&webhooks, "user:old", 1, "hello").await.is_ok(), is_old_valid);
    }
}

#[tokio::test]
async fn a_provider_is_told_to_retry_while_its_webhook_awaits_a_restore() {
    let fake = Fake::upgraded();
    let webhooks = on_loopback(&fake);
    assert!(matches!(reply(&webhooks, "user:old", 1, "STOP").await, Err(Error::NotSigned)));
    fake.change(Change::AwaitRestore { cluster: 7, clue: Clue::Archive });
    assert!(matches!(reply(&webhooks, "user:old", 1, "STOP").await, Err(Error::NotReady)));
}

#[tokio::test]
async fn a_provider_is_told_to_retry_if_the_router_lacks_the_secret_key() {
    let webhooks = with_inbound(&Fake::upgraded()).await.with_secrets(Secrets::default());
    let why = reply(&webhooks, "user:old", 1, "STOP").await.expect_err("not verified");
    assert_eq!(why.kind(), Kind::Unavailable, "{why}");
}
