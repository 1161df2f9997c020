use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::testing::WriteMode;
use dnc_core::catalog::access::Role;
use dnc_pipeline::AuthMode;
use dnc_wire::resp::Replies;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use super::*;
use crate::testing::{CLEAR, LISTED, TestRouter, UNKNOWN};

fn connect(router: &TestRouter) -> DuplexStream {
    let (client, server) = tokio::io::duplex(8 << 20);
    tokio::spawn(Connection::new(router.integrations.clone(), Arc::default(), server).serve());
    client
}

/// Sends Redis commands as one pipeline, and returns the lines of all replies, joined by spaces. For a check, `:1`
/// means "do not call" and `:0` means CLEAR.
async fn pipeline(router: &TestRouter, commands: &[&str]) -> String {
    let mut encoded = Replies::default();
    for command in commands {
        encoded.array(command.split(' ').count());
        command.split(' ').for_each(|arg| encoded.bulk(arg));
    }
    send_raw(router, &encoded.bytes).await
}

async fn send_raw(router: &TestRouter, input: &[u8]) -> String {
    let (mut client, mut replies) = (connect(router), String::new());
    client.write_all(input).await.unwrap();
    client.shutdown().await.unwrap();
    client.read_to_string(&mut replies).await.unwrap();
    replies.trim_end().replace("\r\n", " ")
}

fn sismember(number: &str) -> String {
    format!("SISMEMBER dnc {number}")
}

#[tokio::test]
async fn pipelined_checks_share_a_lookup_and_only_clear_is_a_non_member() {
    let router = TestRouter::new(AuthMode::Off);
    let commands = [
        (sismember(CLEAR), ":0"),
        (sismember(LISTED), ":1"),
        (sismember("nonsense"), ":1"),
        (format!("sismember other {CLEAR}"), ":1"),
        (format!("SISMEMBER dnc {CLEAR} {CLEAR}"), ":1"),
        ("SISMEMBER".into(), ":1"),
        (format!("SMISMEMBER dnc 1 +1{CLEAR} {UNKNOWN} 2 sip:{CLEAR}@host 3"), "*6 :1 :0 :1 :1 :0 :1"),
        (format!("GET dnc:{CLEAR}"), "$5 CLEAR"),
        (format!("HGET dnc {LISTED}"), "$1 1"),
        (format!("ZSCORE other {CLEAR}"), "$1 1"),
        (format!("HMGET dnc {CLEAR} {UNKNOWN}"), "*2 $-1 $1 1"),
        (format!("MGET {LISTED} dnc:{UNKNOWN} other:{CLEAR}"), "*3 $6 LISTED $7 UNKNOWN $7 INVALID"),
        (format!("EXISTS dnc:{CLEAR} dnc:{LISTED} dnc"), ":2"),
    ];
    let (sent, expected): (Vec<&str>, Vec<&str>) = commands.iter().map(|(sent, reply)| (sent.as_str(), *reply)).unzip();
    assert_eq!(pipeline(&router, &sent).await, expected.join(" "));
    assert_eq!(router.fake.checks().len(), 1);
}

#[tokio::test]
async fn single_checks_of_several_connections_share_a_lookup() {
    let (router, command) = (TestRouter::new(AuthMode::Off), sismember(CLEAR));
    let replies = futures::future::join_all((0..8).map(async |_| pipeline(&router, &[&command]).await)).await;
    assert_eq!((replies, router.fake.checks().len()), (vec![":0".to_owned(); 8], 1));
}

#[tokio::test]
async fn every_number_is_blocked_without_a_valid_login() {
    let (router, check) = (TestRouter::new(AuthMode::Required), sismember(CLEAR));
    let (key, _) = router.create_key(Role::Telephony).await;
    assert_eq!(pipeline(&router, &[&check, &format!("GET {CLEAR}")]).await, ":1 $7 UNKNOWN");
    assert_eq!(pipeline(&router, &[&format!("AUTH {key}"), &check, "RESET", &check]).await, "+OK :0 +RESET :1");
    for second in ["AUTH wrong".into(), format!("AUTH other {key}"), "HELLO 3 AUTH default wrong".into()] {
        let replies = pipeline(&router, &[&format!("AUTH default {key}"), &second, &check]).await;
        assert!(replies.starts_with("+OK -WRONGPASS") && replies.ends_with(" :1"), "{replies}");
    }
    assert!(pipeline(&router, &[&format!("SADD dnc {CLEAR}")]).await.starts_with("-NOAUTH"));
    let large = pipeline(&router, &[&format!("SMISMEMBER dnc {}", [CLEAR; 5_000].join(" "))]).await;
    assert_eq!(large, format!("*5000{}", " :1".repeat(5_000)));
}

