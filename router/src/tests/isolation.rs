//! Tests that one tenant cannot read or change another's data, slow it down or lock it out.
//!
//! One tenant can use about half of each limit, after any reserve for admins. `shortcut` enables the gRPC fast path.
//! JSON fields used here:
//!
//! - `holds`: the tenant's list subscriptions.
//! - `declines`: the registries that it has chosen not to apply.
//! - `edition`: the resource version that a patch expects.
//! - `shorten`: confirms a shorter audit retention.
//! - `place`: a backup location's URL.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::{HeaderMap, Request};
use dnc_cluster::testing::{FakeCluster, clear_evaluation, number};
use dnc_core::base::failure::{Failure, FailureKind};
use dnc_core::catalog::Change;
use dnc_core::catalog::access::{Principal, Role};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms};
use dnc_core::registry::RegistryKind;
use dnc_pipeline::jwt::testing::{Signer, verifier};
use dnc_pipeline::{Api, AuthMode, PeerState, Rejection, RequestHead, Ticket};
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::{TENANT_DEFAULTED_KEY, TENANT_KEY, endpoint, v1};
use dnc_transport::rest::App;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tonic::transport::Endpoint;

use crate::options::Options;
use crate::testing;
use crate::testing::services;

const CHECK_RPC: &str = "/dnc.v1.CheckService/Check";
const REFLECTION_RPC: &str = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
const CHECK_ROUTE: &str = "GET /api/v1/dnc/check/3125550142";
const PATCH_SETTINGS: &str = "PATCH /api/v1/dnc/settings";
const ADD_RULE: &str = "POST /api/v1/dnc/suppression/rules";

/// A router that requires keys, in a cluster with the tenants `default`, `east` and `west`.
struct TestRouter {
    fake: FakeCluster,
    services: crate::services::Services,
    app: App,
    signer: Signer,
    /// One connection for all REST requests.
    peer: Arc<PeerState>,
}

struct Reply {
    status: u16,
    headers: HeaderMap,
    body: Value,
}

fn auth_required() -> Options {
    Options { authentication: AuthMode::Required, ..Options::default() }
}

impl TestRouter {
    fn new(options: Options) -> Self {
        let (fake, signer) = (FakeCluster::at_latest_level(), Signer::with_key_id("login"));
        for name in ["east", "west"] {
            fake.change(Change::CreateTenant { name: name.into(), terms: ListTerms::everything() });
        }
        fake.set_evaluation(number("3125550142"), clear_evaluation("federal"));
        let router_services = services(&fake, options, Some(verifier(&[&signer])));
        Self {
            app: router_services.rest(Arc::new(String::new)),
            fake,
            services: router_services,
            signer,
            peer: Arc::default(),
        }
    }

    /// Creates an API key for a tenant, or a cluster-wide one for `*`.
    async fn create_key(&self, tenant: &str, role: Role) -> String {
        let id = self.fake.snapshot().catalog.tenant_named(tenant).map_or(DEFAULT_TENANT_ID, |tenant| tenant.id);
        let request = v1::CreateKeyRequest {
            name: "k".into(),
            role: role.to_string(),
            whole_cluster: tenant == "*",
            ..Default::default()
        };
        dnc_tenants::keys::ApiKeys::new(self.fake.shared())
            .create(&Principal::admin("test"), id, request)
            .await
            .unwrap()
            .key
            .expose()
            .to_owned()
    }

    async fn send(&self, key: &str, tenant: &str, request_line: &str, body: Value) -> Reply {
        let (method, path) = request_line.split_once(' ').unwrap();
        let mut request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {key}"));
        if !tenant.is_empty() {
            request = request.header(TENANT_KEY, tenant);
        }
        let body = if body.is_null() { Body::empty() } else { Body::from(body.to_string()) };
        let request = request.header("content-type", "application/json").body(body).unwrap();
        let (head, body) = self.app.respond(&self.peer, request).await.into_parts();
        let body = serde_json::from_slice(&to_bytes(body, usize::MAX).await.unwrap()).unwrap_or_default();
        Reply { status: head.status.as_u16(), headers: head.headers, body }
    }

