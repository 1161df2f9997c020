//! SHA-256 of many short messages at a time, one in each SIMD lane. The `sha2` crate hashes only one message, and every
//! audit record needs two hashes.

use pulp::bytemuck::{cast, cast_slice};
use pulp::{Arch, Simd, WithSimd};
use sha2::block_api::compress256;

use crate::merkle::Hash;
use crate::padded::{self, INITIAL_STATE};

const MAX_LANES: usize = 16;
/// With fewer messages, lanes are slower than scalar code.
const MIN_MESSAGES: usize = 4;

/// FIPS 180-4, section 4.2.2.
#[rustfmt::skip]
const ROUND_CONSTANTS: [u32; 64] = [
    0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
    0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
    0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
    0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
    0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
    0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
    0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
    0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2,
];

/// The same 32-bit word of every message.
type Words = [u32; MAX_LANES];
/// One hash in each lane.
type Hashes = [Words; 8];

/// Hashes padded messages in order. Consecutive ones of the same length are hashed together.
pub struct BatchHasher {
    uses_lanes: bool,
    /// The blocks of the pending messages. They are transposed outside the vectorized code, where the compiler would
    /// use gather instructions that take as long as the hash itself. Without lanes, each row has the bytes of one block.
    blocks: Vec<[Words; 16]>,
    pending: usize,
    hashes: Vec<Hash>,
}

impl BatchHasher {
    pub fn with_capacity(messages: usize) -> Self {
        let uses_lanes = messages >= MIN_MESSAGES && are_lanes_faster();
        Self { uses_lanes, blocks: Vec::new(), pending: 0, hashes: Vec::with_capacity(messages) }
    }

    #[inline]
    pub fn push(&mut self, padded: &[u8]) {
        self.push_similar(padded, 0);
    }

    /// Adds a message that differs from the `similar` messages before it only in its first block.
    #[inline]
    pub fn push_similar(&mut self, padded: &[u8], similar: usize) {
        let (blocks, _) = padded.as_chunks::<64>();
        if blocks.len() != self.blocks.len() || self.pending == MAX_LANES {
            self.flush();
            self.blocks.resize(blocks.len(), Default::default());
        }
        let lane = self.pending % MAX_LANES;
        // The lane still has the other blocks of its previous message.
        let changed = if similar >= MAX_LANES { &blocks[..1] } else { blocks };
        for (group, block) in self.blocks.iter_mut().zip(changed) {
            if self.uses_lanes {
                set_lane(group, lane, block);
            } else {
                group[lane] = cast(*block);
            }
        }
        self.pending += 1;
    }

    pub fn finish(mut self) -> Vec<Hash> {
        self.flush();
        self.hashes
    }

    fn flush(&mut self) {
        let messages = std::mem::take(&mut self.pending);
        if !self.uses_lanes {
            // Each SHA instruction waits for the previous one of its message, but the CPU can overlap two messages.
            let states = &mut [INITIAL_STATE; MAX_LANES][..messages];
            for group in &self.blocks {
                states.iter_mut().zip(group).for_each(|(state, block)| compress256(state, cast_slice(block)));
            }
            return self.hashes.extend(states.iter().map(|state| cast::<_, Hash>(state.map(u32::to_be))));
        }
        let state = Arch::new().dispatch(Batch { blocks: &self.blocks, messages });
        self.hashes.extend((0..messages.min(MAX_LANES)).map(|lane| hash_in_lane(&state, lane)));
    }
}

#[inline]
fn set_lane(transposed: &mut [Words], lane: usize, bytes: &[u8]) {
    transposed.iter_mut().zip(bytes.as_chunks().0).for_each(|(words, bytes)| words[lane] = u32::from_be_bytes(*bytes));
}

#[inline]
fn hash_in_lane(hashes: &Hashes, lane: usize) -> Hash {
    let mut hash = Hash::default();
    hash.as_chunks_mut().0.iter_mut().zip(hashes).for_each(|(bytes, words)| *bytes = words[lane].to_be_bytes());
    hash
}

/// Splits a Merkle tree into one subtree for each lane, and returns their roots. Inner nodes then need no transposing.
/// Returns `None` unless the tree is complete and large enough.
pub fn subtree_roots(leaves: &[Hash]) -> Option<[Hash; MAX_LANES]> {
    if !leaves.len().is_power_of_two() || leaves.len() <= MAX_LANES || !are_lanes_faster() {
        return None;
    }
    let stride = leaves.len() / MAX_LANES;
    let mut level = vec![Hashes::default(); stride];
    for (index, hashes) in level.iter_mut().enumerate() {
        for lane in 0..MAX_LANES {
            set_lane(hashes, lane, &leaves[lane * stride + index]);
        }
    }
    Arch::new().dispatch(Subtrees(&mut level));
    Some(std::array::from_fn(|lane| hash_in_lane(&level[0], lane)))
}

