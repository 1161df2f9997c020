//! How far somebody has read each feed, as a text that any router of the cluster takes. Pure.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dnc_core::catalog::Catalog;
use dnc_core::failure::Invalid;
use prost::encoding::{decode_varint, encode_varint};

use crate::Error;
use crate::feeds::Feed;

/// What a cursor begins with.
const FORM: u64 = 1;

/// A place in a feed. A shard that was recovered without its majority counts anew from some place on, so its generation is part of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub generation: u64,
    /// Events before it; in the catalog, twice its revision.
    pub after: u64,
}

/// As much of the cluster's id as tells it from others.
pub fn tag(catalog: &Catalog) -> u64 {
    catalog.founding.as_ref().map_or(0, |founding| (founding.cluster & 0xffff_ffff) as u64)
}

/// The cursor of one place in each feed.
pub fn write(tag: u64, places: impl IntoIterator<Item = Place>) -> String {
    let mut bytes = Vec::with_capacity(96);
    let numbers = places.into_iter().flat_map(|place| [place.generation, place.after]);
    [FORM, tag].into_iter().chain(numbers).for_each(|number| encode_varint(number, &mut bytes));
    URL_SAFE_NO_PAD.encode(bytes)
}

/// The cursor before all events of a cluster.
pub fn beginning(catalog: &Catalog) -> String {
    write(tag(catalog), Feed::all(catalog).map(|feed| Place { generation: feed.generation(catalog), after: 0 }))
}

/// The places of a cursor.
pub fn read(text: &str, catalog: &Catalog) -> Result<Vec<Place>, Error> {
    let bad = || Invalid::new("cursor", "must be the complete cursor of an event");
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| bad())?;
    let (mut rest, mut numbers) = (bytes.as_slice(), Vec::new());
    while !rest.is_empty() {
        numbers.push(decode_varint(&mut rest).map_err(|_| bad())?);
    }
    match numbers.as_chunks() {
        ([[FORM, of], _, ..], []) if *of != tag(catalog) => Err(Error::OtherCluster),
        ([[FORM, _], places @ ..], []) if places.len() == Feed::all(catalog).count() => {
            Ok(places.iter().map(|&[generation, after]| Place { generation, after }).collect())
        }
        _ => Err(bad().into()),
    }
}
