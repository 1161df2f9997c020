//! Parses RocksDB's write-ahead log (WAL) files to detect data lost in a power failure.
//!
//! A file is a sequence of 32 KiB blocks, and a block is a sequence of fragments: a checksum (4 bytes), a length (2
//! bytes), a kind (1 byte), then the payload. A record consists of one or more consecutive fragments. The end of a
//! block is padded with zeros if no header fits there.
//!
//! After a power failure, unsynced data may read as zeros even though later data is intact, because the file's length
//! and only some of its sectors reached the disk. This module calls that a *hole*. RocksDB silently skips a fragment
//! with a zeroed header and continues with the next block.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WalFile {
    /// Later files have higher numbers.
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
}

/// The result of scanning a WAL file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct WalScan {
    /// The end offset of the last complete record before any hole.
    pub(crate) valid_end: u64,
    /// The end offset of the first fragment that is lost because some of its sectors never reached the disk.
    pub(crate) hole_end: Option<u64>,
    /// The number of the previous WAL file, and its length when this file was created.
    pub(crate) predecessor: Option<(u64, u64)>,
}

/// Which fragments have their checksums verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChecksumScope {
    /// Only fragments with a zeroed sector, which a valid record can also contain.
    Suspicious,
    All,
}

const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// The fragment kinds that do not end a record.
const KIND_FIRST: u8 = 2;
const KIND_MIDDLE: u8 = 3;
/// The fragment kind that describes the previous WAL file.
const KIND_PREDECESSOR: u8 = 130;

// === impl WalFile ===

impl WalFile {
    /// Lists the WAL files in `dir`, oldest first.
    pub(crate) fn list(dir: &Path) -> io::Result<Vec<Self>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let number = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".log")?.parse().ok());
            files.extend(number.map(|number| Self { number, path }));
        }
        files.sort_unstable_by_key(|file| file.number);
        Ok(files)
    }

    pub(crate) fn length(&self) -> io::Result<u64> {
        Ok(fs::metadata(&self.path)?.len())
    }

    /// Scans the file up to the first hole or otherwise unreadable fragment. The latter is left for RocksDB to handle.
    pub(crate) fn scan(&self) -> io::Result<WalScan> {
        let scan = scan_fragments(File::open(&self.path)?, ChecksumScope::Suspicious)?;
        if scan.hole_end.is_none() {
            return Ok(scan);
        }
        // A corrupt length would misalign the scan, so report a hole only if every earlier checksum is valid.
        scan_fragments(File::open(&self.path)?, ChecksumScope::All)
    }
}

fn scan_fragments(mut file: impl Read, scope: ChecksumScope) -> io::Result<WalScan> {
    let mut scan = WalScan::default();
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    let mut block_start = 0;
    loop {
        block.clear();
        file.by_ref().take(BLOCK_BYTES as u64).read_to_end(&mut block)?;
        let mut offset = 0;
        while let Some((header, rest)) = block[offset..].split_first_chunk::<HEADER_BYTES>() {
            let [c0, c1, c2, c3, l0, l1, kind] = *header;
            // The fragment is truncated by the end of the file, or its length is invalid.
            let Some(content) = rest.get(..usize::from(u16::from_le_bytes([l0, l1]))) else { return Ok(scan) };
            let end = offset + HEADER_BYTES + content.len();
            let zeroed = has_zeroed_sector(&block, offset, end);
            if (zeroed || scope == ChecksumScope::All)
                && u32::from_le_bytes([c0, c1, c2, c3]) != checksum(kind, content)
            {
                scan.hole_end = zeroed.then_some(block_start + end as u64);
                return Ok(scan);
            }
            if kind == KIND_PREDECESSOR {
                scan.predecessor = parse_predecessor(content);
            }
            if kind != KIND_FIRST && kind != KIND_MIDDLE {
                scan.valid_end = block_start + end as u64;
            }
            offset = end;
        }
        if block.len() < BLOCK_BYTES {
            return Ok(scan);
        }
        block_start += BLOCK_BYTES as u64;
    }
}

/// Whether any sector that overlaps `block[from..to]` is all zeros, ignoring bytes before `from`.
fn has_zeroed_sector(block: &[u8], from: usize, to: usize) -> bool {
    let mut offset = from;
    while offset < to {
        let next = (offset / SECTOR_BYTES + 1) * SECTOR_BYTES;
        if block[offset..next.min(block.len())].iter().all(|byte| *byte == 0) {
            return true;
        }
        offset = next;
    }
    false
}

fn parse_predecessor(content: &[u8]) -> Option<(u64, u64)> {
    let (number, rest) = content.split_first_chunk()?;
    let (length, _) = rest.split_first_chunk()?;
    Some((u64::from_le_bytes(*number), u64::from_le_bytes(*length)))
}

/// CRC-32C over the kind and the content, as RocksDB stores it.
fn checksum(kind: u8, content: &[u8]) -> u32 {
    let add = |crc: u32, byte: &u8| CRC32C_TABLE[usize::from(crc.to_le_bytes()[0] ^ byte)] ^ (crc >> 8);
    let crc = !content.iter().fold(add(!0, &kind), add);
    crc.rotate_right(15).wrapping_add(0xa282_ead8)
}

const CRC32C_TABLE: [u32; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = byte as u32;
        let mut bit = 0;
        while bit < 8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ 0x82f6_3b78 } else { crc >> 1 };
            bit += 1;
        }
        table[byte] = crc;
        byte += 1;
    }
    table
};
