//! XML lists: `<list type='full' level='ac' val='416'> <ac val='416'> <ph val='5550100' /> … </ac> </list>`.
//!
//! Published examples are not well formed, so tags are read one by one. An unclosed `list` or `ac` means that the file
//! is truncated. Unknown content is reported, because it could contain a number.

use memchr::{memchr, memchr_iter, memchr2, memmem};

use super::rejects::Cells;
use super::tally::Tally;
use crate::cells::digits::{PhoneParser, local_number};
use crate::container::encoding::text_of;
use crate::container::input::Input;
use crate::{LineError, ListFileError, Options};
use dnc_core::number::area::Area;

/// The context that earlier tags set.
#[derive(Default)]
struct State {
    /// The area code of the whole list.
    list_area: Option<Area>,
    /// The area code of local numbers, and its digits.
    area: Option<(Area, [u8; 3])>,
    list_is_open: bool,
    area_is_open: bool,
}

/// A tag's name and attributes.
#[derive(Default)]
struct Tag<'a> {
    name: &'a [u8],
    value: Option<&'a [u8]>,
    level: Option<&'a [u8]>,
    kind: Option<&'a [u8]>,
    self_closed: bool,
}

pub(crate) fn read(input: &mut Input<'_, '_>, options: &Options, tally: &mut Tally<'_>) -> Result<(), ListFileError> {
    let country = PhoneParser::new(options)?;
    let mut state = State::default();
    while skip_text(input, tally)? {
        let length = tag_length(input, tally.line())?;
        let (offset, bytes) = (input.offset(), &input.window()[..length]);
        match content(bytes) {
            Content::Comment => {}
            Content::Malformed => tally.reject(offset, LineError::MalformedTag)?,
            Content::Tag(tag) => state.apply(tag, country, offset, input.name(), tally)?,
        }
        tally.keep_rejected(|| state.cells(bytes));
        tally.next_lines(line_ends(bytes));
        input.consume(length);
    }
    // The last line may have no line end.
    tally.next_lines(1);
    if state.list_is_open || state.area_is_open {
        return Err(ListFileError::CutOff { file: input.name().into() });
    }
    Ok(())
}

/// Skips to the next `<`, and returns false at the end of the file. Text between tags is invalid.
fn skip_text(input: &mut Input<'_, '_>, tally: &mut Tally<'_>) -> Result<bool, ListFileError> {
    let mut reported = false;
    loop {
        let window = input.window();
        let (length, found) = match memchr(b'<', window) {
            Some(at) => (at, true),
            None => (window.len(), false),
        };
        let text = &window[..length];
        if !reported && let Some(at) = text.iter().position(|byte| !byte.is_ascii_whitespace()) {
            reported = true;
            tally.next_lines(line_ends(&text[..at]));
            tally.reject(input.offset() + at as u64, LineError::TextBetweenTags)?;
            tally.keep_rejected(|| cells(None, text.trim_ascii()));
            tally.next_lines(line_ends(&text[at..]));
        } else {
            tally.next_lines(line_ends(text));
        }
        input.consume(length);
        if found {
            return Ok(true);
        }
        if !input.fill()? {
            return Ok(false);
        }
    }
}

/// Returns the length of the next tag or comment. An unclosed tag ends at the next `<`.
fn tag_length(input: &mut Input<'_, '_>, line: u64) -> Result<usize, ListFileError> {
    loop {
        let window = input.window();
        let end = if window.starts_with(b"<!--") {
            memmem::find(&window[4..], b"-->").map(|at| 4 + at + 3)
        } else if b"<!--".starts_with(window) {
            None
        } else {
            memchr2(b'<', b'>', &window[1..]).map(|at| 1 + at + usize::from(window[1 + at] == b'>'))
        };
        if let Some(end) = end {
            input.limit().check(&window[..end], line)?;
            return Ok(end);
        }
        input.limit().check(window, line)?;
        if !input.fill()? {
            return Err(ListFileError::CutOff { file: input.name().into() });
        }
    }
}

fn line_ends(bytes: &[u8]) -> u64 {
    memchr_iter(b'\n', bytes).count() as u64
}

enum Content<'a> {
    /// A comment, `<?xml … ?>` or `<!DOCTYPE … >`.
    Comment,
    Tag(Tag<'a>),
    Malformed,
}

/// Parses a tag, including its angle brackets.
fn content(bytes: &[u8]) -> Content<'_> {
    let Some(inner) = bytes.strip_prefix(b"<").and_then(|bytes| bytes.strip_suffix(b">")) else {
        return Content::Malformed;
    };
    let is_declaration = inner.get(..8).is_some_and(|start| start.eq_ignore_ascii_case(b"!doctype"));
    if inner.starts_with(b"?") || inner.starts_with(b"!--") || is_declaration {
        return Content::Comment;
    }
    Tag::parse(inner).map_or(Content::Malformed, Content::Tag)
}

