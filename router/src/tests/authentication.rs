//! Authorization of every endpoint with every kind of credential, revocation and expiry, and rate limits.
//!
//! Tokens are JWTs whose issuer and key ID are both "login". In observed mode, the router validates credentials but
//! serves the request anyway. The test servers always report that they are ready, and render empty metrics.
//! `clear("federal")` is a CLEAR verdict based on the federal list.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{Request, Response, StatusCode};
use dnc_clock::now_ms;
use dnc_cluster::testing::{FakeCluster, clear_evaluation, number};
use dnc_core::catalog::Change;
use dnc_core::catalog::access::{KeyId, Principal, Role};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms};
use dnc_keyring::api_key::read_key;
use dnc_pipeline::jwt::testing::{self as jwt_testing, Signer, jwks, verifier};
use dnc_pipeline::jwt::{PublicKeys, TokenVerifier};
use dnc_pipeline::{Api, AuthError, AuthMode, CallDetails, PeerState, Rejection, RequestHead, Ticket};
use dnc_proto::endpoint::{self, Endpoint as Declaration};
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::{TENANT_KEY, v1};
use dnc_transport::rest::App;
use futures::StreamExt;
use prost::Message;
use serde_json::json;
use tokio_util::sync::DropGuard;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tower::{Service, ServiceExt};

use crate::options::Options;
use crate::services::{Services, Startup};
use crate::testing;
use crate::testing::{Oneshot, services};

const CONCURRENCY: usize = 64;
/// A request that has not been rejected within this time counts as admitted.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(2);

const CHECK_PATH: &str = "/dnc.v1.CheckService/Check";

static SIGNER: LazyLock<Signer> = LazyLock::new(|| Signer::with_key_id("login"));

