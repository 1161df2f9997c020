//! The static and dynamic tables of HPACK (RFC 7541, section 2.3 and appendix A).

use std::collections::VecDeque;

use super::HpackError;

/// The maximum size of the dynamic table in bytes. This is the HTTP/2 default, which the router never changes.
const MAX_SIZE: usize = 4_096;
/// The bytes that each entry counts in addition to its name and value.
const ENTRY_OVERHEAD: usize = 32;

/// The predefined fields, starting at index 1.
const STATIC_TABLE: [(&str, &str); 61] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "200"),
    (":status", "204"),
    (":status", "206"),
    (":status", "304"),
    (":status", "400"),
    (":status", "404"),
    (":status", "500"),
    ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
    ("accept-language", ""),
    ("accept-ranges", ""),
    ("accept", ""),
    ("access-control-allow-origin", ""),
    ("age", ""),
    ("allow", ""),
    ("authorization", ""),
    ("cache-control", ""),
    ("content-disposition", ""),
    ("content-encoding", ""),
    ("content-language", ""),
    ("content-length", ""),
    ("content-location", ""),
    ("content-range", ""),
    ("content-type", ""),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("expect", ""),
    ("expires", ""),
    ("from", ""),
    ("host", ""),
    ("if-match", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("if-range", ""),
    ("if-unmodified-since", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("max-forwards", ""),
    ("proxy-authenticate", ""),
    ("proxy-authorization", ""),
    ("range", ""),
    ("referer", ""),
    ("refresh", ""),
    ("retry-after", ""),
    ("server", ""),
    ("set-cookie", ""),
    ("strict-transport-security", ""),
    ("transfer-encoding", ""),
    ("user-agent", ""),
    ("vary", ""),
    ("via", ""),
    ("www-authenticate", ""),
];

/// The fields that a client can reference by index: the static table, followed by the dynamic table.
pub struct Table {
    /// Newest first.
    dynamic: VecDeque<Field>,
    /// The current size of the dynamic table in bytes.
    size: usize,
    /// The maximum `size`, as set by the client.
    limit: usize,
}

/// A name and its value, concatenated.
struct Field {
    text: Box<[u8]>,
    name_len: usize,
}

// === impl Table ===

impl Table {
    /// Creates a table without dynamic entries.
    pub fn new() -> Table {
        Table { dynamic: VecDeque::new(), size: 0, limit: MAX_SIZE }
    }

    /// Returns the name and value at a 1-based index.
    pub fn field(&self, index: usize) -> Result<(&[u8], &[u8]), HpackError> {
        let offset = index.checked_sub(1).ok_or(HpackError)?;
        match STATIC_TABLE.get(offset) {
            Some((name, value)) => Ok((name.as_bytes(), value.as_bytes())),
            None => self
                .dynamic
                .get(offset - STATIC_TABLE.len())
                .map(|field| field.text.split_at(field.name_len))
                .ok_or(HpackError),
        }
    }

    /// Adds a field to the dynamic table, and evicts the oldest entries as needed.
    pub fn add(&mut self, name: &[u8], value: &[u8]) {
        let field = Field { text: [name, value].concat().into(), name_len: name.len() };
        // A field that is larger than the whole table leaves it empty.
        self.evict_for(field.size());
        if field.size() <= self.limit {
            self.size += field.size();
            self.dynamic.push_front(field);
        }
    }

    /// Applies a dynamic table size update.
    pub fn set_limit(&mut self, size: usize) -> Result<(), HpackError> {
        if size > MAX_SIZE {
            return Err(HpackError);
        }
        self.limit = size;
        self.evict_for(0);
        Ok(())
    }

    fn evict_for(&mut self, size: usize) {
        while self.size + size > self.limit
            && let Some(oldest) = self.dynamic.pop_back()
        {
            self.size -= oldest.size();
        }
    }
}

// === impl Field ===

impl Field {
    fn size(&self) -> usize {
        self.text.len() + ENTRY_OVERHEAD
    }
}
