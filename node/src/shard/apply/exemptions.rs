//! Exemptions: granted and revoked.

use std::collections::BTreeSet;

use dnc_consensus::Transition;
use dnc_core::codec;
use dnc_core::command::{ShardRefusal, ShardReply};
use dnc_core::exemption::Exemption;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::Removal;

use super::exemptions_many::{is_superseded, refuse_withdrawn};
use super::opt_outs::{bar, begin_settled, refuse_ended};
use super::suppressions::{Room, take_one};
use super::{Done, Rules, Stop};
use crate::shard::draft::Draft;
use crate::shard::keys::{self, ExemptionName};
use crate::shard::limits::{self, MAX_ENTRIES};
use crate::shard::loaded::Loaded;
use crate::shard::records::{EntryState, Kept, fate_of_exemption, read, source_of};
use crate::shard::requests::{Answered, Kind, Outcome, Subject};
use crate::shard::{Shard, ShardError, scan};

/// Whose exemptions, of which number.
type Owned = (PhoneNumber, TenantId);

impl Shard {
    pub(super) fn grant(
        &self,
        number: PhoneNumber,
        exemption: Exemption,
        force: bool,
        rules: Rules,
        tx: &mut Transition<'_>,
    ) -> Done {
        self.refuse_foreign(number)?;
        limits::exemption(&exemption)?;
        let (request, tenant) = (exemption.id, exemption.tenant);
        let name = ExemptionName { number, tenant, id: request };
        let subject = Subject::of(Kind::Grant, &(number, tenant));
        let (key, _) = self.recall(tenant, request, subject, rules)?;
        let loaded = self.loaded()?;
        match fate_of_exemption(&loaded, name)? {
            EntryState::Stands => return Ok(ShardReply::Granted { id: request }),
            EntryState::Removed => return Err(ShardRefusal::Ended.into()),
            EntryState::Unknown => {}
        }
        if rules >= Rules::Level4 && !force {
            let known = all_of(&loaded, (number, tenant))?;
            refuse_ended(&loaded, number, &exemption, &known)?;
            if rules >= Rules::Level5 {
                refuse_withdrawn(&exemption, &known)?;
            }
        }
        take_one(&mut loaded.exemptions(number, tenant).len(), MAX_ENTRIES)?;
        Room::default().take_standing(&loaded, number)?;
        let mut draft = self.draft(tx);
        if rules >= Rules::Level4 {
            begin_settled(&mut draft)?;
        }
        draft.grant(name, exemption);
        let answered = Answered { request: key, subject, outcome: Outcome::Granted };
        self.remember(answered, draft.tx());
        self.commit(draft)?;
        Ok(answered.outcome.reply(request))
    }

    pub(super) fn revoke(
        &self,
        request: RequestId,
        owned: Owned,
        named: &[RequestId],
        removal: &Removal,
        rules: Rules,
        tx: &mut Transition<'_>,
    ) -> Done {
        self.refuse_foreign(owned.0)?;
        limits::removal(removal)?;
        let subject = Subject::of(Kind::Revoke, &owned);
        let (key, before) = self.recall(owned.1, request, subject, rules)?;
        if let Some(outcome) = before {
            return Ok(outcome.reply(request));
        }
        let loaded = self.loaded()?;
        let mut draft = self.draft(tx);
        let outcome =
            Outcome::Revoked(end(&loaded, owned, &named.iter().copied().collect(), removal, rules, &mut draft)?);
        self.remember(Answered { request: key, subject, outcome }, draft.tx());
        self.commit(draft)?;
        Ok(outcome.reply(request))
    }
}

/// Ends the exemptions of a number that are named, or all if none is; how many. Since somebody read their ids, a file
/// may have brought later ones in their place, and those end too.
pub(super) fn end(
    loaded: &Loaded,
    owned: Owned,
    named: &BTreeSet<RequestId>,
    removal: &Removal,
    rules: Rules,
    draft: &mut Draft<'_, '_>,
) -> Result<u64, Stop> {
    let known = all_of(loaded, owned)?;
    let is_of_all = named.is_empty() && rules >= Rules::Level4;
    // A person means the file's word on the number, also where a file left it out, or it ran out, and came again since.
    let by_hand = rules >= Rules::Level4 && removal.request.is_some();
    let mut superseded = BTreeSet::new();
    for (exemption, before) in &known {
        let Some(before) = before.as_ref().filter(|_| named.contains(&exemption.id)) else { continue };
        let source = source_of(exemption)?;
        if is_superseded(before) || (by_hand && before.request.is_none() && !source.is_empty()) {
            superseded.insert((exemption.ground, source));
        }
    }
    let mut ended = 0;
    for (exemption, _) in known.iter().filter(|(_, removal)| removal.is_none()) {
        let is_meant = is_of_all
            || named.contains(&exemption.id)
            || (!superseded.is_empty() && superseded.contains(&(exemption.ground, source_of(exemption)?)));
        if is_meant {
            let name = ExemptionName { number: owned.0, tenant: owned.1, id: exemption.id };
            draft.end(name, exemption.clone(), removal.clone());
            ended += 1;
        }
    }
    if ended == 0 && rules >= Rules::Level4 {
        bar(loaded, owned, &known, removal, draft)?;
    }
    Ok(ended)
}

/// All exemptions of a tenant for a number, ended ones included.
pub(super) fn all_of(loaded: &Loaded, (number, tenant): Owned) -> Result<Vec<Kept>, ShardError> {
    // Look-ups by name pass over the files that lack them; a walk begins in all files.
    if !loaded.may_have_past(number) {
        return Ok(standing(loaded, (number, tenant))?.into_iter().map(|(_, exemption)| (exemption, None)).collect());
    }
    let mut all = Vec::new();
    scan(&loaded.state, &keys::exemptions(tenant, number), |_, value| {
        all.push(codec::open(value)?);
        Ok(())
    })?;
    Ok(all)
}

/// The exemptions of a tenant that stand for a number: at most [`MAX_ENTRIES`].
pub(super) fn standing(
    loaded: &Loaded,
    (number, tenant): Owned,
) -> Result<Vec<(ExemptionName, Exemption)>, ShardError> {
    let whole = |name: ExemptionName| {
        let (exemption, _): Kept = read(&loaded.state, &name.whole())?.ok_or(ShardError::Index)?;
        Ok((name, exemption))
    };
    loaded.exemptions(number, tenant).into_iter().map(whole).collect()
}
