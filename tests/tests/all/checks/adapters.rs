//! Tests the dialer and phone switch integrations on a real cluster. `tests/integrations/` has the tests with real
//! switches and clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_core::base::release::MAX_FEATURE_LEVEL;
use dnc_core::number::PhoneNumber;
use dnc_tests::cluster::{Cluster, ClusterSize, Loopback, READY_TIMEOUT, WithAuditLog};
use dnc_tests::http;
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A dialer that uses every integration. `resp` is the address of the Redis protocol (RESP) listener.
struct Dialer {
    http: SocketAddr,
    resp: SocketAddr,
    sip: SocketAddr,
    key: String,
}

impl Dialer {
    async fn get(&self, path: &str, headers: &[(&str, &str)]) -> Result<http::Response> {
        http::send(self.http, "GET", path, &[headers, &[("x-api-key", &self.key)]].concat(), "").await
    }

    async fn redis(&self, command: &str) -> Result<String> {
        let (mut socket, mut replies) = (TcpStream::connect(self.resp).await?, String::new());
        socket.write_all(format!("AUTH {}\r\n{command}\r\nQUIT\r\n", self.key).as_bytes()).await?;
        timeout(TIMEOUT, socket.read_to_string(&mut replies)).await??;
        Ok(replies.lines().nth(1).context("the reply is missing")?.into())
    }

    /// Sends the INVITE twice, as after a lost response, and returns the status code.
    async fn invite(&self, number: PhoneNumber) -> Result<String> {
        let (socket, mut response) = (UdpSocket::bind("127.0.0.1:0").await?, [0; 2_048]);
        let id = socket.local_addr()?.port();
        let invite = format!(
            "INVITE sip:{number};npdi@dnc SIP/2.0\r\nVia: SIP/2.0/UDP sbc;rport;branch=z9hG4bK{id}\r\n\
             From: <sip:a@sbc>;tag=1\r\nTo: <sip:b@dnc>\r\nCall-ID: {id}\r\nCSeq: 1 INVITE\r\n\r\n"
        );
        for _ in 0..2 {
            socket.send_to(invite.as_bytes(), self.sip).await?;
            timeout(TIMEOUT, socket.recv(&mut response)).await??;
        }
        Ok(String::from_utf8_lossy(&response[8..11]).into())
    }

    /// Checks `number` through every integration, and joins the replies: the SIP status, the switch check's verdict,
    /// the proxy check's HTTP status, the DNCScrub code and the Redis reply (`:1` means do not call).
    ///
    /// The DNCScrub codes are `C` (clear), `D` (on a list), `P` (the tenant's own opt-out) and `B` (unknown).
    async fn check(&self, number: PhoneNumber) -> Result<String> {
        let sip = self.invite(number).await?;
        let switch = self.get(&format!("/switch/check/{number}"), &[]).await?.text();
        let authz = self.get("/authz", &[("x-dnc-number", &number.to_string())]).await?.status;
        let row = self.get(&format!("/app/main/rpc/scrub?phoneList={}", number.to_u64()), &[]).await?.text();
        let member = self.redis(&format!("SISMEMBER dnc {number}")).await?;
        Ok(format!("{sip} {switch} {authz} {} {member}", row.split(',').nth(1).context("the row has no code")?))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_integration_is_audited_sees_opt_outs_and_blocks_when_the_nodes_are_down() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithAuditLog(Loopback, 1)).await?;
    until(TIMEOUT, "the feature level", || async {
        Ok((cluster.catalog().await?.level == MAX_FEATURE_LEVEL).then_some(()))
    })
    .await?;
    let (numbers, rest) = (TestNumbers::for_clients(1), cluster.routers[0].http);
    cluster.import(&numbers.list_files()).await?;
    let created =
        http::post(rest, "/api/v1/dnc/keys", &json!({"name": "dialer", "role": "compliance"})).await?.json()?;
    let (key, key_file) = (created["secret"].as_str().context("no key secret")?, cluster.dir().join("sbc.key"));
    std::fs::write(&key_file, key)?;
    let router = &mut cluster.routers[0];
    router.set_env("DNC_AUTHENTICATION", "required");
    router.set_env("DNC_SIP__PEERS", &format!("{{ sbc = {{ sources = ['127.0.0.1'], key_file = {key_file:?} }} }}"));
    for name in ["DNC_INTEGRATIONS_LISTEN", "DNC_RESP_LISTEN", "DNC_SIP_LISTEN"] {
        router.set_env(name, "127.0.0.1:0");
    }
    router.restart(READY_TIMEOUT).await?;
    let rest_get = async |path: &str| http::send(rest, "GET", path, &[("x-api-key", key)], "").await;
    let status = rest_get("/integrations/status").await?.json()?;
    let address = |name: &str| anyhow::Ok(status[name]["address"].as_str().context("no address")?.parse()?);
    let dialer = Dialer { http: address("http")?, resp: address("resp")?, sip: address("sip")?, key: key.into() };

