//! The node's on-disk copy of the catalog (the cluster metadata). A node that starts while the meta group is down
//! serves from this copy and shares it with routers.

use std::time::{Duration, Instant};

use dnc_consensus::Store;
use dnc_core::codec;
use dnc_meta_client::{CatalogCache, OfferError};
use tokio_util::sync::CancellationToken;

use crate::Error;

const CATALOG_KEY: &[u8] = b"node/catalog";
/// After each write, pause for this multiple of the write's duration.
const PAUSE_FACTOR: u32 = 4;
/// And for this long for each tenant, key, user and rule: 5 minutes with 10,000 busy tenants. A node whose copy is
/// outdated gets the catalog from the meta group or a router before it serves.
const PAUSE_PER_ENTRY: Duration = Duration::from_millis(6);

/// Loads the copy saved by an earlier run, if any, into the cache.
pub fn load(store: &Store, cache: &CatalogCache) -> Result<(), Error> {
    if let Some(bytes) = store.local_get(CATALOG_KEY)? {
        cache.offer_encoded(&bytes).map_err(|error| match error {
            OfferError::WrongCluster(error) => Error::OtherCluster(error.to_string()),
            OfferError::TooOld(error) => error.into(),
            OfferError::Decode(error) => error.into(),
        })?;
    }
    Ok(())
}

/// Saves the catalog whenever it changes, and one last time when the node stops.
pub async fn save_loop(store: Store, cache: CatalogCache, stop: CancellationToken) {
    let mut updates = cache.subscribe();
    let mut saved_revision = 0;
    loop {
        let snapshot = cache.get();
        let (started, entries) = (Instant::now(), snapshot.catalog.entry_count() as u32);
        if snapshot.catalog.revision > saved_revision {
            saved_revision = snapshot.catalog.revision;
            let store = store.clone();
            let write = move || store.local_put_sync(CATALOG_KEY, &codec::encode(&snapshot.catalog));
            if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
                tracing::error!(%error, "failed to write the local copy of the catalog");
            }
        }
        if stop.is_cancelled() {
            return;
        }
        // Throttle, so that a large catalog that changes often does not saturate the disk.
        let pause = started.elapsed() * PAUSE_FACTOR + PAUSE_PER_ENTRY * entries;
        stop.run_until_cancelled(tokio::time::sleep(pause)).await;
        tokio::select! {
            () = stop.cancelled() => {}
            update = updates.changed() => if update.is_err() { return },
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use dnc_consensus::{DiskMonitor, StoreOptions};
    use dnc_core::base::release::{MAX_FEATURE_LEVEL, ReleaseTooOldError};
    use dnc_core::catalog::Catalog;
    use dnc_tls::Tls;
    use tokio::sync::watch;

    use super::*;
    use crate::{Listeners, Options, run};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn data_dir_with_newer_feature_level_is_rejected_unchanged() {
        let dir = tempfile::tempdir().expect("temp dir");
        let newer = Catalog { level: MAX_FEATURE_LEVEL + 1, revision: 7, ..Catalog::default() };
        let open = || Store::open(dir.path(), StoreOptions::default()).expect("opens");
        let stored_catalog = || open().local_get(CATALOG_KEY).expect("read");
        open().local_put_sync(CATALOG_KEY, &codec::encode(&newer)).expect("put");
        let before = stored_catalog();
        let listen = || TcpListener::bind("127.0.0.1:0").expect("a free port");
        // This voter never responds. The node should not need to contact it.
        let voter = listen();
        let address = voter.local_addr().expect("local address").to_string();
        let options = Options {
            data_dir: dir.path().to_owned(),
            advertise: address.clone(),
            advertise_raft: address.clone(),
            meta: vec![address],
            ..Options::default()
        };
        for _ in 0..2 {
            let listeners = Listeners { service: listen(), raft: listen(), tls: Tls::plaintext() };
            let (ready, _) = watch::channel(false);
            let result = run(options.clone(), listeners, DiskMonitor::default(), ready, CancellationToken::new()).await;
            assert!(
                matches!(result, Err(Error::ReleaseTooOld(ReleaseTooOldError { cluster_level: cluster })) if cluster == MAX_FEATURE_LEVEL + 1),
                "{result:?}"
            );
            assert_eq!(stored_catalog(), before);
        }
    }
}
