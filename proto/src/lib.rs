//! The messages that processes exchange: the .proto files in `proto/`, and the code generated from them.
//!
//! Nothing is written by hand here but names, how packed messages and bulks are read, how single answers are sent, which voters
//! belong to the meta group, and what messages look like as JSON.
//! `v1` is what callers see and stays compatible;
//! `internal` is between the cluster's own processes.

mod bulk;
mod cluster_id;
pub mod endpoint;
pub mod json;
mod packed;
mod packed_request;
mod prepared;
mod protocol;
mod question;
mod secret;
pub mod shape;
pub mod status;
mod voter;

pub use self::cluster_id::{ClusterId, ParseClusterIdError};
pub use self::packed_request::PackedRequest;
pub use self::prepared::{PreparedResponse, Preparing};
pub use self::protocol::{NoCommonVersion, PROTOCOL_KEY, ParseProtocolVersionsError, ProtocolVersions};
pub use self::question::{BadQuestion, ShardQuestion};

/// The public API, `dnc.v1`.
#[allow(missing_docs, clippy::all)]
pub mod v1 {
    pub use dnc_diagnostic::{Diagnostic, Param, TextList, Value as ParamValue};

    tonic::include_proto!("dnc.v1");
    include!(concat!(env!("OUT_DIR"), "/words.rs"));

    /// Descriptors of `dnc.v1`, for gRPC reflection.
    pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/dnc_v1.bin"));
}

/// The server's side of `CheckService`: it reads packed requests as [`PackedRequest`] and sends its
/// answers as [`PreparedResponse`].
#[allow(missing_docs, clippy::all)]
pub mod served {
    include!(concat!(env!("OUT_DIR"), "/served/dnc.v1.rs"));
}

/// Between the cluster's own processes, `dnc.internal.v1`.
#[allow(missing_docs, clippy::all)]
pub mod internal {
    tonic::include_proto!("dnc.internal.v1");
}

/// How details come out of callers' messages and into them: `proto/codegen/details.rs` writes it.
#[allow(clippy::all)]
mod details {
    include!(concat!(env!("OUT_DIR"), "/details.rs"));
}

// `handlers!` for the router's services, `client_methods!` for the Rust client.
include!(concat!(env!("OUT_DIR"), "/macros.rs"));

/// Header and metadata key under which a request and its response name the tenant.
pub const TENANT_KEY: &str = "x-dnc-tenant";

/// Response header that is `true` if the request was for the default tenant only because it named none, and there are other tenants.
pub const TENANT_DEFAULTED_KEY: &str = "x-dnc-tenant-defaulted";

/// Header under which callers of REST may send their API key, where `authorization` is taken for something else.
pub const API_KEY: &str = "x-api-key";

/// Header and metadata key under which callers name their request, so that it is found in logs.
pub const REQUEST_ID_KEY: &str = "x-request-id";

/// Metadata key under which a busy router says when to come back, in milliseconds, as gRPC's own clients expect it.
pub const PUSHBACK_KEY: &str = "grpc-retry-pushback-ms";

/// Header of REST that says the same: `Retry-After` has whole seconds alone (RFC 9110, section 10.2.3).
pub const RETRY_AFTER_MS: &str = "retry-after-ms";

/// Metadata key under which every call between the cluster's own processes names its cluster.
pub const CLUSTER_KEY: &str = "dnc-cluster";

/// Metadata key under which a call to a node names the node that it is meant for, in decimal digits.
///
/// Addresses are used again: whoever listens at one now need not be the node that did. A node refuses what is meant for
/// another one, and says who it is in its answers; else one process could count as two replicas of a shard.
pub const NODE_KEY: &str = "dnc-node";
