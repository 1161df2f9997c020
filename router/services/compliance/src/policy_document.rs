//! The company's written DNC policy, which 16 CFR 310.4(b)(3)(i) requires. It is kept in the audit log, so that each version
//! has a proof and lasts as long as the other records.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_audit::archive::{Log, ScanScope};
use dnc_audit::search::CATCH_UP_TIMEOUT;
use dnc_audit::{JOB_TIMEOUT, convert, filter};
use dnc_clock::format_rfc3339;
use dnc_cluster::actor;
use dnc_cluster::shares::Account;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::TenantId;
use dnc_core::hex;
use dnc_proof::entry::RecordKind;
use dnc_proof::facts::RecordOutcome;
use dnc_proof::merkle::sha256;
use dnc_proto::v1;
use jiff::civil::Date;
use tokio::time::Instant;

use crate::violations::events::{decode_outcomes, timed_outcomes};
use crate::{ComplianceService, Error};

/// Written once all parts are replicated.
pub const STORED: &str = "policy_document_stored";
const PART: &str = "policy_document_part";
/// In Base64, this fits the default limit of a REST request.
pub const MAX_DOCUMENT_BYTES: usize = 700 << 10;
/// A multiple of 3, so that the Base64 of the parts can be joined.
const PART_BYTES: usize = 24 << 10;

/// Versions sort by their dates, and then by when they were stored.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DocumentVersion {
    date: Date,
    stored_ms: u64,
    file_name: String,
    sha256: String,
    author: String,
}

impl DocumentVersion {
    pub fn from_record(stored_ms: u64, outcome: &RecordOutcome) -> Option<Self> {
        let date = outcome.detail("date").parse().ok().filter(|_| outcome.event == STORED)?;
        let [file_name, sha256, author] = ["file", "sha256", "added_by"].map(|name| outcome.detail(name).into());
        Some(Self { date, stored_ms, file_name, sha256, author })
    }

    pub fn in_effect(versions: &[Self], day: Date) -> Option<&Self> {
        versions.iter().filter(|version| version.date <= day).max()
    }

    pub fn to_proto(&self) -> v1::PolicyDocument {
        v1::PolicyDocument {
            file_name: self.file_name.clone(),
            date: self.date.to_string(),
            sha256: self.sha256.clone(),
            stored_at: format_rfc3339(self.stored_ms),
            stored_by: self.author.clone(),
            content: String::new(),
        }
    }
}

impl ComplianceService {
    pub async fn store_policy_document(
        &self,
        tenant: TenantId,
        request: v1::StorePolicyDocumentRequest,
        deadline: Instant,
    ) -> Result<v1::PolicyDocument, Error> {
        InvalidField::require("file_name", &request.file_name, MAX_ID_BYTES)?;
        InvalidField::check_len("stored_by", &request.stored_by, MAX_ID_BYTES)?;
        let content = STANDARD.decode(&request.content).ok();
        let content = content
            .filter(|content| (1..=MAX_DOCUMENT_BYTES).contains(&content.len()))
            .ok_or_else(|| InvalidField::new("content", "must be a file of 1 byte to 700 KiB, in Base64"))?;
        let (actor, date) = (actor::current(), filter::parse_date("date", &request.date)?);
        let (file_name, author) = (request.file_name, request.stored_by);
        let version =
            DocumentVersion { date, stored_ms: actor.at_ms, file_name, sha256: hex(&sha256(&content)), author };
        let mut parts = self.start_records(actor.clone(), None)?;
        for (index, part) in content.chunks(PART_BYTES).enumerate() {
            let outcome = RecordOutcome::new(PART).with("sha256", &version.sha256).with("part", index);
            parts.add_change(None, "", outcome.with("content", STANDARD.encode(part)));
        }
        self.write_records(tenant, parts, deadline).await?;
        let mut last = self.start_records(actor, None)?;
        let outcome = RecordOutcome::new(STORED).with("date", date).with("sha256", &version.sha256);
        last.add_change(None, "", outcome.with("file", &version.file_name).with("added_by", &version.author));
        self.write_records(tenant, last, deadline).await?;
        Ok(version.to_proto())
    }

    pub async fn policy_document(
        &self,
        tenant: TenantId,
        request: v1::GetPolicyDocumentRequest,
    ) -> Result<v1::PolicyDocument, Error> {
        let day = if request.date.is_empty() { Date::MAX } else { filter::parse_date("date", &request.date)? };
        let work = async {
            let dir = convert::archive_dir(&self.cluster.snapshot().catalog, Some(tenant))?;
            let (log, _) = self.audit.prepare_read(&dir, "policy", Instant::now() + CATCH_UP_TIMEOUT).await?;
            let changes = |days| ScanScope::new(&dir, days, Some(RecordKind::Changes));
            let (mut versions, mut parts) = (Vec::new(), BTreeMap::<u32, String>::new());
            self.visit_changes(&log, changes(Date::MIN..=Date::MAX), |at_ms, outcome| {
                versions.extend(DocumentVersion::from_record(at_ms, outcome))
            })
            .await?;
            let version = DocumentVersion::in_effect(&versions, day).ok_or(Error::NoPolicyDocument)?;
            let stored_on = dnc_clock::utc_date(version.stored_ms);
            self.visit_changes(&log, changes(stored_on..=stored_on), |_, outcome| {
                if outcome.event == PART && outcome.detail("sha256") == version.sha256 {
                    parts.extend(outcome.detail("part").parse().map(|index| (index, outcome.detail("content").into())));
                }
            })
            .await?;
            let content = String::from_iter(parts.into_values());
            let is_whole = STANDARD.decode(&content).is_ok_and(|bytes| hex(&sha256(&bytes)) == version.sha256);
            is_whole
                .then(|| v1::PolicyDocument { content, ..version.to_proto() })
                .ok_or(Error::IncompletePolicyDocument)
        };
        self.audit.run_job(self.audit.acquire_slot(Account::Tenant(tenant))?, JOB_TIMEOUT, work).await
    }

    async fn visit_changes(
        &self,
        log: &Arc<Log>,
        scope: ScanScope,
        mut visit: impl FnMut(u64, &RecordOutcome) + Send,
    ) -> Result<(), Error> {
        let mut blocks = self.audit.scan(log, scope).await?;
        while let Some((_, Some(block))) = blocks.next().await? {
            timed_outcomes(&block, &decode_outcomes(&block)).for_each(|(at_ms, outcome)| visit(at_ms, outcome));
        }
        Ok(())
    }
}
