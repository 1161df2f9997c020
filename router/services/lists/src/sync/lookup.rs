//! Looks up one number at a list's provider, to verify the imported list against it.
//!
//! A lookup changes nothing and is never used for verdicts. The provider responds with JSON that has one of
//! [`LISTED_FIELDS`], or with only a status: 404 if the number is not listed, and 200 without a body if it is.

use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Cause, Verdict};
use dnc_remote::{Location, SourceError, client};
use futures::StreamExt;
use reqwest::{Response, StatusCode, Url};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::Syncs;
use super::error::Error;
use super::source::http_get;

/// Replaced by the number's digits in a lookup URL.
const NUMBER_PLACEHOLDER: &str = "{number}";
/// The JSON fields that can indicate whether a number is listed. The first one present is used.
const LISTED_FIELDS: [&str; 4] = ["listed", "on_dnc_list", "is_on_dnc", "registered"];
const MAX_RESPONSE_BYTES: usize = 64 << 10;

/// A number's status at the provider and in this cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LookupResult {
    pub registry: String,
    /// The number that was looked up.
    pub number: PhoneNumber,
    pub provider_listed: bool,
    /// The number's status in the imported list.
    pub local: LocalStatus,
}

/// A number's status in this cluster's copy of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalStatus {
    /// The list contains the number.
    Listed,
    /// The list covers the number's area, but does not contain the number.
    NotListed,
    /// The list does not cover the number's area, or the tenant does not subscribe to it.
    NotCovered,
    /// Too few replicas responded.
    Unavailable,
}

// === impl LookupResult ===

impl LookupResult {
    /// Returns whether the provider and the local list agree, or `None` if the local list has no result.
    pub fn results_agree(&self) -> Option<bool> {
        match self.local {
            LocalStatus::Listed => Some(self.provider_listed),
            LocalStatus::NotListed => Some(!self.provider_listed),
            LocalStatus::NotCovered | LocalStatus::Unavailable => None,
        }
    }
}

// === impl LocalStatus ===

impl LocalStatus {
    /// Returns the name used in API responses.
    pub fn as_str(self) -> &'static str {
        match self {
            LocalStatus::Listed => "listed",
            LocalStatus::NotListed => "not_listed",
            LocalStatus::NotCovered => "not_covered",
            LocalStatus::Unavailable => "unavailable",
        }
    }
}

// === impl Syncs ===

impl Syncs {
    /// Looks up a number both at the registry's provider and in this cluster.
    pub async fn lookup(&self, tenant: TenantId, registry: &str, number: &str) -> Result<LookupResult, Error> {
        let number =
            PhoneNumber::parse(number).map_err(|error| InvalidField::new("phone_number", error.to_string()))?;
        let registry = self.find_registry(registry).await?;
        if registry.owner.is_some_and(|owner| owner != tenant) {
            return Err(Error::UnknownRegistry);
        }
        let name = registry.name.clone();
        let fetch = registry.settings.fetch.as_ref().filter(|fetch| !fetch.lookup_url.is_empty());
        let fetch = fetch.ok_or_else(|| Error::NoLookupUrl(name.clone()))?;
        let key = fetch.key.as_ref().map(|key| self.secrets.open(registry.id, key)).transpose();
        let key = key.map_err(|error| Error::KeyUnavailable(error.to_string()))?;
        let deadline = Instant::now() + self.options.sync.lookup_timeout();
        if !self.rate_limit(&registry).wait_with_deadline(deadline).await {
            return Err(Error::RateLimited(name));
        }
        let url =
            expand_url(&fetch.lookup_url, number).map_err(|error| Error::ProviderUnavailable(error.to_string()))?;
        let host = url.host_str().unwrap_or_default().to_owned();
        let unavailable = |error: &str| Error::ProviderUnavailable(format!("{host}: {error}"));
        let client = client(&self.options.sync).map_err(|error| unavailable(&error.message))?;
        let result = timeout_at(deadline, query_provider(&client, url, key.as_deref())).await;
        let result = result.unwrap_or_else(|_| Err(SourceError::transient("the request timed out")));
        let provider_listed = result.map_err(|error| unavailable(&error.message))?;
        let local = self.local_status(tenant, &registry.name, number).await;
        Ok(LookupResult { registry: name, number, provider_listed, local })
    }

