//! List files in an S3 bucket.

use dnc_remote::{RateLimit, SyncOptions, bucket_error, open_bucket};
use futures::{StreamExt, TryStreamExt};
use opendal::Operator;
use opendal::options::{ListOptions, ReaderOptions};

use super::{FetchOutcome, Location, MAX_SOURCE_FILES, RemoteFile, SourceError, is_list_name, too_many_files};
use crate::sync::download::Download;

/// The objects directly under one prefix of a bucket, excluding subdirectories.
pub struct S3Source {
    bucket: Operator,
}

// === impl S3Source ===

impl S3Source {
    /// Creates the source for an `s3://` URL.
    pub fn new(
        location: &Location,
        key: Option<&str>,
        options: &SyncOptions,
        rate_limit: &RateLimit,
    ) -> Result<Self, SourceError> {
        Ok(Self { bucket: open_bucket(location, key, options, rate_limit)? })
    }

    /// Lists the files under the prefix.
    pub async fn list(&self) -> Result<Vec<RemoteFile>, SourceError> {
        let to_error = |error| bucket_error(&error, "cannot list the bucket");
        let mut entries = self.bucket.lister_options("/", ListOptions::default()).await.map_err(to_error)?;
        let mut files = Vec::new();
        while let Some(entry) = entries.try_next().await.map_err(to_error)? {
            let metadata = entry.metadata();
            if !metadata.is_file() || !is_list_name(entry.name()) {
                continue;
            }
            if files.len() == MAX_SOURCE_FILES {
                return Err(too_many_files());
            }
            let modified = metadata.last_modified().map(|time| time.into_inner().as_millisecond());
            files.push(RemoteFile {
                name: entry.name().into(),
                path: entry.path().into(),
                bytes: Some(metadata.content_length()),
                modified_ms: modified.and_then(|ms| u64::try_from(ms).ok()),
                etag: metadata.etag().unwrap_or_default().into(),
            });
        }
        Ok(files)
    }

    /// Downloads a file. Fails if its ETag changed since it was listed.
    pub async fn fetch(&self, remote: &RemoteFile, mut download: Download) -> Result<FetchOutcome, SourceError> {
        let if_match = (!remote.etag.is_empty()).then(|| remote.etag.clone());
        let options = ReaderOptions { if_match, ..ReaderOptions::default() };
        let to_error = |error| bucket_error(&error, "cannot read the file");
        let reader = self.bucket.reader_options(&remote.path, options).await.map_err(to_error)?;
        let mut body = reader.into_stream(..).await.map_err(to_error)?;
        while let Some(chunk) = body.next().await {
            for chunk in chunk.map_err(to_error)? {
                download = download.write(chunk).await?;
            }
        }
        let file = download.finish(remote.name.clone(), remote.bytes)?;
        Ok(FetchOutcome::Downloaded { file, etag: remote.etag.clone() })
    }
}
