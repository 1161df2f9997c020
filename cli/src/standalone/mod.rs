//! `dnc server`: one voter, one node and one router in a process, with TLS, required keys, the audit log and continuous
//! backup. It can continue the data directory of `dnc dev`. To apply a new backup location or start a restore, it shuts
//! down and executes itself again. Start at [`run`].

mod certificates;

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::http::Uri;
use dnc_commands::{output, shutdown};
use dnc_data_dir::Owner;
use dnc_meta::owner;
use dnc_router::{AuthenticationMode, Options};
use dnc_standalone::{Runtime, STATE_FILE, ServerDir, write_file};
use dnc_tls::Role;
use tracing::warn;

use self::certificates::Certificates;
use crate::config::{self, Setting};
use crate::data_dir::DataDirLock;
use crate::dev::{Backends, DevCluster, banner};
use crate::roles::{exposure, hostname, integrations, serve};
use crate::telemetry::{self, LogFormat};
use crate::{listen, recorder, secret_key};

const MEMORY_RETURN_INTERVAL: Duration = Duration::from_secs(60);

/// Flags of `dnc server`.
#[derive(clap::Args)]
pub struct Flags {
    /// Data directory.
    #[arg(long, value_name = "DIR", env = "DNC_DATA_DIR")]
    data_dir: PathBuf,
    /// The console's address, for the certificate and the setup link. By default, it has this machine's host name.
    #[arg(long, value_name = "URL", env = "DNC_URL")]
    url: Option<Uri>,
    /// Listen address for gRPC.
    #[arg(long, value_name = "ADDRESS", env = "DNC_GRPC_LISTEN", default_value = "0.0.0.0:7400")]
    grpc_listen: String,
    /// Listen address for REST and the web console. Default: 0.0.0.0:7480, or 127.0.0.1:7480 behind a proxy.
    #[arg(long, value_name = "ADDRESS", env = "DNC_HTTP_LISTEN")]
    http_listen: Option<String>,
    #[command(flatten)]
    integrations: integrations::Flags,
    /// Your own certificate for clients, with its chain. It is reloaded when it changes.
    #[arg(long, value_name = "FILE", env = "DNC_TLS__CERT", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// Private key of that certificate.
    #[arg(long, value_name = "FILE", env = "DNC_TLS__KEY", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Serve REST and the console without TLS, for a proxy that adds it.
    #[arg(long, env = "DNC_BEHIND_PROXY", requires = "url")]
    behind_proxy: bool,
    /// Allow --behind-proxy on a non-loopback address.
    #[arg(long, env = "DNC_INSECURE")]
    insecure: bool,
    /// Continue without this backup location if it cannot be read, and so without the audit log so far. Never use this if
    /// another server was restored from it.
    #[arg(long, value_name = "LOCATION", env = "DNC_ABANDON_BACKUPS", default_value = "")]
    abandon_backups: String,
    /// File with further router settings (TOML). Environment variables (DNC_...) override it.
    #[arg(long, value_name = "FILE", env = "DNC_CONFIG")]
    config: Option<PathBuf>,
    /// Log format. By default, only warnings and errors are logged; set DNC_LOG to change that.
    #[arg(long, value_enum, env = "DNC_LOG_FORMAT", default_value_t = LogFormat::Text)]
    log_format: LogFormat,
    /// OTLP endpoint for traces, such as http://localhost:4317. By default, traces are not exported.
    #[arg(long, value_name = "URL", env = "DNC_OTLP_ENDPOINT", default_value = "")]
    otlp_endpoint: String,
}

