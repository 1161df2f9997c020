//! The client commands of `dnc`, one module each. A command calls the public API and prints the response.
//!
//! The commands have no more information than any other client: routers make the decisions, and retries follow the
//! documented policy of `dnc_client`. Start at [`call_and_print`].

pub mod advice;
pub mod args;
pub mod atomic_output;
pub mod audit;
pub mod author;
pub mod backup;
mod bar;
mod call;
pub mod calls;
pub mod check;
pub mod cluster;
pub mod connection;
pub mod doctor;
pub mod encryption;
pub mod erase;
pub mod events;
pub mod exempt;
pub mod ftc;
pub mod health;
pub mod hours;
pub mod import;
pub mod imports;
pub mod key;
pub mod layout;
pub mod leads;
pub mod mistyped;
pub mod output;
pub mod pages;
mod period;
pub mod policy;
mod progress;
pub mod reassigned;
pub mod registry;
mod rejects;
pub mod report;
pub mod review;
pub mod rollout;
pub mod rule;
pub mod scrub;
pub mod shutdown;
pub mod status;
pub mod suppress;
pub mod sync;
mod table;
pub mod tenant;
mod undo;
mod upload;
pub mod user;
pub mod versions;
pub mod webhook;
mod wrap;

use anyhow::Result;
use dnc_client::{Client, Error};
use tonic::Code;

use crate::args::ClientArgs;
pub use crate::call::{UserContext, call, call_and_print, call_and_print_list};
use crate::connection::ConnectionSettings;

/// A command in progress. It is boxed so that its code is compiled in this crate, and not again with the servers.
pub type CommandFuture = futures::future::LocalBoxFuture<'static, Result<std::process::ExitCode>>;

/// A router's rejection of a request. Branch on its code: the message is only for display.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct RouterRejection {
    /// The gRPC status code.
    pub code: Code,
    message: String,
}

/// Connects to the configured routers, with the configured tenant and API key.
pub fn connect(client_args: &ClientArgs) -> Result<Client> {
    ConnectionSettings::from_args(client_args)?.open(client_args.connect_timeout)
}

/// Makes `text` safe for the terminal: control characters become spaces, and an empty string becomes `-`.
pub fn sanitize(text: &str) -> String {
    if text.is_empty() {
        return "-".into();
    }
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Converts a failed call into an error for the user. If the request was at fault, only the router's message is shown,
/// because the status name adds nothing.
pub fn user_error(error: Error) -> anyhow::Error {
    match &error {
        Error::Status(status) if is_rejection(status.code()) => {
            let message = error.diagnostic().as_ref().map_or_else(|| status.message().to_owned(), advice::render);
            RouterRejection { code: status.code(), message }.into()
        }
        _ => error.into(),
    }
}

fn is_rejection(code: Code) -> bool {
    matches!(
        code,
        Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::FailedPrecondition
            | Code::Aborted
            | Code::Unauthenticated
            | Code::PermissionDenied
    )
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;

    #[test]
    fn rejection_shows_only_the_router_message() {
        let rejected = user_error(Status::not_found("there is no registry of this name").into());
        assert_eq!(rejected.to_string(), "there is no registry of this name");
        let failed = user_error(Status::unavailable("connection refused").into()).to_string();
        assert!(failed.contains("unavailable") && failed.contains("connection refused"), "{failed}");
    }
}
