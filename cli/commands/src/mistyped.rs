//! Adds the mistyped name, and the closest existing one, to the error of a command.
//!
//! Routers do not echo a name, which could be a phone number, or list others, which the key may not be allowed to see. So after a
//! `NOT_FOUND` or `INVALID_ARGUMENT` status, the names are listed here with the user's own key and compared with the arguments.

use std::time::Duration;

use anyhow::{Error, anyhow};
use clap::{ArgMatches, FromArgMatches};
use dnc_client::Client;
use tonic::Code;

use crate::Rejection;
use crate::args::Caller;
use crate::connection::Connection;

/// Time to list the names that there are.
const LIMIT: Duration = Duration::from_secs(1);
/// How alike a name must be to be offered, from 0 to 1.
const ALIKE: f64 = 0.6;
/// How many names are listed where none is alike.
const LISTED: usize = 8;
const NO_NAMES: [&str; 2] = ["everything", "nothing"];

/// What has a name.
#[derive(Clone, Copy)]
enum Kind {
    Registry,
    Tenant,
    Webhook,
}

/// The error of a command, with the name that does not exist if an argument has one.
pub async fn explained(error: Error, typed: &ArgMatches) -> Error {
    let code = error.downcast_ref::<Rejection>().map(|rejection| rejection.code);
    if !matches!(code, Some(Code::NotFound | Code::InvalidArgument)) {
        return error;
    }
    for kind in [Kind::Tenant, Kind::Registry, Kind::Webhook] {
        let Some(hint) = unknown_name(kind, typed).await else { continue };
        return match code {
            Some(Code::NotFound) if error.chain().count() == 1 => anyhow!(hint),
            Some(Code::NotFound) => anyhow!("{error}: {hint}"),
            // Something else may be invalid too.
            _ => anyhow!("{error:#}\nhint: {hint}"),
        };
    }
    error
}

/// A message about the first argument that names a `kind` that the router does not list.
async fn unknown_name(kind: Kind, typed: &ArgMatches) -> Option<String> {
    let (command, _) = typed.subcommand()?;
    let (action, flags) = std::iter::successors(typed.subcommand(), |(_, flags)| flags.subcommand()).last()?;
    let is_new = matches!(action, "create" | "add" | "add-inbound");
    let own = (command == kind.word() && !is_new).then_some("name");
    let named = |id: &&str| flags.try_get_many::<String>(id).ok().flatten().into_iter().flatten().cloned();
    // `--holds` and `--requires` take area codes after the name, or a keyword instead of it.
    let name =
        |text: String| text.split('=').next().map(String::from).filter(|name| !NO_NAMES.contains(&name.as_str()));
    let mut names: Vec<String> = kind.flags().iter().chain(&own).flat_map(named).filter_map(name).collect();
    let mut connection = Connection::of(&Caller::from_arg_matches(flags).ok()?).ok()?;
    if let Kind::Tenant = kind {
        names.splice(..0, connection.tenant.take());
    }
    // Digits alone are an ID, and 7 or more could be a phone number.
    names.retain(|name| name.bytes().filter(u8::is_ascii_digit).count() < name.len().min(7));
    names.first()?;
    let known = tokio::time::timeout(LIMIT, kind.names(&connection.open(LIMIT).ok()?)).await.ok()?.ok()?;
    names.iter().find(|name| !known.contains(name)).map(|name| sentence(kind.word(), name, &known))
}

/// Says that there is no such thing, and what there is.
pub fn sentence(what: &str, name: &str, known: &[String]) -> String {
    let likeness = |other: &String| strsim::normalized_damerau_levenshtein(&name.to_lowercase(), other);
    let nearest = known.iter().max_by(|one, other| likeness(one).total_cmp(&likeness(other)));
    let hint = match nearest {
        Some(nearest) if likeness(nearest) >= ALIKE => format!("; did you mean {nearest:?}?"),
        Some(_) if known.len() <= LISTED => format!("; choose from: {}", known.join(", ")),
        Some(_) => format!("; see `dnc {what} list`"),
        None => String::new(),
    };
    format!("there is no {what} {name:?}{hint}")
}

// === impl Kind ===

impl Kind {
    fn word(self) -> &'static str {
        match self {
            Kind::Registry => "registry",
            Kind::Tenant => "tenant",
            Kind::Webhook => "webhook",
        }
    }

    /// The arguments that name one in any command. `--tenant` is the connection's.
    fn flags(self) -> &'static [&'static str] {
        match self {
            Kind::Registry => &["registry", "holds", "requires", "drops", "declines"],
            Kind::Tenant => &["owner"],
            Kind::Webhook => &[],
        }
    }

    async fn names(self, client: &Client) -> Result<Vec<String>, dnc_client::Error> {
        Ok(match self {
            Kind::Registry => client.list_registries().await?.registries.into_iter().map(|one| one.name).collect(),
            Kind::Tenant => client.list_tenants().await?.tenants.into_iter().map(|one| one.name).collect(),
            Kind::Webhook => client.webhooks().await?.webhooks.into_iter().map(|one| one.name).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_offered_only_if_it_is_alike() {
        let known = ["federal".to_owned(), "internal".to_owned()];
        assert_eq!(sentence("registry", "Federl", &known), r#"there is no registry "Federl"; did you mean "federal"?"#);
        assert_eq!(sentence("registry", "tx", &known), r#"there is no registry "tx"; choose from: federal, internal"#);
        assert_eq!(sentence("registry", "tx", &[]), r#"there is no registry "tx""#);
    }
}