/// The hash of each text. Those of similar length are hashed together.
pub fn hash_texts(texts: &[String]) -> Vec<Hash> {
    let (mut order, mut hashes) = (Vec::from_iter(0..texts.len()), vec![Hash::default(); texts.len()]);
    let (size, mut message) = (|index: &usize| padded::size(texts[*index].len()), Vec::new());
    order.sort_by_key(size);
    for group in order.chunk_by(|a, b| size(a) == size(b)) {
        let mut hasher = BatchHasher::with_capacity(group.len());
        for index in group {
            texts[*index].as_bytes().clone_into(&mut message);
            message.resize(size(index), 0);
            padded::pad(&mut message, texts[*index].len());
            hasher.push(&message);
        }
        group.iter().zip(hasher.finish()).for_each(|(index, hash)| hashes[*index] = hash);
    }
    hashes
}

/// The SHA instructions, which `sha2` uses, are faster than 8 lanes and slower than 16.
fn are_lanes_faster() -> bool {
    #[cfg(target_arch = "x86_64")]
    return is_x86_feature_detected!("avx512f") || is_x86_feature_detected!("avx2") && !is_x86_feature_detected!("sha");
    #[cfg(not(target_arch = "x86_64"))]
    false
}

struct Batch<'a> {
    blocks: &'a [[Words; 16]],
    messages: usize,
}

/// The leaves of one tree in each lane. The roots replace the first leaves.
struct Subtrees<'a>(&'a mut [Hashes]);

impl WithSimd for Batch<'_> {
    type Output = Hashes;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Hashes {
        let mut hashes = Hashes::default();
        for first in (0..self.messages).step_by(S::U32_LANES) {
            let mut state = initial_state(simd);
            for block in self.blocks {
                compress(simd, &mut state, load(simd, block, first));
            }
            store::<S>(&mut hashes, first, state);
        }
        hashes
    }
}

impl WithSimd for Subtrees<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        for height in (0..self.0.len().ilog2()).rev() {
            for parent in 0..1 << height {
                for first in (0..MAX_LANES).step_by(S::U32_LANES) {
                    // The prefix byte 1 shifts the children by 8 bits. The padding follows them.
                    let mut block: [_; 16] = load(simd, self.0[2 * parent..][..2].as_flattened(), first);
                    let (mut state, mut last) = (initial_state(simd), [simd.splat_u32s(0); 16]);
                    let mut carry = simd.splat_u32s(1 << 24);
                    for words in &mut block {
                        let lowest_byte = simd.wrapping_dyn_shl_u32s(*words, simd.splat_u32s(24));
                        (*words, carry) = (simd.or_u32s(carry, shift(simd, *words, 8)), lowest_byte);
                    }
                    (last[0], last[15]) = (simd.or_u32s(carry, simd.splat_u32s(0x80 << 16)), simd.splat_u32s(65 * 8));
                    compress(simd, &mut state, block);
                    compress(simd, &mut state, last);
                    store::<S>(&mut self.0[parent], first, state);
                }
            }
        }
    }
}

// The functions below use no closures, which might be compiled without the CPU's features.

#[inline(always)]
fn initial_state<S: Simd>(simd: S) -> [S::u32s; 8] {
    let mut state = [simd.splat_u32s(0); 8];
    for (vector, initial) in state.iter_mut().zip(INITIAL_STATE) {
        *vector = simd.splat_u32s(initial);
    }
    state
}

/// Loads as many lanes as a vector has, starting at `first`.
#[inline(always)]
fn load<S: Simd>(simd: S, block: &[Words], first: usize) -> [S::u32s; 16] {
    let mut vectors = [simd.splat_u32s(0); 16];
    for (vector, words) in vectors.iter_mut().zip(block) {
        *vector = cast_slice(&words[first..][..S::U32_LANES])[0];
    }
    vectors
}

#[inline(always)]
fn store<S: Simd>(hashes: &mut Hashes, first: usize, state: [S::u32s; 8]) {
    for (words, vector) in hashes.iter_mut().zip(state) {
        words[first..][..S::U32_LANES].copy_from_slice(cast_slice(&[vector]));
    }
}

/// FIPS 180-4, section 6.2.2. Only the last 16 words of the message schedule are kept, and the rounds are unrolled, so
/// that they stay in registers. Vectors in memory are unaligned, which is slow.
#[inline(always)]
fn compress<S: Simd>(simd: S, state: &mut [S::u32s; 8], mut schedule: [S::u32s; 16]) {
    let mut variables = *state;
    for (pass, constants) in ROUND_CONSTANTS.as_chunks::<16>().0.iter().enumerate() {
        macro_rules! rounds {
            ($($t:literal)*) => {
                if pass > 0 {
                    $(schedule[$t] = next_word(simd, &schedule, $t);)*
                }
                $(variables = round(simd, variables, simd.add_u32s(schedule[$t], simd.splat_u32s(constants[$t])));)*
            };
        }
        rounds!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    }
    for (words, new) in state.iter_mut().zip(variables) {
        *words = simd.add_u32s(*words, new);
    }
}

