//! Uploads that grant exemptions. With `replace`, an upload also withdraws the exemptions from the same source (such as
//! a CRM) that the file omits.
//!
//! In the API, `ground` is an exemption's basis, and an item's `kept` is 1 if a later event outdates it.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::anyhow;
use dnc_core::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_core::suppression::MAX_TEXT_BYTES;
use dnc_proto::v1::{
    BulkGrantExemptionsRequest, BulkRevokeExemptionsRequest, SearchExemptionsRequest, SearchExemptionsResponse,
    UploadExemptionsHeader, UploadResult,
};
use jiff::Zoned;

use super::{
    MAX_BATCH_ROWS, MAX_REJECT_BYTES, SeekableContent, UploadReport, UploadedFile, column_mappings, failure_reason,
    read_blocking, send_with_retries, split_items,
};
use crate::exempt::{Exemptions, Grant};
use crate::file::RejectTable;
use crate::file::exemptions::{self, ExemptionFile, ExemptionRow, ReadOptions};
use crate::file::replace::{self, ExemptionStore, Withdrawals};
use crate::suppress::{BulkItemOutcome, Error};

/// File size limits, needed because all rows are kept in memory.
const MAX_ROWS: u64 = 250_000;
const MAX_BYTES: u64 = 128 << 20;

struct TenantExemptions<'a> {
    exemptions: &'a Exemptions,
    tenant: TenantId,
    /// How many exemptions this upload has withdrawn so far.
    withdrawn: AtomicU64,
}

/// Adds the withdrawals of an upload to the error that stopped it.
fn with_withdrawals(error: Error, withdrawn: u64) -> Error {
    if withdrawn == 0 {
        return error;
    }
    let imported = if let Error::ImportStopped { imported, .. } = error { imported } else { 0 };
    Error::ImportStopped {
        reason: format!("{}; {withdrawn} exemptions were withdrawn", failure_reason(error)),
        imported,
    }
}

impl ExemptionStore for TenantExemptions<'_> {
    async fn search(&self, request: SearchExemptionsRequest) -> anyhow::Result<SearchExemptionsResponse> {
        self.exemptions.search(self.tenant, &request).await.map_err(|error| anyhow!(failure_reason(error)))
    }

    async fn revoke(&self, request: BulkRevokeExemptionsRequest) -> anyhow::Result<usize> {
        let send = || self.exemptions.revoke_bulk(self.tenant, request.clone());
        let result = send_with_retries(self.withdrawn.load(Ordering::Relaxed), send).await.map_err(|error| {
            if let Error::ImportStopped { imported, .. } = error {
                self.withdrawn.store(imported, Ordering::Relaxed);
            }
            anyhow!(failure_reason(error))
        })?;
        self.withdrawn.fetch_add(result.acknowledged(), Ordering::Relaxed);
        Ok(result.items.iter().filter(|item| item.outcome != BulkItemOutcome::Acknowledged).count())
    }
}

impl Exemptions {
    /// Grants the exemptions of a file.
    pub async fn upload(
        &self,
        tenant: TenantId,
        header: UploadExemptionsHeader,
        file: UploadedFile<impl SeekableContent>,
    ) -> Result<UploadResult, Error> {
        let store = TenantExemptions { exemptions: self, tenant, withdrawn: AtomicU64::new(0) };
        let result = self.apply_file(&store, header, file).await;
        result.map_err(|error| with_withdrawals(error, store.withdrawn.into_inner()))
    }

