//! One connection: reading commands, transactions, and one write for all the replies to what was read.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use dnc_pipeline::{Api, Peer};
use dnc_wire::resp::{Command, MAX_COMMAND_BYTES, Parser, ProtocolError, Replies};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout, timeout_at};

use super::checks::Checks;
use super::session::Session;
use crate::Integrations;
use crate::admission::{ANONYMOUS, LOGIN, MemoryLease, TRANSFER_LIMIT};
use crate::refusal::Refusal;

/// The first size of the input buffer, and the most input or output that a connection holds without a [`MemoryLease`].
const FIRST_BYTES: usize = 4 << 10;
const FREE_BYTES: usize = 64 << 10;

pub struct Connection<S> {
    socket: S,
    session: Session,
    checks: Checks,
    replies: Replies,
    /// The commands since `MULTI`, as they were sent, and their count.
    transaction: Option<(Vec<u8>, usize)>,
    lease: MemoryLease,
}

/// Why a connection ends.
enum End {
    Quit,
    Refused(Refusal),
    Io(io::Error),
}

impl From<ProtocolError> for End {
    fn from(why: ProtocolError) -> Self {
        Self::Refused(Refusal::invalid(format!("Protocol error: {why}")))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub fn new(integrations: Integrations, peer: Arc<Peer>, socket: S) -> Self {
        Self {
            socket,
            session: Session::new(integrations, peer),
            checks: Checks::default(),
            replies: Replies::default(),
            transaction: None,
            lease: MemoryLease::default(),
        }
    }

    pub async fn serve(mut self) -> io::Result<()> {
        match self.converse().await {
            Ok(()) | Err(End::Quit) => {}
            Err(End::Io(error)) => return Err(error),
            Err(End::Refused(refusal)) => {
                self.run_checks().await;
                self.session.integrations.failures().record(Api::Resp, &refusal);
                self.replies.error("ERR", &refusal.message);
            }
        }
        self.send().await?;
        timeout(TRANSFER_LIMIT, self.socket.shutdown()).await?
    }

    async fn converse(&mut self) -> Result<(), End> {
        let mut stopped = pin!(self.session.integrations.services().stop.child_token().cancelled_owned());
        let (mut input, mut parser, mut deadline) = (Vec::with_capacity(FIRST_BYTES), Parser::default(), None);
        loop {
            let reading = self.socket.read_buf(&mut input);
            let late = |_| End::Refused(Refusal::invalid("timed out waiting for the rest of a command or transaction"));
            let read = match deadline {
                Some(deadline) => timeout_at(deadline, reading).await.map_err(late)?,
                None => tokio::select! {
                    biased;
                    read = reading => read,
                    () = &mut stopped => return Ok(()),
                },
            };
            if read.map_err(End::Io)? == 0 {
                return Ok(());
            }
            let (was_full, mut used) = (input.len() == input.capacity(), 0);
            while let Some(command) = parser.parse(&input[used..])? {
                used += command.bytes.len();
                // Most commands are checks, and need no future.
                if self.transaction.is_some() || !self.add_check(command) {
                    Box::pin(self.handle(command)).await?;
                }
            }
            self.run_checks().await;
            self.send().await.map_err(End::Io)?;
            input.drain(..used);
            if was_full && (input.capacity() < FREE_BYTES || used == 0) {
                Box::pin(self.cover(2 * input.capacity())).await?;
                input.reserve_exact(2 * input.capacity() - input.len());
            } else if self.lease.is_held() && input.is_empty() && self.transaction.is_none() {
                (input, parser) = (Vec::with_capacity(FREE_BYTES), Parser::default());
                (self.checks, self.replies.bytes, self.lease) = Default::default();
            }
            // An idle connection may stay open. One that holds a partial command or a lease must make progress.
            let is_waiting = !input.is_empty() || self.lease.is_held();
            deadline =
                is_waiting.then(|| deadline.filter(|_| used == 0).unwrap_or_else(|| Instant::now() + TRANSFER_LIMIT));
        }
    }

    fn add_check(&mut self, command: Command<'_>) -> bool {
        self.checks.add(command, &self.session.integrations.settings().resp)
    }

    async fn run_checks(&mut self) {
        if !self.checks.is_empty() {
            self.checks.run(&self.session, &mut self.replies).await;
        }
    }

    /// Handles a command that is not a check, or is part of a transaction. Transactions only group replies: they are not atomic.
    async fn handle(&mut self, command: Command<'_>) -> Result<(), End> {
        self.run_checks().await;
        let name = command.words().next().unwrap_or_default().to_ascii_uppercase();
        match (name.as_slice(), self.transaction.take()) {
            (_, transaction) if command.words().len() == 0 => self.transaction = transaction,
            // A web page can make a browser send an HTTP request here, with commands in its body.
            (b"POST" | b"HOST:", _) => return Err(End::Refused(Refusal::invalid("this port does not serve HTTP"))),
            (b"QUIT", _) => {
                self.replies.status("OK");
                return Err(End::Quit);
            }
            (b"RESET", _) => {
                self.session.reset();
                self.replies.is_resp3 = false;
                self.replies.status("RESET");
            }
            (b"MULTI", None) => {
                self.transaction = Some(Default::default());
                self.replies.status("OK");
            }
            (b"DISCARD", Some(_)) => self.replies.status("OK"),
            (b"EXEC", Some((queued, count))) => self.execute_all(&queued, count).await?,
            (_, Some((mut queued, count))) => {
                let bytes = queued.len() + command.bytes.len();
                if bytes > MAX_COMMAND_BYTES {
                    return Err(ProtocolError::TooLarge.into());
                }
                self.cover(bytes).await?;
                queued.extend_from_slice(command.bytes);
                self.transaction = Some((queued, count + 1));
                self.replies.status("QUEUED");
            }
            (_, None) => self.execute(command).await?,
        }
        Ok(())
    }

    async fn execute_all(&mut self, mut queued: &[u8], count: usize) -> Result<(), End> {
        self.replies.array(count);
        let mut parser = Parser::default();
        while let Some(command) = parser.parse(queued)? {
            queued = &queued[command.bytes.len()..];
            if !self.add_check(command) {
                self.run_checks().await;
                self.execute(command).await?;
            }
        }
        Ok(())
    }

    async fn execute(&mut self, command: Command<'_>) -> Result<(), End> {
        // Earlier replies do not wait for a write, which can take seconds.
        if command.is("SADD") || self.replies.bytes.len() > FREE_BYTES {
            self.send().await.map_err(End::Io)?;
        }
        self.session.execute(command, &mut self.replies).await;
        Ok(())
    }

    /// Reserves memory for a buffer of this size, if it is a large one.
    async fn cover(&mut self, bytes: usize) -> Result<(), End> {
        if bytes > MAX_COMMAND_BYTES {
            return Err(ProtocolError::TooLarge.into());
        }
        if bytes <= FREE_BYTES {
            return Ok(());
        }
        let (integrations, client) = (&self.session.integrations, self.session.client());
        if self.session.is_logged_in && self.lease.cover(integrations, client, &LOGIN, bytes).await.is_ok() {
            return Ok(());
        }
        // Without a valid key, the checks still get their replies.
        self.lease.cover(integrations, client, &ANONYMOUS, bytes).await.map_err(End::Refused)
    }

    async fn send(&mut self) -> io::Result<()> {
        if self.replies.bytes.is_empty() {
            return Ok(());
        }
        let sending = async {
            self.socket.write_all(&self.replies.bytes).await?;
            self.socket.flush().await
        };
        timeout(TRANSFER_LIMIT, sending).await??;
        self.replies.bytes.clear();
        Ok(())
    }
}
