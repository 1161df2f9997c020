//! A minimal HTTP/1.1 client: bulk checks and metrics.

use std::cell::RefCell;
use std::fmt::Write;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_load::{Caller, Query, Tally, dial};
use dnc_tls::{Connection, Protocol};
use futures::future::try_join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use crate::drawn::Drawn;
use crate::measure::{self, Rate};

/// Connections to a router, each with a bulk on its way.
const CONNECTIONS: usize = 8;

/// Many numbers a request, as JSON over HTTP/1.1.
pub async fn ask(
    routers: &[SocketAddr],
    caller: &Caller,
    size: usize,
    drawn: &mut Drawn,
    window: Duration,
) -> Result<Rate> {
    let (drawn, window) = (RefCell::new(drawn), measure::window(window));
    let key = key_header(caller);
    let each = routers.iter().cycle().take(CONNECTIONS * routers.len()).map(|router| {
        let (mut tally, drawn, key) = (Tally::new(window), &drawn, &key);
        async move {
            let stream = dial(&router.to_string(), caller.ca.as_ref(), Protocol::Http).await;
            let mut stream = stream.context("connect to the router")?;
            let (mut body, mut answer) = (String::new(), Vec::new());
            while window.goes_on() {
                let listed = write_body(&mut body, drawn.borrow_mut().many(size));
                let begun = Instant::now();
                let head = format!(
                    "POST /api/v1/dnc/check/bulk HTTP/1.1\r\nhost: router\r\ncontent-type: application/json\r\n{key}content-length: {}\r\n\r\n",
                    body.len()
                );
                stream.write_all(head.as_bytes()).await?;
                stream.write_all(body.as_bytes()).await?;
                stream.flush().await?;
                let found = read_answer(&mut stream, &mut answer).await?;
                tally.answered(size, begun);
                let count_of = |what: &str| memchr::memmem::find_iter(found, what.as_bytes()).count();
                let verdicts = (count_of("\"verdict\":\"LISTED\""), count_of("\"verdict\":\"CLEAR\""));
                ensure!(verdicts == (listed, size - listed), "wrong answers: {verdicts:?}");
            }
            anyhow::Ok(tally)
        }
    });
    Rate::of(window, try_join_all(each).await?)
}

/// The metrics of a router.
pub async fn metrics(router: SocketAddr, caller: &Caller) -> Result<String> {
    let mut stream = dial(&router.to_string(), caller.ca.as_ref(), Protocol::Http).await?;
    stream.write_all(format!("GET /metrics HTTP/1.1\r\nhost: router\r\n{}\r\n", key_header(caller)).as_bytes()).await?;
    stream.flush().await?;
    Ok(String::from_utf8_lossy(read_answer(&mut stream, &mut Vec::new()).await?).into_owned())
}

fn key_header(caller: &Caller) -> String {
    caller.key.as_ref().map(|key| format!("x-api-key: {key}\r\n")).unwrap_or_default()
}

/// Writes a request; how many of its numbers are listed.
fn write_body(body: &mut String, asked: &[Query]) -> usize {
    body.clear();
    body.push_str("{\"phone_numbers\":[");
    for (at, one) in asked.iter().enumerate() {
        let comma = if at == 0 { "" } else { "," };
        write!(body, "{comma}\"+{}\"", one.digits).expect("a string takes all");
    }
    body.push_str("]}");
    asked.iter().filter(|one| one.listed).count()
}

/// Reads one answer of known length; its body.
async fn read_answer<'a>(stream: &mut Connection, answer: &'a mut Vec<u8>) -> Result<&'a [u8]> {
    answer.clear();
    let head = loop {
        if let Some(end) = memchr::memmem::find(answer, b"\r\n\r\n") {
            break end + 4;
        }
        ensure!(stream.read_buf(answer).await? > 0, "the router closed the connection");
    };
    let text = std::str::from_utf8(&answer[..head])?;
    ensure!(text.starts_with("HTTP/1.1 200"), "{text}");
    let length =
        text.lines().find_map(|line| line.strip_prefix("content-length: ")).context("the answer has a length")?;
    let end = head + length.trim().parse::<usize>()?;
    while answer.len() < end {
        ensure!(stream.read_buf(answer).await? > 0, "the router closed the connection");
    }
    Ok(&answer[head..end])
}
