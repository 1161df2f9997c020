//! Answers that are encoded as they are made.

use prost::bytes::{Buf, BufMut};
use prost::encoding::{self, DecodeContext, WireType};
use prost::{DecodeError, Message};
use prost_types::Timestamp;

use crate::v1;

/// A [`v1::CheckResponse`] on its way out, encoded.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PreparedResponse(Vec<u8>);

/// Writes answers to numbers that were judged together. What they share is encoded once: with answers that leave in
/// batches, streams gained three quarters by it.
///
/// On the wire an answer is one message, because messages that are put one behind the other are one message ("Protocol Buffers Encoding",
/// Last One Wins). The parts have no field in common: what is in two of them would be added up, and a field that has its default
/// takes nothing away.
pub struct Preparing {
    /// Revision and time.
    judged: Vec<u8>,
}

// === impl Preparing ===

impl Preparing {
    /// Judged by this catalog revision, at this time.
    pub fn new(revision: u64, checked_at: Timestamp) -> Self {
        let judged = v1::CheckResponse { revision, checked_at: Some(checked_at), ..v1::CheckResponse::default() };
        Self { judged: judged.encode_to_vec() }
    }

    /// Writes the answer to one of them behind what is there: what its judgement says, encoded, its number in E.164, and the caller's own
    /// word for the request.
    pub fn write(&self, judgement: &[u8], phone_number: impl AsRef<[u8]>, correlation_id: &str, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(judgement);
        buffer.extend_from_slice(&self.judged);
        // The fields of `CheckResponse`, without one of these being made: that would allocate each text.
        for (field, text) in [(1, phone_number.as_ref()), (9, correlation_id.as_bytes())] {
            if !text.is_empty() {
                encoding::encode_key(field, WireType::LengthDelimited, buffer);
                encoding::encode_varint(text.len() as u64, buffer);
                buffer.extend_from_slice(text);
            }
        }
    }
}

// === impl PreparedResponse ===

impl PreparedResponse {
    /// The message that whoever reads it sees, for whoever needs it without a wire.
    pub fn into_message(self) -> Result<v1::CheckResponse, DecodeError> {
        v1::CheckResponse::decode(&*self.0)
    }
}

/// Of an answer that is written.
impl From<Vec<u8>> for PreparedResponse {
    fn from(written: Vec<u8>) -> Self {
        Self(written)
    }
}

impl Message for PreparedResponse {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        buffer.put_slice(&self.0);
    }

    fn encoded_len(&self) -> usize {
        self.0.len()
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        let mut field = v1::CheckResponse::default();
        field.merge_field(tag, wire_type, buffer, context)?;
        self.0.extend(field.encode_to_vec());
        Ok(())
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_prepared_reads_as_the_message_that_it_stands_for() {
        let judgement = v1::CheckResponse {
            verdict: v1::Verdict::Listed.into(),
            reasons: vec![v1::Reason::FederalDncRegistry.into()],
            evidence: vec![v1::Evidence { registry: "federal".into(), listed: true, ..v1::Evidence::default() }],
            ..v1::CheckResponse::default()
        };
        for revision in [0, 7, u64::MAX] {
            let checked_at = Timestamp { seconds: 1_795_000_000, nanos: 120_000_000 };
            let preparing = Preparing::new(revision, checked_at);
            for correlation_id in ["c", "", "x".repeat(300).as_str()] {
                let whole = v1::CheckResponse {
                    phone_number: "+12015550100".into(),
                    revision,
                    checked_at: Some(checked_at),
                    correlation_id: correlation_id.into(),
                    ..judgement.clone()
                };
                let mut written = Vec::new();
                preparing.write(&judgement.encode_to_vec(), "+12015550100", correlation_id, &mut written);
                let prepared = PreparedResponse::from(written);
                let sent = prepared.encode_to_vec();
                assert_eq!(sent.len(), prepared.encoded_len());
                assert_eq!(v1::CheckResponse::decode(&*sent), Ok(whole.clone()));
                assert_eq!(prepared.into_message(), Ok(whole));
            }
        }
    }

    #[test]
    fn a_prepared_message_is_read_as_any_other() {
        let evidence = || v1::Evidence { registry: "federal".into(), ..v1::Evidence::default() };
        let message = v1::CheckResponse {
            phone_number: "+12015550100".into(),
            evidence: vec![evidence(), evidence()],
            revision: 7,
            ..v1::CheckResponse::default()
        };
        let read = PreparedResponse::decode(&*message.encode_to_vec()).expect("reads");
        assert_eq!(read.into_message(), Ok(message));
    }
}
