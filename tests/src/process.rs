//! Starts, signals and inspects one `dnc` process.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::http;
use crate::wait::until;

/// How many log lines the error includes when a process exits unexpectedly.
const LOG_TAIL_LINES: usize = 15;

/// The environment variable with the path of a process's trusted CAs, if it uses TLS.
pub const TLS_CA_VAR: &str = "DNC_TLS__CA";

/// The role of a process in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// A member of the Raft group that stores the cluster's metadata.
    Meta,
    Node,
    /// A stateless process that serves clients.
    Router,
}

/// A child process that can be killed, paused and restarted. It is killed on drop.
#[derive(Debug)]
pub struct Process {
    /// Meta voter, node or router.
    pub role: Role,
    /// The zero-based index among the processes of that role.
    pub index: usize,
    /// The HTTP address for `/metrics`, `/healthz` and `/readyz`.
    pub http: SocketAddr,
    /// The address on which the process serves gRPC.
    pub grpc: SocketAddr,
    /// The file that collects stdout and stderr across restarts.
    pub log: PathBuf,
    /// The data directory, which is reused across restarts.
    pub data_dir: PathBuf,
    binary: PathBuf,
    arguments: Vec<String>,
    log_filter: String,
    options: ProcessOptions,
    child: Option<Child>,
}

/// The network namespace, environment variables and CPU affinity of a process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessOptions {
    /// The network namespace. `None` inherits this program's.
    pub namespace: Option<String>,
    /// Additional environment variables, such as `LD_PRELOAD`.
    pub env_vars: Vec<(String, String)>,
    /// The cores to pin the process to. If empty, it inherits its parent's affinity.
    pub cores: Vec<usize>,
}

/// Everything needed to start a process.
#[derive(Clone, Debug)]
pub struct ProcessSpec {
    /// Meta voter, node or router.
    pub role: Role,
    /// The zero-based index among the processes of that role.
    pub index: usize,
    /// The path of the `dnc` executable to run.
    pub binary: PathBuf,
    /// The command-line arguments.
    pub arguments: Vec<String>,
    /// The address on which the process serves gRPC.
    pub grpc: SocketAddr,
    /// The HTTP address for `/metrics`, `/healthz` and `/readyz`.
    pub http: SocketAddr,
    /// The data directory, which is created if it is missing.
    pub data_dir: PathBuf,
    /// The file that stdout and stderr are appended to.
    pub log: PathBuf,
    /// The value of `DNC_LOG`.
    pub log_filter: String,
    /// The network namespace, environment variables and CPU affinity.
    pub options: ProcessOptions,
}

// === impl Role ===

impl Role {
    /// The role's name, which is also the `dnc` subcommand that starts it.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Meta => "meta",
            Role::Node => "node",
            Role::Router => "router",
        }
    }
}

// === impl ProcessOptions ===

impl ProcessOptions {
    /// Builds the command that runs `binary` with these options. Each wrapper execs the next, so the child's PID is
    /// that of `binary`.
    fn command(&self, binary: &Path) -> Command {
        let env_vars = self.env_vars.iter().map(|(name, value)| format!("{name}={value}"));
        let mut wrappers: Vec<String> = Vec::new();
        if let Some(namespace) = &self.namespace {
            wrappers.extend(["ip", "netns", "exec"].map(String::from));
            wrappers.push(namespace.clone());
        }
        if !self.cores.is_empty() {
            let cores: Vec<String> = self.cores.iter().map(usize::to_string).collect();
            wrappers.extend(["taskset".into(), "--cpu-list".into(), cores.join(",")]);
        }
        // `env` comes after `ip`, so that only the process itself sees the variables.
        if !self.env_vars.is_empty() {
            wrappers.push("env".into());
            wrappers.extend(env_vars);
        }
        let mut wrappers = wrappers.into_iter();
        match wrappers.next() {
            None => Command::new(binary),
            Some(first) => {
                let mut command = Command::new(first);
                command.args(wrappers).arg(binary);
                command
            }
        }
    }
}

