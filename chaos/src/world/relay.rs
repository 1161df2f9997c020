//! Network delay, added by a small program (`relay.c`) that forwards packets between the bridge and a process's link.
//!
//! The kernel's own mechanisms (netem, nfqueue) are not available everywhere. The program is compiled on first use.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_tests::command::run;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

/// The compiled relay, in a temporary directory.
pub struct RelayBinary(TempDir);

/// A running relay. Dropping it reattaches the process's link directly to the bridge.
pub struct Relay {
    child: Child,
    hub: String,
    port: String,
}

// === impl RelayBinary ===

impl RelayBinary {
    /// Compiles `relay.c`.
    pub fn build() -> Result<RelayBinary> {
        let dir =
            tempfile::Builder::new().prefix("dnc-chaos-").tempdir().context("create a directory for the relay")?;
        let source = dir.path().join("relay.c");
        std::fs::write(&source, include_str!("relay.c")).context("write the relay's source")?;
        let [source, binary] = [source, dir.path().join("relay")].map(|path| path.display().to_string());
        run("cc", &["-O2", "-Wall", "-Werror", "-o", &binary, &source]).context("build the relay")?;
        Ok(RelayBinary(dir))
    }

    fn path(&self) -> std::path::PathBuf {
        self.0.path().join("relay")
    }
}

// === impl Relay ===

impl Relay {
    /// Inserts a relay between `port` and the bridge in the network namespace `hub`.
    pub fn start(program: &RelayBinary, hub: &str, port: &str, delay: Duration, jitter: Duration) -> Result<Relay> {
        let (inner, outer) = (format!("{port}i"), format!("{port}o"));
        run("ip", &["-n", hub, "link", "add", "name", &inner, "type", "veth", "peer", "name", &outer])?;
        run("ip", &["-n", hub, "link", "set", &inner, "up"])?;
        let child = spawn(&program.path(), hub, &[port, &inner], [delay, jitter])?;
        let relay = Relay { child, hub: hub.into(), port: port.into() };
        run("ip", &["-n", hub, "link", "set", port, "nomaster"])?;
        run("ip", &["-n", hub, "link", "set", &outer, "master", "bridge", "up"])?;
        Ok(relay)
    }

    /// Stops the relay, and returns the number of packets that it delayed.
    pub fn stop(mut self) -> Result<u64> {
        if let Some(status) = self.child.try_wait().context("poll the relay")? {
            bail!("the relay of {} exited unexpectedly with {status}", self.port);
        }
        let pid = Pid::from_raw(i32::try_from(self.child.id()).context("process ID out of range")?);
        kill(pid, Signal::SIGTERM).context("stop the relay")?;
        let mut output = String::new();
        let stdout = self.child.stdout.as_mut().context("the relay's stdout is not piped")?;
        stdout.read_to_string(&mut output).context("read the relay's output")?;
        output.trim().parse().context("parse the relay's packet count")
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // Deleting one end of a veth pair also deletes the other.
        let _ = run("ip", &["-n", &self.hub, "link", "del", &format!("{}i", self.port)]);
        let _ = run("ip", &["-n", &self.hub, "link", "set", &self.port, "master", "bridge"]);
    }
}

fn spawn(program: &Path, hub: &str, links: &[&str; 2], delay_and_jitter: [Duration; 2]) -> Result<Child> {
    Command::new("ip")
        .args(["netns", "exec", hub])
        .arg(program)
        .args(links)
        .args(delay_and_jitter.map(|time| time.as_micros().to_string()))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .context("start a relay")
}
