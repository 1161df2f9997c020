//! `dnc user`: invites, lists and disables the people who sign in with a password.

use std::process::ExitCode;

use anyhow::Result;
use clap::{Subcommand, ValueEnum};
use dnc_client::Client;
use dnc_proto::v1;

use crate::args::ClientArgs;
use crate::key::RoleArg;
use crate::{call_and_print, call_and_print_list, output};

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
            UserCommand::List { client_args } => list(&client_args).await?,
            UserCommand::Disable { name, client_args } => disable(name, &client_args).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn invite(InviteArgs { name, role, cluster_wide, existing, client_args }: InviteArgs) -> Result<()> {
    let role = role.to_possible_value().expect("clap skips no role").get_name().into();
    let request = v1::InviteUserRequest { name, role, cluster_wide, existing };
    let send = async |client: &Client| client.invite_user(request).await;
    call_and_print(&client_args, "failed to invite the user", send, print_invitation).await
}

async fn list(client_args: &ClientArgs) -> Result<()> {
    call_and_print_list(client_args, "failed to list the users", Client::list_users, |list| &list.users, print_table)
        .await
}

async fn disable(name: String, client_args: &ClientArgs) -> Result<()> {
    let send = async |client: &Client| {
        let user = client.disable_user(v1::DisableUserRequest { name }).await?;
        Ok(v1::UserList { users: vec![user] })
    };
    call_and_print_list(client_args, "failed to disable the user", send, |list| &list.users, print_table).await
}

fn print_invitation(v1::Invitation { link, expires_at, .. }: &v1::Invitation) -> Result<()> {
    output::line(format_args!("append this to the console's address; it works once, until {expires_at}:\n{link}"))
}

fn print_table(list: &v1::UserList) -> Result<()> {
    let rows = list.users.iter().map(|v1::User { name, tenant, role, state }| {
        let tenant = if tenant.is_empty() { "(all)" } else { tenant.as_str() };
        [name.as_str(), role, tenant, state]
    });
    output::table(&["NAME", "ROLE", "TENANT", "STATE"], rows)
}
