//! A key-value state machine that records its callbacks.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use parking_lot::Mutex;

use crate::{ApplyTransaction, Keyspace, LogPosition, MachineError, StateMachine};

const COUNT_KEY: &[u8] = b"\0count";

/// A state machine in which the command `key=value` sets a key. Its *overlay* holds the commands that are in the log
/// but not yet applied.
///
/// The default machine is for tests that write to the storage directly. It accepts any log: a command without a value
/// deletes its key, and the reply is the command. Running groups use [`KvMachine::counting`].
#[derive(Default)]
pub struct KvMachine {
    is_counting: bool,
    recording: Mutex<Recording>,
}

#[derive(Default)]
struct Recording {
    state: Option<Keyspace>,
    count: u64,
    overlay: BTreeMap<u64, Vec<u8>>,
    applied: Option<LogPosition>,
    load_count: usize,
    truncation_count: usize,
}

/// All keys and values of a state.
pub fn contents(state: &Keyspace) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut all = BTreeMap::new();
    let collect = |key: &[u8], value: &[u8]| {
        all.insert(key.to_vec(), value.to_vec());
        ControlFlow::Continue(())
    };
    state.scan(b"", collect).expect("scan");
    all
}

// === impl KvMachine ===

impl KvMachine {
    /// Creates a machine that also stores the total number of applied commands under a key, and replies with it. It
    /// fails on a command without a value, and panics if an index is appended twice.
    pub fn counting() -> Self {
        Self { is_counting: true, ..Self::default() }
    }

    pub fn get(&self, key: &str) -> Option<String> {
        self.state().get(key.as_bytes()).expect("get").map(|value| String::from_utf8(value).expect("text"))
    }

    pub fn contents(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        contents(&self.state())
    }

    /// The unapplied commands, by log index.
    pub fn overlay(&self) -> BTreeMap<u64, Vec<u8>> {
        self.recording.lock().overlay.clone()
    }

    pub fn applied(&self) -> Option<LogPosition> {
        self.recording.lock().applied
    }

    pub fn load_count(&self) -> usize {
        self.recording.lock().load_count
    }

    pub fn truncation_count(&self) -> usize {
        self.recording.lock().truncation_count
    }

    fn state(&self) -> Keyspace {
        self.recording.lock().state.clone().expect("loaded")
    }
}

impl StateMachine for KvMachine {
    fn load(&self, state: &Keyspace) -> Result<(), MachineError> {
        let stored_count = if self.is_counting { state.get(COUNT_KEY)? } else { None };
        let mut recording = self.recording.lock();
        recording.state = Some(state.clone());
        recording.count = stored_count.map_or(0, |bytes| u64::from_be_bytes(bytes.try_into().expect("eight bytes")));
        recording.load_count += 1;
        Ok(())
    }

    fn apply(&self, command: &[u8], tx: &mut ApplyTransaction<'_>) -> Result<Vec<u8>, MachineError> {
        match command.iter().position(|byte| *byte == b'=') {
            Some(separator) => tx.put(&command[..separator], &command[separator + 1..]),
            None if self.is_counting => return Err(MachineError::new("no command")),
            None => tx.delete(command),
        }
        if !self.is_counting {
            tx.commit()?;
            return Ok(command.to_vec());
        }
        let count = self.recording.lock().count + 1;
        tx.put(COUNT_KEY, &count.to_be_bytes());
        tx.commit()?;
        self.recording.lock().count = count;
        Ok(count.to_be_bytes().to_vec())
    }

    fn appended(&self, at: LogPosition, command: &[u8]) {
        let previous = self.recording.lock().overlay.insert(at.index, command.to_vec());
        if self.is_counting {
            assert_eq!(previous, None, "{at} was appended twice");
        }
    }

    fn truncated(&self, after_index: u64) {
        let mut recording = self.recording.lock();
        recording.overlay.split_off(&(after_index + 1));
        recording.truncation_count += 1;
    }

    fn applied(&self, at: LogPosition) {
        let mut recording = self.recording.lock();
        recording.overlay = recording.overlay.split_off(&(at.index + 1));
        recording.applied = Some(at);
    }
}
