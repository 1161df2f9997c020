//! A connection's login, and the commands that are not checks: opt-outs, and the handshake commands of client
//! libraries.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::sync::Arc;

use dnc_core::base::failure::FailureKind;
use dnc_optouts::suppress::Addition;
use dnc_pipeline::{Api, CallDetails, PeerState, Rejection};
use dnc_wire::resp::{Command, Replies};
use dnc_wire::{DialOutcome, dialed};

use super::checks::is_dnc_set;
use crate::Integrations;
use crate::admission::{Client, LOGIN_ENDPOINT, truncate_id};
use crate::error::AdapterError;

const SOURCE: &str = "Redis protocol";
/// Clients choose their features by this version. `SMISMEMBER` needs 6.2.
const REDIS_VERSION: &str = "7.0.0";
/// The user that clients send when they have only a password.
const DEFAULT_USER: &[u8] = b"default";
/// Longer than any key or token.
const MAX_LOGIN_BYTES: usize = 16 << 10;
/// More arguments than any locally executed command takes.
const MAX_ARGS: usize = 8;

/// The client identity of one connection.
pub struct Session {
    pub integrations: Integrations,
    peer: Arc<PeerState>,
    /// Shared by all commands of the connection, because generating an ID would cost more than parsing a command.
    request_id: String,
    /// The last login, even if it failed: checks must not continue under an earlier one.
    credential: Option<Vec<u8>>,
    tenant: Option<Vec<u8>>,
    pub is_logged_in: bool,
    has_logged_in: bool,
    client_name: String,
}

impl Session {
    pub fn new(integrations: Integrations, peer: Arc<PeerState>) -> Self {
        let (request_id, is_logged_in) = (dnc_pipeline::request_id(None), !integrations.settings().needs_key);
        Self {
            integrations,
            peer,
            request_id,
            credential: None,
            tenant: None,
            is_logged_in,
            has_logged_in: false,
            client_name: String::new(),
        }
    }

    /// Whether keys are required, and this connection has never had a valid one.
    pub fn is_anonymous(&self) -> bool {
        !self.is_logged_in && !self.has_logged_in
    }

    /// Restores the state of a new connection.
    pub fn reset(&mut self) {
        *self =
            Self { has_logged_in: self.has_logged_in, ..Self::new(self.integrations.clone(), Arc::clone(&self.peer)) };
    }

