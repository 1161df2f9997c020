//! `dnc health`: whether a process is ready, by exit code. For an image that holds neither a shell nor curl: its health check
//! is the binary itself.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_tls::{CaFile, Protocol};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::output;

/// Exit code of a process that answers that it is not ready.
const NOT_READY: u8 = 1;
/// Time for the answer: a container's health check kills what takes longer.
const LIMIT: Duration = Duration::from_secs(3);
/// Most bytes of an answer that are read; the first line is what counts.
const ANSWER_MAX: u64 = 4_096;

/// Arguments of `dnc health`.
#[derive(clap::Args)]
pub struct Health {
    /// Address that serves /readyz and /healthz: the http_listen address of a router, voter or node.
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:7480")]
    address: String,
    /// CA certificate file, for a router that uses TLS. Not for voters and nodes, whose http_listen is always
    /// plaintext.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Check liveness (/healthz) instead of readiness (/readyz).
    #[arg(long)]
    live: bool,
}

/// Asks, and says what was answered.
pub async fn run(asked: Health) -> Result<ExitCode> {
    let path = if asked.live { "/healthz" } else { "/readyz" };
    let answer = timeout(LIMIT, ask(&asked.address, asked.ca.as_deref(), path)).await;
    let answer = answer.with_context(|| format!("no response within {} s", LIMIT.as_secs())).and_then(|done| done);
    let answer = answer.with_context(|| format!("failed to query {}{path}", asked.address))?;
    let (status, words) = (status_of(&answer)?, words_of(&answer));
    output::line(format_args!("{} returned {status} for {path}: {words}", asked.address))?;
    Ok(if status == 200 { ExitCode::SUCCESS } else { ExitCode::from(NOT_READY) })
}

async fn ask(address: &str, ca: Option<&Path>, path: &str) -> Result<String> {
    match ca {
        None => exchange(TcpStream::connect(address).await.context("failed to connect")?, address, path).await,
        Some(ca) => {
            let connection = CaFile::new(ca).connect(address, Protocol::Http).await.context("failed to connect")?;
            exchange(connection, address, path).await
        }
    }
}

async fn exchange(mut connection: impl AsyncRead + AsyncWrite + Unpin, address: &str, path: &str) -> Result<String> {
    let request = format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n");
    connection.write_all(request.as_bytes()).await.context("failed to send the request")?;
    connection.flush().await.context("failed to send the request")?;
    let mut answer = Vec::new();
    connection.take(ANSWER_MAX).read_to_end(&mut answer).await.context("failed to read the response")?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// The status code in the first line of an HTTP answer.
fn status_of(answer: &str) -> Result<u16> {
    let words = answer.lines().next().unwrap_or_default().split_whitespace().collect::<Vec<_>>();
    match words.as_slice() {
        [protocol, code, ..] if protocol.starts_with("HTTP/") => code.parse().context("invalid HTTP status code"),
        _ => bail!("the response is not HTTP; check that this is the http_listen port, and whether it needs --ca"),
    }
}

/// What it says beside: the first line of its body.
fn words_of(answer: &str) -> &str {
    answer.split_once("\r\n\r\n").and_then(|(_, body)| body.lines().next()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_are_the_first_line_of_the_body() {
        assert_eq!(words_of("HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nready\nand more"), "ready");
        assert_eq!(words_of("HTTP/1.1 200 OK\r\n\r\n"), "");
    }

    #[test]
    fn the_status_is_read_from_the_first_line_of_http_alone() {
        assert_eq!(status_of("HTTP/1.1 200 OK\r\n\r\nready\n").unwrap(), 200);
        assert_eq!(status_of("HTTP/1.0 503 Service Unavailable\r\n").unwrap(), 503);
        for text in ["", "PRI * HTTP/2.0", "HTTP/1.1 ok"] {
            assert!(status_of(text).is_err(), "{text}");
        }
    }
}
