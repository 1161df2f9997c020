//! An external merge sort, for more values than fit in memory. The values contain phone numbers, so the temporary file
//! is anonymous, and a crash leaves nothing behind.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bincode::config::standard;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The read buffer of each run.
const READ_BUFFER_BYTES: usize = 16 << 10;

/// A value that is too large to be moved at every step of a sort.
pub trait Sortable: Ord + Serialize + DeserializeOwned {
    /// The field that the order compares first.
    fn prefix(&self) -> u64;
}

/// Collects values, and spills them to disk in sorted runs.
pub struct Sorter<T> {
    directory: Arc<Path>,
    run_length: usize,
    values: Vec<T>,
    file: Option<BufWriter<File>>,
    /// The offset of each run in the file.
    runs: Vec<u64>,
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
    /// Keeps up to `run_length` values in memory.
    pub fn new(directory: Arc<Path>, run_length: usize) -> Self {
        Self { directory, run_length, values: Vec::new(), file: None, runs: Vec::new() }
    }

    pub fn push(&mut self, value: T) -> io::Result<()> {
        self.values.push(value);
        if self.values.len() < self.run_length {
            return Ok(());
        }
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(BufWriter::with_capacity(1 << 20, tempfile::tempfile_in(&self.directory)?)),
        };
        self.runs.push(file.stream_position()?);
        let mut order = Vec::from_iter(self.values.iter().map(|value| (value.prefix(), value)));
        order.sort_unstable();
        for (_, value) in order {
            bincode::serde::encode_into_std_write(value, file, standard()).map_err(io::Error::other)?;
        }
        self.values.clear();
        Ok(())
    }

    pub fn finish(mut self) -> io::Result<SortedValues<T>> {
        self.values.sort_unstable();
        let mut runs = vec![Run::Memory(self.values.into_iter())];
        if let Some(file) = self.file {
            let file = Arc::new(file.into_inner().map_err(io::IntoInnerError::into_error)?);
            let reader = |start| BufReader::with_capacity(READ_BUFFER_BYTES, Cursor(Arc::clone(&file), start));
            runs.extend(
                self.runs.into_iter().map(|start| Run::Disk { reader: reader(start), remaining: self.run_length }),
            );
        }
        let mut heads = BinaryHeap::new();
        for (index, run) in runs.iter_mut().enumerate() {
            heads.extend(run.next()?.map(|value| Reverse((value.prefix(), Box::new(value), index))));
        }
        Ok(SortedValues { runs, heads })
    }
}

impl<T: Sortable> SortedValues<T> {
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
    use dnc_core::generate::mix;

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
