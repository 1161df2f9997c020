//! Keeps a process's catalog fresh: listens to one voter's watch, and to another when that one falls silent.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_core::codec::CodecError;
use dnc_proto::ClusterId;
use dnc_proto::internal::watch_event::Event;
use dnc_proto::internal::{CatalogChange, WatchEvent};
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::Code;
use tracing::{debug, info, warn};

use crate::cache::{CatalogCache, NotTaken};
use crate::client::{MetaClient, describe};
use crate::discovery::SeveralClusters;

/// A voter that says nothing for this long is dead; a living one speaks every five seconds.
const SILENCE: Duration = Duration::from_secs(15);
/// After this long another voter is tried, though this one lives: it may be cut off from the others and not notice.
const STAY: Duration = Duration::from_secs(60);
/// Pauses between attempts.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// That no voter can be followed is told, once, when it has been so for this long. Of a single one the meta leader tells.
const COMPLAIN: Duration = Duration::from_secs(10);

/// Why listening to a voter ended.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("failed to open the watch: {0}")]
    NotOpened(String),
    #[error("{0}")]
    Refused(String),
    #[error("the watch failed: {0}")]
    Broken(String),
    #[error("the voter closed the watch")]
    Closed,
    #[error("the voter sent nothing for {SILENCE:?}")]
    Silent,
    #[error("periodic switch to another voter")]
    Stayed,
    #[error(transparent)]
    Misfit(#[from] Misfit),
}

/// When a voter was last heard, and whether it was told that none is.
struct Contact {
    last: Instant,
    told: bool,
}

/// An event that cannot be taken.
#[derive(Debug, thiserror::Error)]
pub enum Misfit {
    /// A change from a revision that is not ours.
    #[error("received a change from revision {from}, but the local catalog is at revision {have}")]
    Gap {
        /// The change's revision.
        from: u64,
        /// Ours.
        have: u64,
    },
    /// A change that changes nothing here: this program reads it otherwise than the voters do.
    #[error("the change after revision {0} has no effect on the local catalog")]
    WithoutEffect(u64),
    /// A change of another release, or a damaged one.
    #[error("failed to decode an event")]
    Unreadable(#[from] CodecError),
    /// A catalog that is not ours to follow.
    #[error(transparent)]
    NotTaken(#[from] NotTaken),
}

/// The process cannot tell whose catalog it is to follow.
#[derive(Debug, thiserror::Error)]
pub enum NotOne {
    /// The voters are of several clusters.
    #[error(transparent)]
    Voters(#[from] SeveralClusters),
    /// The voters are of another cluster than the nodes that told the catalog.
    #[error(
        "the meta voters belong to cluster {theirs}, but the nodes belong to cluster {ours}: configure the \
         addresses of one cluster"
    )]
    Nodes {
        /// The nodes' cluster.
        ours: ClusterId,
        /// The voters' cluster.
        theirs: ClusterId,
    },
}

/// Follows the catalog into the cache until `stop`. Never gives up; the cache keeps what it has while no voter is reached. Ends
/// with an error if the process remembers no cluster and its voters are not of one.
pub async fn follow(client: MetaClient, cache: CatalogCache, stop: CancellationToken) -> Result<(), NotOne> {
    let following = async {
        let mut useless = BTreeSet::new();
        if client.cluster().is_none() && !client.addresses().is_empty() {
            let (ClusterId(cluster), others) = client.find_cluster().await?;
            for (voter, theirs) in others {
                warn!(
                    voter,
                    %theirs,
                    ours = %ClusterId(cluster),
                    "ignoring a voter address that points to another cluster"
                );
                useless.insert(voter);
            }
            cache
                .belong_to(cluster)
                .map_err(|other| NotOne::Nodes { ours: ClusterId(other.ours), theirs: ClusterId(other.theirs) })?;
            client.set_cluster(cluster);
        }
        follow_for_ever(&client, &cache, useless).await;
        Ok(())
    };
    stop.run_until_cancelled(following).await.unwrap_or(Ok(()))
}

/// `useless` are addresses of which that was told already.
async fn follow_for_ever(client: &MetaClient, cache: &CatalogCache, mut useless: BTreeSet<String>) {
    let mut backoff = RetryPolicy::jittered(PAUSE.0, PAUSE.1).backoff();
    let mut contact = Contact { last: Instant::now(), told: false };
    loop {
        for address in client.shuffled() {
            let began = Instant::now();
            let why = listen(client, cache, &address, &mut contact).await;
            if contact.last > began {
                backoff.reset();
            }
            if matches!(why, Ended::Stayed) {
                continue;
            }
            debug!(voter = address, %why, "failed to watch a meta voter; trying another");
            if matches!(why, Ended::Refused(_)) && useless.insert(address.clone()) {
                warn!(voter = address, %why, "ignoring a meta voter that rejects this process");
            }
            contact.missed(&address, &why);
            sleep(backoff.next_delay()).await;
        }
        if client.addresses().is_empty() {
            // Nobody to follow: the catalog comes from other processes alone.
            std::future::pending::<()>().await;
        }
    }
}

/// Listens to one voter for as long as that makes sense.
async fn listen(client: &MetaClient, cache: &CatalogCache, address: &str, contact: &mut Contact) -> Ended {
    let revision = cache.get().catalog.revision;
    let mut events = match client.watch(address, revision).await {
        Ok(events) => events,
        Err(status) if status.code() == Code::FailedPrecondition => return Ended::Refused(status.message().to_owned()),
        Err(status) => return Ended::NotOpened(describe(&status)),
    };
    debug!(voter = address, revision, "watching a meta voter");
    let leave_at = Instant::now() + STAY.mul_f64(rand::random_range(0.5..=1.0));
    loop {
        let event = match timeout(SILENCE, events.message()).await {
            Err(_) => return Ended::Silent,
            Ok(Err(status)) => return Ended::Broken(describe(&status)),
            Ok(Ok(None)) => return Ended::Closed,
            Ok(Ok(Some(event))) => event,
        };
        if let Err(misfit) = take(cache, event) {
            return misfit.into();
        }
        contact.heard();
        if Instant::now() >= leave_at {
            return Ended::Stayed;
        }
    }
}

// === impl Contact ===

impl Contact {
    fn heard(&mut self) {
        self.last = Instant::now();
        if std::mem::take(&mut self.told) {
            info!("reconnected to the meta group");
        }
    }

    fn missed(&mut self, voter: &str, why: &Ended) {
        if !self.told && self.last.elapsed() >= COMPLAIN {
            warn!(voter, %why, "no meta voter is reachable; using the last known catalog");
            self.told = true;
        }
    }
}

/// Brings one event into the cache.
pub fn take(cache: &CatalogCache, event: WatchEvent) -> Result<(), Misfit> {
    match event.event {
        Some(Event::Snapshot(catalog)) => {
            cache.offer_encoded(&catalog)?;
            Ok(())
        }
        Some(Event::Change(change)) => take_change(cache, &change),
        Some(Event::Alive(_)) | None => Ok(()),
    }
}

fn take_change(cache: &CatalogCache, change: &CatalogChange) -> Result<(), Misfit> {
    let known = cache.get();
    let (from, have) = (change.from_revision, known.catalog.revision);
    if from < have {
        // The catalog came from somebody else in the meantime.
        return Ok(());
    }
    if from > have {
        return Err(Misfit::Gap { from, have });
    }
    let mut catalog = known.catalog.clone();
    catalog.apply_encoded(&change.change)?;
    if catalog.revision == have {
        return Err(Misfit::WithoutEffect(have));
    }
    cache.offer(catalog)?;
    Ok(())
}
