//! A connection to a server that is spoken to by hand: what is to be sent, and what has come.

use anyhow::{Context, Result, ensure};
use dnc_load::dial;
use dnc_tls::{CaFile, Connection, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Room for what is read at a time, bytes. A vector by itself would make room for 64.
const READ: usize = 16 << 10;

/// A connection with both its buffers.
pub struct Pipe {
    stream: Connection,
    /// What the next [`Self::flush`] sends.
    pub out: Vec<u8>,
    buffer: Vec<u8>,
    read: usize,
}

// === impl Pipe ===

impl Pipe {
    /// Connects to a port of loopback: in the clear, unless there is a CA to hold the server against.
    pub async fn connect(port: u16, ca: Option<&CaFile>) -> Result<Self> {
        // What is spoken is named to servers of HTTP; others do not ask.
        let stream = dial(&format!("127.0.0.1:{port}"), ca, Protocol::Http).await.context("connect to the server")?;
        Ok(Self::of(stream))
    }

    /// Nothing is sent yet, and nothing has come.
    pub fn of(stream: Connection) -> Self {
        Self { stream, out: Vec::new(), buffer: Vec::new(), read: 0 }
    }

    /// Sends what is to be sent.
    pub async fn flush(&mut self) -> Result<()> {
        self.stream.write_all(&self.out).await?;
        self.stream.flush().await?;
        self.out.clear();
        Ok(())
    }

    /// What has come and was not taken.
    pub fn peek(&self) -> &[u8] {
        &self.buffer[self.read..]
    }

    /// Waits for so many bytes; there may be more.
    pub async fn await_bytes(&mut self, least: usize) -> Result<&[u8]> {
        while self.peek().len() < least {
            self.more().await?;
        }
        Ok(self.peek())
    }

    /// Waits until anything more has come.
    pub async fn more(&mut self) -> Result<()> {
        self.buffer.drain(..self.read);
        self.read = 0;
        self.buffer.reserve(READ);
        ensure!(self.stream.read_buf(&mut self.buffer).await? > 0, "the server closed the connection");
        Ok(())
    }

    /// Takes bytes that have come.
    pub fn take(&mut self, count: usize) {
        self.read += count;
    }
}
