//! The commands that check numbers. They never reply with an error or nil, which clients read as "not in the set".

use dnc_core::number::PhoneNumber;
use dnc_pipeline::Api;
use dnc_wire::resp::{Command, Replies};
use dnc_wire::{Outcome, dialed};

use super::session::Session;
use crate::RespOptions;
use crate::refusal::Refusal;

/// Stands in for an argument that cannot be checked.
const NOT_A_NUMBER: u64 = 0;

/// Consecutive checks that are waiting for their lookup.
#[derive(Default)]
pub struct Checks {
    commands: Vec<(Shape, usize)>,
    /// The numbers of all commands, and their results.
    digits: Vec<u64>,
    outcomes: Vec<Outcome>,
    /// A mistake in a command, for the log.
    mistake: Option<&'static str>,
}

/// The form of a command's reply.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Member,
    Members,
    Word,
    Words,
    Count,
}

const SHAPES: [(&str, Shape); 8] = [
    ("SISMEMBER", Shape::Member),
    ("SMISMEMBER", Shape::Members),
    ("GET", Shape::Word),
    ("MGET", Shape::Words),
    ("EXISTS", Shape::Count),
    ("HEXISTS", Shape::Member),
    ("BF.EXISTS", Shape::Member),
    ("BF.MEXISTS", Shape::Members),
];

impl Checks {
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Adds a command if it is a check.
    pub fn add(&mut self, command: Command<'_>, options: &RespOptions) -> bool {
        let Some(&(_, shape)) = SHAPES.iter().find(|(name, _)| command.is(name)) else { return false };
        let mut words = command.words();
        words.next();
        let set = matches!(shape, Shape::Member | Shape::Members).then(|| words.next().unwrap_or_default());
        let (count, packed) = (words.len(), |text| dialed::packed(text, &options.dial_prefixes));
        if count == 0 || (count > 1 && matches!(shape, Shape::Member | Shape::Word)) {
            self.mistake = Some("a check has the wrong number of arguments");
            self.digits.push(NOT_A_NUMBER);
            self.commands.push((shape, 1));
            return true;
        }
        match set {
            Some(set) if is_set(set, options) => self.digits.extend(words.map(packed)),
            // Another name may be another tenant's list.
            Some(_) => {
                self.mistake = Some("a check names a set that is not in resp.sets");
                self.digits.extend(words.map(|_| NOT_A_NUMBER));
            }
            None => self.digits.extend(words.map(|key| packed(without_set(key, options)))),
        }
        self.commands.push((shape, count));
        true
    }

    /// Checks all numbers, and writes the replies.
    pub async fn run(&mut self, session: &Session, replies: &mut Replies) {
        if let Some(mistake) = self.mistake.take() {
            session.integrations.failures().record(Api::Resp, &Refusal::invalid(mistake));
        }
        if let Err(refusal) = self.look_up(session).await {
            session.integrations.failures().record(Api::Resp, &refusal);
        }
        self.outcomes.resize(self.digits.len(), Outcome::Unknown);
        let mut rest = self.outcomes.as_slice();
        for (shape, count) in self.commands.drain(..) {
            let outcomes;
            (outcomes, rest) = rest.split_at(count);
            let blocked = outcomes.iter().map(|outcome| *outcome != Outcome::Clear);
            if matches!(shape, Shape::Members | Shape::Words) {
                replies.array(count);
            }
            match shape {
                Shape::Member | Shape::Members => blocked.for_each(|is_blocked| replies.flag(is_blocked)),
                // Bulk strings, because Kamailio reads a simple string as null.
                Shape::Word | Shape::Words => outcomes.iter().for_each(|outcome| replies.bulk(outcome.as_str())),
                Shape::Count => replies.integer(blocked.filter(|is_blocked| *is_blocked).count()),
            }
        }
        self.digits.clear();
        self.outcomes.clear();
    }

    /// Adds the outcomes in order. After a failure, some are missing.
    async fn look_up(&mut self, session: &Session) -> Result<(), Refusal> {
        let context = session.integrations.admit_call(session.client())?.context(session.call_details())?;
        if let [digits] = self.digits[..]
            && let Ok(number) = PhoneNumber::asked(digits)
        {
            self.outcomes.push(context.check(number).await?.verdict().into());
            return Ok(());
        }
        for digits in self.digits.chunks(session.integrations.settings().max_packed) {
            // Boxed, so that single checks do not pay for the size of this future.
            let result = Box::pin(context.check_packed("numbers", digits)).await?;
            let distinct: Vec<Outcome> = result.judgements.distinct().iter().map(|it| it.verdict().into()).collect();
            let (mut valid, mut done) = (result.judgements.places().map(|place| distinct[place]), 0);
            for (position, _) in &result.errors {
                self.outcomes.extend(valid.by_ref().take(position - done).chain([Outcome::Invalid]));
                done = position + 1;
            }
            self.outcomes.extend(valid);
        }
        Ok(())
    }
}

pub fn is_set(name: &[u8], options: &RespOptions) -> bool {
    options.sets.iter().any(|set| set.as_bytes() == name)
}

/// The number in a key such as `dnc:2015550100`. With any other prefix, the key is not a number.
fn without_set<'a>(key: &'a [u8], options: &RespOptions) -> &'a [u8] {
    let numbers = options.sets.iter().filter_map(|set| key.strip_prefix(set.as_bytes())?.strip_prefix(b":"));
    numbers.min_by_key(|number| number.len()).unwrap_or(key)
}
