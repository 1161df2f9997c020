//! `dnc audit`: the records of checks, changes and calls, and their proofs.

mod evidence;
mod keep;
pub mod omissions;
mod records;
pub mod verify;

use std::process::ExitCode;

use crate::args::Caller;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Show whether the audit log is open, its public key, and the tenant's audit policy.
    Status(Caller),
    /// Show all records for a phone number, oldest first.
    History(records::History),
    /// Write the evidence for a phone number, such as for a demand letter: a printable page and a proof file.
    Evidence(evidence::Evidence),
    /// Search records by time, call ID, verdict or kind.
    Search(records::Search),
    /// Write the proof of a record: one file that anyone can verify without a cluster.
    Prove(records::Prove),
    /// Verify a proof or an archive offline with the public key, or have a router verify its archive.
    ///
    /// Exit code 0: valid. 1: invalid. 2: could not be verified.
    Verify(verify::Verify),
    /// Export records as CSV or Parquet.
    Export(records::Export),
    /// Change the tenant's audit policy: recording mode, retention and legal hold.
    Policy(keep::Policy),
    /// Permanently erase the tenant's audit records for a phone number. All other proofs remain valid.
    Erase(keep::Erase),
    /// Bring the archive's index by number up to date now, and rebuild damaged parts. Routers also index in the background.
    Index(Caller),
    /// Close the audit log and stop recording.
    ///
    /// First remove audit.place from all routers. A router that still has an archive immediately reopens the log, or
    /// opens a new one if its archive is empty or an older copy.
    Close(Caller),
}

/// Does what was asked.
pub fn run(asked: Command) -> crate::Run {
    Box::pin(async move {
        match asked {
            Command::Verify(asked) => return asked.run().await,
            Command::Status(caller) => keep::status(&caller).await,
            Command::History(asked) => asked.run().await,
            Command::Evidence(asked) => asked.run().await,
            Command::Index(caller) => keep::index(&caller).await,
            Command::Search(asked) => asked.run().await,
            Command::Prove(asked) => asked.run().await,
            Command::Export(asked) => asked.run().await,
            Command::Policy(asked) => asked.run().await,
            Command::Erase(asked) => asked.run().await,
            Command::Close(caller) => keep::close(&caller).await,
        }?;
        Ok(ExitCode::SUCCESS)
    })
}
