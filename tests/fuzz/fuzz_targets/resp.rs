//! Fuzzes the Redis protocol (RESP) command parser.

#![no_main]

use dnc_core::number::PhoneNumber;
use dnc_wire::dialed;
use dnc_wire::resp::{Parser, ProtocolError, Replies};
use libfuzzer_sys::fuzz_target;

type Words = Vec<Vec<u8>>;

fuzz_target!(|input: &[u8]| {
    let unchunked = parse_commands(input, input.len().max(1));
    assert_eq!(parse_commands(input, 1 + input.len() % 7), unchunked, "chunking should not change the result");
    let mut encoded = Replies::default();
    for words in &unchunked.0 {
        encoded.array(words.len());
        for word in words {
            encoded.bulk(word);
            let parsed = str::from_utf8(word).ok().and_then(|text| dialed::parse(text, &[]).ok());
            assert_eq!(
                PhoneNumber::from_u64_strict(dialed::parse_to_u64(word, &[])).ok(),
                parsed,
                "the fast path should agree with the full parser"
            );
        }
    }
    assert_eq!(parse_commands(&encoded.bytes, usize::MAX), (unchunked.0, None), "commands should round-trip");
});

/// Parses `input` as if it arrived in chunks of `chunk_size` bytes. Returns the commands, and the error that stopped
/// parsing, if any.
fn parse_commands(input: &[u8], chunk_size: usize) -> (Vec<Words>, Option<ProtocolError>) {
    let (mut parser, mut start, mut parsed) = (Parser::default(), 0, Vec::new());
    for end in (0..input.len()).step_by(chunk_size).chain([input.len()]) {
        loop {
            match parser.parse(&input[start..end]) {
                Ok(Some(command)) => {
                    assert!(!command.bytes.is_empty(), "a command makes progress");
                    start += command.bytes.len();
                    parsed.push(command.words().map(<[u8]>::to_vec).collect());
                }
                Ok(None) => break,
                Err(error) => return (parsed, Some(error)),
            }
        }
    }
    (parsed, None)
}
