//! The OpenAPI document, built from the annotations of the handlers, and a page to browse it.
//!
//! Most handlers and their annotations are generated; `docs/contributing/adding-an-endpoint.md` also covers hand-written ones.
//! [`document`] adds the parts common to all operations: `x-request-id`, `Retry-After`, the common errors, and the body
//! of every error.

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::Bytes;
use axum::http::header;
use axum::routing::get;
use dnc_api::Settings;
use dnc_api::rest::{Problem, problem};
use dnc_pipeline::AuthMode;
use dnc_proto::endpoint::{self, Access};
use dnc_proto::{REQUEST_ID_KEY, RETRY_AFTER_MS, TENANT_KEY};
use serde::{Serialize, Serializer};
use serde_json::Value;
use utoipa::openapi::example::ExampleBuilder;
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{AnyOf, Components, ObjectBuilder, Schema, SchemaType, Type};
use utoipa::openapi::security::{ApiKey, ApiKeyValue, Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::tag::TagBuilder;
use utoipa::openapi::{
    Content, Header, InfoBuilder, LicenseBuilder, OpenApi, PathItem, Ref, RefOr, Required, Response as ResponseSpec,
    Server,
};
use utoipa::{PartialSchema, ToSchema};
use utoipa_axum::router::OpenApiRouter;

/// The path of the OpenAPI document.
pub const DOCUMENT_PATH: &str = "/api/v1/openapi.json";

/// The path of the page for browsing it.
pub const PAGE_PATH: &str = "/api/v1/docs";

/// The tags that group operations, with their descriptions.
pub const TAGS: [(&str, &str); 17] = [
    ("check", "Check phone numbers against the Do Not Call (DNC) lists."),
    ("gate", "Allow or deny each call, and roll out the enforcement of registries gradually."),
    ("policy", "Calling hours and consent."),
    ("suppression", "Opt-outs: the internal DNC list."),
    ("layout", "What the columns of a file mean, and which rows count."),
    ("rule", "Patterns that block every matching number."),
    (
        "exemption",
        "Established business relationships (EBR) and written consents that override a federal or state listing.",
    ),
    ("registry", "Sources of listed numbers, with their settings and list versions."),
    ("import", "Import list files, or sync lists from their sources."),
    ("history", "Past imports and scrubs, previews of bulk writes, and undo."),
    ("tenant", "Companies that check numbers, with their list subscriptions and required coverage."),
    ("key", "API keys and their permissions."),
    ("report", "Compliance reports and statistics."),
    ("audit", "The audit log: records of checks, changes and calls, and their proofs."),
    ("event", "Event streams, outbound webhooks and inbound STOP messages."),
    ("cluster", "Cluster status, replica moves and backups. For operators."),
    ("process", "This router's liveness, readiness and metrics."),
];

const API_DESCRIPTION: &str = "Call a number only if its verdict is `CLEAR`. If the cluster requires an API key, send it as \
    `authorization: Bearer dnck_...` or in `x-api-key`. Errors are returned as `application/problem+json` (RFC 9457), \
    with a stable, machine-readable `code`. You can retry a request that returned 408, 429 or 503, or got no \
    response. A write that accepts an `Idempotency-Key` is applied once per key. An empty parameter is treated as \
    omitted.";

/// The operations that most clients need, each with its ID, a title and an example of its body.
const EVERYDAY: [(&str, &str, Option<&str>); 5] = [
    ("check", "1. Check a number", Some(r#"{"phone_number": "201-555-0123"}"#)),
    ("pass_gate", "2. Ask before each call", None),
    (
        "add_suppression",
        "3. Opt out a number",
        Some(r#"{"phone_number": "201-555-0100", "reason": "asked on a call", "added_by": "agent-7"}"#),
    ),
    (
        "grant_exemption",
        "4. Record a consent",
        Some(
            r#"{"phone_number": "201-555-0123", "ground": "consent", "since": "2026-12-21",
                "proof": "https://crm.example/forms/81", "granted_by": "web form"}"#,
        ),
    ),
    (
        "report_calls",
        "5. Report calls",
        Some(
            r#"{"calls": [{"phone_number": "201-555-0123", "called_at": "2026-12-21T14:30:00-05:00", "call_id": "c-17"}]}"#,
        ),
    ),
];

const FORM_MEDIA_TYPE: &str = "multipart/form-data";

/// Converts the annotated routes to a router that also serves their OpenAPI document and its page.
pub fn into_router(routes: OpenApiRouter, settings: &Settings) -> Router {
    let ((router, spec), settings) = (routes.split_for_parts(), settings.clone());
    let text = Arc::new(LazyLock::new(move || {
        let document = serde_json::to_value(document(spec, &settings)).expect("an OpenAPI document always serializes");
        Bytes::from(serde_json::to_vec(&FormsFirst(&document)).expect("JSON always serializes"))
    }));
    router
        .route(DOCUMENT_PATH, get(async move || ([(header::CONTENT_TYPE, "application/json")], Bytes::clone(&text))))
        .route(PAGE_PATH, get(super::docs_page::serve))
}

/// A document in which a form precedes a body's other media types. Otherwise, OpenAPI Generator imports a model for the
/// form that it never writes.
pub struct FormsFirst<'a>(pub &'a Value);

impl Serialize for FormsFirst<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Value::Object(object) = self.0 else { return self.0.serialize(serializer) };
        let mut entries = Vec::from_iter(object.iter().map(|(key, value)| (key, FormsFirst(value))));
        entries.sort_by_key(|(key, _)| *key != FORM_MEDIA_TYPE);
        serializer.collect_map(entries)
    }
}

