//! `dnc suppress`: numbers that must not be called, entry by entry.
//!
//! `entry` is one number, `bulk` a file of them that `lines` reads, `size` cuts, `parts` sends and `tally` counts;
//! `search` is what there is, `carry` the export and its import.

mod bulk;
mod carry;
mod entry;
pub(super) mod lines;
mod name;
pub(super) mod parts;
mod preview;
mod search;
pub(super) mod size;
mod tally;

use clap::{Subcommand, ValueEnum};

/// Arguments of `dnc suppress`.
#[derive(clap::Args)]
pub struct SuppressArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
    /// Add a number to the internal DNC list. The opt-out applies to every check as soon as the command succeeds.
    Add(entry::Add),
    /// Remove a number's active opt-outs. `search --removed` still finds them.
    Remove(entry::Remove),
    /// Record that a number's opt-outs were confirmed as still valid.
    Verify(entry::Verify),
    /// Add the numbers in a file to the internal DNC list.
    ///
    /// To resume an interrupted upload, run the same command again with the same file and options. No number is added
    /// twice, and numbers that were removed in the meantime stay removed. To add those again, upload them in a separate
    /// file (--rejects writes one).
    BulkAdd(bulk::BulkAdd),
    /// Remove the opt-outs of the numbers in a file. Accepts the same formats as `bulk-add`.
    BulkRemove(bulk::BulkRemove),
    /// Search opt-outs.
    Search(search::Search),
    /// Export all active opt-outs, ordered by phone number.
    Export(carry::Export),
    /// Import a file written by `export`. Opt-outs keep their IDs, timestamps and all other fields.
    Import(carry::Import),
}

/// Whose wish a suppression is.
#[derive(Clone, Copy, ValueEnum)]
enum Origin {
    /// The consumer asked not to be called. Permanently ends all exemptions for the number.
    Consumer,
    /// Your company decided not to call. Ends no exemptions.
    Company,
}

/// Exit code of a command that did only a part of what it was asked; the rest was named.
pub(super) const IN_PART: u8 = 1;

/// Does what was asked.
pub fn run(asked: SuppressArgs) -> crate::Run {
    Box::pin(async move {
        match asked.act {
            Act::Add(add) => add.run().await,
            Act::Remove(remove) => remove.run().await,
            Act::Verify(verify) => verify.run().await,
            Act::BulkAdd(bulk) => bulk.run().await,
            Act::BulkRemove(bulk) => bulk.run().await,
            Act::Search(search) => search.run().await,
            Act::Export(export) => export.run().await,
            Act::Import(import) => import.run().await,
        }
    })
}

// === impl Origin ===

impl Origin {
    fn word(self) -> String {
        match self {
            Origin::Consumer => "consumer".into(),
            Origin::Company => "company".into(),
        }
    }
}
