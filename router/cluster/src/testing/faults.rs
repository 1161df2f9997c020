//! Fault injection for the fake cluster.

use std::collections::VecDeque;

use dnc_core::base::ids::ShardId;
use dnc_core::catalog::Change;
use dnc_core::shard::command::ShardCommand;

use super::FakeCluster;
use crate::WriteError;

/// How the fake cluster handles writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WriteMode {
    /// Writes are applied as in a real shard.
    #[default]
    Normal,
    /// Writes are not applied, and fail with an unknown outcome.
    Fail,
    /// Only `Stage` commands, which write the data of a list import, fail.
    RejectStaging,
}

/// Which message is lost when a proposal times out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalLoss {
    /// The request is lost, so the change is not applied.
    Request,
    /// The change is applied, but the response is lost.
    Response,
}

/// A predicate, and a change to apply just before the first proposal that matches it.
type ConcurrentChange = (fn(&Change) -> bool, Change);

/// The injected faults. By default there are none.
#[derive(Default)]
pub struct Faults {
    /// Checks return no evaluations.
    pub no_evaluations: bool,
    /// Barriers (writes of the minimum catalog revision for checks) do not reach all shards.
    pub no_barriers: bool,
    /// Replicas do not become ready.
    pub not_ready: bool,
    /// All queries fail.
    no_queries: bool,
    /// Queries fail once their total count exceeds this.
    query_limit: Option<usize>,
    write_mode: WriteMode,
    /// How many of the next writes are applied but lose their response.
    lost_writes: usize,
    /// The losses for the next proposals, in order.
    queued_losses: VecDeque<ProposalLoss>,
    /// Selects the loss for a proposal when `queued_losses` is empty.
    select_loss: Option<fn(&Change) -> Option<ProposalLoss>>,
    concurrent: Option<ConcurrentChange>,
}

// === impl Faults ===

impl Faults {
    /// Fails if the write should not be applied.
    pub fn before_write(&self, shard: ShardId, command: &ShardCommand) -> Result<(), WriteError> {
        match self.write_mode {
            WriteMode::Fail => Err(WriteError::OutcomeUnknown(shard)),
            WriteMode::RejectStaging if matches!(command, ShardCommand::Stage { .. }) => {
                Err(WriteError::NoLeader(shard))
            }
            WriteMode::RejectStaging | WriteMode::Normal => Ok(()),
        }
    }

    /// Fails if the response to an applied write should be lost.
    pub fn after_write(&mut self, shard: ShardId) -> Result<(), WriteError> {
        if self.lost_writes > 0 {
            self.lost_writes -= 1;
            return Err(WriteError::OutcomeUnknown(shard));
        }
        Ok(())
    }

    /// Whether the query with this 1-based sequence number should fail.
    pub fn fails_query(&self, count: usize) -> bool {
        self.no_queries || self.query_limit.is_some_and(|limit| count > limit)
    }

    /// Returns the loss to simulate for a proposal, and any change to apply before it.
    pub fn for_proposal(&mut self, change: &Change) -> (Option<ProposalLoss>, Option<Change>) {
        let next = self.queued_losses.pop_front();
        let loss = next.or_else(|| self.select_loss.and_then(|select_loss| select_loss(change)));
        let concurrent = self.concurrent.take_if(|(predicate, _)| predicate(change));
        (loss, concurrent.map(|(_, other)| other))
    }
}

// === impl FakeCluster ===

impl FakeCluster {
    /// Makes all later checks return no evaluations.
    pub fn lose_evaluations(&self) {
        self.state.lock().faults.no_evaluations = true;
    }

    /// Sets how later writes are handled.
    pub fn set_write_mode(&self, mode: WriteMode) {
        self.state.lock().faults.write_mode = mode;
    }

    /// Applies the next `count` writes, but loses their responses.
    pub fn lose_write_responses(&self, count: usize) {
        self.state.lock().faults.lost_writes = count;
    }

    /// Serves `count` more queries, and fails all later ones.
    pub fn fail_queries_after(&self, count: usize) {
        let mut state = self.state.lock();
        state.faults.query_limit = Some(state.requests.queries + count);
    }

    /// Fails all later queries.
    pub fn fail_queries(&self) {
        self.state.lock().faults.no_queries = true;
    }

    /// Loses the next `count` proposals before they are applied.
    pub fn lose_next_proposals(&self, count: usize) {
        self.state.lock().faults.queued_losses.extend(vec![ProposalLoss::Request; count]);
    }

    /// Queues a loss for the next proposal.
    pub fn queue_proposal_loss(&self, loss: ProposalLoss) {
        self.state.lock().faults.queued_losses.push_back(loss);
    }

    /// Loses the proposals for which `select` returns `Some`.
    pub fn lose_proposals(&self, select: fn(&Change) -> Option<ProposalLoss>) {
        self.state.lock().faults.select_loss = Some(select);
    }

    /// Applies `other` just before the next proposal that matches `predicate`, to simulate a concurrent update.
    pub fn change_before(&self, predicate: fn(&Change) -> bool, other: Change) {
        self.state.lock().faults.concurrent = Some((predicate, other));
    }

    /// Fails all later barriers.
    pub fn fail_barriers(&self) {
        self.state.lock().faults.no_barriers = true;
    }

    /// Makes barriers succeed again.
    pub fn restore_barriers(&self) {
        self.state.lock().faults.no_barriers = false;
    }

    /// Makes replicas report every list version as not ready.
    pub fn never_ready(&self) {
        self.state.lock().faults.not_ready = true;
    }
}
