//! `dnc suppress`: numbers that must not be called, entry by entry.
//!
//! `entry` is one number, `bulk` a file of them that `lines` reads, `size` cuts, `parts` sends and `tally` counts;
//! `search` is what there is, `carry` the export and its import.

mod bulk;
mod carry;
mod entry;
mod lines;
mod name;
pub(super) mod parts;
mod search;
pub(super) mod size;
mod tally;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Subcommand, ValueEnum};

/// Arguments of `dnc suppress`.
#[derive(clap::Args)]
pub struct SuppressArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
    /// List a number: once this is answered, no check says CLEAR against it.
    Add(entry::Add),
    /// Remove a number's entries, those that stand now; what they were stays findable with `search --removed`.
    Remove(entry::Remove),
    /// Note that somebody made sure that a number's entries still hold.
    Verify(entry::Verify),
    /// List the numbers in a file: one a line, a table whose header names a column of phone numbers, or vCards.
    ///
    /// The same file with the same options is the same request. So a load that was broken off goes on when the command
    /// is run again: what is in counts as such and is not added twice, and numbers that were removed since stay
    /// removed. To list those again, add a file of them alone (--rejects writes one).
    BulkAdd(bulk::BulkAdd),
    /// Remove the entries of the numbers in a file, which may be all that `bulk-add` reads.
    BulkRemove(bulk::BulkRemove),
    /// Find entries.
    Search(search::Search),
    /// Write all entries that stand to a file, in the order of their numbers.
    Export(carry::Export),
    /// Take in a file that was exported: entries keep their ids, times and all else.
    Import(carry::Import),
}

/// Whose wish a suppression is.
#[derive(Clone, Copy, ValueEnum)]
enum Origin {
    /// The person's own.
    Consumer,
    /// The company's.
    Company,
}

/// Exit code of a command that did only a part of what it was asked; the rest was named.
pub(super) const IN_PART: u8 = 1;

/// Does what was asked.
pub async fn run(asked: SuppressArgs) -> Result<ExitCode> {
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
