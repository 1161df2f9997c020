//! One number, asked of the place where a registry's list comes from: for checking the list against its origin.
//!
//! It changes nothing and answers no check. The origin says so by JSON with one of the fields [`FIELDS`], or by its
//! status alone: 404 for a number that is not listed, 200 without a body for one that is.

use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Cause, Verdict};
use dnc_remote::{Location, SourceError, client};
use futures::StreamExt;
use reqwest::{Response, StatusCode, Url};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::Syncs;
use super::error::Error;
use super::source::ask;

/// Stands in a lookup URL for the digits of the number.
const NUMBER: &str = "{number}";
/// Fields of an origin's answer that say whether a number is listed; the first that is there counts.
const FIELDS: [&str; 4] = ["listed", "on_dnc_list", "is_on_dnc", "registered"];
/// Largest answer of an origin, bytes.
const MAX_ANSWER: usize = 64 << 10;

/// What the origin and this cluster say of a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LookupResult {
    /// The registry.
    pub registry: String,
    /// The number.
    pub number: PhoneNumber,
    /// Whether the origin lists it.
    pub origin: bool,
    /// What the registry's list says here.
    pub here: ListedHere,
}

/// What a registry's list says of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListedHere {
    /// It lists it.
    Listed,
    /// It covers it, and does not list it.
    NotListed,
    /// It does not cover it, or the tenant does not hold it.
    NotCovered,
    /// Too few replicas answered.
    Unavailable,
}

// === impl LookupResult ===

impl LookupResult {
    /// Whether both say the same; unknown unless both speak for the number.
    pub fn agree(&self) -> Option<bool> {
        match self.here {
            ListedHere::Listed => Some(self.origin),
            ListedHere::NotListed => Some(!self.origin),
            ListedHere::NotCovered | ListedHere::Unavailable => None,
        }
    }
}

// === impl ListedHere ===

impl ListedHere {
    /// The word for it in answers.
    pub fn as_str(self) -> &'static str {
        match self {
            ListedHere::Listed => "listed",
            ListedHere::NotListed => "not_listed",
            ListedHere::NotCovered => "not_covered",
            ListedHere::Unavailable => "unavailable",
        }
    }
}

// === impl Syncs ===

impl Syncs {
    /// Asks a registry's origin for a number, and this cluster too.
    pub async fn lookup(&self, tenant: TenantId, registry: &str, number: &str) -> Result<LookupResult, Error> {
        let number = PhoneNumber::parse(number).map_err(|why| Invalid::new("phone_number", why.to_string()))?;
        let registry = self.registry(registry).await?;
        if registry.owner.is_some_and(|owner| owner != tenant) {
            return Err(Error::UnknownRegistry);
        }
        let name = registry.name.clone();
        let fetch = registry.settings.fetch.as_ref().filter(|fetch| !fetch.lookup_url.is_empty());
        let fetch = fetch.ok_or_else(|| Error::NoLookup(name.clone()))?;
        let key = fetch.key.as_ref().map(|key| self.secrets.open(registry.id, key)).transpose();
        let key = key.map_err(|why| Error::Key(why.to_string()))?;
        let deadline = Instant::now() + self.options.sync.lookup();
        if !self.limit(&registry).wait_until(deadline).await {
            return Err(Error::LimitReached(name));
        }
        let url = filled(&fetch.lookup_url, number).map_err(|why| Error::NoAnswer(why.to_string()))?;
        let host = url.host_str().unwrap_or_default().to_owned();
        let no_answer = |why: &str| Error::NoAnswer(format!("{host}: {why}"));
        let client = client(&self.options.sync).map_err(|why| no_answer(&why.what))?;
        let asked = timeout_at(deadline, asked(&client, url, key.as_deref())).await;
        let asked = asked.unwrap_or_else(|_| Err(SourceError::later("the request timed out")));
        let origin = asked.map_err(|why| no_answer(&why.what))?;
        let here = self.here(tenant, &registry.name, number).await;
        Ok(LookupResult { registry: name, number, origin, here })
    }

