//! A buffered connection for the benchmark's minimal protocol clients.

use anyhow::{Context, Result, ensure};
use dnc_load::dial;
use dnc_tls::{CaFile, Connection, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Bytes to reserve before each read. A `Vec` would otherwise reserve only 64.
const READ_BUFFER_BYTES: usize = 16 << 10;

/// A connection with a write buffer and a read buffer.
pub struct BufferedConnection {
    stream: Connection,
    /// The bytes that the next [`Self::flush`] sends.
    pub write_buffer: Vec<u8>,
    read_buffer: Vec<u8>,
    consumed: usize,
}

// === impl BufferedConnection ===

impl BufferedConnection {
    /// Connects to a loopback port. Uses TLS if there is a `ca` to verify the server, and plaintext otherwise.
    pub async fn connect(port: u16, ca: Option<&CaFile>) -> Result<Self> {
        // The ALPN protocol matters only to HTTP servers. Others ignore it.
        let stream =
            dial(&format!("127.0.0.1:{port}"), ca, Protocol::Http).await.context("failed to connect to the server")?;
        Ok(Self::new(stream))
    }

    /// Wraps a connection, with empty buffers.
    pub fn new(stream: Connection) -> Self {
        Self { stream, write_buffer: Vec::new(), read_buffer: Vec::new(), consumed: 0 }
    }

    /// Sends and clears the write buffer.
    pub async fn flush(&mut self) -> Result<()> {
        self.stream.write_all(&self.write_buffer).await?;
        self.stream.flush().await?;
        self.write_buffer.clear();
        Ok(())
    }

    /// Returns the received bytes that have not been consumed.
    pub fn peek(&self) -> &[u8] {
        &self.read_buffer[self.consumed..]
    }

    /// Waits until at least `min_len` unconsumed bytes are buffered, and returns all of them.
    pub async fn await_bytes(&mut self, min_len: usize) -> Result<&[u8]> {
        while self.peek().len() < min_len {
            self.read_more().await?;
        }
        Ok(self.peek())
    }

    /// Waits for at least 1 more byte. Fails if the server closes the connection.
    pub async fn read_more(&mut self) -> Result<()> {
        self.read_buffer.drain(..self.consumed);
        self.consumed = 0;
        self.read_buffer.reserve(READ_BUFFER_BYTES);
        ensure!(self.stream.read_buf(&mut self.read_buffer).await? > 0, "the server closed the connection");
        Ok(())
    }

    /// Marks `count` buffered bytes as consumed.
    pub fn consume(&mut self, count: usize) {
        self.consumed += count;
    }
}
