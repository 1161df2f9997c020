//! The state and settings that all services of a router share.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::shares::FairSemaphore;
use dnc_pipeline::{AuthMode, Pipeline};
use tokio_util::sync::CancellationToken;

use crate::Origin;
use crate::progress::RunningUploads;

/// The state of a router that belongs to no single service.
#[derive(Clone)]
pub struct Context {
    /// The shards and the catalog.
    pub cluster: SharedCluster,
    /// Authentication, admission and checks.
    pub pipeline: Pipeline,
    /// The settings of the APIs.
    pub settings: Settings,
    /// Limits concurrent uploads, with a fair share for each tenant.
    pub upload_slots: Arc<FairSemaphore>,
    /// The progress of the uploads and list imports.
    pub uploads: RunningUploads,
    /// Canceled when the router starts to shut down.
    pub stop: CancellationToken,
    /// Used as a latch: canceled once the router knows whether this cluster replaces a lost one.
    pub predecessor_search_done: CancellationToken,
}

/// The router settings that apply to every API.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Whether clients need a key.
    pub authentication: AuthMode,
    /// The other sites whose pages may use the REST API.
    pub allowed_origins: Vec<Origin>,
    /// Whether responses have the `Strict-Transport-Security` header.
    pub sends_hsts: bool,
    /// The time limit of a check.
    pub check_timeout: Duration,
    /// The time limit of a write.
    pub write_timeout: Duration,
    /// The timeout for reading a request's headers.
    pub header_read_timeout: Duration,
    /// The age at which a client is asked to reconnect.
    pub max_connection_age: Duration,
    /// The largest REST body, except for bulk writes and uploads.
    pub max_body_bytes: usize,
    /// The maximum count of numbers in a REST bulk check.
    pub max_bulk_rest: usize,
    /// The size limit of an upload, both before and after decompression.
    pub max_upload_bytes: u64,
    /// The longest pause in an upload.
    pub upload_idle_timeout: Duration,
    /// The directory for temporary files.
    pub spool_dir: PathBuf,
    /// Whether unary gRPC checks bypass the general HTTP/2 server.
    pub shortcut: bool,
    /// Whether this is the temporary cluster of a restore drill, which must not contact other systems.
    pub is_drill: bool,
}

impl Context {
    /// Whether this router has finished starting, and is not fenced.
    pub fn is_ready(&self) -> bool {
        let snapshot = self.cluster.snapshot();
        self.predecessor_search_done.is_cancelled()
            && dnc_cluster::can_serve(&snapshot.catalog)
            && snapshot.fence.is_none()
            && self.cluster.knows_time()
            && self.pipeline.audit().is_ready()
    }
}
