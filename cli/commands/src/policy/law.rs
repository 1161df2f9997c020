//! `dnc policy export`, `import` and `undo-import`: the law table of the whole cluster.

use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use dnc_client::Client;
use dnc_proto::v1::{self, LawTableChange, UndoLawImportRequest};

use crate::args::ClientArgs;
use crate::{call, output, sanitize};

/// More than a router accepts, so that its message names the limit.
const MAX_READ_BYTES: u64 = 128 << 10;

#[derive(clap::Args)]
pub struct ExportArgs {
    /// Print this release's table, even if another one was imported.
    #[arg(long)]
    built_in: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct ImportArgs {
    /// The whole table, in the format that `dnc policy export` prints.
    #[arg(required_unless_present = "built_in")]
    file: Option<PathBuf>,
    /// Return to the table that comes with each release.
    #[arg(long, conflicts_with = "file")]
    built_in: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

#[derive(clap::Args)]
pub struct ChangeArgs {
    /// Only show the changes.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before applying changes that allow more calls.
    #[arg(long)]
    allow_loosening: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub async fn export(ExportArgs { built_in, client_args }: ExportArgs) -> Result<()> {
    let send = async |client: &Client| client.get_law_table(v1::GetLawTableRequest { built_in }).await;
    let table = call(&client_args, "failed to read the law table", send).await?;
    client_args.output.print(&table, |table| table.text.lines().try_for_each(output::line))
}

pub async fn import(ImportArgs { file, built_in, change }: ImportArgs) -> Result<()> {
    let text = file.as_deref().map(read_text).transpose()?.unwrap_or_default();
    apply(&change, Some(v1::ImportLawTableRequest { text, built_in, ..Default::default() })).await
}

pub async fn undo(args: ChangeArgs) -> Result<()> {
    apply(&args, None).await
}

fn read_text(path: &Path) -> Result<String> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(MAX_READ_BYTES).read_to_end(&mut bytes))
        .with_context(|| format!("cannot read {}", path.display()))?;
    String::from_utf8(bytes).map_err(|_| anyhow!("{} is not plain text in UTF-8; save it as that", path.display()))
}

/// Previews an import, or else an undo, and applies it to the table that the preview was compared with.
async fn apply(args: &ChangeArgs, import: Option<v1::ImportLawTableRequest>) -> Result<()> {
    let preview = send(args, import.clone(), UndoLawImportRequest { dry_run: true, ..Default::default() }).await?;
    if args.dry_run {
        return args.client_args.output.print(&preview, |preview| print_changes(preview).and(print_result(preview)));
    }
    let must_ask = preview.loosens && !args.allow_loosening;
    if must_ask {
        args.client_args.output.print(&preview, print_changes)?;
        confirm()?;
    }
    let request =
        UndoLawImportRequest { dry_run: false, allow_loosening: preview.loosens, replaces: preview.previous_version };
    let result = send(args, import, request).await?;
    args.client_args.output.print(&result, |result| {
        if !must_ask {
            print_changes(result)?;
        }
        print_result(result)
    })
}

async fn send(
    args: &ChangeArgs,
    import: Option<v1::ImportLawTableRequest>,
    request: UndoLawImportRequest,
) -> Result<LawTableChange> {
    let send = async |client: &Client| match import {
        Some(import) => {
            let UndoLawImportRequest { dry_run, allow_loosening, replaces } = request;
            client.import_law_table(v1::ImportLawTableRequest { dry_run, allow_loosening, replaces, ..import }).await
        }
        None => client.undo_law_import(request).await,
    };
    call(&args.client_args, "failed to change the law table", send).await
}

fn confirm() -> Result<()> {
    if !std::io::stdin().is_terminal() {
        bail!("nothing was changed, because this may allow more calls; if that is right, pass --allow-loosening");
    }
    output::note("This may allow more calls, for all tenants. Type yes to apply it:");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    ensure!(answer.trim().eq_ignore_ascii_case("yes"), "nothing was changed");
    Ok(())
}

fn print_changes(result: &LawTableChange) -> Result<()> {
    for v1::LawRowsChange { place, kind, removed, added, loosens } in &result.changes {
        let effect = if *loosens { ": MAY ALLOW MORE CALLS" } else { "" };
        output::line(format_args!("{} {}{effect}", sanitize(place), sanitize(kind)))?;
        for (sign, rows) in [('-', removed), ('+', added)] {
            rows.iter().try_for_each(|row| output::line(format_args!("  {sign} {}", sanitize(row))))?;
        }
    }
    if result.changes.iter().any(|change| change.kind == "list") {
        output::line("existing registries keep their settings; `dnc registry update` changes them")?;
    }
    Ok(())
}

fn print_result(result: &LawTableChange) -> Result<()> {
    let (old, new) = (sanitize(&result.previous_version), sanitize(&result.version));
    let source = if result.imported { "imported" } else { "built-in" };
    match () {
        () if old == new => output::line(format_args!("the {source} law table {new} already applies")),
        () if result.applied => output::line(format_args!("the {source} law table {new} now applies instead of {old}")),
        () => output::line(format_args!("the {source} law table {new} would replace {old}; nothing was changed")),
    }
}
