//! The sources that lists are downloaded from: a local directory, HTTP, S3 and SFTP.
//!
//! A [`Source`] lists its files and downloads each completely or not at all. It knows nothing about registries or
//! versions, leaves retries to its caller, and never writes to the remote side. Messages identify it by its
//! [`Location`], which displays the URL without user, key and query.

mod http;
mod local;
mod s3;
mod sftp;

use dnc_remote::{LOCATION_NOT_ALLOWED, Location, RetryHint, SourceError};
use dnc_remote::{RateLimit, SyncOptions};
use jiff::civil::Date;

pub use self::http::http_get;
use super::download::Download;
use crate::spool::SpooledList;

/// The maximum number of list files that a source may contain.
pub const MAX_SOURCE_FILES: usize = 10_000;

/// A client for one source of list files.
pub enum Source {
    Local(local::LocalSource),
    /// One file over HTTP.
    Http(http::HttpSource),
    S3(s3::S3Source),
    /// A directory on an SFTP server.
    Sftp(sftp::SftpSource),
}

/// A file that can be downloaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteFile {
    /// The file name, without a directory.
    pub name: String,
    /// The source-specific path for downloading the file.
    pub path: String,
    /// The size, if known before the download.
    pub bytes: Option<u64>,
    /// When the file was last changed at the source, in Unix milliseconds, if known.
    pub modified_ms: Option<u64>,
    /// An ETag, or an equivalent that changes with the content. Empty if the source has none.
    pub etag: String,
}

/// The result of a download.
#[derive(Debug)]
pub enum FetchOutcome {
    /// The file was downloaded completely.
    Downloaded {
        /// The file's contents on the router's disk.
        file: SpooledList,
        /// Changes with the content. Empty if the source has no ETags.
        etag: String,
    },
    /// The file still has the cached ETag.
    Unchanged,
}

// === impl Source ===

impl Source {
    /// Creates the client for a URL, using the registry's key as credentials if it has one.
    pub fn open(
        url: &str,
        key: Option<&str>,
        today: Date,
        options: &SyncOptions,
        rate_limit: &RateLimit,
    ) -> Result<Self, SourceError> {
        let location = Location::parse(url).map_err(|error| SourceError::permanent(error.to_string()))?;
        if !options.allows(&location) {
            return Err(SourceError::permanent(LOCATION_NOT_ALLOWED));
        }
        Ok(match location.scheme() {
            "file" => Source::Local(local::LocalSource::new(&location, options)?),
            "s3" => Source::S3(s3::S3Source::new(&location, key, options, rate_limit)?),
            "sftp" => Source::Sftp(sftp::SftpSource::new(&location, key, options, rate_limit)?),
            _ => Source::Http(http::HttpSource::new(&location, key, today, options, rate_limit)?),
        })
    }

    /// Lists the available files, in no particular order.
    pub async fn list(&self, now_ms: u64) -> Result<Vec<RemoteFile>, SourceError> {
        let files = match self {
            Source::Local(dir) => dir.list(now_ms).await,
            Source::Http(http) => Ok(vec![http.remote_file()]),
            Source::S3(s3) => s3.list().await,
            Source::Sftp(sftp) => sftp.list(now_ms).await,
        }?;
        Ok(files)
    }

    /// Downloads a file. May return [`FetchOutcome::Unchanged`] instead if its ETag is still `cached_etag`.
    pub async fn fetch(
        &self,
        remote: &RemoteFile,
        cached_etag: Option<&str>,
        download: Download,
    ) -> Result<FetchOutcome, SourceError> {
        match self {
            Source::Local(dir) => dir.fetch(remote, download).await,
            Source::Http(http) => http.fetch(cached_etag, download).await,
            Source::S3(s3) => s3.fetch(remote, download).await,
            Source::Sftp(sftp) => sftp.fetch(remote, download).await,
        }
    }
}

/// Returns whether a name can be that of a list. Excludes hidden files and those that are still being written.
fn is_list_name(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    let temp_suffixes = [".part", ".partial", ".tmp", ".filepart", ".crdownload", "~"];
    let has_control = name.chars().any(char::is_control);
    !name.is_empty()
        && name.len() <= 255
        && !has_control
        && !name.starts_with(['.', '~', '#'])
        && !temp_suffixes.iter().any(|suffix| lower.ends_with(suffix))
}

fn too_many_files() -> SourceError {
    SourceError::permanent(format!("the source has more than {MAX_SOURCE_FILES} files"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_and_temporary_files_are_ignored() {
        for list in ["2026-11-9_201_x.txt", "list.csv", "part.csv", "a.txt.zip"] {
            assert!(is_list_name(list), "{list}");
        }
        for other in ["", ".list.txt", "list.txt.part", "LIST.PART", "a.tmp", "a.txt~", "~a", "#a#", "a\nb"] {
            assert!(!is_list_name(other), "{other}");
        }
    }
}
