//! Benchmarks PostgreSQL with one table whose primary key is the phone number.
//!
//! A minimal client (extended queries in binary format, each statement prepared once) keeps the client's CPU cost below
//! the server's. It uses protocol 3.0, which is encoded as 196,608, and these message types:
//!
//! - Sent: `Q` query, `P` parse, `B` bind, `E` execute, `S` sync, `d` copy data, `c` copy done.
//! - Received: `D` data row, `G` ready for copy data, `Z` ready for a query, `E` error.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_core::number::generate::NationalList;
use dnc_load::{Query, Tally};
use futures::future::try_join_all;
use nix::unistd::{User, geteuid};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::buffered::BufferedConnection;
use crate::measure::{self, Rate};
use crate::queries::QueryPool;
use crate::server::Server;

/// The database owner. PostgreSQL does not run as root.
const USER: &str = "postgres";
/// Debian installs the binaries here, in one subdirectory per version.
const INSTALL_DIR: &str = "/usr/lib/postgresql";
/// Connection counts for single and bulk lookups.
const CLIENTS: usize = 16;
const BULK_CLIENTS: usize = 4;
/// The type OIDs of `bigint` and `bigint[]`.
const BIGINT: u32 = 20;
const BIGINT_ARRAY: u32 = 1_016;
const COPY_CHUNK_BYTES: usize = 1 << 20;

/// How long the server may take to accept connections.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The SQL query that looks up numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LookupMode {
    /// `WHERE number = $1`.
    Single,
    /// `WHERE number = ANY($1)`, with this many numbers per query.
    Any(usize),
}

/// A running PostgreSQL server.
pub struct Postgres {
    port: u16,
    pub server: Server,
    _dir: TempDir,
}

struct Connection(BufferedConnection);

// === impl Postgres ===

impl Postgres {
    /// Creates a database in a temporary directory and starts the server.
    pub async fn start() -> Result<Self> {
        let bin_dir = newest_bin_dir()?;
        let dir = tempfile::Builder::new().prefix("dnc-bench-postgres-").tempdir()?;
        let owner = User::from_name(USER)?.filter(|_| geteuid().is_root());
        if let Some(owner) = &owner {
            nix::unistd::chown(dir.path(), Some(owner.uid), Some(owner.gid)).context("chown the directory")?;
        }
        let as_owner = |program: &str| {
            let mut command = Command::new(bin_dir.join(program));
            command.current_dir("/");
            if let Some(owner) = &owner {
                command.uid(owner.uid.as_raw()).gid(owner.gid.as_raw());
            }
            command
        };
        let data_dir = dir.path().join("data");
        let mut initdb = as_owner("initdb");
        initdb.arg("--pgdata").arg(&data_dir).args(["--username", USER, "--auth", "trust", "--encoding", "UTF8"]);
        ensure!(initdb.stdout(Stdio::null()).status().context("run initdb")?.success(), "initdb failed");
        let port = dnc_tests::ports::free()?.port();
        let mut command = as_owner("postgres");
        command.arg("-D").arg(&data_dir).args(["-p", &port.to_string(), "-k", ""]);
        // Keep the whole table in memory, and disable anything that would slow down the import: only reads are
        // measured.
        for setting in [
            "listen_addresses=127.0.0.1",
            "shared_buffers=2GB",
            "fsync=off",
            "max_wal_size=8GB",
            "jit=off",
            "autovacuum=off",
        ] {
            command.args(["-c", setting]);
        }
        let server = Server::start("PostgreSQL", command, port).await?;
        Ok(Self { port, server, _dir: dir })
    }

