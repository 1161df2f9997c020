//! All entries to a file, and from it.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use dnc_proto::v1::{ExportSuppressionsRequest, ImportSuppressionsHeader};
use serde_json::json;

use super::IN_PART;
use crate::args::{Caller, Output};
use crate::encryption::{Encryption, refuse_encrypted};
use crate::{bar, client, explain, output};

#[derive(clap::Args)]
pub struct Export {
    /// Output file (default: standard output). It gets this name only when the export is complete.
    file: Option<PathBuf>,
    #[command(flatten)]
    encryption: Encryption,
    /// File format (default: from the file extension, or else CSV).
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Only opt-outs in this registry.
    #[arg(long, value_name = "NAME", default_value = "")]
    registry: String,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Import {
    /// File written by `dnc suppress export`.
    file: PathBuf,
    /// File format (default: from the file extension).
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Import all opt-outs into this registry. By default, each goes into the registry named in the file.
    #[arg(long, value_name = "NAME", default_value = "")]
    registry: String,
    #[command(flatten)]
    caller: Caller,
}

/// The form of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Format {
    /// Comma-separated values with a header row.
    Csv,
    /// One JSON object per line.
    Jsonl,
}

// === impl Format ===

impl Format {
    fn word(self) -> String {
        match self {
            Format::Csv => "csv".into(),
            Format::Jsonl => "jsonl".into(),
        }
    }

    /// What the name of a file says.
    fn of(path: &Path) -> Option<Format> {
        match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "csv" => Some(Format::Csv),
            "jsonl" | "ndjson" => Some(Format::Jsonl),
            _ => None,
        }
    }
}

// === impl Export ===

impl Export {
    pub async fn run(self) -> Result<ExitCode> {
        let format = self.format.or_else(|| self.file.as_deref().and_then(Format::of)).unwrap_or(Format::Csv);
        let request = ExportSuppressionsRequest { format: format.word(), registry: self.registry };
        let client = client(&self.caller)?;
        let pieces = client.export_suppressions(request).await.map_err(explain).context("export failed")?;
        self.encryption.create(self.file)?.receive(pieces, |piece| piece.chunk, self.caller.output).await?;
        Ok(ExitCode::SUCCESS)
    }
}

// === impl Import ===

impl Import {
    pub async fn run(self) -> Result<ExitCode> {
        refuse_encrypted(&self.file)?;
        let Some(format) = self.format.or_else(|| Format::of(&self.file)) else {
            bail!("{}: unknown file extension; pass --format csv or --format jsonl", self.file.display());
        };
        let metadata = std::fs::metadata(&self.file).with_context(|| format!("cannot read {}", self.file.display()))?;
        let header = ImportSuppressionsHeader { format: format.word(), registry: self.registry };
        let bar = bar::bytes(metadata.len());
        let client = client(&self.caller)?;
        let done = client.import_suppressions(header, &self.file, |sent| bar.set_position(sent)).await;
        bar.finish_and_clear();
        let done = done.map_err(explain).context("import failed")?;
        match self.caller.output {
            Output::Json | Output::Jsonl => {
                let lines = done.refused_lines.iter().map(|line| json!({ "line": line.line, "error": line.error }));
                output::json(&json!({
                    "entries": done.entries, "added": done.added, "unchanged": done.unchanged, "ended": done.ended,
                    "refused": done.refused, "refused_lines": lines.collect::<Vec<_>>(),
                }))?;
            }
            Output::Text => {
                for line in &done.refused_lines {
                    output::line(format_args!("line {}: rejected: {}", line.line, line.error))?;
                }
                let shown = output::thousands;
                output::line(format_args!(
                    "{} entries: {} added, {} already present, {} expired, {} rejected",
                    shown(done.entries),
                    shown(done.added),
                    shown(done.unchanged),
                    shown(done.ended),
                    shown(done.refused)
                ))?;
            }
        }
        Ok(ExitCode::from(if done.refused == 0 { 0 } else { IN_PART }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_of_a_file_is_in_its_name() {
        assert_eq!(Format::of(Path::new("a/b.CSV")), Some(Format::Csv));
        assert_eq!(Format::of(Path::new("b.ndjson")), Some(Format::Jsonl));
        assert_eq!(Format::of(Path::new("b.txt")), None);
    }
}