    async fn apply_file(
        &self,
        store: &TenantExemptions<'_>,
        header: UploadExemptionsHeader,
        file: UploadedFile<impl SeekableContent>,
    ) -> Result<UploadResult, Error> {
        let options = read_options(&header, &file)?;
        let defaults = options.defaults.clone();
        let (contents, rejects, _file) = read_blocking(move || {
            let (mut file, mut rejects) = (file, RejectTable::new(MAX_REJECT_BYTES));
            Ok((exemptions::read(&file.name, &mut file.content, &options, &mut rejects)?, rejects, file))
        })
        .await?;
        let ExemptionFile { rows, first_invalid, columns, notes, error: file_error, unreadable } = contents;
        let mut report = UploadReport::new(columns, notes, first_invalid, rejects);
        report.result.valid = rows.len() as u64;

        let interrupted = |error: anyhow::Error| Error::ImportStopped { reason: format!("{error:#}"), imported: 0 };
        // A dry run reports invalid rows in its result. A file-level error fails it, as it would fail the real upload.
        let is_preview =
            header.dry_run && (file_error.is_none() || report.result.rejected > 0 || header.withdrawals_only);
        let (mut withdrawals, mut rejection) = (Withdrawals::default(), file_error);
        if header.replace {
            withdrawals =
                replace::find_withdrawals(store, &header.source, &rows, &unreadable).await.map_err(interrupted)?;
            if !header.force && rejection.is_none() {
                let warning = withdrawals.safety_warning(store, &header.source).await.map_err(interrupted)?;
                rejection = warning.map(replace::safety_error);
            }
        }
        report.result.removed = withdrawals.count();
        if is_preview {
            report.result.diagnostics.extend(rejection);
            return Ok(report.finish());
        }
        if let Some(rejection) = rejection.filter(|_| !header.withdrawals_only) {
            return Err(Error::InvalidFile(withdrawals.rejection(&rejection)));
        }
        // Withdraw before granting, so that the active exemptions never exceed those of either the old or the new file.
        withdrawals.apply(store, &header.source, &header.granted_by).await.map_err(interrupted)?;
        if header.withdrawals_only {
            return Ok(report.finish());
        }
        for batch in rows.chunks(MAX_BATCH_ROWS) {
            self.grant_rows(store.tenant, &header, &defaults, batch, &mut report).await?;
        }
        if header.replace {
            let leftover = replace::find_withdrawals(store, &header.source, &rows, &unreadable).await;
            let leftover = leftover.map_err(|error| Error::ImportStopped {
                reason: format!("{error:#}"),
                imported: report.result.applied,
            })?;
            if leftover.count() > 0 {
                let error =
                    "another import of this source overlapped, and left exemptions that are not in this file".into();
                return Err(Error::ImportStopped { reason: error, imported: report.result.applied });
            }
        }
        Ok(report.finish())
    }

    async fn grant_rows(
        &self,
        tenant: TenantId,
        header: &UploadExemptionsHeader,
        defaults: &Grant,
        rows: &[ExemptionRow],
        report: &mut UploadReport,
    ) -> Result<(), Error> {
        let request = || BulkGrantExemptionsRequest {
            items: rows.iter().map(|row| row.to_request(defaults)).collect(),
            source: header.source.clone(),
            request_id: String::new(),
            restore_withdrawn: header.restore_withdrawn,
            import_id: String::new(),
        };
        let result = send_with_retries(report.result.applied, || self.grant_bulk(tenant, request())).await?;
        for (row, item) in rows.iter().zip(result.items) {
            let BulkItemOutcome::Rejected(error) = item.outcome else {
                report.result.applied += 1;
                continue;
            };
            *if item.kept > 0 { &mut report.result.superseded } else { &mut report.result.rejected } += 1;
            report.add_line_error(row.line, &error);
        }
        Ok(())
    }
}

fn read_options(
    header: &UploadExemptionsHeader,
    file: &UploadedFile<impl SeekableContent>,
) -> Result<ReadOptions, InvalidField> {
    InvalidField::require("source", &header.source, MAX_TEXT_BYTES)?;
    InvalidField::require("granted_by", &header.granted_by, MAX_ID_BYTES)?;
    if (header.force || header.withdrawals_only) && !header.replace {
        return Err(InvalidField::new("replace", "is required for force and withdrawals_only"));
    }
    let defaults = Grant { granted_by: header.granted_by.clone(), ground: header.ground.clone(), ..Grant::default() };
    let mut options = ReadOptions::new(defaults, header.replace.then(|| header.source.clone()), &Zoned::now());
    options.ignored = split_items(&header.ignore_column).map(Into::into).collect();
    options.mappings = column_mappings(&header.column)?;
    options.file_options =
        dnc_files::Options { max_bytes: file.read_options.max_bytes.min(MAX_BYTES), ..file.read_options.clone() };
    options.max_rows = MAX_ROWS;
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_after_withdrawals_reports_them_and_the_grants() {
        let message = with_withdrawals(Error::NotReady, 3).to_string();
        assert!(message.contains("3 exemptions were withdrawn") && !message.contains("nothing was"), "{message}");
        let interrupted = Error::ImportStopped { reason: "no leader".into(), imported: 7 };
        assert!(matches!(with_withdrawals(interrupted, 3), Error::ImportStopped { imported: 7, .. }));
        assert!(matches!(with_withdrawals(Error::NotReady, 0), Error::NotReady));
    }
}
