//! A name that nothing has: which one it was, and the nearest that there is.
//!
//! Routers do not repeat a name, which could be a phone number, nor tell of others, which a key may not be allowed to see. So they
//! are listed here, with the caller's own key.

use std::time::Duration;

use anyhow::{Error, anyhow};
use clap::{ArgMatches, FromArgMatches};
use dnc_client::Client;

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

/// The error of a command; if it is about a name that was typed, with that name and the nearest one.
pub async fn explained(error: Error, typed: &ArgMatches) -> Error {
    about_a_name(&error, typed).await.map_or(error, |sentence| anyhow!(sentence))
}

async fn about_a_name(error: &Error, typed: &ArgMatches) -> Option<String> {
    let said = error.root_cause().to_string();
    let kind = [Kind::Registry, Kind::Tenant, Kind::Webhook].into_iter().find(|kind| kind.is_missing_in(&said))?;
    let (command, _) = typed.subcommand()?;
    let flags = std::iter::successors(Some(typed), |flags| Some(flags.subcommand()?.1)).last()?;
    // The arguments that name one: `name` does so in the commands of its own kind.
    let own = (command == kind.word()).then_some("name");
    let named = |id: &&str| flags.try_get_many::<String>(id).ok().flatten().into_iter().flatten().cloned();
    // `--holds` and `--requires` have areas behind the name, and words that are none.
    let name =
        |text: String| text.split('=').next().map(String::from).filter(|name| !NO_NAMES.contains(&name.as_str()));
    let mut names: Vec<String> = kind.flags().iter().chain(&own).flat_map(named).filter_map(name).collect();
    let mut connection = Connection::of(&Caller::from_arg_matches(flags).ok()?).ok()?;
    if let Kind::Tenant = kind {
        names.splice(..0, connection.tenant.take());
    }
    let known = tokio::time::timeout(LIMIT, kind.names(&connection.open(LIMIT).ok()?)).await;
    let known = known.ok().and_then(Result::ok).unwrap_or_default();
    let name = match &names[..] {
        [name] if !known.contains(name) => name,
        names => names.iter().find(|name| !known.is_empty() && !known.contains(name))?,
    };
    let may_be_a_number = name.bytes().filter(u8::is_ascii_digit).count() >= 7;
    let doing = if error.chain().count() > 1 { format!("{error}: ") } else { String::new() };
    (!may_be_a_number).then(|| format!("{doing}{}", sentence(kind.word(), name, &known)))
}

/// Says that there is no such thing, and what there is.
pub fn sentence(what: &str, name: &str, known: &[String]) -> String {
    let likeness = |other: &String| strsim::normalized_damerau_levenshtein(&name.to_lowercase(), other);
    let nearest = known.iter().max_by(|one, other| likeness(one).total_cmp(&likeness(other)));
    let hint = match nearest {
        Some(nearest) if likeness(nearest) >= ALIKE => format!("; did you mean {nearest:?}?"),
        Some(_) if known.len() <= LISTED => format!("; there are: {}", known.join(", ")),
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
            Kind::Registry => &["registry", "holds", "requires", "drops"],
            Kind::Tenant => &["owner"],
            Kind::Webhook => &[],
        }
    }

    fn is_missing_in(self, said: &str) -> bool {
        let word = self.word();
        let by_position = said.contains(&format!("{word} no. ")) && said.contains("does not exist");
        by_position || said.contains(&format!("no {word} of this name")) || said.contains(&format!("no such {word}"))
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
        assert_eq!(sentence("registry", "tx", &known), r#"there is no registry "tx"; there are: federal, internal"#);
        assert_eq!(sentence("registry", "tx", &[]), r#"there is no registry "tx""#);
    }
}