#[derive(Clone)]
struct TestClient {
    label: String,
    credential: Option<String>,
    /// The value of the tenant header (`TENANT_KEY`).
    tenant: Option<&'static str>,
    role_and_cluster_wide: Option<(Role, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AuthOutcome {
    Admitted,
    Unauthenticated,
    Forbidden,
}

fn options(authentication: AuthMode) -> Options {
    Options { authentication, ..Options::default() }
}

fn app(fake: &FakeCluster, mode: AuthMode) -> App {
    services(fake, options(mode), Some(verifier(&[&SIGNER]))).rest(Arc::new(String::new))
}

fn admit(router: &Services, path: &str, key: &str) -> Result<Ticket, Rejection> {
    let (endpoint, peer, credential) = (endpoint::find("POST", path), &PeerState::default(), Some(key.as_bytes()));
    let (api, request_id) = (Api::Grpc, "r");
    router.context.pipeline.admit(RequestHead {
        api,
        endpoint,
        peer,
        forwarded_for: None,
        credential,
        tenant: None,
        request_id,
        timeout: None,
        omit: None,
    })
}

#[tokio::test]
async fn unknown_key_can_be_retried_while_a_restore_may_bring_it() {
    use dnc_core::base::failure::{Failure, FailureKind};

    let (fake, key) = (FakeCluster::at_latest_level(), dnc_keyring::api_key::generate());
    let router = services(&fake, options(AuthMode::Required), None);
    let rejection = || {
        let rejection = admit(&router, CHECK_PATH, key.expose()).err().expect("the key is unknown");
        (rejection.kind(), rejection.retry_after().is_some())
    };
    fake.shared().cache().update_local(|local| local.is_searching = true);
    let mut catalog = fake.snapshot().catalog.clone();
    catalog.registries.clear();
    catalog.revision += 1;
    fake.set_catalog(catalog);
    assert_eq!(rejection(), (FailureKind::Unavailable, true));
    fake.change(Change::AwaitRestore { cluster: 7, clue: dnc_core::catalog::PredecessorEvidence::BackupLocation });
    fake.shared().cache().update_local(|local| local.is_searching = false);
    assert_eq!(rejection(), (FailureKind::Unavailable, true));
    fake.change(Change::StartFresh);
    assert_eq!(rejection(), (FailureKind::Unauthenticated, false));
}

/// Uses up a rate limit with a bulk check of 5,000 numbers.
async fn exhaust_rate_limit(ticket: Ticket) {
    let context = ticket.context(CallDetails::default()).expect("a context");
    context.check_packed("numbers", &[12_015_550_100; 5_000]).await.expect("checked");
}

/// An in-memory cluster at the latest feature level, with a second tenant, `acme`.
fn cluster() -> FakeCluster {
    let fake = FakeCluster::at_latest_level();
    fake.change(Change::CreateTenant { name: "acme".into(), terms: ListTerms::everything() });
    fake
}

/// Creates an API key for the tenant `acme`, or a cluster-wide one. `numbers_per_s` is its rate limit; 0 means
/// unlimited.
async fn create_key(fake: &FakeCluster, role: Role, whole_cluster: bool, numbers_per_s: u32) -> (String, KeyId) {
    let acme = fake.snapshot().catalog.tenant_named("acme").map_or(DEFAULT_TENANT_ID, |tenant| tenant.id);
    let keys = dnc_tenants::keys::ApiKeys::new(fake.shared());
    let name = "k".into();
    let request = v1::CreateKeyRequest { name, role: role.to_string(), whole_cluster, expires_in: 0, numbers_per_s };
    let created = keys.create(&Principal::admin("test"), acme, request).await.expect("created");
    (created.key.expose().to_owned(), created.record.id)
}

fn token(role: &str, tenant: Option<&str>, expires_in_ms: i64) -> String {
    let exp = (now_ms() as i64 + expires_in_ms) as f64 / 1_000.0;
    SIGNER.sign(&json!({"iss": "login", "aud": "dnc", "exp": exp, "dnc_role": role, "dnc_tenant": tenant}))
}

async fn connect(fake: &FakeCluster, mode: AuthMode) -> (Channel, DropGuard) {
    connect_with(fake, mode, verifier(&[&SIGNER])).await
}

async fn connect_with(fake: &FakeCluster, mode: AuthMode, tokens: TokenVerifier) -> (Channel, DropGuard) {
    let (address, stop) = testing::serve_with_tokens(fake, true, options(mode), Some(tokens)).await;
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    (endpoint.connect().await.expect("the client should connect"), stop)
}

async fn clients(fake: &FakeCluster) -> Vec<TestClient> {
    let unauthenticated = |label: &str, key: Option<&str>| TestClient {
        label: label.into(),
        credential: key.map(str::to_owned),
        tenant: None,
        role_and_cluster_wide: None,
    };
    let unknown = dnc_keyring::api_key::generate();
    let mut clients = vec![
        unauthenticated("without a key", None),
        unauthenticated("with a mistyped key", Some("dnck_123456789012345678901234567890123456")),
        unauthenticated("with an unknown key", Some(unknown.expose())),
        unauthenticated(
            "with an untrusted token",
            Some(&Signer::with_key_id("login").sign(&json!({"dnc_role": "admin"}))),
        ),
    ];
    for role in Role::ALL {
        for is_cluster_wide in [true, false] {
            let key = Some(create_key(fake, role, is_cluster_wide, 0).await.0);
            let scope = if is_cluster_wide { "the cluster" } else { "acme" };
            let label = format!("{role} of {scope}");
            let token = match is_cluster_wide {
                true => token(&format!("whole-cluster:{role}"), None, 3_600_000),
                false => token(role.as_str(), Some("acme"), 3_600_000),
            };
            let (tenant, role_and_cluster_wide) = (None, Some((role, is_cluster_wide)));
            clients.push(TestClient {
                label: format!("{label} with a token"),
                credential: Some(token),
                tenant,
                role_and_cluster_wide,
            });
            clients.push(TestClient { label, credential: key, tenant, role_and_cluster_wide });
        }
    }
    let key = Some(create_key(fake, Role::Admin, false, 0).await.0);
    let role_and_cluster_wide = Some((Role::Admin, false));
    clients.push(TestClient {
        label: "admin of acme for another tenant".into(),
        credential: key,
        tenant: Some("default"),
        role_and_cluster_wide,
    });
    clients
}

/// The outcome that the endpoint's declared permission and scope imply for this client.
fn expected_outcome(endpoint: &Declaration, client: &TestClient) -> AuthOutcome {
    let Some(access) = dnc_pipeline::required_access(endpoint) else { return AuthOutcome::Admitted };
    let Some((role, is_cluster_wide)) = client.role_and_cluster_wide else { return AuthOutcome::Unauthenticated };
    // These also need an admin. A REST route with a body rejects the empty one before it finds that out.
    let needs_admin =
        ["/tenants/{name}/close", "/CloseTenant", "/PatchSignInPolicy"].iter().any(|end| endpoint.path.ends_with(end));
    let has_permission = role.permissions().contains(&access.permission) && (role == Role::Admin || !needs_admin);
    let is_in_scope = is_cluster_wide || access.scope == dnc_core::catalog::access::AccessScope::Tenant;
    if has_permission && is_in_scope && client.tenant.is_none() {
        AuthOutcome::Admitted
    } else {
        AuthOutcome::Forbidden
    }
}

fn request(method: &str, path: &str, client: &TestClient) -> axum::http::request::Builder {
    let mut request = Request::builder().method(method).uri(path);
    if let Some(key) = &client.credential {
        request = request.header("authorization", format!("Bearer {key}"));
    }
    if let Some(tenant) = client.tenant {
        request = request.header(TENANT_KEY, tenant);
    }
    request
}

async fn call_grpc(mut channel: Channel, path: &str, client: &TestClient) -> AuthOutcome {
    // Send one empty message, so that single and packed checks take the HTTP/2 fast path.
    let body = tonic::body::Body::new(Body::from(vec![0; 5]));
    let request = request("POST", path, client).header("content-type", "application/grpc").header("te", "trailers");
    let request = request.body(body).expect("a request");
    let response = async { channel.ready().await.expect("connected").call(request).await };
    let Ok(response) = tokio::time::timeout(REJECTION_TIMEOUT, response).await else { return AuthOutcome::Admitted };
    match Status::from_header_map(response.expect("a response").headers()).map(|status| status.code()) {
        Some(Code::Unauthenticated) => AuthOutcome::Unauthenticated,
        Some(Code::PermissionDenied) => AuthOutcome::Forbidden,
        _ => AuthOutcome::Admitted,
    }
}

async fn call_rest(app: App, method: &str, route: &str, client: &TestClient) -> AuthOutcome {
    let path = route
        .replace("{phone}", "2015550100")
        .replace("{version}", "1")
        .replace("{state}", "tx")
        .replace("{tenant}", "acme");
    let request = request(method, &path.replace("{id}", "9").replace("{name}", "nobody"), client);
    let response = app.oneshot(request.body(Body::empty()).expect("a request"));
    let Ok(response) = tokio::time::timeout(REJECTION_TIMEOUT, response).await else { return AuthOutcome::Admitted };

    match response.status() {
        // A 401 or 403 from the gate's verdict, or from a webhook's signature check, comes after admission.
        _ if response.headers().contains_key("dnc-verdict") || route.contains("/inbound/") => AuthOutcome::Admitted,
        StatusCode::UNAUTHORIZED => AuthOutcome::Unauthenticated,
        StatusCode::FORBIDDEN => AuthOutcome::Forbidden,
        _ => AuthOutcome::Admitted,
    }
}

/// The HTTP method and path of every gRPC method and every OpenAPI operation.
async fn served_endpoints() -> BTreeSet<(String, String)> {
    let mut served = BTreeSet::new();
    for descriptors in [v1::DESCRIPTORS, tonic_health::pb::FILE_DESCRIPTOR_SET] {
        let files = prost_types::FileDescriptorSet::decode(descriptors).expect("descriptors").file;
        for file in files {
            for service in &file.service {
                let path = |method: &str| format!("/{}.{}/{method}", file.package(), service.name());
                served.extend(service.method.iter().map(|method| ("POST".into(), path(method.name()))));
            }
        }
    }
    let document = Request::get("/api/v1/openapi.json").body(Body::empty()).expect("a request");
    let document = app(&FakeCluster::bootstrapped(), AuthMode::Off).oneshot(document).await;
    let document = to_bytes(document.into_body(), 16 << 20).await.expect("a body");
    let document: serde_json::Value = serde_json::from_slice(&document).expect("JSON");
    for (path, item) in document["paths"].as_object().expect("paths") {
        served.extend(item.as_object().expect("methods").keys().map(|method| (method.to_uppercase(), path.clone())));
    }
    served
}

#[tokio::test]
async fn every_served_endpoint_is_declared_and_every_declared_one_is_served() {
    // These are served, but appear in neither the descriptors nor the OpenAPI document.
    let others = [
        ("POST", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"),
        ("POST", "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"),
        ("GET", "/api/v1/openapi.json"),
        ("GET", "/api/v1/docs"),
    ];
    let mut served = served_endpoints().await;
    served.extend(others.map(|(method, path)| (method.to_owned(), path.to_owned())));
    let declared: BTreeSet<_> =
        endpoint::all().map(|endpoint| (endpoint.method.to_owned(), endpoint.path.to_owned())).collect();
    assert_eq!(served.difference(&declared).collect::<Vec<_>>(), Vec::<&(String, String)>::new(), "not declared");
    assert_eq!(declared.difference(&served).collect::<Vec<_>>(), Vec::<&(String, String)>::new(), "not served");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_endpoint_accepts_exactly_the_keys_that_its_declaration_allows() {
    let fake = cluster();
    let clients = clients(&fake).await;
    let app = app(&fake, AuthMode::Required);
    let (channel, _stop) = connect(&fake, AuthMode::Required).await;
    let calls = endpoint::all().flat_map(|endpoint| clients.iter().map(move |client| (endpoint, client)));
    let mismatches: Vec<String> = futures::stream::iter(calls)
        .map(|(endpoint, client)| {
            let &Declaration { method, path, .. } = endpoint;
            let (channel, app) = (channel.clone(), app.clone());
            async move {
                let is_grpc = path.split('/').nth(1).is_some_and(|service| service.contains('.'));
                let outcome = match is_grpc {
                    true => call_grpc(channel, path, client).await,
                    false => call_rest(app, method, path, client).await,
                };
                let expected = expected_outcome(endpoint, client);
                (outcome != expected)
                    .then(|| format!("{method} {path} {}: {outcome:?}, not {expected:?}", client.label))
            }
        })
        .buffer_unordered(CONCURRENCY)
        .filter_map(async |mismatch| mismatch)
        .collect()
        .await;
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

fn check_request(phone_number: &str) -> v1::CheckRequest {
    v1::CheckRequest { phone_number: phone_number.into(), ..v1::CheckRequest::default() }
}

fn with_key<T>(message: T, key: &str) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {key}").parse().expect("a valid header value"));
    request
}

#[tokio::test]
async fn revoked_key_is_rejected_on_existing_connection() {
    let fake = cluster();
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let (key, id) = create_key(&fake, Role::Telephony, false, 0).await;
    let (other, _) = create_key(&fake, Role::Telephony, false, 0).await;
    let (channel, _stop) = connect(&fake, AuthMode::Required).await;
    let mut client = CheckServiceClient::new(channel);
    // A request stream that stays open.
    let requests = futures::stream::once(async { check_request("2015550101") }).chain(futures::stream::pending());
    let stream = client.check_stream(with_key(requests, &key)).await.expect("the stream should open");
    let mut responses = stream.into_inner();
    assert_eq!(responses.next().await.expect("a stream item").expect("a response").verdict(), v1::Verdict::Clear);
    for _ in 0..3 {
        client.check(with_key(check_request("2015550101"), &key)).await.expect("a response");
    }
    fake.change(Change::RevokeKey { key: id, now_ms: now_ms() });
    let rejection = client.check(with_key(check_request("2015550101"), &key)).await.expect_err("revoked");
    assert_eq!(rejection.code(), Code::Unauthenticated);
    assert!(rejection.message().contains("revoked"), "{rejection}");
    let status = responses.next().await.expect("a final status").expect_err("revoked");
    assert_eq!(status.code(), Code::Unauthenticated, "{status}");
    client.check(with_key(check_request("2015550101"), &other)).await.expect("other keys should still work");
}

#[tokio::test]
async fn token_expires_on_open_stream_and_fails_after_key_rotation() {
    let fake = cluster();
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let keys = PublicKeys::empty();
    keys.replace(&jwks(&[&SIGNER])).expect("a valid key set");
    let tokens = TokenVerifier::new(jwt_testing::options(), keys.clone());
    let (channel, _stop) = connect_with(&fake, AuthMode::Required, tokens).await;
    let mut client = CheckServiceClient::new(channel);
    let open = async |mut client: CheckServiceClient<Channel>, token: &str| {
        let requests = futures::stream::once(async { check_request("2015550101") }).chain(futures::stream::pending());
        let mut responses =
            client.check_stream(with_key(requests, token)).await.expect("the stream should open").into_inner();
        assert_eq!(responses.next().await.expect("a stream item").expect("a response").verdict(), v1::Verdict::Clear);
        responses
    };
    // The token expired 8 s ago, so 2 s of the leeway for clock skew remain.
    let expiring = token("telephony", Some("default"), -8_000);
    let mut responses = open(client.clone(), &expiring).await;
    let status = responses.next().await.expect("a final status").expect_err("expired");
    assert_eq!(status.code(), Code::Unauthenticated, "{status}");
    client.check(with_key(check_request("2015550101"), &expiring)).await.expect_err("expired");

    let long_lived = token("telephony", Some("acme"), 3_600_000);
    client.check(with_key(check_request("2015550101"), &long_lived)).await.expect("a response");
    keys.replace(&jwks(&[&Signer::with_key_id("login")])).expect("a valid key set");
    let rejection = client
        .check(with_key(check_request("2015550101"), &long_lived))
        .await
        .expect_err("its signing key was removed");
    assert_eq!(rejection.code(), Code::Unauthenticated, "{rejection}");
}

#[tokio::test]
async fn rate_limit_counts_each_number_and_returns_retry_delay() {
    let fake = cluster();
    let (key, _) = create_key(&fake, Role::Telephony, false, 10).await;
    let bulk = || {
        let numbers: Vec<String> = (0..100).map(|i| format!("20155501{i:02}")).collect();
        let body = json!({"phone_numbers": numbers}).to_string();
        let request = Request::post("/api/v1/dnc/check/bulk").header("content-type", "application/json");
        request.header("x-api-key", &key).body(Body::from(body)).expect("a request")
    };
    let app = app(&fake, AuthMode::Required);
    let accepted = app.clone().oneshot(bulk()).await;
    assert_eq!(accepted.status(), StatusCode::OK);
    let rejection: Response<Body> = app.oneshot(bulk()).await;
    assert_eq!(rejection.status(), StatusCode::TOO_MANY_REQUESTS);
    let seconds: u64 = rejection.headers()["retry-after"].to_str().expect("text").parse().expect("seconds");
    assert!((8..=10).contains(&seconds), "{seconds}");

    let (key, _) = create_key(&fake, Role::Telephony, false, 10).await;
    let (channel, _stop) = connect(&fake, AuthMode::Required).await;
    let mut client = CheckServiceClient::new(channel);
    let numbers = (0..100).map(|i| 12_015_550_100 + i).collect();
    let packed = v1::PackedCheckRequest { numbers, ..v1::PackedCheckRequest::default() };
    client.packed_check(with_key(packed, &key)).await.expect("a response");
    let rejection = client.check(with_key(check_request("2015550101"), &key)).await.expect_err("rate limited");
    assert_eq!(rejection.code(), Code::ResourceExhausted);
    assert!(dnc_client::pushback(&rejection).is_some_and(|wait| wait > Duration::from_secs(7)), "{rejection:?}");
}

#[tokio::test]
async fn observed_mode_serves_unauthorized_requests() {
    let fake = cluster();
    let (key, _) = create_key(&fake, Role::Reader, false, 0).await;
    let (channel, _stop) = connect(&fake, AuthMode::Observed).await;
    let mut client = CheckServiceClient::new(channel);
    client.check(check_request("2015550101")).await.expect("a response");
    client.check(with_key(check_request("2015550101"), &key)).await.expect("served despite the missing permission");
}

#[tokio::test]
async fn observed_mode_never_serves_a_tenants_key_for_the_default_tenant() {
    let fake = cluster();
    let router = services(&fake, options(AuthMode::Observed), None);
    let tenant = |key: &str| admit(&router, CHECK_PATH, key).ok().and_then(|ticket| ticket.tenant().ok());
    let (limited, _) = create_key(&fake, Role::Telephony, false, 10).await;
    let (denied, _) = create_key(&fake, Role::Reader, false, 0).await;
    exhaust_rate_limit(admit(&router, CHECK_PATH, &limited).expect("admitted")).await;
    let acme = fake.snapshot().catalog.tenant_named("acme").map(|tenant| tenant.id);
    let keys =
        [&limited, &denied, &limited[..limited.len() - 1], &limited[2..], &format!("'{limited}'"), "a vendor's login"];
    assert_eq!(keys.map(tenant), [acme, acme, None, None, None, Some(DEFAULT_TENANT_ID)]);
}

#[tokio::test]
async fn initial_admin_key_works_without_the_catalog() {
    let fake = FakeCluster::bootstrapped();
    let key = dnc_keyring::api_key::generate();
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), format!("{}\n", key.expose())).expect("written");
    let loaded = read_key(file.path()).expect("a readable file").expect("a key");
    let router = Services::new(
        fake.shared(),
        &options(AuthMode::Required),
        Startup { admin_key: Some(loaded), ..Startup::default() },
    )
    .expect("valid");
    let admitted = admit(&router, "/api/v1/cluster/plan", key.expose());
    assert!(admitted.is_ok_and(|ticket| ticket.session().is_some()));
    std::fs::write(file.path(), "hush-hush").expect("written");
    let message = read_key(file.path()).expect_err("the file has no valid key").to_string();
    assert!(!message.contains("hush"), "{message}");
}

#[tokio::test]
async fn tenant_limit_covers_its_keys_and_tokens_but_not_opt_outs_or_other_tenants() {
    let fake = cluster();
    let tenant_limits = ["*=100", "acme=1"].map(|text| text.to_owned().try_into().expect("a limit")).to_vec();
    let options = Options { tenant_limits, ..options(AuthMode::Required) };
    let router = services(&fake, options, Some(verifier(&[&SIGNER])));
    let try_admit = |path, key: &str| admit(&router, path, key);
    let (first, second) =
        (create_key(&fake, Role::Telephony, false, 0).await.0, create_key(&fake, Role::Admin, false, 0).await.0);
    exhaust_rate_limit(try_admit(CHECK_PATH, &first).expect("admitted")).await;
    for key in [first, second, token("telephony", Some("acme"), 3_600_000)] {
        for check in [CHECK_PATH, "/api/v1/dnc/check/bulk", "/api/v1/dnc/registries/{id}/lookup"] {
            assert!(matches!(try_admit(check, &key), Err(Rejection::Auth(AuthError::RateLimited(_)))), "{check}");
        }
        assert!(try_admit("/api/v1/dnc/suppression", &key).is_ok());
    }
    let other = token("telephony", Some("default"), 3_600_000);
    exhaust_rate_limit(try_admit(CHECK_PATH, &other).expect("another tenant is admitted")).await;
    assert!(
        matches!(try_admit(CHECK_PATH, &other), Err(Rejection::Auth(AuthError::RateLimited(_)))),
        "the `*` limit should apply"
    );
}

#[tokio::test]
async fn key_has_separate_rate_budgets_for_checks_and_opt_outs() {
    let fake = cluster();
    let router = services(&fake, options(AuthMode::Required), None);
    let (key, _) = create_key(&fake, Role::Telephony, false, 1).await;
    let try_admit = |path| admit(&router, path, &key);
    exhaust_rate_limit(try_admit(CHECK_PATH).expect("admitted")).await;
    assert!(matches!(try_admit(CHECK_PATH), Err(Rejection::Auth(AuthError::RateLimited(_)))));
    assert!(try_admit("/api/v1/dnc/suppression").is_ok());
    assert!(
        (0..100)
            .any(|_| matches!(try_admit("/api/v1/dnc/suppression"), Err(Rejection::Auth(AuthError::RateLimited(_)))))
    );
}

#[tokio::test]
async fn stream_over_its_limit_is_delayed_not_rejected() {
    let fake = cluster();
    let (key, _) = create_key(&fake, Role::Telephony, false, 100).await;
    let (channel, _stop) = connect(&fake, AuthMode::Required).await;
    let requests = with_key(futures::stream::repeat(check_request("2015550101")).take(200), &key);
    let started = std::time::Instant::now();
    let responses =
        CheckServiceClient::new(channel).check_stream(requests).await.expect("the stream should open").into_inner();
    assert_eq!(responses.map(|response| response.expect("a response")).count().await, 200);
    // The first 100 requests are the burst allowance.
    assert!(started.elapsed() >= Duration::from_millis(900));
}
