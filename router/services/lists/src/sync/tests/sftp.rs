//! Tests of syncs from a real SFTP server: Debian's `sshd`, run as a child process on a loopback port with generated
//! keys.
//!
//! `tools/setup.sh --tests` unpacks it into the target directory, unless the machine has one. Without it, these tests
//! fail.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use tokio::net::TcpStream;

use super::*;

const INSTALLED_SSHD: &str = "/usr/sbin/sshd";

/// The account that runs `sshd`, and that the tests sign in to.
///
/// Under root it is `daemon`, because an `sshd` run by root needs the `sshd` account and `/run/sshd`. systemd reports
/// `nobody` as locked, so `sshd` would reject that account.
struct Account {
    name: String,
    uid: u32,
    gid: u32,
}

impl Account {
    fn unprivileged() -> Self {
        let id = |args: &[&str]| stdout_of(Command::new("id").args(args));
        let name = if id(&["-u"]) == "0" { "daemon".to_owned() } else { id(&["-un"]) };
        let uid = id(&["-u", name.as_str()]).parse().expect("numeric user ID");
        let gid = id(&["-g", name.as_str()]).parse().expect("numeric group ID");
        Self { name, uid, gid }
    }
}

/// Runs a command that must succeed.
fn stdout_of(command: &mut Command) -> String {
    let output = command.output().expect("the program runs");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// The OpenSSH programs of one server.
struct Programs {
    sshd: PathBuf,
    keygen: PathBuf,
}

impl Programs {
    /// Copies the unpacked programs and their libraries to `copy`, because the server's account may be unable to read
    /// the target directory. If none were unpacked, returns the machine's programs.
    fn prepare(copy: &Path) -> Self {
        let test_binary = std::env::current_exe().expect("path of the test binary");
        let unpacked = test_binary.ancestors().map(|dir| dir.join("openssh")).find(|dir| dir.join("sshd").is_file());
        let Some(unpacked) = unpacked else {
            assert!(Path::new(INSTALLED_SSHD).exists(), "sshd is missing; unpack it with tools/setup.sh --tests");
            return Self { sshd: INSTALLED_SSHD.into(), keygen: "ssh-keygen".into() };
        };
        // A program that this process wrote could fail with ETXTBSY if another test forked during the write.
        stdout_of(Command::new("cp").arg("-Rp").arg(unpacked).arg(copy));
        Self { sshd: copy.join("sshd"), keygen: copy.join("ssh-keygen") }
    }
}

/// An `sshd` process that is killed on drop.
struct Sshd {
    child: Child,
    dir: TempDir,
    port: u16,
    account: Account,
}

impl Drop for Sshd {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Sshd {
    async fn start() -> Self {
        let account = Account::unprivileged();
        // The server's account may be unable to enter TMPDIR. sshd rejects key files under a world-writable directory
        // such as /tmp, so the configuration turns `StrictModes` off.
        let dir = tempfile::tempdir_in("/tmp").expect("temp dir");
        let openssh = dir.path().join("openssh");
        let programs = Programs::prepare(&openssh);
        for key in ["host", "user", "stranger"] {
            let mut keygen = Command::new(&programs.keygen);
            keygen.env("LD_LIBRARY_PATH", &openssh).args(["-q", "-t", "ed25519", "-N", "", "-f"]);
            stdout_of(keygen.arg(dir.path().join(key)));
        }
        std::fs::create_dir(dir.path().join("lists")).expect("created");
        let port = std::net::TcpListener::bind("127.0.0.1:0").and_then(|l| l.local_addr()).expect("free port").port();
        let path_of = |name: &str| dir.path().join(name).display().to_string();
        let mut config = format!(
            "ListenAddress 127.0.0.1:{port}\nHostKey {}\nAuthorizedKeysFile {}\nPidFile none\nStrictModes no\n\
             UsePAM no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\nSubsystem sftp internal-sftp\n",
            path_of("host"),
            path_of("user.pub")
        );
        // Since OpenSSH 9.8, sshd has helper programs, which it expects where its package would install them.
        for (setting, helper) in [("SshdSessionPath", "sshd-session"), ("SshdAuthPath", "sshd-auth")] {
            let path = openssh.join(helper);
            if path.exists() {
                config.push_str(&format!("{setting} {}\n", path.display()));
            }
        }
        std::fs::write(dir.path().join("config"), config).expect("written");
        let host = std::fs::read_to_string(dir.path().join("host.pub")).expect("readable key file");
        std::fs::write(dir.path().join("known"), format!("[127.0.0.1]:{port} {host}")).expect("written");
        stdout_of(Command::new("chown").arg("-R").arg(&account.name).arg(dir.path()));
        let child = Command::new(&programs.sshd)
            .args(["-D", "-e", "-f"])
            .arg(dir.path().join("config"))
            .env("LD_LIBRARY_PATH", &openssh)
            .uid(account.uid)
            .gid(account.gid)
            .stderr(Stdio::null())
            .spawn()
            .expect("sshd starts");
        let server = Self { child, dir, port, account };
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

    /// Writes a file that the server's account can read, whatever the umask is.
    fn write_list(&self, name: &str, content: &str) {
        let path = self.path("lists").join(name);
        std::fs::write(&path, content).expect("written");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).expect("permissions set");
    }

    fn url(&self) -> String {
        format!("sftp://{}@127.0.0.1:{}{}", self.account.name, self.port, self.path("lists").display())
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
    server.write_list(&list_name("201"), LIST);
    server.write_list(&list_name("818"), "818,5550100\n");
    server.write_list("half.txt.filepart", "201,55");
    let fixture = Fixture::new(&server.url(), server.options("user", "known"));
    let record = fixture.sync().await;
    assert_eq!((record.outcome, record.added), (SyncOutcome::Done, 3), "{record:?}");
    let again = fixture.sync().await;
    assert_eq!(again.outcome, SyncOutcome::Skipped, "{again:?}");
    // A file that spans several SFTP packets.
    let large: String = (0..6_000).map(|line| format!("201,555{line:04}\n")).collect();
    server.write_list(&list_name("201"), &large);
    let more = fixture.sync().await;
    assert_eq!((more.outcome, fixture.listed_count()), (SyncOutcome::Done, 6_001), "{more:?}");
}

#[tokio::test]
async fn private_key_can_be_stored_in_the_registry() {
    let server = Sshd::start().await;
    server.write_list(&list_name("201"), LIST);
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
