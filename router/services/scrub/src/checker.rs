//! Sends the checks of a scrub through this router's pipeline.

use dnc_core::base::failure::Failure;
use dnc_pipeline::{CallDetails, Rejection, RequestContext, Ticket};
use dnc_proto::v1;
use dnc_scrub::{CheckError, Checker, Scrub};
use futures::FutureExt;
use futures::future::BoxFuture;

pub struct PipelineChecker {
    ticket: Ticket,
    details: CallDetails,
    is_dry_run: bool,
}

impl PipelineChecker {
    pub fn new(ticket: Ticket, scrub: &Scrub) -> Self {
        let Scrub { id: call_id, checked_by, brand, campaign, call, with_hours, .. } = scrub.clone();
        let options = Some(call);
        let details = CallDetails { call_id, checked_by, brand, campaign, options, call_later: true, with_hours };
        Self { ticket, details, is_dry_run: false }
    }

    /// See [`RequestContext::dry_run`].
    pub fn dry_run(self, is_dry_run: bool) -> Self {
        Self { is_dry_run, ..self }
    }

    /// Fails if a fact of the scrub is invalid.
    pub fn context(&self) -> Result<RequestContext, Rejection> {
        self.ticket.context(self.details.clone())
    }
}

impl Checker for PipelineChecker {
    fn check(
        &self,
        numbers: Vec<u64>,
        reason: dnc_scrub::CheckReason,
    ) -> BoxFuture<'_, Result<v1::PackedCheckResponse, CheckError>> {
        let options = self.details.options.clone().map(|options| reason.options(options));
        let check = async move {
            let context = self.ticket.context(CallDetails { options, ..self.details.clone() })?;
            let context = context.with_call_id_suffix(reason.id_suffix()).dry_run(self.is_dry_run);
            let result = context.check_scrub_batch(&numbers).await?;
            let response = dnc_pipeline::packed_response(&context, numbers.len(), &result, /* omit_ids */ true);
            Ok(response.into_message().expect("this process encoded it"))
        };
        let convert = |error: Rejection| CheckError {
            kind: error.kind(),
            message: error.to_string(),
            retry_after: error.retry_after(),
        };
        check.map(move |result| result.map_err(convert)).boxed()
    }
}
