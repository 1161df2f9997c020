//! The origin of a web page.

use std::str::FromStr;

use http::Uri;
use serde::{Deserialize, Serialize};

/// Where a page comes from, as browsers say it: scheme, host, and port unless it is the scheme's own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Origin(String);

/// Text that is no origin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid origin `{0}`: expected a URL without a path, such as https://crm.example or http://localhost:3000")]
pub struct BadOrigin(String);

impl Origin {
    /// As browsers send it.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Origin {
    type Err = BadOrigin;

    fn from_str(text: &str) -> Result<Self, BadOrigin> {
        let bad = || BadOrigin(text.into());
        // A browser's address line ends with a slash.
        let given = text.trim().trim_end_matches('/').to_ascii_lowercase();
        let uri: Uri = given.parse().map_err(|_| bad())?;
        let authority = uri.authority().filter(|authority| !authority.as_str().contains('@')).ok_or_else(bad)?;
        match uri.scheme_str() {
            Some(scheme @ ("http" | "https")) if given == format!("{scheme}://{authority}") => Ok(Self(given)),
            _ => Err(bad()),
        }
    }
}

impl TryFrom<String> for Origin {
    type Error = BadOrigin;

    fn try_from(text: String) -> Result<Self, BadOrigin> {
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
    fn origins_are_read_as_people_copy_them_and_nothing_else_is_one() {
        for (given, read) in [
            ("https://crm.example", "https://crm.example"),
            ("HTTP://Localhost:3000/", "http://localhost:3000"),
            (" https://[::1]:8443 ", "https://[::1]:8443"),
        ] {
            assert_eq!(given.parse::<Origin>().map(String::from), Ok(read.into()));
        }
        for bad in ["", "*", "crm.example", "https://", "https://a/b", "https://me@a", "ftp://a", "https://a?b", "null"]
        {
            assert_eq!(bad.parse::<Origin>(), Err(BadOrigin(bad.into())), "{bad}");
        }
    }
}
