//! Adds the mistyped name, and the closest existing one, to the error of a command.
//!
//! A router's error neither echoes an unknown name (it could be a phone number) nor lists the valid ones (the API key
//! may not be allowed to see them). So after a `NOT_FOUND` or `INVALID_ARGUMENT` status, this module lists the names
//! with the user's own key and compares them with the arguments.

use std::time::Duration;

use anyhow::{Error, anyhow};
use clap::{ArgMatches, FromArgMatches};
use dnc_client::Client;
use tonic::Code;

use crate::RouterRejection;
use crate::args::{ClientArgs, own_flags};
use crate::connection::ConnectionSettings;

/// The timeout for connecting, and for listing the existing names.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The similarity, from 0 to 1, that a name needs to be suggested.
const MIN_SIMILARITY: f64 = 0.6;
/// If no name is similar, all names are listed, unless there are more than this.
const MAX_LISTED_NAMES: usize = 8;
const KEYWORDS: [&str; 2] = ["everything", "nothing"];

/// A kind of resource that arguments refer to by name.
#[derive(Clone, Copy)]
enum ResourceKind {
    Registry,
    Tenant,
    Webhook,
}

/// Adds a hint to a command's error if an argument names a resource that does not exist.
pub async fn add_hint(error: Error, arg_matches: &ArgMatches) -> Error {
    let got_no_response =
        matches!(error.downcast_ref(), Some(dnc_client::Error::Status(_) | dnc_client::Error::Unknown { .. }));
    if got_no_response && uses_system_cas(arg_matches) {
        return anyhow!("{error:#}\nhint: if the server has its own CA, pass its ca.crt with --ca");
    }
    let code = error.downcast_ref::<RouterRejection>().map(|rejection| rejection.code);
    if !matches!(code, Some(Code::NotFound | Code::InvalidArgument)) {
        return error;
    }
    for kind in [ResourceKind::Tenant, ResourceKind::Registry, ResourceKind::Webhook] {
        let Some(hint) = unknown_name_hint(kind, arg_matches).await else { continue };
        return match code {
            Some(Code::NotFound) if error.chain().count() == 1 => anyhow!(hint),
            Some(Code::NotFound) => anyhow!("{error}: {hint}"),
            // Something else may be invalid too.
            _ => anyhow!("{error:#}\nhint: {hint}"),
        };
    }
    error
}

fn uses_system_cas(arg_matches: &ArgMatches) -> bool {
    let flags = own_flags(arg_matches).filter(|flags| matches!(flags.try_get_raw("connect_timeout"), Ok(Some(_))));
    let connection = || ConnectionSettings::from_args(&ClientArgs::from_arg_matches(flags?).ok()?).ok();
    connection().is_some_and(|connection| connection.uses_system_cas())
}

/// Returns a hint for the first argument that refers to an unknown resource of this `kind`.
async fn unknown_name_hint(kind: ResourceKind, arg_matches: &ArgMatches) -> Option<String> {
    let (command, _) = arg_matches.subcommand()?;
    let (action, flags) = std::iter::successors(arg_matches.subcommand(), |(_, flags)| flags.subcommand()).last()?;
    let creates_resource = matches!(action, "add" | "add-inbound");
    let name_arg = (command == kind.as_str() && !creates_resource).then_some("name");
    let values_of = |id: &&str| flags.try_get_many::<String>(id).ok().flatten().into_iter().flatten().cloned();
    // `--subscribe` and `--requires` take area codes after the name, or a keyword instead of it.
    let name =
        |text: String| text.split('=').next().map(String::from).filter(|name| !KEYWORDS.contains(&name.as_str()));
    let mut names: Vec<String> = kind.arg_ids().iter().chain(&name_arg).flat_map(values_of).filter_map(name).collect();
    let mut connection = ConnectionSettings::from_args(&ClientArgs::from_arg_matches(flags).ok()?).ok()?;
    if let ResourceKind::Tenant = kind {
        names.splice(..0, connection.tenant.take());
    }
    // Digits alone are an ID, and 7 or more could be a phone number.
    names.retain(|name| name.bytes().filter(u8::is_ascii_digit).count() < name.len().min(7));
    names.first()?;
    let existing = tokio::time::timeout(LOOKUP_TIMEOUT, kind.list_names(&connection.open(LOOKUP_TIMEOUT).ok()?))
        .await
        .ok()?
        .ok()?;
    names.iter().find(|name| !existing.contains(name)).map(|name| not_found_message(kind.as_str(), name, &existing))
}

/// Reports that no `kind` is called `name`, and suggests the closest existing name or lists the choices.
pub fn not_found_message(kind: &str, name: &str, existing: &[String]) -> String {
    let similarity = |other: &String| strsim::normalized_damerau_levenshtein(&name.to_lowercase(), other);
    let nearest = existing.iter().max_by(|candidate, other| similarity(candidate).total_cmp(&similarity(other)));
    let hint = match nearest {
        Some(nearest) if similarity(nearest) >= MIN_SIMILARITY => format!("; did you mean {nearest:?}?"),
        Some(_) if existing.len() <= MAX_LISTED_NAMES => format!("; choose from: {}", existing.join(", ")),
        Some(_) => format!("; see `dnc {kind} list`"),
        None => String::new(),
    };
    format!("there is no {kind} {name:?}{hint}")
}

// === impl ResourceKind ===

impl ResourceKind {
    fn as_str(self) -> &'static str {
        match self {
            ResourceKind::Registry => "registry",
            ResourceKind::Tenant => "tenant",
            ResourceKind::Webhook => "webhook",
        }
    }

    /// The IDs of the arguments that name this kind of resource in any command. `--tenant` is read from the connection
    /// instead.
    fn arg_ids(self) -> &'static [&'static str] {
        match self {
            ResourceKind::Registry => &["registry", "subscribe", "requires", "unsubscribe", "declines"],
            ResourceKind::Tenant => &["owner"],
            ResourceKind::Webhook => &[],
        }
    }

    async fn list_names(self, client: &Client) -> Result<Vec<String>, dnc_client::Error> {
        Ok(match self {
            ResourceKind::Registry => {
                client.list_registries().await?.registries.into_iter().map(|item| item.name).collect()
            }
            ResourceKind::Tenant => client.list_tenants().await?.tenants.into_iter().map(|item| item.name).collect(),
            ResourceKind::Webhook => client.webhooks().await?.webhooks.into_iter().map(|item| item.name).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_similar_names() {
        let existing = ["federal".to_owned(), "internal".to_owned()];
        assert_eq!(
            not_found_message("registry", "Federl", &existing),
            r#"there is no registry "Federl"; did you mean "federal"?"#
        );
        assert_eq!(
            not_found_message("registry", "tx", &existing),
            r#"there is no registry "tx"; choose from: federal, internal"#
        );
        assert_eq!(not_found_message("registry", "tx", &[]), r#"there is no registry "tx""#);
    }
}
