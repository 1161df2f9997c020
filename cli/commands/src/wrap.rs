//! Fits text to a terminal. Output to a pipe or a file is never wrapped, because scripts read it by line.

use console::{Term, measure_text_width};

const MAX_WIDTH: usize = 100;
const MIN_WIDTH: usize = 40;
/// Introduces a command at the end of a message.
const COMMAND_START: &str = ": dnc ";

/// `None` if the stream is not a terminal.
pub fn width_of(stream: &Term) -> Option<usize> {
    let columns = || stream.size_checked().map_or(MAX_WIDTH, |(_, columns)| columns.into());
    stream.is_term().then(|| columns().clamp(MIN_WIDTH, MAX_WIDTH))
}

/// Wraps each line of `text`. Continuations are indented 2 more than their line.
pub fn paragraphs(text: &str, width: Option<usize>) -> String {
    let Some(width) = width else { return text.into() };
    let wrap_line = |line: &str| {
        let indent = line.len() - line.trim_start_matches(' ').len();
        hanging(&line[..indent], &line[indent..], indent + 2, width)
    };
    Vec::from_iter(text.split('\n').map(wrap_line)).join("\n")
}

/// Wraps `text` after `prefix`, and indents the later lines. A word or a command is never split, so that it can be
/// copied.
pub fn hanging(prefix: &str, text: &str, indent: usize, width: usize) -> String {
    let (prose, command) = match text.find(COMMAND_START) {
        _ if text.starts_with("dnc ") || text.starts_with("export ") => return format!("{prefix}{text}"),
        Some(at) => (&text[..=at], Some(&text[at + 2..])),
        None => (text, None),
    };
    let (mut wrapped, mut column) = (prefix.to_owned(), measure_text_width(prefix));
    for (index, word) in prose.split(' ').chain(command).enumerate() {
        let length = measure_text_width(word);
        if index > 0 && length > 0 && column + 1 + length > width {
            wrapped = format!("{}\n{:indent$}", wrapped.trim_end(), "");
            column = indent;
        } else if index > 0 {
            wrapped.push(' ');
            column += 1;
        }
        wrapped.push_str(word);
        column += length;
    }
    wrapped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_wrapped_at_spaces_and_only_for_a_terminal() {
        let text = "  one  two three\n\nunbreakable-long-word";
        assert_eq!(paragraphs(text, Some(12)), "  one  two\n    three\n\nunbreakable-long-word");
        assert_eq!(paragraphs(text, None), text);
    }

    #[test]
    fn a_command_stays_on_one_line() {
        assert_eq!(paragraphs("load it: dnc import a b", Some(12)), "load it:\n  dnc import a b");
    }
}
