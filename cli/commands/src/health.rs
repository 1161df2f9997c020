//! `dnc health`: reports through the exit code whether a process is ready. It is the health check of the container
//! image, which has neither a shell nor curl.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_tls::{CaFile, Protocol};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::output;

const EXIT_NOT_READY: u8 = 1;
/// Kept short, because a container runtime kills a health check that takes longer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const WAIT_LIMIT: Duration = Duration::from_secs(60);
const WAIT_INTERVAL: Duration = Duration::from_millis(200);
/// The rest of a response is not read: only the status line decides the result.
const MAX_RESPONSE_BYTES: u64 = 4_096;

/// Arguments of `dnc health`.
#[derive(clap::Args)]
pub struct HealthArgs {
    /// Address that serves /readyz and /healthz: the http_listen address of a router, voter or node.
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:7480")]
    address: String,
    /// CA certificate file, for a router that uses TLS. Not for voters and nodes, whose http_listen is always
    /// plaintext. Without it, DNC_CA is used if the port does not speak plain HTTP. A loopback address needs neither.
    #[arg(long, value_name = "FILE", env = "DNC_HEALTH_CA")]
    ca: Option<PathBuf>,
    /// Check liveness (/healthz) instead of readiness (/readyz).
    #[arg(long)]
    live: bool,
    /// Wait up to a minute for the process to start and become ready.
    #[arg(long)]
    wait: bool,
}

/// Queries the health endpoint and prints its response.
pub async fn run(args: HealthArgs) -> Result<ExitCode> {
    let path = if args.live { "/healthz" } else { "/readyz" };
    let deadline = Instant::now() + if args.wait { WAIT_LIMIT } else { Duration::ZERO };
    let mut response = query(&args, path).await;
    while !matches!(response, Ok((200, _))) && Instant::now() < deadline {
        sleep(WAIT_INTERVAL).await;
        response = query(&args, path).await;
    }
    let (status, message) = response?;
    output::line(format_args!("{} returned {status} for {path}: {message}", args.address))?;
    Ok(if status == 200 { ExitCode::SUCCESS } else { ExitCode::from(EXIT_NOT_READY) })
}

/// Returns the status and the first line of the body.
async fn query(args: &HealthArgs, path: &str) -> Result<(u16, String)> {
    let get = async {
        let first = http_get(&args.address, args.ca.as_deref(), path).await;
        let is_http = first.as_ref().is_ok_and(|response| response.starts_with("HTTP/"));
        match std::env::var_os("DNC_CA").filter(|ca| !ca.is_empty() && args.ca.is_none() && !is_http) {
            Some(ca) => http_get(&args.address, Some(Path::new(&ca)), path).await,
            None if is_http || args.ca.is_some() => first,
            None => match dnc_tls::connect_unverified_loopback(&args.address).await {
                Ok(Some(connection)) => exchange(connection, &args.address, path).await,
                Ok(None) | Err(_) => first,
            },
        }
    };
    let response = timeout(REQUEST_TIMEOUT, get).await;
    let response = response
        .with_context(|| format!("no response within {} s", REQUEST_TIMEOUT.as_secs()))
        .and_then(|result| result);
    let response = response.with_context(|| format!("failed to query {}{path}", args.address))?;
    Ok((parse_status(&response)?, first_body_line(&response).into()))
}

async fn http_get(address: &str, ca: Option<&Path>, path: &str) -> Result<String> {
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
    let mut response = Vec::new();
    connection.take(MAX_RESPONSE_BYTES).read_to_end(&mut response).await.context("failed to read the response")?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}

/// Parses the status code from the first line of an HTTP response.
fn parse_status(response: &str) -> Result<u16> {
    let parts = response.lines().next().unwrap_or_default().split_whitespace().collect::<Vec<_>>();
    match parts.as_slice() {
        [protocol, code, ..] if protocol.starts_with("HTTP/") => code.parse().context("invalid HTTP status code"),
        _ => bail!("the response is not HTTP; check that this is the http_listen port, and whether it needs --ca"),
    }
}

fn first_body_line(response: &str) -> &str {
    response.split_once("\r\n\r\n").and_then(|(_, body)| body.lines().next()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_the_first_body_line() {
        assert_eq!(first_body_line("HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nready\nand more"), "ready");
        assert_eq!(first_body_line("HTTP/1.1 200 OK\r\n\r\n"), "");
    }

    #[test]
    fn parses_only_an_http_status_line() {
        assert_eq!(parse_status("HTTP/1.1 200 OK\r\n\r\nready\n").unwrap(), 200);
        assert_eq!(parse_status("HTTP/1.0 503 Service Unavailable\r\n").unwrap(), 503);
        for text in ["", "PRI * HTTP/2.0", "HTTP/1.1 ok"] {
            assert!(parse_status(text).is_err(), "{text}");
        }
    }
}
