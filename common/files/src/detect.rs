//! Which form a file has, from its beginning.

use memchr::{memchr, memchr_iter};

use super::change::{is_given_back, looks_like_change};
use super::decode::text_of;
use super::field::Country;
use super::input::Input;
use super::name::some_of;
use super::{Format, ListFileError, Options, Purpose, header, text};

/// How many lines are looked at before a file counts as unknown: its first lines may be bad ones.
const MAX_LINES: usize = 100;

/// Phrases of error messages.
const ERROR_WORDS: [&str; 14] = [
    "expired",
    "error",
    "denied",
    "unauthorized",
    "sign in",
    "log in",
    "help desk",
    "try again",
    "unavailable",
    "not found",
    "forbidden",
    "maintenance",
    "account locked",
    "contact support",
];

/// The format that the options set, or else the one that the start of the file shows.
pub(super) fn format(input: &Input<'_, '_>, options: &Options) -> Result<Format, ListFileError> {
    let (name, head, is_whole, limit) = (input.name(), input.window(), input.is_at_end(), input.limit());
    reject_messages(input)?;
    if let Some(format) = options.format {
        return Ok(format);
    }
    let country = Country::new(options)?;
    let start = head.trim_ascii_start();
    if start.is_empty() && is_whole {
        // A file without content: any format will find no numbers in it.
        return Ok(Format::FtcFlat);
    }
    let unknown = || ListFileError::UnknownFormat { file: name.into() };
    if start.starts_with(b"<") {
        // Not every file in tags is a list: a download that failed is a page that says so.
        return if has_list_tag(start) { Ok(Format::Xml) } else { Err(unknown()) };
    }
    if start.get(..11).is_some_and(|start| start.eq_ignore_ascii_case(b"BEGIN:VCARD")) {
        return Ok(Format::Vcard);
    }
    if !is_whole && memchr(b'\n', head).is_none() && head.is_ascii() {
        limit.check(head, 1)?;
    }
    if let Some(header) = header::find(head, options) {
        return match header.has_action {
            true if is_given_back(&header.names) => Ok(Format::Change),
            true => Err(ListFileError::ChangeList { file: name.into() }),
            false => Ok(Format::Csv),
        };
    }
    if options.csv_column.is_some() && options.purpose == Purpose::Leads {
        return Err(ListFileError::NoSuchColumn { file: name.into(), columns: column_names(head, options) });
    }
    let lines = head
        .split_inclusive(|&byte| byte == b'\n')
        .filter(|line| is_whole || line.ends_with(b"\n"))
        .map(<[u8]>::trim_ascii)
        .filter(|line| !line.is_empty())
        .take(MAX_LINES);
    for line in lines {
        if looks_like_change(line) {
            return Ok(Format::Change);
        }
        if text::numbers_of(line, country, &mut Vec::new()).is_ok() {
            let is_flat =
                line.get(3).is_some_and(|byte| b",;\t|".contains(byte)) && line[..3].iter().all(u8::is_ascii_digit);
            return Ok(if is_flat { Format::FtcFlat } else { Format::Digits });
        }
        if looks_like_digits(line) {
            return Ok(Format::Digits);
        }
    }
    Err(unknown())
}

/// The names in the header that would be found without the user's choice of columns.
fn column_names(head: &[u8], options: &Options) -> String {
    let header = header::find(head, &Options { csv_column: None, ..options.clone() });
    let labels = header.map(|header| header.labels(&Vec::from_iter(0..header.names.len())));
    labels.map_or_else(|| "no header was found".into(), |labels| format!("it has {}", some_of(&labels)))
}

/// Rejects what a failed download leaves. A help desk's number in it must not become the list.
pub(super) fn reject_messages(input: &Input<'_, '_>) -> Result<(), ListFileError> {
    let head = input.window().trim_ascii_start();
    if head.starts_with(b"<") {
        let start = text_of(&head[..head.len().min(4_096)]).to_lowercase();
        if ["<!doctype html", "<html", "<body", "<table"].iter().any(|tag| start.contains(tag)) {
            return Err(ListFileError::WebPage { file: input.name().into() });
        }
    } else if input.is_at_end() {
        let text = text_of(head).to_lowercase();
        if is_prose(&text) || is_error_row(&text) {
            return Err(ListFileError::Prose { file: input.name().into() });
        }
    }
    Ok(())
}

/// Whether a whole text is an error in the form of a table, with one row at most: `error,message` or `403,Access denied`.
fn is_error_row(text: &str) -> bool {
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).take(3).collect();
    let is_error = |line: &&str| {
        let mut cells = line.split([',', ';', '\t', '|']).map(|cell| cell.trim_matches([' ', '"']));
        let first = cells.next().unwrap_or_default();
        // 403 and 503 are area codes too, so a status needs words after it.
        let is_status = first.parse().is_ok_and(|status: u16| (400..600).contains(&status))
            && cells.next().is_some_and(|cell| ERROR_WORDS.iter().any(|word| cell.contains(word)));
        is_status || ["error", "errors", "error code", "error_code"].contains(&first)
    };
    lines.len() <= 2 && lines.iter().any(is_error)
}

/// Whether a whole text is sentences with a few phone numbers at most, rather than a short list under a title.
fn is_prose(text: &str) -> bool {
    let lines = || text.lines().map(str::trim);
    let numbers = lines().filter(|line| line.bytes().filter(u8::is_ascii_digit).count() >= 7).count();
    if numbers > 3 || text.contains(['\t', '|']) || text.replace(", ", "").replace("; ", "").contains([',', ';']) {
        return false;
    }
    let sentences = lines().filter(|line| line.ends_with(['.', ':', '!']) && line.split(' ').count() >= 2).count();
    sentences > numbers.max(1)
        || ((sentences > 0 || numbers == 1) && ERROR_WORDS.iter().any(|word| text.contains(word)))
}

/// Digits that are no number still tell what the file is meant to be; the reader will say what is wrong with them.
fn looks_like_digits(line: &[u8]) -> bool {
    let digits = line.strip_prefix(b"+").unwrap_or(line);
    (7..=15).contains(&digits.len()) && digits.iter().all(u8::is_ascii_digit)
}

fn has_list_tag(head: &[u8]) -> bool {
    memchr_iter(b'<', head).any(|at| {
        let tag = &head[at + 1..];
        [b"list".as_slice(), b"ac", b"ph"].into_iter().any(|name| {
            let matches = tag.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
            matches && tag.get(name.len()).is_none_or(|next| next.is_ascii_whitespace() || b"/>".contains(next))
        })
    })
}
