//! Reads a REST request's body within its limits on size, time and memory, before it is parsed.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

#![expect(clippy::result_large_err, reason = "a Problem is returned once per request")]

use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody};
use dnc_pipeline::{Rejection, Ticket, memory_cost};
use dnc_proto::endpoint::{Access, Endpoint, Weight};
use dnc_proto::shape::ItemCount;
use futures::TryStreamExt;

use super::Problem;
use crate::Settings;

/// The largest body of a bulk write.
const MAX_BULK_BYTES: usize = 16 << 20;
/// The time limit for receiving a whole body.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit for discarding the rest of a rejected body.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// The handler of these paths reads the body itself, because only it can tell which tenant to charge.
pub const INBOUND_PREFIX: &str = "/api/v1/dnc/inbound/";

/// Buffers the body in memory. A file upload stays a stream, and has its own limits.
pub async fn receive(body: Body, endpoint: &Endpoint, ticket: &Ticket, settings: &Settings) -> Result<Body, Problem> {
    if endpoint.is_upload
        || endpoint.path.is_empty()
        || body.is_end_stream()
        || endpoint.path.starts_with(INBOUND_PREFIX)
    {
        return Ok(body);
    }
    let max = if endpoint.weight == Weight::Heavy { MAX_BULK_BYTES } else { settings.max_body_bytes };
    let bytes = read(body, max, ticket, endpoint.access != Access::Open).await?;
    reserve_for_parsing(ticket, &bytes)?;
    Ok(Body::from(bytes))
}

/// Reads up to `max` bytes. A client that is not authenticated is charged only for what it has sent, because the others
/// share its limit.
pub async fn read(body: Body, max: usize, ticket: &Ticket, is_authenticated: bool) -> Result<Vec<u8>, Problem> {
    let admit = |bytes: usize| match bytes {
        _ if bytes > max => Err(Problem::too_large(max)),
        _ if is_authenticated => reserve(ticket, memory_cost(bytes, ItemCount::default())),
        _ => reserve(ticket, bytes),
    };
    let declared = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    let mut chunks = body.into_data_stream();
    let read = async {
        let expected = if !is_authenticated && declared <= max { 0 } else { declared };
        admit(expected)?;
        let mut bytes = Vec::with_capacity(expected);
        while let Some(chunk) =
            chunks.try_next().await.map_err(|_| Problem::malformed("failed to read the request body"))?
        {
            admit(bytes.len() + chunk.len())?;
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    };
    match tokio::time::timeout(READ_TIMEOUT, read).await.map_err(|_| Problem::timed_out())? {
        Ok(bytes) => Ok(bytes),
        Err(problem) => {
            if declared <= MAX_BULK_BYTES {
                _ = tokio::time::timeout(DISCARD_TIMEOUT, discard(chunks)).await;
            }
            Err(problem)
        }
    }
}

/// Reserves the memory for a body and its parsed form.
pub fn reserve_for_parsing(ticket: &Ticket, body: &[u8]) -> Result<(), Problem> {
    reserve(ticket, memory_cost(body.len(), count_items(body)))
}

fn reserve(ticket: &Ticket, bytes: usize) -> Result<(), Problem> {
    ticket.reserve_memory(bytes).map_err(|error| match error {
        Rejection::TooLarge(error) => Problem::too_many_items(error),
        error => Problem::from_failure(&error),
    })
}

/// Reads the rest of a rejected body. A client that is still sending would otherwise get a broken pipe instead of the
/// response.
async fn discard(mut chunks: BodyDataStream) {
    let mut bytes = 0;
    while bytes <= MAX_BULK_BYTES
        && let Ok(Some(chunk)) = chunks.try_next().await
    {
        bytes += chunk.len();
    }
}

/// Counts the objects and values of a JSON text without parsing it.
fn count_items(json: &[u8]) -> ItemCount {
    let (mut count, mut is_in_string, mut bytes) = (ItemCount::default(), false, json.iter());
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => _ = bytes.next(),
            // serde also reads a struct from an array.
            (b'{' | b'[', false) => count.messages += 1,
            (b',', false) => count.values += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn punctuation_in_strings_is_not_counted() {
        let count = count_items(br#"{"items": [{}, {"notes": "a, {b}, \"c,\\"}, []]}"#);
        assert_eq!(count, ItemCount { messages: 5, values: 2, numbers: 0 });
    }
}
