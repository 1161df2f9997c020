//! Tests of stored scrub results, in a local directory.

use std::io::Write;

use super::*;

#[tokio::test]
async fn results_are_served_to_their_tenant_until_they_expire_or_are_erased() {
    let (directory, tenant) = (tempfile::tempdir().expect("a directory"), TenantId(1));
    let keys = Keyring::from_text(&"07".repeat(32)).expect("a key");
    let store = ResultStore {
        backup: None,
        storage: ArchiveStorage::local(directory.path()),
        keys,
        keep_ms: 1,
        max_tenant_bytes: 999,
    };
    let zip = || {
        let mut file = tempfile::tempfile().expect("a file");
        file.write_all(b"leads").expect("written");
        file
    };
    let generation = store.generation(tenant).await.expect("read");
    store.put(tenant, "a", &generation, zip()).await.expect("stored");
    assert_eq!(store.get(tenant, "a", 0).await.expect("found").try_concat().await.expect("read"), b"leads");
    assert!(store.get(TenantId(2), "a", 0).await.is_err());
    assert!(store.get(tenant, "a", u64::MAX).await.is_err());
    assert_eq!(store.erase_all(tenant, /* dry_run */ false).await.expect("erased"), 1);
    assert!(store.put(tenant, "b", &generation, zip()).await.is_err(), "a scrub in progress");
    assert!(store.list(tenant).await.expect("listed").is_empty());
}

#[test]
fn a_location_without_a_key_is_rejected() {
    let options = ScrubResultOptions { location: "file:///results".into(), ..Default::default() };
    assert!(ResultStore::open(&options, &SyncOptions::default()).is_err());
}
