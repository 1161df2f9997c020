//! Tests of the JSON forms that differ from their protobuf messages.

use serde_json::{Value, json};

use crate::v1::{ImportResult, ListVersionsResponse, StartSyncResponse, StartedSync, SyncRecord, Version};

fn to_json(message: impl serde::Serialize) -> Value {
    serde_json::to_value(message).unwrap()
}

#[test]
fn started_sync_has_derived_status() {
    let running = StartedSync { registry: "tx".into(), sync_id: "7".into(), ..StartedSync::default() };
    let rejected = StartedSync { registry: "tx".into(), error: "it runs".into(), ..StartedSync::default() };
    let ended =
        SyncRecord { id: "7".into(), trigger: "request".into(), outcome: "done".into(), ..SyncRecord::default() };
    let ended = StartedSync { ended: Some(ended), ..running.clone() };
    assert_eq!(
        to_json(StartSyncResponse { started: vec![running, rejected, ended] }),
        json!({"syncs": [
            {"registry": "tx", "sync_id": "7", "status": "running"},
            {"registry": "tx", "sync_id": null, "status": "refused", "error": "it runs"},
            {"registry": "tx", "sync_id": "7", "status": "done", "ended": {
                "sync_id": "7",
                "trigger": "request",
                "started_at": null,
                "completed_at": null,
                "status": "done",
                "version": null,
                "records_added": 0,
                "records_removed": 0,
                "records_unchanged": 0,
                "message": null,
            }},
        ]})
    );
}

#[test]
fn dry_run_omits_fields_that_require_loading() {
    let loaded = to_json(ImportResult::default());
    for field in ["version", "added", "dropped", "unchanged", "revision"] {
        assert_eq!(loaded[field], 0);
        assert!(to_json(ImportResult { dry_run: true, ..ImportResult::default() }).get(field).is_none(), "{field}");
    }
}

#[test]
fn only_a_complete_version_has_content() {
    let version = |state: &str| Version { id: 2, state: state.into(), numbers: 5, areas: 1, ..Version::default() };
    let versions = vec![version("active"), version("staging")];
    assert_eq!(
        to_json(ListVersionsResponse { registry: "tx".into(), versions, revision: 9 }),
        json!({"registry": "tx", "revision": 9, "versions": [
            {"id": 2, "state": "active", "parent": null, "begun_ms": 0, "activated_ms": null, "content": {
                "numbers": 5,
                "areas": 1,
                "covers_everywhere": false,
                "list_date": null,
                "processed": 0,
                "added": 0,
                "dropped": 0,
                "unchanged": 0,
                "failed": 0,
                "duration_ms": 0,
                "forced": false,
                "objections": [],
            }},
            {"id": 2, "state": "staging", "parent": null, "begun_ms": 0, "activated_ms": null, "content": null},
        ]})
    );
}
