//! Downloads a list file over HTTP, handling error statuses, timeouts, stalls and truncated bodies.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_remote::{RateLimit, SyncOptions};
use dnc_remote::{client, http_cause};
use futures::StreamExt;
use jiff::Timestamp;
use jiff::civil::Date;
use reqwest::header::{self, HeaderMap};
use reqwest::{Client, Response, StatusCode, Url, Version};

use super::{FetchOutcome, Location, RemoteFile, RetryHint, SourceError, is_list_name};
use crate::sync::download::Download;
use crate::telemetry;

/// Replaced by the list date in a URL.
const DATE_PLACEHOLDER: &str = "{date}";
/// How many earlier days to try for a URL with a date.
const MAX_LOOKBACK_DAYS: i64 = 7;

/// Used if neither the response nor the URL provides a file name.
const DEFAULT_FILE_NAME: &str = "list";

/// A failed HTTP request.
#[derive(Debug)]
pub struct HttpError {
    /// The response status, or `None` if there was no response.
    pub status: Option<StatusCode>,
    /// The error message and retry hint.
    pub cause: SourceError,
}

/// A source that consists of one file at an HTTP URL.
pub struct HttpSource {
    client: Client,
    url_template: String,
    key: Option<String>,
    today: Date,
    rate_limit: RateLimit,
}

/// Sends a GET request. Any status other than 200 or 304 is an error.
pub async fn http_get(
    client: &Client,
    url: Url,
    key: Option<&str>,
    cached_etag: Option<&str>,
) -> Result<Response, HttpError> {
    // Request the raw bytes: their length and hash are checked, and the list parser unpacks archives itself.
    let mut request = client.get(url).header(header::ACCEPT_ENCODING, "identity");
    if let Some(key) = key {
        request = request.bearer_auth(key);
    }
    if let Some(cached_etag) = cached_etag {
        request = request.header(header::IF_NONE_MATCH, cached_etag);
    }
    let response = request.send().await.map_err(|error| HttpError { status: None, cause: transport_error(error) })?;
    match response.status() {
        StatusCode::OK | StatusCode::NOT_MODIFIED => Ok(response),
        status => {
            if status == StatusCode::TOO_MANY_REQUESTS {
                telemetry::record_source_rate_limited();
            }
            Err(HttpError { status: Some(status), cause: status_error(status, response.headers(), now_ms()) })
        }
    }
}

// === impl HttpSource ===

impl HttpSource {
    /// Creates the source for an HTTP or HTTPS URL. `key` is sent as a bearer token.
    pub fn new(
        location: &Location,
        key: Option<&str>,
        today: Date,
        options: &SyncOptions,
        rate_limit: &RateLimit,
    ) -> Result<Self, SourceError> {
        let client = client(options)?;
        Ok(Self {
            client,
            url_template: location.text().into(),
            key: key.map(str::to_owned),
            today,
            rate_limit: rate_limit.clone(),
        })
    }

    /// Describes the source's only file. Its metadata is unknown until it is downloaded.
    pub fn remote_file(&self) -> RemoteFile {
        let name = Url::parse(&self.url_template)
            .ok()
            .and_then(|url| name_from_url(&url))
            .unwrap_or_else(|| DEFAULT_FILE_NAME.into());
        RemoteFile { name, path: self.url_template.clone(), bytes: None, modified_ms: None, etag: String::new() }
    }

    /// Downloads the file. If the URL has a date placeholder, uses the most recent day that has a file.
    pub async fn fetch(&self, cached_etag: Option<&str>, download: Download) -> Result<FetchOutcome, SourceError> {
        if !self.url_template.contains(DATE_PLACEHOLDER) {
            let response = self.get(&self.url_template, cached_etag).await.map_err(|error| error.cause)?;
            return receive(response, None, download).await;
        }
        let mut day = self.today;
        for _ in 0..=MAX_LOOKBACK_DAYS {
            // An ETag is valid only for one day's file, so it is cached with the date as a prefix.
            let cached_etag = cached_etag.and_then(|cached_etag| cached_etag.strip_prefix(&format!("{day} ")));
            match self.get(&self.url_template.replace(DATE_PLACEHOLDER, &day.to_string()), cached_etag).await {
                Ok(response) => return receive(response, Some(day), download).await,
                Err(HttpError { status: Some(StatusCode::NOT_FOUND), .. }) => {
                    day = day.yesterday().map_err(|_| SourceError::permanent("the date is out of range"))?;
                }
                Err(error) => return Err(error.cause),
            }
        }
        Err(SourceError::permanent(format!("no file found for today or the previous {MAX_LOOKBACK_DAYS} days")))
    }

    async fn get(&self, url: &str, cached_etag: Option<&str>) -> Result<Response, HttpError> {
        let invalid_url = |_| HttpError {
            status: None,
            cause: SourceError::permanent("the URL is invalid after the date is inserted"),
        };
        let url = Url::parse(url).map_err(invalid_url)?;
        self.rate_limit.wait().await;
        http_get(&self.client, url, self.key.as_deref(), cached_etag).await
    }
}

