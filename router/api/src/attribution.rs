//! The author name that a change is recorded under. A user who signed in through the identity provider cannot choose
//! it.
//!
//! Other clients can: a dialer names the agent who took the request. The rows of an imported file also keep their own
//! authors, because they describe past changes.

use dnc_pipeline::Session;
use dnc_proto::Attributed;

use super::Call;

impl Call {
    /// Replaces the request's author with the signed-in user, if there is one. The generated handlers do this, so an
    /// operation needs it only for a request that it builds itself.
    pub fn with_author<R: Attributed>(&self, mut request: R) -> R {
        if let Some(user) = self.ticket.session().and_then(Session::user) {
            request.set_author(user);
        }
        request
    }
}
