//! Redis and Valkey: one set of all numbers, and sets of one block each, small enough that Redis packs them.
//!
//! Spoken to by hand: requests are written as they go over the wire, and of answers only the integers are read, so that the
//! client costs less than the server.

use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_core::generate::NationalList;
use dnc_load::{Query, Tally};
use dnc_tls::{CaFile, Files};
use futures::future::try_join_all;
use tempfile::TempDir;
use tokio::time::Instant;

use crate::drawn::Drawn;
use crate::measure::{self, Rate};
use crate::pipe::Pipe;
use crate::server::{self, Server};
use crate::setup::Transport;

/// The set of all numbers, under the name that dnc's own listener uses.
const ALL: &str = "dnc";
/// Members of one SADD.
const ADD_AT_ONCE: usize = 1_000;
/// Clients, as `redis-benchmark` has them by default.
const CLIENTS: usize = 50;
/// Connections that ask in bulk.
const BULK_CLIENTS: usize = 8;

/// The two servers that speak this protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Flavor {
    Redis,
    Valkey,
}

/// How numbers are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum How {
    /// `SMISMEMBER`, of so many numbers.
    Many(usize),
    /// `SISMEMBER`, so many at once on each connection.
    Each(usize),
    /// The same in the sets of blocks.
    Packed(usize),
}

/// A running Redis with the numbers in it.
pub struct Redis {
    pub port: u16,
    /// Its port with TLS, and the CA to hold it against there.
    secured: Option<(u16, CaFile)>,
    pub server: Server,
    _folder: TempDir,
}

struct Connection(Pipe);

// === impl Redis ===

impl Redis {
    /// Starts one, without persistence, and if it is to be secured with a second port for that.
    pub async fn start(flavor: Flavor, secured: bool) -> Result<Self> {
        let (name, program) = match flavor {
            Flavor::Redis => ("Redis", "redis-server"),
            Flavor::Valkey => ("Valkey", "valkey-server"),
        };
        let folder = tempfile::Builder::new().prefix("dnc-bench-redis-").tempdir()?;
        let port = dnc_tests::ports::free()?.port();
        let mut command = Command::new(program);
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"]);
        command.arg("--dir").arg(folder.path());
        let secured = if secured { Some(with_tls(&mut command, folder.path())?) } else { None };
        let server = Server::start(name, command, port).await?;
        Ok(Self { port, secured, server, _folder: folder })
    }

    /// Puts the numbers in; what it takes in memory, bytes: as one set, and as sets of blocks.
    pub async fn load(&self, list: &NationalList) -> Result<(u64, u64)> {
        let mut connection = self.connect(Transport::Plaintext).await?;
        let empty = connection.memory().await?;
        let added = connection.add_all(list).await?;
        ensure!(added == list.ascending().count() as i64, "a number was there already");
        // A set that has grown moves one bucket to its new table with each access, and is slower and larger until all have moved.
        ensure!(connection.add_all(list).await? == 0, "a number was lost");
        let one = connection.memory().await?;
        let mut numbers = list.ascending().map(|number| (number.block().0, u64::from(number.line()))).peekable();
        while let Some((block, line)) = numbers.next() {
            let mut lines = vec![line];
            while let Some((_, line)) = numbers.next_if(|(next, _)| *next == block) {
                lines.push(line);
            }
            connection.command("SADD", &block.to_string(), &lines);
            connection.0.flush().await?;
            connection.integer().await?;
        }
        Ok((one - empty, connection.memory().await? - one))
    }

    /// Asks as fast as answers come.
    pub async fn ask(&self, how: How, transport: Transport, drawn: &mut Drawn, window: Duration) -> Result<Rate> {
        let clients = if matches!(how, How::Many(_)) { BULK_CLIENTS } else { CLIENTS };
        let mut connections = Vec::new();
        for _ in 0..clients {
            connections.push(self.connect(transport).await?);
        }
        measure(connections, how, drawn, window).await
    }

    async fn connect(&self, transport: Transport) -> Result<Connection> {
        let (port, ca) = match (transport, &self.secured) {
            (Transport::Plaintext, _) => (self.port, None),
            (Transport::Tls, Some((port, ca))) => (*port, Some(ca)),
            (Transport::Tls, None) => bail!("Redis was started without TLS"),
        };
        Pipe::connect(port, ca).await.map(Connection)
    }
}

/// Loads any server of this protocol on a plaintext loopback port, and verifies each reply.
pub async fn ask_port(port: u16, clients: usize, how: How, drawn: &mut Drawn, window: Duration) -> Result<Rate> {
    let mut connections = Vec::new();
    for _ in 0..clients {
        connections.push(Connection(Pipe::connect(port, None).await?));
    }
    measure(connections, how, drawn, window).await
}