// === impl Process ===

impl Process {
    /// Starts a process without waiting for it to be ready.
    pub fn start(spec: ProcessSpec) -> Result<Process> {
        let mut process = Process {
            role: spec.role,
            index: spec.index,
            http: spec.http,
            grpc: spec.grpc,
            log: spec.log,
            data_dir: spec.data_dir,
            binary: spec.binary,
            arguments: spec.arguments,
            log_filter: spec.log_filter,
            options: spec.options,
            child: None,
        };
        fs::create_dir_all(&process.data_dir).with_context(|| format!("create {}", process.data_dir.display()))?;
        process.spawn()?;
        Ok(process)
    }

    /// The process's name in reports, such as `node 1`.
    pub fn name(&self) -> String {
        format!("{} {}", self.role.as_str(), self.index)
    }

    /// Starts the process with its current settings. Fails if it is already running.
    pub fn spawn(&mut self) -> Result<()> {
        if self.is_running() {
            bail!("{} is already running", self.name());
        }
        let log = File::options()
            .create(true)
            .append(true)
            .open(&self.log)
            .with_context(|| format!("open {}", self.log.display()))?;
        let child = self
            .options
            .command(&self.binary)
            .args(&self.arguments)
            .env_clear()
            .envs(std::env::vars().filter(|(name, _)| !name.starts_with("DNC_")))
            .env("NO_COLOR", "1")
            .env("DNC_LOG", &self.log_filter)
            .stdin(Stdio::null())
            .stdout(log.try_clone().context("duplicate the log file handle")?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("start {}", self.binary.display()))?;
        self.child = Some(child);
        Ok(())
    }

    /// Changes the value of an existing flag for the next start.
    pub fn set_flag(&mut self, flag: &str, value: &str) -> Result<()> {
        let index = self.arguments.iter().position(|argument| argument == flag);
        let index = index.with_context(|| format!("{} was started without {flag}", self.name()))?;
        let current = self.arguments.get_mut(index + 1).context("the flag has no value")?;
        *current = value.to_owned();
        Ok(())
    }

    /// Returns the value of a command-line flag.
    pub fn flag(&self, flag: &str) -> Option<&str> {
        let index = self.arguments.iter().position(|argument| argument == flag)?;
        self.arguments.get(index + 1).map(String::as_str)
    }

    /// Sets an environment variable for the next start.
    pub fn set_env(&mut self, name: &str, value: &str) {
        let env_vars = &mut self.options.env_vars;
        env_vars.retain(|(existing, _)| existing != name);
        env_vars.push((name.to_owned(), value.to_owned()));
    }

    /// Sets the binary for the next start.
    pub fn set_binary(&mut self, binary: &Path) {
        self.binary = binary.to_path_buf();
    }

    /// Whether the process has started and not exited. A paused process counts as running.
    pub fn is_running(&mut self) -> bool {
        match &mut self.child {
            Some(child) => matches!(child.try_wait(), Ok(None)),
            None => false,
        }
    }