#[inline(always)]
fn next_word<S: Simd>(simd: S, schedule: &[S::u32s; 16], t: usize) -> S::u32s {
    let (x, y) = (schedule[(t + 1) % 16], schedule[(t + 14) % 16]);
    let sigma0 = xor(simd, rotate(simd, x, 7), rotate(simd, x, 18), shift(simd, x, 3));
    let sigma1 = xor(simd, rotate(simd, y, 17), rotate(simd, y, 19), shift(simd, y, 10));
    simd.add_u32s(add(simd, sigma0, schedule[t], schedule[(t + 9) % 16]), sigma1)
}

#[inline(always)]
fn round<S: Simd>(simd: S, [a, b, c, d, e, f, g, h]: [S::u32s; 8], input: S::u32s) -> [S::u32s; 8] {
    let sum1 = xor(simd, rotate(simd, e, 6), rotate(simd, e, 11), rotate(simd, e, 25));
    let choice = simd.xor_u32s(g, simd.and_u32s(e, simd.xor_u32s(f, g)));
    let t1 = add(simd, simd.add_u32s(h, input), choice, sum1);
    let sum0 = xor(simd, rotate(simd, a, 2), rotate(simd, a, 13), rotate(simd, a, 22));
    let majority = simd.xor_u32s(simd.and_u32s(a, simd.xor_u32s(b, c)), simd.and_u32s(b, c));
    [add(simd, sum0, majority, t1), a, b, c, simd.add_u32s(d, t1), e, f, g]
}

#[inline(always)]
fn add<S: Simd>(simd: S, x: S::u32s, y: S::u32s, z: S::u32s) -> S::u32s {
    simd.add_u32s(simd.add_u32s(x, y), z)
}

#[inline(always)]
fn xor<S: Simd>(simd: S, x: S::u32s, y: S::u32s, z: S::u32s) -> S::u32s {
    simd.xor_u32s(simd.xor_u32s(x, y), z)
}

#[inline(always)]
fn shift<S: Simd>(simd: S, x: S::u32s, bits: u32) -> S::u32s {
    simd.wrapping_dyn_shr_u32s(x, simd.splat_u32s(bits))
}

#[inline(always)]
fn rotate<S: Simd>(simd: S, x: S::u32s, bits: u32) -> S::u32s {
    simd.or_u32s(shift(simd, x, bits), simd.wrapping_dyn_shl_u32s(x, simd.splat_u32s(32 - bits)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::merkle::sha256;

    #[test]
    fn texts_of_mixed_lengths_get_their_own_hashes() {
        let texts = Vec::from_iter((0..300).map(|index| index.to_string().repeat(index * 7 % 90)));
        assert_eq!(hash_texts(&texts), Vec::from_iter(texts.iter().map(|text| sha256(text.as_bytes()))));
    }

    #[test]
    fn similar_messages_do_not_get_the_last_block_of_an_earlier_run() {
        for uses_lanes in [true, false] {
            let (mut hasher, mut expected) = (BatchHasher { uses_lanes, ..BatchHasher::with_capacity(0) }, Vec::new());
            for (run, index) in [40, 3, 17, 33].into_iter().flat_map(|run| (0..run).map(move |index| (run, index))) {
                let mut message = [0; 128];
                (message[0], message[64]) = (index, run);
                expected.push(sha256(&message[..65]));
                padded::pad(&mut message, 65);
                hasher.push_similar(&message, index.into());
            }
            assert_eq!(hasher.finish(), expected);
        }
    }

    #[test]
    fn hashes_equal_those_of_the_sha2_crate_for_any_count_and_mix_of_lengths() {
        for (count, uses_lanes) in (0..40).flat_map(|count| [(count, true), (count, false)]) {
            let (mut hasher, mut expected) = (BatchHasher { uses_lanes, ..BatchHasher::with_capacity(0) }, Vec::new());
            for length in [0, 55, 56, 229, 65, 119, 120].into_iter().flat_map(|length| vec![length; count]) {
                let mut message = sha256(&expected.len().to_le_bytes()).repeat(8)[..length].to_vec();
                expected.push(sha256(&message));
                message.resize(padded::size(length), 0);
                padded::pad(&mut message, length);
                hasher.push(&message);
            }
            assert_eq!(hasher.finish(), expected, "{count} messages of each length");
        }
    }
}
