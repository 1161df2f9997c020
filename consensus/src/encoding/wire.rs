//! The wire and storage messages, generated from `proto/dnc/raft/v1`.

use std::fmt;

pub(crate) use generated::*;

#[allow(clippy::all, clippy::unwrap_used)]
mod generated {
    tonic::include_proto!("dnc.raft.v1");
}

// A command may hold personal data, so only its size is ever printed.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Entry");
        debug.field("at", &self.at);
        match &self.payload {
            None => debug.finish_non_exhaustive(),
            Some(entry::Payload::Blank(_)) => debug.field("blank", &()).finish(),
            Some(entry::Payload::Command(command)) => debug.field("command_bytes", &command.len()).finish(),
            Some(entry::Payload::Membership(membership)) => debug.field("membership", membership).finish(),
        }
    }
}