    /// The process ID, or `None` after the process was stopped.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends SIGKILL, which also works on a paused process, and waits for the exit.
    pub fn kill9(&mut self) -> Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill().with_context(|| format!("kill {}", self.name()))?;
            child.wait().with_context(|| format!("reap {}", self.name()))?;
        }
        Ok(())
    }

    /// Sends SIGTERM and waits for the exit.
    pub async fn terminate(&mut self, timeout: Duration) -> Result<ExitStatus> {
        self.send_sigterm()?;
        self.wait_exit(timeout).await
    }

    /// Sends SIGTERM without waiting.
    pub fn send_sigterm(&self) -> Result<()> {
        self.signal(Signal::SIGTERM)
    }

    /// Waits for the process to exit, without signaling it.
    pub async fn wait_exit(&mut self, timeout: Duration) -> Result<ExitStatus> {
        let name = self.name();
        let child = self.child.as_mut().with_context(|| format!("{name} is not running"))?;
        let description = format!("{name} to exit");
        let status = until(timeout, &description, || {
            let status = child.try_wait();
            async move { Ok(status?) }
        })
        .await?;
        self.child = None;
        Ok(status)
    }

    /// Sends SIGSTOP. The process's connections stay open, but it does not respond.
    pub fn pause(&self) -> Result<()> {
        self.signal(Signal::SIGSTOP)
    }

    /// Resumes a paused process with SIGCONT.
    pub fn resume(&self) -> Result<()> {
        self.signal(Signal::SIGCONT)
    }

    /// Kills the process if it is running, starts it again, and waits until it is ready.
    pub async fn restart(&mut self, timeout: Duration) -> Result<()> {
        self.kill9()?;
        self.spawn()?;
        self.wait_ready(timeout).await
    }

    /// Waits until `/readyz` succeeds. Fails immediately if the process exits.
    pub async fn wait_ready(&mut self, timeout: Duration) -> Result<()> {
        let description = format!("{} to be ready", self.name());
        let ready = until(timeout, &description, || {
            let exited = !self.is_running();
            let request = self.get("/readyz");
            async move {
                if exited {
                    return Ok(Some(false));
                }
                let response = request.await?;
                if response.status != 200 {
                    bail!("/readyz returned {}: {}", response.status, response.text());
                }
                Ok(Some(true))
            }
        })
        .await
        .with_context(|| format!("its log is {}", self.log.display()))?;
        if !ready {
            bail!("{} exited; the end of its log:\n{}", self.name(), self.log_tail());
        }
        Ok(())
    }

    /// Sends a GET request to the HTTP port. Uses TLS only for a router that has it configured.
    pub fn get(&self, path: &'static str) -> impl Future<Output = Result<http::Response>> + use<> {
        let (http, env_vars) = (self.http, &self.options.env_vars);
        let ca = env_vars.iter().find(|(name, _)| self.role == Role::Router && name == TLS_CA_VAR);
        let ca = ca.map(|(_, path)| PathBuf::from(path));
        async move {
            match ca {
                Some(ca) => http::get_tls(http, &ca, path).await,
                None => http::get(http, path).await,
            }
        }
    }

    /// Returns all output of the process, across restarts.
    pub fn log_text(&self) -> Result<String> {
        read_lossy(&self.log)
    }

    /// Returns the current and peak resident memory, in bytes.
    pub fn memory(&self) -> Result<(u64, u64)> {
        let pid = self.pid().context("the process is not running")?;
        let status = fs::read_to_string(format!("/proc/{pid}/status")).context("read /proc/PID/status")?;
        let bytes = |key: &str| -> Option<u64> {
            let line = status.lines().find(|line| line.starts_with(key))?;
            Some(line.split_whitespace().nth(1)?.parse::<u64>().ok()? * 1_024)
        };
        let current_and_peak = bytes("VmRSS:").zip(bytes("VmHWM:"));
        current_and_peak.context("/proc/PID/status has no VmRSS or VmHWM")
    }

    /// Returns the user and system CPU time since the process started.
    pub fn cpu_time(&self) -> Result<Duration> {
        let pid = self.pid().context("the process is not running")?;
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).context("read /proc/PID/stat")?;
        // The command name in parentheses may contain any character. Field 3 is the first one after it, and fields 14
        // and 15 are the user and system time.
        let (_, fields) = stat.rsplit_once(") ").context("find the command name in the stat file")?;
        let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<u64>);
        let ticks: u64 = ticks.sum::<Result<u64, _>>().context("parse the CPU time")?;
        // The kernel reports ticks of 10 ms to user space, regardless of its internal tick rate.
        Ok(Duration::from_millis(ticks * 10))
    }

    fn log_tail(&self) -> String {
        let text = self.log_text().unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        let pid = self.pid().with_context(|| format!("{} is not running", self.name()))?;
        let pid = Pid::from_raw(i32::try_from(pid).context("the PID does not fit in i32")?);
        kill(pid, signal).with_context(|| format!("send {signal} to {}", self.name()))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Nothing more can be done about a process that cannot be killed.
        let _ = self.kill9();
    }
}

