//! Serves one Redis connection: reads commands, handles transactions, and sends all replies to one read in a single
//! write.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dnc_pipeline::{Api, PeerState};
use dnc_wire::resp::{Command, MAX_COMMAND_BYTES, Parser, ProtocolError, Replies};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::checks::PendingChecks;
use super::session::Session;
use crate::Integrations;
use crate::admission::{ANONYMOUS_ENDPOINT, LOGIN_ENDPOINT, MemoryReservation, TRANSFER_TIMEOUT};
use crate::error::AdapterError;

/// The initial size of the input buffer. `MAX_UNRESERVED_BYTES` is the most input or output that a connection buffers
/// without a [`MemoryReservation`].
const INITIAL_BUFFER_BYTES: usize = 4 << 10;
const MAX_UNRESERVED_BYTES: usize = 64 << 10;
/// A connection that is idle for this long frees the buffers that it has grown.
const SHRINK_DELAY: Duration = Duration::from_secs(1);
/// Where keys are required, a connection that never logged in is closed after being idle for this long.
const ANONYMOUS_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// These get no reply, and their connection is closed: phpredis turns any error in place of an array into `false`, which
/// reads as an empty set.
const LISTING_COMMANDS: &str = "SMEMBERS SSCAN SINTER SUNION SDIFF SRANDMEMBER HGETALL HKEYS HVALS HSCAN KEYS SCAN SORT \
    LRANGE ZRANGE ZREVRANGE ZRANGEBYSCORE ZRANGEBYLEX ZSCAN";

pub struct Connection<S> {
    socket: S,
    session: Session,
    checks: PendingChecks,
    replies: Replies,
    /// The commands since `MULTI`, as they were sent, and their count.
    transaction: Option<(Vec<u8>, usize)>,
    reservation: MemoryReservation,
}

enum CloseReason {
    Quit,
    Rejected(AdapterError),
    Io(io::Error),
}

