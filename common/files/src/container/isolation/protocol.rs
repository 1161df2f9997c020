//! The messages between a worker and its parent.
//!
//! The parent sends a [`Job`]. After that the worker leads, and the parent sends one [`Reply`] to each [`Event`] but the
//! last. A frame is a message in JSON and a payload of bytes, each after its length.

use std::io::{self, Read, Write};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::WorkerLimits;
use crate::{Encoding, ListFileError, ListMetadata, Options};

/// The largest payload.
pub const CHUNK_BYTES: usize = 256 << 10;
/// More than the names of all the members that an archive may have.
const MAX_MESSAGE_BYTES: usize = 4 << 20;

#[derive(Serialize, Deserialize)]
pub struct Job {
    pub name: String,
    pub length: u64,
    pub options: Options,
    pub limits: WorkerLimits,
}

/// A message from the worker.
#[derive(Serialize, Deserialize)]
pub enum Event {
    /// Requests the file's bytes from this offset, which are the reply's payload.
    Fetch(u64),
    /// A text starts. The fields are those of [`crate::container::unpack::Part`].
    Part { name: String, file: String, sheet: Option<String>, outer: ListMetadata, encoding: Encoding },
    /// The payload is the text's next bytes, or empty at its end.
    Text,
    /// The names of the skipped parts, or why the file is rejected.
    Done(Result<Vec<String>, ListFileError>),
}

/// A message from the parent.
#[derive(Serialize, Deserialize)]
pub enum Reply {
    Continue,
    /// The parent needs no more of this text. An error says that the text is not a table, which may be harmless for a
    /// sheet.
    Read(Result<(), ListFileError>),
}

pub fn send(mut to: impl Write, message: &impl Serialize, payload: &[u8]) -> io::Result<()> {
    let message = serde_json::to_vec(message)?;
    let length = |bytes: &[u8]| (bytes.len() as u32).to_le_bytes();
    to.write_all(&[&length(&message), message.as_slice(), &length(payload)].concat())?;
    to.write_all(payload)
}

pub fn receive<T: DeserializeOwned>(mut from: impl Read, payload: &mut Vec<u8>) -> io::Result<T> {
    let mut message = Vec::new();
    for (bytes, max) in [(&mut message, MAX_MESSAGE_BYTES), (payload, CHUNK_BYTES)] {
        let mut length = [0; 4];
        from.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length > max {
            return Err(unexpected());
        }
        bytes.resize(length, 0);
        from.read_exact(bytes)?;
    }
    // The parser's message could quote the file.
    serde_json::from_slice(&message).map_err(|_| unexpected())
}

pub fn unexpected() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "unexpected message from the process that unpacks the file")
}
