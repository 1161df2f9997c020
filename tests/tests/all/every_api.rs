//! Every check API gives the same verdicts, rejections and audit records.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_core::release::LEVEL;
use dnc_proto::json::CheckAnswer;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::gate_service_client::GateServiceClient;
use dnc_proto::{TENANT_KEY, v1};
use dnc_tests::cluster::{Audited, Cluster, Loopback, READY_LIMIT, Size};
use dnc_tests::http;
use dnc_tests::numbers::{Numbers, list_file, number, today};
use dnc_tests::wait::until;
use serde_json::{Value, json};
use tonic::{Code, Request, Status};

use crate::clocks::ShiftedClock;

const LIMIT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Api {
    RestGet,
    RestPost,
    RestBulk,
    RestGate,
    Check,
    Bulk,
    Packed,
    Stream,
    Gate,
}

/// Each API with its router. Router 0 uses the shortcut, and router 1 does not.
const APIS: [(Api, usize); 12] = [
    (Api::RestGet, 0),
    (Api::RestPost, 0),
    (Api::RestBulk, 0),
    (Api::RestGate, 0),
    (Api::Check, 0),
    (Api::Packed, 0),
    (Api::Gate, 0),
    (Api::Check, 1),
    (Api::Packed, 1),
    (Api::Gate, 1),
    (Api::Bulk, 1),
    (Api::Stream, 1),
];

#[derive(Clone, Copy)]
struct Call<'a> {
    key: &'a str,
    tenant: &'a str,
    number: PhoneNumber,
    call_id: &'a str,
}

/// The verdict and its cause, or the HTTP status of the rejection.
type Outcome = Result<String, u16>;

fn verdict(answer: &Value) -> String {
    let verdict = answer["verdict"].as_str().unwrap_or("none");
    answer["unknown_cause"].as_str().map_or(verdict.into(), |cause| format!("{verdict} ({cause})"))
}

async fn rest(cluster: &Cluster, api: Api, call: Call<'_>) -> Result<Outcome> {
    let Call { key, tenant, number, call_id } = call;
    let (number, query) = (number.to_string(), format!("call_id={call_id}&checked_by=agent&brand=acme&campaign=fall"));
    let mut body = json!({"call_id": call_id, "checked_by": "agent", "brand": "acme", "campaign": "fall"});
    let (method, path) = match api {
        Api::RestGet => ("GET", format!("/api/v1/dnc/check/{number}?{query}")),
        Api::RestGate => ("GET", format!("/api/v1/dnc/gate/{number}?{query}")),
        Api::RestPost => {
            body["phone_number"] = json!(number);
            ("POST", "/api/v1/dnc/check".into())
        }
        _ => {
            body["phone_numbers"] = json!([number]);
            ("POST", "/api/v1/dnc/check/bulk".into())
        }
    };
    let headers = [("x-api-key", key), (TENANT_KEY, tenant), ("content-type", "application/json")];
    let body = if method == "GET" { String::new() } else { body.to_string() };
    let response = http::send(cluster.routers[0].http, method, &path, &headers, body).await?;
    Ok(match (api, response.status, response.header("dnc-verdict")) {
        (Api::RestGate, status, verdict) if !verdict.is_empty() => {
            ensure!(status == if verdict == "CLEAR" { 204 } else { 403 }, "{status} for {verdict}");
            Ok(verdict.into())
        }
        (Api::RestBulk, 200, _) => Ok(verdict(&response.json()?["results"][0])),
        (_, 200, _) => Ok(verdict(&response.json()?)),
        (_, status, _) => Err(status),
    })
}

fn request<T>(message: T, call: Call<'_>) -> Result<Request<T>> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {}", call.key).parse()?);
    request.metadata_mut().insert(TENANT_KEY, call.tenant.parse()?);
    Ok(request)
}

