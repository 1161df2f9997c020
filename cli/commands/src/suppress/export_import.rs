//! `dnc suppress export` and `import`: write all opt-outs to a file, and read them back.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use dnc_client::Client;
use dnc_proto::v1::{ExportSuppressionsRequest, ImportSuppressionsHeader};
use serde_json::json;

use super::EXIT_PARTIAL;
use crate::args::ClientArgs;
use crate::encryption::{EncryptionArgs, reject_encrypted};
use crate::{bar, call, output};

#[derive(clap::Args)]
pub struct SuppressExportArgs {
    /// Output file (default: standard output). It gets this name only when the export is complete.
    file: Option<PathBuf>,
    #[command(flatten)]
    encryption: EncryptionArgs,
    /// File format (default: from the file extension, or else CSV).
    #[arg(long, value_enum)]
    format: Option<ExportFormat>,
    /// Only opt-outs in this registry.
    #[arg(long, value_name = "NAME", default_value = "")]
    registry: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct SuppressImportArgs {
    /// File written by `dnc suppress export`.
    file: PathBuf,
    /// File format (default: from the file extension).
    #[arg(long, value_enum)]
    format: Option<ExportFormat>,
    /// Import all opt-outs into this registry. By default, each goes into the registry named in the file.
    #[arg(long, value_name = "NAME", default_value = "")]
    registry: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// The format of an export file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum ExportFormat {
    /// Comma-separated values with a header row.
    Csv,
    /// One JSON object per line.
    Jsonl,
}

// === impl ExportFormat ===

impl ExportFormat {
    fn api_name(self) -> String {
        match self {
            ExportFormat::Csv => "csv".into(),
            ExportFormat::Jsonl => "jsonl".into(),
        }
    }

    /// Infers the format from the file extension.
    fn from_path(path: &Path) -> Option<ExportFormat> {
        match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "csv" => Some(ExportFormat::Csv),
            "jsonl" | "ndjson" => Some(ExportFormat::Jsonl),
            _ => None,
        }
    }
}

// === impl SuppressExportArgs ===

impl SuppressExportArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let format =
            self.format.or_else(|| self.file.as_deref().and_then(ExportFormat::from_path)).unwrap_or(ExportFormat::Csv);
        let request = ExportSuppressionsRequest { format: format.api_name(), registry: self.registry };
        let send = async |client: &Client| client.export_suppressions(request).await;
        let stream = call(&self.client_args, "export failed", send).await?;
        self.encryption
            .create_writer(self.file)?
            .write_stream(stream, |message| message.chunk, self.client_args.output)
            .await?;
        Ok(ExitCode::SUCCESS)
    }
}

// === impl SuppressImportArgs ===

impl SuppressImportArgs {
    pub async fn run(self) -> Result<ExitCode> {
        reject_encrypted(&self.file)?;
        let Some(format) = self.format.or_else(|| ExportFormat::from_path(&self.file)) else {
            bail!("{}: unknown file extension; pass --format csv or --format jsonl", self.file.display());
        };
        let metadata = std::fs::metadata(&self.file).with_context(|| format!("cannot read {}", self.file.display()))?;
        let header = ImportSuppressionsHeader { format: format.api_name(), registry: self.registry };
        let bar = bar::bytes(metadata.len());
        let send = async |client: &Client| {
            let result = client.import_suppressions(header, &self.file, |sent| bar.set_position(sent)).await;
            bar.finish_and_clear();
            result
        };
        let result = call(&self.client_args, "import failed", send).await?;
        let lines: Vec<_> =
            result.refused_lines.iter().map(|line| json!({ "line": line.line, "error": line.error })).collect();
        let document = json!({
            "entries": result.entries, "added": result.added, "unchanged": result.unchanged, "ended": result.ended,
            "refused": result.refused, "refused_lines": lines,
        });
        self.client_args.output.print(&document, |_| {
            for line in &result.refused_lines {
                output::line(format_args!("line {}: rejected: {}", line.line, line.error))?;
            }
            let thousands = output::thousands;
            output::line(format_args!(
                "{} entries: {} added, {} already present, {} expired, {} rejected",
                thousands(result.entries),
                thousands(result.added),
                thousands(result.unchanged),
                thousands(result.ended),
                thousands(result.refused)
            ))
        })?;
        Ok(ExitCode::from(if result.refused == 0 { 0 } else { EXIT_PARTIAL }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_is_inferred_from_the_extension() {
        assert_eq!(ExportFormat::from_path(Path::new("a/b.CSV")), Some(ExportFormat::Csv));
        assert_eq!(ExportFormat::from_path(Path::new("b.ndjson")), Some(ExportFormat::Jsonl));
        assert_eq!(ExportFormat::from_path(Path::new("b.txt")), None);
    }
}
