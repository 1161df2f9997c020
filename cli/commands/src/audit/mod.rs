//! `dnc audit`: the records of checks, changes and calls, and their proofs.

mod evidence;
mod manage;
pub mod omissions;
mod records;
mod sentences;
pub mod verify;

use std::process::ExitCode;

use crate::args::ClientArgs;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Show whether the audit log is open, its public key, and the tenant's audit policy.
    Status(ClientArgs),
    /// Show all records for a phone number, oldest first.
    History(records::HistoryArgs),
    /// Write the evidence for a phone number, such as for a demand letter: a printable page and a proof file.
    Evidence(evidence::EvidenceArgs),
    /// Search records by time, call ID, verdict or kind.
    Search(records::SearchArgs),
    /// Write the proof of a record: one file that anyone can verify without a cluster.
    Prove(records::ProveArgs),
    /// Verify a proof or an archive offline with the public key, or have a router verify its archive.
    ///
    /// Exit code 0: valid. 1: invalid. 2: could not be verified.
    Verify(verify::VerifyArgs),
    /// Export records as CSV or Parquet.
    Export(records::ExportArgs),
    /// Change the tenant's audit policy: recording mode, retention and legal hold.
    Policy(manage::AuditPolicyArgs),
    /// Permanently erase the tenant's audit records for a phone number. All other proofs remain valid.
    Erase(manage::AuditEraseArgs),
    /// Bring the archive's index by number up to date now, and rebuild damaged parts. Routers also index in the
    /// background.
    Index(ClientArgs),
    /// Close the audit log and stop recording.
    ///
    /// First remove audit.place from all routers. A router that still has an archive immediately reopens the log, or
    /// opens a new one if its archive is empty or an older copy.
    Close(ClientArgs),
}

pub fn run(command: Command) -> crate::CommandFuture {
    Box::pin(async move {
        match command {
            Command::Verify(command) => return command.run().await,
            Command::Status(client_args) => manage::status(&client_args).await,
            Command::History(command) => command.run().await,
            Command::Evidence(command) => command.run().await,
            Command::Index(client_args) => manage::index(&client_args).await,
            Command::Search(command) => command.run().await,
            Command::Prove(command) => command.run().await,
            Command::Export(command) => command.run().await,
            Command::Policy(command) => command.run().await,
            Command::Erase(command) => command.run().await,
            Command::Close(client_args) => manage::close(&client_args).await,
        }?;
        Ok(ExitCode::SUCCESS)
    })
}