async fn grpc(cluster: &Cluster, (api, router): (Api, usize), call: Call<'_>) -> Result<Option<v1::CheckResponse>> {
    let channel = cluster.router(router).await?.channel();
    let mut checks = CheckServiceClient::new(channel.clone());
    let (phone_number, call_id) = (call.number.to_string(), call.call_id.to_owned());
    let [checked_by, brand, campaign] = ["agent", "acme", "fall"].map(String::from);
    Ok(match api {
        Api::Bulk => {
            let items = vec![v1::BulkItem { phone_number, ..Default::default() }];
            let bulk = v1::BulkCheckRequest { items, call_id, checked_by, brand, campaign, ..Default::default() };
            checks.bulk_check(request(bulk, call)?).await?.into_inner().results.pop()
        }
        Api::Packed => {
            let packed = v1::PackedCheckRequest {
                numbers: vec![call.number.to_u64()],
                call_id,
                checked_by,
                brand,
                campaign,
                ..Default::default()
            };
            checks.packed_check(request(packed, call)?).await?.into_inner().result(0)
        }
        _ => {
            let one = v1::CheckRequest { phone_number, call_id, checked_by, brand, campaign, ..Default::default() };
            if api == Api::Stream {
                checks.check_stream(request(futures::stream::iter([one]), call)?).await?.into_inner().message().await?
            } else if api == Api::Gate {
                let gate = GateServiceClient::new(channel).gate(request(one, call)?).await?.into_inner();
                ensure!(Some(gate.passes) == gate.check.as_ref().map(|check| check.may_call), "{gate:?}");
                gate.check
            } else {
                Some(checks.check(request(one, call)?).await?.into_inner())
            }
        }
    })
}

async fn check(cluster: &Cluster, (api, router): (Api, usize), call: Call<'_>) -> Result<Outcome> {
    if matches!(api, Api::RestGet | Api::RestPost | Api::RestBulk | Api::RestGate) {
        return rest(cluster, api, call).await;
    }
    Ok(match grpc(cluster, (api, router), call).await {
        Ok(answer) => Ok(verdict(&serde_json::to_value(CheckAnswer::of(&answer.context("an answer")?))?)),
        Err(why) => Err(match why.downcast_ref::<Status>().map(Status::code) {
            Some(Code::Unauthenticated) => 401,
            Some(Code::PermissionDenied) => 403,
            Some(Code::NotFound) => 404,
            _ => return Err(why),
        }),
    })
}

/// Creates a key, and returns its secret and its id.
async fn key(cluster: &Cluster, role: &str, whole_cluster: bool) -> Result<(String, String)> {
    let body = json!({"name": role, "role": role, "whole_cluster": whole_cluster});
    let made = http::post(cluster.routers[0].http, "/api/v1/dnc/keys", &body).await?.json()?;
    let text = |value: &Value| value.as_str().map(str::to_owned).with_context(|| made.to_string());
    Ok((text(&made["secret"])?, text(&made["key"]["id"])?))
}