    async fn status(&self, key: &str, tenant: &str, request_line: &str, body: Value) -> u16 {
        self.send(key, tenant, request_line, body).await.status
    }

    fn admit(
        &self,
        peer: &PeerState,
        path: &str,
        key: Option<&str>,
        tenant: Option<&str>,
    ) -> Result<Ticket, Rejection> {
        self.services.context.pipeline.admit(RequestHead {
            api: Api::Grpc,
            endpoint: endpoint::find("POST", path),
            peer,
            forwarded_for: None,
            credential: key.map(str::as_bytes),
            tenant: tenant.map(str::as_bytes),
            request_id: "r",
            timeout: None,
            omit: None,
        })
    }

    fn check_ticket(&self, key: &str) -> Result<Ticket, Rejection> {
        self.admit(&PeerState::default(), CHECK_RPC, Some(key), None)
    }
}

fn opt_out() -> Value {
    json!({"phone_number": "3125550177", "reason": "asked", "added_by": "agent"})
}

#[tokio::test]
async fn clients_without_a_key_use_up_only_their_own_budget() {
    let router = TestRouter::new(Options { max_in_flight: 4, ..auth_required() });
    let anonymous = |_| router.admit(&PeerState::default(), REFLECTION_RPC, None, Some("east")).ok();
    let held: Vec<Ticket> = (0..5_000).filter_map(anonymous).collect();
    assert!((1..=128).contains(&held.len()), "{}", held.len());
    assert!(router.check_ticket(&router.create_key("east", Role::Telephony).await).is_ok());

    let peer = PeerState::default();
    let watches: Vec<Ticket> =
        (0..100).filter_map(|_| router.admit(&peer, "/grpc.health.v1.Health/Watch", None, None).ok()).collect();
    assert_eq!(watches.len(), 16);
}

