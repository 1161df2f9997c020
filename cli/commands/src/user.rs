//! `dnc user`: invites, lists and disables the people who sign in with a password.

use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Subcommand, ValueEnum};
use dnc_proto::v1;

use crate::args::{ClientArgs, OutputFormat};
use crate::key::RoleArg;
use crate::{connect, output, user_error};

/// Arguments of `dnc user`.
#[derive(clap::Args)]
pub struct UserArgs {
    #[command(subcommand)]
    command: UserCommand,
}

#[derive(Subcommand)]
enum UserCommand {
    /// Create a one-time link with which a user sets a password.
    Invite(InviteArgs),
    /// List your tenant's users, or all users if your key is cluster-wide.
    List {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Delete a user's password, and end the user's sessions immediately.
    Disable {
        /// The user's name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

#[derive(clap::Args)]
struct InviteArgs {
    /// The name to sign in with, such as an email address.
    name: String,
    /// Role, which determines the user's permissions.
    #[arg(long, value_enum)]
    role: RoleArg,
    /// Give access to all tenants and the shared lists. By default, a user belongs to one tenant.
    #[arg(long)]
    cluster_wide: bool,
    /// The user exists: reset the password, change the role, or enable the user again.
    #[arg(long)]
    existing: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: UserArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            UserCommand::Invite(args) => invite(args).await?,
            UserCommand::List { client_args } => {
                let list = connect(&client_args)?.list_users().await;
                print(&list.map_err(user_error).context("failed to list the users")?, client_args.output)?;
            }
            UserCommand::Disable { name, client_args } => {
                let user = connect(&client_args)?.disable_user(v1::DisableUserRequest { name }).await;
                let users = vec![user.map_err(user_error).context("failed to disable the user")?];
                print(&v1::UserList { users }, client_args.output)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn invite(InviteArgs { name, role, cluster_wide, existing, client_args }: InviteArgs) -> Result<()> {
    let role = role.to_possible_value().expect("clap skips no role").get_name().into();
    let result = connect(&client_args)?.invite_user(v1::InviteUserRequest { name, role, cluster_wide, existing }).await;
    let invitation = result.map_err(user_error).context("failed to invite the user")?;
    let v1::Invitation { link, expires_at, .. } = &invitation;
    match client_args.output {
        OutputFormat::Text => output::line(format_args!(
            "append this to the console's address; it works once, until {expires_at}:\n{link}"
        )),
        _ => output::json(&invitation),
    }
}

fn print(list: &v1::UserList, format: OutputFormat) -> Result<()> {
    let row = |v1::User { name, tenant, role, state }| {
        vec![name, role, if tenant.is_empty() { "(all)".into() } else { tenant }, state]
    };
    match format {
        OutputFormat::Text => {
            output::table(&["NAME", "ROLE", "TENANT", "STATE"], &Vec::from_iter(list.users.iter().cloned().map(row)))
        }
        _ => output::list(format, list, &list.users),
    }
}
