//! What callers do: check, import, registries, rules, suppressions, exemptions, erasure, tenants, the cluster. Each is a call of the public API and a way to print its answer.
//!
//! Nothing here knows more than any other caller could: routers decide, and retries follow the documented policy of
//! `dnc_client`. Start at the file of the command.

#![allow(missing_docs, reason = "clap would show the comments as help text")]

pub mod advice;
pub mod args;
pub mod audit;
pub mod backup;
mod bar;
pub mod calls;
pub mod check;
pub mod cluster;
pub mod connection;
pub mod doctor;
pub mod encryption;
pub mod erase;
pub mod events;
pub mod exempt;
pub mod health;
pub mod hours;
pub mod import;
pub mod key;
pub mod mistyped;
pub mod output;
pub mod pages;
pub mod policy;
mod progress;
pub mod registry;
mod rejects;
pub mod report;
pub mod review;
pub mod rollout;
pub mod rule;
pub mod scrub;
pub mod shutdown;
pub mod suppress;
pub mod sync;
pub mod tenant;
pub mod versions;
pub mod webhook;
pub mod whole;

use anyhow::Result;
use dnc_client::{Client, Error};
use tonic::Code;

use crate::args::Caller;
use crate::connection::Connection;

/// A command in progress. It is boxed so that its code is compiled in this crate, and not again with the servers.
pub type Run = futures::future::LocalBoxFuture<'static, Result<std::process::ExitCode>>;

/// A router's rejection of a request. Decide by its code; the message is for people.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Rejection {
    /// The gRPC status code.
    pub code: Code,
    message: String,
}

/// A client of the caller's routers, calling for its tenant and with its key.
pub fn client(caller: &Caller) -> Result<Client> {
    Connection::of(caller)?.open(caller.connect_limit)
}

/// A text that keeps to its cell of a table.
pub fn plain(text: &str) -> String {
    if text.is_empty() {
        return "-".into();
    }
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// What a person is told of a failed call. Where the request was at fault the router says what is wrong with it, and the
/// name of the status adds nothing to that.
pub fn explain(error: Error) -> anyhow::Error {
    match &error {
        Error::Status(status) if is_refusal(status.code()) => {
            let message = error.diagnostic().as_ref().map_or_else(|| status.message().to_owned(), advice::text);
            Rejection { code: status.code(), message }.into()
        }
        _ => error.into(),
    }
}

fn is_refusal(code: Code) -> bool {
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
    fn a_refusal_is_told_in_the_words_of_the_router() {
        let refused = explain(Status::not_found("there is no registry of this name").into());
        assert_eq!(refused.to_string(), "there is no registry of this name");
        let failed = explain(Status::unavailable("nobody is there").into()).to_string();
        assert!(failed.contains("unavailable") && failed.contains("nobody is there"), "{failed}");
    }
}
