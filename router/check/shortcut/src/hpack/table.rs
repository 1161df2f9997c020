//! What indexes of compressed headers stand for (RFC 7541, section 2.3 and appendix A).

use std::collections::VecDeque;

use super::Damaged;

/// The most that a caller's own fields may take here: what HTTP/2 allows for as long as nobody says otherwise, and nobody does.
const MAX_SIZE: usize = 4_096;
/// What each field takes besides its text.
const OVERHEAD: usize = 32;

/// Fields that everybody knows, from index 1 on.
const KNOWN: [(&str, &str); 61] = [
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

/// The fields that a caller refers to by an index: those that everybody knows, and those that it said before.
pub struct Table {
    /// The last one first.
    dynamic: VecDeque<Field>,
    /// What they take.
    size: usize,
    /// What they may take.
    limit: usize,
}

/// Name and value in one text.
struct Field {
    text: Box<[u8]>,
    name: usize,
}

// === impl Table ===

impl Table {
    /// Nothing said yet.
    pub fn new() -> Table {
        Table { dynamic: VecDeque::new(), size: 0, limit: MAX_SIZE }
    }

    /// Name and value of the field that an index stands for.
    pub fn field(&self, index: usize) -> Result<(&[u8], &[u8]), Damaged> {
        let at = index.checked_sub(1).ok_or(Damaged)?;
        match KNOWN.get(at) {
            Some((name, value)) => Ok((name.as_bytes(), value.as_bytes())),
            None => self.dynamic.get(at - KNOWN.len()).map(|field| field.text.split_at(field.name)).ok_or(Damaged),
        }
    }

    /// A caller said a field that it may refer to from now on; the oldest make room for it.
    pub fn add(&mut self, name: &[u8], value: &[u8]) {
        let field = Field { text: [name, value].concat().into(), name: name.len() };
        // One that is larger than the whole table leaves it empty.
        self.make_room(field.size());
        if field.size() <= self.limit {
            self.size += field.size();
            self.dynamic.push_front(field);
        }
    }

    /// The caller wants no more to be kept than this.
    pub fn limit(&mut self, size: usize) -> Result<(), Damaged> {
        if size > MAX_SIZE {
            return Err(Damaged);
        }
        self.limit = size;
        self.make_room(0);
        Ok(())
    }

    fn make_room(&mut self, size: usize) {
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
        self.text.len() + OVERHEAD
    }
}
