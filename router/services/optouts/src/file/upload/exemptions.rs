//! Uploads that grant exemptions, and may withdraw those that their source no longer has.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::anyhow;
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_core::suppression::MAX_TEXT;
use dnc_proto::v1::{
    BulkGrantExemptionsRequest, BulkRevokeExemptionsRequest, SearchExemptionsRequest, SearchExemptionsResponse,
    UploadExemptionsHeader, UploadResult,
};
use jiff::Zoned;

use super::{BATCH, Content, MAX_REJECT_BYTES, Report, UploadedFile, blocking, cause, items_of, mappings, settled};
use crate::exempt::{Exemptions, Grant};
use crate::file::RejectTable;
use crate::file::exemptions::{self, Contents, ReadOptions, Row};
use crate::file::replace::{self, ExemptionStore, LeftOut};
use crate::suppress::{Error, Outcome};

/// The limits of a file, which is kept in memory.
const MAX_ROWS: u64 = 250_000;
const MAX_BYTES: u64 = 128 << 20;

struct TenantExemptions<'a> {
    exemptions: &'a Exemptions,
    tenant: TenantId,
    /// How many exemptions this upload has withdrawn so far.
    withdrawn: AtomicU64,
}

/// Adds the withdrawals of an upload to the error that stopped it.
fn after_withdrawals(error: Error, withdrawn: u64) -> Error {
    if withdrawn == 0 {
        return error;
    }
    let done = if let Error::Stopped { done, .. } = error { done } else { 0 };
    Error::Stopped { why: format!("{}; {withdrawn} exemptions were withdrawn", cause(error)), done }
}

impl ExemptionStore for TenantExemptions<'_> {
    async fn search(&self, request: SearchExemptionsRequest) -> anyhow::Result<SearchExemptionsResponse> {
        self.exemptions.search(self.tenant, &request).await.map_err(|error| anyhow!(cause(error)))
    }

    async fn revoke(&self, request: BulkRevokeExemptionsRequest) -> anyhow::Result<usize> {
        let send = || self.exemptions.revoke_bulk(self.tenant, request.clone());
        let answer = settled(self.withdrawn.load(Ordering::Relaxed), send).await.map_err(|error| {
            if let Error::Stopped { done, .. } = error {
                self.withdrawn.store(done, Ordering::Relaxed);
            }
            anyhow!(cause(error))
        })?;
        self.withdrawn.fetch_add(answer.acknowledged(), Ordering::Relaxed);
        Ok(answer.items.iter().filter(|item| item.outcome != Outcome::Acknowledged).count())
    }
}

impl Exemptions {
    /// Grants the exemptions of a file.
    pub async fn upload(
        &self,
        tenant: TenantId,
        header: UploadExemptionsHeader,
        file: UploadedFile<impl Content>,
    ) -> Result<UploadResult, Error> {
        let store = TenantExemptions { exemptions: self, tenant, withdrawn: AtomicU64::new(0) };
        let result = self.apply_file(&store, header, file).await;
        result.map_err(|error| after_withdrawals(error, store.withdrawn.into_inner()))
    }

