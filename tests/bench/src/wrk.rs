//! Single REST requests, sent by `wrk` with the script `wrk.lua`.

use std::io::{Seek, Write};
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::measure::Rate;
use crate::queries::QueryPool;
use crate::setup::Transport;

const CONNECTIONS: &str = "--connections=64";
/// Numbers that one run cycles through. They are drawn at random, so they cover all shards.
const NUMBERS_PER_RUN: usize = 50_000;

/// The endpoint under load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Endpoint {
    Check,
    Gate,
    /// A server that returns a fixed response. The script does not verify these responses, which makes `wrk` less of a
    /// bottleneck.
    Static,
}

/// The last line that the script prints.
#[derive(Deserialize)]
struct Summary {
    requests: u64,
    duration_us: f64,
    p50_us: f64,
    p99_us: f64,
    socket_errors: u64,
    bad_responses: u64,
}

/// Runs `wrk` on the core of this thread, for `window` rounded up to whole seconds. Fails on any socket error or
/// unexpected response.
pub fn run(
    address: SocketAddr,
    transport: Transport,
    endpoint: Endpoint,
    key: Option<&str>,
    pool: &mut QueryPool,
    window: Duration,
) -> Result<Rate> {
    let mut script = tempfile::NamedTempFile::new()?;
    script.write_all(include_bytes!("wrk.lua"))?;
    let mut numbers = tempfile::tempfile()?;
    numbers.write_all(
        (0..NUMBERS_PER_RUN)
            .map(|_| pool.next_query())
            .map(|query| format!("{} {}\n", query.digits, u8::from(query.listed)))
            .collect::<String>()
            .as_bytes(),
    )?;
    numbers.rewind()?;
    let (path, expected): (_, &[&str]) = match endpoint {
        Endpoint::Check => ("check", &["200", r#""verdict":"CLEAR""#, "200", r#""verdict":"LISTED""#]),
        Endpoint::Gate => ("gate", &["204", "", "403", "LISTED"]),
        Endpoint::Static => ("check", &[]),
    };
    // The TLS handshakes take a large part of a second, which the script does not count.
    let (scheme, extra_seconds) = if transport == Transport::Tls { ("https", 1.0) } else { ("http", 0.0) };
    let seconds = window.as_secs_f64().ceil() + extra_seconds;
    let mut command = Command::new("wrk");
    command.args(["--threads=1", CONNECTIONS, "--timeout=10s", &format!("--duration={seconds}s")]);
    command.args(key.map(|key| format!("--header=Authorization: Bearer {key}")));
    command.arg("--script").arg(script.path()).arg(format!("{scheme}://{address}/api/v1/dnc/{path}/"));
    let output =
        command.args(expected).stdin(numbers).output().context("run wrk; `tools/setup.sh --bench` installs it")?;
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    rate(&text).with_context(|| format!("wrk printed:\n{text}"))
}

fn rate(output: &str) -> Result<Rate> {
    let line = output.lines().find(|line| line.starts_with('{')).context("the summary is missing")?;
    let Summary { requests, duration_us, p50_us, p99_us, socket_errors, bad_responses } = serde_json::from_str(line)?;
    ensure!(
        socket_errors + bad_responses == 0,
        "{socket_errors} socket errors and {bad_responses} unexpected responses"
    );
    ensure!(requests > 0, "no request completed after the warm-up; raise --seconds");
    Ok(Rate { per_second: requests as f64 * 1e6 / duration_us, total_numbers: requests, p50_us, p99_us })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_with_any_error_or_without_responses_has_no_rate() {
        let rate_of = |requests: u64, socket: u64, bad: u64| {
            let times = r#""duration_us":2000000,"p50_us":1,"p99_us":2"#;
            rate(&format!(
                "Running\n{{\"requests\":{requests},{times},\"socket_errors\":{socket},\"bad_responses\":{bad}}}\n"
            ))
        };
        assert_eq!(rate_of(100, 0, 0).unwrap().per_second, 50.0);
        assert!(rate_of(100, 1, 0).is_err() && rate_of(100, 0, 1).is_err() && rate_of(0, 0, 0).is_err());
        assert!(rate("unable to connect").is_err());
    }
}
