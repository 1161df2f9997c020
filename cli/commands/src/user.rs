//! `dnc user`: manages the people who sign in with a password.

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
    #[command(name = "add", alias = "invite")]
    Invite(InviteArgs),
    /// Show a user.
    Show {
        /// Email address or username.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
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
    /// End a user's password, second factor, email address and sessions, and create a link with which the user sets a new password.
    Reset {
        /// The user's name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Change a user's role. The password stays.
    Update {
        /// The user's name.
        name: String,
        /// The new role.
        #[arg(long, value_enum)]
        role: RoleArg,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Delete a user, so that the name can be used again. The audit records stay.
    #[command(name = "remove", alias = "delete")]
    Delete {
        /// The user's name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show or change what users need to sign in.
    Policy(PolicyArgs),
}

#[derive(clap::Args)]
struct PolicyArgs {
    /// Whether users need a code from an authenticator app. Those without one set it up at their next sign-in.
    #[arg(long, value_name = "true|false")]
    require_second_factor: Option<bool>,
    /// Whether passwords are turned off, so that people use single sign-on.
    #[arg(long, value_name = "true|false")]
    disable_passwords: Option<bool>,
    /// The policy for all users. By default, it is that of the tenant's users.
    #[arg(long)]
    cluster_wide: bool,
    #[command(flatten)]
    client_args: ClientArgs,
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
    /// The user exists: end the old password and second factor, and apply this role and scope.
    #[arg(long)]
    existing: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: UserArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            UserCommand::Invite(args) => invite(args).await?,
            UserCommand::Show { name, client_args } => show(&name, &client_args).await?,
            UserCommand::List { client_args } => list(&client_args).await?,
            UserCommand::Disable { name, client_args } => disable(name, &client_args).await?,
            UserCommand::Reset { name, client_args } => {
                let send = async |client: &Client| client.reset_user(v1::ResetUserRequest { name }).await;
                call_and_print(&client_args, "failed to reset the user", send, print_invitation).await?;
            }
            UserCommand::Update { name, role, client_args } => {
                let request = v1::UpdateUserRequest { name, role: role_name(role) };
                let send = async |client: &Client| client.update_user(request).await;
                let print = |user: &v1::User| print_table(&v1::UserList { users: vec![user.clone()] });
                call_and_print(&client_args, "failed to change the role", send, print).await?;
            }
            UserCommand::Delete { name, client_args } => {
                let send = async |client: &Client| client.delete_user(v1::DeleteUserRequest { name }).await;
                let print = |user: &v1::User| output::line(format_args!("deleted {} from {}", user.name, scope(user)));
                call_and_print(&client_args, "failed to delete the user", send, print).await?;
            }
            UserCommand::Policy(args) => policy(args).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn invite(InviteArgs { name, role, cluster_wide, existing, client_args }: InviteArgs) -> Result<()> {
    let request = v1::InviteUserRequest { name, role: role_name(role), cluster_wide, existing };
    let send = async |client: &Client| client.invite_user(request).await;
    call_and_print(&client_args, "failed to invite the user", send, print_invitation).await
}

async fn show(name: &str, client_args: &ClientArgs) -> Result<()> {
    let list = crate::call(client_args, "failed to list the users", Client::list_users).await?;
    let user = list.users.into_iter().find(|user| user.name.eq_ignore_ascii_case(name));
    let user = anyhow::Context::context(user, "there is no user with this name; see `dnc user list`")?;
    client_args.output.print(&user, |user| print_table(&v1::UserList { users: vec![user.clone()] }))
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

async fn policy(
    PolicyArgs { require_second_factor, disable_passwords, cluster_wide, client_args }: PolicyArgs,
) -> Result<()> {
    let send = async |client: &Client| match require_second_factor.or(disable_passwords) {
        None => client.get_sign_in_policy(v1::GetSignInPolicyRequest { cluster_wide }).await,
        Some(_) => {
            client
                .patch_sign_in_policy(v1::SignInPolicyPatch { cluster_wide, require_second_factor, disable_passwords })
                .await
        }
    };
    let print = |policy: &v1::SignInPolicy| {
        let users =
            if cluster_wide { "all users" } else { "the tenant's users (cluster-wide users need --cluster-wide)" };
        let factor = if policy.require_second_factor { "required" } else { "optional" };
        let passwords = if policy.disable_passwords { "off" } else { "on" };
        output::line(format_args!("for {users}: passwords are {passwords}, and a second factor is {factor}"))
    };
    call_and_print(&client_args, "failed to read or change the sign-in policy", send, print).await
}

fn role_name(role: RoleArg) -> String {
    role.to_possible_value().expect("clap skips no role").get_name().into()
}

fn scope(v1::User { tenant, .. }: &v1::User) -> String {
    if tenant.is_empty() { "all tenants".into() } else { format!("the tenant {tenant}") }
}

fn print_invitation(invitation: &v1::Invitation) -> Result<()> {
    let v1::Invitation { user, link, url, expires_at, mailed_to, mail_problem } = invitation;
    // Scripts expect the path alone.
    if url.is_empty() || !std::io::IsTerminal::is_terminal(&std::io::stdout()) {
        output::line(format_args!("append this to the console's address; it works once, until {expires_at}:\n{link}"))?;
    } else {
        output::line(format_args!("send this link; it works once, until {expires_at}:\n{url}"))?;
    }
    if let Some(user @ v1::User { name, role, .. }) = user {
        let scope = scope(user);
        let mail = if mailed_to.is_empty() { "" } else { "; the link was also sent by email" };
        output::note(format_args!("{name} has the role {role} for {scope}{mail}"));
    }
    if !mail_problem.is_empty() {
        output::warning(format_args!("the link was not sent by email: {mail_problem}"));
    }
    Ok(())
}

fn print_table(list: &v1::UserList) -> Result<()> {
    let rows = list.users.iter().map(|user| {
        let tenant = if user.tenant.is_empty() { "(all)" } else { user.tenant.as_str() };
        let state = if user.link_expired { "expired" } else { user.state.as_str() };
        let factor = if user.has_second_factor { "yes" } else { "no" };
        [user.name.as_str(), &user.role, tenant, state, factor, user.last_sign_in_at.get(..10).unwrap_or_default()]
    });
    output::table(&["NAME", "ROLE", "TENANT", "STATE", "SECOND FACTOR", "LAST SIGN-IN"], rows)
}
