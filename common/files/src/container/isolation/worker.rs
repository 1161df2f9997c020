//! The worker's side: limits its own process, and unpacks one file.

use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::WorkerLimits;
use super::protocol::{self, CHUNK_BYTES, Event, Job, Reply};
use crate::ListFileError;
use crate::container::input::Budget;
use crate::container::unpack::{self, Part};

/// How much lower than its parent's the worker's CPU priority is.
const NICENESS: i32 = 10;

/// The file, which the parent sends in chunks.
struct RemoteFile<'a> {
    parent: &'a UnixStream,
    length: u64,
    position: u64,
    chunk: Vec<u8>,
    chunk_offset: u64,
}

/// Unpacks the file of the parent, which is connected to standard input.
pub fn run() -> io::Result<()> {
    let parent = &UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let Job { name, length, options, limits } = protocol::receive(parent, &mut Vec::new())?;
    restrict(limits)?;
    let mut file = RemoteFile { parent, length, position: 0, chunk: Vec::new(), chunk_offset: 0 };
    let mut visit =
        |part: &Part<'_>, text: &mut dyn Read, budget: &mut Budget<'_>| send_part(parent, part, text, budget);
    let result = unpack::unpack(&name, &mut file, &options, &mut |_| {}, &mut visit);
    protocol::send(parent, &Event::Done(result), &[])
}

fn restrict(limits: WorkerLimits) -> io::Result<()> {
    // Best effort: if the machine or the container runs out of memory, the kernel should end this process first.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    let _ = rustix::process::nice(NICENESS);
    for (resource, limit) in [
        (Resource::RLIMIT_DATA, limits.memory_bytes),
        (Resource::RLIMIT_CPU, limits.cpu_seconds),
        (Resource::RLIMIT_FSIZE, 0),
        // A core dump would contain phone numbers.
        (Resource::RLIMIT_CORE, 0),
    ] {
        let (_, hard) = getrlimit(resource)?;
        setrlimit(resource, limit.min(hard), hard)?;
    }
    Ok(())
}

fn send_part(
    parent: &UnixStream,
    part: &Part<'_>,
    text: &mut dyn Read,
    budget: &mut Budget<'_>,
) -> Result<(), ListFileError> {
    let Part { name, file, sheet, outer, encoding } = *part;
    let failed = |error| ListFileError::read(name, error);
    let (sheet, outer) = (sheet.map(str::to_owned), outer.clone());
    let (mut event, mut chunk) =
        (Event::Part { name: name.into(), file: file.into(), sheet, outer, encoding }, Vec::new());
    loop {
        protocol::send(parent, &event, &chunk).map_err(failed)?;
        if let Reply::Read(result) = protocol::receive(parent, &mut chunk).map_err(failed)? {
            return result;
        }
        text.take(CHUNK_BYTES as u64).read_to_end(&mut chunk).map_err(failed)?;
        budget.spend(chunk.len() as u64, name)?;
        event = Event::Text;
    }
}

// === impl RemoteFile ===

impl Read for RemoteFile<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !(self.chunk_offset..self.chunk_offset + self.chunk.len() as u64).contains(&self.position) {
            protocol::send(self.parent, &Event::Fetch(self.position), &[])?;
            protocol::receive::<Reply>(self.parent, &mut self.chunk)?;
            self.chunk_offset = self.position;
        }
        let count = (&self.chunk[(self.position - self.chunk_offset) as usize..]).read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for RemoteFile<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(offset) => self.length.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