    /// What a registry's list says of a number in this cluster.
    async fn here(&self, tenant: TenantId, registry: &str, number: PhoneNumber) -> ListedHere {
        let deadline = Instant::now() + self.options.check;
        let checked = self.cluster.check(&[number], &CallScope::tenant(tenant), "", deadline).await;
        let Some(judgement) = checked.judgements.get(0).map(|judged| judged.judgement()) else {
            return ListedHere::Unavailable;
        };
        let answers =
            checked.view.tenant(tenant).is_some_and(|tenant| {
                checked.view.registries.iter().any(|known| {
                    known.name == registry && known.answers(tenant, number) && known.source(number).is_some()
                })
            });
        if judgement.evidence.iter().any(|evidence| evidence.registry == registry && evidence.listed) {
            ListedHere::Listed
        } else if judgement.verdict == Verdict::Unknown(Cause::Unavailable) {
            ListedHere::Unavailable
        } else if answers {
            ListedHere::NotListed
        } else {
            ListedHere::NotCovered
        }
    }
}

/// The URL for one number.
fn filled(url: &str, number: PhoneNumber) -> Result<Url, SourceError> {
    let usable =
        Location::parse(url).is_ok_and(|place| matches!(place.scheme(), "http" | "https")) && url.contains(NUMBER);
    let digits = number.to_u64().to_string();
    let filled = Url::parse(&url.replace(NUMBER, &digits)).ok().filter(|_| usable);
    filled.ok_or_else(|| SourceError::never(format!("the lookup URL must be http(s) and contain {NUMBER}")))
}

async fn asked(client: &reqwest::Client, url: Url, key: Option<&str>) -> Result<bool, SourceError> {
    match ask(client, url, key, None).await {
        Ok(response) => understand(&body(response).await?),
        Err(refused) if refused.status == Some(StatusCode::NOT_FOUND) => Ok(false),
        Err(refused) => Err(refused.why),
    }
}

async fn body(response: Response) -> Result<Vec<u8>, SourceError> {
    let mut body = Vec::new();
    let mut pieces = response.bytes_stream();
    while let Some(piece) = pieces.next().await {
        body.extend_from_slice(&piece.map_err(|_| SourceError::later("connection lost"))?);
        if body.len() > MAX_ANSWER {
            return Err(SourceError::never("the response is too large"));
        }
    }
    Ok(body)
}

/// What an answer of 200 says. One that says nothing clearly is an error: it must not pass for "not listed".
fn understand(body: &[u8]) -> Result<bool, SourceError> {
    if body.trim_ascii().is_empty() {
        return Ok(true);
    }
    let answer: Option<Value> = serde_json::from_slice(body).ok();
    let field = answer.as_ref().and_then(|answer| FIELDS.iter().find_map(|field| answer.get(field)));
    let fields = FIELDS.join(", ");
    field
        .and_then(Value::as_bool)
        .ok_or_else(|| SourceError::never(format!("the response is not JSON with true or false in one of {fields}")))
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::number;

    use super::*;

    #[test]
    fn an_origin_says_it_in_one_of_several_fields_or_without_a_body() {
        for (body, listed) in [
            (r#"{"listed": true}"#, true),
            (r#"{"on_dnc_list": false}"#, false),
            (r#"{"is_on_dnc": true, "other": 1}"#, true),
            (r#"{"registered": false}"#, false),
            (" \n", true),
        ] {
            assert_eq!(understand(body.as_bytes()), Ok(listed), "{body}");
        }
        for unclear in ["[]", "{}", "no", r#"{"listed": "no"}"#, r#"{"listed": null, "registered": true}"#, "<html>"] {
            assert!(understand(unclear.as_bytes()).is_err(), "{unclear}");
        }
    }

    #[test]
    fn a_lookup_url_is_http_and_takes_the_digits() {
        let number = number("2015550100");
        let url = filled("https://h/x/{number}?k=1", number).expect("a URL");
        assert_eq!(url.as_str(), "https://h/x/12015550100?k=1");
        for bad in ["https://h/x", "file:///{number}", "sftp://h/{number}", "{number}"] {
            let error = filled(bad, number).expect_err(bad);
            assert!(!error.what.contains("5550100"), "{error}");
        }
    }

    #[test]
    fn both_agree_only_where_both_speak_for_the_number() {
        let looked = |origin, here| LookupResult { registry: "x".into(), number: number("2015550100"), origin, here };
        assert_eq!(looked(true, ListedHere::Listed).agree(), Some(true));
        assert_eq!(looked(true, ListedHere::NotListed).agree(), Some(false));
        assert_eq!(looked(false, ListedHere::NotListed).agree(), Some(true));
        assert_eq!(looked(false, ListedHere::NotCovered).agree(), None);
    }
}
