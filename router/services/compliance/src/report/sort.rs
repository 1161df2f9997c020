//! An external merge sort, for more values than fit in memory. The values contain phone numbers, so the temporary file
//! is anonymous, and a crash leaves nothing behind.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};

use bincode::config::standard;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The read buffer of each run.
const READ_BUFFER_BYTES: usize = if cfg!(test) { 16 } else { 16 << 10 };
/// The merging thread passes on this many values at a time.
const BATCH_LENGTH: usize = if cfg!(test) { 16 } else { 2_048 };

/// Debug builds start with a run of one value and double its length, so that even the smallest test reads values from disk.
const FIRST_RUN_LENGTH: usize = if cfg!(debug_assertions) { 1 } else { usize::MAX };

/// A value that is too large to be moved at every step of a sort. It is stored with bincode, so none of its fields may be
/// skipped when it is serialized.
pub trait Sortable: Ord + Serialize + DeserializeOwned + Send + 'static {
    /// The field that the order compares first.
    fn prefix(&self) -> u64;
}

/// Collects values, and spills them to disk in sorted runs.
pub struct Sorter<T> {
    directory: Arc<Path>,
    run_length: usize,
    max_run_length: usize,
    values: Vec<T>,
    /// Writes one run while the next is collected.
    writer: Option<JoinHandle<io::Result<RunFile<T>>>>,
}

struct RunFile<T> {
    file: BufWriter<File>,
    /// The offset of each run in the file, and its length.
    extents: Vec<(u64, usize)>,
    /// The next run. Its memory is reused.
    values: Vec<T>,
}

/// The values in ascending order.
pub struct SortedValues<T> {
    runs: Vec<Run<T>>,
    /// The smallest remaining value of each run, between its prefix and the run's index.
    heads: BinaryHeap<Reverse<(u64, Box<T>, usize)>>,
}

enum Run<T> {
    Memory(std::vec::IntoIter<T>),
    Disk { reader: BufReader<Cursor>, remaining: usize },
}

/// An independent read position in a shared file.
struct Cursor(Arc<File>, u64);

impl<T: Sortable> Sorter<T> {
    /// Keeps up to twice `max_run_length` values in memory.
    pub fn new(directory: Arc<Path>, max_run_length: usize) -> Self {
        let run_length = FIRST_RUN_LENGTH.min(max_run_length);
        Self { directory, run_length, max_run_length, values: Vec::new(), writer: None }
    }

    pub fn push(&mut self, value: T) -> io::Result<()> {
        self.values.push(value);
        if self.values.len() < self.run_length {
            return Ok(());
        }
        let mut runs = match self.wait_for_writer()? {
            Some(runs) => runs,
            None => {
                let file = BufWriter::with_capacity(1 << 20, tempfile::tempfile_in(&self.directory)?);
                RunFile { file, extents: Vec::new(), values: Vec::with_capacity(self.run_length) }
            }
        };
        std::mem::swap(&mut runs.values, &mut self.values);
        self.run_length = (self.run_length * 2).min(self.max_run_length);
        self.writer = Some(thread::Builder::new().spawn(|| runs.write_run())?);
        Ok(())
    }

    fn wait_for_writer(&mut self) -> io::Result<Option<RunFile<T>>> {
        self.writer
            .take()
            .map(|writer| writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .transpose()
    }

    pub fn finish(mut self) -> io::Result<SortedValues<T>> {
        self.values.sort_unstable();
        let (written, mut runs) = (self.wait_for_writer()?, vec![Run::Memory(self.values.into_iter())]);
        if let Some(RunFile { file, extents, .. }) = written {
            let file = Arc::new(file.into_inner().map_err(io::IntoInnerError::into_error)?);
            let reader = |start| BufReader::with_capacity(READ_BUFFER_BYTES, Cursor(Arc::clone(&file), start));
            runs.extend(extents.into_iter().map(|(start, remaining)| Run::Disk { reader: reader(start), remaining }));
        }
        let mut heads = BinaryHeap::new();
        for (index, run) in runs.iter_mut().enumerate() {
            heads.extend(run.next()?.map(|value| Reverse((value.prefix(), Box::new(value), index))));
        }
        Ok(SortedValues { runs, heads })
    }
}

impl<T: Sortable> RunFile<T> {
    fn write_run(mut self) -> io::Result<Self> {
        self.extents.push((self.file.stream_position()?, self.values.len()));
        let mut order = Vec::from_iter(self.values.iter().map(|value| (value.prefix(), value)));
        order.sort_unstable();
        for (_, value) in order {
            bincode::serde::encode_into_std_write(value, &mut self.file, standard()).map_err(io::Error::other)?;
        }
        self.values.clear();
        Ok(self)
    }
}

impl<T: Sortable> SortedValues<T> {
    /// Merges the runs on another thread while `visit` works.
    pub fn for_each_batch<E: From<io::Error>>(mut self, visit: impl FnMut(Vec<T>) -> Result<(), E>) -> Result<(), E> {
        thread::scope(|scope| {
            let (sender, batches) = mpsc::sync_channel(4);
            let merger = thread::Builder::new().spawn_scoped(scope, move || {
                loop {
                    let mut batch = Vec::with_capacity(BATCH_LENGTH);
                    while batch.len() < BATCH_LENGTH
                        && let Some(value) = self.next()?
                    {
                        batch.push(value);
                    }
                    if batch.is_empty() || sender.send(batch).is_err() {
                        return io::Result::Ok(());
                    }
                }
            })?;
            batches.into_iter().try_for_each(visit)?;
            Ok(merger.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
        })
    }

    pub fn next(&mut self) -> io::Result<Option<T>> {
        let Some(mut head) = self.heads.peek_mut() else { return Ok(None) };
        let Reverse((prefix, value, run)) = &mut *head;
        Ok(Some(match self.runs[*run].next()? {
            Some(next) => {
                *prefix = next.prefix();
                std::mem::replace(&mut **value, next)
            }
            None => *PeekMut::pop(head).0.1,
        }))
    }
}

impl<T: DeserializeOwned> Run<T> {
    fn next(&mut self) -> io::Result<Option<T>> {
        match self {
            Run::Memory(values) => Ok(values.next()),
            Run::Disk { remaining: 0, .. } => Ok(None),
            Run::Disk { reader, remaining } => {
                *remaining -= 1;
                bincode::serde::decode_from_reader(reader, standard()).map(Some).map_err(io::Error::other)
            }
        }
    }
}

impl Read for Cursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(buffer, self.1).inspect(|count| self.1 += *count as u64)
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::number::generate::mix;

    use super::*;

    impl Sortable for String {
        fn prefix(&self) -> u64 {
            self.as_bytes()[0].into()
        }
    }

    #[test]
    fn sorts_values_across_any_number_of_runs() {
        for count in [0, 99, 100, 1_050] {
            let mut values: Vec<String> = (0..count).map(|index| (mix(index) % 500).to_string()).collect();
            let mut sorter = Sorter::new(std::env::temp_dir().into(), 100);
            values.iter().for_each(|value| sorter.push(value.clone()).expect("written"));
            let mut sorted = sorter.finish().expect("finished");
            values.sort();
            assert_eq!(std::iter::from_fn(|| sorted.next().expect("read")).collect::<Vec<_>>(), values);
        }
    }
}
