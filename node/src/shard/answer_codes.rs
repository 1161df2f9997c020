//! Stores a number's deactivations in 2 bytes each. A carrier's daily files have 35 million numbers a year, but all numbers
//! of a file have the same answer. So the answer is stored once, under a code, and each number has only the code.

use std::collections::BTreeMap;

use dnc_consensus::{Keyspace, StoreError};
use dnc_core::base::ids::TenantId;
use dnc_core::codec;
use dnc_core::optouts::reassigned::{AnswerKind, AnswerLog, ReassignedAnswer};
use xxhash_rust::xxh3::xxh3_64;

use super::{ShardError, keys};

/// Set in every code, and never in the first byte of a value from [`codec`].
const CODE_MARK: u16 = 0x8000;
/// How many codes are tried for an answer. If other answers have them all, the answer is stored in full.
const MAX_PROBES: u16 = 8;

/// The codes that one command has looked up or assigned.
#[derive(Default)]
pub struct AnswerCodes(BTreeMap<(TenantId, u16), ReassignedAnswer>);

/// Decodes a number's answers in either form. `get` reads a key of the shard.
pub fn decode(
    get: impl Fn(&[u8]) -> Result<Option<Vec<u8>>, StoreError>,
    tenant: TenantId,
    value: &[u8],
) -> Result<AnswerLog, ShardError> {
    let codes = value.as_chunks().0.iter().map(|code| u16::from_be_bytes(*code));
    if codes.clone().next().is_none_or(|first| first & CODE_MARK == 0) {
        return Ok(codec::decode(value)?);
    }
    let answers = codes.map(|code| read(&get, tenant, code)?.ok_or(ShardError::Inconsistent));
    answers.collect::<Result<_, _>>().map(AnswerLog)
}

fn read(
    get: impl Fn(&[u8]) -> Result<Option<Vec<u8>>, StoreError>,
    tenant: TenantId,
    code: u16,
) -> Result<Option<ReassignedAnswer>, ShardError> {
    Ok(get(&keys::answer_code(tenant, code))?.map(|value| codec::decode(&value)).transpose()?)
}

impl AnswerCodes {
    /// Encodes a number's answers, and adds the writes of any new codes to `writes`.
    pub fn encode(
        &mut self,
        state: &Keyspace,
        (tenant, log): (TenantId, &AnswerLog),
        writes: &mut Vec<(Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<Vec<u8>, ShardError> {
        if log.0.is_empty() || log.0.iter().any(|answer| answer.kind != AnswerKind::Deactivated) {
            return Ok(codec::encode(log));
        }
        let mut value = Vec::new();
        for answer in &log.0 {
            match self.code_of(state, (tenant, answer), writes)? {
                Some(code) => value.extend(code.to_be_bytes()),
                None => return Ok(codec::encode(log)),
            }
        }
        Ok(value)
    }

    fn code_of(
        &mut self,
        state: &Keyspace,
        (tenant, answer): (TenantId, &ReassignedAnswer),
        writes: &mut Vec<(Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<Option<u16>, ShardError> {
        let encoded = codec::encode(answer);
        let first = xxh3_64(&encoded) as u16;
        for code in (0..MAX_PROBES).map(|probe| first.wrapping_add(probe) | CODE_MARK) {
            let owner = match self.0.get(&(tenant, code)) {
                Some(owner) => *owner,
                None => read(|key| state.get(key), tenant, code)?.unwrap_or_else(|| {
                    writes.push((keys::answer_code(tenant, code), Some(encoded.clone())));
                    *answer
                }),
            };
            self.0.insert((tenant, code), owner);
            if owner == *answer {
                return Ok(Some(code));
            }
        }
        Ok(None)
    }
}
