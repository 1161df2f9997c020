//! Erases a number from the stored scrub results and the lead lists in use.

use dnc_api::{Call, Result};
use dnc_core::base::release::LEVEL_7;
use dnc_core::number::PhoneNumber;
use dnc_optouts::ErasableFiles;
use dnc_proto::v1;
use futures::future::BoxFuture;

use super::index::Fault;
use super::{LeadListError, LeadLists, Turn};

const BLOCKED_NOTE: &str = "it stays in the file of newly blocked numbers until you confirm that your dialer has it";
const DIALER_NOTE: &str = "dnc no longer checks the number in these lead lists, so delete its lead from your dialer";

/// The counts of lists that have the number, and of those in which it waits for the dialer.
#[derive(Default)]
struct Occurrences {
    lists: u32,
    newly_blocked: u64,
}

impl ErasableFiles for LeadLists {
    fn erase<'a>(&'a self, call: &'a Call, response: &'a mut v1::EraseNumberResponse) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let tenant = call.tenant()?;
            response.scrub_results = self.store.erase_all(tenant, response.dry_run).await?;
            if self.cluster.snapshot().catalog.level < LEVEL_7 {
                return Ok(());
            }
            let number = PhoneNumber::parse(&response.phone_number).map_err(|_| LeadListError::Corrupt)?.to_u64();
            let turn = self.turn(tenant).await?;
            // People often opt out in the same request, and the dialer must still learn of that.
            let snapshot = self.cluster.snapshot();
            let is_suspended = snapshot.catalog.tenants.get(&tenant).is_some_and(|it| it.options.suspended.is_some());
            let failures = if is_suspended { Vec::new() } else { turn.refresh(&call.pipeline, None).await? };
            if let Some(failure) = failures.into_iter().find(|failure| failure.fault() != Fault::Lost) {
                return Err(failure.error);
            }
            let found = turn.retrying(|| turn.erase(number, response.dry_run)).await?;
            turn.delete_garbage().await?;
            response.lead_lists = found.lists;
            for (kind, count, why) in
                [("newly_blocked", found.newly_blocked, BLOCKED_NOTE), ("dialer", found.lists.into(), DIALER_NOTE)]
            {
                let rest = v1::ErasureRest { kind: kind.into(), count, why: why.into(), ..Default::default() };
                response.rests.extend((count > 0).then_some(rest));
            }
            Ok(())
        })
    }
}

impl Turn<'_> {
    async fn erase(&self, number: u64, dry_run: bool) -> Result<Option<Occurrences>> {
        let (mut transaction, mut found) = (self.begin().await?, Occurrences::default());
        for mut list in transaction.index.lists.clone() {
            let status = transaction.statuses_mut().lists.entry(list.id).or_default();
            found.newly_blocked += u64::from(status.is_newly_blocked(number));
            status.erase(number);
            let Some(numbers) = self.read_numbers(&list).await?.filter(|it| it.numbers().contains(&number)) else {
                continue;
            };
            found.lists += 1;
            if !dry_run {
                list.numbers_file = self.write_numbers(transaction.version, numbers.subset(|it| it != number)).await?;
                list.counts.numbers -= 1;
                *transaction.index.list_mut(list.id)? = list.clone();
            }
        }
        transaction.must_advance = true;
        Ok((dry_run || self.commit(transaction).await?.is_some()).then_some(found))
    }
}
