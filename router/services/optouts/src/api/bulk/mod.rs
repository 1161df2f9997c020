//! Bulk writes of opt-outs and exemptions, in which each item has its own outcome.
//!
//! The responses and the errors of gRPC and REST differ, so an operation returns a [`BulkReply`], which the generated
//! handlers convert with `into_grpc` or `into_rest`.

mod grpc;
mod rest;

use dnc_api::Call;
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;

pub use self::rest::BulkOutcome;
use crate::OptOutsApi;
use crate::suppress::{BulkWriteResult, Error, Suppressions};

/// The result of a bulk write, before it takes the form of one API.
pub struct BulkReply {
    kind: BulkKind,
    result: Result<BulkWriteResult, Error>,
}

/// The kind of bulk request, which determines the fields of its response.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BulkKind {
    Additions,
    Removals,
    Exemptions,
}

impl OptOutsApi {
    pub(super) async fn bulk_add_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkAddSuppressionsRequest,
    ) -> BulkReply {
        BulkReply { kind: BulkKind::Additions, result: self.suppressions_for(call).add_bulk(tenant, request).await }
    }

    pub(super) async fn bulk_remove_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkRemoveSuppressionsRequest,
    ) -> BulkReply {
        BulkReply { kind: BulkKind::Removals, result: self.suppressions_for(call).remove_bulk(tenant, request).await }
    }

    pub(super) async fn bulk_grant_exemptions(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::BulkGrantExemptionsRequest,
    ) -> BulkReply {
        BulkReply { kind: BulkKind::Exemptions, result: self.exemptions.grant_bulk(tenant, request).await }
    }

    pub(super) async fn bulk_revoke_exemptions(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::BulkRevokeExemptionsRequest,
    ) -> BulkReply {
        BulkReply { kind: BulkKind::Exemptions, result: self.exemptions.revoke_bulk(tenant, request).await }
    }

    /// Returns a handle that stops writing before the client's timeout, so that the client learns each item's outcome.
    fn suppressions_for(&self, call: &Call) -> Suppressions {
        self.suppressions.with_timeout(dnc_pipeline::time_budget(call.timeout, call.settings.write_timeout))
    }
}
