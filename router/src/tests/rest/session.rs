//! The session endpoint, and the author name that a change is recorded under.

use dnc_core::catalog::Change;
use dnc_core::catalog::tenant::ListTerms;
use dnc_pipeline::AuthMode;
use dnc_pipeline::jwt::testing::{self, Signer};
use dnc_pipeline::jwt::{JwtOptions, PublicKeys, TokenVerifier};

use super::*;

struct TestRouter {
    app: App,
    signer: Signer,
}

impl TestRouter {
    fn new() -> Self {
        let (fake, signer, keys) = (FakeCluster::at_latest_level(), Signer::with_key_id("login"), PublicKeys::empty());
        for name in ["east", "west"] {
            fake.change(Change::CreateTenant { name: name.into(), terms: ListTerms::everything() });
        }
        keys.replace(&testing::jwks(&[&signer])).expect("a key set");
        let tokens = TokenVerifier::new(JwtOptions { client_id: "console".into(), ..testing::options() }, keys);
        let options = Options { authentication: AuthMode::Required, ..Options::default() };
        let router_services = services(&fake, options, Some(tokens));
        Self { app: router_services.rest(Arc::new(String::new)), signer }
    }

    /// Sends a request with a token that has these claims, besides the usual ones.
    async fn send(&self, mut request: Request<Body>, claims: Value) -> Value {
        let mut all_claims =
            json!({"iss": "login", "aud": "dnc", "exp": 4_102_444_800_u64, "sub": "u7", "dnc_tenant": "east"});
        all_claims.as_object_mut().expect("an object").extend(claims.as_object().expect("an object").clone());
        let token = format!("Bearer {}", self.signer.sign(&all_claims));
        request.headers_mut().insert("authorization", token.parse().expect("printable"));
        let response = self.app.clone().oneshot(request).await;
        let (status, body) = (response.status(), body(response).await);
        assert!(status.is_success(), "{body}");
        body
    }
}

#[tokio::test]
async fn without_authentication_there_is_no_user_and_no_provider() {
    let fake = FakeCluster::bootstrapped();
    let session = expect_json(&fake, get("/api/v1/session"), StatusCode::OK).await;
    assert_eq!(session, json!({"authentication_required": false, "single_sign_on": false}));
    expect_problem(&fake, get("/api/v1/session/provider"), StatusCode::NOT_FOUND).await;
}

#[tokio::test]
async fn any_role_can_read_its_name_permissions_and_tenants() {
    let router = TestRouter::new();
    let claims = json!({"azp": "console", "email": "ada@example.com", "dnc_role": "telephony", "dnc_tenant": ["west", "east", "staff"]});
    let user = json!({
        "name": "ada@example.com", "name_is_enforced": true, "roles": ["telephony"],
        "permissions": ["dnc:check", "dnc:stream"], "tenants": ["east", "west"],
    });
    assert_eq!(
        router.send(get("/api/v1/session"), claims).await,
        json!({"authentication_required": true, "single_sign_on": true, "user": user})
    );
    let expired = router.send(get("/api/v1/session"), json!({"dnc_role": "admin", "exp": 1})).await;
    assert_eq!((expired.get("user"), &expired["rejection"]), (None, &json!("this token has expired")));
}

#[tokio::test]
async fn a_signed_in_user_cannot_choose_the_recorded_name_but_a_service_can() {
    let router = TestRouter::new();
    for (client, recorded) in [("console", "ada@example.com"), ("dialer", "agent-7")] {
        let claims = json!({"azp": client, "email": "ada@example.com", "dnc_role": "compliance"});
        let rule = json!({"type": "area_code", "pattern": if client == "console" { "201" } else { "202" }, "author": "agent-7"});
        assert_eq!(router.send(post("/api/v1/dnc/suppression/rules", &rule), claims.clone()).await["author"], recorded);
        let grant = json!({"phone_number": "2015550100", "ground": "purchase", "since": dnc_clock::today().to_string(), "source": client, "granted_by": "agent-7"});
        assert_eq!(router.send(post("/api/v1/dnc/exemptions", &grant), claims).await["granted_by"], recorded);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bulk_writes_and_uploads_are_recorded_under_the_signed_in_user() {
    let router = TestRouter::new();
    let claims = json!({"azp": "console", "email": "ada@example.com", "dnc_role": "compliance"});
    let bulk = json!({"items": [{"phone_number": "2015550100", "reason": "asked", "added_by": "agent-7"}]});
    router.send(post("/api/v1/dnc/suppression/bulk", &bulk), claims.clone()).await;
    let upload = "/api/v1/dnc/suppression/upload?reason=asked&added_by=agent-7";
    router.send(post_text(upload, "application/octet-stream", "phone\n2015550101\n"), claims.clone()).await;
    for number in ["2015550100", "2015550101"] {
        let found = router.send(get(&format!("/api/v1/dnc/suppression?number={number}")), claims.clone()).await;
        assert_eq!(found["suppressions"][0]["added_by"], "ada@example.com", "{found}");
    }
}