#[tokio::test]
async fn a_key_that_is_revoked_stops_working_on_an_open_connection() {
    let router = TestRouter::new(AuthMode::Required);
    let ((key, id), mut client, mut reply) = (router.create_key(Role::Telephony).await, connect(&router), [0; 9]);
    client.write_all(format!("AUTH {key}\r\n{}\r\n", sismember(CLEAR)).as_bytes()).await.unwrap();
    client.read_exact(&mut reply).await.unwrap();
    assert_eq!(&reply, b"+OK\r\n:0\r\n");
    router.revoke(id).await;
    client.write_all(format!("{}\r\n", sismember(CLEAR)).as_bytes()).await.unwrap();
    client.read_exact(&mut reply[..4]).await.unwrap();
    assert_eq!(&reply[..4], b":1\r\n");
}

#[tokio::test]
async fn overload_blocks_numbers_instead_of_returning_an_error() {
    let router = TestRouter::with(AuthMode::Off, |_, limits| limits.max_in_flight = 0);
    assert_eq!(
        pipeline(&router, &["AUTH any", &sismember(CLEAR), "PING", &sismember(CLEAR), &sismember(CLEAR)]).await,
        "+OK :1 +PONG :1 :1"
    );
}

#[tokio::test]
async fn the_handshakes_of_client_libraries_succeed() {
    let router = TestRouter::new(AuthMode::Off);
    let hello =
        pipeline(&router, &["HELLO 3 AUTH default x SETNAME dialer", "CONFIG GET save", &sismember(CLEAR)]).await;
    assert!(hello.starts_with("%7 $6 server") && hello.contains("proto :3") && hello.ends_with("*0 %0 :0"), "{hello}");
    assert!(pipeline(&router, &["HELLO"]).await.starts_with("*14 "));
    assert!(pipeline(&router, &["HELLO 4"]).await.starts_with("-NOPROTO"));
    assert!(pipeline(&router, &["info"]).await.contains("loading:0"));
    let others = ["client setinfo LIB-NAME x", "CLIENT TRACKING ON", "SELECT 0", "COMMAND DOCS", "QUIT", "PING"];
    assert_eq!(pipeline(&router, &others).await, "+OK -ERR unknown subcommand +OK *0 +OK");
}

#[tokio::test]
async fn a_transaction_gets_its_replies_at_exec() {
    let (router, add) = (TestRouter::new(AuthMode::Off), format!("SADD dnc {UNKNOWN}"));
    let replies =
        pipeline(&router, &["MULTI", &sismember(CLEAR), &add, &sismember(LISTED), "EXEC", &sismember(CLEAR)]).await;
    assert_eq!(replies, "+OK +QUEUED +QUEUED +QUEUED *3 :0 :1 :1 :0");
    assert_eq!(pipeline(&router, &["MULTI", &format!("SADD dnc {CLEAR}"), "DISCARD"]).await, "+OK +QUEUED +OK");
    assert_eq!(router.opt_outs(), ["+12015550199"]);
}

