//! Tests of signatures, provider payloads and target restrictions, and shared helpers for the webhook tests.
//!
//! A webhook's `edition` is its resource version. A restored webhook is simulated with a cursor from another cluster
//! (tag 7, with positions in 18 event feeds).

mod receiving;
mod sending;

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_cluster::testing::FakeCluster;
use dnc_core::catalog::Change;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::catalog::webhook::{Direction, Inbound, Provider};
use http::{HeaderMap, HeaderName};
use ring::signature::{Ed25519KeyPair, KeyPair};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::providers::TextMessage;
use super::*;
use crate::tests::{events, publish};
use crate::{EventOptions, cursor};

fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
    pairs
        .iter()
        .map(|(name, value)| (HeaderName::from_static(name), value.parse().expect("a valid header value")))
        .collect()
}

fn inbound_config(provider: Provider, url: &str) -> Inbound {
    Inbound { provider, url: url.into(), scope: String::new(), options: Default::default() }
}

#[test]
fn signature_matches_the_standard_test_vector() {
    let key = sign::parse_secret("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").expect("a secret");
    let signed = sign::signatures(&[key], "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
    assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    assert!(sign::parse_secret(&sign::generate_secret()).is_ok() && sign::parse_secret("whsec_c2hvcnQ=").is_err());
}

#[test]
fn twilio_signs_its_url_and_all_fields() {
    let body = "To=%2B18005551212&CallSid=CA1234567890ABCDE&Caller=%2B14158675309&Digits=1234&From=%2B14158675309";
    let headers = headers(&[("x-twilio-signature", "RSOYDt4T1cUTdK1PDd93/VVr8B8=")]);
    let is_signed = |url, body: &str| {
        InboundRequest { headers: &headers, body: body.as_bytes() }.is_signed(
            &inbound_config(Provider::Twilio, url),
            "12345",
            0,
        )
    };
    assert!(
        is_signed("https://mycompany.com/myapp.php?foo=1&bar=2", body)
            && is_signed("https://mycompany.com:443/myapp.php?foo=1&bar=2", body)
    );
    assert!(!is_signed("https://mycompany.com/myapp.php", body));
    assert!(!is_signed("https://mycompany.com/myapp.php?foo=1&bar=2", &format!("{body}&Body=STOP")));
}

#[test]
fn telnyx_signature_covers_the_body_and_expires_after_5_minutes() {
    let key = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("a key");
    let headers =
        headers(&[("telnyx-timestamp", "1000"), ("telnyx-signature-ed25519", &STANDARD.encode(key.sign(b"1000|{}")))]);
    let is_signed = |body, now| {
        InboundRequest { headers: &headers, body }.is_signed(
            &inbound_config(Provider::Telnyx, ""),
            &STANDARD.encode(key.public_key()),
            now,
        )
    };
    assert!(is_signed(b"{}", 1_300) && !is_signed(b"{}", 1_301) && !is_signed(b"{ }", 1_000));
}

#[test]
fn inbound_messages_are_parsed_and_delivery_reports_ignored() {
    let texts =
        |provider, body: &str| InboundRequest { headers: &HeaderMap::new(), body: body.as_bytes() }.messages(provider);
    let expected = |is_flagged_opt_out| {
        Ok(vec![TextMessage {
            id: "m".into(),
            from: "+12015550100".into(),
            texts: vec!["no more".into()],
            is_flagged_opt_out,
            sent_ms: None,
        }])
    };
    let twilio = "MessageSid=m&From=rcs%3A%2B12015550100&Body=no+more&OptOutType=STOP&SmsStatus=received";
    let telnyx = r#"{"data":{"event_type":"message.received","payload":{"id":"m","from":{"phone_number":"+12015550100"},"text":"no more"}}}"#;
    let bandwidth = r#"[{"type":"message-received","message":{"id":"m","from":"+12015550100","text":"no more"}}]"#;
    for (provider, body, is_flagged_opt_out) in
        [(Provider::Twilio, twilio, true), (Provider::Telnyx, telnyx, false), (Provider::Bandwidth, bandwidth, false)]
    {
        assert_eq!(texts(provider, body), expected(is_flagged_opt_out));
        assert_eq!(texts(provider, &body.replace("received", "delivered")), Ok(Vec::new()));
        assert!(texts(provider, "{}").is_err());
    }
}

#[test]
fn a_stop_is_found_in_rcs_whatsapp_and_button_messages() {
    let texts = |provider, body: String| {
        let messages =
            InboundRequest { headers: &HeaderMap::new(), body: body.as_bytes() }.messages(provider).expect("a message");
        messages.into_iter().flat_map(|message| message.texts).collect::<Vec<_>>()
    };
    for body in [r#"{"text":"STOP"}"#, r#"{"text":{"body":"STOP"}}"#, r#"{"suggestion_response":{"text":"STOP"}}"#] {
        let json = format!(r#"{{"data":{{"event_type":"message.received","payload":{{"body":{body}}}}}}}"#);
        assert_eq!(texts(Provider::Telnyx, json), ["STOP"]);
    }
    for (kind, message) in [
        ("message-received", r#"{"content":{"text":"STOP"}}"#),
        ("suggestion-response", r#"{"suggestionResponse":{"postbackData":"U1RPUA=="}}"#),
    ] {
        assert_eq!(texts(Provider::Bandwidth, format!(r#"[{{"type":"{kind}","message":{message}}}]"#)), ["STOP"]);
    }
    assert_eq!(texts(Provider::Twilio, "From=%2B12015550100&Body=&ButtonPayload=STOP".into()), ["STOP"]);
    let subject = r#"{"data":{"event_type":"message.received","payload":{"text":"","subject":"STOP"}}}"#;
    assert_eq!(texts(Provider::Telnyx, subject.into()), ["STOP"]);
}

#[test]
fn whatsapp_user_id_resolves_to_phone_number() {
    let body = b"From=whatsapp%3AUS.1234567890&WaId=12015550100&Body=STOP";
    let messages = InboundRequest { headers: &HeaderMap::new(), body }.messages(Provider::Twilio).expect("a message");
    assert_eq!(messages[0].from, "+12015550100");
}

#[test]
fn a_forwarded_twilio_request_is_signed_for_its_new_url_with_the_same_algorithm() {
    for settings in ["", "key=k,algorithm=HMAC_SHA256"] {
        let (body, url) = (b"Body=hi".as_slice(), "https://crm.example/sms");
        let original = headers(&[("x-twilio-webhooks-signature-settings", settings)]);
        let headers = InboundRequest { headers: &original, body }.forwarded_headers(
            &inbound_config(Provider::Twilio, ""),
            url,
            "token",
        );
        let signature = STANDARD.decode(&headers["x-twilio-signature"]).expect("base64");
        assert_eq!(signature.len(), if settings.is_empty() { 20 } else { 32 });
        let is_signed = |url| {
            InboundRequest { headers: &headers, body }.is_signed(&inbound_config(Provider::Twilio, url), "token", 0)
        };
        assert!(is_signed("https://crm.example/sms#rc=5&rp=all") && !is_signed("https://crm.example/"));
    }
}

#[test]
fn retry_after_is_seconds_or_a_date() {
    let now = httpdate::parse_http_date("Tue, 01 Dec 2026 10:00:00 GMT").expect("a date");
    let values = ["7", "Tue, 01 Dec 2026 10:00:30 GMT", "Tue, 01 Dec 2026 09:00:00 GMT", "soon", "999999"];
    assert_eq!(values.map(|value| send::retry_after(value, now).as_secs()), [7, 30, 0, 0, 3_600]);
}

#[test]
fn target_must_be_public_https_unless_allowlisted() {
    let (public, allowlisted) =
        (TargetClients::new(&[]), TargetClients::new(&["10.1.0.0/16".parse().expect("a network")]));
    let private_hosts = "127.0.0.1 2130706433 0x7f.1 0.0.0.0 10.2.0.1 172.16.0.1 192.168.0.1 169.254.0.1 100.64.0.1 [::1] [fd00::1] [fe80::1] \
                  [::ffff:10.2.0.1] [64:ff9b::a02:1] [2002:a02:1::1]";
    for host in private_hosts.split_whitespace() {
        assert!(
            public.parse_url(&format!("https://{host}/")).is_err()
                && allowlisted.parse_url(&format!("https://{host}/")).is_err(),
            "{host}"
        );
    }
    for url in [
        "http://crm.example/",
        "http://10.1.0.1/",
        "ftp://crm.example/",
        "https://user:word@crm.example/",
        "crm.example",
    ] {
        assert!(public.parse_url(url).is_err(), "{url}");
    }
    assert!(
        public.parse_url("https://crm.example/dnc").is_ok() && allowlisted.parse_url("http://10.1.0.1:8080/").is_ok()
    );
}

/// Starts a loopback server that accepts every request. Returns its port and a channel of the requests.
async fn start_target() -> (u16, mpsc::Receiver<(HeaderMap, String)>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (port, (sender, receiver)) = (listener.local_addr().expect("bound").port(), mpsc::channel(1 << 17));
    let handler =
        axum::routing::post(async move |headers: HeaderMap, body: String| drop(sender.try_send((headers, body))));
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/", handler)).into_future());
    (port, receiver)
}

#[tokio::test]
async fn hostname_with_private_address_is_blocked() {
    let (port, _requests) = start_target().await;
    let request =
        TargetClients::new(&[]).post(&format!("https://localhost:{port}/")).expect("the hostname is not resolved yet");
    assert!(
        dnc_remote::http_cause(request.send().await.expect_err("the address is private")).contains("private_targets")
    );
}

/// Creates a webhook service that may send to loopback addresses.
pub fn loopback_webhooks(fake: &FakeCluster) -> Webhooks {
    let dir = tempfile::tempdir().expect("temp dir");
    let options =
        EventOptions { private_targets: vec!["127.0.0.0/8".parse().expect("a network")], ..EventOptions::default() };
    std::fs::write(dir.path().join("key"), "05".repeat(32)).expect("written");
    let secrets = Secrets::load(&dir.path().join("key")).expect("a key");
    Webhooks::new(events(fake, &options), Suppressions::new(fake.shared(), Duration::from_secs(1)))
        .with_secrets(secrets)
}

#[tokio::test]
async fn restored_webhook_is_paused_and_rotation_signs_with_both_secrets() {
    let (fake, (port, mut requests)) = (FakeCluster::at_latest_level(), start_target().await);
    let webhooks = loopback_webhooks(&fake);
    let (tenant, name) = (DEFAULT_TENANT_ID, String::from("crm"));
    let request =
        v1::CreateWebhookRequest { name: name.clone(), url: format!("http://127.0.0.1:{port}/"), ..Default::default() };
    let old_secret = webhooks.create(tenant, request.clone()).await.expect("created").secret;
    assert!(webhooks.create(tenant, request).await.is_err_and(|error| error.to_string().contains("already")));
    let stored = || fake.snapshot().catalog.tenants.get(&tenant).expect("a tenant").webhooks[&name].clone();
    let mut webhook = stored();
    if let Direction::Outbound(outbound) = &mut webhook.direction {
        (outbound.start_cursor, webhook.edition) = (cursor::encode(7, [cursor::EventPosition::default(); 18]), 2);
    }
    fake.change(Change::SetWebhook { tenant, name: name.clone(), webhook: Box::new(webhook) });
    publish(&fake, tenant, 201, 0..1);

    tokio::spawn(webhooks.clone().run_dispatcher(CancellationToken::new()));
    fake.shared().wait_for(Duration::from_secs(20), |_| stored().edition == 3).await.expect("the webhook should pause");
    let listed = webhooks.list(tenant).await.expect("listed").webhooks.remove(0);
    assert!(listed.state == "paused" && listed.problem.contains("restored") && requests.is_empty(), "{listed:?}");
    let resumed =
        v1::UpdateWebhookRequest { name: name.clone(), paused: Some(false), rotate: true, ..Default::default() };
    let new_secret = webhooks.update(tenant, resumed).await.expect("resumed").secret;
    let (headers, body) =
        tokio::time::timeout(Duration::from_secs(20), requests.recv()).await.ok().flatten().expect("an event");
    let header = |name| headers[name].to_str().expect("an ASCII header");
    let keys = [new_secret, old_secret].map(|secret| sign::parse_secret(&secret).expect("a secret"));
    let signed =
        sign::signatures(&keys, header("webhook-id"), header("webhook-timestamp").parse().expect("seconds"), &body);
    assert!(
        header("webhook-signature") == signed && body.contains("+12015550000") && body.contains(header("webhook-id")),
        "{body}"
    );
}

#[tokio::test]
async fn new_url_needs_the_credentials_that_would_be_sent_there() {
    let webhooks = loopback_webhooks(&FakeCluster::at_latest_level());
    let (old, new) = (String::from("http://127.0.0.1:1/old"), String::from("http://127.0.0.1:1/new"));
    let token = std::collections::HashMap::from([("authorization".to_owned(), "Bearer hush".to_owned())]);
    for (name, vicidial, secret, headers) in
        [("dialer", Some(v1::VicidialSettings::default()), "user:hush", Default::default()), ("crm", None, "", token)]
    {
        let (name, secret, url) = (name.to_owned(), secret.to_owned(), old.clone());
        let again = v1::UpdateWebhookRequest {
            name: name.clone(),
            url: new.clone(),
            secret: secret.clone(),
            headers: headers.clone(),
            ..Default::default()
        };
        let bare = |url: &str| v1::UpdateWebhookRequest { name: name.clone(), url: url.into(), ..Default::default() };
        let request =
            v1::CreateWebhookRequest { name: name.clone(), url, vicidial, secret, headers, ..Default::default() };
        webhooks.create(DEFAULT_TENANT_ID, request).await.expect("created");
        webhooks.update(DEFAULT_TENANT_ID, bare(&old)).await.expect("the same URL");
        assert!(
            webhooks
                .update(DEFAULT_TENANT_ID, bare(&new))
                .await
                .is_err_and(|error| error.to_string().contains("again"))
        );
        webhooks.update(DEFAULT_TENANT_ID, again).await.expect("updated");
    }
}

#[tokio::test]
async fn private_network_of_one_tenant_is_closed_to_the_others() {
    for (owner, is_allowed) in [("default", true), ("acme", false)] {
        let fake = FakeCluster::at_latest_level();
        let tenant_targets = [(owner.into(), vec!["10.1.0.0/16".parse().expect("a network")])].into();
        let events = events(&fake, &EventOptions { tenant_targets, ..EventOptions::default() });
        let webhooks = Webhooks::new(events, Suppressions::new(fake.shared(), Duration::from_secs(1)));
        assert_eq!(webhooks.targets(DEFAULT_TENANT_ID).parse_url("http://10.1.2.3/").is_ok(), is_allowed);
    }
}
