//! Every endpoint, called with every kind of key; what becomes of a key that is revoked; limits.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{Request, Response, StatusCode};
use dnc_clock::now_ms;
use dnc_cluster::testing::{Fake, clear, number};
use dnc_core::access::{KeyId, Principal, Role};
use dnc_core::catalog::Change;
use dnc_core::tenant::{DEFAULT_TENANT_ID, Terms};
use dnc_keyring::api_key::read_key;
use dnc_pipeline::jwt::testing::{self as jwt_testing, Signer, set, tokens};
use dnc_pipeline::jwt::{PublicKeys, Tokens};
use dnc_pipeline::{Api, AuthError, CallDetails, Mode, Peer, Rejection, RequestHead, Ticket};
use dnc_proto::endpoint::{self, Endpoint as Declaration};
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::{TENANT_KEY, v1};
use dnc_server::rest::App;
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

/// Calls that are made at a time.
const AT_ONCE: usize = 64;
/// A call that has not been refused by then was let in.
const LET_IN: Duration = Duration::from_secs(2);

const CHECK: &str = "/dnc.v1.CheckService/Check";

/// Who signs tokens.
static SIGNER: LazyLock<Signer> = LazyLock::new(|| Signer::new("login"));

/// A caller, and what they hold.
#[derive(Clone)]
struct Caller {
    who: String,
    key: Option<String>,
    /// The tenant that they name.
    names: Option<&'static str>,
    holds: Option<(Role, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    LetIn,
    WhoIsIt,
    MayNot,
}

fn options(authentication: Mode) -> Options {
    Options { authentication, ..Options::default() }
}

fn app(fake: &Fake, mode: Mode) -> App {
    services(fake, options(mode), Some(tokens(&[&SIGNER]))).rest(Arc::new(String::new))
}

fn admit(state: &Services, path: &str, key: &str) -> Result<Ticket, Rejection> {
    let (endpoint, peer, credential) = (endpoint::find("POST", path), &Peer::default(), Some(key.as_bytes()));
    let (api, request_id) = (Api::Grpc, "r");
    state.context.pipeline.admit(RequestHead {
        api,
        endpoint,
        peer,
        credential,
        tenant: None,
        request_id,
        timeout: None,
    })
}

/// Uses up a rate limit with a bulk check of 5,000 numbers.
async fn exhaust(ticket: Ticket) {
    let context = ticket.context(CallDetails::default()).expect("a context");
    context.check_packed("numbers", &[12_015_550_100; 5_000]).await.expect("checked");
}

/// A cluster with a second tenant.
fn cluster() -> Fake {
    let fake = Fake::upgraded();
    fake.change(Change::CreateTenant { name: "acme".into(), terms: Terms::everything() });
    fake
}

/// Makes a key: of the tenant `acme`, or of the whole cluster.
async fn make(fake: &Fake, role: Role, whole_cluster: bool, numbers_per_s: u32) -> (String, KeyId) {
    let acme = fake.known().catalog.tenant_named("acme").map_or(DEFAULT_TENANT_ID, |tenant| tenant.id);
    let keys = dnc_tenants::keys::ApiKeys::new(fake.shared());
    let name = "k".into();
    let request = v1::CreateKeyRequest { name, role: role.to_string(), whole_cluster, expires_in: 0, numbers_per_s };
    let made = keys.create(&Principal::admin("test"), acme, request).await.expect("made");
    (made.key.expose().to_owned(), made.record.id)
}

/// A token of this role, which ends in so many milliseconds.
fn token(role: &str, tenant: Option<&str>, ends_in_ms: i64) -> String {
    let exp = (now_ms() as i64 + ends_in_ms) as f64 / 1_000.0;
    SIGNER.sign(&json!({"iss": "login", "aud": "dnc", "exp": exp, "dnc_role": role, "dnc_tenant": tenant}))
}

async fn connect(fake: &Fake, mode: Mode) -> (Channel, DropGuard) {
    connect_with(fake, mode, tokens(&[&SIGNER])).await
}

async fn connect_with(fake: &Fake, mode: Mode, tokens: Tokens) -> (Channel, DropGuard) {
    let (address, stop) = testing::serve_to(fake, true, options(mode), Some(tokens)).await;
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    (endpoint.connect().await.expect("connects"), stop)
}

async fn callers(fake: &Fake) -> Vec<Caller> {
    let stranger = |who: &str, key: Option<&str>| Caller {
        who: who.into(),
        key: key.map(str::to_owned),
        names: None,
        holds: None,
    };
    let unknown = dnc_keyring::api_key::generate();
    let mut callers = vec![
        stranger("without a key", None),
        stranger("with a mistyped key", Some("dnck_123456789012345678901234567890123456")),
        stranger("with an unknown key", Some(unknown.expose())),
        stranger("with a stranger's token", Some(&Signer::new("login").sign(&json!({"dnc_role": "admin"})))),
    ];
    for role in Role::ALL {
        for whole in [true, false] {
            let key = Some(make(fake, role, whole, 0).await.0);
            let of = if whole { "the cluster" } else { "acme" };
            let who = format!("{role} of {of}");
            let token = match whole {
                true => token(&format!("whole-cluster:{role}"), None, 3_600_000),
                false => token(role.as_str(), Some("acme"), 3_600_000),
            };
            let (names, holds) = (None, Some((role, whole)));
            callers.push(Caller { who: format!("{who} by a token"), key: Some(token), names, holds });
            callers.push(Caller { who, key, names, holds });
        }
    }
    let key = Some(make(fake, Role::Admin, false, 0).await.0);
    let holds = Some((Role::Admin, false));
    callers.push(Caller { who: "admin of acme for another tenant".into(), key, names: Some("default"), holds });
    callers
}

/// What the table says, by itself.
fn expected(endpoint: &Declaration, caller: &Caller) -> Outcome {
    let Some(access) = dnc_pipeline::required(endpoint) else { return Outcome::LetIn };
    let Some((role, whole)) = caller.holds else { return Outcome::WhoIsIt };
    let may = role.permissions().contains(&access.permission);
    let reaches = whole || access.reach == dnc_core::access::Reach::Tenant;
    if may && reaches && caller.names.is_none() { Outcome::LetIn } else { Outcome::MayNot }
}

fn request(method: &str, path: &str, caller: &Caller) -> axum::http::request::Builder {
    let mut request = Request::builder().method(method).uri(path);
    if let Some(key) = &caller.key {
        request = request.header("authorization", format!("Bearer {key}"));
    }
    if let Some(tenant) = caller.names {
        request = request.header(TENANT_KEY, tenant);
    }
    request
}

async fn by_grpc(mut channel: Channel, path: &str, caller: &Caller) -> Outcome {
    // One message without a field: so single checks and packed ones go the short way.
    let body = tonic::body::Body::new(Body::from(vec![0; 5]));
    let request = request("POST", path, caller).header("content-type", "application/grpc").header("te", "trailers");
    let request = request.body(body).expect("a request");
    let answer = async { channel.ready().await.expect("connected").call(request).await };
    let Ok(answer) = tokio::time::timeout(LET_IN, answer).await else { return Outcome::LetIn };
    match Status::from_header_map(answer.expect("an answer").headers()).map(|status| status.code()) {
        Some(Code::Unauthenticated) => Outcome::WhoIsIt,
        Some(Code::PermissionDenied) => Outcome::MayNot,
        _ => Outcome::LetIn,
    }
}

async fn by_rest(app: App, method: &str, route: &str, caller: &Caller) -> Outcome {
    let path = route
        .replace("{phone}", "2015550100")
        .replace("{version}", "1")
        .replace("{state}", "tx")
        .replace("{tenant}", "acme");
    let request = request(method, &path.replace("{id}", "9").replace("{name}", "nobody"), caller);
    let answer = app.oneshot(request.body(Body::empty()).expect("a request"));
    let Ok(answer) = tokio::time::timeout(LET_IN, answer).await else { return Outcome::LetIn };

    match answer.status() {
        // The gate has judged a number, or a webhook a signature.
        _ if answer.headers().contains_key("dnc-verdict") || route.contains("/inbound/") => Outcome::LetIn,
        StatusCode::UNAUTHORIZED => Outcome::WhoIsIt,
        StatusCode::FORBIDDEN => Outcome::MayNot,
        _ => Outcome::LetIn,
    }
}

/// All methods of gRPC that are served, and all operations of the OpenAPI document.
async fn served() -> BTreeSet<(String, String)> {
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
    let document = app(&Fake::founded(), Mode::Off).oneshot(document).await;
    let document = to_bytes(document.into_body(), 16 << 20).await.expect("a body");
    let document: serde_json::Value = serde_json::from_slice(&document).expect("JSON");
    for (path, item) in document["paths"].as_object().expect("paths") {
        served.extend(item.as_object().expect("methods").keys().map(|method| (method.to_uppercase(), path.clone())));
    }
    served
}

#[tokio::test]
async fn every_served_endpoint_is_declared_and_every_declared_one_is_served() {
    // Served beside what describes itself.
    let others = [
        ("POST", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"),
        ("POST", "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"),
        ("GET", "/api/v1/openapi.json"),
        ("GET", "/api/v1/docs"),
    ];
    let mut served = served().await;
    served.extend(others.map(|(method, path)| (method.to_owned(), path.to_owned())));
    let known: BTreeSet<_> = endpoint::all().map(|it| (it.method.to_owned(), it.path.to_owned())).collect();
    assert_eq!(served.difference(&known).collect::<Vec<_>>(), Vec::<&(String, String)>::new(), "not in the table");
    assert_eq!(known.difference(&served).collect::<Vec<_>>(), Vec::<&(String, String)>::new(), "not served");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_endpoint_accepts_exactly_the_keys_that_its_declaration_allows() {
    let fake = cluster();
    let callers = callers(&fake).await;
    let app = app(&fake, Mode::Required);
    let (channel, _stop) = connect(&fake, Mode::Required).await;
    let calls = endpoint::all().flat_map(|endpoint| callers.iter().map(move |caller| (endpoint, caller)));
    let wrong: Vec<String> = futures::stream::iter(calls)
        .map(|(endpoint, caller)| {
            let &Declaration { method, path, .. } = endpoint;
            let (channel, app) = (channel.clone(), app.clone());
            async move {
                let is_grpc = path.split('/').nth(1).is_some_and(|service| service.contains('.'));
                let outcome = match is_grpc {
                    true => by_grpc(channel, path, caller).await,
                    false => by_rest(app, method, path, caller).await,
                };
                let expected = expected(endpoint, caller);
                (outcome != expected).then(|| format!("{method} {path} {}: {outcome:?}, not {expected:?}", caller.who))
            }
        })
        .buffer_unordered(AT_ONCE)
        .filter_map(async |wrong| wrong)
        .collect()
        .await;
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn ask(phone_number: &str) -> v1::CheckRequest {
    v1::CheckRequest { phone_number: phone_number.into(), ..v1::CheckRequest::default() }
}

fn with_key<T>(message: T, key: &str) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {key}").parse().expect("a value"));
    request
}

#[tokio::test]
async fn a_revoked_key_is_refused_on_the_connection_that_it_was_accepted_on() {
    let fake = cluster();
    fake.judge(number("2015550101"), clear("federal"));
    let (key, id) = make(&fake, Role::Telephony, false, 0).await;
    let (other, _) = make(&fake, Role::Telephony, false, 0).await;
    let (channel, _stop) = connect(&fake, Mode::Required).await;
    let mut client = CheckServiceClient::new(channel);
    // Requests that never end.
    let requests = futures::stream::once(async { ask("2015550101") }).chain(futures::stream::pending());
    let stream = client.check_stream(with_key(requests, &key)).await.expect("opens");
    let mut answers = stream.into_inner();
    assert_eq!(answers.next().await.expect("one").expect("an answer").verdict(), v1::Verdict::Clear);
    for _ in 0..3 {
        client.check(with_key(ask("2015550101"), &key)).await.expect("answers");
    }
    fake.change(Change::RevokeKey { key: id, now_ms: now_ms() });
    let refused = client.check(with_key(ask("2015550101"), &key)).await.expect_err("revoked");
    assert_eq!(refused.code(), Code::Unauthenticated);
    assert!(refused.message().contains("revoked"), "{refused}");
    let ended = answers.next().await.expect("an end").expect_err("revoked");
    assert_eq!(ended.code(), Code::Unauthenticated, "{ended}");
    client.check(with_key(ask("2015550101"), &other)).await.expect("another key is as good as before");
}

#[tokio::test]
async fn a_token_ends_by_itself_and_with_the_key_that_signed_it_also_on_open_streams() {
    let fake = cluster();
    fake.judge(number("2015550101"), clear("federal"));
    let keys = PublicKeys::none();
    keys.take(&set(&[&SIGNER])).expect("a set");
    let tokens = Tokens::new(jwt_testing::options(), keys.clone());
    let (channel, _stop) = connect_with(&fake, Mode::Required, tokens).await;
    let mut client = CheckServiceClient::new(channel);
    let open = async |mut client: CheckServiceClient<Channel>, token: &str| {
        let requests = futures::stream::once(async { ask("2015550101") }).chain(futures::stream::pending());
        let mut answers = client.check_stream(with_key(requests, token)).await.expect("opens").into_inner();
        assert_eq!(answers.next().await.expect("one").expect("an answer").verdict(), v1::Verdict::Clear);
        answers
    };
    // It is taken for some seconds more, since clocks differ; of these two are left.
    let nearly = token("telephony", Some("default"), -8_000);
    let mut answers = open(client.clone(), &nearly).await;
    let ended = answers.next().await.expect("an end").expect_err("ended");
    assert_eq!(ended.code(), Code::Unauthenticated, "{ended}");
    client.check(with_key(ask("2015550101"), &nearly)).await.expect_err("ended");

    let long = token("telephony", Some("acme"), 3_600_000);
    client.check(with_key(ask("2015550101"), &long)).await.expect("answers");
    keys.take(&set(&[&Signer::new("login")])).expect("a set");
    let refused = client.check(with_key(ask("2015550101"), &long)).await.expect_err("its key is gone");
    assert_eq!(refused.code(), Code::Unauthenticated, "{refused}");
}

#[tokio::test]
async fn a_bulk_counts_as_its_numbers_and_the_next_call_is_told_when_to_come_back() {
    let fake = cluster();
    let (key, _) = make(&fake, Role::Telephony, false, 10).await;
    let bulk = || {
        let numbers: Vec<String> = (0..100).map(|at| format!("20155501{at:02}")).collect();
        let body = json!({"phone_numbers": numbers}).to_string();
        let request = Request::post("/api/v1/dnc/check/bulk").header("content-type", "application/json");
        request.header("x-api-key", &key).body(Body::from(body)).expect("a request")
    };
    let app = app(&fake, Mode::Required);
    let answered = app.clone().oneshot(bulk()).await;
    assert_eq!(answered.status(), StatusCode::OK);
    let refused: Response<Body> = app.oneshot(bulk()).await;
    assert_eq!(refused.status(), StatusCode::TOO_MANY_REQUESTS);
    let seconds: u64 = refused.headers()["retry-after"].to_str().expect("text").parse().expect("seconds");
    assert!((8..=10).contains(&seconds), "{seconds}");

    let (key, _) = make(&fake, Role::Telephony, false, 10).await;
    let (channel, _stop) = connect(&fake, Mode::Required).await;
    let mut client = CheckServiceClient::new(channel);
    let numbers = (0..100).map(|at| 12_015_550_100 + at).collect();
    let packed = v1::PackedCheckRequest { numbers, ..v1::PackedCheckRequest::default() };
    client.packed_check(with_key(packed, &key)).await.expect("answers");
    let refused = client.check(with_key(ask("2015550101"), &key)).await.expect_err("too fast");
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert!(dnc_client::pushback(&refused).is_some_and(|wait| wait > Duration::from_secs(7)), "{refused:?}");
}

#[tokio::test]
async fn a_call_without_a_key_is_answered_as_long_as_keys_are_only_observed() {
    let fake = cluster();
    let (key, _) = make(&fake, Role::Reader, false, 0).await;
    let (channel, _stop) = connect(&fake, Mode::Observed).await;
    let mut client = CheckServiceClient::new(channel);
    client.check(ask("2015550101")).await.expect("answers");
    client.check(with_key(ask("2015550101"), &key)).await.expect("answers, though it may not ask");
}

#[tokio::test]
async fn the_first_admins_key_is_good_without_the_catalog() {
    let fake = Fake::founded();
    let key = dnc_keyring::api_key::generate();
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), format!("{}\n", key.expose())).expect("written");
    let read = read_key(file.path()).expect("reads").expect("a key");
    let state =
        Services::new(fake.shared(), &options(Mode::Required), Startup { admin_key: Some(read), ..Startup::default() })
            .expect("valid");
    let admitted = admit(&state, "/api/v1/cluster/plan", key.expose());
    assert!(admitted.is_ok_and(|ticket| ticket.session().is_some()));
    std::fs::write(file.path(), "hush-hush").expect("written");
    let why = read_key(file.path()).expect_err("no key").to_string();
    assert!(!why.contains("hush"), "{why}");
}

#[tokio::test]
async fn keys_and_tokens_share_their_tenants_limit_which_holds_up_neither_opt_outs_nor_other_tenants() {
    let fake = cluster();
    let tenant_limits = ["*=100", "acme=1"].map(|text| text.to_owned().try_into().expect("a limit")).to_vec();
    let options = Options { tenant_limits, ..options(Mode::Required) };
    let state = services(&fake, options, Some(tokens(&[&SIGNER])));
    let enter = |path, key: &str| admit(&state, path, key);
    let (first, second) = (make(&fake, Role::Telephony, false, 0).await.0, make(&fake, Role::Admin, false, 0).await.0);
    exhaust(enter(CHECK, &first).expect("let in")).await;
    for key in [first, second, token("telephony", Some("acme"), 3_600_000)] {
        for check in [CHECK, "/api/v1/dnc/check/bulk", "/api/v1/dnc/registries/{id}/lookup"] {
            assert!(matches!(enter(check, &key), Err(Rejection::Auth(AuthError::TooFast(_)))), "{check}");
        }
        assert!(enter("/api/v1/dnc/suppression", &key).is_ok());
    }
    let other = token("telephony", Some("default"), 3_600_000);
    exhaust(enter(CHECK, &other).expect("another tenant is let in")).await;
    assert!(
        matches!(enter(CHECK, &other), Err(Rejection::Auth(AuthError::TooFast(_)))),
        "it has the limit of all others"
    );
}

#[tokio::test]
async fn a_key_that_has_used_its_limit_up_by_checks_still_enters_opt_outs_within_that_limit() {
    let fake = cluster();
    let state = services(&fake, options(Mode::Required), None);
    let (key, _) = make(&fake, Role::Telephony, false, 1).await;
    let enter = |path| admit(&state, path, &key);
    exhaust(enter(CHECK).expect("let in")).await;
    assert!(matches!(enter(CHECK), Err(Rejection::Auth(AuthError::TooFast(_)))));
    assert!(enter("/api/v1/dnc/suppression").is_ok());
    assert!((0..100).any(|_| matches!(enter("/api/v1/dnc/suppression"), Err(Rejection::Auth(AuthError::TooFast(_))))));
}

#[tokio::test]
async fn a_stream_beyond_its_limit_is_held_up_and_answered() {
    let fake = cluster();
    let (key, _) = make(&fake, Role::Telephony, false, 100).await;
    let (channel, _stop) = connect(&fake, Mode::Required).await;
    let requests = with_key(futures::stream::repeat(ask("2015550101")).take(200), &key);
    let began = std::time::Instant::now();
    let answers = CheckServiceClient::new(channel).check_stream(requests).await.expect("opens").into_inner();
    assert_eq!(answers.map(|answer| answer.expect("an answer")).count().await, 200);
    // The first hundred are its burst.
    assert!(began.elapsed() >= Duration::from_millis(900));
}
