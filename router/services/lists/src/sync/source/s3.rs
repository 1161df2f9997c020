//! List files in an S3 bucket.

use dnc_remote::{RateLimit, SyncOptions, bucket, bucket_error};
use futures::{StreamExt, TryStreamExt};
use opendal::Operator;
use opendal::options::{ListOptions, ReaderOptions};

use super::{Fetched, Location, MAX_OFFERS, Offer, SourceError, is_list, too_many};
use crate::sync::download::Download;

/// Files of a bucket under one prefix, those of deeper folders left out.
pub struct S3 {
    bucket: Operator,
}

// === impl S3 ===

impl S3 {
    /// The files of a bucket.
    pub fn new(
        place: &Location,
        key: Option<&str>,
        options: &SyncOptions,
        limit: &RateLimit,
    ) -> Result<Self, SourceError> {
        Ok(Self { bucket: bucket(place, key, options, limit)? })
    }

    /// The files under the prefix.
    pub async fn list(&self) -> Result<Vec<Offer>, SourceError> {
        let failed = |why| bucket_error(&why, "cannot list the bucket");
        let mut entries = self.bucket.lister_options("/", ListOptions::default()).await.map_err(failed)?;
        let mut offers = Vec::new();
        while let Some(entry) = entries.try_next().await.map_err(failed)? {
            let metadata = entry.metadata();
            if !metadata.is_file() || !is_list(entry.name()) {
                continue;
            }
            if offers.len() == MAX_OFFERS {
                return Err(too_many());
            }
            let modified = metadata.last_modified().map(|at| at.into_inner().as_millisecond());
            offers.push(Offer {
                name: entry.name().into(),
                path: entry.path().into(),
                bytes: Some(metadata.content_length()),
                modified_ms: modified.and_then(|ms| u64::try_from(ms).ok()),
                mark: metadata.etag().unwrap_or_default().into(),
            });
        }
        Ok(offers)
    }

    /// Downloads a file, if it is still the one that was listed.
    pub async fn fetch(&self, offer: &Offer, mut download: Download) -> Result<Fetched, SourceError> {
        let if_match = (!offer.mark.is_empty()).then(|| offer.mark.clone());
        let options = ReaderOptions { if_match, ..ReaderOptions::default() };
        let failed = |why| bucket_error(&why, "cannot read the file");
        let reader = self.bucket.reader_options(&offer.path, options).await.map_err(failed)?;
        let mut body = reader.into_stream(..).await.map_err(failed)?;
        while let Some(piece) = body.next().await {
            for piece in piece.map_err(failed)? {
                download = download.write(piece).await?;
            }
        }
        let file = download.finish(offer.name.clone(), offer.bytes)?;
        Ok(Fetched::Whole { file, mark: offer.mark.clone() })
    }
}
