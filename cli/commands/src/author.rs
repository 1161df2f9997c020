//! The default of `--by`, the name that a change is recorded under.

use anyhow::Result;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, FromArgMatches};

use crate::args::{ClientArgs, own_flags};
use crate::connection::ConnectionSettings;
use crate::{RouterRejection, UserContext};

/// The ID of each `--by` that gets this default.
pub const ID: &str = "author";

/// The name to use if the command has a `--by` that was not given: that of the API key, or else the login name.
pub async fn default_name(matches: &ArgMatches) -> Result<Option<String>> {
    let Some(flags) = own_flags(matches) else { return Ok(None) };
    if flags.try_get_raw(ID).is_err() || flags.value_source(ID) != Some(ValueSource::DefaultValue) {
        return Ok(None);
    }
    // Some dry runs need no router.
    if matches!(flags.try_get_one("dry_run"), Ok(Some(true))) {
        return Ok(Some(login_name()));
    }
    let client_args = ClientArgs::from_arg_matches(flags)?;
    let connection = ConnectionSettings::from_args(&client_args)?;
    if connection.api_key()?.is_none() {
        return Ok(Some(login_name()));
    }
    // An outage must not change the name, because an interrupted import resumes only with the same options.
    let identity = connection.open(client_args.connect_timeout)?.get_identity().await;
    match identity.user_context("failed to look up the API key's name") {
        Ok(identity) => Ok(Some(identity.name)),
        Err(error) if is_unsupported(&error) => Ok(Some(login_name())),
        Err(error) => Err(error),
    }
}

/// An older router rejects the request in either way, and so does any for a role that can change nothing.
fn is_unsupported(error: &anyhow::Error) -> bool {
    let code = error.downcast_ref::<RouterRejection>().map(|rejection| rejection.code);
    matches!(code, Some(tonic::Code::Unimplemented | tonic::Code::PermissionDenied))
}

/// Makes `name` the default of `--by` in a command and its subcommands.
pub fn with_default(command: Command, name: &'static str) -> Command {
    command
        .mut_args(|arg| if arg.get_id() == ID { arg.default_value(name) } else { arg })
        .mut_subcommands(|command| with_default(command, name))
}

pub(crate) fn login_name() -> String {
    std::env::var("USER").ok().filter(|name| !name.trim().is_empty()).unwrap_or_else(|| "dnc".into())
}
