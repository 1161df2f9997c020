//! A minimal HTTP/1.1 client: bulk checks and metrics.

use std::cell::RefCell;
use std::fmt::Write;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_load::{Credentials, Query, Tally, dial};
use dnc_tls::{Connection, Protocol};
use futures::future::try_join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use crate::measure::{self, Rate};
use crate::queries::QueryPool;

/// Connections per router, each with one request in flight.
const CONNECTIONS: usize = 8;

/// Measures JSON bulk checks of `size` numbers each.
pub async fn measure(
    routers: &[SocketAddr],
    credentials: &Credentials,
    size: usize,
    pool: &mut QueryPool,
    window: Duration,
) -> Result<Rate> {
    let (pool, window) = (RefCell::new(pool), measure::window(window));
    let key = key_header(credentials);
    let tasks = routers.iter().cycle().take(CONNECTIONS * routers.len()).map(|router| {
        let (mut tally, pool, key) = (Tally::new(window), &pool, &key);
        async move {
            let stream = dial(&router.to_string(), credentials.ca.as_ref(), Protocol::Http).await;
            let mut stream = stream.context("connect to the router")?;
            let (mut body, mut buffer) = (String::new(), Vec::new());
            while window.is_running() {
                let listed = write_body(&mut body, pool.borrow_mut().next_batch(size));
                let started = Instant::now();
                let head = format!(
                    "POST /api/v1/dnc/check/bulk HTTP/1.1\r\nhost: router\r\ncontent-type: application/json\r\n{key}content-length: {}\r\n\r\n",
                    body.len()
                );
                stream.write_all(head.as_bytes()).await?;
                stream.write_all(body.as_bytes()).await?;
                stream.flush().await?;
                let response = read_response(&mut stream, &mut buffer).await?;
                tally.record_response(size, started);
                let count_of = |needle: &str| memchr::memmem::find_iter(response, needle.as_bytes()).count();
                let verdicts = (count_of("\"verdict\":\"LISTED\""), count_of("\"verdict\":\"CLEAR\""));
                ensure!(verdicts == (listed, size - listed), "wrong verdict counts: {verdicts:?}");
            }
            anyhow::Ok(tally)
        }
    });
    Rate::from_tallies(window, try_join_all(tasks).await?)
}

/// Fetches a router's Prometheus metrics.
pub async fn metrics(router: SocketAddr, credentials: &Credentials) -> Result<String> {
    let mut stream = dial(&router.to_string(), credentials.ca.as_ref(), Protocol::Http).await?;
    stream
        .write_all(format!("GET /metrics HTTP/1.1\r\nhost: router\r\n{}\r\n", key_header(credentials)).as_bytes())
        .await?;
    stream.flush().await?;
    Ok(String::from_utf8_lossy(read_response(&mut stream, &mut Vec::new()).await?).into_owned())
}

fn key_header(credentials: &Credentials) -> String {
    credentials.key.as_ref().map(|key| format!("x-api-key: {key}\r\n")).unwrap_or_default()
}

/// Writes the request body, and returns how many of its numbers are listed.
fn write_body(body: &mut String, queries: &[Query]) -> usize {
    body.clear();
    body.push_str("{\"phone_numbers\":[");
    for (index, query) in queries.iter().enumerate() {
        let comma = if index == 0 { "" } else { "," };
        write!(body, "{comma}\"+{}\"", query.digits).expect("writing to a String cannot fail");
    }
    body.push_str("]}");
    queries.iter().filter(|query| query.listed).count()
}

/// Reads one response, which must have status 200 and a `content-length`, and returns its body.
async fn read_response<'a>(stream: &mut Connection, buffer: &'a mut Vec<u8>) -> Result<&'a [u8]> {
    buffer.clear();
    let head_len = loop {
        if let Some(end) = memchr::memmem::find(buffer, b"\r\n\r\n") {
            break end + 4;
        }
        ensure!(stream.read_buf(buffer).await? > 0, "the router closed the connection");
    };
    let text = std::str::from_utf8(&buffer[..head_len])?;
    ensure!(text.starts_with("HTTP/1.1 200"), "{text}");
    let length = text
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "))
        .context("the response has no content-length")?;
    let end = head_len + length.trim().parse::<usize>()?;
    while buffer.len() < end {
        ensure!(stream.read_buf(buffer).await? > 0, "the router closed the connection");
    }
    Ok(&buffer[head_len..end])
}
