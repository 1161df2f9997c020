//! What the files of a series are: fetched as far back as they are needed, and only if nobody knows what is in them.

use dnc_core::ids::VersionId;
use dnc_core::registry::Registry;
use dnc_files::ListKind;
use dnc_remote::SourceError;
use futures::FutureExt;

use super::choose::{Loaded, Series};
use super::download::Download;
use super::now::Phase;
use super::seen::FetchedFile;
use super::source::{Fetched, Offer, Source};
use super::work::{Stopped, SyncRun};
use crate::spool::Received;

/// Where the files of one sync come from.
pub struct Origin<'a> {
    /// What asks for them.
    pub source: &'a Source,
    /// Where that is.
    pub url: &'a str,
    /// Which registry they are for.
    pub registry: &'a Registry,
}

/// A file of which it is known what it is.
pub struct Found {
    offer: Offer,
    sha256: [u8; 32],
    /// It itself, if it had to be fetched.
    file: Option<Received>,
}

/// Files that may have to be loaded, oldest first.
#[derive(Default)]
pub struct Picked {
    /// Full lists.
    pub full: Vec<Found>,
    /// Change lists.
    pub changes: Vec<Found>,
}

// === impl Picked ===

impl Picked {
    /// All of several, to be loaded together.
    pub fn together(all: Vec<Picked>) -> Self {
        let mut together = Picked::default();
        for picked in all {
            together.full.extend(picked.full);
            together.changes.extend(picked.changes);
        }
        together
    }

    /// How many files there are.
    pub fn len(&self) -> usize {
        self.full.len() + self.changes.len()
    }
}

/// The version that has all of these full lists, or change lists.
pub fn held(files: &[Found], followed: bool, loaded: &Loaded<'_>) -> Option<VersionId> {
    let hashes: Vec<[u8; 32]> = files.iter().map(|file| file.sha256).collect();
    // What changes were applied to shows in the versions before alone.
    loaded.holds(&hashes).or_else(|| loaded.went_into(&hashes).filter(|_| followed))
}

impl SyncRun<'_> {
    /// The newest full list of each series, and all change lists that are newer.
    pub(super) async fn pick(&self, from: &Origin<'_>, all: Vec<Series>) -> Result<Vec<Picked>, Stopped> {
        let mut picked = Vec::with_capacity(all.len());
        let (mut bytes, mut files) = (0, 0);
        for series in all {
            let mut this = Picked::default();
            for offer in series {
                files += 1;
                if files > self.max_files {
                    let max = self.max_files;
                    return Err(SourceError::never(format!("too many files to load (limit: {max})")).into());
                }
                let (found, kind) = self.look(from, offer, bytes).await?;
                bytes += found.file.as_ref().map_or(0, |file| file.bytes);
                match kind {
                    ListKind::Changes => this.changes.insert(0, found),
                    ListKind::Full => {
                        this.full.push(found);
                        break;
                    }
                }
            }
            picked.push(this);
        }
        Ok(picked)
    }

    /// The files themselves.
    pub(super) async fn fetched(&self, from: &Origin<'_>, all: Vec<Found>) -> Result<Vec<Received>, Stopped> {
        let mut files = Vec::with_capacity(all.len());
        let mut bytes = 0;
        for Found { offer, file, .. } in all {
            let file = match file {
                Some(file) => file,
                None => match self.fetch(from, &offer, None, bytes).await? {
                    Fetched::Whole { file, .. } => file,
                    Fetched::Unchanged => return Err(unasked()),
                },
            };
            bytes += file.bytes;
            files.push(file);
        }
        Ok(files)
    }

    /// What a file is. `before` is how many bytes have come for the same load.
    async fn look(&self, from: &Origin<'_>, offer: Offer, before: u64) -> Result<(Found, ListKind), Stopped> {
        let seen = self.seen.get(from.registry.id, from.url, &offer.path).filter(|seen| !seen.mark.is_empty());
        let known = |seen: FetchedFile, offer| (Found { offer, sha256: seen.sha256, file: None }, seen.kind);
        // What it has seen under this mark need not be fetched to know what it is.
        if let Some(seen) = seen.clone().filter(|seen| seen.mark == offer.mark) {
            return Ok(known(seen, offer));
        }
        let fetched = self.fetch(from, &offer, seen.as_ref().map(|seen| seen.mark.as_str()), before).await?;
        match (fetched, seen) {
            (Fetched::Unchanged, Some(seen)) => Ok(known(seen, offer)),
            (Fetched::Unchanged, None) => Err(unasked()),
            (Fetched::Whole { file, mark }, _) => {
                let kind = self.imports.kind_of(from.registry, &file.name, &file.file).await;
                let sha256 = file.sha256;
                self.seen.put(from.registry.id, from.url, &offer.path, FetchedFile { mark, sha256, kind });
                Ok((Found { offer, sha256, file: Some(file) }, kind))
            }
        }
    }

    /// Downloads a file, unless it still has this mark.
    async fn fetch(
        &self,
        from: &Origin<'_>,
        offer: &Offer,
        mark: Option<&str>,
        before: u64,
    ) -> Result<Fetched, Stopped> {
        self.now.phase(Phase::Fetching, offer.bytes.unwrap_or(0));
        let max_bytes = self.max_bytes.saturating_sub(before);
        let attempt = || {
            let fetch = async {
                let download = Download::create(self.spool_dir, max_bytes)?.told_to(self.now.clone());
                from.source.fetch(offer, mark, download).await
            };
            fetch.boxed()
        };
        self.again(attempt).await.map_err(|why| match why {
            Stopped::Source(why) => Stopped::Source(why.while_doing(&offer.name)),
            other => other,
        })
    }
}

fn unasked() -> Stopped {
    SourceError::never("the server returned \"not modified\" for an unconditional request").into()
}
