use axum::body::{Body, to_bytes};
use dnc_cluster::testing::{WriteMode, number};
use dnc_core::catalog::access::Role;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_pipeline::AuthMode;
use serde_json::{Value, json};

use super::*;
use crate::testing::{CLEAR, LISTED, TestRouter, UNKNOWN};

const SCRUB: &str = "/app/main/rpc/scrub";
const PDNC: &str = "/app/main/rpc/pdnc";

async fn send(router: &TestRouter, method: &str, uri: &str, headers: &[(&str, &str)], body: &str) -> (u16, String) {
    let request = headers.iter().fold(Request::builder(), |request, (name, value)| request.header(*name, *value));
    let request = request.method(method).uri(uri).body(Body::from(body.to_owned())).unwrap();
    let port = if uri.starts_with("/integrations") { HttpPort::Rest } else { HttpPort::Dedicated };
    let route = router.integrations.route(port, request.uri().path()).unwrap();
    let response = router.integrations.respond(route, &Arc::default(), request).await;
    assert_eq!(response.headers()["cache-control"], "no-store");
    let status = response.status().as_u16();
    (status, String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap())
}

async fn get(router: &TestRouter, uri: &str) -> (u16, String) {
    send(router, "GET", uri, &[], "").await
}

async fn multipart(router: &TestRouter, fields: &[(&str, &str)]) -> (u16, String) {
    let part = |(name, value): &(&str, &str)| {
        format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    let body = fields.iter().map(part).collect::<String>() + "--b--\r\n";
    send(router, "POST", SCRUB, &[("content-type", "multipart/form-data; boundary=b")], &body).await
}

fn ok(body: &str) -> (u16, String) {
    (200, body.into())
}

fn result_codes(csv: &str) -> String {
    csv.lines().map(|row| row.split(',').nth(1).unwrap()).collect()
}

#[tokio::test]
async fn the_rest_port_serves_the_integrations_only_if_configured() {
    let route = |on_rest_port, path| {
        let router = TestRouter::with(AuthMode::Off, |settings, _| settings.options.on_rest_port = on_rest_port);
        router.integrations.route(HttpPort::Rest, path).is_some()
    };
    assert!(route(true, SCRUB) && !route(false, SCRUB) && route(false, "/integrations/status"));
    assert!(!route(true, "/readyz") && !route(true, "/authzx") && !route(true, "/api/v1/dnc/check/2015550100"));
}

#[tokio::test]
async fn a_switch_gets_clear_only_for_a_clear_number_and_a_valid_request() {
    let router = TestRouter::new(AuthMode::Required);
    let (key, _) = router.create_key(Role::Telephony).await;
    for (rest, status, outcome) in [
        (format!("/{CLEAR}?key={key}"), 200, "CLEAR"),
        (format!("?number=sip:9{CLEAR};rn={LISTED}@sbc&prefix=9,011+&Key={key}"), 200, "CLEAR"),
        (format!("/%2B1{LISTED};npdi;rn=+1{CLEAR}?key={key}"), 200, "LISTED"),
        (format!("/{UNKNOWN}?key={key}"), 200, "UNKNOWN"),
        // With the plus sign, these digits are an Egyptian number (+20) instead of a North American one.
        (format!("?number=+{CLEAR}&key={key}"), 200, "UNKNOWN"),
        (format!("/9{CLEAR}?key={key}"), 200, "INVALID"),
        (format!("/?key={key}"), 200, "INVALID"),
        (format!("/{CLEAR}?key={key}&technology=manual&state=TX"), 200, "CLEAR"),
        (format!("/{CLEAR}?key={key}&technology=pigeon"), 400, "ERROR"),
        (format!("/{CLEAR}"), 401, "ERROR"),
        (format!("/{CLEAR}?key={key}&tenant="), 403, "ERROR"),
        (format!("/{CLEAR}?key={key}&tenat=acme"), 400, "ERROR"),
        (format!("/{CLEAR}?key={key}&number={LISTED}"), 400, "ERROR"),
        (format!("?key={key}&number={CLEAR}&number={LISTED}"), 400, "ERROR"),
    ] {
        assert_eq!(get(&router, &format!("/switch/check{rest}")).await, (status, outcome.into()), "{rest}");
    }
    let basic = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, format!("dnc:{key}"));
    let headers = [("authorization", &*format!("Basic {basic}"))];
    assert_eq!(send(&router, "GET", &format!("/switch/check/{CLEAR}"), &headers, "").await, ok("CLEAR"));
}