/// The audit records of checks by call id, without the fields that differ between any two checks. `None` while some are not archived.
async fn records(cluster: &Cluster, admin: &str, count: usize) -> Result<Option<BTreeMap<String, Vec<Value>>>> {
    let path = "/api/v1/dnc/audit/records?limit=1000&kind=checks";
    let page = http::send(cluster.routers[0].http, "GET", path, &[("x-api-key", admin)], "").await?.json()?;
    let records = page["records"].as_array().with_context(|| page.to_string())?;
    let mut by_call: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for record in records {
        let fields = [
            "phone_number",
            "verdict",
            "unknown_cause",
            "reasons",
            "evidence",
            "checked_by",
            "brand",
            "campaign",
            "key",
        ];
        let calls = by_call.entry(record["call_id"].as_str().unwrap_or_default().into()).or_default();
        calls.push(fields.into_iter().map(|field| (field, record[field].clone())).collect());
        calls.sort_by_key(Value::to_string);
    }
    Ok((records.len() >= count).then_some(by_call))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_check_api_gives_the_same_verdicts_rejections_and_audit_records() -> Result<()> {
    let mut cluster = Cluster::start_in(Size::default(), &mut Audited(Loopback, 1)).await?;
    until(LIMIT, "the feature level", || async { Ok((cluster.catalog().await?.level == LEVEL).then_some(())) }).await?;
    let numbers = Numbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    cluster.router(0).await?.suppress(&numbers.own[0][0].to_string(), "").await?;
    cluster.router(0).await?.create_tenant("other").await?;
    let (admin, dialer) = (key(&cluster, "admin", true).await?.0, key(&cluster, "telephony", false).await?.0);
    let (reader, (revoked, id)) = (key(&cluster, "reader", false).await?.0, key(&cluster, "telephony", false).await?);
    let revocation = http::send(cluster.routers[0].http, "DELETE", &format!("/api/v1/dnc/keys/{id}"), &[], "").await?;
    ensure!(revocation.status == 200, "{}", revocation.text());
    cluster.routers[1].set_variable("DNC_SHORTCUT", "false");
    for router in &mut cluster.routers {
        router.set_variable("DNC_AUTHENTICATION", "required");
        router.restart(READY_LIMIT).await?;
    }

    let verdicts = [
        (numbers.clear[0], "CLEAR"),
        (numbers.listed[0], "LISTED"),
        (numbers.own[0][0], "LISTED"),
        (numbers.uncovered[0], "UNKNOWN (not_covered)"),
    ];
    let rejections = [
        ("nonsense", "default", 401),
        (&revoked, "default", 401),
        (&reader, "default", 403),
        (&dialer, "other", 403),
        (&admin, "nobody", 404),
    ];
    for api in APIS {
        let call_id = format!("{:?}-{}", api.0, api.1);
        let call = Call { key: &dialer, tenant: "default", number: numbers.clear[0], call_id: &call_id };
        for (number, expected) in verdicts {
            // The gate's header has no cause.
            let expected = if api.0 == Api::RestGate { expected.trim_end_matches(" (not_covered)") } else { expected };
            assert_eq!(check(&cluster, api, Call { number, ..call }).await?, Ok(expected.into()), "{call_id}");
        }
        for (key, tenant, status) in rejections {
            assert_eq!(
                check(&cluster, api, Call { key, tenant, ..call }).await?,
                Err(status),
                "{call_id} for {tenant}"
            );
        }
    }

    let by_call = until(LIMIT, "all records", || records(&cluster, &admin, APIS.len() * verdicts.len())).await?;
    let first = by_call.values().next().context("records")?;
    assert_eq!((by_call.len(), first.len()), (APIS.len(), verdicts.len()), "rejected checks leave no record");
    assert!(first.iter().all(|record| record["brand"] == "acme" && record["key"].to_string().contains("telephony")));
    for (call_id, records) in &by_call {
        assert_eq!(records, first, "{call_id}");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_api_returns_clear_from_a_cache_after_nine_in_the_evening() -> Result<()> {
    let now = jiff::Timestamp::now().in_tz("America/New_York")?;
    let nine = now.date().tomorrow()?.at(21, 0, 0, 0).to_zoned(now.time_zone().clone())?.timestamp().as_second();
    let ahead_s = |seconds_left: i64| nine - seconds_left - jiff::Timestamp::now().as_second();
    let folder = tempfile::tempdir()?;
    let clock = ShiftedClock::new(folder.path(), None, ahead_s(240))?;
    let mut cluster = Cluster::start_in(Size { meta: 1, ..Size::default() }, &mut clock.clone()).await?;
    until(LIMIT, "the feature level", || async { Ok((cluster.catalog().await?.level == LEVEL).then_some(())) }).await?;
    cluster.import(&[list_file(today(), 201, &[number(201, 100)])]).await?;
    let (json, enforce) = ([("content-type", "application/json")], json!({"hours": "enforce"}).to_string());
    let changed = http::send(cluster.routers[0].http, "PATCH", "/api/v1/dnc/policies", &json, enforce).await?;
    ensure!(changed.status == 200, "{}", changed.text());
    let dialer = key(&cluster, "telephony", false).await?.0;
    cluster.routers[1].set_variable("DNC_SHORTCUT", "false");
    cluster.routers[1].restart(READY_LIMIT).await?;

    let call = Call { key: &dialer, tenant: "default", number: number(201, 101), call_id: "" };
    for api in APIS {
        assert_eq!(check(&cluster, api, call).await?, Ok("CLEAR".into()), "{api:?}");
    }
    let ahead_s = ahead_s(6);
    clock.shift(ahead_s)?;
    // Whether each router has denied a call yet.
    let is_late = [false; 2].map(std::cell::Cell::new);
    let load = async |api: (Api, usize)| {
        let mut denied = 0;
        while denied < 50 {
            let was_late = is_late[api.1].get();
            let verdict = check(&cluster, api, call).await?.map_err(|status| anyhow::anyhow!("{api:?}: {status}"))?;
            let is_denied = verdict == if api.0 == Api::RestGate { "UNKNOWN" } else { "UNKNOWN (outside_hours)" };
            ensure!(is_denied || (verdict == "CLEAR" && !was_late), "{api:?}: {verdict} after {denied} denials");
            ensure!(!is_denied || jiff::Timestamp::now().as_second() + ahead_s >= nine - 1, "{api:?} was denied early");
            is_late[api.1].set(is_late[api.1].get() || is_denied);
            denied += u32::from(is_denied);
            let result = grpc(&cluster, (Api::Check, api.1), call).await?.context("a result")?;
            ensure!(result.may_call == (result.checked_at.context("a time")?.seconds < nine), "{result:?}");
        }
        Ok(())
    };
    tokio::time::timeout(LIMIT, futures::future::try_join_all(APIS.map(load))).await??;
    cluster.passed()
}
