//! Many entries to their shards: in commands, and accounted for one by one.

use dnc_cluster::WriteError;
use dnc_core::command::{Addition, ShardCommand, ShardReply};
use dnc_core::ids::{RequestId, ShardId, TenantId};
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use tokio::time::Instant;

use super::{Suppressions, commands, ids};

/// One entry to be written.
#[derive(Clone, Debug)]
pub struct Item {
    /// Where it stands in what the caller sent.
    pub at: u64,
    /// The entry.
    pub addition: Addition,
}

/// What became of one item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is done and stays done.
    Acknowledged,
    /// It was not done and will not be.
    Refused(Diagnostic),
    /// It was not done; repeating it is right.
    NotDone(String),
    /// It may have been done; repeating it is safe.
    Unknown,
}

/// What became of all of them.
#[derive(Debug, Default)]
pub struct Written {
    /// Each with its place, in no order.
    pub outcomes: Vec<(u64, Outcome)>,
    /// How many were not there before.
    pub added: u64,
    /// The places of those that ended exemptions of their number, and how many.
    pub exemptions_ended: Vec<(u64, u64)>,
}

// === impl Outcome ===

impl From<WriteError> for Outcome {
    /// What became of the entries of a command that was not answered.
    fn from(why: WriteError) -> Self {
        match why {
            WriteError::NoLeader(_) | WriteError::Held { .. } | WriteError::NotPlaced => {
                Outcome::NotDone(why.to_string())
            }
            WriteError::Unknown(_) | WriteError::BadReply(_) => Outcome::Unknown,
        }
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Writes these entries. Commands are named after the request and the entries in them.
    pub(super) async fn write_items(
        &self,
        tenant: TenantId,
        request: RequestId,
        items: Vec<Item>,
        deadline: Instant,
    ) -> Written {
        let shards = self.cluster.known().catalog.shard_map.shards();
        let shard_of = |item: &Item| ShardId(item.addition.number.block().shard(shards));
        let size_of = |item: &Item| item.addition.suppression.size();
        let write = |shard, batch| self.write_batch(tenant, request, shard, batch, deadline);
        let mut all = Written::default();
        for one in commands::write_all(&self.room.of(tenant), items, deadline, shard_of, size_of, write).await {
            all.outcomes.extend(one.outcomes);
            all.added += one.added;
            all.exemptions_ended.extend(one.exemptions_ended);
        }
        all
    }

    /// Writes one command. A shard takes all of it or nothing, so a refused one is halved until the entries that it was refused for stand alone.
    async fn write_batch(
        &self,
        tenant: TenantId,
        request: RequestId,
        shard: ShardId,
        batch: Vec<Item>,
        deadline: Instant,
    ) -> Written {
        let mut written = Written::default();
        let mut todo = vec![batch];
        while let Some(mut batch) = todo.pop() {
            if Instant::now() >= deadline {
                let outcome = Outcome::NotDone("timed out before the write started".into());
                written.outcomes.extend(batch.into_iter().map(|item| (item.at, outcome.clone())));
                continue;
            }
            let command = ShardCommand::SuppressMany {
                request: ids::of_batch(tenant, request, batch.iter().map(|item| item.addition.suppression.id)),
                additions: batch.iter().map(|item| item.addition.clone()).collect(),
            };
            let outcome = match self.cluster.write(shard, &command, deadline).await {
                Ok(ShardReply::SuppressedMany { added, exemptions_ended }) => {
                    written.added += added;
                    let place = |id| batch.iter().find(|item| item.addition.suppression.id == id).map(|item| item.at);
                    let ended = exemptions_ended.into_iter().filter_map(|(id, ended)| Some((place(id)?, ended)));
                    written.exemptions_ended.extend(ended);
                    Outcome::Acknowledged
                }
                Ok(ShardReply::Refused(_)) if batch.len() > 1 => {
                    let rest = batch.split_off(batch.len() / 2);
                    todo.extend([rest, batch]);
                    continue;
                }
                Ok(ShardReply::Refused(why)) => Outcome::Refused(why.diagnostic()),
                Ok(_) => Outcome::Unknown,
                Err(why) => why.into(),
            };
            written.outcomes.extend(batch.iter().map(|item| (item.at, outcome.clone())));
        }
        written
    }
}

impl Outcome {
    /// Why the item was not acknowledged.
    pub fn diagnostic(&self) -> Option<Diagnostic> {
        Some(match self {
            Self::Acknowledged => return None,
            Self::Refused(why) => why.clone(),
            Self::NotDone(why) => reason!("write_not_applied").message(why),
            Self::Unknown => {
                reason!("outcome_unknown").message("the write was not confirmed in time and may have been applied")
            }
        })
    }
}