/// Runs the server until a shutdown signal arrives.
pub async fn run(flags: Flags) -> Result<ExitCode> {
    let (addresses, options) = load_settings(&flags)?;
    let program = std::env::current_exe().context("failed to find this program's file")?;
    let has_data = owner::check(&flags.data_dir, Owner::Dev)?.is_some();
    let _dir_lock = DataDirLock::acquire(&flags.data_dir)?;
    let telemetry = telemetry::start(telemetry::Options {
        format: flags.log_format,
        filter: telemetry::DEV_FILTER,
        otlp_endpoint: flags.otlp_endpoint,
        service: "dnc-server",
        instance: flags.grpc_listen.clone(),
    })?;
    let metrics = recorder::install("server", &flags.data_dir)?;
    let dir =
        ServerDir::open(&flags.data_dir, !has_data).await.with_context(|| format!("failed to open {STATE_FILE}"))?;
    dir.abandon(&flags.abandon_backups, &options.sync).await.context("failed to abandon the backup location")?;
    let default_http = if flags.behind_proxy { "127.0.0.1:7480" } else { "0.0.0.0:7480" };
    let grpc = listen::bind(Setting("grpc_listen"), &flags.grpc_listen)?;
    let http = listen::bind(Setting("http_listen"), flags.http_listen.as_deref().unwrap_or(default_http))?;
    let missing: &[&str] = if flags.behind_proxy { &["TLS"] } else { &[] };
    let warning = exposure::check(&[(Setting("http_listen"), &http)], missing, flags.insecure, async { false }).await?;
    let (integrations, warnings) = addresses.bind(&options, /* has_certificate */ true, flags.insecure).await?;
    let (url, host) = public_address(flags.url, http.address)?;
    dir.set_url(url.clone()).await.with_context(|| format!("failed to write {STATE_FILE}"))?;
    warning.into_iter().chain(warnings).for_each(|warning| warn!("{warning}"));
    let (path, options) = (dir.cluster_path(), with_own_files(options, &dir)?);

    let hosts = std::collections::BTreeSet::from([host.clone(), "localhost".into(), "127.0.0.1".into()]);
    let certificates =
        Certificates { dir: path.clone(), ca_file: dir.path().join("ca.crt"), hosts: Vec::from_iter(hosts) };
    certificates.renew().context("failed to create the server's certificates")?;
    let backends = Backends {
        count: if path.join("meta-2").exists() { Backends::default().count } else { 1 },
        meta_tls: certificates.load(Role::Meta, None)?,
        node_tls: certificates.load(Role::Node, None)?,
    };
    let public = flags.tls_cert.zip(flags.tls_key);
    let has_own_ca = public.is_none();
    let tls = certificates
        .load(Role::Router, public.map(|(cert, key)| (cert, key, (!flags.behind_proxy).then(|| host.clone()))))?;
    tls.public_error()
        .into_iter()
        .for_each(|error| tracing::error!("clients will reject this server, because {error}"));
    let https = Some(http.address).filter(|_| !flags.behind_proxy);
    dir.start(Runtime { remote: options.sync.clone(), tls: tls.clone(), https, started_ms: dnc_clock::now_ms() }).await;
    tokio::spawn(certificates.keep_renewed());
    tokio::spawn(return_freed_memory());
    let banner = format!(
        "ready: data in {}\n\n  Console  {url}\n  gRPC  https://{host}:{}{}",
        dir.path().display(),
        grpc.address.port(),
        banner::integrations(integrations.listeners(options.integrations.tls, options.resp.tls))
    );
    let banner =
        format!("{banner}\n\n{}", command_line_help(&dir, grpc.address, has_own_ca.then_some("localhost"), &host));
    let listeners = dnc_router::Listeners { grpc: grpc.listener, http: http.listener, integrations, tls };

    let (signaled, mut restarts) = (shutdown::on_signals()?, false);
    let stop = signaled.child_token();
    let work = async {
        let mut cluster = DevCluster::start_with_listeners(&path, &backends, options, listeners, metrics, &stop)?;
        // A national list can take minutes to load.
        if cluster.wait_ready(Duration::MAX).await?
            && stop
                .run_until_cancelled(
                    dir.wait_until(|state| !state.needs_policies && !state.needs_new_log && state.is_link_checked),
                )
                .await
                .is_some()
        {
            output::line(banner)?;
            let (state, now_ms) = (dir.state(), dnc_clock::now_ms());
            let token = &state.setup_token;
            if state.is_link_open(now_ms) {
                output::line(format_args!(
                    "\nOpen this one-time link to create the first admin, or to restore a lost server. It works for an hour:\n\n  {url}/#/setup/{token}\n"
                ))?;
            }
        }
        cluster.join().await
    };
    let stop_for_restart = async {
        dir.restart_requested().await;
        restarts = true;
        stop.cancel();
        std::future::pending().await
    };
    let code = tokio::select! {
        code = serve(telemetry, &stop, work) => code,
        never = stop_for_restart => never,
    };
    dir.finish_move().await;
    if restarts && !signaled.is_cancelled() {
        return Err(std::process::Command::new(program).args(std::env::args_os().skip(1)).exec())
            .context("failed to restart");
    }
    Ok(code)
}

