//! The server's side of the Redis protocol: a parser for commands, and writers for replies.
//!
//! A command is an array of bulk strings, or one line of words. Its arguments stay in the input buffer, so parsing does
//! not allocate.

use std::io::Write;

/// The largest command: 100,000 numbers fit.
pub const MAX_COMMAND_BYTES: usize = 2 << 20;
const MAX_ARGUMENTS: usize = 128 << 10;
const MAX_INLINE_BYTES: usize = 4 << 10;
const MAX_LENGTH_DIGITS: usize = 10;

/// Parses the commands of one connection. It resumes an incomplete command where it stopped.
#[derive(Debug, Default)]
pub struct Parser {
    arguments: Vec<(u32, u32)>,
    /// How many bytes of the current command are already parsed.
    parsed: usize,
    remaining_args: usize,
}

/// A complete command. A blank line is one without arguments.
#[derive(Clone, Copy)]
pub struct Command<'a> {
    /// The command as it was sent.
    pub bytes: &'a [u8],
    arguments: &'a [(u32, u32)],
}

/// A protocol violation, after which the connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// The input is not valid RESP.
    #[error("expected an array of bulk strings")]
    Malformed,
    /// The command exceeds a size limit.
    #[error("a command or transaction can have at most {MAX_COMMAND_BYTES} bytes and {MAX_ARGUMENTS} arguments")]
    TooLarge,
}

// === impl Parser ===

impl Parser {
    /// The command at the start of `input`, or `None` if it is incomplete. In that case the next input must start with
    /// the same bytes.
    pub fn parse<'a>(&'a mut self, input: &'a [u8]) -> Result<Option<Command<'a>>, ProtocolError> {
        if self.parsed == 0 {
            self.arguments.clear();
            match input.first() {
                None => return Ok(None),
                Some(b'*') => {}
                Some(_) => return self.parse_inline(input),
            }
            let Some((count, next)) = parse_length(input, 0, b'*')? else { return Ok(None) };
            if count > MAX_ARGUMENTS {
                return Err(ProtocolError::TooLarge);
            }
            (self.remaining_args, self.parsed) = (count, next);
        }
        while self.remaining_args > 0 {
            let Some((size, start)) = parse_length(input, self.parsed, b'$')? else { return Ok(None) };
            let end = start + size;
            if end + 2 > MAX_COMMAND_BYTES {
                return Err(ProtocolError::TooLarge);
            }
            match input.get(end..end + 2) {
                None => return Ok(None),
                Some(b"\r\n") => self.arguments.push((start as u32, end as u32)),
                Some(_) => return Err(ProtocolError::Malformed),
            }
            (self.remaining_args, self.parsed) = (self.remaining_args - 1, end + 2);
        }
        Ok(Some(Command { bytes: &input[..std::mem::take(&mut self.parsed)], arguments: &self.arguments }))
    }

    fn parse_inline<'a>(&'a mut self, input: &'a [u8]) -> Result<Option<Command<'a>>, ProtocolError> {
        let Some(end) = memchr::memchr(b'\n', &input[..input.len().min(MAX_INLINE_BYTES)]) else {
            return if input.len() < MAX_INLINE_BYTES { Ok(None) } else { Err(ProtocolError::Malformed) };
        };
        let mut start = 0;
        for word in input[..end].split(u8::is_ascii_whitespace) {
            if !word.is_empty() {
                self.arguments.push((start as u32, (start + word.len()) as u32));
            }
            start += word.len() + 1;
        }
        Ok(Some(Command { bytes: &input[..=end], arguments: &self.arguments }))
    }
}

/// Parses the length header at `start`. Returns the length and the offset of the next line, or `None` if the line is
/// incomplete.
#[inline]
fn parse_length(input: &[u8], start: usize, marker: u8) -> Result<Option<(usize, usize)>, ProtocolError> {
    let digits = match input.get(start..).unwrap_or_default() {
        [] => return Ok(None),
        [first, ..] if *first != marker => return Err(ProtocolError::Malformed),
        // Fast path for lengths 10 to 19, which cover phone numbers.
        [_, b'1', digit @ b'0'..=b'9', b'\r', b'\n', ..] => {
            return Ok(Some((usize::from(digit - b'0' + 10), start + 5)));
        }
        [_, digits @ ..] => digits,
    };
    let mut value = 0;
    for (count, byte) in digits.iter().enumerate() {
        match (byte, digits.get(count + 1)) {
            (b'0'..=b'9', _) if count < MAX_LENGTH_DIGITS => value = value * 10 + usize::from(byte - b'0'),
            (b'\r', Some(b'\n')) if count > 0 => return Ok(Some((value, start + count + 3))),
            (b'\r', None) if count > 0 => break,
            _ => return Err(ProtocolError::Malformed),
        }
    }
    Ok(None)
}

