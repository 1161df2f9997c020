//! Saved connections, and `dnc context`, which changes them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Connection;
use crate::args::Output;
use crate::whole::Whole;
use crate::{mistyped, output};

/// The file of contexts.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Contexts {
    /// The one that commands use which name neither a context nor a router.
    pub current: Option<String>,
    #[serde(default)]
    contexts: BTreeMap<String, Connection>,
}

/// Arguments of `dnc context`.
#[derive(clap::Args)]
pub struct ContextArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
    /// Save a connection, replacing any context with the same name.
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
        #[arg(short, long, value_enum, default_value_t = Output::Text)]
        output: Output,
    },
    /// Remove a context. Its key and CA files are not deleted.
    Remove {
        /// Context name.
        name: String,
    },
}

/// Does what was asked.
pub fn run(asked: ContextArgs) -> Result<ExitCode> {
    let mut all = Contexts::read()?;
    let done = match asked.act {
        Act::List { output } => return all.list(output).map(|()| ExitCode::SUCCESS),
        Act::Save { name, router, ca, tenant, key_file } => {
            let connection = Connection { routers: router, ca: absolute(ca)?, tenant, key_file: absolute(key_file)? };
            connection.client()?;
            all.contexts.insert(name.clone(), connection);
            format!("saved {name}; use it with --context {name}, or make it the default: dnc context use {name}")
        }
        Act::Use { name } => {
            let routers = all.named(&name)?.routers.join(", ");
            all.current = Some(name);
            if std::env::var_os("DNC_ROUTER").is_some() {
                output::warning("DNC_ROUTER is set in this shell and overrides the context");
            }
            format!("commands now connect to {routers}")
        }
        Act::Leave => {
            all.current = None;
            "no context is in use".into()
        }
        Act::Remove { name } => {
            all.named(&name)?;
            // Commands would go to another cluster without a word.
            ensure!(
                all.current.as_ref() != Some(&name),
                "{name} is in use; run `dnc context leave` or switch to another first"
            );
            all.contexts.remove(&name);
            format!("removed {name}")
        }
    };
    all.write()?;
    output::line(done).map(|()| ExitCode::SUCCESS)
}

/// A context is used from any folder. Links are not followed: they are how keys and certificates are exchanged.
fn absolute(file: Option<PathBuf>) -> Result<Option<PathBuf>> {
    let found = |file: &Path| file.metadata().and_then(|_| std::path::absolute(file));
    file.map(|file| found(&file).with_context(|| format!("read {}", file.display()))).transpose()
}

// === impl Contexts ===

impl Contexts {
    /// What is saved; nothing where no file is to be seen, as in the home of another user that `sudo` has left in `HOME`.
    pub fn read() -> Result<Contexts> {
        let Some(path) = file().filter(|path| path.exists()) else { return Ok(Contexts::default()) };
        let read = || format!("read {}", path.display());
        toml::from_str(&std::fs::read_to_string(&path).with_context(read)?).with_context(read)
    }

    /// The context of this name, or else the one in use, if one is.
    pub fn chosen(&self, name: Option<&str>) -> Result<Option<Connection>> {
        name.or(self.current.as_deref()).map(|name| self.named(name).cloned()).transpose()
    }

    fn named(&self, name: &str) -> Result<&Connection> {
        let known: Vec<String> = self.contexts.keys().cloned().collect();
        self.contexts.get(name).ok_or_else(|| anyhow!(mistyped::sentence("context", name, &known)))
    }

    fn write(&self) -> Result<()> {
        let path = file().context("cannot locate the contexts file; set HOME or XDG_CONFIG_HOME")?;
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
        }
        let mut out = Whole::with_mode(path, 0o600)?;
        out.write(toml::to_string(self)?.as_bytes())?;
        out.finish().map(drop)
    }

    fn list(&self, how: Output) -> Result<()> {
        let is_current = |name: &String| self.current.as_ref() == Some(name);
        if how != Output::Text {
            let told = |(name, saved)| json!({ "name": name, "current": is_current(name), "connection": saved });
            let all: Vec<_> = self.contexts.iter().map(told).collect();
            return output::list(how, &json!({ "contexts": all }), &all);
        }
        let row = |(name, saved): (&String, &Connection)| {
            let key_file = saved.key_file.as_ref().map(|file| file.display().to_string());
            let [tenant, key_file] = [saved.tenant.clone(), key_file].map(|cell| cell.unwrap_or_else(|| "-".into()));
            let star = if is_current(name) { "*" } else { "" };
            vec![format!("{name}{star}"), saved.routers.join(","), tenant, key_file]
        };
        output::table(&["NAME", "ROUTERS", "TENANT", "KEY FILE"], &self.contexts.iter().map(row).collect::<Vec<_>>())
    }
}

fn file() -> Option<PathBuf> {
    let folder = |variable| std::env::var_os(variable).map(PathBuf::from).filter(|folder| folder.is_absolute());
    let config = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")))?;
    Some(config.join("dnc/contexts.toml"))
}
