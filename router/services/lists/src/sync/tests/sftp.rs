//! Tests of syncs from a real SFTP server: Debian's `sshd`, run as a child process on a loopback port with generated
//! keys.
//!
//! `tools/setup.sh --tests` installs it. Without it, these tests fail.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use tokio::net::TcpStream;

use super::*;

const SSHD: &str = "/usr/sbin/sshd";

/// An `sshd` process that is killed on drop.
struct Sshd {
    child: Child,
    dir: TempDir,
    port: u16,
}

impl Drop for Sshd {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Sshd {
    async fn start() -> Self {
        assert!(Path::new(SSHD).exists(), "{SSHD} is missing; install it with tools/setup.sh --tests");
        // sshd rejects key files under a world-writable directory such as /tmp, so the configuration turns
        // `StrictModes` off.
        let dir = tempfile::tempdir().expect("temp dir");
        for key in ["host", "user", "stranger"] {
            let status = Command::new("ssh-keygen")
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(dir.path().join(key))
                .status();
            assert!(status.expect("ssh-keygen runs").success());
        }
        std::fs::create_dir(dir.path().join("lists")).expect("created");
        let port = std::net::TcpListener::bind("127.0.0.1:0").and_then(|l| l.local_addr()).expect("free port").port();
        let path_of = |name: &str| dir.path().join(name).display().to_string();
        let config = format!(
            "ListenAddress 127.0.0.1:{port}\nHostKey {}\nAuthorizedKeysFile {}\nPidFile none\nStrictModes no\n\
             UsePAM no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\nPermitRootLogin yes\n\
             Subsystem sftp internal-sftp\n",
            path_of("host"),
            path_of("user.pub")
        );
        std::fs::write(dir.path().join("config"), config).expect("written");
        let host = std::fs::read_to_string(dir.path().join("host.pub")).expect("readable key file");
        std::fs::write(dir.path().join("known"), format!("[127.0.0.1]:{port} {host}")).expect("written");
        // sshd requires this directory when it runs as root.
        let _ = std::fs::create_dir_all("/run/sshd");
        let child = Command::new(SSHD)
            .args(["-D", "-e", "-f"])
            .arg(dir.path().join("config"))
            .stderr(Stdio::null())
            .spawn()
            .expect("sshd starts");
        let server = Self { child, dir, port };
        let deadline = Instant::now() + Duration::from_secs(20);
        while TcpStream::connect(("127.0.0.1", port)).await.is_err() {
            assert!(Instant::now() < deadline, "sshd did not start listening");
            tokio::task::yield_now().await;
        }
        server
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn url(&self) -> String {
        let user = std::env::var("USER").unwrap_or_else(|_| "root".into());
        format!("sftp://{user}@127.0.0.1:{}{}", self.port, self.path("lists").display())
    }

    fn options(&self, key: &str, known_hosts: &str) -> SyncOptions {
        SyncOptions {
            sftp_key_file: self.path(key).display().to_string(),
            sftp_known_hosts: self.path(known_hosts).display().to_string(),
            idle_ms: 5_000,
            ..options()
        }
    }
}

#[tokio::test]
async fn lists_are_fetched_from_a_real_server() {
    let server = Sshd::start().await;
    let write = |name: &str, content: &str| std::fs::write(server.path("lists").join(name), content).expect("written");
    write(&list_name("201"), LIST);
    write(&list_name("818"), "818,5550100\n");
    write("half.txt.filepart", "201,55");
    let fixture = Fixture::new(&server.url(), server.options("user", "known"));
    let record = fixture.sync().await;
    assert_eq!((record.outcome, record.added), (SyncOutcome::Done, 3), "{record:?}");
    let again = fixture.sync().await;
    assert_eq!(again.outcome, SyncOutcome::Skipped, "{again:?}");
    // A file that spans several SFTP packets.
    let large: String = (0..6_000).map(|line| format!("201,555{line:04}\n")).collect();
    write(&list_name("201"), &large);
    let more = fixture.sync().await;
    assert_eq!((more.outcome, fixture.listed_count()), (SyncOutcome::Done, 6_001), "{more:?}");
}

#[tokio::test]
async fn private_key_can_be_stored_in_the_registry() {
    let server = Sshd::start().await;
    std::fs::write(server.path("lists").join(list_name("201")), LIST).expect("written");
    let key = std::fs::read_to_string(server.path("user")).expect("readable key file");
    let fixture =
        Fixture::new(&server.url(), SyncOptions { sftp_key_file: String::new(), ..server.options("", "known") });
    let fixture = fixture.with_key(&key);
    let record = fixture.sync().await;
    assert_eq!(record.outcome, SyncOutcome::Done, "{record:?}");
}

#[tokio::test]
async fn untrusted_user_and_host_keys_are_rejected() {
    let server = Sshd::start().await;
    let expect_error = async |options: SyncOptions, expected_message: &str| {
        let failed = Fixture::new(&server.url(), options).sync().await;
        assert_eq!(failed.outcome, SyncOutcome::Failed);
        assert!(failed.message.contains(expected_message), "{}", failed.message);
    };
    expect_error(server.options("stranger", "known"), "rejected this user's key or password").await;
    expect_error(server.options("user", "nobody-known"), "not in the known hosts file").await;
    let other = std::fs::read_to_string(server.path("stranger.pub")).expect("readable key file");
    std::fs::write(server.path("changed"), format!("[127.0.0.1]:{} {other}", server.port)).expect("written");
    expect_error(server.options("user", "changed"), "host key differs").await;
    std::fs::remove_dir(server.path("lists")).expect("removed");
    expect_error(server.options("user", "known"), "not found").await;
}
