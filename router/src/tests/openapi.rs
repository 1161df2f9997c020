//! Consistency checks of the OpenAPI document.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::http::Request;
use dnc_api::rest::{Routes, problem};
use dnc_cluster::testing::FakeCluster;
use dnc_proto::{REQUEST_ID_KEY, TENANT_KEY};
use serde_json::Value;
use utoipa_axum::router::OpenApiRouter;

use crate::Options;
use crate::testing::{Oneshot, services};

fn route_groups() -> impl Iterator<Item = OpenApiRouter> {
    let services = services(&FakeCluster::bootstrapped(), Options::default(), None);
    let Routes { standard, idempotent, long, .. } = dnc_transport::rest::routes(&services.context, &services.all);
    standard.into_iter().chain(idempotent).chain(long)
}

#[tokio::main(flavor = "current_thread")]
async fn fetch_document() -> Value {
    let app = services(&FakeCluster::bootstrapped(), Options { max_bulk_rest: 7, ..Options::default() }, None)
        .rest(Arc::new(String::new));
    let response = app.oneshot(Request::get("/api/v1/openapi.json").body(Body::empty()).unwrap()).await;
    serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.unwrap()).expect("JSON")
}

fn operations(document: &Value) -> Vec<(String, &Value)> {
    let paths = document["paths"].as_object().expect("paths");
    let path_operations = |(path, item): (&String, _)| {
        let path = path.clone();
        let methods: &serde_json::Map<_, _> = Value::as_object(item).expect("an item");
        methods.iter().map(move |(method, operation)| (format!("{method} {path}"), operation)).collect::<Vec<_>>()
    };
    paths.iter().flat_map(path_operations).collect()
}

#[test]
fn every_operation_has_unique_id_tag_and_common_errors() {
    let document = fetch_document();
    let mut names = BTreeSet::new();
    for (route, operation) in operations(&document) {
        assert!(names.insert(operation["operationId"].to_string()), "{route}: duplicate operation_id");
        let tag = operation["tags"][0].as_str().expect("a tag");
        assert!(
            document["tags"].as_array().unwrap().iter().any(|declared| declared["name"] == tag),
            "{route}: {tag} is not in TAGS"
        );
        assert!(operation["summary"].is_string(), "{route}: no summary");
        let responses = operation["responses"].as_object().expect("responses");
        assert!(responses.keys().any(|status| status.starts_with(['1', '2'])), "{route}: no success response");
        for (status, response) in responses {
            assert!(response["headers"][REQUEST_ID_KEY].is_object(), "{route} {status}");
            let is_problem = response["content"][problem::MEDIA_TYPE].is_object();
            assert_eq!(is_problem, status.starts_with(['4', '5']), "{route} {status}");
        }
        let is_api = operation["tags"][0] != "process";
        assert_eq!(responses.contains_key("400"), is_api, "{route}");
        assert_eq!(
            operation["requestBody"].is_object(),
            responses.contains_key("415"),
            "{route}: a body can be of the wrong media type"
        );
    }
}

/// Two types with the same schema name would silently overwrite each other.
#[test]
fn schema_names_are_unique() {
    let mut schemas: BTreeMap<String, Value> = BTreeMap::new();
    for group in route_groups() {
        let spec = serde_json::to_value(group.into_openapi()).expect("JSON");
        for (name, schema) in spec["components"]["schemas"].as_object().into_iter().flatten() {
            let first = schemas.entry(name.clone()).or_insert_with(|| schema.clone());
            assert_eq!(first, schema, "two types have the schema name {name}");
        }
    }
}

#[test]
fn every_reference_resolves() {
    fn visit(value: &Value, document: &Value) {
        match value {
            Value::Object(fields) => {
                if let Some(Value::String(target)) = fields.get("$ref") {
                    let pointer = target.strip_prefix('#').expect("within the document");
                    assert!(document.pointer(pointer).is_some(), "{target}");
                }
                fields.values().for_each(|value| visit(value, document));
            }
            Value::Array(items) => items.iter().for_each(|value| visit(value, document)),
            _ => {}
        }
    }
    let document = fetch_document();
    visit(&document, &document);
}

#[test]
fn bulk_limit_matches_the_setting() {
    let document = fetch_document();
    assert_eq!(document["components"]["schemas"]["BulkCheck"]["properties"]["phone_numbers"]["maxItems"], 7);
}

#[test]
fn non_idempotent_writes_accept_an_idempotency_key() {
    let document = fetch_document();
    for (route, operation) in operations(&document) {
        // Some writes need no key: an import identifies its own entries, and refusing, removing a rule or erasing twice has
        // no further effect. Writes under other tags are naturally idempotent, unless they start a plan that moves
        // replicas.
        let is_entry_route = ["suppression", "exemption", "rule"].iter().any(|tag| operation["tags"][0] == *tag)
            || route.ends_with("/not-dialed");
        let is_idempotent = [
            "/suppression/import",
            "/exemptions/upload",
            "/exemptions/refusals",
            "/dnc/erase",
            "/reassigned",
            "/reassigned/upload",
        ]
        .iter()
        .any(|suffix| route.ends_with(suffix))
            || route.starts_with("delete /api/v1/dnc/suppression/rules");
        let starts_plan = ["/apply", "/drain", "/nodes/{id}/replace", "post /api/v1/cluster/recovery"];
        let starts_plan = starts_plan.iter().any(|suffix| route.ends_with(suffix));
        // A key is bound to a request's content before the request runs, so a streamed file takes a request ID instead.
        let is_upload = route.contains("/suppression/upload");
        let writes = is_entry_route && !route.starts_with("get") && !is_idempotent && !is_upload;
        let parameters = operation["parameters"].as_array().expect("parameters");
        let has = |name: &str| parameters.iter().any(|parameter| parameter["name"] == name);
        assert_eq!(has("Idempotency-Key"), writes || starts_plan, "{route}");
        assert!(!is_upload || has("request_id"), "{route}");
        assert!(!writes || has(TENANT_KEY), "{route}: idempotency keys are scoped to a tenant");
    }
}

/// A route added with axum's `route` method would be served, but missing from the OpenAPI document.
#[test]
fn every_route_is_added_together_with_its_description() {
    let mut paths = Vec::from(["server/src", "services"].map(|name| Path::new(env!("CARGO_MANIFEST_DIR")).join(name)));
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if let Some(text) = std::fs::read_to_string(&path).ok().filter(|text| text.contains("OpenApiRouter")) {
            // The routes of the document itself and of its page.
            let allowed = if path.ends_with("openapi.rs") { 2 } else { 0 };
            assert_eq!(text.matches(".route(").count(), allowed, "{}: use `routes!`", path.display());
        }
    }
}
