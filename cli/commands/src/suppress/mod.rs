//! `dnc suppress`: manages suppressions, the entries of the internal DNC list. The command line calls all of them
//! opt-outs, whether a consumer or the company requested them.
//!
//! `entry` handles a single number, and `bulk` a file of numbers. For a file, `upload_id` derives the request ID,
//! `batch_size` decides how it is split, and `summary` prints the result. `search` and `export_import` have the
//! other subcommands.

mod batch_size;
mod bulk;
mod entry;
mod export_import;
mod search;
mod summary;
mod upload_id;

use clap::{Subcommand, ValueEnum};

/// Arguments of `dnc suppress`.
#[derive(clap::Args)]
pub struct SuppressArgs {
    #[command(subcommand)]
    command: SuppressCommand,
}

#[derive(Subcommand)]
enum SuppressCommand {
    /// Add a number to the internal DNC list. The opt-out applies to every check as soon as the command succeeds.
    Add(entry::AddArgs),
    /// Remove a number's active opt-outs. `list --removed` still finds them. For one that was entered by mistake, use `undo`.
    Remove(entry::RemoveArgs),
    /// Undo an opt-out that was entered by mistake, and restore the exemptions that it alone ended.
    Undo(crate::undo::UndoOptOutArgs),
    /// Record that a number's opt-outs were confirmed as still valid.
    Verify(entry::SuppressVerifyArgs),
    /// Add the numbers in a file to the internal DNC list.
    ///
    /// To resume an interrupted upload, run the same command again with the same file and options. No number is added
    /// twice, and numbers that were removed in the meantime stay removed. To add those again, upload them in a separate
    /// file (--rejects writes one).
    BulkAdd(bulk::BulkAddArgs),
    /// Remove the opt-outs of the numbers in a file. Accepts the same formats as `bulk-add`.
    BulkRemove(bulk::BulkRemoveArgs),
    /// Show a number's active opt-outs.
    Show(search::SuppressShowArgs),
    /// List or search opt-outs.
    #[command(name = "list", alias = "search")]
    Search(search::SuppressSearchArgs),
    /// Export all active opt-outs, ordered by phone number.
    Export(export_import::SuppressExportArgs),
    /// Import a file written by `export`. Opt-outs keep their IDs, timestamps and all other fields.
    Import(export_import::SuppressImportArgs),
}

/// The party that requested an opt-out.
#[derive(Clone, Copy, ValueEnum)]
enum Origin {
    /// The consumer asked not to be called. Ends all exemptions for the number.
    Consumer,
    /// Your company decided not to call. Ends no exemptions.
    Company,
}

/// The exit code of a command that succeeded only in part. Its output lists what failed.
pub(super) const EXIT_PARTIAL: u8 = 1;

pub fn run(args: SuppressArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            SuppressCommand::Add(add) => add.run().await,
            SuppressCommand::Remove(remove) => remove.run().await,
            SuppressCommand::Undo(undo) => undo.run().await,
            SuppressCommand::Verify(verify) => verify.run().await,
            SuppressCommand::BulkAdd(bulk) => bulk.run().await,
            SuppressCommand::BulkRemove(bulk) => bulk.run().await,
            SuppressCommand::Show(show) => show.run().await,
            SuppressCommand::Search(search) => search.run().await,
            SuppressCommand::Export(export) => export.run().await,
            SuppressCommand::Import(import) => import.run().await,
        }
    })
}

// === impl Origin ===

impl Origin {
    fn api_name(self) -> String {
        match self {
            Origin::Consumer => "consumer".into(),
            Origin::Company => "company".into(),
        }
    }
}
