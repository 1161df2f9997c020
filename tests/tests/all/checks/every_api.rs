//! Every check API gives the same verdicts, rejections and audit records.
//!
//! A *packed* check is a bulk check that sends phone numbers as integers.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_core::base::release::MAX_FEATURE_LEVEL;
use dnc_core::number::PhoneNumber;
use dnc_proto::json::CheckAnswer;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::gate_service_client::GateServiceClient;
use dnc_proto::{TENANT_KEY, v1};
use dnc_tests::cluster::{Cluster, ClusterSize, Loopback, READY_TIMEOUT, WithAuditLog};
use dnc_tests::http;
use dnc_tests::numbers::{TestNumbers, list_file, number, today};
use dnc_tests::wait::until;
use serde_json::{Value, json};
use tonic::{Code, Request, Status};

use crate::faults::clocks::ShiftedClock;

const TIMEOUT: Duration = Duration::from_secs(60);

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

/// Each API with the index of its router. Router 0 uses the HTTP/2 fast path (`DNC_SHORTCUT`), and router 1 does not.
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
struct CheckParams<'a> {
    key: &'a str,
    tenant: &'a str,
    number: PhoneNumber,
    call_id: &'a str,
}

/// The verdict and its cause, or the HTTP status of the rejection.
type VerdictOrStatus = Result<String, u16>;

fn verdict(response: &Value) -> String {
    let verdict = response["verdict"].as_str().unwrap_or("none");
    response["unknown_cause"].as_str().map_or(verdict.into(), |cause| format!("{verdict} ({cause})"))
}