// === the document ===

/// Completes the handlers' annotations with the parts common to all operations, and with this router's limits.
pub fn document(mut spec: OpenApi, settings: &Settings) -> OpenApi {
    spec.info = InfoBuilder::new()
        .title("Do Not Call API")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(API_DESCRIPTION))
        .license(Some(LicenseBuilder::new().name("Apache-2.0").identifier(Some("Apache-2.0")).build()))
        .build();
    let tags =
        TAGS.into_iter().map(|(name, description)| TagBuilder::new().name(name).description(Some(description)).build());
    spec.tags = Some(tags.collect());
    let components = spec.components.get_or_insert_with(Components::new);
    let mut schemas = vec![(Problem::name().into_owned(), Problem::schema())];
    Problem::schemas(&mut schemas);
    components.schemas.extend(schemas);
    components.schemas.values_mut().for_each(drop_empty_defaults);
    set_bulk_limit(components, settings.max_bulk_rest);
    for name in ["Areas", "Holds"] {
        components.schemas.get_mut(name).into_iter().for_each(allow_any_variant);
    }
    components.add_security_scheme("bearer", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)));
    components.add_security_scheme("api_key", SecurityScheme::ApiKey(ApiKey::Header(ApiKeyValue::new("x-api-key"))));
    spec.security = Some(security(settings.authentication == AuthMode::Required));
    spec.servers = Some(vec![Server::new("/")]);
    for (path, item) in &mut spec.paths.paths {
        let is_api_path = ["/api/", "/internal/", "/ws/"].iter().any(|prefix| path.starts_with(prefix));
        for (method, operation) in operations(item) {
            complete_operation(operation, is_api_path);
            mark_if_everyday(operation);
            // `GET /api/v1/session` needs no key, but describes the one that it gets.
            if endpoint::find(method, path).is_some_and(|endpoint| endpoint.access == Access::Open) {
                operation.security = Some(security(/* is_required */ false));
            }
        }
    }
    spec
}

/// The ways to send a key. An empty requirement makes it optional.
fn security(is_required: bool) -> Vec<SecurityRequirement> {
    let keys = ["bearer", "api_key"].map(|name| SecurityRequirement::new(name, [""; 0]));
    keys.into_iter().chain((!is_required).then(SecurityRequirement::default)).collect()
}

fn operations(item: &mut PathItem) -> impl Iterator<Item = (&'static str, &mut Operation)> {
    let PathItem { get, put, post, delete, patch, .. } = item;
    let all = [("GET", get), ("PUT", put), ("POST", post), ("DELETE", delete), ("PATCH", patch)];
    all.into_iter().filter_map(|(method, operation)| Some((method, operation.as_mut()?)))
}

fn mark_if_everyday(operation: &mut Operation) {
    let Some((_, title, example)) = EVERYDAY.iter().find(|(id, ..)| operation.operation_id.as_deref() == Some(id))
    else {
        return;
    };
    operation.extensions.get_or_insert_default().insert("x-everyday".into(), (*title).into());
    if let Some(RefOr::T(body)) = &mut operation.request_body
        && let Some(RefOr::T(content)) = body.content.get_mut("application/json")
    {
        let value = example.map(|text| serde_json::from_str(text).expect("the examples are JSON"));
        content.examples.insert("everyday".into(), RefOr::T(ExampleBuilder::new().value(value).build()));
    }
}

/// Replaces `oneOf` with `anyOf`, which is equivalent for variants of different types. OpenAPI Generator's TypeScript
/// for a `oneOf` of a keyword and a collection does not compile.
fn allow_any_variant(schema: &mut RefOr<Schema>) {
    if let RefOr::T(Schema::OneOf(one_of)) = schema {
        let (items, description) = (std::mem::take(&mut one_of.items), one_of.description.take());
        *schema = RefOr::T(Schema::AnyOf(AnyOf { items, description, ..AnyOf::default() }));
    }
}

