//! Remembers which notes of a consent file were read, so that the source's next import names only the new ones.

use std::collections::BTreeSet;

use dnc_core::base::failure::InvalidField;
use dnc_core::base::release::LEVEL_7;
use dnc_core::optouts::exemption::is_same_source;
use dnc_core::shard::job::{Job, JobKind};

use crate::{Error, History};

pub const MAX_CHECKSUMS_BYTES: usize = 64 << 10;
const MAX_REVIEWS: usize = 16;

impl History {
    /// Stores the checksums of an import's notes. Returns those that were read in its source's latest reviewed imports.
    pub async fn store_notes(&self, job: &Job, checksums: &str) -> Result<String, Error> {
        InvalidField::check_len("note_checksums", checksums, MAX_CHECKSUMS_BYTES)?;
        if self.cluster.snapshot().catalog.level < LEVEL_7 || checksums.is_empty() {
            return Ok(String::new());
        }
        let is_reviewed =
            |other: &Job| other.details.are_notes_read && is_same_source(&other.details.source, &job.details.source);
        let (latest, mut reviewed) = (self.latest(job.tenant, JobKind::Exemptions).await?, Vec::new());
        for Job { id, .. } in latest.into_iter().filter(is_reviewed).take(MAX_REVIEWS) {
            reviewed.extend(self.read(job.tenant, id).await?.map(|job| job.details.note_checksums));
        }
        let known: BTreeSet<&str> = reviewed.iter().flat_map(|checksums| checksums.split(',')).collect();
        let read: Vec<&str> = checksums.split(',').filter(|it| known.contains(it)).collect();
        // An unchanged file carries the review forward, because old records expire.
        let is_unchanged = reviewed.first().is_some_and(|last| last == checksums);
        let store = |job: &mut Job| {
            if job.details.note_checksums.is_empty() {
                job.details.note_checksums = checksums.into();
                job.details.are_notes_read = is_unchanged;
            }
        };
        self.update(job, store).await?;
        Ok(read.join(","))
    }

    pub async fn mark_notes_read(&self, job: &Job) -> Result<(), Error> {
        // Only feature level 7 stores checksums.
        let mark = |job: &mut Job| job.details.are_notes_read = !job.details.note_checksums.is_empty();
        self.update(job, mark).await.map(drop)
    }
}