// === impl Command ===

impl<'a> Command<'a> {
    /// The name, and then each argument.
    #[inline]
    pub fn words(self) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone {
        self.arguments.iter().map(move |(start, end)| &self.bytes[*start as usize..*end as usize])
    }

    /// Whether the command has this name, ignoring case.
    #[inline]
    pub fn is(self, name: &str) -> bool {
        self.words().next().is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()))
    }
}

/// Replies that are waiting to be sent.
#[derive(Debug, Default)]
pub struct Replies {
    /// The encoded replies.
    pub bytes: Vec<u8>,
    /// Whether the client chose RESP3.
    pub is_resp3: bool,
}

impl Replies {
    /// Appends a simple string.
    pub fn status(&mut self, text: &str) {
        self.line('+', text);
    }

    /// Appends an error. `code` is its first word, such as `ERR`.
    pub fn error(&mut self, code: &str, message: &str) {
        self.line('-', format_args!("{code} {}", message.replace(['\r', '\n'], " ")));
    }

    pub fn integer(&mut self, value: usize) {
        self.line(':', value);
    }

    /// Appends the integer 1 or 0.
    #[inline]
    pub fn flag(&mut self, is_set: bool) {
        self.bytes.extend_from_slice(&[b':', b'0' + u8::from(is_set), b'\r', b'\n']);
    }

    pub fn null(&mut self) {
        self.bytes.extend_from_slice(if self.is_resp3 { b"_\r\n" } else { b"$-1\r\n" });
    }

    /// Appends a bulk string.
    pub fn bulk(&mut self, value: impl AsRef<[u8]>) {
        self.line('$', value.as_ref().len());
        self.bytes.extend_from_slice(value.as_ref());
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Starts an array. The caller appends its items.
    pub fn array(&mut self, items: usize) {
        self.line('*', items);
    }

    /// Starts a map, which is a flat array in RESP2. The caller appends its keys and values.
    pub fn map(&mut self, pairs: usize) {
        if self.is_resp3 { self.line('%', pairs) } else { self.array(2 * pairs) }
    }

    fn line(&mut self, marker: char, text: impl std::fmt::Display) {
        write!(self.bytes, "{marker}{text}\r\n").expect("writing to a Vec cannot fail");
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Parses all commands of an input that arrives in chunks of `piece` bytes.
    fn commands(input: &[u8], piece: usize) -> Result<Vec<Vec<Vec<u8>>>, ProtocolError> {
        let (mut parser, mut start, mut parsed) = (Parser::default(), 0, Vec::new());
        for end in (0..input.len()).step_by(piece).chain([input.len()]) {
            while let Some(command) = parser.parse(&input[start..end])? {
                start += command.bytes.len();
                parsed.push(command.words().map(<[u8]>::to_vec).collect());
            }
        }
        Ok(parsed)
    }

    proptest! {
        #[test]
        fn commands_are_the_same_however_the_input_is_split(
            sent in prop::collection::vec(prop::collection::vec(prop::collection::vec(any::<u8>(), 0..24), 0..5), 0..5),
            piece in 1..40usize,
        ) {
            let mut encoded = Replies::default();
            for words in &sent {
                encoded.array(words.len());
                words.iter().for_each(|word| encoded.bulk(word));
            }
            prop_assert_eq!(commands(&encoded.bytes, piece), Ok(sent));
        }
    }

    #[test]
    fn an_inline_command_is_split_at_spaces() {
        let parsed = commands(b" GET  a\r\n\nPING\n", 1).unwrap();
        assert_eq!(parsed, [vec![b"GET".to_vec(), b"a".to_vec()], vec![], vec![b"PING".to_vec()]]);
    }

    #[test]
    fn malformed_or_oversized_input_is_an_error_before_its_data_arrives() {
        for input in ["*x", "*-1\r\n", "*\r\n", "*1\r\n:1\r\n", "*1\r\n$1\r\nabc", "*1\rx", "*99999999999"] {
            assert_eq!(commands(input.as_bytes(), 1), Err(ProtocolError::Malformed), "{input:?}");
        }
        assert_eq!(commands(&[b'a'; MAX_INLINE_BYTES], 100), Err(ProtocolError::Malformed));
        for input in ["*131073\r\n", "*1\r\n$2097152\r\n"] {
            assert_eq!(commands(input.as_bytes(), 1), Err(ProtocolError::TooLarge), "{input:?}");
        }
    }
}