/// How to connect the `dnc` command. `local_name` is set if the server has its own certificate, which covers that name.
fn command_line_help(dir: &ServerDir, grpc: std::net::SocketAddr, local_name: Option<&str>, host: &str) -> String {
    let file = |name| shlex::try_quote(&dir.path().join(name).to_string_lossy()).unwrap_or_default().into_owned();
    let ca = local_name.map(|_| format!(" DNC_CA={}", file("ca.crt"))).unwrap_or_default();
    let name = local_name.filter(|_| grpc.ip().is_unspecified()).unwrap_or(host);
    format!(
        "To use the command line on this machine:\n\n  export DNC_ROUTER=https://{name}:{}{ca} DNC_KEY_FILE={}\n  dnc status",
        grpc.port(),
        file("admin.key")
    )
}

/// The allocator returns freed memory only during later allocations, so an idle server would keep what its last import used.
async fn return_freed_memory() {
    loop {
        tokio::time::sleep(MEMORY_RETURN_INTERVAL).await;
        _ = tokio::task::spawn_blocking(|| mimalloc::collect(true)).await;
    }
}

fn load_settings(flags: &Flags) -> Result<(integrations::Addresses, Options)> {
    let mut defaults = Options { authentication: AuthenticationMode::Required, ..Options::default() };
    defaults.integrations.on_rest_port = true;
    if flags.behind_proxy {
        defaults.trusted_proxies = vec!["127.0.0.0/8".parse()?, "::1/128".parse()?];
    }
    let (addresses, options) =
        config::load(flags.config.as_deref(), &flags.integrations, Default::default(), defaults.clone())?;
    for (setting, is_default) in [
        ("authentication", options.authentication == defaults.authentication),
        ("meta", options.meta.is_empty()),
        ("spool_dir", options.spool_dir == defaults.spool_dir),
        ("admin_key_file", options.admin_key_file == defaults.admin_key_file),
        ("secret_key_file", options.secret_key_file == defaults.secret_key_file),
        ("backup.place", options.backup.place.is_empty()),
        ("backup.key_file", options.backup.key_file == defaults.backup.key_file),
        ("audit.place", options.audit.place.is_empty()),
        ("audit.keys_place", options.audit.keys_place.is_empty()),
        ("audit.key_file", options.audit.key_file == defaults.audit.key_file),
    ] {
        ensure!(is_default, "dnc server manages `{setting}` itself; remove that setting (docs/reference/server.md)");
    }
    Ok((addresses, Options { is_behind_proxy: flags.behind_proxy, ..options }))
}

/// Creates the missing keys, and points the router at them and at the backup location.
fn with_own_files(mut options: Options, dir: &ServerDir) -> Result<Options> {
    let (path, access, admin_key_file) = (dir.cluster_path(), dir.access(), dir.path().join("admin.key"));
    if !admin_key_file.exists() {
        write_file(&admin_key_file, dnc_router::generate_api_key().expose()).context("failed to write admin.key")?;
    }
    (options.audit.place, options.audit.key_file) =
        (format!("{}/audit", access.url), secret_key::ensure_file(&path, "audit.key")?);
    (options.backup.place, options.backup.key_file) =
        (format!("{}/backups", access.url), secret_key::ensure_file(&path, "backup.key")?);
    if options.scrub_results.location.is_empty() {
        options.scrub_results.location = dir.scrub_location().context("failed to create the directory for scrubs")?;
        options.scrub_results.key_file = options.backup.key_file.clone();
        options.scrub_results.backup_location = Some(access.url.clone());
    }
    if !options.sync.places.is_empty() {
        options.sync.places.push(options.backup.place.clone());
    }
    options.sync.own_storage = Some(dnc_router::OwnStorage::new(access));
    Ok(Options { admin_key_file, server: Some(dir.clone()), ..options })
}

/// The console's URL and its host.
fn public_address(url: Option<Uri>, bound: std::net::SocketAddr) -> Result<(String, String)> {
    let url = match url {
        Some(url) => url,
        None if bound.ip().is_unspecified() => {
            format!("https://{}:{}", hostname().as_deref().unwrap_or("localhost"), bound.port()).parse()?
        }
        None => format!("https://{bound}").parse()?,
    };
    let authority = url.authority().filter(|_| url.scheme_str() == Some("https") && url.path() == "/");
    let authority =
        authority.context("--url must be an https:// address without a path, such as https://dnc.example.com:7480")?;
    Ok((format!("https://{authority}"), authority.host().trim_matches(['[', ']']).into()))
}
