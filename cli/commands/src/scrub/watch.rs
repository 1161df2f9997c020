//! `dnc scrub --watch`: scrubs each file that is dropped into a directory.
//!
//! A file leaves the directory only after its results or its error are written, so a crash can repeat a scrub but not
//! skip one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use dnc_client::Client;
use tokio_util::sync::CancellationToken;

use super::{ScrubArgs, summary};
use crate::{output, shutdown};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The delay before a file is tried again after a failure that is not the file's fault.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The extensions that browsers and SFTP clients give to unfinished files.
const UNFINISHED_EXTENSIONS: [&str; 6] = ["part", "partial", "filepart", "tmp", "crdownload", "download"];

/// A file's inode, size and ctime (seconds and nanoseconds). It changes with every write.
type Fingerprint = (u64, u64, i64, i64);

/// For each file, its fingerprint, and when to scrub it if that does not change. `None` means never.
type Schedule = BTreeMap<PathBuf, (Fingerprint, Option<Instant>)>;

pub async fn run(args: &ScrubArgs) -> Result<ExitCode> {
    let (inbox, out) = args.watch.as_deref().zip(args.out.as_deref()).context("--watch needs --out")?;
    let unreadable = || format!("cannot read {}", inbox.display());
    fs::read_dir(inbox).with_context(unreadable)?;
    fs::create_dir_all(out).with_context(|| format!("cannot create {}", out.display()))?;
    let (client, stop) = (crate::connect(&args.client_args)?, shutdown::on_signals()?);
    output::note(format_args!("watching {}", inbox.display()));
    let mut schedule = Schedule::new();
    while stop.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await.is_some() {
        let settles_at = Instant::now().checked_add(Duration::from_secs(args.settle));
        let reschedule = |(path, fingerprint): (PathBuf, Fingerprint)| {
            let previous = schedule.get(&path).filter(|previous| previous.0 == fingerprint).copied();
            (path, previous.unwrap_or((fingerprint, settles_at)))
        };
        schedule = list_files(inbox).with_context(unreadable)?.map(reschedule).collect();
        // Scrub only one file per directory scan, because the others may change in the meantime.
        let ready = schedule.iter_mut().filter(|(_, (_, due))| due.is_some_and(|due| due <= Instant::now()));
        let Some((path, (_, due))) = ready.min_by_key(|(_, (_, due))| *due) else { continue };
        if is_open_for_writing(path) {
            *due = Some(Instant::now() + 2 * POLL_INTERVAL);
            continue;
        }
        match process_file(args, path, out, &client, &stop).await {
            Ok(()) => *due = None,
            Err(_) if stop.is_cancelled() => break,
            Err(error) => {
                output::note(format_args!("error: {}: {error:#}; retrying in {RETRY_DELAY:?}", path.display()));
                *due = Some(Instant::now() + RETRY_DELAY);
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The files in a directory, except hidden and unfinished ones and Excel's lock files. Links are not followed.
fn list_files(inbox: &Path) -> io::Result<impl Iterator<Item = (PathBuf, Fingerprint)>> {
    Ok(fs::read_dir(inbox)?.flatten().filter_map(|entry| {
        let name = entry.file_name().to_string_lossy().to_lowercase();
        let is_unfinished =
            name.rsplit_once('.').is_some_and(|(_, extension)| UNFINISHED_EXTENSIONS.contains(&extension));
        let metadata = entry
            .metadata()
            .ok()
            .filter(|metadata| metadata.is_file() && !is_unfinished && !name.starts_with(['.', '~']))?;
        Some((entry.path(), (metadata.ino(), metadata.len(), metadata.ctime(), metadata.ctime_nsec())))
    }))
}

/// Whether a process on this machine is still writing a file. Only those of the same user are visible, except to root.
fn is_open_for_writing(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let entries = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    entries("/proc".into()).flat_map(|process| entries(process.path().join("fd"))).any(|descriptor| {
        // The link has write permission if the file was opened for writing.
        fs::read_link(descriptor.path()).is_ok_and(|target| target == path)
            && descriptor.metadata().is_ok_and(|link| link.mode() & 0o200 != 0)
    })
}

/// Scrubs a file into a new directory, and moves it there. An unusable file is moved too, with an `error.txt`. If this
/// returns an error, the file is still in place.
async fn process_file(
    args: &ScrubArgs,
    path: &Path,
    out: &Path,
    client: &Client,
    stop: &CancellationToken,
) -> Result<()> {
    let saved =
        stop.run_until_cancelled(crate::layout::saved_layouts(client, super::PATIENCE)).await.context("stopped")??;
    let (settings, input) = (args.settings(path, saved), File::open(path)?);
    let (name, before) = (settings.file_name.clone(), input.metadata()?);
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ");
    let directory = out.join(format!("{time}-{}", &name[..name.floor_char_boundary(200)]));
    fs::create_dir(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    match super::scrub(settings, input, &directory, client, stop).await {
        Ok(outcome) => summary::print_receipt(&outcome.receipt, &directory, args.client_args.output)?,
        Err(error)
            if matches!(
                error.downcast_ref(),
                Some(dnc_scrub::Error::Input(_) | dnc_scrub::Error::UnsupportedInput(_))
            ) =>
        {
            output::note(format_args!("error: {error:#}; see {}", directory.display()));
            fs::write(directory.join("error.txt"), crate::advice::error(&error) + "\n")?;
        }
        Err(error) => {
            let _ = fs::remove_dir(&directory);
            return Err(error);
        }
    }
    // If the file has grown or was replaced in the meantime, it stays and is scrubbed again.
    let state = |file: &fs::Metadata| (file.ino(), file.len(), file.mtime(), file.mtime_nsec());
    if path.metadata().is_ok_and(|metadata| state(&metadata) == state(&before))
        && let Err(error) = move_into(path, &directory.join("input"))
    {
        output::warning(format_args!(
            "cannot move {}, so it will be scrubbed again after a restart: {error}",
            path.display()
        ));
    }
    Ok(())
}

fn move_into(path: &Path, directory: &Path) -> io::Result<()> {
    fs::create_dir(directory)?;
    let target = directory.join(path.file_name().unwrap_or_default());
    fs::rename(path, &target).or_else(|_| {
        fs::copy(path, &target)?;
        File::open(&target)?.sync_all()?;
        fs::remove_file(path)
    })
}
