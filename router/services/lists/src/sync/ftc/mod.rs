//! Syncs a registry from the FTC's download service, which serves each file only once a day. So a download is never
//! retried within a sync, and stays in the spool directory until it is imported. Start at [`SyncRun::run_ftc`].

mod client;
mod envelope;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dnc_cluster::commit;
use dnc_core::catalog::Change;
use dnc_core::number::area::Area;
use dnc_core::registry::Registry;
use dnc_core::registry::list_name::date_in_name;
use dnc_diagnostic::Diagnose;
use dnc_files::parse_list_name;
use dnc_remote::{LOCATION_NOT_ALLOWED, Location, RetryHint, SourceError};
use jiff::civil::Date;

pub use self::client::FtcLogin;
use self::client::{FtcClient, LoginError};
use self::envelope::disk_error;
use super::download::Download;
use super::progress::SyncPhase;
use super::retry;
use super::run::{SyncResult, SyncRun, SyncRunError};
use crate::import;

pub const SERVICE_URL: &str = "https://telemarketing.donotcall.gov/DownloadSvc/DownloadSvc.asmx";
/// The extension of a stored response that awaits its import.
const PENDING: &str = ".soap";
/// The extension of an empty file that records that an area code's list was downloaded and dealt with.
const DONE: &str = ".done";
const MAX_STORED_AGE: Duration = Duration::from_secs(3 * 86_400);

pub fn is_service(url: &str) -> bool {
    url.starts_with("http") && url.ends_with("/DownloadSvc.asmx")
}