    assert_eq!(rest_get("/switch/check/2015550100").await?.status, 404, "not on the REST port");
    assert_eq!(dialer.get("/api/v1/dnc/stats", &[]).await?.status, 404, "no REST API on the integrations port");
    assert_eq!(dialer.check(numbers.clear[0]).await?, "302 CLEAR 200 C :0");
    assert_eq!(dialer.check(numbers.listed[0]).await?, "603 LISTED 403 D :1");
    assert_eq!(dialer.check(numbers.uncovered[0]).await?, "603 UNKNOWN 403 B :1");
    let by_api = until(TIMEOUT, "the audit records", || async {
        let (page, mut by_api) = (rest_get("/api/v1/dnc/audit/records?kind=checks").await?.json()?, BTreeMap::new());
        let records = page["records"].as_array().with_context(|| page.to_string())?;
        records.iter().for_each(|record| *by_api.entry(record["api"].as_str().map(String::from)).or_insert(0) += 1);
        Ok((by_api.get(&Some("resp".into())) == Some(&3) && records.len() >= 15).then_some(by_api))
    });
    let expected = ["authz", "dncscrub", "resp", "sip", "switch"].map(|api| (Some(api.to_owned()), 3));
    assert_eq!(by_api.await?, expected.into());

    let [first, second, third] = [0, 1, 2].map(|index| numbers.writable[0][index]);
    assert_eq!(dialer.redis(&format!("SADD dnc {first}")).await?, ":1");
    assert_eq!(dialer.redis(&format!("SADD dnc {first}")).await?, ":0");
    assert_eq!(dialer.get(&format!("/vicidial/opt-out?number={second}&status=DNC"), &[]).await?.text(), "ADDED");
    let add_path = format!("/app/main/rpc/pdnc?actionType=add&phoneList={}", third.to_u64());
    assert_eq!(dialer.get(&add_path, &[]).await?.status, 200);
    assert_eq!(dialer.get("/app/main/rpc/pdnc?actionType=count", &[]).await?.text(), "3");
    for number in [first, second, third] {
        assert_eq!(dialer.check(number).await?, "603 LISTED 403 P :1");
    }

    // SIP, the switch check and the proxy check each reserve one attempt. The other two only read.
    let limit =
        json!({"attempts": "enforce", "add_attempt_rules": [{"max": 4, "window_hours": 1, "citation": "policy"}]});
    let headers = [("x-api-key", key), ("content-type", "application/json")];
    assert_eq!(http::send(rest, "PATCH", "/api/v1/dnc/policies", &headers, limit.to_string()).await?.status, 200);
    assert_eq!(dialer.check(numbers.clear[1]).await?, "302 CLEAR 200 C :0");
    assert_eq!(dialer.check(numbers.clear[1]).await?, "302 UNKNOWN 403 B :1");

    cluster.nodes.iter_mut().try_for_each(|node| node.kill9())?;
    assert_eq!(dialer.check(numbers.clear[0]).await?, "603 UNKNOWN 403 B :1");
    cluster.passed()
}