async fn check_rest(cluster: &Cluster, api: Api, params: CheckParams<'_>) -> Result<VerdictOrStatus> {
    let CheckParams { key, tenant, number, call_id } = params;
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

fn request<T>(message: T, params: CheckParams<'_>) -> Result<Request<T>> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {}", params.key).parse()?);
    request.metadata_mut().insert(TENANT_KEY, params.tenant.parse()?);
    Ok(request)
}

async fn check_grpc(
    cluster: &Cluster,
    (api, router): (Api, usize),
    params: CheckParams<'_>,
) -> Result<Option<v1::CheckResponse>> {
    let channel = cluster.router(router).await?.channel();
    let mut checks = CheckServiceClient::new(channel.clone());
    let (phone_number, call_id) = (params.number.to_string(), params.call_id.to_owned());
    let [checked_by, brand, campaign] = ["agent", "acme", "fall"].map(String::from);
    Ok(match api {
        Api::Bulk => {
            let items = vec![v1::BulkItem { phone_number, ..Default::default() }];
            let bulk = v1::BulkCheckRequest { items, call_id, checked_by, brand, campaign, ..Default::default() };
            checks.bulk_check(request(bulk, params)?).await?.into_inner().results.pop()
        }
        Api::Packed => {
            let packed = v1::PackedCheckRequest {
                numbers: vec![params.number.to_u64()],
                call_id,
                checked_by,
                brand,
                campaign,
                ..Default::default()
            };
            checks.packed_check(request(packed, params)?).await?.into_inner().result(0)
        }
        _ => {
            let single = v1::CheckRequest { phone_number, call_id, checked_by, brand, campaign, ..Default::default() };
            if api == Api::Stream {
                checks
                    .check_stream(request(futures::stream::iter([single]), params)?)
                    .await?
                    .into_inner()
                    .message()
                    .await?
            } else if api == Api::Gate {
                let gate = GateServiceClient::new(channel).gate(request(single, params)?).await?.into_inner();
                ensure!(Some(gate.passes) == gate.check.as_ref().map(|check| check.may_call), "{gate:?}");
                gate.check
            } else {
                Some(checks.check(request(single, params)?).await?.into_inner())
            }
        }
    })
}

async fn check(cluster: &Cluster, (api, router): (Api, usize), params: CheckParams<'_>) -> Result<VerdictOrStatus> {
    if matches!(api, Api::RestGet | Api::RestPost | Api::RestBulk | Api::RestGate) {
        return check_rest(cluster, api, params).await;
    }
    Ok(match check_grpc(cluster, (api, router), params).await {
        Ok(response) => Ok(verdict(&serde_json::to_value(CheckAnswer::of(&response.context("missing result")?))?)),
        Err(error) => Err(match error.downcast_ref::<Status>().map(Status::code) {
            Some(Code::Unauthenticated) => 401,
            Some(Code::PermissionDenied) => 403,
            Some(Code::NotFound) => 404,
            _ => return Err(error),
        }),
    })
}

/// Creates an API key, and returns its secret and its ID. Unless `whole_cluster` is set, the key is restricted to one
/// tenant.
async fn create_key(cluster: &Cluster, role: &str, whole_cluster: bool) -> Result<(String, String)> {
    let body = json!({"name": role, "role": role, "whole_cluster": whole_cluster});
    let created = http::post(cluster.routers[0].http, "/api/v1/dnc/keys", &body).await?.json()?;
    let text = |value: &Value| value.as_str().map(str::to_owned).with_context(|| created.to_string());
    Ok((text(&created["secret"])?, text(&created["key"]["id"])?))
}

/// The audit records of checks by call ID, without the fields that differ between any two checks. `None` until `count`
/// records are archived.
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
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut WithAuditLog(Loopback, 1)).await?;
    until(TIMEOUT, "the feature level", || async {
        Ok((cluster.catalog().await?.level == MAX_FEATURE_LEVEL).then_some(()))
    })
    .await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    cluster.router(0).await?.suppress(&numbers.writable[0][0].to_string(), "").await?;
    cluster.router(0).await?.create_tenant("other").await?;
    let (admin, dialer) = (
        create_key(&cluster, "admin", /* whole_cluster */ true).await?.0,
        create_key(&cluster, "telephony", /* whole_cluster */ false).await?.0,
    );
    let (reader, (revoked, id)) = (
        create_key(&cluster, "reader", /* whole_cluster */ false).await?.0,
        create_key(&cluster, "telephony", /* whole_cluster */ false).await?,
    );
    let revocation = http::send(cluster.routers[0].http, "DELETE", &format!("/api/v1/dnc/keys/{id}"), &[], "").await?;
    ensure!(revocation.status == 200, "{}", revocation.text());
    cluster.routers[1].set_env("DNC_SHORTCUT", "false");
    for router in &mut cluster.routers {
        router.set_env("DNC_AUTHENTICATION", "required");
        router.restart(READY_TIMEOUT).await?;
    }

    let verdicts = [
        (numbers.clear[0], "CLEAR"),
        (numbers.listed[0], "LISTED"),
        (numbers.writable[0][0], "LISTED"),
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
        let params = CheckParams { key: &dialer, tenant: "default", number: numbers.clear[0], call_id: &call_id };
        for (number, expected) in verdicts {
            // The REST gate (the allow/deny endpoint) returns the verdict in a header, without its cause.
            let expected = if api.0 == Api::RestGate { expected.trim_end_matches(" (not_covered)") } else { expected };
            assert_eq!(check(&cluster, api, CheckParams { number, ..params }).await?, Ok(expected.into()), "{call_id}");
        }
        for (key, tenant, status) in rejections {
            assert_eq!(
                check(&cluster, api, CheckParams { key, tenant, ..params }).await?,
                Err(status),
                "{call_id} for {tenant}"
            );
        }
    }

    let by_call = until(TIMEOUT, "all records", || records(&cluster, &admin, APIS.len() * verdicts.len())).await?;
    let first = by_call.values().next().context("records")?;
    assert_eq!((by_call.len(), first.len()), (APIS.len(), verdicts.len()), "rejected checks leave no record");
    assert!(first.iter().all(|record| record["brand"] == "acme" && record["key"].to_string().contains("telephony")));
    for (call_id, records) in &by_call {
        assert_eq!(records, first, "{call_id}");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_api_returns_cached_clear_after_9pm() -> Result<()> {
    let now = jiff::Timestamp::now().in_tz("America/New_York")?;
    let nine_pm = now.date().tomorrow()?.at(21, 0, 0, 0).to_zoned(now.time_zone().clone())?.timestamp().as_second();
    let offset_secs = |seconds_left: i64| nine_pm - seconds_left - jiff::Timestamp::now().as_second();
    let dir = tempfile::tempdir()?;
    let clock = ShiftedClock::new(dir.path(), None, offset_secs(240))?;
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, ..ClusterSize::default() }, &mut clock.clone()).await?;
    until(TIMEOUT, "the feature level", || async {
        Ok((cluster.catalog().await?.level == MAX_FEATURE_LEVEL).then_some(()))
    })
    .await?;
    cluster.import(&[list_file(today(), 201, &[number(201, 100)])]).await?;
    let (json, enforce) = ([("content-type", "application/json")], json!({"hours": "enforce"}).to_string());
    let changed = http::send(cluster.routers[0].http, "PATCH", "/api/v1/dnc/policies", &json, enforce).await?;
    ensure!(changed.status == 200, "{}", changed.text());
    let dialer = create_key(&cluster, "telephony", /* whole_cluster */ false).await?.0;
    cluster.routers[1].set_env("DNC_SHORTCUT", "false");
    cluster.routers[1].restart(READY_TIMEOUT).await?;

    let params = CheckParams { key: &dialer, tenant: "default", number: number(201, 101), call_id: "" };
    for api in APIS {
        assert_eq!(check(&cluster, api, params).await?, Ok("CLEAR".into()), "{api:?}");
    }
    let offset_secs = offset_secs(6);
    clock.shift(offset_secs)?;
    // Whether each router has denied a call yet.
    let has_denied = [false; 2].map(std::cell::Cell::new);
    let check_until_denied = async |api: (Api, usize)| {
        let mut denied = 0;
        while denied < 50 {
            let had_denied = has_denied[api.1].get();
            let verdict = check(&cluster, api, params).await?.map_err(|status| anyhow::anyhow!("{api:?}: {status}"))?;
            let is_denied = verdict == if api.0 == Api::RestGate { "UNKNOWN" } else { "UNKNOWN (outside_hours)" };
            ensure!(is_denied || (verdict == "CLEAR" && !had_denied), "{api:?}: {verdict} after {denied} denials");
            ensure!(
                !is_denied || jiff::Timestamp::now().as_second() + offset_secs >= nine_pm - 1,
                "{api:?} was denied early"
            );
            has_denied[api.1].set(has_denied[api.1].get() || is_denied);
            denied += u32::from(is_denied);
            let result =
                check_grpc(&cluster, (Api::Check, api.1), params).await?.context("the check returned no result")?;
            ensure!(result.may_call == (result.checked_at.context("no `checked_at`")?.seconds < nine_pm), "{result:?}");
        }
        Ok(())
    };
    tokio::time::timeout(TIMEOUT, futures::future::try_join_all(APIS.map(check_until_denied))).await??;
    cluster.passed()
}
