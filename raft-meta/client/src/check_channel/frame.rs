//! The wire format of check channels, the dedicated router-to-node connections for checks. Integers are little-endian.
//!
//! - Handshake: [`MAGIC`] (3 bytes), the format (1), the cluster ID (16) and the node ID (8). Format 1 ends there and
//!   implies protocol version 1. Format 2 adds a length byte and the client's supported versions as text. The server
//!   responds with a frame that contains the chosen version; an empty message means version 1.
//! - Frame: a 4-byte length, then that many bytes, consisting of a code and a protobuf message. The code is 0 in a
//!   request, and the gRPC status code in a response. An error response has text instead of a message.

use std::io;

use dnc_core::base::ids::NodeId;
use dnc_proto::ProtocolVersions;
use prost::Message;
use prost::bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};
use tonic::{Code, Status};

/// The first bytes of a check channel. They differ from the HTTP/2 preface, which starts with `P`.
pub const MAGIC: [u8; 3] = *b"dnc";
/// The handshake format without versions, the only one that release 0.1 accepts.
const FORMAT_UNVERSIONED: u8 = 1;
/// The handshake format with a version range.
const FORMAT_VERSIONED: u8 = 2;
const MAX_FRAME_BYTES: usize = 16 << 20;
/// The size of a frame's length and code.
const HEADER_BYTES: usize = 5;
/// The read buffer grows by at least this much, so that one read can fetch many frames.
const RESERVE_BYTES: usize = 64 << 10;
/// The read buffer grows when its spare capacity falls below this.
const MIN_SPARE_BYTES: usize = 8 << 10;

/// The client's first message, with the intended node and the supported protocol versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handshake {
    /// The cluster ID, or 0 if the client does not know it yet.
    pub cluster: u128,
    /// The node that the client expects to reach.
    pub node: NodeId,
    /// The protocol versions that the client supports.
    pub versions: ProtocolVersions,
}

/// A frame's length prefix is out of range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid frame length {0}: must be 1 to {MAX_FRAME_BYTES} bytes")]
pub struct FrameLengthError(usize);

// === impl Handshake ===

impl Handshake {
    /// Encodes the handshake, in the unversioned format if the client supports only version 1.
    pub fn encode(self) -> Vec<u8> {
        let Handshake { cluster, node, versions } = self;
        let text = if versions == ProtocolVersions::IMPLICIT { String::new() } else { versions.to_string() };
        let format = if text.is_empty() { FORMAT_UNVERSIONED } else { FORMAT_VERSIONED };
        let mut bytes = [&MAGIC[..], &[format], &cluster.to_le_bytes(), &node.to_le_bytes()].concat();
        if format == FORMAT_VERSIONED {
            bytes.push(u8::try_from(text.len()).expect("a version range fits in 255 bytes"));
            bytes.extend_from_slice(text.as_bytes());
        }
        bytes
    }

    pub async fn read(connection: &mut (impl AsyncRead + Unpin)) -> io::Result<Handshake> {
        let mut magic = [0; MAGIC.len()];
        connection.read_exact(&mut magic).await?;
        let format = connection.read_u8().await?;
        if magic != MAGIC || !(FORMAT_UNVERSIONED..=FORMAT_VERSIONED).contains(&format) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let (cluster, node) = (connection.read_u128_le().await?, connection.read_u64_le().await?);
        let versions =
            if format == FORMAT_UNVERSIONED { ProtocolVersions::IMPLICIT } else { read_versions(connection).await? };
        Ok(Handshake { cluster, node, versions })
    }
}

async fn read_versions(connection: &mut (impl AsyncRead + Unpin)) -> io::Result<ProtocolVersions> {
    let mut text = vec![0; connection.read_u8().await?.into()];
    connection.read_exact(&mut text).await?;
    String::from_utf8_lossy(&text).parse().map_err(io::Error::other)
}

/// Appends a frame that contains `message`.
pub fn write(out: &mut BytesMut, message: &impl Message) {
    write_header(out, Code::Ok, message.encoded_len());
    message.encode_raw(out);
}

/// Appends an error frame.
pub fn write_error(out: &mut BytesMut, status: &Status) {
    write_header(out, status.code(), status.message().len());
    out.extend_from_slice(status.message().as_bytes());
}

fn write_header(out: &mut BytesMut, code: Code, length: usize) {
    let length = u32::try_from(length + 1).expect("messages are far smaller than 4 GiB");
    out.reserve(length as usize + HEADER_BYTES);
    out.extend_from_slice(&length.to_le_bytes());
    out.put_u8(code as u8);
}