    pub fn client(&self) -> Client<'_> {
        let (credential, tenant) = (self.credential.as_deref(), self.tenant.as_deref());
        Client { api: Api::Resp, peer: &self.peer, credential, tenant, request_id: &self.request_id }
    }

    pub fn call_details(&self) -> CallDetails {
        CallDetails { checked_by: self.client_name.clone(), ..CallDetails::default() }
    }

    /// Runs a command and writes its reply.
    pub async fn execute(&mut self, command: Command<'_>, replies: &mut Replies) {
        let result = match command.is("SADD") {
            true => self
                .add_opt_outs(command)
                .await
                .map(|added| replies.integer(added))
                .map_err(|error| (error_code(error.kind), error)),
            false => self.execute_locally(command, replies),
        };
        if let Err((code, error)) = result {
            self.integrations.failure_log().record(Api::Resp, &error);
            replies.error(code, &error.message);
        }
    }

    fn execute_locally(
        &mut self,
        command: Command<'_>,
        replies: &mut Replies,
    ) -> Result<(), (&'static str, AdapterError)> {
        let args: Vec<&[u8]> = command.words().take(MAX_ARGS).collect();
        let Some((name, arguments)) = args.split_first() else { return Ok(()) };
        let equals = |arg: &[u8], expected: &str| arg.eq_ignore_ascii_case(expected.as_bytes());
        match (name.to_ascii_uppercase().as_slice(), arguments) {
            (b"PING", []) => replies.status("PONG"),
            (b"PING" | b"ECHO", [text]) => replies.bulk(text),
            (b"AUTH", [key]) => self.log_in(DEFAULT_USER, key).map(|()| replies.status("OK"))?,
            (b"AUTH", [user, key]) => self.log_in(user, key).map(|()| replies.status("OK"))?,
            (b"HELLO", _) => self.hello(arguments, replies)?,
            (b"SELECT", [_]) => replies.status("OK"),
            (b"CLIENT", [action, name]) if equals(action, "SETNAME") => {
                self.client_name = truncate_id(&String::from_utf8_lossy(name));
                replies.status("OK");
            }
            (b"CLIENT", [action, _, _]) if equals(action, "SETINFO") => replies.status("OK"),
            (b"CONFIG", [action, ..]) if equals(action, "GET") => replies.map(0),
            (b"COMMAND", _) => replies.array(0),
            (b"INFO", _) => replies.bulk(format!(
                "# Server\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\ndnc_version:{}\r\n\r\n\
                 # Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n\r\n# Cluster\r\ncluster_enabled:0\r\n",
                env!("CARGO_PKG_VERSION")
            )),
            // Clients probe with these, and expect the error. `CLIENT TRACKING` in particular must fail, so that no
            // client caches a CLEAR verdict.
            (b"CLIENT" | b"CLUSTER" | b"JSON.DEBUG", _) => replies.error("ERR", "unknown subcommand"),
            (b"SENTINEL" | b"SUBSCRIBE" | b"PSUBSCRIBE" | b"READONLY" | b"READWRITE" | b"MODULE", _) => {
                replies.error("ERR", "unknown command")
            }
            (b"SREM" | b"SPOP" | b"SMOVE" | b"DEL" | b"UNLINK" | b"RENAME" | b"EXPIRE" | b"FLUSHDB" | b"FLUSHALL", _) => {
                let message = "opt-outs cannot be removed through the Redis protocol; use `dnc suppress remove`";
                return Err(("NOPERM", AdapterError::new(FailureKind::Forbidden, message)));
            }
            _ => {
                let message = "unknown command or wrong number of arguments; use SISMEMBER, SMISMEMBER, GET or SADD";
                // For the code `ERR`, phpredis returns `false` instead of throwing, which reads as "not listed".
                return Err(("UNSUPPORTED", AdapterError::invalid(message)));
            }
        }
        Ok(())
    }

    /// `user` is the tenant name. Every later request is authenticated again, so a login that cannot be verified right
    /// now is accepted.
    fn log_in(&mut self, user: &[u8], key: &[u8]) -> Result<(), (&'static str, AdapterError)> {
        let truncate = |text: &[u8]| text[..text.len().min(MAX_LOGIN_BYTES)].to_vec();
        self.credential = Some(truncate(key));
        self.tenant = (user != DEFAULT_USER && !user.is_empty()).then(|| truncate(user));
        let ticket = self.integrations.admit(self.client(), &LOGIN_ENDPOINT);
        let result = ticket.and_then(|ticket| Ok(ticket.tenant().map_err(Rejection::from)?));
        let error = result.err().filter(|error| error.outcome == DialOutcome::Error);
        self.is_logged_in = error.is_none();
        self.has_logged_in |= self.is_logged_in;
        error.map_or(Ok(()), |error| Err(("WRONGPASS", error)))
    }

    fn hello(&mut self, arguments: &[&[u8]], replies: &mut Replies) -> Result<(), (&'static str, AdapterError)> {
        let (is_resp3, mut options) = match arguments {
            [] => (replies.is_resp3, arguments),
            [version @ (b"2" | b"3"), options @ ..] => (*version == b"3", options),
            _ => return Err(("NOPROTO", AdapterError::invalid("unsupported protocol version; use 2 or 3"))),
        };
        loop {
            options = match options {
                [] => break,
                [option, user, key, rest @ ..] if option.eq_ignore_ascii_case(b"AUTH") => {
                    self.log_in(user, key)?;
                    rest
                }
                [option, name, rest @ ..] if option.eq_ignore_ascii_case(b"SETNAME") => {
                    self.client_name = truncate_id(&String::from_utf8_lossy(name));
                    rest
                }
                _ => return Err(("ERR", AdapterError::invalid("syntax error in HELLO"))),
            };
        }
        replies.is_resp3 = is_resp3;
        replies.map(7);
        ["server", "redis", "version", REDIS_VERSION, "proto"].into_iter().for_each(|arg| replies.bulk(arg));
        replies.integer(if is_resp3 { 3 } else { 2 });
        replies.bulk("id");
        replies.integer(1);
        ["mode", "standalone", "role", "master", "modules"].into_iter().for_each(|arg| replies.bulk(arg));
        replies.array(0);
        Ok(())
    }

    /// `SADD`. An invalid number does not keep the others from being stored, but the reply is an error.
    async fn add_opt_outs(&self, command: Command<'_>) -> Result<usize, AdapterError> {
        let (options, mut args) = (&self.integrations.settings().resp, command.words().skip(1));
        if !args.next().is_some_and(|set| is_dnc_set(set, options)) || args.len() == 0 {
            return Err(AdapterError::invalid("SADD needs a set that is in resp.sets, and at least one number"));
        }
        let ticket = self.integrations.admit_opt_outs(self.client(), args.len()).await?;
        let parsed: Vec<_> =
            args.map(|text| dialed::parse(&String::from_utf8_lossy(text), &options.dial_prefixes)).collect();
        let key_name = ticket.session().map_or(SOURCE, |session| session.name());
        let details = Addition {
            reason: "do-not-call request".into(),
            added_by: truncate_id(if self.client_name.trim().is_empty() { key_name } else { &self.client_name }),
            source: SOURCE.into(),
            ..Addition::default()
        };
        let added = self.integrations.add_opt_outs(ticket, parsed.iter().flatten().copied().collect(), details).await?;
        match parsed.iter().zip(1..).find_map(|(number, position)| Some((number.err()?, position))) {
            None => Ok(added),
            Some((error, position)) => Err(AdapterError::invalid(format!(
                "member {position} is not a valid number ({error}); only the valid members were added"
            ))),
        }
    }
}

fn error_code(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Unauthenticated => "NOAUTH",
        FailureKind::Forbidden => "NOPERM",
        // For `ERR`, phpredis returns `false` instead of throwing, which reads as "already a member".
        _ => "FAILED",
    }
}
