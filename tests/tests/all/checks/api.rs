//! Tests the REST API, logs, metrics, health checks and gRPC reflection on a running cluster.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::Cluster;
use dnc_tests::http;
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;
use serde_json::{Value, json};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};
use tonic_reflection::pb::v1alpha;

/// Enables trace logging for dnc's own crates.
const TRACE_LOG_FILTER: &str =
    "info,dnc_core=trace,dnc_client=trace,dnc_consensus=trace,dnc_meta=trace,dnc_node=trace,dnc_router=trace,dnc=trace";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rest_paths_and_fields_match_specification() -> Result<()> {
    let cluster = Cluster::start().await?;
    let numbers = TestNumbers::for_clients(1);
    let imported = cluster.import(&numbers.list_files()).await?;
    let rest = cluster.routers[0].http;
    let (listed, clear) = (numbers.listed[0].to_string(), numbers.clear[0].to_string());
    let (uncovered, opted_out) = (numbers.uncovered[0].to_string(), numbers.writable[0][0].to_string());

    // Single check with the number in the path.
    let response = http::get(rest, &format!("/api/v1/dnc/check/{listed}?call_id=c-1&checked_by=agent")).await?;
    ensure!(response.status == 200 && response.header("content-type").starts_with("application/json"), "{response:?}");
    let result = response.json()?;
    ensure!(result["phone_number"] == listed.as_str() && result["verdict"] == "LISTED", "{result}");
    ensure!(result["on_dnc_list"] == true && result["may_call"] == false && result["call_id"] == "c-1", "{result}");
    ensure!(
        result["reasons"] == json!(["federal_dnc_registry"]) && result["sources"] == json!(["federal"]),
        "{result}"
    );
    ensure!(result["revision"].as_u64() >= Some(imported.revision), "{result}");
    ensure!(result["checked_at"].as_str().is_some_and(|at| at.ends_with('Z')), "{result}");
    let evidence = &result["evidence"][0];
    ensure!(evidence["registry"] == "federal" && evidence["listed"] == true, "{result}");
    ensure!(evidence["version"] == imported.version, "{result}");
    ensure!(evidence["list_date"].as_str().is_some_and(|date| date.len() == 10), "{result}");
    ensure!(evidence["file"].as_str().is_some_and(|file| file.ends_with("_SAMPLE.txt")), "{result}");

    // Single check with the number in the body.
    let check = |number: &str| json!({ "phone_number": number });
    let result = http::post(rest, "/api/v1/dnc/check", &check(&clear)).await?.json()?;
    ensure!(result["verdict"] == "CLEAR" && result["may_call"] == true && result["on_dnc_list"] == false, "{result}");
    ensure!(result["reasons"] == json!([]), "{result}");
    let result = http::post(rest, "/api/v1/dnc/check", &check(&uncovered)).await?.json()?;
    ensure!(result["verdict"] == "UNKNOWN" && result["unknown_cause"] == "not_covered", "{result}");
    ensure!(result["may_call"] == false && result["on_dnc_list"] == true, "{result}");
    ensure!(result["reasons"] == json!(["unknown_not_covered"]), "{result}");

    // A bulk check returns results in input order, with an error at the index of the invalid number.
    let inputs = json!([uncovered, "nonsense", listed, clear, listed]);
    let result = http::post(rest, "/api/v1/dnc/check/bulk", &json!({ "phone_numbers": inputs })).await?.json()?;
    ensure!(result["total_checked"] == 5 && result["total_on_list"] == 4, "{result}");
    ensure!(result["total_unknown"] == 1 && result["total_errors"] == 1, "{result}");
    let results = result["results"].as_array().context("`results` should be an array")?;
    let verdicts: Vec<Value> = results.iter().map(|result| result["verdict"].clone()).collect();
    ensure!(json!(verdicts) == json!(["UNKNOWN", null, "LISTED", "CLEAR", "LISTED"]), "{result}");
    ensure!(result["results"][1]["error"].as_str().is_some_and(|error| !error.is_empty()), "{result}");
    ensure!(result["revision"].is_u64() && result["checked_at"].is_string(), "{result}");

    // Both paths add a suppression. The other router sees the addition and the removal.
    let other_router = cluster.routers[1].http;
    for path in ["/api/v1/dnc/suppression", "/api/v1/dnc/internal"] {
        let body = json!({ "phone_number": opted_out, "reason": "asked", "added_by": "agent" });
        let added = http::post(rest, path, &body).await?;
        ensure!(added.status == 201, "{path}: {} {}", added.status, added.text());
        ensure!(added.json()?["suppression_id"].as_str().is_some_and(|id| id.len() == 32), "{}", added.text());
        let result = http::get(other_router, &format!("/api/v1/dnc/check/{opted_out}")).await?.json()?;
        ensure!(result["verdict"] == "LISTED" && result["reasons"] == json!(["consumer_opt_out"]), "{result}");
        let path = format!("/api/v1/dnc/internal/{opted_out}?reason=mistake&removed_by=agent");
        let removed = http::send(rest, "DELETE", &path, &[], "").await?;
        ensure!(removed.status == 200 && removed.json()?["removed"] == 1, "{}", removed.text());
        let result = http::get(other_router, &format!("/api/v1/dnc/check/{opted_out}")).await?.json()?;
        ensure!(result["verdict"] == "CLEAR", "{result}");
        let again = http::send(rest, "DELETE", &path, &[], "").await?;
        ensure!(again.status == 404, "{} {}", again.status, again.text());
    }

    // Errors are returned as `application/problem+json`.
    for (method, path, status) in [
        ("GET", "/api/v1/dnc/check/nonsense", 400),
        ("GET", "/api/v1/dnc/nothing", 404),
        ("PUT", "/api/v1/dnc/check", 405),
        ("POST", "/api/v1/dnc/check", 415),
    ] {
        let response = http::send(rest, method, path, &[], "").await?;
        ensure!(response.status == status, "{method} {path}: {} {}", response.status, response.text());
        ensure!(
            response.header("content-type") == "application/problem+json",
            "{method} {path}: {:?}",
            response.headers
        );
        ensure!(response.json()?["status"] == status, "{}", response.text());
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_id_appears_in_router_and_node_logs() -> Result<()> {
    let mut cluster = Cluster::start_with_log_filter(TRACE_LOG_FILTER).await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let rest = cluster.routers[0].http;
    let id = [("x-request-id", "request-4711")];
    let listed = numbers.listed[0].to_string();
    let response = http::send(rest, "GET", &format!("/api/v1/dnc/check/{listed}"), &id, "").await?;
    ensure!(response.status == 200 && response.header("x-request-id") == "request-4711", "{response:?}");
    let without_id = http::get(rest, &format!("/api/v1/dnc/check/{listed}")).await?;
    ensure!(without_id.header("x-request-id").len() == 36, "the router should generate a request ID: {without_id:?}");

    // The request ID is logged by the router that received the request and by a node that served it.
    let logs = |processes: &[dnc_tests::process::Process]| -> Result<Vec<String>> {
        processes.iter().map(dnc_tests::process::Process::log_text).collect()
    };
    until(Duration::from_secs(10), "the request in the logs", || async {
        let router = logs(&cluster.routers)?[0].contains("request-4711");
        let node = logs(&cluster.nodes)?.iter().any(|log| log.contains("request-4711"));
        ensure!(router, "not in the router's log");
        ensure!(node, "in no node's log");
        Ok(Some(()))
    })
    .await?;
    for process in cluster.processes() {
        let log = process.log_text()?;
        ensure!(log.lines().count() > 3, "{} logs nothing", process.name());
        // Every log line is JSON with a level and a timestamp.
        for line in log.lines() {
            let line: Value = serde_json::from_str(line).with_context(|| format!("{}: {line}", process.name()))?;
            ensure!(line["level"].is_string() && line["timestamp"].is_string(), "{line}");
        }
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_process_serves_health_and_metrics() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let listed = numbers.listed[0];
    for index in 0..2 {
        cluster.router(index).await?.check(listed).await?;
        cluster.router(index).await?.suppress(&numbers.writable[0][index].to_string(), "").await?;
    }
    for process in cluster.processes() {
        let name = process.name();
        for path in ["/healthz", "/readyz"] {
            let response = http::get(process.http, path).await?;
            ensure!(response.status == 200, "{name} {path}: {} {}", response.status, response.text());
        }
        let metrics = http::get(process.http, "/metrics").await?;
        ensure!(metrics.status == 200 && metrics.header("content-type").starts_with("text/plain"), "{metrics:?}");
        let text = metrics.text();
        ensure!(text.lines().any(|line| line.starts_with("dnc_")), "{name} exports no metrics: {text}");
        for line in text.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
            let value = line.rsplit(' ').next().unwrap_or_default();
            ensure!(value.parse::<f64>().is_ok(), "{name}: not a sample: {line}");
            ensure!(!line.contains(&listed.to_string()[2..]), "{name}: a number in a metric: {line}");
        }
    }
    for (index, router) in cluster.routers.iter().enumerate() {
        let text = http::get(router.http, "/metrics").await?.text();
        let counted = text.lines().any(|line| line.starts_with("dnc_checks_total") && line.contains("listed"));
        ensure!(counted, "router {index} counts no checks: {text}");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routers_serve_grpc_health_and_reflection() -> Result<()> {
    let cluster = Cluster::start().await?;
    for index in 0..2 {
        let channel = cluster.router(index).await?.channel();
        for service in ["", "dnc.v1.CheckService", "dnc.v1.RegistryService", "dnc.v1.SuppressionService"] {
            let request = HealthCheckRequest { service: service.into() };
            let response = HealthClient::new(channel.clone()).check(request).await?.into_inner();
            ensure!(response.status() == ServingStatus::Serving, "{service:?}: {response:?}");
        }
        let request = ServerReflectionRequest {
            host: String::new(),
            message_request: Some(MessageRequest::ListServices(String::new())),
        };
        let mut client = ServerReflectionClient::new(channel.clone());
        let mut responses = client.server_reflection_info(tokio_stream::iter([request])).await?.into_inner();
        let response: ServerReflectionResponse = responses.message().await?.context("no reflection response")?;
        let Some(MessageResponse::ListServicesResponse(list)) = response.message_response else {
            anyhow::bail!("no list of services: {response:?}");
        };
        let names: Vec<&str> = list.service.iter().map(|service| service.name.as_str()).collect();
        for service in ["dnc.v1.CheckService", "dnc.v1.RegistryService", "dnc.v1.SuppressionService"] {
            ensure!(names.contains(&service), "{service} is not among {names:?}");
        }
        ensure!(
            names.iter().all(|name| !name.contains("internal")),
            "internal services should not be listed: {names:?}"
        );

        let message_request = Some(MessageRequest::FileContainingSymbol("google.rpc.ErrorInfo".into()));
        let request = ServerReflectionRequest { host: String::new(), message_request };
        let response =
            client.server_reflection_info(tokio_stream::iter([request])).await?.into_inner().message().await?;
        let file = response.and_then(|response| response.message_response);
        ensure!(matches!(file, Some(MessageResponse::FileDescriptorResponse(_))), "{file:?}");

        let message_request = Some(v1alpha::server_reflection_request::MessageRequest::ListServices(String::new()));
        let request = v1alpha::ServerReflectionRequest { host: String::new(), message_request };
        let mut client = v1alpha::server_reflection_client::ServerReflectionClient::new(channel);
        let response =
            client.server_reflection_info(tokio_stream::iter([request])).await?.into_inner().message().await?;
        ensure!(format!("{response:?}").contains("dnc.v1.CheckService"), "{response:?}");
    }
    cluster.passed()
}
