//! The gRPC and REST operations on lead lists.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::header;
use axum::response::{AppendHeaders, IntoResponse, Response};
use dnc_api::grpc::{Requests, Responses};
use dnc_api::rest::{Params, Problem, Tenant, TenantHeader, parameter_problem};
use dnc_api::upload::UploadError;
use dnc_api::{Call, Result};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_7;
use dnc_history::History;
use dnc_proto::v1;
use dnc_scrub::{CleanNumbers, MAX_CLEAN_NUMBERS};
use futures::{StreamExt, stream};
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};
use tonic::Code;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::changes::parse_list_id;
use super::download::LeadFile;
use super::{LeadListError, LeadLists, stored_lead_lists};
use crate::ScrubApi;
use crate::store::{StoreError, run_blocking};

const CHUNK_BYTES: usize = 256 << 10;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(100);
/// Allows each number a mark and 2 states on average.
const MAX_UPLOAD_ITEMS: usize = 4 * MAX_CLEAN_NUMBERS;
/// A state's entry takes as much memory as this many numbers.
const ITEMS_PER_STATE: usize = 16;
const DOWNLOAD_ID_HEADER: &str = "dnc-download-id";

impl ScrubApi {
    async fn lead_lists(&self, call: &Call) -> Result<&LeadLists> {
        let lists = self.lead_lists.as_ref().ok_or(StoreError::OFF)?;
        call.require_level(LEVEL_7).await?;
        Ok(lists)
    }

    pub(crate) async fn use_scrub(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::UseScrubRequest,
    ) -> Result<v1::LeadList> {
        Box::pin(self.lead_lists(call).await?.use_stored(call, tenant, &request.id)).await
    }

    pub(crate) async fn use_local_scrub(
        &self,
        call: &Call,
        tenant: TenantId,
        mut parts: Requests<v1::UseLocalScrubRequest>,
    ) -> Result<v1::LeadList> {
        let first = next_part(&mut parts, Instant::now() + UPLOAD_TIMEOUT).await?.ok_or(LeadListError::Empty)?;
        let lists = self.lead_lists(call).await?;
        let (turn, generation) = (lists.turn(tenant).await?, lists.store.generation(tenant).await?);
        let numbers = receive(first.numbers.unwrap_or_default(), parts).await?;
        let numbers = run_blocking(|| CleanNumbers::try_from(numbers)).await??;
        Box::pin(turn.add(call, &lists.find_scrub(tenant, &first.id).await?, &generation, numbers)).await
    }

    pub(crate) async fn list_lead_lists(
        &self,
        call: &Call,
        tenant: TenantId,
        _: v1::ListLeadListsRequest,
    ) -> Result<v1::LeadLists> {
        if call.cluster.snapshot().catalog.level < LEVEL_7 {
            return Ok(v1::LeadLists::default());
        }
        if let Some(lists) = &self.lead_lists {
            return Box::pin(lists.list(call, tenant)).await;
        }
        let mut stored =
            stored_lead_lists(&History::new(call.cluster.clone(), call.settings.write_timeout), tenant).await?;
        for list in &mut stored.lists {
            (list.state, list.problem) = ("failed".into(), StoreError::OFF.to_string());
        }
        Ok(v1::LeadLists { available: false, ..stored })
    }

    pub(crate) async fn end_lead_list(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::EndLeadListRequest,
    ) -> Result<v1::LeadLists> {
        self.lead_lists(call).await?.end(tenant, parse_list_id(&request.id)?).await
    }

    pub(crate) async fn confirm_lead_download(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ConfirmLeadDownloadRequest,
    ) -> Result<v1::LeadLists> {
        self.lead_lists(call).await?.confirm(tenant, &request.id).await
    }

    pub(crate) async fn download_leads(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::DownloadLeadsRequest,
    ) -> Result<Responses<v1::DownloadLeadsResponse>> {
        let LeadFile { download_id, numbers, text } = self.lead_file(call, tenant, &request).await?;
        let download_id = download_id.map(|id| id.to_string()).unwrap_or_default();
        let first = v1::DownloadLeadsResponse { download_id, numbers, chunk: Vec::new() };
        let chunks = (0..text.len()).step_by(CHUNK_BYTES).map(move |start| {
            let chunk = text.as_bytes()[start..text.len().min(start + CHUNK_BYTES)].to_vec();
            v1::DownloadLeadsResponse { chunk, ..Default::default() }
        });
        Ok(stream::iter([first].into_iter().chain(chunks).map(Ok)).boxed())
    }

