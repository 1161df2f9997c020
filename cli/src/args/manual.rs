//! The commands that describe `dnc` itself: shell completions, man pages and the version.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap_complete::Shell;
use dnc_commands::args::OutputFormat;
use dnc_commands::output;
use dnc_core::base::release::{MAX_FEATURE_LEVEL, VERSION};
use serde_json::json;

use super::grammar;
use crate::IS_OPTIMIZED;

/// Arguments of `dnc completions`.
#[derive(clap::Args)]
pub struct CompletionsArgs {
    /// The shell to generate completions for.
    shell: Shell,
}

/// Arguments of `dnc man`.
#[derive(clap::Args)]
pub struct ManArgs {
    /// Write one page for each command to this directory. By default, the main page is printed to stdout.
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
}

/// Arguments of `dnc version`.
#[derive(clap::Args)]
pub struct VersionArgs {
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

// === impl CompletionsArgs ===

impl CompletionsArgs {
    /// Prints the completion script to stdout.
    pub fn run(&self) -> Result<ExitCode> {
        // Buffer the script, because the generator panics on a broken pipe.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut grammar(), "dnc", &mut script);
        output::verbatim(String::from_utf8(script)?.trim_end()).map(|()| ExitCode::SUCCESS)
    }
}

// === impl ManArgs ===

impl ManArgs {
    /// Writes all man pages to `--to`, or prints the main page.
    pub fn run(&self) -> Result<ExitCode> {
        match &self.to {
            Some(dir) => std::fs::create_dir_all(dir)
                .and_then(|()| clap_mangen::generate_to(grammar(), dir))
                .with_context(|| format!("write the man pages to {}", dir.display()))?,
            None => {
                let mut page = Vec::new();
                clap_mangen::Man::new(grammar()).render(&mut page)?;
                output::verbatim(String::from_utf8(page)?.trim_end())?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

// === impl VersionArgs ===

impl VersionArgs {
    /// Prints the release and its highest feature level, which determines whether this binary can join a cluster.
    pub fn run(&self) -> Result<ExitCode> {
        let build = if IS_OPTIMIZED { "" } else { " (unoptimized build, not for production)" };
        let document = json!({ "version": VERSION, "level": MAX_FEATURE_LEVEL, "optimized": IS_OPTIMIZED });
        self.output.print(&document, |_| {
            output::line(format_args!("dnc {VERSION}, feature level {MAX_FEATURE_LEVEL}{build}"))
        })?;
        Ok(ExitCode::SUCCESS)
    }
}
