//! A bit vector with one bit per phone number of a query, set if a list contains that number. It is filled in one pass
//! and sent in packed form.

use smallvec::{SmallVec, smallvec};

/// The maximum number of items per chunk in [`Bits::from_chunks`].
pub const CHUNK_LEN: usize = 64;

/// A fixed-length bit vector. Bit `i` is bit `i % 8` of byte `i / 8`, least significant first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bits {
    /// Up to 128 bits are stored inline, so one shard's part of a bulk request usually needs no allocation.
    bytes: SmallVec<[u8; 16]>,
    len: usize,
}

// === impl Bits ===

impl Bits {
    /// Creates `len` bits, where bit `i` is `predicate(i)`.
    pub fn from_fn(len: usize, predicate: impl Fn(usize) -> bool) -> Bits {
        let byte = |offset: usize| {
            (offset..len.min(offset + 8)).fold(0, |byte, index| byte | u8::from(predicate(index)) << (index - offset))
        };
        Bits { bytes: (0..len).step_by(8).map(byte).collect(), len }
    }

    /// Creates one bit per item, up to 64 at a time. `chunk_mask` returns the bits of one chunk, least significant
    /// first.
    pub fn from_chunks<T>(items: &[T], mut chunk_mask: impl FnMut(&[T]) -> u64) -> Bits {
        let mut bytes = SmallVec::with_capacity(items.len().div_ceil(8));
        for chunk in items.chunks(CHUNK_LEN) {
            bytes.extend_from_slice(&chunk_mask(chunk).to_le_bytes()[..chunk.len().div_ceil(8)]);
        }
        Bits { bytes, len: items.len() }
    }

    /// Creates `len` unset bits.
    pub fn zeros(len: usize) -> Bits {
        Bits { bytes: smallvec![0; len.div_ceil(8)], len }
    }

    /// ORs `other` into this vector, starting at bit `offset`. Panics if `other` does not fit.
    pub fn or_at(&mut self, offset: usize, other: &Bits) {
        assert!(offset + other.len <= self.len, "the bits must fit at this offset");
        let (byte, shift) = (offset / 8, offset % 8);
        for (index, bits) in other.bytes.iter().enumerate() {
            let [low, high] = (u16::from(*bits) << shift).to_le_bytes();
            self.bytes[byte + index] |= low;
            // Padding bits are never set, so the next byte exists if `high` is nonzero.
            if high != 0 {
                self.bytes[byte + index + 1] |= high;
            }
        }
    }

    /// Decodes `len` bits. Returns `None` if the byte count is wrong or a padding bit is set.
    pub fn from_bytes(bytes: Vec<u8>, len: usize) -> Option<Bits> {
        let padding = bytes.len() * 8 - len.min(bytes.len() * 8);
        let fits =
            bytes.len() == len.div_ceil(8) && bytes.last().is_none_or(|last| last.leading_zeros() as usize >= padding);
        fits.then_some(Bits { bytes: bytes.into(), len })
    }

    /// Returns the wire encoding.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes.into_vec()
    }

    /// The bit at `index`, or `false` if out of range.
    #[inline]
    pub fn get(&self, index: usize) -> bool {
        is_set(&self.bytes, index)
    }

    /// The packed bytes, for testing many bits with [`is_set`].
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The number of bits, set or not.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the length is 0.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether any bit is set.
    pub fn any(&self) -> bool {
        self.bytes.iter().any(|byte| *byte != 0)
    }

    /// The indexes of the set bits, in ascending order.
    pub fn ones(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.len).filter(|index| self.get(*index))
    }
}

/// The bit at `index` of bytes in the layout of [`Bits`], or `false` if out of range.
#[inline]
pub fn is_set(bytes: &[u8], index: usize) -> bool {
    bytes.get(index / 8).is_some_and(|byte| byte >> (index % 8) & 1 == 1)
}

/// Reads 64 bits starting at bit `offset`, least significant first, from bytes in the layout of [`Bits`]. Bits out of
/// range are 0.
#[inline]
pub fn word(bytes: &[u8], offset: usize) -> u64 {
    let bytes = bytes.get(offset / 8..).unwrap_or_default();
    let mut buffer = [0; 16];
    let len = bytes.len().min(9);
    buffer[..len].copy_from_slice(&bytes[..len]);
    (u128::from_le_bytes(buffer) >> (offset % 8)) as u64
}

/// The indexes of the set bits, in ascending order.
pub fn ones(mut bits: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let lowest = (bits != 0).then(|| bits.trailing_zeros() as usize)?;
        bits &= bits - 1;
        Some(lowest)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn bits_round_trip(bits in proptest::collection::vec(any::<bool>(), 0..90)) {
            let packed = Bits::from_fn(bits.len(), |index| bits[index]);
            prop_assert!((0..bits.len()).all(|index| packed.get(index) == bits[index]));
            prop_assert!(!packed.get(bits.len()));
            let ones: Vec<usize> = bits.iter().enumerate().filter(|(_, bit)| **bit).map(|(index, _)| index).collect();
            prop_assert_eq!(packed.ones().collect::<Vec<_>>(), ones);
            prop_assert_eq!(packed.any(), bits.contains(&true));
            for offset in 0..bits.len() + 9 {
                let expected = (offset..bits.len()).take(CHUNK_LEN).filter(|index| bits[*index]).map(|index| index - offset);
                prop_assert!(super::ones(word(packed.as_bytes(), offset)).eq(expected));
            }
            let bytes = packed.clone().into_bytes();
            prop_assert_eq!(Bits::from_bytes(bytes.clone(), bits.len()), Some(packed));
            prop_assert_eq!(Bits::from_bytes(bytes, bits.len() + 8), None);
        }
    }

    proptest! {
        #[test]
        fn or_at_concatenates_sections(
            sections in proptest::collection::vec(proptest::collection::vec(any::<bool>(), 0..20), 0..8),
        ) {
            let all = sections.concat();
            let mut combined = Bits::zeros(all.len());
            let mut offset = 0;
            for section in &sections {
                combined.or_at(offset, &Bits::from_fn(section.len(), |index| section[index]));
                offset += section.len();
            }
            prop_assert_eq!(combined, Bits::from_fn(all.len(), |index| all[index]));
        }
    }

    #[test]
    fn set_padding_bits_are_rejected() {
        assert!(Bits::from_bytes(vec![0b0000_0111], 3).is_some());
        assert!(Bits::from_bytes(vec![0b0000_1000], 3).is_none());
        assert!(Bits::from_bytes(vec![0xff, 0xff], 16).is_some());
        assert!(Bits::from_bytes(vec![], 0).is_some());
        assert!(Bits::from_bytes(vec![0], 0).is_none());
    }
}
