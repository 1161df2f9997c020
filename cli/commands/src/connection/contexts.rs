//! Contexts (saved connections), and the `dnc context` command that manages them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::ConnectionSettings;
use crate::args::OutputFormat;
use crate::atomic_output::AtomicOutput;
use crate::{mistyped, output};

/// The contents of `contexts.toml`.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contexts {
    /// The default context, for commands that specify neither a context nor a router.
    pub current: Option<String>,
    #[serde(default)]
    contexts: BTreeMap<String, ConnectionSettings>,
}

/// Arguments of `dnc context`.
#[derive(clap::Args)]
pub struct ContextArgs {
    #[command(subcommand)]
    command: ContextCommand,
}

#[derive(Subcommand)]
enum ContextCommand {
    /// Save a connection, replacing any context with the same name.
    #[command(name = "add", alias = "save")]
    Save {
        /// Context name.
        name: String,
        /// gRPC URLs of the routers.
        #[arg(long, value_name = "URL", value_delimiter = ',', required = true)]
        router: Vec<String>,
        /// CA certificate file for https:// routers.
        #[arg(long, value_name = "FILE")]
        ca: Option<PathBuf>,
        /// The tenant to act for.
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        /// File that contains the API key. Only its path is saved.
        #[arg(long, value_name = "FILE")]
        key_file: Option<PathBuf>,
    },
    /// Make a context the default for all commands.
    Use {
        /// Context name.
        name: String,
    },
    /// Stop using a context. Commands then connect to http://127.0.0.1:7400.
    Leave,
    /// List the contexts. An asterisk marks the current one.
    List {
        /// Output format.
        #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
        output: OutputFormat,
    },
    /// Remove a context. Its key and CA files are not deleted.
    Remove {
        /// Context name.
        name: String,
    },
}

pub fn run(args: ContextArgs) -> Result<ExitCode> {
    let mut config = Contexts::read()?;
    let message = match args.command {
        ContextCommand::List { output } => return config.list(output).map(|()| ExitCode::SUCCESS),
        ContextCommand::Save { name, router, ca, tenant, key_file } => {
            let connection =
                ConnectionSettings { routers: router, ca: absolute(ca)?, tenant, key_file: absolute(key_file)? };
            // Build a client only to validate the settings.
            connection.client()?;
            config.contexts.insert(name.clone(), connection);
            format!("saved {name}; use it with --context {name}, or make it the default: dnc context use {name}")
        }
        ContextCommand::Use { name } => {
            let routers = config.get(&name)?.routers.join(", ");
            config.current = Some(name);
            if std::env::var_os("DNC_ROUTER").is_some() {
                output::warning("DNC_ROUTER is set in this shell and overrides the context");
            }
            format!("commands now connect to {routers}")
        }
        ContextCommand::Leave => {
            config.current = None;
            "no context is in use".into()
        }
        ContextCommand::Remove { name } => {
            config.get(&name)?;
            // Removing the current context would silently switch commands to another cluster.
            ensure!(
                config.current.as_ref() != Some(&name),
                "{name} is in use; run `dnc context leave` or switch to another first"
            );
            config.contexts.remove(&name);
            format!("removed {name}")
        }
    };
    config.write()?;
    output::line(message).map(|()| ExitCode::SUCCESS)
}

/// Makes the path of an existing file absolute, so that the context works from any directory. Symlinks are not
/// resolved, because they are used to rotate keys and certificates.
fn absolute(file: Option<PathBuf>) -> Result<Option<PathBuf>> {
    let resolve = |file: &Path| file.metadata().and_then(|_| std::path::absolute(file));
    file.map(|file| resolve(&file).with_context(|| format!("read {}", file.display()))).transpose()
}

// === impl Contexts ===

impl Contexts {
    /// Reads the saved contexts. The result is empty if the file is missing or not visible, as when `sudo` leaves
    /// `HOME` pointing at another user's directory.
    pub fn read() -> Result<Contexts> {
        let Some(path) = config_path().filter(|path| path.exists()) else { return Ok(Contexts::default()) };
        let error_context = || format!("read {}", path.display());
        toml::from_str(&std::fs::read_to_string(&path).with_context(error_context)?).with_context(error_context)
    }

    /// Returns the context `name`, or the current context (if any) when `name` is `None`.
    pub fn select(&self, name: Option<&str>) -> Result<Option<ConnectionSettings>> {
        name.or(self.current.as_deref()).map(|name| self.get(name).cloned()).transpose()
    }

    fn get(&self, name: &str) -> Result<&ConnectionSettings> {
        let names: Vec<String> = self.contexts.keys().cloned().collect();
        self.contexts.get(name).ok_or_else(|| anyhow!(mistyped::not_found_message("context", name, &names)))
    }

    fn write(&self) -> Result<()> {
        let path = config_path().context("cannot locate the contexts file; set HOME or XDG_CONFIG_HOME")?;
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
        }
        let mut out = AtomicOutput::with_mode(path, 0o600)?;
        out.write(toml::to_string(self)?.as_bytes())?;
        out.finish().map(drop)
    }

    fn list(&self, format: OutputFormat) -> Result<()> {
        let is_current = |name: &String| self.current.as_ref() == Some(name);
        let to_json = |(name, saved)| json!({ "name": name, "current": is_current(name), "connection": saved });
        let items: Vec<_> = self.contexts.iter().map(to_json).collect();
        let row = |(name, saved): (&String, &ConnectionSettings)| {
            let star = if is_current(name) { "*" } else { "" };
            let tenant = saved.tenant.clone().unwrap_or_default();
            let key_file = saved.key_file.as_ref().map(|file| file.display().to_string()).unwrap_or_default();
            [format!("{name}{star}"), saved.routers.join(","), tenant, key_file]
        };
        format.print_list(&json!({ "contexts": items }), &items, |_| {
            output::table(&["NAME", "ROUTERS", "TENANT", "KEY FILE"], self.contexts.iter().map(row))
        })
    }
}

fn config_path() -> Option<PathBuf> {
    let dir = |env_var| std::env::var_os(env_var).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let config = dir("XDG_CONFIG_HOME").or_else(|| Some(dir("HOME")?.join(".config")))?;
    Some(config.join("dnc/contexts.toml"))
}