impl From<ProtocolError> for CloseReason {
    fn from(error: ProtocolError) -> Self {
        Self::Rejected(AdapterError::invalid(format!("Protocol error: {error}")))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub fn new(integrations: Integrations, peer: Arc<PeerState>, socket: S) -> Self {
        Self {
            socket,
            session: Session::new(integrations, peer),
            checks: PendingChecks::default(),
            replies: Replies::default(),
            transaction: None,
            reservation: MemoryReservation::default(),
        }
    }

    pub async fn serve(mut self) -> io::Result<()> {
        match self.process_commands().await {
            Ok(()) | Err(CloseReason::Quit) => {}
            Err(CloseReason::Io(error)) => return Err(error),
            Err(CloseReason::Rejected(error)) => {
                self.run_checks().await;
                self.session.integrations.failure_log().record(Api::Resp, &error);
                self.replies.error("ERR", &error.message);
            }
        }
        self.flush_replies().await?;
        timeout(TRANSFER_TIMEOUT, self.socket.shutdown()).await?
    }

    async fn process_commands(&mut self) -> Result<(), CloseReason> {
        let mut stopped = pin!(self.session.integrations.services().stop.child_token().cancelled_owned());
        let (mut input, mut parser, mut deadline) = (Vec::with_capacity(INITIAL_BUFFER_BYTES), Parser::default(), None);
        loop {
            let is_grown = input.capacity() > INITIAL_BUFFER_BYTES;
            let idle_timeout = match () {
                () if is_grown => Some(SHRINK_DELAY),
                () => self.session.is_anonymous().then_some(ANONYMOUS_IDLE_TIMEOUT),
            };
            let reading = self.socket.read_buf(&mut input);
            let timed_out =
                |what: &str| CloseReason::Rejected(AdapterError::invalid(format!("timed out waiting for {what}")));
            let read = match deadline {
                Some(deadline) => timeout_at(deadline, reading)
                    .await
                    .map_err(|_| timed_out("the rest of a command or transaction"))?,
                None => tokio::select! {
                    biased;
                    read = reading => read,
                    () = &mut stopped => return Ok(()),
                    () = async { sleep(idle_timeout.unwrap_or_default()).await }, if idle_timeout.is_some() => {
                        if !is_grown {
                            return Err(timed_out("AUTH"));
                        }
                        (input, parser) = (Vec::with_capacity(INITIAL_BUFFER_BYTES), Parser::default());
                        (self.checks, self.replies.bytes) = Default::default();
                        continue;
                    }
                },
            };
            if read.map_err(CloseReason::Io)? == 0 {
                return Ok(());
            }
            let (was_full, mut consumed) = (input.len() == input.capacity(), 0);
            while let Some(command) = parser.parse(&input[consumed..])? {
                consumed += command.bytes.len();
                // Most commands are checks, which are queued without allocating a future.
                if self.transaction.is_some() || !self.add_check(command) {
                    Box::pin(self.handle(command)).await?;
                }
            }
            self.run_checks().await;
            self.flush_replies().await.map_err(CloseReason::Io)?;
            input.drain(..consumed);
            // A larger buffer makes a pipeline faster. A client without a key gets one only for a single long command.
            let is_anonymous = self.session.is_anonymous();
            if was_full && (consumed == 0 || (input.capacity() < MAX_UNRESERVED_BYTES && !is_anonymous)) {
                Box::pin(self.reserve(2 * input.capacity())).await?;
                input.reserve_exact(2 * input.capacity() - input.len());
            } else if self.reservation.is_held() && input.is_empty() && self.transaction.is_none() {
                (input, parser) = (Vec::with_capacity(MAX_UNRESERVED_BYTES), Parser::default());
                (self.checks, self.replies.bytes, self.reservation) = Default::default();
            } else if is_anonymous && is_grown && input.len() < INITIAL_BUFFER_BYTES {
                input.shrink_to(INITIAL_BUFFER_BYTES);
                (self.checks, self.replies.bytes) = Default::default();
            }
            // An idle connection may stay open. One that holds a partial command or a memory reservation must make
            // progress.
            let is_waiting = !input.is_empty() || self.reservation.is_held();
            deadline = is_waiting
                .then(|| deadline.filter(|_| consumed == 0).unwrap_or_else(|| Instant::now() + TRANSFER_TIMEOUT));
        }
    }

    fn add_check(&mut self, command: Command<'_>) -> bool {
        self.checks.try_add(command, &self.session.integrations.settings().resp)
    }

    async fn run_checks(&mut self) {
        if !self.checks.is_empty() {
            self.checks.run(&self.session, &mut self.replies).await;
        }
    }

    /// Handles a command that is not a check, or is part of a transaction. Transactions only group replies: they are
    /// not atomic.
    async fn handle(&mut self, command: Command<'_>) -> Result<(), CloseReason> {
        self.run_checks().await;
        let name = command.words().next().unwrap_or_default().to_ascii_uppercase();
        match (name.as_slice(), self.transaction.take()) {
            (_, transaction) if command.words().len() == 0 => self.transaction = transaction,
            // A web page can make a browser send an HTTP request here, with commands in its body.
            (b"POST" | b"HOST:", _) => {
                return Err(CloseReason::Rejected(AdapterError::invalid("this port does not serve HTTP")));
            }
            (name, _) if LISTING_COMMANDS.split(' ').any(|listing| listing.as_bytes() == name) => {
                let error =
                    AdapterError::invalid("a client tried to download a set; it must check each number instead");
                self.session.integrations.failure_log().record(Api::Resp, &error);
                return Err(CloseReason::Quit);
            }
            (b"QUIT", _) => {
                self.replies.status("OK");
                return Err(CloseReason::Quit);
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
                self.reserve(bytes).await?;
                queued.extend_from_slice(command.bytes);
                self.transaction = Some((queued, count + 1));
                self.replies.status("QUEUED");
            }
            (_, None) => self.execute(command).await?,
        }
        Ok(())
    }

    async fn execute_all(&mut self, mut queued: &[u8], count: usize) -> Result<(), CloseReason> {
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

    async fn execute(&mut self, command: Command<'_>) -> Result<(), CloseReason> {
        // Flush first, so that earlier replies do not wait for an opt-out write, which can take seconds.
        if command.is("SADD") || self.replies.bytes.len() > MAX_UNRESERVED_BYTES {
            self.flush_replies().await.map_err(CloseReason::Io)?;
        }
        self.session.execute(command, &mut self.replies).await;
        Ok(())
    }

    /// Reserves memory for a buffer of `bytes`, if that exceeds `MAX_UNRESERVED_BYTES`.
    async fn reserve(&mut self, bytes: usize) -> Result<(), CloseReason> {
        if bytes > MAX_COMMAND_BYTES {
            return Err(ProtocolError::TooLarge.into());
        }
        if bytes <= MAX_UNRESERVED_BYTES {
            return Ok(());
        }
        let (integrations, client) = (&self.session.integrations, self.session.client());
        if self.session.is_logged_in
            && self.reservation.reserve(integrations, client, &LOGIN_ENDPOINT, bytes).await.is_ok()
        {
            return Ok(());
        }
        // Without a valid key, charge the client's address, so that its checks still get their "do not call" replies.
        self.reservation.reserve(integrations, client, &ANONYMOUS_ENDPOINT, bytes).await.map_err(CloseReason::Rejected)
    }

    async fn flush_replies(&mut self) -> io::Result<()> {
        if self.replies.bytes.is_empty() {
            return Ok(());
        }
        let sending = async {
            self.socket.write_all(&self.replies.bytes).await?;
            self.socket.flush().await
        };
        timeout(TRANSFER_TIMEOUT, sending).await??;
        self.replies.bytes.clear();
        Ok(())
    }
}
