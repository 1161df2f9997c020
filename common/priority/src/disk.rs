//! A Raft log's fsync waits for all that the disk was given before it. Left to the kernel, a large file is written back,
//! and discarded after its deletion, hundreds of megabytes at a time.

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::sync::LazyLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Instant;

/// A disk writes or discards this much in a few milliseconds.
const STEP_BYTES: u64 = 1 << 20;
/// The pause after freeing a step, as a multiple of the step's time.
const PAUSE_FACTOR: u32 = 3;
/// The most files that wait to be freed. Any more are freed at once, so that they cannot fill the disk.
const MAX_WAITING_FILES: usize = 2;

static FREE_QUEUE: LazyLock<SyncSender<File>> = LazyLock::new(|| {
    let (sender, files) = sync_channel(MAX_WAITING_FILES);
    let free_all = move || files.into_iter().for_each(|file| drop(free(&file)));
    let _ = std::thread::Builder::new().name("free-file".into()).spawn(free_all);
    sender
});

/// Whether a file must be synced, now that `appended` bytes have made it `length` bytes long.
pub fn is_sync_due(length: u64, appended: usize) -> bool {
    length % STEP_BYTES < appended as u64
}

/// An unlinked file whose space is freed gradually after it is dropped. That truncates it, so never keep a duplicate of
/// its handle.
#[derive(Debug)]
pub struct ScratchFile(Option<File>);

impl From<File> for ScratchFile {
    fn from(file: File) -> Self {
        Self(Some(file))
    }
}

impl Deref for ScratchFile {
    type Target = File;

    fn deref(&self) -> &File {
        self.0.as_ref().expect("only `drop` takes the file")
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        // After any error, closing the file frees the rest at once.
        if let Some(file) = self.0.take().filter(|file| file.metadata().is_ok_and(|it| it.len() > STEP_BYTES)) {
            let _ = FREE_QUEUE.try_send(file);
        }
    }
}

fn free(file: &File) -> io::Result<()> {
    for step in (0..file.metadata()?.len() / STEP_BYTES).rev() {
        let started = Instant::now();
        file.set_len(step * STEP_BYTES)?;
        std::thread::sleep(started.elapsed() * PAUSE_FACTOR);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_growing_file_is_synced_once_for_each_step() {
        for chunk in [1_000, STEP_BYTES - 1, STEP_BYTES] {
            let syncs = (1..=5_000).filter(|count| is_sync_due(count * chunk, chunk as usize)).count();
            assert_eq!(syncs as u64, 5_000 * chunk / STEP_BYTES);
        }
        assert!(is_sync_due(7 * STEP_BYTES / 2, 3 << 20) && !is_sync_due(STEP_BYTES, 0));
    }

    #[test]
    fn a_dropped_scratch_file_is_truncated_in_the_background() {
        let file = tempfile::tempfile().expect("a file");
        file.set_len(5 * STEP_BYTES / 2).expect("space");
        let (observer, started) = (file.try_clone().expect("a handle"), Instant::now());
        drop(ScratchFile::from(file));
        while observer.metadata().expect("metadata").len() > 0 {
            assert!(started.elapsed().as_secs() < 60, "the file was not truncated");
            std::thread::yield_now();
        }
    }
}