fn read_lossy(path: &Path) -> Result<String> {
    let bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell_spec(dir: &Path, script: &str) -> ProcessSpec {
        let unused_address = crate::ports::free().expect("a free port");
        ProcessSpec {
            role: Role::Node,
            index: 0,
            binary: "/bin/sh".into(),
            arguments: vec!["-c".into(), script.into()],
            grpc: unused_address,
            http: unused_address,
            data_dir: dir.join("data"),
            log: dir.join("log"),
            log_filter: "info".into(),
            options: ProcessOptions::default(),
        }
    }

    fn state(process: &Process) -> char {
        let pid = process.pid().expect("the process should be running");
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("read the stat file");
        let after_name = stat.rsplit_once(") ").expect("find the command name in the stat file").1;
        after_name.chars().next().expect("the state should follow the name")
    }

    async fn wait_state(process: &Process, expected: char) {
        until(Duration::from_secs(5), "the expected process state", || async {
            Ok((state(process) == expected).then_some(()))
        })
        .await
        .expect("the wait should not time out");
    }

    async fn wait_for_starts(process: &Process, count: usize) {
        until(Duration::from_secs(20), "the start marker in the log", || {
            let text = process.log_text();
            async move { Ok((text?.matches("begun").count() == count).then_some(())) }
        })
        .await
        .expect("the wait should not time out");
    }

    #[tokio::test]
    async fn pauses_resumes_kills_and_restarts() {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let mut process =
            Process::start(shell_spec(dir.path(), "echo begun; exec sleep 60")).expect("the process should start");
        wait_for_starts(&process, 1).await;
        process.pause().expect("the process should pause");
        wait_state(&process, 'T').await;
        assert!(process.is_running());
        process.resume().expect("the process should resume");
        process.pause().expect("the process should pause");
        process.kill9().expect("killing a paused process should succeed");
        assert!(!process.is_running());
        process.spawn().expect("the process should restart");
        assert!(process.spawn().is_err(), "a second spawn should fail");
        wait_for_starts(&process, 2).await;
    }

    #[tokio::test]
    async fn wait_ready_reports_log_tail_on_early_exit() {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let mut process =
            Process::start(shell_spec(dir.path(), "echo no such luck; exit 3")).expect("the process should start");
        let error = process.wait_ready(Duration::from_secs(5)).await.expect_err("the process should exit");
        assert!(format!("{error:#}").contains("no such luck"), "{error:#}");
    }

    #[tokio::test]
    async fn terminate_sends_sigterm_and_returns_exit_status() {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let script = "trap 'exit 7' TERM; echo begun; while true; do sleep 0.05; done";
        let mut process = Process::start(shell_spec(dir.path(), script)).expect("the process should start");
        wait_for_starts(&process, 1).await;
        let status = process.terminate(Duration::from_secs(5)).await.expect("the process should exit");
        assert_eq!(status.code(), Some(7));
        assert_eq!(process.pid(), None);
    }

    #[tokio::test]
    async fn env_wrapper_sets_variables_and_preserves_pid() {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let mut spec = shell_spec(dir.path(), "echo $$ $GREETING begun; exec sleep 60");
        spec.options.env_vars = vec![("GREETING".into(), "hello there".into())];
        let process = Process::start(spec).expect("the process should start");
        wait_for_starts(&process, 1).await;
        let pid = process.pid().expect("the process should be running");
        assert_eq!(process.log_text().expect("read the log"), format!("{pid} hello there begun\n"));
    }

    #[test]
    fn drop_kills_process() {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let process = Process::start(shell_spec(dir.path(), "exec sleep 60")).expect("the process should start");
        let pid = process.pid().expect("the process should be running");
        drop(process);
        assert!(!Path::new(&format!("/proc/{pid}")).exists());
    }
}
