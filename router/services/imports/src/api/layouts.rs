//! Saved layouts, and the inspection of a file.

use dnc_api::layouts::{MAX_FILTER_BYTES, from_proto, saved_layouts, to_proto};
use dnc_api::upload::ReceivedFile;
use dnc_api::{Call, Result};
use dnc_cluster::commit;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::{LEVEL_6, LEVEL_7};
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::registry::check_name;
use dnc_files::{Choice, Field, Inspection, NO_SAVED_LAYOUT, Question};
use dnc_optouts::suppress::Error;
use dnc_proto::v1;

use super::error::to_error;
use crate::ImportsApi;
use crate::upload::{MAX_LAYOUT_BYTES, read_blocking};

impl ImportsApi {
    pub(crate) async fn inspect_file(
        &self,
        _: &Call,
        _: TenantId,
        _: v1::InspectFileHeader,
        file: ReceivedFile,
    ) -> Result<v1::FileInspection> {
        Ok(inspect(file).await?)
    }

    pub(crate) async fn get_upload_progress(
        &self,
        call: &Call,
        _: TenantId,
        request: v1::GetUploadProgressRequest,
    ) -> Result<v1::UploadProgress> {
        Ok(call.uploads.progress(&call.principal()?, &request.id))
    }

    pub(crate) async fn list_layouts(
        &self,
        call: &Call,
        _: TenantId,
        _: v1::ListLayoutsRequest,
    ) -> Result<v1::ListLayoutsResponse> {
        Ok(v1::ListLayoutsResponse { layouts: saved_layouts(call, "").await?.into_iter().map(to_proto).collect() })
    }

    pub(crate) async fn save_layout(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::SaveLayoutRequest,
    ) -> Result<v1::SavedLayout> {
        if request.name == NO_SAVED_LAYOUT {
            return Err(InvalidField::new("name", "is reserved: `none` turns saved layouts off").into());
        }
        let layout = request.layout.unwrap_or_default();
        InvalidField::check_len("filters", &layout.filters.concat(), MAX_FILTER_BYTES)?;
        let layout = from_proto(request.name, layout)?;
        let json = serde_json::json!(layout).to_string();
        InvalidField::check_len("layout", &json, MAX_LAYOUT_BYTES)?;
        layout.validate().map_err(Error::InvalidFile)?;
        // A router of an earlier release would drop the meanings of values.
        let level = if layout.columns.iter().any(|column| !column.values.is_empty()) { LEVEL_7 } else { LEVEL_6 };
        set_layout(call, tenant, layout.name.clone(), Some(json), level).await?;
        Ok(to_proto(layout))
    }

    pub(crate) async fn delete_layout(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::DeleteLayoutRequest,
    ) -> Result<v1::DeleteLayoutResponse> {
        let deleted = call
            .cluster
            .snapshot()
            .catalog
            .tenants
            .get(&tenant)
            .is_some_and(|found| found.layouts.contains_key(&request.name));
        set_layout(call, tenant, request.name, None, LEVEL_6).await?;
        Ok(v1::DeleteLayoutResponse { deleted })
    }
}

async fn set_layout(call: &Call, tenant: TenantId, name: String, layout: Option<String>, needed: u32) -> Result<()> {
    check_name(&name).map_err(|error| InvalidField::new("name", error.to_string()).with_code("invalid_name"))?;
    // A voter of an earlier release cannot decode the change.
    if !call.cluster.wait_for_level(needed).await {
        let current = call.cluster.snapshot().catalog.level;
        return Err(Error::LevelTooLow(CatalogRejection::LevelTooLow { current, needed }).into());
    }
    let result = commit::propose(&call.cluster, &Change::SetLayout { tenant, name, layout }, commit::deadline()).await;
    result.map(drop).map_err(|error| dnc_api::Error::new(&error))
}

async fn inspect(file: ReceivedFile) -> std::result::Result<v1::FileInspection, Error> {
    let inspection = read_blocking(move || Ok(dnc_files::inspect(&file.name, file.content, &file.read_options)?)).await;
    let Inspection { layout, sample, sheets, notes: diagnostics, problem, questions } = inspection.map_err(to_error)?;
    let selectable = layout.kind.selectable_fields();
    let option = |field: Field| v1::FieldOption {
        field: field.name(),
        label: field.label(layout.kind).unwrap_or_default().into(),
        selectable: selectable.contains(&field),
    };
    let fields =
        dnc_diagnostic::distinct(selectable.iter().copied().chain(layout.columns.iter().map(|column| column.field)));
    let (fields, sample) =
        (fields.into_iter().map(option).collect(), sample.into_iter().map(|cells| v1::SampleRow { cells }).collect());
    let answer = |choice: &Choice| {
        let (parameter, item) = choice.parameter();
        v1::FileAnswer { label: choice.describe(layout.kind), parameter: parameter.into(), item }
    };
    let question = |Question { subject, answers, has_proposal }| v1::FileQuestion {
        subject,
        answers: answers.iter().map(answer).collect(),
        has_proposal,
    };
    let questions = questions.into_iter().map(question).collect();
    let roles = layout.describe_columns();
    let v1::SavedLayout { name: layout_name, layout } = to_proto(layout);
    Ok(v1::FileInspection { layout, layout_name, sample, fields, sheets, diagnostics, problem, questions, roles })
}