    async fn lead_file(&self, call: &Call, tenant: TenantId, request: &v1::DownloadLeadsRequest) -> Result<LeadFile> {
        Box::pin(self.lead_lists(call).await?.download(call, tenant, request)).await
    }
}

async fn next_part(
    parts: &mut Requests<v1::UseLocalScrubRequest>,
    deadline: Instant,
) -> Result<Option<v1::UseLocalScrubRequest>> {
    let part = timeout_at(deadline, parts.next()).await.map_err(|_| UploadError::Interrupted)?;
    part.transpose().map_err(|status| match status.code() {
        Code::OutOfRange | Code::InvalidArgument => InvalidField::new("numbers", status.message().to_owned()).into(),
        _ => UploadError::Interrupted.into(),
    })
}

/// Adds the other parts of an upload to its first.
async fn receive(mut all: v1::CleanNumbers, mut parts: Requests<v1::UseLocalScrubRequest>) -> Result<v1::CleanNumbers> {
    let (deadline, mut items) = (Instant::now() + UPLOAD_TIMEOUT, 0);
    while let Some(request) = next_part(&mut parts, deadline).await? {
        let part = request.numbers.unwrap_or_default();
        let addresses = part.addresses.iter().map(|group| ITEMS_PER_STATE + group.state.len() + group.numbers.len());
        items += part.numbers.len() + part.marked.len() + addresses.sum::<usize>();
        if items > MAX_UPLOAD_ITEMS {
            return Err(
                InvalidField::new("numbers", format!("must be at most {MAX_CLEAN_NUMBERS} phone numbers")).into()
            );
        }
        all.numbers.extend(part.numbers);
        all.marked.extend(part.marked);
        all.addresses.extend(part.addresses);
    }
    Ok(all)
}

pub fn routes() -> OpenApiRouter<Arc<ScrubApi>> {
    OpenApiRouter::new().routes(routes!(download_blocked)).routes(routes!(download_unknown))
}

/// Which numbers to download, and how to write them.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default, deny_unknown_fields)]
struct DownloadParams {
    /// Only the numbers of the lead list with this ID.
    #[param(required = false)]
    list: String,
    /// Writes +12015550100 instead of 2015550100. Numbers outside North America always have their country code.
    #[param(required = false)]
    e164: bool,
}

/// Downloads the newly blocked numbers of the lead lists in use.
///
/// The file has one number on each line, and includes every opt-out that was acknowledged before the request. Add it to
/// the dialer's DNC list, and then confirm the download.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/leads/blocked",
    operation_id = "download_blocked_leads",
    tag = "check",
    params(DownloadParams, TenantHeader),
    responses(
        (status = 200, description = "The numbers.", content((String = "text/csv")),
            headers(("dnc-download-id" = String, description = "The ID to confirm."))),
        (status = 404, description = "There is no such lead list or tenant, or the router keeps no scrub results."),
        (status = 409, description = "No lead list is in use, or the stored numbers of one are gone."),
    )
)]
async fn download_blocked(
    State(api): State<Arc<ScrubApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    Params(DownloadParams { list, e164 }): Params<DownloadParams>,
) -> std::result::Result<Response, Problem> {
    let request = v1::DownloadLeadsRequest { unknown: false, list, e164 };
    Ok(file_response(api.lead_file(&call, tenant, &request).await.map_err(parameter_problem)?))
}

/// Downloads the numbers of the lead lists in use that are UNKNOWN.
///
/// The file has one number on each line. Do not call them for now, and do not add them to the dialer's DNC list.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/leads/unknown",
    operation_id = "download_unknown_leads",
    tag = "check",
    params(DownloadParams, TenantHeader),
    responses(
        (status = 200, description = "The numbers.", content((String = "text/csv"))),
        (status = 404, description = "There is no such lead list or tenant, or the router keeps no scrub results."),
        (status = 409, description = "No lead list is in use, or the stored numbers of one are gone."),
    )
)]
async fn download_unknown(
    State(api): State<Arc<ScrubApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    Params(DownloadParams { list, e164 }): Params<DownloadParams>,
) -> std::result::Result<Response, Problem> {
    let request = v1::DownloadLeadsRequest { unknown: true, list, e164 };
    Ok(file_response(api.lead_file(&call, tenant, &request).await.map_err(parameter_problem)?))
}

fn file_response(LeadFile { download_id, text, .. }: LeadFile) -> Response {
    let name = download_id.map_or_else(|| "unknown".into(), |id| format!("newly-blocked-{id}"));
    let headers = [
        (header::CONTENT_TYPE, "text/csv".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.csv\"")),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    (headers, AppendHeaders(download_id.map(|id| (DOWNLOAD_ID_HEADER, id))), text).into_response()
}
