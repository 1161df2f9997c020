//! The commands that describe `dnc` itself: shell completions, man pages and the version.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap_complete::Shell;
use dnc_commands::args::Output;
use dnc_commands::output;
use dnc_core::release::{LEVEL, VERSION};
use serde_json::json;

use super::grammar;
use crate::IS_OPTIMIZED;

/// Arguments of `dnc completions`.
#[derive(clap::Args)]
pub struct Completions {
    /// The shell to generate completions for.
    shell: Shell,
}

/// Arguments of `dnc man`.
#[derive(clap::Args)]
pub struct Man {
    /// Write one page for each command to this directory. By default, the main page is printed to stdout.
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
}

/// Arguments of `dnc version`.
#[derive(clap::Args)]
pub struct Version {
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = Output::Text)]
    output: Output,
}

// === impl Completions ===

impl Completions {
    /// Prints the script.
    pub fn run(&self) -> Result<ExitCode> {
        // Buffer the script, because the generator panics on a broken pipe.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut grammar(), "dnc", &mut script);
        output::line(String::from_utf8(script)?.trim_end()).map(|()| ExitCode::SUCCESS)
    }
}

// === impl Man ===

impl Man {
    /// Writes the pages.
    pub fn run(&self) -> Result<ExitCode> {
        match &self.to {
            Some(dir) => std::fs::create_dir_all(dir)
                .and_then(|()| clap_mangen::generate_to(grammar(), dir))
                .with_context(|| format!("write the man pages to {}", dir.display()))?,
            None => {
                let mut page = Vec::new();
                clap_mangen::Man::new(grammar()).render(&mut page)?;
                output::line(String::from_utf8(page)?.trim_end())?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

// === impl Version ===

impl Version {
    /// Prints the release, and the feature level, which decides whether it can join a cluster.
    pub fn run(&self) -> Result<ExitCode> {
        let build = if IS_OPTIMIZED { "" } else { " (unoptimized build, not for production)" };
        match self.output {
            Output::Text => output::line(format_args!("dnc {VERSION}, feature level {LEVEL}{build}")),
            Output::Json | Output::Jsonl => {
                output::json(&json!({ "version": VERSION, "level": LEVEL, "optimized": IS_OPTIMIZED }))
            }
        }?;
        Ok(ExitCode::SUCCESS)
    }
}
