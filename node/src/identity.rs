//! The node's permanent identity. Each data directory gets a random incarnation ID, for which the meta group assigns a
//! node ID.
//!
//! A node that loses its directory creates a new incarnation and gets a new node ID, so it can never be mistaken for
//! the owner of the lost log.

use std::ops::ControlFlow;
use std::time::Duration;

use dnc_consensus::Store;
use dnc_core::base::ids::NodeId;
use dnc_core::base::release::{Release, ReleaseTooOldError};
use dnc_core::catalog::{CatalogRejection, Change, Decision, NodeAddresses};
use dnc_core::codec;
use dnc_data_dir::NODE_IDENTITY as IDENTITY_KEY;
pub use dnc_data_dir::NodeIdentity as Identity;
use dnc_meta_client::{CatalogCache, MetaClient, ProposeError};
use dnc_planted::Bug;
use dnc_retry::{RetryPolicy, retry};
use tokio_util::sync::CancellationToken;

use crate::{Error, Options};

const INCARNATION_KEY: &[u8] = b"node/incarnation";

/// Timeout of one attempt to join.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY: RetryPolicy = RetryPolicy::fixed(Duration::from_millis(500));

/// Why one attempt to join failed.
#[derive(Debug, thiserror::Error)]
enum JoinError {
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error("the meta group rejected this node: {0}")]
    Rejected(CatalogRejection),
    #[error("the meta group returned an unexpected response")]
    Unexpected,
}

/// Loads the identity saved by an earlier run, if any.
pub fn load(store: &Store) -> Result<Option<Identity>, Error> {
    match store.local_get(IDENTITY_KEY)? {
        Some(bytes) => Ok(Some(codec::decode_stored(&bytes)?)),
        None => Ok(None),
    }
}

/// Joins the meta group's cluster and saves the assigned identity.
///
/// Retries until the meta group responds, because a node may be started first.
pub async fn join(
    store: &Store,
    options: &Options,
    meta: &MetaClient,
    cache: &CatalogCache,
    stop: &CancellationToken,
) -> Result<Identity, Error> {
    let incarnation = incarnation(store, options)?;
    let joined = retry(RETRY, Some(stop), None, || try_join(options, incarnation, meta, cache)).await;
    let identity = joined.map_err(|()| Error::Stopped)??;
    store.local_put_sync(IDENTITY_KEY, &codec::encode(&identity))?;
    Ok(identity)
}

async fn try_join(
    options: &Options,
    incarnation: u128,
    meta: &MetaClient,
    cache: &CatalogCache,
) -> ControlFlow<Result<Identity, ReleaseTooOldError>> {
    let Ok(snapshot) = cache.wait_for(ATTEMPT_TIMEOUT, |catalog| catalog.bootstrap.is_some()).await else {
        tracing::info!("waiting for the meta group to bootstrap the cluster");
        return ControlFlow::Continue(());
    };
    let bootstrap = snapshot.catalog.bootstrap.as_ref().expect("the wait returns only a bootstrapped catalog");
    meta.set_cluster(bootstrap.cluster);
    match register(options, incarnation, meta).await {
        Ok(node) => ControlFlow::Break(Ok(Identity { cluster: bootstrap.cluster, node })),
        Err(JoinError::Rejected(CatalogRejection::OldRelease { cluster, .. })) => {
            ControlFlow::Break(Err(ReleaseTooOldError { cluster_level: cluster }))
        }
        Err(error) => {
            tracing::warn!(%error, "failed to join the cluster; retrying");
            ControlFlow::Continue(())
        }
    }
}

/// Reports this node's current addresses to the meta group. Retries until the meta group accepts them or rejects the
/// node.
pub async fn announce(
    store: Store,
    options: Options,
    identity: Identity,
    meta: MetaClient,
    stop: CancellationToken,
) -> Result<(), Error> {
    let change = Change::Announce {
        node: identity.node,
        incarnation: incarnation(&store, &options)?,
        addresses: addresses(&options),
        zone: options.zone.clone(),
        release: Release::current(),
    };
    let attempt = || async {
        ControlFlow::Break(match propose(&change, &meta).await {
            Ok(_) => Ok(()),
            Err(JoinError::Rejected(CatalogRejection::UnknownNode(node))) => Err(Error::Removed(node)),
            Err(JoinError::Rejected(CatalogRejection::OldRelease { cluster, .. })) => {
                Err(ReleaseTooOldError { cluster_level: cluster }.into())
            }
            Err(JoinError::Propose(ProposeError::Rejected(reason))) => Err(Error::RejectedByVoters(reason)),
            Err(error) => {
                tracing::debug!(%error, "failed to announce this node's addresses; retrying");
                return ControlFlow::Continue(());
            }
        })
    };
    retry(RETRY, Some(&stop), None, attempt).await.unwrap_or(Ok(()))
}

async fn register(options: &Options, incarnation: u128, meta: &MetaClient) -> Result<NodeId, JoinError> {
    let change = Change::RegisterNode {
        incarnation,
        addresses: addresses(options),
        zone: options.zone.clone(),
        release: Release::current(),
    };
    propose(&change, meta).await
}

/// Proposes a catalog change whose result is a node ID.
async fn propose(change: &Change, meta: &MetaClient) -> Result<NodeId, JoinError> {
    match meta.propose(change, ATTEMPT_TIMEOUT).await? {
        Decision::Node { id, .. } => Ok(id),
        Decision::Rejected(rejection) => Err(JoinError::Rejected(rejection)),
        _ => Err(JoinError::Unexpected),
    }
}

fn addresses(options: &Options) -> NodeAddresses {
    NodeAddresses { service: options.advertise.clone(), raft: options.advertise_raft.clone() }
}

/// Returns the data directory's random ID, and creates it on first use. `dnc_planted` injects a bug in chaos test
/// builds only.
pub fn incarnation(store: &Store, options: &Options) -> Result<u128, Error> {
    if let Some(bytes) = store.local_get(INCARNATION_KEY)? {
        return Ok(codec::decode_stored(&bytes)?);
    }
    let generated = match dnc_planted::is_bug_enabled(Bug::ReuseNodeId) {
        true => u128::from(xxhash_rust::xxh3::xxh3_64(options.advertise.as_bytes())),
        false => uuid::Uuid::new_v4().as_u128(),
    };
    store.local_put_sync(INCARNATION_KEY, &codec::encode(&generated))?;
    Ok(generated)
}
