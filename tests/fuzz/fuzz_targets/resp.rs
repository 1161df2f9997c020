//! The input of a Redis protocol connection.

#![no_main]

use dnc_core::number::PhoneNumber;
use dnc_wire::dialed;
use dnc_wire::resp::{Parser, ProtocolError, Replies};
use libfuzzer_sys::fuzz_target;

type Words = Vec<Vec<u8>>;

fuzz_target!(|input: &[u8]| {
    let whole = commands(input, input.len().max(1));
    assert_eq!(commands(input, 1 + input.len() % 7), whole, "split into pieces");
    let mut encoded = Replies::default();
    for words in &whole.0 {
        encoded.array(words.len());
        for word in words {
            encoded.bulk(word);
            let parsed = str::from_utf8(word).ok().and_then(|text| dialed::parse(text, &[]).ok());
            assert_eq!(PhoneNumber::asked(dialed::packed(word, &[])).ok(), parsed, "the fast path");
        }
    }
    assert_eq!(commands(&encoded.bytes, usize::MAX), (whole.0, None), "encoded and parsed again");
});

/// The commands of an input that arrives in pieces of this size, and the error that ends it.
fn commands(input: &[u8], piece: usize) -> (Vec<Words>, Option<ProtocolError>) {
    let (mut parser, mut start, mut found) = (Parser::default(), 0, Vec::new());
    for end in (0..input.len()).step_by(piece).chain([input.len()]) {
        loop {
            match parser.parse(&input[start..end]) {
                Ok(Some(command)) => {
                    assert!(!command.bytes.is_empty(), "a command makes progress");
                    start += command.bytes.len();
                    found.push(command.words().map(<[u8]>::to_vec).collect());
                }
                Ok(None) => break,
                Err(error) => return (found, Some(error)),
            }
        }
    }
    (found, None)
}