async fn measure(connections: Vec<Connection>, how: How, drawn: &mut Drawn, window: Duration) -> Result<Rate> {
    let drawn = std::cell::RefCell::new(drawn);
    let window = measure::window(window);
    let each = connections.into_iter().map(|mut connection| {
        let (mut tally, drawn) = (Tally::new(window), &drawn);
        async move {
            let (How::Many(size) | How::Each(size) | How::Packed(size)) = how;
            let mut asked: Vec<Query> = Vec::with_capacity(size);
            while window.goes_on() {
                asked.clear();
                asked.extend_from_slice(drawn.borrow_mut().many(size));
                let begun = Instant::now();
                connection.write(how, &asked);
                connection.0.flush().await?;
                if matches!(how, How::Many(_)) {
                    ensure!(connection.line(b'*').await? == size as i64, "an answer is missing");
                }
                for one in &asked {
                    ensure!((connection.integer().await? == 1) == one.listed, "a wrong reply for {one:?}");
                }
                tally.answered(size, begun);
            }
            anyhow::Ok(tally)
        }
    });
    Rate::of(window, try_join_all(each).await?)
}

/// Has Redis listen at a port with TLS; that, and the CA to hold it against.
fn with_tls(command: &mut Command, folder: &Path) -> Result<(u16, CaFile)> {
    let port = dnc_tests::ports::free()?.port();
    let Files { cert, key, ca } = server::certificate(folder)?;
    command.args(["--tls-port", &port.to_string(), "--tls-auth-clients", "no"]);
    command.arg("--tls-cert-file").arg(cert).arg("--tls-key-file").arg(key);
    Ok((port, CaFile::new(ca)))
}

// === impl Connection ===

impl Connection {
    /// Adds the numbers to the set of all; how many of them were new.
    async fn add_all(&mut self, list: &NationalList) -> Result<i64> {
        let (mut numbers, mut added) = (list.ascending().map(|number| number.to_u64()).peekable(), 0);
        while numbers.peek().is_some() {
            let some: Vec<u64> = numbers.by_ref().take(ADD_AT_ONCE).collect();
            self.command("SADD", ALL, &some);
            self.0.flush().await?;
            added += self.integer().await?;
        }
        Ok(added)
    }

    fn write(&mut self, how: How, asked: &[Query]) {
        match how {
            How::Many(_) => self.command("SMISMEMBER", ALL, asked.iter().map(|one| &one.digits)),
            How::Each(_) => asked.iter().for_each(|one| self.command("SISMEMBER", ALL, [&one.digits])),
            How::Packed(_) => asked.iter().for_each(|one| {
                self.command("SISMEMBER", &(one.digits / 10_000).to_string(), [&(one.digits % 10_000)]);
            }),
        }
    }

    fn command<'a, I>(&mut self, name: &str, key: &str, members: I)
    where
        I: IntoIterator<Item = &'a u64, IntoIter: ExactSizeIterator>,
    {
        let members = members.into_iter();
        let out = &mut self.0.out;
        let written = write!(out, "*{}\r\n${}\r\n{name}\r\n${}\r\n{key}\r\n", members.len() + 2, name.len(), key.len());
        written.expect("a vector takes all");
        for member in members {
            let length = member.checked_ilog10().map_or(1, |log| log + 1);
            write!(out, "${length}\r\n{member}\r\n").expect("a vector takes all");
        }
    }

    async fn integer(&mut self) -> Result<i64> {
        self.line(b':').await
    }

    /// The number on the next line, which begins with this byte.
    async fn line(&mut self, kind: u8) -> Result<i64> {
        loop {
            if let Some(end) = memchr::memchr(b'\n', self.0.peek()) {
                let line = &self.0.peek()[..end];
                let digits = std::str::from_utf8(line.get(1..).unwrap_or_default())?.trim_end();
                if line.first() != Some(&kind) {
                    bail!("Redis says {digits}");
                }
                let value = digits.parse()?;
                self.0.take(end + 1);
                return Ok(value);
            }
            self.0.more().await?;
        }
    }

    /// Bytes that Redis has taken.
    async fn memory(&mut self) -> Result<u64> {
        self.0.out.extend_from_slice(b"INFO memory\r\n");
        self.0.flush().await?;
        let length = usize::try_from(self.line(b'$').await?)?;
        let text = String::from_utf8_lossy(&self.0.await_bytes(length + 2).await?[..length]).into_owned();
        self.0.take(length + 2);
        let used = text.lines().find_map(|line| line.strip_prefix("used_memory:")).context("it says what it uses")?;
        Ok(used.trim().parse()?)
    }
}
