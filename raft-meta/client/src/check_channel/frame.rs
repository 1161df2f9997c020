//! What goes over a check channel. Integers have their lowest byte first.
//!
//! - The opening: the three bytes of [`MARK`], one of its form, 16 of the cluster's id, 8 of the node's. In the first form that is
//!   all, and who opens the check channel speaks version 1. In the second the versions that it speaks follow as text, after a byte of its
//!   length. It is answered by a frame with the version that is taken; without one it is version 1.
//! - A frame: 4 bytes of length, then as many: a code, and a message. Of a question the code is 0; of an answer it is that of
//!   gRPC, and what is no success has a text instead of a message.

use std::io;

use dnc_core::ids::NodeId;
use dnc_proto::ProtocolVersions;
use prost::Message;
use prost::bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};
use tonic::{Code, Status};

/// What a check channel begins with; HTTP/2 begins with a `P`.
pub const MARK: [u8; 3] = *b"dnc";
/// The form of an opening that names no versions: the only one that release 0.1 takes.
const PLAIN: u8 = 1;
/// The form that does.
const VERSIONS: u8 = 2;
/// Longest frame.
const MAX_FRAME: usize = 16 << 20;
/// Bytes of a frame before its message: length and code.
const HEAD: usize = 5;
/// Bytes that are made room for at a time: many frames are read at once then.
const ROOM: usize = 64 << 10;
/// With less room than this more is made.
const NARROW: usize = 8 << 10;

/// Whom a check channel is meant for, and what it speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    /// The cluster; 0 for whoever knows none yet.
    pub cluster: u128,
    /// The node.
    pub node: NodeId,
    /// The versions that whoever opens it can speak.
    pub speaks: ProtocolVersions,
}

/// Bytes that are no frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid frame length {0}: must be 1 to {MAX_FRAME} bytes")]
pub struct BadLength(usize);

// === impl Opening ===

impl Opening {
    /// Its bytes.
    pub fn encode(self) -> Vec<u8> {
        let Opening { cluster, node, speaks } = self;
        let text = if speaks == ProtocolVersions::UNSAID { String::new() } else { speaks.to_string() };
        let form = if text.is_empty() { PLAIN } else { VERSIONS };
        let mut bytes = [&MARK[..], &[form], &cluster.to_le_bytes(), &node.to_le_bytes()].concat();
        if form == VERSIONS {
            bytes.push(u8::try_from(text.len()).expect("two numbers are short"));
            bytes.extend_from_slice(text.as_bytes());
        }
        bytes
    }

    /// Reads it from the beginning of a connection.
    pub async fn read(connection: &mut (impl AsyncRead + Unpin)) -> io::Result<Opening> {
        let mut mark = [0; MARK.len()];
        connection.read_exact(&mut mark).await?;
        let form = connection.read_u8().await?;
        if mark != MARK || !(PLAIN..=VERSIONS).contains(&form) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let (cluster, node) = (connection.read_u128_le().await?, connection.read_u64_le().await?);
        let speaks = if form == PLAIN { ProtocolVersions::UNSAID } else { read_versions(connection).await? };
        Ok(Opening { cluster, node, speaks })
    }
}

async fn read_versions(connection: &mut (impl AsyncRead + Unpin)) -> io::Result<ProtocolVersions> {
    let mut text = vec![0; connection.read_u8().await?.into()];
    connection.read_exact(&mut text).await?;
    String::from_utf8_lossy(&text).parse().map_err(io::Error::other)
}

/// Writes a message behind what is there.
pub fn write(out: &mut BytesMut, message: &impl Message) {
    head(out, Code::Ok, message.encoded_len());
    message.encode_raw(out);
}

/// Writes why there is none.
pub fn write_error(out: &mut BytesMut, status: &Status) {
    head(out, status.code(), status.message().len());
    out.extend_from_slice(status.message().as_bytes());
}

fn head(out: &mut BytesMut, code: Code, length: usize) {
    let length = u32::try_from(length + 1).expect("messages are bounded far below it");
    out.reserve(length as usize + HEAD);
    out.extend_from_slice(&length.to_le_bytes());
    out.put_u8(code as u8);
}