    /// Inserts the list, and returns the size of the table and its index in bytes.
    pub async fn load(&self, list: &NationalList) -> Result<u64> {
        let mut connection = self.connect_when_ready().await?;
        connection.simple_query("CREATE TABLE listed (number bigint)").await?;
        connection.write_message(b'Q', b"COPY listed FROM STDIN\0");
        connection.0.flush().await?;
        connection.read_until(b'G').await?;
        let mut chunk = Vec::with_capacity(COPY_CHUNK_BYTES + 32);
        for number in list.ascending() {
            chunk.extend_from_slice(number.to_u64().to_string().as_bytes());
            chunk.push(b'\n');
            if chunk.len() >= COPY_CHUNK_BYTES {
                connection.write_message(b'd', &chunk);
                connection.0.flush().await?;
                chunk.clear();
            }
        }
        connection.write_message(b'd', &chunk);
        connection.write_message(b'c', b"");
        connection.0.flush().await?;
        connection.read_until(b'Z').await?;
        connection.simple_query("ALTER TABLE listed ADD PRIMARY KEY (number)").await?;
        connection.simple_query("VACUUM ANALYZE listed").await?;
        let rows = connection.simple_query("SELECT pg_total_relation_size('listed')").await?;
        let size = rows.first().context("the size query returned no row")?;
        Ok(std::str::from_utf8(size)?.parse()?)
    }

    /// Runs a closed-loop lookup load for `window`, and verifies every result.
    pub async fn measure(&self, mode: LookupMode, pool: &mut QueryPool, window: Duration) -> Result<Rate> {
        let (clients, size) = match mode {
            LookupMode::Single => (CLIENTS, 1),
            LookupMode::Any(size) => (BULK_CLIENTS, size),
        };
        let mut connections = Vec::new();
        for _ in 0..clients {
            let mut connection = self.connect().await?;
            connection.prepare(mode).await?;
            connections.push(connection);
        }
        let pool = std::cell::RefCell::new(pool);
        let window = measure::window(window);
        let tasks = connections.into_iter().map(|mut connection| {
            let (mut tally, pool) = (Tally::new(window), &pool);
            async move {
                let mut queries: Vec<Query> = Vec::with_capacity(size);
                while window.is_running() {
                    queries.clear();
                    queries.extend_from_slice(pool.borrow_mut().next_batch(size));
                    let started = Instant::now();
                    let mut found = connection.lookup(mode, &queries).await?;
                    tally.record_response(size, started);
                    let mut listed: Vec<u64> =
                        queries.iter().filter(|query| query.listed).map(|query| query.digits).collect();
                    found.sort_unstable();
                    listed.sort_unstable();
                    listed.dedup();
                    ensure!(found == listed, "PostgreSQL returned a wrong result");
                }
                anyhow::Ok(tally)
            }
        });
        Rate::from_tallies(window, try_join_all(tasks).await?)
    }