#[tokio::test]
async fn authz_returns_403_unless_clear() {
    let router = TestRouter::new(AuthMode::Required);
    let (key, _) = router.create_key(Role::Telephony).await;
    let (key, clear) = (("x-api-key", key.as_str()), ("x-dnc-number", CLEAR));
    let authorize =
        async |headers: &[(&str, &str)]| send(&router, "PUT", "/authz/dial?tenant=x&number=1", headers, "").await;
    assert_eq!(authorize(&[key, clear, ("authorization", "Bearer for-the-upstream")]).await, ok(""));
    for (headers, outcome) in [
        (vec![key, ("x-dnc-number", LISTED)], "LISTED"),
        (vec![key, ("x-dnc-number", UNKNOWN)], "UNKNOWN"),
        (vec![key, ("x-dnc-number", &format!("{CLEAR},{LISTED}"))], "INVALID"),
        (vec![key, clear, ("x-dnc-number", LISTED)], "ERROR"),
        (vec![key, clear, ("x-dnc-tenant", "other")], "ERROR"),
        (vec![key], "ERROR"),
        (vec![clear], "ERROR"),
    ] {
        assert_eq!(authorize(&headers).await, (403, outcome.into()), "{headers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn overloaded_router_denies_calls_in_each_protocol() {
    let router = TestRouter::with(AuthMode::Off, |_, limits| limits.max_in_flight = 0);
    assert_eq!(get(&router, &format!("/switch/check/{CLEAR}")).await, ok("UNKNOWN"));
    assert_eq!(send(&router, "GET", "/authz", &[("x-dnc-number", CLEAR)], "").await, (403, "UNKNOWN".into()));
    let (status, rows) = multipart(&router, &[("phoneList", &format!("{CLEAR},{CLEAR}"))]).await;
    assert_eq!((status, result_codes(&rows)), ok("BB"));
    assert_eq!(get(&router, &format!("/vicidial/opt-out?number={CLEAR}")).await.0, 429);
}

#[tokio::test]
async fn all_four_encodings_of_a_scrub_give_the_same_rows() {
    let (router, list) = (TestRouter::new(AuthMode::Required), format!("{LISTED},{CLEAR}|7,,12,{UNKNOWN},{LISTED}"));
    let (key, _) = router.create_key(Role::Telephony).await;
    let expected = ok("2015550100,D,,National (USA);;;,NJ,US,,,,,,,,\n2015550101,C,7,;;;,NJ,US,,,,,,,,\n\
         ,I,,not a valid number,,,,,,,,,,\n12,I,,not a valid number,,,,,,,,,,\n\
         2015550199,B,,Unknown: unavailable,NJ,US,,,,,,,,\n2015550100,D,,National (USA);;;,NJ,US,,,,,,,,\n");
    let form = format!("version=3&loginId={key}&projId=&phoneList={}", list.replace('|', "%7C"));
    assert_eq!(get(&router, &format!("{SCRUB}?{form}")).await, expected);
    assert_eq!(send(&router, "POST", SCRUB, &[], &form).await, expected);
    assert_eq!(multipart(&router, &[("loginId", &key), ("version", "3"), ("phoneList", &list)]).await, expected);
    let body = json!({"phoneList": list, "version": 3, "campaignId": null}).to_string();
    assert_eq!(send(&router, "POST", SCRUB, &[("loginId", &key)], &body).await, expected);
}

#[tokio::test]
async fn vicidials_largest_batch_keeps_its_order_and_duplicates_even_with_a_bad_key() {
    let router = TestRouter::new(AuthMode::Required);
    let (key, _) = router.create_key(Role::Telephony).await;
    let numbers: Vec<&str> = [LISTED, CLEAR, "0000000000"].into_iter().cycle().take(50_999).collect();
    for (key, pattern) in [(key.as_str(), "DCI"), ("wrong", "BBB")] {
        let (status, rows) = multipart(&router, &[("loginId", key), ("phoneList", &numbers.join(","))]).await;
        assert_eq!(status, 200);
        assert!(rows.lines().map(|row| &row[..10]).eq(numbers.iter().copied()));
        assert!(result_codes(&rows).chars().eq(pattern.chars().cycle().take(numbers.len())));
    }
}

#[tokio::test]
async fn a_json_scrub_is_one_array_of_strings_across_batches() {
    let (router, mut list) = (TestRouter::new(AuthMode::Off), vec![CLEAR; 2_000]);
    list.push("2015550100|O'Neil \"7\"");
    let (_, text) = send(&router, "POST", SCRUB, &[], &json!({"phoneList": list, "output": "json"}).to_string()).await;
    let rows: Vec<Value> = serde_json::from_str(&text).unwrap();
    assert_eq!((rows.len(), rows[0].as_object().unwrap().len()), (2_001, 17));
    assert_eq!([&rows[2_000]["ResultCode"], &rows[2_000]["Reserved"]], ["D", "O'Neil \"7\""]);
}

#[tokio::test]
async fn a_scrub_without_a_readable_list_is_an_error() {
    let router = TestRouter::new(AuthMode::Off);
    assert_eq!(get(&router, SCRUB).await.0, 400);
    assert_eq!(send(&router, "POST", SCRUB, &[], "{\"phoneList\": ").await.0, 400);
    assert_eq!(send(&router, "POST", SCRUB, &[], &format!("phoneList={}", ",".repeat(100_001))).await.0, 413);
    assert_eq!(send(&router, "POST", SCRUB, &[], &"a".repeat(exchange::MAX_BODY_BYTES + 1)).await.0, 413);
}

#[tokio::test]
async fn internal_dnc_api_supports_add_status_count_and_remove() {
    let router = TestRouter::with(AuthMode::Required, |settings, _| settings.options.allow_removal = true);
    let ((dialer, _), (officer, _)) =
        (router.create_key(Role::Telephony).await, router.create_key(Role::Compliance).await);
    let pdnc = async |key: &str, rest: &str| get(&router, &format!("{PDNC}?loginId={key}&actionType={rest}")).await;
    assert_eq!(pdnc(&dialer, &format!("add&phoneList={CLEAR},bad")).await.0, 400);
    assert!(router.opt_outs().is_empty());
    assert_eq!(pdnc(&dialer, &format!("add&phoneList={CLEAR},bad,{CLEAR}&ignoreInvalid=1")).await, ok(""));
    let status = format!("status&phoneList={LISTED},{CLEAR}");
    assert_eq!(pdnc(&dialer, &status).await, ok("2015550100,0\n2015550101,1\n"));
    assert_eq!(pdnc(&officer, "count").await, ok("1"));
    assert_eq!(pdnc(&dialer, &format!("add&phoneList={}", [LISTED; 101].join(","))).await.0, 403);
    assert_eq!(pdnc(&dialer, &format!("remove&phoneList={CLEAR}")).await.0, 403);
    assert_eq!(pdnc(&officer, &format!("remove&phoneList={CLEAR},{LISTED}")).await, ok(""));
    assert_eq!(pdnc(&dialer, &status).await, ok("2015550100,0\n2015550101,0\n"));
    router.fake.fail_queries();
    assert_eq!(pdnc(&dialer, &status).await.0, 503);
}

#[tokio::test]
async fn a_request_that_would_lose_an_opt_out_is_not_acknowledged() {
    let router = TestRouter::new(AuthMode::Off);
    for url in [
        format!("{PDNC}?actionType=add&phoneList={CLEAR}%7Ca%0A{LISTED}%7Cb"),
        format!("{PDNC}?actionType=add&phoneList={CLEAR},{CLEAR};{LISTED}&ignoreInvalid=1"),
        format!("{PDNC}?actionType=add&phoneList=bad&ignoreInvalid=1"),
        format!("{PDNC}?actionType=status&actionType=add&phoneList={CLEAR}"),
        format!("/vicidial/opt-out?number={CLEAR}&number={LISTED}"),
        format!("/vicidial/opt-out?number={CLEAR}&status=SALE&status=DNC"),
    ] {
        assert_eq!(get(&router, &url).await.0, 400, "{url}");
    }
    assert!(router.opt_outs().is_empty());
    for statuses in ["NI-STOP", "NI+STOP", "NI&statuses=STOP"] {
        let response = get(&router, &format!("/vicidial/opt-out?number={CLEAR}&status=STOP&statuses={statuses}")).await;
        assert!([ok("ADDED"), ok("EXISTS")].contains(&response), "{statuses}");
    }
}

#[tokio::test]
async fn removal_needs_both_the_setting_and_a_key() {
    for (mode, allow_removal) in [(AuthMode::Required, false), (AuthMode::Off, true)] {
        let router = TestRouter::with(mode, |settings, _| settings.options.allow_removal = allow_removal);
        let (key, _) = router.create_key(Role::Admin).await;
        assert_eq!(get(&router, &format!("{PDNC}?loginId={key}&actionType=remove&phoneList={CLEAR}")).await.0, 403);
    }
}

#[tokio::test]
async fn only_a_do_not_call_disposition_is_an_opt_out() {
    let router = TestRouter::new(AuthMode::Off);
    let dispo = async |query: &str| get(&router, &format!("/vicidial/opt-out?{query}")).await;
    assert_eq!(dispo(&format!("number={CLEAR}&status=SALE")).await, ok("IGNORED"));
    assert_eq!(dispo(&format!("number={CLEAR}&status=--A--dispoo--B--")).await.0, 400);
    assert_eq!(dispo(&format!("number={CLEAR}&status=DNC&agent=6666&lead=12&first_name=Ann&x")).await, ok("ADDED"));
    assert_eq!(
        dispo("phone_number=2079460100&phone_code=44&status=NEW&dispo=stop&statuses=NI,STOP").await,
        ok("ADDED")
    );
    assert_eq!(router.opt_outs(), ["+12015550101", "+442079460100"]);
    let entry = router
        .integrations
        .services()
        .suppressions
        .active_opt_outs(DEFAULT_TENANT_ID, number(CLEAR))
        .await
        .unwrap()
        .remove(0);
    assert_eq!([&entry.added_by, &entry.scope, &entry.metadata["lead"]], ["6666", "tenant", "12"]);
}

#[tokio::test]
async fn duplicate_opt_out_succeeds_and_failed_write_returns_503() {
    let (router, url) = (TestRouter::new(AuthMode::Off), format!("/vicidial/opt-out?number={CLEAR}"));
    assert_eq!(get(&router, &url).await, ok("ADDED"));
    for _ in 0..70 {
        assert_eq!(get(&router, &url).await, ok("EXISTS"));
    }
    assert_eq!(router.opt_outs().len(), 1);
    router.fake.fail_queries();
    assert_eq!(get(&router, &format!("/vicidial/opt-out?number={UNKNOWN}")).await, ok("ADDED"));
    router.fake.set_write_mode(WriteMode::Fail);
    assert_eq!(get(&router, &format!("/vicidial/opt-out?number={LISTED}")).await.0, 503);
    assert_eq!(get(&router, &format!("{PDNC}?actionType=add&phoneList={LISTED}")).await.0, 503);
}

#[tokio::test]
async fn a_web_page_cannot_write_by_get() {
    let router = TestRouter::new(AuthMode::Off);
    for url in [format!("/vicidial/opt-out?number={CLEAR}"), format!("{PDNC}?actionType=add&phoneList={CLEAR}")] {
        for headers in [
            vec![("sec-fetch-site", "cross-site")],
            vec![("sec-fetch-site", "none")],
            vec![("origin", "https://other.example")],
            vec![("user-agent", "Mozilla/5.0"), ("accept-language", "en")],
        ] {
            assert_eq!(send(&router, "GET", &url, &headers, "").await.0, 403, "{headers:?}");
        }
        assert_eq!(send(&router, "HEAD", &url, &[], "").await.0, 405);
    }
    assert!(router.opt_outs().is_empty());
}

#[tokio::test]
async fn the_console_sees_the_listeners_and_each_reply() {
    let router = TestRouter::new(AuthMode::Required);
    let (key, _) = router.create_key(Role::Admin).await;
    let read = async |uri: &str| {
        serde_json::from_str::<Value>(&send(&router, "GET", uri, &[("x-api-key", &key)], "").await.1).unwrap()
    };
    assert_eq!(get(&router, "/integrations/status").await.0, 401);
    let status = read("/integrations/status").await;
    assert_eq!([&status["resp"], &status["needs_key"]], [&Value::Null, &json!(true)]);
    let test = read(&format!("/integrations/test?number={LISTED}")).await;
    assert_eq!([&test["switch"], &test["authz"], &test["resp"], &test["sip"]], ["LISTED", "403", "1", "603 Decline"]);
}

#[tokio::test]
async fn a_disposition_opts_out_the_main_and_the_dialed_number() {
    let router = TestRouter::new(AuthMode::Off);
    let dispo = async |query: &str| get(&router, &format!("/vicidial/opt-out?{query}")).await;
    assert_eq!(dispo(&format!("number={CLEAR}&status=CDNCCM")).await, ok("IGNORED"));
    assert_eq!(dispo("number=2015550131&dialed_number=2015550132&status=DNC").await, ok("ADDED"));
    assert_eq!(dispo("number=2079460100&phone_code=01144&dialed_number=--A--x--B--").await, ok("ADDED"));
    assert_eq!(dispo("number=123&dialed_number=2015550133").await.0, 400);
    let mut stored = router.opt_outs();
    stored.sort();
    assert_eq!(stored, ["+12015550131", "+12015550132", "+12015550133", "+442079460100"]);
}

#[tokio::test]
async fn stalled_bodies_without_a_key_block_no_other_request() {
    let router = TestRouter::new(AuthMode::Required);
    let ((key, _), peer) = (router.create_key(Role::Telephony).await, Arc::default());
    let stall = |bytes: usize| {
        let chunk = futures::stream::iter([Ok::<_, std::io::Error>(vec![b'x'; bytes])]);
        let body = Body::from_stream(futures::StreamExt::chain(chunk, futures::stream::pending()));
        let route = router.integrations.route(HttpPort::Dedicated, SCRUB).unwrap();
        router.integrations.respond(route, &peer, Request::post(SCRUB).body(body).unwrap())
    };
    let mut stalled: Vec<_> = [1_900_000; 8].into_iter().chain([100; 200]).map(stall).collect();
    for request in &mut stalled {
        assert!(futures::poll!(request).is_pending());
    }
    let list = format!("phoneList={}", [CLEAR; 5_000].join(","));
    let (status, csv) = send(&router, "POST", SCRUB, &[("loginid", &key)], &list).await;
    assert_eq!((status, result_codes(&csv)), (200, "C".repeat(5_000)));
    let add = format!("loginId={key}&actionType=add&phoneList={CLEAR}");
    assert_eq!(send(&router, "POST", PDNC, &[], &add).await, ok(""));
}

#[tokio::test]
async fn a_vapi_contact_is_eligible_only_if_the_gate_allows_its_one_number() {
    let router = TestRouter::new(AuthMode::Required);
    let (key, _) = router.create_key(Role::Telephony).await;
    let predial = |number: &str| json!({"type": "campaign.predial", "contact": {"id": "c1", "number": number}});
    let (clear, listed) = (format!("+1{CLEAR}"), format!("+1{LISTED}"));
    let with = |name: &str, value: Value| {
        let mut message = predial(&clear);
        message[name] = value;
        message
    };
    for (query, key, message, is_eligible) in [
        ("", key.as_str(), predial(&clear), true),
        ("", &key, with("customer", json!({"number": clear})), true),
        ("", &key, with("customer", json!({"number": listed})), false),
        ("", &key, with("type", json!("campaign.ended")), false),
        ("", &key, with("contact", Value::Null), false),
        ("", &key, predial(&listed), false),
        ("", &key, predial(&format!("+1{UNKNOWN}")), false),
        ("", &key, predial(CLEAR), false),
        ("?tenat=acme", &key, predial(&clear), false),
        ("", "wrong", predial(&clear), false),
    ] {
        let (url, body) = (format!("/vapi/predial{query}"), json!({ "message": message }).to_string());
        let response = send(&router, "POST", &url, &[("x-vapi-secret", key)], &body).await;
        assert_eq!(response, ok(&json!({ "eligible": is_eligible }).to_string()), "{url} {body}");
    }
    let status = async |key: &str, number: &str| {
        let body = json!({ "message": predial(number) }).to_string();
        send(&router, "POST", "/vapi/predial?errors=true", &[("x-vapi-secret", key)], &body).await.0
    };
    assert_eq!(
        [status(&key, &clear).await, status(&key, &listed).await, status("wrong", &clear).await],
        [200, 200, 401]
    );
}

#[tokio::test]
async fn a_disposition_opts_out_a_foreign_number_however_the_lead_has_it() {
    for number in ["2079460100", "02079460100", "442079460100", "00442079460100", "011442079460100"] {
        let router = TestRouter::new(AuthMode::Off);
        assert_eq!(get(&router, &format!("/vicidial/opt-out?phone_code=44&number={number}")).await, ok("ADDED"));
        assert!(router.opt_outs().contains(&"+442079460100".to_owned()), "{number}");
    }
    let router = TestRouter::new(AuthMode::Off);
    assert_eq!(get(&router, "/vicidial/opt-out?phone_code=7&number=84951234567").await, ok("ADDED"));
    assert!(router.opt_outs().contains(&"+74951234567".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn large_bodies_with_the_key_inside_do_not_wait_for_each_other() {
    let router = TestRouter::new(AuthMode::Required);
    let ((key, _), peer) = (router.create_key(Role::Telephony).await, Arc::default());
    let form = format!("loginId={key}&phoneList={CLEAR}&padding={}", "x".repeat(1_900_000));
    let send = |_| {
        let chunks: Vec<_> = form.as_bytes().chunks(100_000).map(<[u8]>::to_vec).collect();
        let body = Body::from_stream(futures::StreamExt::then(futures::stream::iter(chunks), async |chunk| {
            tokio::task::yield_now().await;
            Ok::<_, std::io::Error>(chunk)
        }));
        let route = router.integrations.route(HttpPort::Dedicated, SCRUB).unwrap();
        router.integrations.respond(route, &peer, Request::post(SCRUB).body(body).unwrap())
    };
    let responses = futures::future::join_all((0..8).map(send)).await;
    assert!(responses.iter().all(|response| response.status() == 200));
}
