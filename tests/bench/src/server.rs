//! Runs a third-party server, such as Redis or nginx, as a child process.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_tests::cluster::tls::test_ca;
use dnc_tls::{PemFiles, Role};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a server may take to exit after SIGINT before it is killed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
const CERT_VALIDITY: Duration = Duration::from_secs(86_400);

/// A running server process, which is stopped on drop.
pub struct Server {
    name: &'static str,
    /// The server's name and version, such as `nginx 1.22.1`.
    pub version: String,
    child: Child,
}

/// Writes a certificate for 127.0.0.1, its key and its CA into a directory.
pub fn write_certificate(dir: &Path) -> Result<PemFiles> {
    let authority = test_ca(1)?;
    let issued = authority.issue(Role::Router, "peer", &["127.0.0.1".into()], CERT_VALIDITY)?;
    let [cert, key, ca] = ["cert.pem", "key.pem", "ca.pem"].map(|name| dir.join(name));
    for (path, text) in [(&cert, &*issued.cert), (&key, &*issued.key), (&ca, authority.pem())] {
        std::fs::write(path, text).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(PemFiles { cert, key, ca })
}

/// The first version number that the program prints.
fn version(name: &str, command: &Command) -> Result<String> {
    let flag = if name == "nginx" { "-v" } else { "--version" };
    let output = Command::new(command.get_program()).arg(flag).output()?;
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    let number = text.split([' ', '=', '/', '\n']).find(|word| word.starts_with(|first: char| first.is_ascii_digit()));
    Ok(format!("{name} {}", number.context("the program printed no version")?))
}

// === impl Server ===

impl Server {
    /// Starts the server and waits until it listens on the loopback `port`.
    pub async fn start(name: &'static str, mut command: Command, port: u16) -> Result<Self> {
        let version =
            version(name, &command).with_context(|| format!("run {name}; `tools/setup.sh --bench` installs it"))?;
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let mut server = Self { name, version, child: child.with_context(|| format!("start {name}"))? };
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        while TcpStream::connect(("127.0.0.1", port)).await.is_err() {
            if let Some(status) = server.child.try_wait()? {
                bail!("{name} exited: {status}");
            }
            if Instant::now() > deadline {
                bail!("{name} did not start listening");
            }
            sleep(Duration::from_millis(50)).await;
        }
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let signaled = i32::try_from(self.child.id()).map(|pid| kill(Pid::from_raw(pid), Signal::SIGINT));
        let deadline = std::time::Instant::now() + SHUTDOWN_TIMEOUT;
        while matches!(signaled, Ok(Ok(()))) && std::time::Instant::now() < deadline {
            if let Ok(Some(_)) = self.child.try_wait() {
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        crate::report::log(format_args!("{} did not exit after SIGINT", self.name));
        // Errors are ignored: nothing more can be done if the process cannot be killed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