#[tokio::test]
async fn tenant_at_its_share_leaves_capacity_for_others_and_admins() {
    let router = TestRouter::new(Options { max_in_flight: 32, ..auth_required() });
    let [east, west, admin] = [
        router.create_key("east", Role::Admin).await,
        router.create_key("west", Role::Admin).await,
        router.create_key("*", Role::Admin).await,
    ];
    let held: Vec<Ticket> = std::iter::from_fn(|| router.check_ticket(&east).ok()).collect();
    assert_eq!(held.len(), 15);
    assert_eq!(held.iter().filter(|ticket| ticket.reserve_memory(64 << 20).is_ok()).count(), 3);
    let other = router.check_ticket(&west).unwrap();
    other.reserve_memory(64 << 20).unwrap();
    assert_eq!(other.reserve_memory(129 << 20).unwrap_err().kind(), FailureKind::Invalid, "no retry would help");
    let _rest: Vec<Ticket> = std::iter::from_fn(|| router.check_ticket(&west).ok()).collect();
    assert_eq!(router.status(&admin, "", "GET /api/v1/dnc/tenants", Value::Null).await, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn heavy_requests_are_serialized_per_tenant() {
    let router = TestRouter::new(auth_required());
    let (east, west) = (router.create_key("east", Role::Admin).await, router.create_key("west", Role::Admin).await);
    let running = Arc::new(AtomicUsize::new(0));
    let (started, mut starts) = tokio::sync::mpsc::channel(3);
    let (release, released) = std::sync::mpsc::sync_channel::<()>(3);
    let released = Arc::new(std::sync::Mutex::new(released));
    let tasks = [(); 3].map(|()| {
        let (ticket, running, started, released) =
            (router.check_ticket(&east).unwrap(), running.clone(), started.clone(), released.clone());
        let work = async move {
            started.try_send(running.fetch_add(1, Ordering::SeqCst)).unwrap();
            tokio::task::block_in_place(|| released.lock().unwrap().recv()).unwrap();
            running.fetch_sub(1, Ordering::SeqCst);
        };
        tokio::spawn(async move { ticket.run_cpu_limited(work).await })
    });
    for _ in &tasks {
        assert_eq!(starts.recv().await, Some(0));
        router.check_ticket(&west).unwrap().run_cpu_limited(async {}).await;
        release.send(()).unwrap();
    }
    assert!(join_all(tasks).await.iter().all(Result::is_ok));
}

#[tokio::test]
async fn full_router_evicts_anonymous_connections_then_the_largest_tenant() {
    let router = TestRouter::new(Options { max_connections: 4, ..auth_required() });
    let (east, west) = (router.create_key("east", Role::Reader).await, router.create_key("west", Role::Reader).await);
    let connect = |key: Option<&str>| {
        let slot = router.services.context.pipeline.admit_connection(None)?;
        drop(router.admit(&slot.peer, CHECK_RPC, key, None));
        Some(slot)
    };
    let slots =
        [Some(&*east), None, Some(&east), Some(&east), Some(&west), Some(&west)].map(|key| connect(key).unwrap());
    assert_eq!(slots.each_ref().map(|slot| slot.evicted.is_cancelled()), [true, true, false, false, false, false]);
    assert!(connect(None).is_none(), "no tenant has more than half");
}

#[tokio::test]
async fn a_grpc_connection_that_never_authenticates_is_closed() {
    let (address, _stop) =
        testing::serve_with(&FakeCluster::at_latest_level(), true, Options { header_read_ms: 50, ..auth_required() })
            .await;
    let mut idle = tokio::net::TcpStream::connect(address).await.unwrap();
    assert!(tokio::time::timeout(Duration::from_secs(15), idle.read_to_end(&mut Vec::new())).await.is_ok());
}

#[tokio::test]
async fn stalled_imports_and_subscriptions_of_one_tenant_leave_slots_for_another() {
    let events = dnc_events::EventOptions { max_subscribers: 8, ..Default::default() };
    let router = TestRouter::new(Options { events, ..auth_required() });
    let ids = ["east", "west"].map(|name| router.fake.snapshot().catalog.tenant_named(name).unwrap().id);
    let import = |tenant| {
        let stalled = futures::stream::pending::<Result<Bytes, _>>();
        Box::pin(router.services.opt_outs.suppressions.import(tenant, dnc_optouts::suppress::Format::Csv, "", stalled))
    };
    let (mut imports, mut admitted) = (Vec::new(), Vec::new());
    for tenant in [[ids[0]; 8].as_slice(), &[ids[1]]].concat() {
        imports.push(import(tenant));
        admitted.push(futures::poll!(imports.last_mut().unwrap()).is_pending());
    }
    assert_eq!(admitted, [true, true, true, true, false, false, false, false, true]);

    let subscribe = |tenant| router.services.events.subscribe(tenant, &Principal::admin("test")).ok();
    let held: Vec<_> = std::iter::from_fn(|| subscribe(ids[0])).collect();
    assert!(held.len() == 4 && subscribe(ids[1]).is_some());
}

#[tokio::test]
async fn a_body_of_empty_items_is_rejected_before_it_is_parsed() {
    let router = TestRouter::new(auth_required());
    let key = router.create_key("east", Role::Admin).await;
    let reply =
        router.send(&key, "", "POST /api/v1/dnc/suppression/bulk", json!({"items": vec![json!({}); 300_000]})).await;
    assert_eq!((reply.status, reply.body["detail"].as_str().unwrap().contains("split it")), (413, true));
}

#[tokio::test]
async fn cross_tenant_operations_require_a_cluster_wide_key() {
    let router = TestRouter::new(auth_required());
    let (tenant_key, cluster_key) =
        (router.create_key("default", Role::Admin).await, router.create_key("*", Role::Compliance).await);
    let rule = json!({"type": "area_code", "pattern": "976", "global": true});
    assert_eq!(router.status(&tenant_key, "", ADD_RULE, rule.clone()).await, 403);
    let created = router.send(&cluster_key, "", ADD_RULE, rule).await;
    assert!(!created.headers.contains_key(TENANT_DEFAULTED_KEY));
    let remove = format!("DELETE /api/v1/dnc/suppression/rules/{}", created.body["id"].as_str().unwrap());
    let report = "GET /api/v1/dnc/reports/compliance?all_tenants=true&start_date=2026-03-01&end_date=2026-03-02";
    for request_line in ["GET /api/v1/dnc/stats?all_tenants=true", report, &remove] {
        assert_eq!(router.status(&tenant_key, "", request_line, Value::Null).await, 403, "{request_line}");
        assert!(router.status(&cluster_key, "", request_line, Value::Null).await < 300, "{request_line}");
    }
}

#[tokio::test]
async fn rule_request_ids_are_idempotent_per_tenant() {
    let router = TestRouter::new(auth_required());
    let (admin, request_id) = (router.create_key("*", Role::Admin).await, "5d3c1f0a7b2e4c119a550e6f2b8d4c77");
    let mut ids = Vec::new();
    for (tenant, pattern) in [("east", "907"), ("west", "808"), ("east", "907"), ("west", "808")] {
        let created = router
            .send(&admin, tenant, ADD_RULE, json!({"type": "area_code", "pattern": pattern, "request_id": request_id}))
            .await;
        assert_eq!((created.status, &created.body["pattern"]), (201, &json!(pattern)));
        ids.push(created.body["id"].clone());
    }
    assert!(ids[0] == request_id && ids[0] != ids[1] && ids[..2] == ids[2..], "{ids:?}");
    let reused = json!({"type": "area_code", "pattern": "406", "request_id": request_id});
    assert_eq!(router.status(&admin, "west", ADD_RULE, reused).await, 409);
}

#[tokio::test]
async fn operator_can_only_tighten_list_requirements_and_tenant_cannot_change_them() {
    let router = TestRouter::new(auth_required());
    router.fake.create_registry("plaintiffs", RegistryKind::Litigation);
    let [operator, compliance, tenant_key] = [
        router.create_key("*", Role::Operator).await,
        router.create_key("*", Role::Compliance).await,
        router.create_key("east", Role::Admin).await,
    ];
    let only_federal = json!({"holds": {"federal": "all"}});
    assert_eq!(router.status(&operator, "", "PATCH /api/v1/dnc/tenants/east", only_federal.clone()).await, 403);
    for looser in [only_federal, json!({"add_declines": ["plaintiffs"]}), json!({"requires": {"federal": false}})] {
        for key in [&operator, &tenant_key] {
            assert_eq!(router.status(key, "east", PATCH_SETTINGS, looser.clone()).await, 403, "{looser}");
        }
        assert_eq!(router.status(&compliance, "east", PATCH_SETTINGS, looser.clone()).await, 200, "{looser}");
    }
    let tighter = json!({"holds": "everything", "requires": {"federal": true}});
    assert_eq!(router.status(&tenant_key, "", PATCH_SETTINGS, tighter.clone()).await, 403);
    assert_eq!(router.send(&operator, "east", PATCH_SETTINGS, tighter).await.body["declines"], json!([]));
    let lax = json!({"name": "north", "requires": {"federal": false}});
    assert_eq!(router.status(&operator, "", "POST /api/v1/dnc/tenants", lax).await, 403);
}

#[tokio::test]
async fn settings_patch_is_atomic() {
    let router = TestRouter::new(auth_required());
    let tenant_key = router.create_key("east", Role::Compliance).await;
    let patch =
        |audit| json!({"add_brands": ["Harbor Solar"], "rollout": {"federal": "shadow"}, "audit": audit, "edition": 1});
    assert_eq!(router.status(&tenant_key, "", PATCH_SETTINGS, patch(json!({"keep_checks_days": 9}))).await, 409);
    assert_eq!(router.send(&tenant_key, "", "GET /api/v1/dnc/settings", Value::Null).await.body["brands"], json!([]));
    for _ in 0..2 {
        let settings = router
            .send(&tenant_key, "", PATCH_SETTINGS, patch(json!({"keep_checks_days": 9, "shorten": true})))
            .await
            .body;
        assert_eq!(
            (&settings["edition"], &settings["brands"], &settings["rollout"]["federal"]),
            (&json!(2), &json!(["Harbor Solar"]), &json!("shadow"))
        );
    }
    assert_eq!(
        router.status(&tenant_key, "", PATCH_SETTINGS, json!({"add_brands": ["Ridge"], "edition": 1})).await,
        409
    );
    assert_eq!(router.status(&tenant_key, "", PATCH_SETTINGS, json!({"add_brands": ["N/A"]})).await, 400);
}

#[tokio::test]
async fn only_an_admin_may_back_up_to_a_location_that_is_not_configured() {
    let (configured, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let [configured_url, other_url] =
        [&configured, &other].map(|directory| format!("file://{}", directory.path().display()));
    let backup = dnc_backup::BackupOptions { place: configured_url.clone(), ..Default::default() };
    let router = TestRouter::new(Options { backup, ..auth_required() });
    let (operator, admin) = (router.create_key("*", Role::Operator).await, router.create_key("*", Role::Admin).await);
    assert_eq!(router.status(&operator, "", "POST /api/v1/cluster/backups", json!({"place": other_url})).await, 403);
    for (key, url, expected) in
        [(&operator, &other_url, 403), (&operator, &configured_url, 200), (&admin, &other_url, 200)]
    {
        assert_eq!(
            router.status(key, "", &format!("GET /api/v1/cluster/backups?place={url}"), Value::Null).await,
            expected
        );
    }
}

#[tokio::test]
async fn a_suspended_tenant_can_record_opt_outs_and_nothing_else() {
    let router = TestRouter::new(auth_required());
    let (admin, east) = (router.create_key("*", Role::Admin).await, router.create_key("east", Role::Admin).await);
    assert_eq!(router.status(&admin, "east", PATCH_SETTINGS, json!({"suspended": "unpaid invoice"})).await, 200);
    for (key, request_line, body, expected) in [
        (&east, CHECK_ROUTE, Value::Null, 403),
        (&admin, CHECK_ROUTE, Value::Null, 403),
        (&east, "GET /api/v1/dnc/keys", Value::Null, 403),
        (&east, PATCH_SETTINGS, json!({"suspended": ""}), 403),
        (&east, "POST /api/v1/dnc/suppression", opt_out(), 201),
        (&admin, PATCH_SETTINGS, json!({"suspended": ""}), 200),
        (&east, CHECK_ROUTE, Value::Null, 200),
    ] {
        assert_eq!(router.status(key, "east", request_line, body).await, expected, "{request_line}");
    }
}

#[tokio::test]
async fn tenant_header_is_returned_and_can_be_required() {
    let router = TestRouter::new(auth_required());
    let (admin, west) = (router.create_key("*", Role::Admin).await, router.create_key("west", Role::Admin).await);
    let tenant_headers = |headers: &HeaderMap| {
        (headers[TENANT_KEY].to_str().unwrap().to_owned(), headers.contains_key(TENANT_DEFAULTED_KEY))
    };
    let cases = [(&admin, "", "default", true), (&admin, "east", "east", false), (&west, "", "west", false)];
    for shortcut in [true, false] {
        let (address, _stop) = testing::serve_with(&router.fake, true, Options { shortcut, ..auth_required() }).await;
        let channel = Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
        for (key, tenant, name, is_defaulted) in cases {
            let mut request =
                tonic::Request::new(v1::CheckRequest { phone_number: "3125550142".into(), ..Default::default() });
            request.metadata_mut().insert("authorization", format!("Bearer {key}").parse().unwrap());
            if !tenant.is_empty() {
                request.metadata_mut().insert(TENANT_KEY, tenant.parse().unwrap());
            }
            let response = CheckServiceClient::new(channel.clone()).check(request).await.unwrap();
            assert_eq!(tenant_headers(response.metadata().as_ref()), (name.into(), is_defaulted));
            for request_line in [CHECK_ROUTE, "GET /api/v1/dnc/check/12", "GET /api/v1/dnc/settings"] {
                assert_eq!(
                    tenant_headers(&router.send(key, tenant, request_line, Value::Null).await.headers),
                    (name.into(), is_defaulted)
                );
            }
        }
    }
    assert_eq!(router.status(&admin, "", "POST /api/v1/dnc/suppression?tenant=east", opt_out()).await, 400);
    assert_eq!(router.status(&admin, "", PATCH_SETTINGS, json!({"require_tenant": true})).await, 200);
    assert_eq!(router.status(&admin, "", CHECK_ROUTE, Value::Null).await, 400);
    assert_eq!(router.status(&admin, "", "POST /api/v1/dnc/suppression", opt_out()).await, 400);
    for (key, tenant, request_line) in
        [(&admin, "default", CHECK_ROUTE), (&west, "", CHECK_ROUTE), (&admin, "", "GET /api/v1/dnc/tenants")]
    {
        assert_eq!(router.status(key, tenant, request_line, Value::Null).await, 200, "{request_line}");
    }
}

#[tokio::test]
async fn a_token_is_served_only_for_a_tenant_that_it_names() {
    let router = TestRouter::new(auth_required());
    let token = |tenants: Value| {
        let exp = dnc_clock::now_ms() / 1_000 + 600;
        router
            .signer
            .sign(&json!({"iss": "login", "aud": "dnc", "exp": exp, "dnc_role": "telephony", "dnc_tenant": tenants}))
    };
    let (both, one, none) =
        (token(json!(["/east", "west", "staff"])), token(json!({"west": {}, "staff": {}})), token(Value::Null));
    for (token, requested, expected) in [
        (&both, "east", Some("east")),
        (&both, "west", Some("west")),
        (&both, "default", None),
        (&both, "", None),
        (&one, "", Some("west")),
        (&one, "east", None),
        (&none, "", None),
    ] {
        let reply = router.send(token, requested, CHECK_ROUTE, Value::Null).await;
        let served = reply.headers.get(TENANT_KEY).map(|name| name.to_str().unwrap());
        assert_eq!((reply.status, served), (if expected.is_some() { 200 } else { 403 }, expected), "{requested}");
    }
}

#[tokio::test]
async fn direct_dispatch_and_axum_routing_give_the_same_responses() {
    let router = TestRouter::new(auth_required());
    let key = router.create_key("east", Role::Telephony).await;
    for route in ["check", "gate"] {
        for (phone, query) in [
            ("3125550142", ""),
            ("%2B13125550142", "?call_id=a%20b"),
            ("+13125550199", ""),
            ("99", ""),
            ("3125550142", "?x=1"),
        ] {
            let mut replies = Vec::new();
            // A path with a trailing slash goes through axum's router.
            for slash in ["", "/"] {
                let mut reply =
                    router.send(&key, "", &format!("GET /api/v1/dnc/{route}/{phone}{slash}{query}"), Value::Null).await;
                reply.headers.remove("x-request-id");
                reply.headers.remove("content-length");
                if let Some(body) = reply.body.as_object_mut() {
                    body.retain(|name, _| name != "request_id" && name != "checked_at");
                }
                replies.push((reply.status, reply.headers, reply.body));
            }
            assert_eq!(replies[0], replies[1], "{route} {phone}");
        }
    }
}
