//! Signatures, targets and words; and what a target is sent.

mod receiving;
mod sending;

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_cluster::testing::Fake;
use dnc_core::catalog::Change;
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_core::webhook::{Direction, Inbound, Provider};
use http::{HeaderMap, HeaderName};
use ring::signature::{Ed25519KeyPair, KeyPair};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::providers::Text;
use super::*;
use crate::tests::{events, publish};
use crate::{EventOptions, cursor};

fn headers(all: &[(&'static str, &str)]) -> HeaderMap {
    all.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().expect("a value"))).collect()
}

fn from(provider: Provider, url: &str) -> Inbound {
    Inbound { provider, url: url.into(), scope: String::new(), options: Default::default() }
}

#[test]
fn a_signature_is_that_of_the_standard() {
    let key = sign::key("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").expect("a secret");
    let signed = sign::signatures(&[key], "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#);
    assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    assert!(sign::key(&sign::secret()).is_ok() && sign::key("whsec_c2hvcnQ=").is_err());
}

#[test]
fn twilio_signs_its_url_and_all_fields() {
    let body = "To=%2B18005551212&CallSid=CA1234567890ABCDE&Caller=%2B14158675309&Digits=1234&From=%2B14158675309";
    let headers = headers(&[("x-twilio-signature", "RSOYDt4T1cUTdK1PDd93/VVr8B8=")]);
    let is_signed = |url, body: &str| {
        Request { headers: &headers, body: body.as_bytes() }.is_signed(&from(Provider::Twilio, url), "12345", 0)
    };
    assert!(
        is_signed("https://mycompany.com/myapp.php?foo=1&bar=2", body)
            && is_signed("https://mycompany.com:443/myapp.php?foo=1&bar=2", body)
    );
    assert!(!is_signed("https://mycompany.com/myapp.php", body));
    assert!(!is_signed("https://mycompany.com/myapp.php?foo=1&bar=2", &format!("{body}&Body=STOP")));
}

#[test]
fn telnyx_signs_its_body_for_five_minutes() {
    let key = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("a key");
    let headers =
        headers(&[("telnyx-timestamp", "1000"), ("telnyx-signature-ed25519", &STANDARD.encode(key.sign(b"1000|{}")))]);
    let is_signed = |body, now| {
        Request { headers: &headers, body }.is_signed(
            &from(Provider::Telnyx, ""),
            &STANDARD.encode(key.public_key()),
            now,
        )
    };
    assert!(is_signed(b"{}", 1_300) && !is_signed(b"{}", 1_301) && !is_signed(b"{ }", 1_000));
}

#[test]
fn only_what_people_have_sent_is_a_text() {
    let texts = |provider, body: &str| Request { headers: &HeaderMap::new(), body: body.as_bytes() }.texts(provider);
    let one = |is_marked| {
        Ok(vec![Text { id: "m".into(), from: "+12015550100".into(), texts: vec!["no more".into()], is_marked }])
    };
    let twilio = "MessageSid=m&From=rcs%3A%2B12015550100&Body=no+more&OptOutType=STOP&SmsStatus=received";
    let telnyx = r#"{"data":{"event_type":"message.received","payload":{"id":"m","from":{"phone_number":"+12015550100"},"text":"no more"}}}"#;
    let bandwidth = r#"[{"type":"message-received","message":{"id":"m","from":"+12015550100","text":"no more"}}]"#;
    for (provider, body, is_marked) in
        [(Provider::Twilio, twilio, true), (Provider::Telnyx, telnyx, false), (Provider::Bandwidth, bandwidth, false)]
    {
        assert_eq!(texts(provider, body), one(is_marked));
        assert_eq!(texts(provider, &body.replace("received", "delivered")), Ok(Vec::new()));
        assert!(texts(provider, "{}").is_err());
    }
}

#[test]
fn a_stop_is_found_in_rcs_whatsapp_and_button_messages() {
    let texts = |provider, body: String| {
        let found = Request { headers: &HeaderMap::new(), body: body.as_bytes() }.texts(provider).expect("a message");
        found.into_iter().flat_map(|message| message.texts).collect::<Vec<_>>()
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
fn a_whatsapp_sender_with_a_user_id_is_known_by_its_number() {
    let body = b"From=whatsapp%3AUS.1234567890&WaId=12015550100&Body=STOP";
    let found = Request { headers: &HeaderMap::new(), body }.texts(Provider::Twilio).expect("a message");
    assert_eq!(found[0].from, "+12015550100");
}

#[test]
fn a_forwarded_twilio_request_is_signed_for_its_new_url_with_the_same_algorithm() {
    for settings in ["", "key=k,algorithm=HMAC_SHA256"] {
        let (body, url) = (b"Body=hi".as_slice(), "https://crm.example/sms");
        let original = headers(&[("x-twilio-webhooks-signature-settings", settings)]);
        let headers = Request { headers: &original, body }.forwarded_headers(Provider::Twilio, url, "token");
        let signature = STANDARD.decode(&headers["x-twilio-signature"]).expect("base64");
        assert_eq!(signature.len(), if settings.is_empty() { 20 } else { 32 });
        let is_signed = |url| Request { headers: &headers, body }.is_signed(&from(Provider::Twilio, url), "token", 0);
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
fn a_target_is_public_and_has_tls_unless_its_network_is_named() {
    let (public, named) = (Targets::new(&[]), Targets::new(&["10.1.0.0/16".parse().expect("a network")]));
    let inside = "127.0.0.1 2130706433 0x7f.1 0.0.0.0 10.2.0.1 172.16.0.1 192.168.0.1 169.254.0.1 100.64.0.1 [::1] [fd00::1] [fe80::1] \
                  [::ffff:10.2.0.1] [64:ff9b::a02:1] [2002:a02:1::1]";
    for host in inside.split_whitespace() {
        assert!(
            public.read(&format!("https://{host}/")).is_err() && named.read(&format!("https://{host}/")).is_err(),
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
        assert!(public.read(url).is_err(), "{url}");
    }
    assert!(public.read("https://crm.example/dnc").is_ok() && named.read("http://10.1.0.1:8080/").is_ok());
}

/// A target on loopback that takes all, and what it has taken.
async fn target() -> (u16, mpsc::Receiver<(HeaderMap, String)>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (port, (taken, taking)) = (listener.local_addr().expect("bound").port(), mpsc::channel(1 << 17));
    let take = axum::routing::post(async move |headers: HeaderMap, body: String| drop(taken.try_send((headers, body))));
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/", take)).into_future());
    (port, taking)
}

#[tokio::test]
async fn a_name_that_leads_inside_is_not_connected_to() {
    let (port, _taken) = target().await;
    let request = Targets::new(&[]).post(&format!("https://localhost:{port}/")).expect("a name says nothing yet");
    assert!(dnc_remote::http_cause(request.send().await.expect_err("it is inside")).contains("private_targets"));
}

/// Webhooks that may send to loopback.
pub fn on_loopback(fake: &Fake) -> Webhooks {
    let folder = tempfile::tempdir().expect("a folder");
    let options =
        EventOptions { private_targets: vec!["127.0.0.0/8".parse().expect("a network")], ..EventOptions::default() };
    std::fs::write(folder.path().join("key"), "05".repeat(32)).expect("written");
    let secrets = Secrets::load(&folder.path().join("key")).expect("a key");
    Webhooks::new(events(fake, &options), Suppressions::new(fake.shared(), Duration::from_secs(1)))
        .with_secrets(secrets)
}

#[tokio::test]
async fn a_restored_webhook_sends_nothing_until_it_is_resumed_and_a_new_secret_signs_beside_the_old_one() {
    let (fake, (port, mut taken)) = (Fake::upgraded(), target().await);
    let webhooks = on_loopback(&fake);
    let (tenant, name) = (DEFAULT_TENANT_ID, String::from("crm"));
    let asked =
        v1::CreateWebhookRequest { name: name.clone(), url: format!("http://127.0.0.1:{port}/"), ..Default::default() };
    let old = webhooks.create(tenant, asked.clone()).await.expect("made").secret;
    assert!(webhooks.create(tenant, asked).await.is_err_and(|why| why.to_string().contains("already")));
    let held = || fake.known().catalog.tenants.get(&tenant).expect("a tenant").webhooks[&name].clone();
    let mut webhook = held();
    if let Direction::Outbound(to) = &mut webhook.direction {
        (to.from, webhook.edition) = (cursor::write(7, [cursor::Place::default(); 18]), 2);
    }
    fake.change(Change::SetWebhook { tenant, name: name.clone(), webhook: Box::new(webhook) });
    publish(&fake, tenant, 201, 0..1);

    tokio::spawn(webhooks.clone().keep_delivering(CancellationToken::new()));
    fake.shared().wait_for(Duration::from_secs(20), |_| held().edition == 3).await.expect("it is paused");
    let listed = webhooks.list(tenant).await.expect("listed").webhooks.remove(0);
    assert!(listed.state == "paused" && listed.problem.contains("restored") && taken.is_empty(), "{listed:?}");
    let resumed =
        v1::UpdateWebhookRequest { name: name.clone(), paused: Some(false), rotate: true, ..Default::default() };
    let new = webhooks.update(tenant, resumed).await.expect("resumed").secret;
    let (headers, body) =
        tokio::time::timeout(Duration::from_secs(20), taken.recv()).await.ok().flatten().expect("an event");
    let header = |name| headers[name].to_str().expect("a text");
    let keys = [new, old].map(|secret| sign::key(&secret).expect("a secret"));
    let signed =
        sign::signatures(&keys, header("webhook-id"), header("webhook-timestamp").parse().expect("seconds"), &body);
    assert!(
        header("webhook-signature") == signed && body.contains("+12015550000") && body.contains(header("webhook-id")),
        "{body}"
    );
}