/// Removes the empty defaults that serde uses for absent fields. They are invalid for a date or a pattern, which makes
/// client generators drop the schema.
fn drop_empty_defaults(schema: &mut RefOr<Schema>) {
    let is_empty = |default: &mut serde_json::Value| default.is_null() || *default == "";
    match schema {
        RefOr::T(Schema::Object(object)) => {
            object.default.take_if(is_empty);
            object.properties.values_mut().for_each(drop_empty_defaults);
        }
        RefOr::T(Schema::OneOf(one_of)) => _ = one_of.default.take_if(is_empty),
        _ => {}
    }
}

/// The maximum size of a bulk check is a setting, so an annotation cannot specify it.
fn set_bulk_limit(components: &mut Components, max: usize) {
    if let Some(RefOr::T(Schema::Object(bulk))) = components.schemas.get_mut("BulkCheck")
        && let Some(RefOr::T(Schema::Array(numbers))) = bulk.properties.get_mut("phone_numbers")
    {
        numbers.max_items = Some(max);
    }
}

fn complete_operation(operation: &mut Operation, is_api_path: bool) {
    if is_api_path {
        for (status, description) in common_errors(operation) {
            let default_response = || RefOr::T(ResponseSpec::new(description));
            operation.responses.responses.entry(status.into()).or_insert_with(default_response);
        }
    }
    for (status, response) in &mut operation.responses.responses {
        if let RefOr::T(response) = response {
            complete_response(status, response);
        }
    }
    operation.parameters.get_or_insert_default().push(RefOr::T(request_id_parameter()));
}

/// The error statuses, with descriptions, that follow from an operation's headers and body.
fn common_errors(operation: &Operation) -> Vec<(&'static str, &'static str)> {
    let has_header = |name: &str| {
        operation.parameters.iter().flatten().any(|parameter| {
            matches!(parameter, RefOr::T(Parameter { name: actual, parameter_in: ParameterIn::Header, .. }) if actual == name)
        })
    };
    let mut errors = vec![
        ("400", "The request is malformed or contains an invalid value."),
        ("401", "The API key is missing or invalid. Returned only if authentication is required."),
        (
            "403",
            "The API key lacks a permission, which the response names, or the request is from a disallowed origin.",
        ),
        ("408", "The request timed out. It can be retried."),
        ("429", "A rate or concurrency limit was exceeded. Retry later."),
        ("500", "Internal error."),
        ("503", "The service is temporarily unavailable, or the outcome is unknown. The same request can be retried."),
    ];
    if has_header(TENANT_KEY) {
        errors.push(("404", "Tenant or resource not found."));
    }
    if has_header("Idempotency-Key") {
        errors.push(("409", "The request conflicts with the current state or with an existing resource."));
        errors.push(("422", "The `Idempotency-Key` was already used with a different body or parameters."));
    }
    if operation.request_body.is_some() {
        errors.push(("413", "The body is too large."));
        errors.push(("415", "The body has an unsupported media type."));
    }
    errors
}

fn complete_response(status: &str, response: &mut ResponseSpec) {
    let string_header = |description: &str| {
        let mut header = Header::new(ObjectBuilder::new().schema_type(SchemaType::Type(Type::String)).build());
        header.description = Some(description.into());
        RefOr::T(header)
    };
    response.headers.insert(REQUEST_ID_KEY.into(), string_header("The request ID."));
    if !status.starts_with(['4', '5']) {
        return;
    }
    if matches!(status, "429" | "503") {
        for (name, unit) in [("Retry-After", "seconds"), (RETRY_AFTER_MS, "milliseconds")] {
            let time = ObjectBuilder::new().schema_type(SchemaType::Type(Type::Integer)).minimum(Some(0)).build();
            let mut header = Header::new(time);
            header.description = Some(format!("How long to wait before retrying, in {unit}."));
            response.headers.insert(name.into(), RefOr::T(header));
        }
    }
    let problem = Content::new(Some(Ref::from_schema_name(Problem::name())));
    response.content.entry(problem::MEDIA_TYPE.into()).or_insert(RefOr::T(problem));
}

fn request_id_parameter() -> Parameter {
    ParameterBuilder::new()
        .name(REQUEST_ID_KEY)
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some(
            "Identifies the request in logs and traces, and is returned in the response. A value that is not 1 to 128 \
             visible ASCII characters is replaced with a generated ID.",
        ))
        .schema(Some(ObjectBuilder::new().schema_type(SchemaType::Type(Type::String)).build()))
        .build()
}