/// Takes the next frame off what has come, once all of it is there; until then there is room for more to come.
pub fn next(received: &mut BytesMut) -> Result<Option<Bytes>, BadLength> {
    let Some(length) = received.first_chunk().map(|length| u32::from_le_bytes(*length) as usize) else {
        make_room(received, NARROW);
        return Ok(None);
    };
    if !(1..=MAX_FRAME).contains(&length) {
        return Err(BadLength(length));
    }
    if received.len() < 4 + length {
        make_room(received, NARROW.max(4 + length - received.len()));
        return Ok(None);
    }
    received.advance(4);
    Ok(Some(received.split_to(length).freeze()))
}

fn make_room(received: &mut BytesMut, least: usize) {
    if received.capacity() - received.len() < least {
        received.reserve(least.max(ROOM));
    }
}

/// What a frame says: its message, or why there is none.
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

    fn opening(oldest: u32, newest: u32) -> Opening {
        let speaks = ProtocolVersions::new(oldest, newest).expect("a range");
        Opening { cluster: u128::MAX - 5, node: 7, speaks }
    }

    #[tokio::test]
    async fn an_opening_is_read_again_and_nothing_else_is_one() {
        for opening in [opening(1, 1), opening(1, 3), opening(4, 70_000)] {
            let mut bytes = opening.encode();
            assert_eq!(Opening::read(&mut bytes.as_slice()).await.expect("one"), opening);
            for odd in [0, 3, 255] {
                bytes[3] = odd;
                assert!(Opening::read(&mut bytes.as_slice()).await.is_err());
            }
        }
        assert_ne!(MARK[0], b"PRI * HTTP/2.0"[0]);
    }

    #[test]
    fn who_speaks_version_1_alone_opens_a_check_channel_as_the_first_release_did() {
        let bytes = opening(1, 1).encode();
        assert_eq!((&bytes[..4], bytes.len()), (&b"dnc\x01"[..], 28));
    }

    #[test]
    fn an_answer_of_the_first_release_names_no_version_and_it_passes_over_one() {
        let answered = |message: &dyn Fn(&mut BytesMut)| {
            let mut sent = BytesMut::new();
            message(&mut sent);
            next(&mut sent).expect("well formed").expect("a frame")
        };
        assert_eq!(read::<u32>(answered(&|sent| write(sent, &()))).expect("admitted"), 0);
        read::<()>(answered(&|sent| write(sent, &3u32))).expect("admitted");
    }

    #[test]
    fn frames_come_out_one_by_one_however_they_arrive() {
        let message = GetCatalogRequest { newer_than: 300 };
        let mut sent = BytesMut::new();
        write(&mut sent, &message);
        write_error(&mut sent, &Status::unavailable("not now"));
        write(&mut sent, &GetCatalogRequest::default());
        for cut in 0..sent.len() {
            let mut received = BytesMut::new();
            let mut frames = Vec::new();
            for part in [&sent[..cut], &sent[cut..]] {
                received.extend_from_slice(part);
                while let Some(frame) = next(&mut received).expect("well formed") {
                    frames.push(frame);
                }
            }
            let read: Vec<Result<GetCatalogRequest, Status>> = frames.into_iter().map(read).collect();
            assert_eq!(read.len(), 3);
            assert_eq!(read[0].as_ref().expect("a message"), &message);
            let refused = read[1].as_ref().expect_err("an error");
            assert_eq!((refused.code(), refused.message()), (Code::Unavailable, "not now"));
            assert_eq!(read[2].as_ref().expect("a message"), &GetCatalogRequest::default());
        }
    }

    #[test]
    fn what_cannot_be_a_frame_is_refused_before_it_has_come() {
        for length in [0, u32::MAX] {
            assert!(next(&mut BytesMut::from(&length.to_le_bytes()[..])).is_err());
        }
        assert!(read::<GetCatalogRequest>(Bytes::from_static(&[0, 8])).is_err());
    }
}
