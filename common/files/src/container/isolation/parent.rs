//! The parent's side: starts a worker, serves it the file, and passes its texts to the reader.

use std::cell::Cell;
use std::io::{self, Read, SeekFrom};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;

use super::protocol::{self, CHUNK_BYTES, Event, Job, Reply};
use super::{WORKER_ARGUMENT, WorkerLimits};
use crate::container::input::{Budget, ReadSeek};
use crate::container::unpack::{Part, Visit};
use crate::{ListFileError, Options};

/// The running program, even if its file was replaced or deleted.
const OWN_PROGRAM: &str = "/proc/self/exe";
/// How often a parent that waits for its worker looks whether the request was canceled.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// With the limit on parts, this bounds what the parent keeps of a file.
const MAX_COLUMNS_IN_FILE: usize = 50_000;

/// A running worker. It is killed when this is dropped.
struct Worker<'a> {
    child: Child,
    socket: UnixStream,
    job: Job,
    file: &'a mut dyn ReadSeek,
    /// How far the worker has read the file.
    position: &'a Cell<u64>,
}

/// The text of one part, as the worker sends it.
struct PartText<'a, 'b> {
    worker: &'a mut Worker<'b>,
    chunk: Vec<u8>,
    taken: usize,
    /// `Ok` once the text has ended. The worker then waits for the reply.
    end: Option<Result<(), ListFileError>>,
}

/// Like [`crate::container::unpack::unpack`], in a worker.
pub fn unpack(
    name: &str,
    (file, length): (&mut dyn ReadSeek, u64),
    options: &Options,
    progress: &mut dyn FnMut(u64),
    visit: &mut Visit<'_>,
) -> Result<Vec<String>, ListFileError> {
    let job =
        Job { name: name.into(), length, options: options.clone(), limits: WorkerLimits::for_file(length, options) };
    let position = Cell::new(0);
    let mut worker = Worker::start(job, file, &position).map_err(|error| ListFileError::Interrupted {
        file: name.into(),
        cause: format!("could not start: {error}"),
    })?;
    // The worker enforces the compression ratio.
    let mut budget = Budget::new(options, None, &position, progress);
    budget.max_columns = MAX_COLUMNS_IN_FILE;
    let mut parts = 0;
    loop {
        match worker.next_event(&mut Vec::new())? {
            Event::Part { .. } if parts == options.max_files => {
                return Err(ListFileError::TooManyFiles { file: name.into(), max: options.max_files });
            }
            Event::Part { name, file, sheet, outer, encoding } => {
                parts += 1;
                worker.reply(&Reply::Continue, &[])?;
                let part = Part { name: &name, file: &file, sheet: sheet.as_deref(), outer: &outer, encoding };
                let mut text = PartText { worker: &mut worker, chunk: Vec::new(), taken: 0, end: None };
                let result = visit(&part, &mut text, &mut budget);
                text.finish(result)?;
            }
            Event::Done(result) => return result,
            Event::Fetch(_) | Event::Text => return Err(ListFileError::read(name, protocol::unexpected())),
        }
    }
}

// === impl Worker ===