/// Splits the next frame off `received`. If the frame is incomplete, reserves space for more data and returns `None`.
pub fn next(received: &mut BytesMut) -> Result<Option<Bytes>, FrameLengthError> {
    let Some(length) = received.first_chunk().map(|length| u32::from_le_bytes(*length) as usize) else {
        ensure_spare_capacity(received, MIN_SPARE_BYTES);
        return Ok(None);
    };
    if !(1..=MAX_FRAME_BYTES).contains(&length) {
        return Err(FrameLengthError(length));
    }
    if received.len() < 4 + length {
        ensure_spare_capacity(received, MIN_SPARE_BYTES.max(4 + length - received.len()));
        return Ok(None);
    }
    received.advance(4);
    Ok(Some(received.split_to(length).freeze()))
}

fn ensure_spare_capacity(received: &mut BytesMut, min_bytes: usize) {
    if received.capacity() - received.len() < min_bytes {
        received.reserve(min_bytes.max(RESERVE_BYTES));
    }
}

/// Decodes a frame into its message or its error status.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub fn read<M: Message + Default>(mut frame: Bytes) -> Result<M, Status> {
    match Code::from(i32::from(frame.get_u8())) {
        Code::Ok => M::decode(frame).map_err(|error| Status::internal(format!("failed to decode a message: {error}"))),
        code => Err(Status::new(code, String::from_utf8_lossy(&frame))),
    }
}

#[cfg(test)]
mod tests {
    use dnc_proto::internal::GetCatalogRequest;

    use super::*;

    fn handshake(oldest: u32, newest: u32) -> Handshake {
        let versions = ProtocolVersions::new(oldest, newest).expect("a range");
        Handshake { cluster: u128::MAX - 5, node: 7, versions }
    }

    #[tokio::test]
    async fn handshake_round_trips_and_rejects_unknown_format() {
        for handshake in [handshake(1, 1), handshake(1, 3), handshake(4, 70_000)] {
            let mut bytes = handshake.encode();
            assert_eq!(Handshake::read(&mut bytes.as_slice()).await.expect("the handshake should decode"), handshake);
            for unknown_format in [0, 3, 255] {
                bytes[3] = unknown_format;
                assert!(Handshake::read(&mut bytes.as_slice()).await.is_err());
            }
        }
        assert_ne!(MAGIC[0], b"PRI * HTTP/2.0"[0]);
    }

    #[test]
    fn version_1_handshake_matches_first_release() {
        let bytes = handshake(1, 1).encode();
        assert_eq!((&bytes[..4], bytes.len()), (&b"dnc\x01"[..], 28));
    }

    #[test]
    fn handshake_reply_is_compatible_with_first_release() {
        let frame_from = |encode: &dyn Fn(&mut BytesMut)| {
            let mut sent = BytesMut::new();
            encode(&mut sent);
            next(&mut sent).expect("well formed").expect("a frame")
        };
        assert_eq!(read::<u32>(frame_from(&|sent| write(sent, &()))).expect("the reply should decode"), 0);
        read::<()>(frame_from(&|sent| write(sent, &3u32))).expect("the reply should decode");
    }

    #[test]
    fn frames_decode_across_any_read_boundary() {
        let message = GetCatalogRequest { newer_than: 300 };
        let mut sent = BytesMut::new();
        write(&mut sent, &message);
        write_error(&mut sent, &Status::unavailable("not now"));
        write(&mut sent, &GetCatalogRequest::default());
        for split_at in 0..sent.len() {
            let mut received = BytesMut::new();
            let mut frames = Vec::new();
            for part in [&sent[..split_at], &sent[split_at..]] {
                received.extend_from_slice(part);
                while let Some(frame) = next(&mut received).expect("well formed") {
                    frames.push(frame);
                }
            }
            let decoded: Vec<Result<GetCatalogRequest, Status>> = frames.into_iter().map(read).collect();
            assert_eq!(decoded.len(), 3);
            assert_eq!(decoded[0].as_ref().expect("a message"), &message);
            let error = decoded[1].as_ref().expect_err("an error");
            assert_eq!((error.code(), error.message()), (Code::Unavailable, "not now"));
            assert_eq!(decoded[2].as_ref().expect("a message"), &GetCatalogRequest::default());
        }
    }

    #[test]
    fn invalid_length_and_payload_are_rejected() {
        for length in [0, u32::MAX] {
            assert!(next(&mut BytesMut::from(&length.to_le_bytes()[..])).is_err());
        }
        assert!(read::<GetCatalogRequest>(Bytes::from_static(&[0, 8])).is_err());
    }
}
