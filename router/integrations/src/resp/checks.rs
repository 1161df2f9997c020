//! The Redis commands that check numbers. Clients read an error or nil as "not in the DNC set", so a check never replies
//! with an error, and with nil only for CLEAR.
//!
//! A packed check is a bulk check with the phone numbers as integers.

use dnc_core::number::PhoneNumber;
use dnc_pipeline::Api;
use dnc_wire::resp::{Command, Replies};
use dnc_wire::{DialOutcome, dialed};

use super::session::Session;
use crate::RespOptions;
use crate::error::AdapterError;

/// Placeholder for an argument that cannot be checked.
const NOT_A_NUMBER: u64 = 0;

/// Consecutive checks that are waiting for their lookup.
#[derive(Default)]
pub struct PendingChecks {
    commands: Vec<(ReplyShape, usize)>,
    /// The numbers of all commands, and their results.
    digits: Vec<u64>,
    outcomes: Vec<DialOutcome>,
    /// The latest usage error in a command, for the log.
    usage_error: Option<&'static str>,
}

/// The form of a command's reply.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReplyShape {
    Member,
    Members,
    /// A hash field or a score: 1, or nil for CLEAR.
    Value,
    Values,
    Verdict,
    Verdicts,
    Count,
}

const CHECK_COMMANDS: [(&str, ReplyShape); 12] = [
    ("SISMEMBER", ReplyShape::Member),
    ("SMISMEMBER", ReplyShape::Members),
    ("GET", ReplyShape::Verdict),
    ("MGET", ReplyShape::Verdicts),
    ("EXISTS", ReplyShape::Count),
    ("HEXISTS", ReplyShape::Member),
    ("HGET", ReplyShape::Value),
    ("HMGET", ReplyShape::Values),
    ("ZSCORE", ReplyShape::Value),
    ("ZMSCORE", ReplyShape::Values),
    ("BF.EXISTS", ReplyShape::Member),
    ("BF.MEXISTS", ReplyShape::Members),
];

impl PendingChecks {
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Queues `command` if it is a check, and returns whether it is.
    pub fn try_add(&mut self, command: Command<'_>, options: &RespOptions) -> bool {
        let Some(&(_, shape)) = CHECK_COMMANDS.iter().find(|(name, _)| command.is(name)) else { return false };
        let mut args = command.words();
        args.next();
        let names_set = !matches!(shape, ReplyShape::Verdict | ReplyShape::Verdicts | ReplyShape::Count);
        let set = names_set.then(|| args.next().unwrap_or_default());
        let (count, packed) = (args.len(), |text| dialed::parse_to_u64(text, &options.dial_prefixes));
        if count == 0 || (count > 1 && matches!(shape, ReplyShape::Member | ReplyShape::Value | ReplyShape::Verdict)) {
            self.usage_error = Some("a check has the wrong number of arguments");
            self.digits.push(NOT_A_NUMBER);
            self.commands.push((shape, 1));
            return true;
        }
        match set {
            Some(set) if is_dnc_set(set, options) => self.digits.extend(args.map(packed)),
            // An unknown set could mean another tenant's list, so its numbers are reported as blocked.
            Some(_) => {
                self.usage_error = Some("a check names a set that is not in resp.sets");
                self.digits.extend(args.map(|_| NOT_A_NUMBER));
            }
            None => self.digits.extend(args.map(|key| packed(strip_set_prefix(key, options)))),
        }
        self.commands.push((shape, count));
        true
    }

    /// Checks all numbers, and writes the replies.
    pub async fn run(&mut self, session: &Session, replies: &mut Replies) {
        if let Some(usage_error) = self.usage_error.take() {
            session.integrations.failure_log().record(Api::Resp, &AdapterError::invalid(usage_error));
        }
        if let Err(error) = self.look_up(session).await {
            session.integrations.failure_log().record(Api::Resp, &error);
        }
        self.outcomes.resize(self.digits.len(), DialOutcome::Unknown);
        let mut rest = self.outcomes.as_slice();
        for (shape, count) in self.commands.drain(..) {
            let outcomes;
            (outcomes, rest) = rest.split_at(count);
            let blocked = outcomes.iter().map(|outcome| *outcome != DialOutcome::Clear);
            if matches!(shape, ReplyShape::Members | ReplyShape::Values | ReplyShape::Verdicts) {
                replies.array(count);
            }
            match shape {
                ReplyShape::Member | ReplyShape::Members => blocked.for_each(|is_blocked| replies.flag(is_blocked)),
                ReplyShape::Value | ReplyShape::Values => {
                    blocked.for_each(|is_blocked| if is_blocked { replies.bulk("1") } else { replies.null() })
                }
                // Bulk strings, because Kamailio reads a simple string as null.
                ReplyShape::Verdict | ReplyShape::Verdicts => {
                    outcomes.iter().for_each(|outcome| replies.bulk(outcome.as_str()))
                }
                ReplyShape::Count => replies.integer(blocked.filter(|is_blocked| *is_blocked).count()),
            }
        }
        self.digits.clear();
        self.outcomes.clear();
    }

    /// Adds the outcomes in order. After a failure, some are missing.
    async fn look_up(&mut self, session: &Session) -> Result<(), AdapterError> {
        let context = session.integrations.admit_call(session.client())?.context(session.call_details())?;
        if let [digits] = self.digits[..]
            && let Ok(number) = PhoneNumber::from_u64_strict(digits)
        {
            self.outcomes.push(context.check(number).await?.verdict().into());
            return Ok(());
        }
        for digits in self.digits.chunks(session.integrations.settings().max_packed_numbers) {
            // Boxed, so that single checks do not pay for the size of this future.
            let result = Box::pin(context.check_packed("numbers", digits)).await?;
            let distinct: Vec<DialOutcome> =
                result.evaluations.distinct().iter().map(|evaluation| evaluation.verdict().into()).collect();
            let (mut valid, mut filled) = (result.evaluations.indices().map(|index| distinct[index]), 0);
            for (position, _) in &result.errors {
                self.outcomes.extend(valid.by_ref().take(position - filled).chain([DialOutcome::Invalid]));
                filled = position + 1;
            }
            self.outcomes.extend(valid);
        }
        Ok(())
    }
}

pub fn is_dnc_set(name: &[u8], options: &RespOptions) -> bool {
    options.sets.iter().any(|set| set.as_bytes() == name)
}

/// The number in a key such as `dnc:2015550100`. With any other prefix, the key is not a number.
fn strip_set_prefix<'a>(key: &'a [u8], options: &RespOptions) -> &'a [u8] {
    let numbers = options.sets.iter().filter_map(|set| key.strip_prefix(set.as_bytes())?.strip_prefix(b":"));
    numbers.min_by_key(|number| number.len()).unwrap_or(key)
}
