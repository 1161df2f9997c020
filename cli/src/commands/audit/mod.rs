//! `dnc audit`: the records of checks, changes and calls, and their proofs.

mod keep;
mod records;
mod verify;
mod witness;

use std::process::ExitCode;

use anyhow::Result;

use crate::args::Caller;

/// Arguments of `dnc audit`.
#[derive(clap::Args)]
pub struct AuditArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show whether a log is open, its public key, and the tenant's policy.
    Status(Caller),
    /// Show all that is recorded of a number, in the order of time.
    History(records::History),
    /// Find records by time, call id, verdict or kind.
    Search(records::Search),
    /// Write the proof of a record: one file, which is verified without a cluster.
    Prove(records::Prove),
    /// Verify a proof or a whole archive with the public key alone, or have a router verify its archive.
    ///
    /// Exit code 0: it holds. 1: it does not. 2: it could not be verified.
    Verify(verify::Verify),
    /// Write records as CSV or Parquet.
    Export(records::Export),
    /// Change whether the tenant's checks wait for their records, how long records are kept, and the legal hold.
    Policy(keep::Policy),
    /// Make the tenant's records of a number unreadable for good. All other proofs hold.
    Erase(keep::Erase),
    /// Stop recording. A router that has an archive opens a log again at once: another one, if its archive is empty.
    Close(Caller),
    /// Run a witness: it co-signs a log for as long as that only grows.
    Witness(witness::Witness),
}

/// Does what was asked.
pub async fn run(asked: AuditArgs) -> Result<ExitCode> {
    match asked.command {
        Command::Verify(asked) => return asked.run().await,
        Command::Status(caller) => keep::status(&caller).await,
        Command::History(asked) => asked.run().await,
        Command::Search(asked) => asked.run().await,
        Command::Prove(asked) => asked.run().await,
        Command::Export(asked) => asked.run().await,
        Command::Policy(asked) => asked.run().await,
        Command::Erase(asked) => asked.run().await,
        Command::Close(caller) => keep::close(&caller).await,
        Command::Witness(asked) => asked.run().await,
    }?;
    Ok(ExitCode::SUCCESS)
}