/// Spools the response body. Rejects a response whose truncation could not be detected.
async fn receive(response: Response, day: Option<Date>, mut download: Download) -> Result<FetchOutcome, SourceError> {
    if response.status() == StatusCode::NOT_MODIFIED {
        return Ok(FetchOutcome::Unchanged);
    }
    let headers = response.headers();
    let encoded = headers.get(header::CONTENT_ENCODING).is_some_and(|encoding| encoding.as_bytes() != b"identity");
    if encoded {
        return Err(SourceError::permanent("the server sent the file with an unsupported Content-Encoding"));
    }
    let chunked = headers.contains_key(header::TRANSFER_ENCODING) || response.version() >= Version::HTTP_2;
    let length: Option<u64> = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    if length.is_none() && !chunked {
        return Err(SourceError::permanent(
            "the server sent no Content-Length, so a truncated download could not be detected",
        ));
    }
    let name = name_from_headers(headers)
        .or_else(|| name_from_url(response.url()))
        .unwrap_or_else(|| DEFAULT_FILE_NAME.into());
    let etag =
        strong_etag(headers).map_or_else(String::new, |etag| day.map_or(etag.clone(), |day| format!("{day} {etag}")));
    let mut body = response.bytes_stream();
    while let Some(chunk) = body.next().await {
        let chunk = chunk.map_err(|error| {
            let received = download.bytes();
            transport_error(error).with_operation(&format!("after {received} bytes"))
        })?;
        download = download.write(chunk).await?;
    }
    let mut file = download.finish(name, length)?;
    file.list_date = day;
    Ok(FetchOutcome::Downloaded { file, etag })
}

/// Converts an error status to a permanent or retryable error.
fn status_error(status: StatusCode, headers: &HeaderMap, now_ms: u64) -> SourceError {
    let code = status.as_u16();
    let delay = headers.get(header::RETRY_AFTER).and_then(|delay| parse_retry_after(delay.to_str().ok()?, now_ms));
    match (code, delay) {
        (401 | 403, _) => SourceError::permanent(format!("HTTP {code}: access denied; the key is wrong or missing")),
        (404 | 410, _) => SourceError::permanent(format!("HTTP {code}: file not found")),
        (429 | 503, Some(delay)) => SourceError {
            message: format!("HTTP {code}: retry after {} s", delay.as_secs()),
            retry: RetryHint::After(delay),
        },
        (408 | 425 | 429 | 500..=599, _) => SourceError::transient(format!("HTTP {code}")),
        _ => SourceError::permanent(format!("HTTP {code}")),
    }
}

/// Parses `Retry-After`, which is either seconds or a date (RFC 9110, section 10.2.3).
fn parse_retry_after(text: &str, now_ms: u64) -> Option<Duration> {
    if let Ok(seconds) = text.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let at = jiff::fmt::rfc2822::parse(text.trim()).ok()?.timestamp();
    let at_ms = u64::try_from(Timestamp::as_millisecond(at)).ok()?;
    Some(Duration::from_millis(at_ms.saturating_sub(now_ms)))
}

/// Returns the ETag only if it is strong, which means that it changes with any byte.
fn strong_etag(headers: &HeaderMap) -> Option<String> {
    let etag = headers.get(header::ETAG)?.to_str().ok()?;
    (etag.starts_with('"') && etag.len() <= 256).then(|| etag.to_owned())
}

/// Returns the file name from `Content-Disposition`, without directories.
fn name_from_headers(headers: &HeaderMap) -> Option<String> {
    let text = headers.get(header::CONTENT_DISPOSITION)?.to_str().ok()?;
    let value = text.split(';').find_map(|part| part.trim().strip_prefix("filename="))?;
    let name = value.trim().trim_matches('"').rsplit(['/', '\\']).next()?;
    is_list_name(name).then(|| name.to_owned())
}

/// Returns the last path segment, if it is a valid list name.
fn name_from_url(url: &Url) -> Option<String> {
    let last = url.path_segments()?.next_back()?;
    // Other escapes stay percent-encoded.
    let name = last.replace("%20", " ");
    is_list_name(&name).then_some(name)
}

/// Converts a transport error. Omits the URL, which may contain a key.
fn transport_error(error: reqwest::Error) -> SourceError {
    let (redirect, timeout, connect) = (error.is_redirect(), error.is_timeout(), error.is_connect());
    let cause = http_cause(error);
    if redirect {
        SourceError::permanent(format!("redirect rejected: {cause}"))
    } else if timeout && connect {
        SourceError::transient("timed out while connecting")
    } else if timeout {
        SourceError::transient("timed out waiting for data")
    } else if connect {
        SourceError::transient(format!("cannot connect: {cause}"))
    } else {
        SourceError::transient(format!("connection lost: {cause}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_accepts_seconds_or_a_date() {
        let now_ms = 784_111_767_000; // 1994-11-06 08:49:27
        assert_eq!(parse_retry_after("120", now_ms), Some(Duration::from_secs(120)));
        assert_eq!(parse_retry_after("Sun, 06 Nov 1994 08:49:37 GMT", now_ms), Some(Duration::from_secs(10)));
        assert_eq!(parse_retry_after("Sun, 06 Nov 1994 08:49:17 GMT", now_ms), Some(Duration::ZERO));
        assert_eq!(parse_retry_after("soon", now_ms), None);
    }

    #[test]
    fn file_name_comes_from_header_or_url_without_directories() {
        let headers =
            |value: &str| HeaderMap::from_iter([(header::CONTENT_DISPOSITION, value.parse().expect("valid header"))]);
        let name = name_from_headers(&headers("attachment; filename=\"../2026-11-9_201_x.txt\""));
        assert_eq!(name.as_deref(), Some("2026-11-9_201_x.txt"));
        assert_eq!(name_from_headers(&headers("inline")), None);
        let url_name = |url: &str| name_from_url(&Url::parse(url).expect("valid URL"));
        assert_eq!(url_name("http://h/a/b%20c.txt?key=secret").as_deref(), Some("b c.txt"));
        assert_eq!(url_name("http://h/a/"), None);
    }

    #[test]
    fn weak_etags_are_ignored() {
        let headers = |value: &str| HeaderMap::from_iter([(header::ETAG, value.parse().expect("valid header"))]);
        assert_eq!(strong_etag(&headers("\"abc\"")).as_deref(), Some("\"abc\""));
        assert_eq!(strong_etag(&headers("W/\"abc\"")), None);
    }
}
