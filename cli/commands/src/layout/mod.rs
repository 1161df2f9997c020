//! `dnc layout`: saves, shows and deletes layouts, which say what the columns of a file mean.

pub mod dispositions;
mod flags;
mod questions;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::builder::PossibleValue;
use dnc_api::layouts::{kind_name, parse_kind, to_proto};
use dnc_files::{Field, Layout, NO_SAVED_LAYOUT};
use dnc_proto::v1;

pub(crate) use self::flags::{LayoutFlags, TableFlags, saved_layouts};
pub(crate) use self::questions::{ask, proposed_command};
use crate::args::{ClientArgs, OutputFormat};
use crate::exempt::BasisArg;
use crate::{connect, output, sanitize, upload, user_error};

/// Arguments of `dnc layout`.
#[derive(clap::Args)]
pub struct LayoutArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Save the layout of a file under a name. Later files with the same header get it.
    #[command(name = "add", alias = "save")]
    Save(Box<SaveArgs>),
    /// List the saved layouts.
    List(ClientArgs),
    /// Show what a saved layout does with each column, and its options.
    Show(NameArgs),
    /// Delete a saved layout.
    #[command(name = "remove", alias = "delete")]
    Delete(NameArgs),
}

#[derive(clap::Args)]
struct NameArgs {
    /// Name of the layout.
    name: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct SaveArgs {
    /// Name of the layout. An existing one is replaced; to extend it instead, also pass --layout NAME.
    name: String,
    /// A file with this layout. It is not imported.
    file: PathBuf,
    /// Kind of file.
    #[arg(long, value_parser = [PossibleValue::new("opt_outs").alias("opt-outs"), "removals".into(), "exemptions".into(), "calls".into(), "leads".into(), "reassigned".into(), "deactivations".into()])]
    kind: String,
    /// For exemptions: the basis of the dates in a `since` column.
    #[arg(long, value_enum)]
    basis: Option<BasisArg>,
    /// For leads: also block the rows that the file's opt-in, consent and status columns mark.
    #[arg(long)]
    apply_do_not_call: bool,
    #[command(flatten)]
    flags: LayoutFlags,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: LayoutArgs) -> crate::CommandFuture {
    const NOT_FOUND: &str = "there is no layout of this name; see `dnc layout list`";
    Box::pin(async move {
        match args.command {
            Command::Save(args) => args.run().await?,
            Command::List(client_args) => {
                print_list(saved_layouts(&connect(&client_args)?, Duration::ZERO).await?, client_args.output)?
            }
            Command::Show(NameArgs { name, client_args }) => {
                let layouts = saved_layouts(&connect(&client_args)?, Duration::ZERO).await?;
                print(layouts.into_iter().find(|layout| layout.name == name).context(NOT_FOUND)?, client_args.output)?
            }
            Command::Delete(NameArgs { name, client_args }) => {
                let response = connect(&client_args)?.delete_layout(&name).await.map_err(user_error)?;
                ensure!(response.deleted, NOT_FOUND);
                client_args.output.print(&response, |_| output::line(format_args!("deleted layout {name}")))?
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

impl SaveArgs {
    async fn run(self) -> Result<()> {
        let (mut file, _) =
            self.flags.open(&self.file, parse_kind(&self.kind.replace('-', "_"))?, &self.client_args, false).await?;
        let choices = &mut file.read_options.layout;
        (choices.applies_flags, choices.formats.basis) = (self.apply_do_not_call, BasisArg::name(self.basis));
        if choices.name.is_empty() {
            choices.name = NO_SAVED_LAYOUT.into();
        }
        ask(&file.name, &mut file.content, &mut file.read_options, /* client */ None).await?;
        let inspection = dnc_files::inspect(&file.name, file.content, &file.read_options)?;
        if let Some(problem) = inspection.problem {
            bail!(problem);
        }
        upload::print_notes(&inspection.notes);
        if file.read_options.sheet.is_some() {
            output::warning("a layout does not include --sheet; pass it with each file");
        }
        let layout = Layout { name: self.name, ..inspection.layout };
        save(&connect(&self.client_args)?, layout.clone()).await?;
        print(layout, self.client_args.output)
    }
}

async fn save(client: &dnc_client::Client, layout: Layout) -> Result<()> {
    let has_values = |layout: &v1::Layout| layout.columns.iter().any(|column| !column.values.is_empty());
    let v1::SavedLayout { name, layout } = to_proto(layout);
    let needs_values = layout.as_ref().is_some_and(has_values);
    let stored = client.save_layout(v1::SaveLayoutRequest { name, layout }).await.map_err(user_error)?;
    ensure!(
        stored.layout.as_ref().is_some_and(has_values) == needs_values,
        "the layout was saved without the meanings of its values; upgrade the cluster, and save it again"
    );
    Ok(())
}

/// The flags that give a file this layout.
fn options(layout: &Layout) -> String {
    let Layout { default_country, formats, .. } = layout;
    let basis = (!formats.basis.is_empty()).then(|| format!("--basis {}", formats.basis.replace('_', "-")));
    let country = (*default_country > 1).then(|| format!("--default-country {default_country}"));
    Vec::from_iter([questions::flags(&layout.choices())].into_iter().chain(basis).chain(country)).join(" ")
}

fn filters(layout: &Layout) -> String {
    layout.filters.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}

fn print(layout: Layout, format: OutputFormat) -> Result<()> {
    format.print(&to_proto(layout.clone()), |_| print_details(&layout))
}

fn print_details(layout: &Layout) -> Result<()> {
    let formats = layout.formats.clone();
    let fields = [
        ("saved layout", layout.name.clone()),
        ("kind", kind_name(layout.kind).to_owned()),
        ("rows", filters(layout)),
        ("time format", formats.time_format),
        ("time zone", formats.time_zone),
        ("dial prefix", formats.dial_prefix),
        ("basis", formats.basis),
        ("country code", layout.default_country.to_string()),
        ("notes without a reader", Vec::from_iter(layout.notes_without_reader.iter().cloned()).join(", ")),
        ("options", options(layout)),
    ];
    output::nonempty_fields(fields)?;
    print_columns(&layout.meanings())
}

pub(crate) fn print_columns(columns: &[(String, String)]) -> Result<()> {
    if columns.is_empty() {
        return Ok(());
    }
    let rows = columns.iter().map(|(name, meaning)| [sanitize(name), meaning.clone()]);
    output::Table::new(&["COLUMN", "MEANING"], rows).keep_blanks().print()
}

fn print_list(layouts: Vec<Layout>, format: OutputFormat) -> Result<()> {
    let response = v1::ListLayoutsResponse { layouts: layouts.iter().cloned().map(to_proto).collect() };
    let row = |layout: &Layout| {
        let phones: Vec<_> = layout.indexes(Field::PhoneNumber).into_iter().map(|index| layout.label(index)).collect();
        [layout.name.clone(), kind_name(layout.kind).to_owned(), phones.join(", "), filters(layout)]
    };
    format.print_list(&response, &response.layouts, |_| {
        output::table(&["NAME", "KIND", "PHONE COLUMNS", "ROWS"], layouts.iter().map(row))
    })
}