impl SyncRun<'_> {
    /// Imports every file that can be imported, and then fails if any could not.
    pub(super) async fn run_ftc(
        &self,
        registry: &Registry,
        url: &str,
        key: Option<&str>,
        summary: &mut SyncResult,
    ) -> Result<(), SyncRunError> {
        let snapshot = self.cluster.snapshot();
        if snapshot.catalog.may_be_duplicate() {
            return Err(SourceError::permanent(
                "a restored copy, or an unconfirmed restore, downloads nothing from the FTC",
            )
            .into());
        }
        let cluster = snapshot.catalog.bootstrap.as_ref().map_or(0, |config| config.cluster);
        let (dir, mut problems) = (self.spool_dir.join(format!("ftc-{cluster:032x}-{}", registry.id)), Vec::new());
        tokio::fs::create_dir_all(&dir).await.map_err(disk_error)?;
        let (mut offered, mut empty_areas) = (Vec::new(), Vec::new());
        let fetched =
            self.run_cancelable(self.fetch_new(registry, (url, key), &dir, &mut offered, &mut problems)).await?;
        problems.extend(fetched.err().map(|error| error.to_string()));

        // One version for all files is best. Otherwise, halving finds the bad ones with few versions.
        let (mut batches, mut held) = (vec![pending_files(registry, &dir).await.map_err(disk_error)?], Vec::new());
        while let Some(mut batch) = batches.pop() {
            let result = self.import_stored(registry, &dir, &batch, summary).await;
            if let Err(SyncRunError::Import { cause: import::Error::Held { version, .. }, .. }) = &result
                && let Err(error) = self.imports.discard_held(&registry.name, *version).await
            {
                tracing::warn!(%error, "failed to discard a trial version");
            }
            match result {
                Ok(()) => {}
                Err(_) if self.stop.is_cancelled() => return Err(SyncRunError::Canceled),
                Err(_) if batch.len() > 1 => batches.extend([batch.split_off(batch.len() / 2), batch]),
                Err(SyncRunError::Import { cause: import::Error::Held { .. }, .. }) => held.extend(batch),
                // A new area code can have no registered number yet.
                Err(SyncRunError::Import { cause, .. })
                    if cause.reason().code == "file_empty" && is_for_new_area(registry, &batch[0]) =>
                {
                    finish(&dir, &batch[0]).await?;
                    offered.retain(|name| *name != batch[0]);
                    empty_areas.extend(area_of(&batch[0]).map(|area| area.to_string()));
                }
                Err(error) => problems.push(explain(&error)),
            }
        }
        // A held version can be activated only if no other was activated after it.
        let review = self.import_stored(registry, &dir, &held, summary).await;
        if matches!(review, Err(SyncRunError::Import { cause: import::Error::Held { .. }, .. })) {
            // Otherwise, the next sync would bring back a version that its reviewer has discarded.
            for name in &held {
                set_aside(&stored_path(&dir, name)).await?;
            }
        }
        if !problems.is_empty() {
            problems.extend(review.err().map(|error| error.to_string()));
            // The history keeps only the start of the message.
            let after = self.cluster.snapshot();
            offered.retain(|name| after.catalog.registries.get(&registry.id).is_some_and(|now| is_newer(now, name)));
            let areas = Vec::from_iter(offered.iter().filter_map(|name| Some(area_of(name)?.to_string())));
            if !areas.is_empty() {
                problems.insert(0, format!("area codes not updated: {}", areas.join(", ")));
            }
            return Err(SourceError::permanent(problems.join("; ")).into());
        }
        if summary.message.is_empty() {
            summary.message = "the FTC has no newer list".into();
        }
        if !empty_areas.is_empty() {
            let areas = empty_areas.join(", ");
            summary.message = format!("{areas}: no registered numbers yet, so they stay UNKNOWN; {}", summary.message);
        }
        review
    }

    async fn fetch_new(
        &self,
        registry: &Registry,
        (url, key): (&str, Option<&str>),
        dir: &Path,
        offered: &mut Vec<String>,
        problems: &mut Vec<String>,
    ) -> Result<(), SourceError> {
        if !Location::parse(url).is_ok_and(|location| self.options.allows(&location)) {
            return Err(SourceError::permanent(LOCATION_NOT_ALLOWED));
        }
        let login = key.and_then(|key| serde_json::from_str(key).ok());
        let login = login.ok_or_else(|| SourceError::permanent("no valid FTC login is stored; enter it again"))?;
        let mut client = FtcClient::new(url, login, self.options)?;
        self.progress.start_phase(SyncPhase::Listing, 0);
        let entries = self.list_files(&mut client, registry, dir).await?;
        if entries.is_empty() || entries.len() > self.max_files {
            return Err(SourceError::permanent(format!(
                "the FTC lists {} files; check your subscription",
                entries.len()
            )));
        }
        let stored = pending_files(registry, dir).await.map_err(disk_error)?;
        for entry in entries {
            let Some(name) = file_name(&entry) else {
                problems.extend(describe_error(registry, (dir, &stored), &entry).await);
                continue;
            };
            offered.push(name.clone());
            if !is_newer(registry, &name) || stored.contains(&name) {
                continue;
            }
            let path = stored_path(dir, &name);
            let mut code = self.download(&client, &entry, &path).await;
            if matches!(code.as_deref(), Ok("SessionExpired" | "InvalidSessionToken")) {
                self.log_in(&mut client, registry, dir).await?;
                code = self.download(&client, &entry, &path).await;
            }
            match code.as_deref() {
                Ok("DownloadOK") => {}
                Ok(code) => problems.push(format!("{name}: the FTC sent no file ({code:.40})")),
                Err(error) => problems.push(format!("{name}: {error}")),
            }
        }
        Ok(())
    }

    /// Logs in and lists the files. Neither uses up a download, so both are retried.
    async fn list_files(
        &self,
        client: &mut FtcClient<'_>,
        registry: &Registry,
        dir: &Path,
    ) -> Result<Vec<String>, SourceError> {
        let (mut backoff, mut attempt) = (retry::policy(self.options).backoff(), 0);
        loop {
            let error = match async { self.log_in(client, registry, dir).await.map(|()| client.list())?.await }.await {
                Ok(entries) => return Ok(entries),
                Err(error) => error,
            };
            tokio::time::sleep(retry::delay(self.options, attempt, &error, backoff.next_delay()).ok_or(error)?).await;
            attempt += 1;
        }
    }

    /// Returns the service's result code.
    async fn download(&self, client: &FtcClient<'_>, url: &str, path: &Path) -> Result<String, SourceError> {
        self.progress.start_phase(SyncPhase::Fetching, 0);
        self.rate_limit.wait().await;
        client.download(url, path, self.max_bytes).await?;
        let code = envelope::code(path).await?;
        if code != "DownloadOK" {
            set_aside(path).await?;
        }
        Ok(code)
    }

    /// Deletes a rejected login from the registry, so that no router tries it again.
    async fn log_in(&self, client: &mut FtcClient<'_>, registry: &Registry, dir: &Path) -> Result<(), SourceError> {
        // This file prevents another attempt if the deletion fails. Each stored login has its own nonce.
        let nonce = registry.settings.fetch.as_ref().and_then(|fetch| Some(fetch.key.as_ref()?.nonce));
        let rejection = dir.join(format!("{}.rejected", dnc_core::hex(&nonce.unwrap_or_default())));
        let code = match tokio::fs::read_to_string(&rejection).await {
            Ok(code) => code,
            Err(_) => match client.log_in().await {
                Ok(()) => return Ok(()),
                Err(LoginError::Other(error)) => return Err(error),
                Err(LoginError::Rejected(code)) => code,
            },
        };
        let noted = tokio::fs::write(&rejection, &code).await;
        let mut settings = registry.settings.clone();
        settings.fetch.iter_mut().for_each(|fetch| fetch.key = None);
        let change = Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings };
        if let Err(error) = commit::propose(self.cluster, &change, commit::deadline()).await {
            tracing::warn!(%error, ?noted, "failed to delete the rejected FTC login");
        }
        Err(SourceError::permanent(format!("the FTC rejected the login ({code}); enter it again")))
    }

    /// Imports stored responses as one version, and then deletes them.
    async fn import_stored(
        &self,
        registry: &Registry,
        dir: &Path,
        names: &[String],
        summary: &mut SyncResult,
    ) -> Result<(), SyncRunError> {
        let mut files = Vec::new();
        for name in names {
            let path = stored_path(dir, name);
            let decoded = envelope::decode(&path, Download::create(self.spool_dir, self.max_bytes)?).await;
            if names.len() == 1 && decoded.as_ref().is_err_and(|error| error.retry == RetryHint::Never) {
                set_aside(&path).await?;
            }
            let mut file = decoded.map_err(|error| error.with_operation(name))?.finish(name.clone(), None)?;
            file.list_date = date_of(name);
            files.push(file);
        }
        if !files.is_empty() {
            self.import_files(registry, files, summary).await?;
        }
        for name in names {
            finish(dir, name).await?;
        }
        Ok(())
    }
}

