//! SIP redirect queries sent by SIPp, and Kamailio as a reference for what a stateless reply alone costs.

use std::net::SocketAddr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use dnc_load::Query;
use tempfile::TempDir;

use crate::server::Server;

/// Calls in flight.
const IN_FLIGHT: &str = "64";

/// A running Kamailio that redirects every call.
pub struct Kamailio {
    pub address: SocketAddr,
    pub server: Server,
    _dir: TempDir,
}

// === impl Kamailio ===

impl Kamailio {
    /// Starts Kamailio in a temporary directory, on a free port.
    pub async fn start() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("dnc-bench-kamailio-").tempdir()?;
        let address = dnc_tests::ports::free()?;
        // The TCP port only shows that Kamailio has started. The rewritten URI becomes the Contact header; without one,
        // Kamailio logs a warning for each call.
        let config = format!(
            r#"children=1
            tcp_children=1
            auto_aliases=no
            listen=udp:{address}
            listen=tcp:{address}
            loadmodule "sl.so"
            request_route {{
                if (method == "INVITE") {{ rewritehost("carrier.example"); sl_send_reply("302", "Moved Temporarily"); }}
            }}
            "#
        );
        let file = dir.path().join("kamailio.cfg");
        std::fs::write(&file, config)?;
        let mut command = Command::new("kamailio");
        command.args(["-DD", "-E", "-f"]).arg(file).arg("-Y").arg(dir.path());
        let server = Server::start("Kamailio", command, address.port()).await?;
        Ok(Self { address, server, _dir: dir })
    }
}

/// Calls each number once, on the core of this thread, and returns the calls per second. Fails unless each listed
/// number gets 603 (Decline) and each other number 302 (Moved Temporarily).
pub fn call(server: SocketAddr, queries: &[Query]) -> Result<f64> {
    let dir = tempfile::tempdir()?;
    let lines: String = queries.iter().map(|query| format!("{};{}\n", query.digits, u8::from(query.listed))).collect();
    std::fs::write(dir.path().join("numbers.csv"), format!("SEQUENTIAL\n{lines}"))?;
    std::fs::write(dir.path().join("scenario.xml"), include_str!("sipp.xml"))?;
    let mut command = Command::new("sipp");
    command.args(["-sf", "scenario.xml", "-inf", "numbers.csv", "-trace_stat", "-stf", "statistics.csv", "-nostdin"]);
    command.args(["-users", IN_FLIGHT, "-m", &queries.len().to_string(), "-buff_size", "1048576"]);
    command.args(["-timeout", "600s", "-timeout_error", "-i", "127.0.0.1", "-ci", "127.0.0.1"]);
    command.args(["-p", &dnc_tests::ports::free()?.port().to_string(), &server.to_string()]);
    let output = command.current_dir(dir.path()).stdout(Stdio::null()).output();
    let output = output.context("run SIPp; `tools/setup.sh --bench` installs it")?;
    ensure!(output.status.success(), "SIPp failed: {}", String::from_utf8_lossy(&output.stderr));
    rate(&std::fs::read_to_string(dir.path().join("statistics.csv"))?, queries.len())
}

/// The rate in the last row of SIPp's statistics.
fn rate(statistics: &str, calls: usize) -> Result<f64> {
    let (names, values) =
        statistics.lines().next().zip(statistics.lines().last()).context("SIPp wrote no statistics")?;
    let field = |wanted: &str| -> Result<f64> {
        let found = names.split(';').zip(values.split(';')).find(|(name, _)| *name == wanted);
        Ok(found.with_context(|| format!("SIPp's statistics have no {wanted}"))?.1.parse()?)
    };
    let succeeded = field("SuccessfulCall(C)")?;
    ensure!(succeeded == calls as f64, "only {succeeded} of {calls} calls succeeded");
    field("CallRate(C)")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_with_a_failed_call_has_no_rate() {
        let statistics = "CallRate(C);SuccessfulCall(C);\n0;0;\n2500.5;100;\n";
        assert_eq!(rate(statistics, 100).unwrap(), 2500.5);
        assert!(rate(statistics, 101).is_err() && rate("", 0).is_err());
    }
}
