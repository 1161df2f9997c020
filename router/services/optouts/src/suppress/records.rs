//! Splits a stream of text chunks into records. A record is one line, except that a CSV record can contain quoted
//! newlines.

use super::Format;

/// Large enough for an entry with every field at its maximum length and every character escaped.
pub const MAX_RECORD_BYTES: usize = 256 << 10;

/// An incremental splitter: push chunks in, and take complete records out in order.
pub struct RecordSplitter {
    format: Format,
    buffer: Vec<u8>,
    /// The offset of the current record in `buffer`.
    start: usize,
    /// The offset of the next byte to scan.
    scanned: usize,
    in_quotes: bool,
    /// The line on which the current record starts.
    line: u64,
    /// The number of quoted newlines in the current record.
    quoted_newlines: u64,
}

/// A record is longer than [`MAX_RECORD_BYTES`].
#[derive(Debug, PartialEq, Eq)]
pub struct RecordTooLongError {
    /// The line on which the record starts.
    pub line: u64,
}

// === impl RecordSplitter ===

impl RecordSplitter {
    pub fn new(format: Format) -> Self {
        Self { format, buffer: Vec::new(), start: 0, scanned: 0, in_quotes: false, line: 1, quoted_newlines: 0 }
    }

    /// Appends a chunk, and discards the records already returned.
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.drain(..self.start);
        self.scanned -= self.start;
        self.start = 0;
        self.buffer.extend_from_slice(chunk);
    }

    /// Returns the next complete record, without its line ending, and the line on which it starts. Skips empty lines.
    /// `None` means that more input is needed.
    pub fn next_record(&mut self) -> Result<Option<(u64, &[u8])>, RecordTooLongError> {
        while let Some(&byte) = self.buffer.get(self.scanned) {
            self.scanned += 1;
            match byte {
                b'"' if self.format == Format::Csv => self.in_quotes = !self.in_quotes,
                b'\n' if self.in_quotes => self.quoted_newlines += 1,
                b'\n' => {
                    let (line, start, end) = (self.line, self.start, self.scanned - 1);
                    self.start = self.scanned;
                    self.line += self.quoted_newlines + 1;
                    self.quoted_newlines = 0;
                    if !strip_cr(&self.buffer[start..end]).is_empty() {
                        return Ok(Some((line, strip_cr(&self.buffer[start..end]))));
                    }
                }
                _ => {}
            }
            if self.scanned - self.start > MAX_RECORD_BYTES {
                return Err(RecordTooLongError { line: self.line });
            }
        }
        Ok(None)
    }

    /// Returns the final record if the input did not end with a newline.
    pub fn remainder(&self) -> Option<(u64, &[u8])> {
        let rest = strip_cr(&self.buffer[self.start..]);
        (!rest.is_empty()).then_some((self.line, rest))
    }
}

fn strip_cr(record: &[u8]) -> &[u8] {
    record.strip_suffix(b"\r").unwrap_or(record)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_all(format: Format, text: &str, chunk_size: usize) -> Vec<(u64, String)> {
        let mut splitter = RecordSplitter::new(format);
        let mut output = Vec::new();
        let mut collect = |line, record: &[u8]| output.push((line, String::from_utf8(record.to_vec()).expect("text")));
        for chunk in text.as_bytes().chunks(chunk_size) {
            splitter.push(chunk);
            while let Some((line, record)) = splitter.next_record().expect("a record within the limit") {
                collect(line, record);
            }
        }
        if let Some((line, record)) = splitter.remainder() {
            collect(line, record);
        }
        output
    }

    #[test]
    fn records_do_not_depend_on_chunk_boundaries() {
        let text = "a,b\r\n\n\"x\ny\",\"\"\"\"\nlast";
        let expected = [(1, "a,b"), (3, "\"x\ny\",\"\"\"\""), (5, "last")].map(|(line, text)| (line, text.to_owned()));
        for chunk_size in 1..text.len() {
            assert_eq!(split_all(Format::Csv, text, chunk_size), expected, "chunk size {chunk_size}");
        }
    }

    #[test]
    fn quotes_are_special_only_in_csv() {
        let expected = [(1, "\"a".to_owned()), (2, "b\"".to_owned())];
        assert_eq!(split_all(Format::JsonLines, "\"a\nb\"\n", 3), expected);
    }

    #[test]
    fn overlong_record_is_rejected_with_its_line_number() {
        let mut splitter = RecordSplitter::new(Format::Csv);
        splitter.push(b"a\n\"");
        splitter.push(&vec![b'\n'; MAX_RECORD_BYTES + 1]);
        assert_eq!(splitter.next_record(), Ok(Some((1, &b"a"[..]))));
        assert_eq!(splitter.next_record(), Err(RecordTooLongError { line: 2 }));
    }
}
