//! The node's own copy of the catalog, on disk: a node that starts while the meta group is down
//! serves what it knew last, and hands it on.

use std::time::Instant;

use dnc_consensus::Store;
use dnc_core::codec;
use dnc_meta_client::{CatalogCache, NotTaken};
use tokio_util::sync::CancellationToken;

use crate::Error;

const CATALOG: &[u8] = b"node/catalog";
/// Between two copies it rests so many times as long as the first took.
const PAUSE_PER_WRITE: u32 = 4;

/// Puts the copy of an earlier start into the cache.
pub fn recall(store: &Store, cache: &CatalogCache) -> Result<(), Error> {
    if let Some(bytes) = store.local_get(CATALOG)? {
        cache.offer_encoded(&bytes).map_err(|why| match why {
            NotTaken::OtherCluster(why) => Error::OtherCluster(why.to_string()),
            NotTaken::TooOld(why) => why.into(),
            NotTaken::Unreadable(why) => why.into(),
        })?;
    }
    Ok(())
}

/// Writes newer catalogs down for as long as the node runs, and the last one when it stops.
pub async fn keep(store: Store, cache: CatalogCache, stop: CancellationToken) {
    let mut changed = cache.subscribe();
    let mut written = 0;
    loop {
        let known = cache.get();
        let began = Instant::now();
        if known.catalog.revision > written {
            written = known.catalog.revision;
            let store = store.clone();
            let write = move || store.local_put_sync(CATALOG, &codec::encode(&known.catalog));
            if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
                tracing::error!(%error, "failed to write the local copy of the catalog");
            }
        }
        if stop.is_cancelled() {
            return;
        }
        // A large catalog that changes often is not to keep the disk busy.
        let rest = began.elapsed() * PAUSE_PER_WRITE;
        stop.run_until_cancelled(tokio::time::sleep(rest)).await;
        tokio::select! {
            () = stop.cancelled() => {}
            more = changed.changed() => if more.is_err() { return },
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use dnc_consensus::{Disk, StoreOptions};
    use dnc_core::catalog::Catalog;
    use dnc_core::release::{LEVEL, TooOld};
    use dnc_tls::Tls;
    use tokio::sync::watch;

    use super::*;
    use crate::{Listeners, Options, run};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_folder_whose_catalog_has_a_higher_feature_level_is_refused_as_it_is() {
        let folder = tempfile::tempdir().expect("folder");
        let newer = Catalog { level: LEVEL + 1, revision: 7, ..Catalog::default() };
        let open = || Store::open(folder.path(), StoreOptions::default()).expect("opens");
        let held = || open().local_get(CATALOG).expect("read");
        open().local_put_sync(CATALOG, &codec::encode(&newer)).expect("put");
        let before = held();
        let listen = || TcpListener::bind("127.0.0.1:0").expect("a free port");
        // Nobody answers there, nor is anybody to be asked.
        let voter = listen();
        let address = voter.local_addr().expect("it is bound").to_string();
        let options = Options {
            data_dir: folder.path().to_owned(),
            advertise: address.clone(),
            advertise_raft: address.clone(),
            meta: vec![address],
            ..Options::default()
        };
        for _ in 0..2 {
            let listeners = Listeners { service: listen(), raft: listen(), tls: Tls::clear() };
            let (ready, _) = watch::channel(false);
            let ended = run(options.clone(), listeners, Disk::default(), ready, CancellationToken::new()).await;
            assert!(matches!(ended, Err(Error::TooOld(TooOld { cluster })) if cluster == LEVEL + 1), "{ended:?}");
            assert_eq!(held(), before);
        }
    }
}
