//! The author name that a change is recorded under. A user who signed in through the identity provider cannot choose
//! it.
//!
//! Other clients can: a dialer names the agent who took the request. The rows of an imported file also keep their own
//! authors, because they describe past changes.

use dnc_pipeline::Session;
use dnc_proto::v1;

use super::Call;

/// A request with fields for the author of a change.
pub trait Attributed {
    /// The fields that contain the author's name.
    fn author_fields(&mut self) -> impl Iterator<Item = &mut String>;
}

impl Call {
    /// Replaces the request's author with the signed-in user, if there is one.
    pub fn with_author<R: Attributed>(&self, mut request: R) -> R {
        if let Some(user) = self.ticket.session().and_then(Session::user) {
            request.author_fields().for_each(|name| user.clone_into(name));
        }
        request
    }
}

macro_rules! attributed {
    ($($request:ident.$field:ident),* $(,)?) => {$(
        impl Attributed for v1::$request {
            fn author_fields(&mut self) -> impl Iterator<Item = &mut String> {
                std::iter::once(&mut self.$field)
            }
        }
    )*};
}

attributed!(
    AddSuppressionRequest.added_by,
    RemoveSuppressionRequest.removed_by,
    BulkRemoveSuppressionsRequest.removed_by,
    UploadSuppressionsHeader.added_by,
    UploadRemovalsHeader.removed_by,
    GrantExemptionRequest.granted_by,
    RevokeExemptionRequest.revoked_by,
    BulkRevokeExemptionsRequest.revoked_by,
    UploadExemptionsHeader.granted_by,
    AddRuleRequest.author,
    RecordReassignedRequest.recorded_by,
    UploadReassignedHeader.recorded_by,
    StartImportRecordRequest.author,
    UndoImportRequest.undone_by,
    DismissCallRowsRequest.dismissed_by,
    UndoSuppressionRequest.undone_by,
    ResolveReviewsRequest.reviewed_by,
);

impl Attributed for v1::BulkAddSuppressionsRequest {
    fn author_fields(&mut self) -> impl Iterator<Item = &mut String> {
        self.items.iter_mut().flat_map(Attributed::author_fields)
    }
}

impl Attributed for v1::BulkGrantExemptionsRequest {
    fn author_fields(&mut self) -> impl Iterator<Item = &mut String> {
        self.items.iter_mut().flat_map(Attributed::author_fields)
    }
}