    async fn apply_file(
        &self,
        store: &TenantExemptions<'_>,
        header: UploadExemptionsHeader,
        file: UploadedFile<impl Content>,
    ) -> Result<UploadResult, Error> {
        let asked = read_options(&header, &file)?;
        let usual = asked.usual.clone();
        let (contents, rejects, _file) = blocking(move || {
            let (mut file, mut rejects) = (file, RejectTable::new(MAX_REJECT_BYTES));
            Ok((exemptions::read(&file.name, &mut file.content, &asked, &mut rejects)?, rejects, file))
        })
        .await?;
        let Contents { rows, first_invalid, columns, notes, fault, unreadable } = contents;
        let mut report = Report::new(columns, notes, first_invalid, rejects);
        report.result.valid = rows.len() as u64;

        let stopped = |why: anyhow::Error| Error::Stopped { why: format!("{why:#}"), done: 0 };
        // A dry run returns invalid rows. A fault that no row stands for fails it, as it would fail the upload.
        let is_preview = header.dry_run && (fault.is_none() || report.result.rejected > 0 || header.withdrawals_only);
        let (mut left_out, mut objection) = (LeftOut::default(), fault);
        if header.replace {
            left_out = replace::left_out(store, &header.source, &rows, &unreadable).await.map_err(stopped)?;
            if !header.force && objection.is_none() {
                let doubt = left_out.doubt(store, &header.source).await.map_err(stopped)?;
                objection = doubt.map(replace::suspicious);
            }
        }
        report.result.removed = left_out.count();
        if is_preview {
            report.result.diagnostics.extend(objection);
            return Ok(report.finish());
        }
        if let Some(objection) = objection.filter(|_| !header.withdrawals_only) {
            return Err(Error::File(left_out.rejection(&objection)));
        }
        // First, so that at no time more is exempt than one of the two files says.
        left_out.end(store, &header.source, &header.granted_by).await.map_err(stopped)?;
        if header.withdrawals_only {
            return Ok(report.finish());
        }
        for batch in rows.chunks(BATCH) {
            self.grant_rows(store.tenant, &header, &usual, batch, &mut report).await?;
        }
        if header.replace {
            let now = replace::left_out(store, &header.source, &rows, &unreadable).await;
            let now = now.map_err(|why| Error::Stopped { why: format!("{why:#}"), done: report.result.applied })?;
            if now.count() > 0 {
                let why =
                    "another import of this source overlapped, and left exemptions that are not in this file".into();
                return Err(Error::Stopped { why, done: report.result.applied });
            }
        }
        Ok(report.finish())
    }

    async fn grant_rows(
        &self,
        tenant: TenantId,
        header: &UploadExemptionsHeader,
        usual: &Grant,
        rows: &[Row],
        report: &mut Report,
    ) -> Result<(), Error> {
        let request = || BulkGrantExemptionsRequest {
            items: rows.iter().map(|row| row.request(usual)).collect(),
            source: header.source.clone(),
            request_id: String::new(),
            restore_withdrawn: header.restore_withdrawn,
        };
        let answer = settled(report.result.applied, || self.grant_bulk(tenant, request())).await?;
        for (row, item) in rows.iter().zip(answer.items) {
            let Outcome::Refused(why) = item.outcome else {
                report.result.applied += 1;
                continue;
            };
            *if item.kept > 0 { &mut report.result.superseded } else { &mut report.result.rejected } += 1;
            report.name(row.line, &why);
        }
        Ok(())
    }
}

fn read_options(header: &UploadExemptionsHeader, file: &UploadedFile<impl Content>) -> Result<ReadOptions, Invalid> {
    Invalid::require("source", &header.source, MAX_TEXT)?;
    Invalid::require("granted_by", &header.granted_by, MAX_ID_BYTES)?;
    if (header.force || header.withdrawals_only) && !header.replace {
        return Err(Invalid::new("replace", "is required for force and withdrawals_only"));
    }
    let usual = Grant { granted_by: header.granted_by.clone(), ground: header.ground.clone(), ..Grant::default() };
    let mut asked = ReadOptions::new(usual, header.replace.then(|| header.source.clone()), &Zoned::now());
    asked.ignored = items_of(&header.ignore_column).map(Into::into).collect();
    asked.mappings = mappings(&header.column)?;
    asked.reading = dnc_files::Options { max_bytes: file.reading.max_bytes.min(MAX_BYTES), ..file.reading.clone() };
    asked.max_rows = MAX_ROWS;
    Ok(asked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_after_withdrawals_reports_them_and_the_grants() {
        let message = after_withdrawals(Error::NotReady, 3).to_string();
        assert!(message.contains("3 exemptions were withdrawn") && !message.contains("nothing was"), "{message}");
        let stopped = Error::Stopped { why: "no leader".into(), done: 7 };
        assert!(matches!(after_withdrawals(stopped, 3), Error::Stopped { done: 7, .. }));
        assert!(matches!(after_withdrawals(Error::NotReady, 0), Error::NotReady));
    }
}
