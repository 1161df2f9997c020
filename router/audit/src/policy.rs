//! How the log stands, and what tenants and operators decide about it.

use dnc_clock::time;
use dnc_cluster::decide::{self, ChangeError, RETRIES};
use dnc_core::audit::{Policy, Recording};
use dnc_core::catalog::{Catalog, Change, Refusal};
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_proto::v1;

use crate::archiver::head::Head;
use crate::{Audit, Error};

/// The longest time that records can be kept: a hundred years.
const MAX_DAYS: u32 = 36_500;

// === impl Audit ===

impl Audit {
    /// Whether a log is open, and a tenant's policy.
    pub async fn status(&self, tenant: TenantId) -> Result<v1::AuditStatus, Error> {
        let known = self.cluster.known();
        let (audit, tenant) = (&known.catalog.audit, known.catalog.tenants.get(&tenant).ok_or(Error::NotReady)?);
        let mut status = v1::AuditStatus {
            open: audit.log.is_some(),
            public_key: audit.log.as_ref().map(|log| log.key.clone()).unwrap_or_default(),
            waiting_changes: audit.waiting.len() as u64,
            has_archive: self.has_archive(),
            problem: self.archiver.as_ref().map(|archiver| archiver.problem()).unwrap_or_default(),
            tenant: tenant.name.clone(),
            policy: Some(shown(&tenant.audit)),
            ..v1::AuditStatus::default()
        };
        if status.open {
            match Head::read(&self.cluster).await {
                Ok(Head { drained_ms: 0, .. }) => {}
                Ok(head) => (status.entries, status.archived_at) = (head.tree.size, time(head.drained_ms)),
                Err(why) => status.problem = why.to_string(),
            }
        }
        Ok(status)
    }

    /// Changes a tenant's policy. When it answers, no router goes by the one before.
    pub async fn set_policy(
        &self,
        tenant: TenantId,
        asked: v1::SetAuditPolicyRequest,
    ) -> Result<v1::AuditPolicy, Error> {
        let (deadline, mut retries) = (decide::deadline(), 0);
        loop {
            // What is left out stays as it is now, and not as this router knew it.
            let (_, known) = decide::propose(&self.cluster, &Change::Read, deadline).await?;
            let (edition, policy) = changed(&known.catalog, tenant, &asked)?;
            let answer = shown(&policy);
            match decide::decide(&self.cluster, &Change::SetAuditPolicy { tenant, edition, policy }, deadline).await {
                Err(ChangeError::Refused(Refusal::Edited)) if retries < RETRIES => retries += 1,
                decided => return Ok(decided.map(|_| answer)?),
            }
        }
    }

    /// Closes the log.
    pub async fn close(&self, tenant: TenantId) -> Result<v1::AuditStatus, Error> {
        if self.cluster.known().catalog.audit.log.is_some() {
            decide::propose(&self.cluster, &Change::CloseAudit, decide::deadline()).await?;
        }
        self.status(tenant).await
    }
}

/// A tenant's edition, and its policy as it is asked for.
fn changed(catalog: &Catalog, tenant: TenantId, asked: &v1::SetAuditPolicyRequest) -> Result<(u64, Policy), Error> {
    let tenant = catalog.tenants.get(&tenant).ok_or(Error::NotReady)?;
    let mut policy = tenant.audit.clone();
    if !asked.recording.is_empty() {
        let known = Recording::ALL.into_iter().find(|known| known.as_str() == asked.recording);
        policy.recording = known.ok_or_else(|| Invalid::new("recording", "must be off, best_effort or strict"))?;
    }
    if let Some(hold) = &asked.hold {
        Invalid::limit("hold", hold, MAX_ID_BYTES)?;
        policy.hold = Some(hold.clone()).filter(|hold| !hold.is_empty());
    }
    let mut shortens = false;
    for (field, days, kept) in [
        ("keep_checks_days", asked.keep_checks_days, &mut policy.keep_checks),
        ("keep_changes_days", asked.keep_changes_days, &mut policy.keep_changes),
        ("keep_calls_days", asked.keep_calls_days, &mut policy.keep_calls),
    ] {
        let days = match days {
            0 => continue,
            1..=MAX_DAYS => days as u16,
            _ => return Err(Invalid::new(field, format!("must be 1 to {MAX_DAYS}")).into()),
        };
        shortens |= days < std::mem::replace(kept, days);
    }
    if shortens && !asked.shorten { Err(Error::Shortens) } else { Ok((tenant.edition, policy)) }
}

fn shown(policy: &Policy) -> v1::AuditPolicy {
    v1::AuditPolicy {
        recording: policy.recording.as_str().into(),
        keep_checks_days: policy.keep_checks.into(),
        keep_changes_days: policy.keep_changes.into(),
        keep_calls_days: policy.keep_calls.into(),
        hold: policy.hold.clone().unwrap_or_default(),
    }
}
