//! A file whose reading can be canceled from another thread.

use std::io::{self, Read, Seek, SeekFrom};

/// Fails every read and seek once `is_canceled` returns true. That also ends the process that unpacks the file.
pub struct Cancelable<R, F> {
    file: R,
    is_canceled: F,
}

impl<R, F: Fn() -> bool> Cancelable<R, F> {
    pub fn new(file: R, is_canceled: F) -> Self {
        Self { file, is_canceled }
    }

    fn file(&mut self) -> io::Result<&mut R> {
        if (self.is_canceled)() { Err(io::Error::other("the request was canceled")) } else { Ok(&mut self.file) }
    }
}

impl<R: Read, F: Fn() -> bool> Read for Cancelable<R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file()?.read(buffer)
    }
}

impl<R: Seek, F: Fn() -> bool> Seek for Cancelable<R, F> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file()?.seek(to)
    }
}