#[tokio::test]
async fn sadd_acknowledges_only_durable_opt_outs_and_nothing_deletes() {
    let (router, add) = (TestRouter::new(AuthMode::Off), format!("SADD dnc {CLEAR} {LISTED} {CLEAR}"));
    assert_eq!(pipeline(&router, &[&add, &add, &add]).await, ":2 :0 :0");
    assert!(pipeline(&router, &[&format!("SADD dnc 12 {UNKNOWN}")]).await.starts_with("-FAILED member 1 "));
    assert!(pipeline(&router, &["SADD other 2015550102"]).await.starts_with("-FAILED"));
    for command in ["FLUSHALL", "DEL dnc", &format!("SREM dnc {CLEAR}")] {
        assert!(pipeline(&router, &[command]).await.starts_with("-NOPERM"), "{command}");
    }
    assert_eq!(
        (router.opt_outs().len(), router.fake.written().len()),
        (3, 5),
        "only the first repeat verifies an entry"
    );
    router.fake.set_write_mode(WriteMode::Fail);
    assert!(pipeline(&router, &["SADD dnc 2015550102"]).await.starts_with("-FAILED"));
}

#[tokio::test]
async fn a_large_sadd_is_written_in_batches_and_counts_only_new_numbers() {
    let router = TestRouter::new(AuthMode::Off);
    let add =
        |lines: std::ops::Range<u32>| lines.fold("SADD dnc".to_owned(), |add, line| format!("{add} 201556{line:04}"));
    assert_eq!(pipeline(&router, &[&add(0..200), &add(100..400), &add(0..400)]).await, ":200 :200 :0");
    assert_eq!(router.fake.written().len(), 2, "these numbers are in one shard");
    router.fake.set_write_mode(WriteMode::Fail);
    assert!(pipeline(&router, &[&add(300..500)]).await.starts_with("-FAILED"));
}

#[tokio::test]
async fn a_command_larger_than_one_lookup_keeps_its_order() {
    let router = TestRouter::new(AuthMode::Off);
    let command = format!("SMISMEMBER dnc {}", vec![format!("{CLEAR} x {LISTED}"); 7_000].join(" "));
    let expected = format!("*21000{} :0", " :0 :1 :1".repeat(7_000));
    assert!(pipeline(&router, &[&command, &sismember(CLEAR)]).await == expected);
}

#[tokio::test(start_paused = true)]
async fn bad_input_closes_connection_after_earlier_replies() {
    let router = TestRouter::new(AuthMode::Off);
    let replies = send_raw(&router, format!("{}\r\n*1\r\n$9999999\r\nPING\r\n", sismember(CLEAR)).as_bytes()).await;
    assert!(replies.starts_with(":0 -ERR Protocol error") && !replies.contains("PONG"), "{replies}");
    send_raw(&router, format!("POST / HTTP/1.1\r\nHost: x\r\n\r\nSADD dnc {CLEAR}\r\n").as_bytes()).await;
    assert!(router.opt_outs().is_empty());
    let (mut stalled, mut reply) = (connect(&router), String::new());
    stalled.write_all(b"*2\r\n").await.unwrap();
    stalled.read_to_string(&mut reply).await.unwrap();
    assert!(reply.starts_with("-ERR timed out"), "{reply}");
}

#[tokio::test]
async fn an_unsupported_read_or_write_is_an_error_that_clients_raise() {
    let router = TestRouter::new(AuthMode::Off);
    for command in ["SCARD dnc", &format!("SET dnc:{CLEAR} 1")] {
        assert!(pipeline(&router, &[command]).await.starts_with("-UNSUPPORTED "), "{command}");
    }
    assert_eq!(pipeline(&router, &["PING", "smembers dnc", "PING"]).await, "+PONG");
    assert_eq!(pipeline(&router, &["SENTINEL MASTERS"]).await, "-ERR unknown command");
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_is_closed_only_if_it_needs_a_key_and_never_sent_one() {
    for (mode, logs_in, is_closed) in
        [(AuthMode::Required, false, true), (AuthMode::Required, true, false), (AuthMode::Off, false, false)]
    {
        let router = TestRouter::new(mode);
        let (key, _) = router.create_key(Role::Telephony).await;
        let (mut client, login) = (connect(&router), if logs_in { format!("AUTH {key}\r\n") } else { String::new() });
        client.write_all((login + &"GET\n".repeat(5_000)).as_bytes()).await.unwrap();
        let closed =
            tokio::time::timeout(Duration::from_secs(3_600), client.read_to_end(&mut Vec::new())).await.is_ok();
        assert_eq!(closed, is_closed, "{mode:?}, {logs_in}");
    }
}