    async fn local_status(&self, tenant: TenantId, registry: &str, number: PhoneNumber) -> LocalStatus {
        let deadline = Instant::now() + self.options.check_timeout;
        let results = self.cluster.check(&[number], &CallScope::tenant(tenant), "", deadline).await;
        let Some(evaluation) = results.evaluations.get(0).map(|shared| shared.evaluation()) else {
            return LocalStatus::Unavailable;
        };
        let is_covered = results.view.tenant(tenant).is_some_and(|tenant| {
            results.view.registries.iter().any(|entry| {
                entry.name == registry && entry.applies_to(tenant, number) && entry.source(number).is_some()
            })
        });
        if evaluation.evidence.iter().any(|evidence| evidence.registry == registry && evidence.listed) {
            LocalStatus::Listed
        } else if evaluation.verdict == Verdict::Unknown(Cause::Unavailable) {
            LocalStatus::Unavailable
        } else if is_covered {
            LocalStatus::NotListed
        } else {
            LocalStatus::NotCovered
        }
    }
}

/// Inserts a number into a lookup URL template.
fn expand_url(url: &str, number: PhoneNumber) -> Result<Url, SourceError> {
    let usable = Location::parse(url).is_ok_and(|location| matches!(location.scheme(), "http" | "https"))
        && url.contains(NUMBER_PLACEHOLDER);
    let digits = number.to_u64().to_string();
    let expanded = Url::parse(&url.replace(NUMBER_PLACEHOLDER, &digits)).ok().filter(|_| usable);
    expanded.ok_or_else(|| {
        SourceError::permanent(format!("the lookup URL must be http(s) and contain {NUMBER_PLACEHOLDER}"))
    })
}

async fn query_provider(client: &reqwest::Client, url: Url, key: Option<&str>) -> Result<bool, SourceError> {
    match http_get(client, url, key, None).await {
        Ok(response) => parse_listed(&read_body(response).await?),
        Err(error) if error.status == Some(StatusCode::NOT_FOUND) => Ok(false),
        Err(error) => Err(error.cause),
    }
}

async fn read_body(response: Response) -> Result<Vec<u8>, SourceError> {
    let mut body = Vec::new();
    let mut chunks = response.bytes_stream();
    while let Some(chunk) = chunks.next().await {
        body.extend_from_slice(&chunk.map_err(|_| SourceError::transient("connection lost"))?);
        if body.len() > MAX_RESPONSE_BYTES {
            return Err(SourceError::permanent("the response is too large"));
        }
    }
    Ok(body)
}

/// Parses whether a 200 response means "listed". An ambiguous body is an error, so that it cannot pass for "not
/// listed".
fn parse_listed(body: &[u8]) -> Result<bool, SourceError> {
    if body.trim_ascii().is_empty() {
        return Ok(true);
    }
    let json: Option<Value> = serde_json::from_slice(body).ok();
    let field = json.as_ref().and_then(|json| LISTED_FIELDS.iter().find_map(|field| json.get(field)));
    let fields = LISTED_FIELDS.join(", ");
    field.and_then(Value::as_bool).ok_or_else(|| {
        SourceError::permanent(format!("the response is not JSON with true or false in one of {fields}"))
    })
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::number;

    use super::*;

    #[test]
    fn parses_supported_fields_and_empty_body() {
        for (body, listed) in [
            (r#"{"listed": true}"#, true),
            (r#"{"on_dnc_list": false}"#, false),
            (r#"{"is_on_dnc": true, "other": 1}"#, true),
            (r#"{"registered": false}"#, false),
            (" \n", true),
        ] {
            assert_eq!(parse_listed(body.as_bytes()), Ok(listed), "{body}");
        }
        for ambiguous in ["[]", "{}", "no", r#"{"listed": "no"}"#, r#"{"listed": null, "registered": true}"#, "<html>"]
        {
            assert!(parse_listed(ambiguous.as_bytes()).is_err(), "{ambiguous}");
        }
    }

    #[test]
    fn lookup_url_requires_http_and_a_placeholder() {
        let number = number("2015550100");
        let url = expand_url("https://h/x/{number}?k=1", number).expect("valid URL");
        assert_eq!(url.as_str(), "https://h/x/12015550100?k=1");
        for bad in ["https://h/x", "file:///{number}", "sftp://h/{number}", "{number}"] {
            let error = expand_url(bad, number).expect_err(bad);
            assert!(!error.message.contains("5550100"), "{error}");
        }
    }

    #[test]
    fn agreement_requires_local_coverage() {
        let result = |provider_listed, local| LookupResult {
            registry: "x".into(),
            number: number("2015550100"),
            provider_listed,
            local,
        };
        assert_eq!(result(true, LocalStatus::Listed).results_agree(), Some(true));
        assert_eq!(result(true, LocalStatus::NotListed).results_agree(), Some(false));
        assert_eq!(result(false, LocalStatus::NotListed).results_agree(), Some(true));
        assert_eq!(result(false, LocalStatus::NotCovered).results_agree(), None);
    }
}