/// Deletes a stored response, and records that today's download of its area code needs no other.
async fn finish(dir: &Path, name: &str) -> Result<(), SourceError> {
    tokio::fs::write(done_path(dir, area_of(name)), "").await.map_err(disk_error)?;
    tokio::fs::remove_file(stored_path(dir, name)).await.map_err(disk_error)
}

fn done_path(dir: &Path, area: Option<Area>) -> PathBuf {
    dir.join(area.map_or_else(|| "all".into(), |area| area.to_string()) + DONE)
}

/// Whether a file is for one area code that the registry has no list of.
fn is_for_new_area(registry: &Registry, name: &str) -> bool {
    let has_had =
        |area| registry.versions.values().filter_map(|it| it.content()).any(|it| it.by_area.contains_key(&area));
    area_of(name).is_some_and(|area| !has_had(area))
}

fn explain(error: &SyncRunError) -> String {
    match error {
        SyncRunError::Import { files, cause } if cause.reason().code == "coverage_missing" => format!(
            "the FTC sent a file without an area code. For the whole country, enter the login again and select all area \
             codes (--all-area-codes). For one state, set the registry's area codes (--covers), and sync again ({files})"
        ),
        error => error.to_string(),
    }
}

fn stored_path(dir: &Path, name: &str) -> PathBuf {
    dir.join([name, PENDING].concat())
}

/// Keeps an unusable response for inspection.
async fn set_aside(path: &Path) -> Result<(), SourceError> {
    tokio::fs::rename(path, path.with_extension("failed")).await.map_err(disk_error)
}

/// The name in a URL, without the characters that are unsafe in a path.
fn file_name(entry: &str) -> Option<String> {
    let location = Location::parse(entry).ok().filter(|location| location.scheme().starts_with("http"))?;
    let name = location.url().path_segments()?.next_back()?.chars();
    Some(name.filter(|c| c.is_ascii_alphanumeric() || "-_.".contains(*c)).take(200).collect())
}

fn date_of(name: &str) -> Option<Date> {
    parse_list_name(None, name).list_date.or_else(|| date_in_name(name, dnc_clock::today()))
}

fn area_of(name: &str) -> Option<Area> {
    parse_list_name(None, name).areas.first().copied()
}

/// The date of an area code's active list, or of the oldest one.
fn active_date(registry: &Registry, area: Option<Area>) -> Option<Date> {
    let (_, content) = registry.active_version()?;
    let date = |area: Area| Some(content.coverage.source(area)?.list_date);
    area.map_or_else(|| content.by_area.keys().copied().filter_map(date).min(), date)
}

fn is_newer(registry: &Registry, name: &str) -> bool {
    date_of(name).is_none_or(|date| Some(date) > active_date(registry, area_of(name)))
}

/// The service lists a file that was fetched today as its area code, a colon and a sentence. That is no problem if this
/// cluster has the file.
async fn describe_error(registry: &Registry, (dir, stored): (&Path, &[String]), entry: &str) -> Option<String> {
    let Some((label, _)) = entry.split_once(':').filter(|(_, text)| text.to_lowercase().contains("already downloaded"))
    else {
        return Some(format!("the FTC responded \"{entry:.80}\"; check your subscription"));
    };
    // The FTC's day can be behind the day in UTC.
    let area = label.trim().parse().ok();
    let done_at = tokio::fs::metadata(done_path(dir, area)).await.and_then(|file| file.modified());
    let is_here = active_date(registry, area) >= dnc_clock::today().yesterday().ok()
        || done_at.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < dnc_clock::DAY))
        || stored.iter().any(|name| area_of(name) == area);
    (!is_here)
        .then(|| format!("the list for {label:.20} was already downloaded today, and can be fetched again tomorrow"))
}

/// The name of the newest stored response for each area code, if it is newer than the active list. Deletes old files.
async fn pending_files(registry: &Registry, dir: &Path) -> std::io::Result<Vec<String>> {
    let (mut entries, mut names) = (tokio::fs::read_dir(dir).await?, Vec::new());
    while let Some(entry) = entries.next_entry().await? {
        if entry.metadata().await?.modified()?.elapsed().is_ok_and(|age| age > MAX_STORED_AGE) {
            tokio::fs::remove_file(entry.path()).await?;
        } else {
            names.extend(entry.file_name().to_string_lossy().strip_suffix(PENDING).map(String::from));
        }
    }
    let mut newest = BTreeMap::new();
    for name in &names {
        let date = newest.entry(area_of(name)).or_insert(None);
        *date = date_of(name).max(*date);
    }
    names.retain(|name| is_newer(registry, name) && newest[&area_of(name)] == date_of(name));
    names.sort();
    Ok(names)
}
