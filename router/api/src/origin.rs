//! The origin of a web page.

use std::str::FromStr;

use http::Uri;
use serde::{Deserialize, Serialize};

/// A web origin as in the `Origin` header: scheme, host, and port unless it is the scheme's default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Origin(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid origin `{0}`: expected a URL without a path, such as https://crm.example or http://localhost:3000")]
pub struct ParseOriginError(String);

impl Origin {
    /// The origin in the form that browsers send.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Origin {
    type Err = ParseOriginError;

    fn from_str(text: &str) -> Result<Self, ParseOriginError> {
        let invalid = || ParseOriginError(text.into());
        // A URL copied from a browser's address bar ends with a slash.
        let normalized = text.trim().trim_end_matches('/').to_ascii_lowercase();
        let uri: Uri = normalized.parse().map_err(|_| invalid())?;
        let authority = uri.authority().filter(|authority| !authority.as_str().contains('@')).ok_or_else(invalid)?;
        match uri.scheme_str() {
            Some(scheme @ ("http" | "https")) if normalized == format!("{scheme}://{authority}") => {
                Ok(Self(normalized))
            }
            _ => Err(invalid()),
        }
    }
}

impl TryFrom<String> for Origin {
    type Error = ParseOriginError;

    fn try_from(text: String) -> Result<Self, ParseOriginError> {
        text.parse()
    }
}

impl From<Origin> for String {
    fn from(origin: Origin) -> String {
        origin.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_pasted_origins_and_rejects_other_text() {
        for (input, expected) in [
            ("https://crm.example", "https://crm.example"),
            ("HTTP://Localhost:3000/", "http://localhost:3000"),
            (" https://[::1]:8443 ", "https://[::1]:8443"),
        ] {
            assert_eq!(input.parse::<Origin>().map(String::from), Ok(expected.into()));
        }
        for invalid in
            ["", "*", "crm.example", "https://", "https://a/b", "https://me@a", "ftp://a", "https://a?b", "null"]
        {
            assert_eq!(invalid.parse::<Origin>(), Err(ParseOriginError(invalid.into())), "{invalid}");
        }
    }
}