impl<'a> Tag<'a> {
    fn parse(inner: &'a [u8]) -> Option<Self> {
        let (inner, self_closed) = match inner.trim_ascii_end().strip_suffix(b"/") {
            Some(inner) => (inner, true),
            None => (inner, false),
        };
        let name_length = inner.iter().position(u8::is_ascii_whitespace).unwrap_or(inner.len());
        let (name, mut rest) = inner.split_at(name_length);
        let mut tag = Self { name, self_closed, ..Self::default() };
        loop {
            rest = rest.trim_ascii_start();
            if rest.is_empty() {
                return Some(tag);
            }
            let equals = memchr(b'=', rest)?;
            let attribute = rest[..equals].trim_ascii_end();
            let (quote, after) = rest[equals + 1..].trim_ascii_start().split_first()?;
            if !matches!(quote, b'\'' | b'"') {
                return None;
            }
            let end = memchr(*quote, after)?;
            let value = after[..end].trim_ascii();
            rest = &after[end + 1..];
            let slot = match attribute.to_ascii_lowercase().as_slice() {
                b"val" => &mut tag.value,
                b"level" => &mut tag.level,
                b"type" => &mut tag.kind,
                _ => continue,
            };
            // A duplicate attribute is ambiguous.
            if slot.replace(value).is_some() {
                return None;
            }
        }
    }

    fn is(&self, name: &[u8]) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }
}

impl State {
    fn apply(
        &mut self,
        tag: Tag<'_>,
        country: PhoneParser,
        offset: u64,
        file: &str,
        tally: &mut Tally<'_>,
    ) -> Result<(), ListFileError> {
        if tag.is(b"ph") {
            return match self.number(&tag, country) {
                Ok(number) => tally.accept(number, offset),
                Err(why) => tally.reject(offset, why),
            };
        }
        let declares_area = tag.level.is_some_and(|level| level.eq_ignore_ascii_case(b"ac")) && tag.value.is_some();
        match tag.name.to_ascii_lowercase().as_slice() {
            b"list" if tag.kind.is_some_and(|kind| !kind.eq_ignore_ascii_case(b"full")) => {
                return Err(ListFileError::ChangeList { file: file.into() });
            }
            b"list" => {
                self.list_is_open |= !tag.self_closed;
                self.area = area_code(tag.value).filter(|_| declares_area);
                self.list_area = self.area.map(|(area, _)| area);
            }
            b"ac" => (self.area, self.area_is_open) = (area_code(tag.value), self.area_is_open || !tag.self_closed),
            b"/ph" => {}
            b"/ac" => (self.area, self.area_is_open) = (None, false),
            b"/list" => *self = Self::default(),
            _ => return tally.reject(offset, LineError::UnknownTag),
        }
        match self.area {
            _ if !(tag.is(b"ac") || (tag.is(b"list") && declares_area)) => Ok(()),
            None => tally.reject(offset, LineError::AreaCode),
            Some((area, _)) if self.list_area.is_none_or(|list_area| list_area == area) => tally.declare(area),
            Some(_) => Err(ListFileError::Conflict { file: file.into() }),
        }
    }

    /// Returns a tag's cells for the reject file: its number, or else the whole tag.
    fn cells(&self, bytes: &[u8]) -> Cells<'static> {
        let area_code = self.area.as_ref().map(|(_, code)| code.as_slice());
        match content(bytes) {
            Content::Tag(Tag { name, value: Some(value), .. }) if name.eq_ignore_ascii_case(b"ph") => {
                cells(area_code, value)
            }
            _ => cells(area_code, bytes),
        }
    }

    /// Parses the local or complete number of a `ph` tag. It must be in the current area code, if there is one.
    fn number(&self, tag: &Tag<'_>, country: PhoneParser) -> Result<dnc_core::number::PhoneNumber, LineError> {
        let value = tag.value.filter(|value| !value.is_empty()).ok_or(LineError::Missing)?;
        if value.len() <= 7 {
            match &self.area {
                Some((_, code)) => return local_number(code, value),
                None if country.is_nanp() => return Err(LineError::NoArea),
                // Other countries have no areas, and some have short numbers.
                None => {}
            }
        }
        let number = country.number(value)?;
        match &self.area {
            Some((area, _)) if !area.contains(number) => Err(LineError::OutsideArea),
            _ => Ok(number),
        }
    }
}

/// A row of the reject file, which can be imported as a table.
fn cells(area_code: Option<&[u8]>, number: &[u8]) -> Cells<'static> {
    let text = |text| text_of(text).into_owned();
    vec![("area_code", text(area_code.unwrap_or_default())), ("phone_number", text(number))]
}

fn area_code(value: Option<&[u8]>) -> Option<(Area, [u8; 3])> {
    let code: [u8; 3] = value?.try_into().ok()?;
    let text = std::str::from_utf8(&code).ok()?;
    // `+65` parses as an area too, but has no local numbers.
    let area = text.parse::<Area>().ok().filter(|area| area.is_nanp())?;
    Some((area, code))
}