impl<'a> Worker<'a> {
    fn start(job: Job, file: &'a mut dyn ReadSeek, position: &'a Cell<u64>) -> io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(CANCEL_POLL_INTERVAL))?;
        let child = Command::new(OWN_PROGRAM)
            .arg0("dnc")
            .arg(WORKER_ARGUMENT)
            // The environment can contain secrets.
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| name == "LD_LIBRARY_PATH"))
            // The address space that the allocator reserves in advance would count against the memory limit.
            .env("MIMALLOC_ARENA_RESERVE", "0")
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            // A panic's message could quote the file.
            .stderr(Stdio::null())
            .spawn()?;
        let worker = Self { child, socket, job, file, position };
        protocol::send(&worker.socket, &worker.job, &[])?;
        Ok(worker)
    }

    /// Serves the worker's fetches until it sends another event.
    fn next_event(&mut self, payload: &mut Vec<u8>) -> Result<Event, ListFileError> {
        loop {
            let offset = match protocol::receive(&mut *self, payload) {
                Ok(Event::Fetch(offset)) => offset.min(self.job.length),
                Ok(event) => return Ok(event),
                Err(error) => return Err(self.explain(error)),
            };
            payload.clear();
            let read = (self.file.seek(SeekFrom::Start(offset)))
                .and_then(|_| (&mut *self.file).take(CHUNK_BYTES as u64).read_to_end(payload));
            let count = read.map_err(|error| ListFileError::read(&self.job.name, error))?;
            self.position.set(offset + count as u64);
            self.reply(&Reply::Continue, payload)?;
        }
    }

    fn reply(&mut self, reply: &Reply, payload: &[u8]) -> Result<(), ListFileError> {
        protocol::send(&self.socket, reply, payload).map_err(|error| self.explain(error))
    }

    /// Turns an error of the connection into the limit that ended the worker, if one did.
    fn explain(&mut self, error: io::Error) -> ListFileError {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        let (file, WorkerLimits { memory_bytes, cpu_seconds }) = (self.job.name.clone(), self.job.limits);
        if !matches!(error.kind(), UnexpectedEof | BrokenPipe | ConnectionReset) {
            return ListFileError::Read { file, source: error };
        }
        match self.child.wait().ok().and_then(|status| Signal::try_from(status.signal()?).ok()) {
            Some(Signal::SIGXCPU) => ListFileError::CpuLimit { file, seconds: cpu_seconds },
            // A failed allocation aborts.
            Some(Signal::SIGABRT) => ListFileError::MemoryLimit { file, max: memory_bytes },
            Some(Signal::SIGKILL | Signal::SIGTERM | Signal::SIGINT | Signal::SIGHUP) => {
                let cause = "was stopped, usually because the server is shutting down or out of memory".into();
                ListFileError::Interrupted { file, cause }
            }
            _ => ListFileError::Read { file, source: io::Error::other("unpacking failed; the file may be damaged") },
        }
    }
}

/// Reads from the worker. Each attempt first touches the file, which fails if the file is [`crate::Cancelable`] and
/// was canceled.
impl Read for Worker<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            self.file.stream_position()?;
            match self.socket.read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
    }
}

impl Drop for Worker<'_> {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

// === impl PartText ===

impl PartText<'_, '_> {
    /// Receives the next chunk, which is empty at the end of the text. The worker then waits for a reply.
    fn receive(&mut self) -> Result<(), ListFileError> {
        self.taken = 0;
        match self.worker.next_event(&mut self.chunk)? {
            Event::Text => Ok(()),
            Event::Done(Err(error)) => Err(error),
            _ => Err(ListFileError::read(&self.worker.job.name, protocol::unexpected())),
        }
    }

    /// Tells the worker what the reader made of the text, or fails if the whole file is rejected.
    fn finish(mut self, result: Result<(), ListFileError>) -> Result<(), ListFileError> {
        let has_ended = self.end.take().transpose()?.is_some();
        if result.as_ref().is_err_and(|error| !error.is_no_table()) {
            return result;
        }
        if !has_ended {
            self.receive()?;
        }
        self.worker.reply(&Reply::Read(result), &[])
    }
}

impl Read for PartText<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.taken == self.chunk.len() && self.end.is_none() {
            self.end = match self.receive() {
                Ok(()) if self.chunk.is_empty() => Some(Ok(())),
                // The worker unpacks the next chunk while this one is read.
                Ok(()) => self.worker.reply(&Reply::Continue, &[]).err().map(Err),
                Err(error) => Some(Err(error)),
            };
        }
        if let Some(Err(_)) = self.end {
            // `finish` returns the real error.
            return Err(io::ErrorKind::Other.into());
        }
        let count = (&self.chunk[self.taken..]).read(buffer)?;
        self.taken += count;
        Ok(count)
    }
}