    /// Connects, retrying while the server is starting up.
    async fn connect_when_ready(&self) -> Result<Connection> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        loop {
            match self.connect().await {
                Ok(connection) => return Ok(connection),
                Err(error) if Instant::now() >= deadline => return Err(error.context("PostgreSQL did not start")),
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn connect(&self) -> Result<Connection> {
        let mut connection = Connection(BufferedConnection::connect(self.port, None).await?);
        let mut startup = 196_608_u32.to_be_bytes().to_vec();
        startup.extend_from_slice(b"user\0postgres\0database\0postgres\0\0");
        connection.0.write_buffer.extend_from_slice(&(startup.len() as u32 + 4).to_be_bytes());
        connection.0.write_buffer.extend_from_slice(&startup);
        connection.0.flush().await?;
        connection.read_until(b'Z').await?;
        Ok(connection)
    }
}

/// Returns the `bin` directory of the newest installed version.
fn newest_bin_dir() -> Result<PathBuf> {
    let versions = std::fs::read_dir(INSTALL_DIR).context("PostgreSQL is missing: tools/setup.sh --bench")?;
    let candidates =
        versions.flatten().map(|version| version.path().join("bin")).filter(|bin| bin.join("initdb").is_file());
    candidates.max_by_key(|bin| version(bin)).context("PostgreSQL is missing: tools/setup.sh --bench")
}

fn version(bin: &Path) -> Option<u32> {
    bin.parent()?.file_name()?.to_str()?.parse().ok()
}

// === impl Connection ===

impl Connection {
    fn write_message(&mut self, kind: u8, body: &[u8]) {
        self.0.write_buffer.push(kind);
        self.0.write_buffer.extend_from_slice(&(body.len() as u32 + 4).to_be_bytes());
        self.0.write_buffer.extend_from_slice(body);
    }

    async fn prepare(&mut self, mode: LookupMode) -> Result<()> {
        let (query, type_oid) = match mode {
            LookupMode::Single => ("SELECT number FROM listed WHERE number = $1", BIGINT),
            LookupMode::Any(_) => ("SELECT number FROM listed WHERE number = ANY($1)", BIGINT_ARRAY),
        };
        let mut parse = b"s\0".to_vec();
        parse.extend_from_slice(query.as_bytes());
        parse.push(0);
        parse.extend_from_slice(&1_u16.to_be_bytes());
        parse.extend_from_slice(&type_oid.to_be_bytes());
        self.write_message(b'P', &parse);
        self.write_message(b'S', b"");
        self.0.flush().await?;
        self.read_until(b'Z').await.map(drop)
    }

    /// Returns the queried numbers that are in the table.
    async fn lookup(&mut self, mode: LookupMode, queries: &[Query]) -> Result<Vec<u64>> {
        let mut value = Vec::with_capacity(queries.len() * 12 + 20);
        if matches!(mode, LookupMode::Any(_)) {
            // The array header: 1 dimension, no nulls, the element type, the length, and a lower bound of 1.
            for field in [1, 0, BIGINT, queries.len() as u32, 1] {
                value.extend_from_slice(&field.to_be_bytes());
            }
        }
        for query in queries {
            if matches!(mode, LookupMode::Any(_)) {
                value.extend_from_slice(&8_u32.to_be_bytes());
            }
            value.extend_from_slice(&query.digits.to_be_bytes());
        }
        // Bind statement `s` to the unnamed portal, with 1 binary parameter and binary results.
        let mut bind = b"\0s\0\0\x01\0\x01\0\x01".to_vec();
        bind.extend_from_slice(&(value.len() as u32).to_be_bytes());
        bind.extend_from_slice(&value);
        bind.extend_from_slice(b"\0\x01\0\x01");
        self.write_message(b'B', &bind);
        self.write_message(b'E', b"\0\0\0\0\0");
        self.write_message(b'S', b"");
        self.0.flush().await?;
        let rows = self.read_until(b'Z').await?;
        rows.iter()
            .map(|row| Ok(u64::from_be_bytes(row.as_slice().try_into().context("the value is not a bigint")?)))
            .collect()
    }

    async fn simple_query(&mut self, query: &str) -> Result<Vec<Vec<u8>>> {
        let mut text = query.as_bytes().to_vec();
        text.push(0);
        self.write_message(b'Q', &text);
        self.0.flush().await?;
        self.read_until(b'Z').await
    }

    /// Reads through the next message of type `last`, and returns the first column of each row received.
    async fn read_until(&mut self, last: u8) -> Result<Vec<Vec<u8>>> {
        let mut rows = Vec::new();
        loop {
            let head = self.0.await_bytes(5).await?;
            let kind = head[0];
            let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
            let body = &self.0.await_bytes(1 + length).await?[5..=length];
            match kind {
                b'E' => bail!("PostgreSQL error: {}", String::from_utf8_lossy(body)),
                // Skip the column count (2 bytes) and the first column's length (4 bytes).
                b'D' => rows.push(body.get(6..).context("the row has no column")?.to_vec()),
                _ => {}
            }
            self.0.consume(1 + length);
            if kind == last {
                return Ok(rows);
            }
        }
    }
}
