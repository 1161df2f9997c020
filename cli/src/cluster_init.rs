//! `dnc cluster init`: writes the settings and keys of a secured cluster, one directory for each machine.
//!
//! Every machine runs a node and a router, and the first 3 also run a meta voter. The voters issue and renew all
//! certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use dnc_clock::DAY;
use dnc_commands::output;
use dnc_standalone::RecoveryFile;
use dnc_tls::issue::Authority;

use crate::cert::files::{self, SECRET_MODE};

const VOTERS: usize = 3;
const CA_DAYS: u32 = 20 * 365;

/// Arguments of `dnc cluster init`.
#[derive(clap::Args)]
pub struct InitArgs {
    /// Host names or IP addresses of 3 or more machines, as they reach each other.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', required = true)]
    machines: Vec<String>,
    /// Directory to create.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Where backups and the audit archive go: s3://bucket/path, or file:///directory if every machine mounts it.
    #[arg(long, value_name = "URL", required_unless_present = "recovery_file", conflicts_with = "recovery_file")]
    backup_location: Option<String>,
    /// Recovery file of the `dnc server` that this cluster replaces.
    #[arg(long, value_name = "FILE")]
    recovery_file: Option<PathBuf>,
    /// Further host names by which clients reach the routers, such as a load balancer's.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    names: Vec<String>,
    /// Where each machine will have its directory.
    #[arg(long, value_name = "DIR", default_value = "/etc/dnc")]
    config_dir: PathBuf,
    /// Where each machine will keep its data.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/dnc")]
    data_dir: PathBuf,
}

/// File contents by name.
type Files = BTreeMap<String, String>;

/// What all machines share.
struct Plan {
    /// `ca.key` has the CA's key and certificate.
    keys: Files,
    location: String,
    endpoint: String,
    region: String,
    /// `ACCESS_KEY_ID:SECRET_ACCESS_KEY`.
    bucket_key: Option<String>,
    names: BTreeSet<String>,
}

/// Quotes a value for TOML, whose basic strings and arrays are also JSON.
fn quoted(value: impl serde::Serialize) -> String {
    serde_json::json!(value).to_string()
}

fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl InitArgs {
    pub fn run(self) -> Result<()> {
        let distinct = BTreeSet::from_iter(&self.machines).len();
        ensure!(
            distinct >= VOTERS && distinct == self.machines.len(),
            "--machines needs {VOTERS} or more different hosts"
        );
        for host in self.machines.iter().chain(&self.names) {
            let is_name = host.starts_with(char::is_alphanumeric)
                && host.chars().all(|char| char.is_ascii_alphanumeric() || "-.".contains(char));
            ensure!(is_name || host.parse::<IpAddr>().is_ok(), "{host:?} is not a host name or an IP address");
        }
        let plan = self.plan()?;
        let is_shared = plan.location.starts_with("s3://") || plan.location.starts_with("file:///");
        ensure!(is_shared, "--backup-location must be s3://bucket/path or file:///directory");
        write_dir(&self.out, &plan.files(&["ca.crt", "admin.key", "audit.key", "backup.key", "secret.key"]))?;
        for (index, host) in self.machines.iter().enumerate() {
            write_dir(&self.out.join(host), &self.machine_files(&plan, index, host))?;
        }
        output::line(self.next_steps(&plan))
    }

    fn plan(&self) -> Result<Plan> {
        let secret = || dnc_router::random_secret_key().as_str().to_owned();
        let mut plan = match &self.recovery_file {
            Some(path) => {
                let file = RecoveryFile::parse(&files::read(path)?).ok();
                let file = file.with_context(|| format!("{} is not a recovery file", path.display()))?;
                let host =
                    |url: &String| Some(url.parse::<axum::http::Uri>().ok()?.host()?.trim_matches(['[', ']']).into());
                let (keys, names) = (file.key_files().clone(), file.urls.iter().take(1).filter_map(host).collect());
                let storage = file.storage;
                Plan {
                    keys,
                    location: storage.url,
                    endpoint: storage.endpoint,
                    region: storage.region,
                    bucket_key: storage.key,
                    names,
                }
            }
            None => {
                let (_, ca) = Authority::new(&format!("cluster-{:08x}", rand::random::<u32>()), DAY * CA_DAYS)?;
                let mut keys =
                    Files::from(["audit.key", "backup.key", "secret.key"].map(|name| (name.into(), secret() + "\n")));
                keys.insert("ca.key".into(), ca.key + &ca.cert);
                let location = self.backup_location.as_deref().unwrap_or_default().trim_end_matches('/').into();
                let (endpoint, region, bucket_key, names) = Default::default();
                Plan { keys, location, endpoint, region, bucket_key, names }
            }
        };
        plan.names.extend(self.names.iter().cloned());
        let ca = &plan.keys["ca.key"];
        let certificate = ca[ca.find("-----BEGIN CERTIFICATE").context("the CA has no certificate")?..].to_owned();
        let (node, router) = (secret(), secret());
        let files = [
            ("ca.crt", certificate),
            ("admin.key", format!("{}\n", dnc_router::generate_api_key().expose())),
            ("join-tokens", format!("node {node}\nrouter {router}\n")),
            ("node-token", node + "\n"),
            ("router-token", router + "\n"),
        ];
        plan.keys.extend(files.map(|(name, text)| (name.into(), text)));
        Ok(plan)
    }

    fn machine_files(&self, plan: &Plan, index: usize, host: &str) -> Files {
        let (config, data) = (|name| quoted(self.config_dir.join(name)), |name| quoted(self.data_dir.join(name)));
        let (voters, ip) = (&self.machines[..VOTERS], host.parse::<IpAddr>().ok());
        // Machines on loopback share one host.
        let local = ip.filter(IpAddr::is_loopback).map(|_| host);
        let any = if ip.is_some_and(|ip| ip.is_ipv6()) { "::" } else { "0.0.0.0" };
        let listen = |port| quoted(address(local.unwrap_or(any), port));
        let private = |port| quoted(address(local.unwrap_or("127.0.0.1"), port));
        let meta = quoted(Vec::from_iter(voters.iter().map(|voter| address(voter, 7410))));
        let mut files =
            plan.files(&["ca.crt", "admin.key", "audit.key", "backup.key", "secret.key", "node-token", "router-token"]);
        let mut add = |name: &str, lines: &[String]| files.insert(name.into(), lines.join("\n") + "\n");
        add(
            "node.toml",
            &[
                format!("data_dir = {}", data("node")),
                format!("listen = {}\nraft_listen = {}\nhttp_listen = {}", listen(7420), listen(7421), private(7482)),
                format!(
                    "advertise = {}\nadvertise_raft = {}",
                    quoted(address(host, 7420)),
                    quoted(address(host, 7421))
                ),
                format!("meta = {meta}"),
                format!("\n[tls]\nca = {}\njoin_token = {}", config("ca.crt"), config("node-token")),
            ],
        );
        let hosts = quoted(BTreeSet::from_iter(plan.names.iter().map(String::as_str).chain([host])));
        let location = |name| quoted(format!("{}/{name}", plan.location));
        add(
            "router.toml",
            &[
                format!("grpc_listen = {}\nhttp_listen = {}", listen(7400), listen(7480)),
                format!("meta = {meta}\nspool_dir = {}", data("router")),
                format!("authentication = \"required\"\nadmin_key_file = {}", config("admin.key")),
                format!("secret_key_file = {}", config("secret.key")),
                format!("\n[tls]\nca = {}\njoin_token = {}\nhosts = {hosts}", config("ca.crt"), config("router-token")),
                format!("\n[backup]\nplace = {}\nkey_file = {}", location("backups"), config("backup.key")),
                format!("\n[audit]\nplace = {}\nkey_file = {}", location("audit"), config("audit.key")),
                format!("\n[sync]\ns3_endpoint = {}\ns3_region = {}", quoted(&plan.endpoint), quoted(&plan.region)),
                // `dnc server` serves the integrations on the REST port, and its dialers use them there.
                format!("\n[integrations]\non_rest_port = {}", self.recovery_file.is_some()),
            ],
        );
        if let Some((id, secret)) = plan.bucket_key.as_ref().and_then(|key| key.split_once(':')) {
            add("router.env", &[format!("AWS_ACCESS_KEY_ID={id}"), format!("AWS_SECRET_ACCESS_KEY={secret}")]);
        }
        if index < VOTERS {
            let voter = |(id, host): (u32, &String)| format!("{id}={}/{}", address(host, 7410), address(host, 7411));
            add(
                "meta.toml",
                &[
                    format!("id = {}\ndata_dir = {}", index + 1, data("meta")),
                    format!(
                        "listen = {}\nraft_listen = {}\nhttp_listen = {}",
                        listen(7410),
                        listen(7411),
                        private(7481)
                    ),
                    format!("voters = {}", quoted(Vec::from_iter((1..).zip(voters).map(voter)))),
                    format!("initial_nodes = {}\nshards = {}", self.machines.len(), (4 * self.machines.len()).max(16)),
                    format!("\n[tls]\nissuer_cert = {}\nissuer_key = {}", config("ca.crt"), config("ca.key")),
                    format!("join_tokens = {}", config("join-tokens")),
                ],
            );
            files.extend(plan.files(&["ca.key", "join-tokens"]));
        }
        files
    }

    fn next_steps(&self, plan: &Plan) -> String {
        let (out, config, location) = (self.out.display(), self.config_dir.display(), &plan.location);
        let routers = Vec::from_iter(self.machines.iter().map(|host| format!("https://{}", address(host, 7400))));
        let is_move = self.recovery_file.is_some();
        let steps = [
            is_move.then(|| "Stop the clients that write. Then stop dnc server, and disable its service.".into()),
            Some(match (&plan.bucket_key, location.strip_prefix("file://")) {
                (_, Some(path)) => {
                    format!("Mount {path} on every machine, with the directories backups and audit in it.")
                }
                (None, None) => format!(
                    "Put AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in {out}/HOST/router.env, unless a role grants access."
                ),
                (Some(_), None) => format!("Check that the bucket's key in {out}/HOST/router.env is the current one."),
            }),
            Some(format!(
                "Copy the files of {out}/HOST to {config} on each machine, and run there:\n     chown root:dnc {config}/*; \
                 chmod 640 {config}/*\n     systemctl enable --now dnc-node dnc-router    # on the first {VOTERS}, also dnc-meta"
            )),
            Some(format!(
                "Run here:\n     export DNC_ROUTER={} DNC_CA={out}/ca.crt DNC_KEY_FILE={out}/admin.key\n     {}",
                routers.join(","),
                match is_move {
                    true => format!(
                        "dnc backup restore {location}/backups --latest --with-keys --replaces\n     dnc backup take-over"
                    ),
                    false => "dnc cluster status\n     dnc user add NAME --role admin --cluster-wide".into(),
                }
            )),
            is_move.then(|| "Point the server's host name at the routers.".into()),
            Some(format!(
                "Keep the directory {out} secret, and off these machines: no backup can be restored without its keys."
            )),
        ];
        let steps = (1..).zip(steps.into_iter().flatten()).map(|(number, step)| format!("\n{number}. {step}"));
        format!(
            "wrote {out}, with a directory for each of {} machines\n{}",
            self.machines.len(),
            String::from_iter(steps)
        )
    }
}

impl Plan {
    fn files(&self, names: &[&str]) -> Files {
        self.keys.clone().into_iter().filter(|(name, _)| names.contains(&name.as_str())).collect()
    }
}

/// Fails if the directory exists, so that no key of a running cluster is replaced.
fn write_dir(dir: &Path, contents: &Files) -> Result<()> {
    std::fs::DirBuilder::new()
        .mode(0o700)
        .create(dir)
        .with_context(|| format!("failed to create {}", dir.display()))?;
    contents.iter().try_for_each(|(name, text)| files::write_new(&dir.join(name), text, SECRET_MODE))
}
