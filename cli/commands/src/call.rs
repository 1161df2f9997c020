//! The path from a command's request to its output: connect, call a router, word a failure for the user, and print the
//! response in the selected format.
//!
//! Most commands are one [`call_and_print`] or [`call_and_print_list`]. A command that does more between the steps uses
//! their parts: [`call`], or [`connect`] and [`UserContext`] for several calls, and then
//! [`OutputFormat::print`](crate::args::OutputFormat::print).

use anyhow::{Context, Result};
use dnc_client::{Client, Error};
use serde::Serialize;

use crate::args::ClientArgs;
use crate::{connect, user_error};

/// Converts the error of a call for the user.
pub trait UserContext<T> {
    /// Applies [`user_error`], and prefixes the error with `failure`, such as "failed to list the keys".
    fn user_context(self, failure: &'static str) -> Result<T>;
}

impl<T> UserContext<T> for Result<T, Error> {
    fn user_context(self, failure: &'static str) -> Result<T> {
        self.map_err(user_error).context(failure)
    }
}

/// Connects, and returns the response to `send`. `failure` prefixes the error of the call, but not of connecting.
pub async fn call<T>(
    client_args: &ClientArgs,
    failure: &'static str,
    send: impl AsyncFnOnce(&Client) -> Result<T, Error>,
) -> Result<T> {
    let client = connect(client_args)?;
    send(&client).await.user_context(failure)
}

/// Makes a [`call`], and prints the response as JSON or with `print_text`.
pub async fn call_and_print<T: Serialize>(
    client_args: &ClientArgs,
    failure: &'static str,
    send: impl AsyncFnOnce(&Client) -> Result<T, Error>,
    print_text: impl FnOnce(&T) -> Result<()>,
) -> Result<()> {
    let response = call(client_args, failure, send).await?;
    client_args.output.print(&response, print_text)
}

/// Like [`call_and_print`], for a response whose `items` each get a line in JSON Lines.
pub async fn call_and_print_list<T: Serialize, Item: Serialize>(
    client_args: &ClientArgs,
    failure: &'static str,
    send: impl AsyncFnOnce(&Client) -> Result<T, Error>,
    items: impl FnOnce(&T) -> &[Item],
    print_text: impl FnOnce(&T) -> Result<()>,
) -> Result<()> {
    let response = call(client_args, failure, send).await?;
    client_args.output.print_list(&response, items(&response), print_text)
}

#[cfg(test)]
mod tests {
    use tonic::{Code, Status};

    use super::*;
    use crate::RouterRejection;

    #[test]
    fn failure_precedes_the_router_message_and_keeps_its_code() {
        let result: Result<(), Error> = Err(Status::not_found("there is no such key").into());
        let error = result.user_context("failed to revoke the key").unwrap_err();
        assert_eq!(format!("{error:#}"), "failed to revoke the key: there is no such key");
        assert_eq!(error.downcast_ref::<RouterRejection>().map(|rejection| rejection.code), Some(Code::NotFound));
    }
}
