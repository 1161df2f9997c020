//! URLs of sources and storage: parsed once, and displayed without the username, credentials or query string.

use std::fmt;

use reqwest::Url;

const MAX_URL_BYTES: usize = 2_048;

/// The validated URL of a list source or a storage location.
#[derive(Clone, PartialEq, Eq)]
pub struct Location {
    text: String,
    url: Url,
}

/// Why a string is not a valid [`Location`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    /// The URL is longer than 2,048 bytes.
    #[error("the URL must be at most {MAX_URL_BYTES} bytes")]
    TooLong,
    /// The text cannot be parsed as an absolute URL.
    #[error("expected a URL, such as file:///path/to/directory or s3://bucket/prefix")]
    NotAUrl,
    #[error("the URL must start with file://, http://, https://, s3:// or sftp://")]
    UnsupportedScheme,
    #[error("a file:// URL needs an absolute path, such as file:///var/lists")]
    NotLocalPath,
    #[error("the URL has no host or bucket")]
    NoHost,
    /// The URL contains a password, which anyone could then read.
    #[error("the URL must not contain a password; set it as the registry's key, which is stored encrypted")]
    ContainsPassword,
}

// === impl Location ===

impl Location {
    /// Parses and validates a URL.
    pub fn parse(text: &str) -> Result<Self, LocationError> {
        if text.len() > MAX_URL_BYTES {
            return Err(LocationError::TooLong);
        }
        let url = Url::parse(text).map_err(|_| LocationError::NotAUrl)?;
        match url.scheme() {
            "file" if url.to_file_path().is_err() => return Err(LocationError::NotLocalPath),
            "file" => {}
            "http" | "https" | "s3" | "sftp" if url.host_str().is_none_or(str::is_empty) => {
                return Err(LocationError::NoHost);
            }
            "http" | "https" | "s3" | "sftp" => {}
            _ => return Err(LocationError::UnsupportedScheme),
        }
        if url.password().is_some() {
            return Err(LocationError::ContainsPassword);
        }
        Ok(Self { text: text.into(), url })
    }

    /// The full URL, which may contain secrets.
    pub fn url(&self) -> &Url {
        &self.url
    }

    /// The URL as it was given.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The percent-decoded path.
    pub fn path(&self) -> String {
        let bytes = self.url.path().as_bytes();
        let mut path = Vec::with_capacity(bytes.len());
        let mut offset = 0;
        while let Some(byte) = bytes.get(offset) {
            let escaped = bytes.get(offset + 1..offset + 3).and_then(|digits| std::str::from_utf8(digits).ok());
            let escaped = escaped.filter(|_| *byte == b'%').and_then(|digits| u8::from_str_radix(digits, 16).ok());
            path.push(escaped.unwrap_or(*byte));
            offset += if escaped.is_some() { 3 } else { 1 };
        }
        String::from_utf8_lossy(&path).into_owned()
    }

    /// Whether this location is one of `roots` or below one: the scheme, user, host and port match, and the path has no
    /// `.` or `..` segment.
    pub fn is_below(&self, roots: &[String]) -> bool {
        let segments = |location: &Location| {
            location.path().split('/').filter(|name| !name.is_empty()).map(str::to_owned).collect()
        };
        let own_segments: Vec<String> = segments(self);
        let has_dot_segment = own_segments.iter().any(|name| name == ".." || name == ".");
        let origin = |location: &Location| {
            let url = &location.url;
            (url.scheme().to_owned(), url.username().to_owned(), url.host_str().map(str::to_owned), url.port())
        };
        let contains_self =
            |location: Location| origin(&location) == origin(self) && own_segments.starts_with(&segments(&location));
        !has_dot_segment && roots.iter().any(|location| Location::parse(location).is_ok_and(contains_self))
    }

    /// The URL scheme, which determines the type of source.
    pub fn scheme(&self) -> &str {
        self.url.scheme()
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.url.scheme(), self.url.host_str().unwrap_or_default())?;
        if let Some(port) = self.url.port() {
            write!(f, ":{port}")?;
        }
        f.write_str(&self.url.path().replace("%7Bdate%7D", "{date}"))
    }
}

impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn display_omits_user_and_query() {
        let location =
            Location::parse("https://me@lists.example:8443/a/b.zip?token=secret#x").expect("a valid location");
        assert_eq!(location.to_string(), "https://lists.example:8443/a/b.zip");
        assert_eq!(format!("{location:?}"), location.to_string());
    }

    #[test]
    fn path_is_percent_decoded() {
        let location = Location::parse("sftp://h/a%20b/c%C3%A9%").expect("a valid location");
        assert_eq!(location.path(), "/a b/cé%");
    }

    #[test]
    fn is_below_requires_same_origin_and_path_prefix() {
        let roots = ["file:///var/backups/", "s3://ours/dnc", "https://lists.example:8443/a"].map(str::to_owned);
        let is_below = |text: &str| Location::parse(text).expect("a valid location").is_below(&roots);
        for inside in [
            "file:///var/backups",
            "file:///var/backups/2026/x",
            "s3://ours/dnc/",
            "s3://ours/dnc/a%20b",
            "https://lists.example:8443/a/b.zip?token=x",
        ] {
            assert!(is_below(inside), "{inside}");
        }
        for outside in [
            "file:///var",
            "file:///var/backups2",
            "file:///var/backups/../x",
            "file:///var/backups/%2e%2e/x",
            "file:///var/backups/..%2f..%2fetc",
            "s3://ours",
            "s3://theirs/dnc",
            "https://lists.example/a",
            "http://lists.example:8443/a",
            "https://me@lists.example:8443/a",
            "sftp://ours/dnc",
        ] {
            assert!(!is_below(outside), "{outside}");
        }
        assert!(!Location::parse("file:///x").expect("a valid location").is_below(&[]));
    }

    #[test]
    fn only_supported_urls_parse() {
        for valid in ["file:///lists", "http://h/x", "https://h/{date}.zip", "s3://bucket/a/b", "sftp://u@h:2222/lists"]
        {
            assert_eq!(Location::parse(valid).map(|_| ()), Ok(()), "{valid}");
        }
        for (invalid, error) in [
            ("lists", LocationError::NotAUrl),
            ("ftp://h/x", LocationError::UnsupportedScheme),
            ("file://host/x", LocationError::NotLocalPath),
            ("s3:///x", LocationError::NoHost),
            ("sftp://u:secret@h/x", LocationError::ContainsPassword),
        ] {
            assert_eq!(Location::parse(invalid), Err(error), "{invalid}");
        }
        assert_eq!(Location::parse(&format!("http://h/{}", "x".repeat(MAX_URL_BYTES))), Err(LocationError::TooLong));
    }
}
