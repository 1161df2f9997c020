//! Adds list imports to the import history of the registry's owner, or of the default tenant for a shared registry.
//!
//! The receipt of a full list identifies its numbers, so that it is recognized after its version has been deleted. A held
//! list has a record too, which its activation copies.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{TenantId, VersionId};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::number::area::Area;
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_core::registry::{Coverage, Registry};
use dnc_core::shard::job::HELD_PREFIX;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_history::{History, RECORD_TIMEOUT};
use dnc_proto::v1;
use jiff::civil::Date;

use super::read::{Entries, ParsedLists};
use super::scope::area_checksums;

/// The time limit for reading all receipts of a registry.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// By area code, the checksum of a full list's numbers and the list's date.
pub type ListReceipt = BTreeMap<String, (u64, Date)>;

pub fn receipt(lists: &ParsedLists, coverage: &Coverage) -> ListReceipt {
    let Entries::Full(blocks) = &lists.entries else { return ListReceipt::new() };
    let entry = |(area, checksum): (Area, u64)| Some((area.to_string(), (checksum, coverage.source(area)?.list_date)));
    area_checksums(blocks).into_iter().filter_map(entry).collect()
}

/// Records an import that is active or held. Returns a warning if that fails.
pub async fn write(
    cluster: &SharedCluster,
    registry: &Registry,
    result: &v1::ImportResult,
    receipt: &ListReceipt,
    is_held: bool,
) -> Vec<Diagnostic> {
    let names = Vec::from_iter(result.files.iter().map(|file| file.name.as_str())).join(", ");
    let start = v1::StartImportRecordRequest {
        kind: "list".into(),
        file_name: names[..names.floor_char_boundary(MAX_TEXT_BYTES)].into(),
        sha256: if let [file] = result.files.as_slice() { file.sha256.clone() } else { String::new() },
        source: source(registry, result.version, is_held),
        ..Default::default()
    };
    let counts = [
        ("processed", result.processed),
        ("added", result.added),
        ("removed", result.dropped),
        ("rejected", result.failed),
    ];
    let prefix = if is_held { HELD_PREFIX } else { "" };
    let counts = counts.map(|(name, count)| v1::ImportCount { name: [prefix, name].concat(), count }).into();
    let receipt = serde_json::to_string(receipt).ok().filter(|_| !receipt.is_empty()).unwrap_or_default();
    let job = (start, v1::FinishImportRecordRequest { counts, receipt, ..Default::default() });
    let history = History::new(cluster.clone(), RECORD_TIMEOUT);
    history.record(owner(registry), job).await.diagnostics
}

/// Records that a held version is now active. Returns a warning if that fails.
pub async fn write_activation(cluster: &SharedCluster, registry: &Registry, version: VersionId) -> Vec<Diagnostic> {
    let (history, held) = (History::new(cluster.clone(), RECORD_TIMEOUT), source(registry, version.0, true));
    let details = match history.list_imports(owner(registry), |source| source == held).await {
        Ok(jobs) => jobs.into_iter().next().map(|job| job.details),
        Err(error) => {
            let message = format!("this list is active, but its activation has no history record: {error}");
            return vec![reason!("import_not_recorded").warning(message)];
        }
    };
    // A list that was held below feature level 6 has no record.
    let Some(details) = details else { return Vec::new() };
    let start = v1::StartImportRecordRequest {
        kind: "list".into(),
        file_name: details.file_name,
        sha256: details.sha256,
        source: source(registry, version.0, false),
        ..Default::default()
    };
    let applied = |(name, count): (String, u64)| v1::ImportCount { name: name.replace(HELD_PREFIX, ""), count };
    let counts = details.counts.into_iter().map(applied).collect();
    let finish = v1::FinishImportRecordRequest { counts, receipt: details.receipt, ..Default::default() };
    history.record(owner(registry), (start, finish)).await.diagnostics
}

/// The receipts of the registry's latest full lists that were active, and of those that were held.
pub async fn read_receipts(
    cluster: &SharedCluster,
    registry: &Registry,
) -> Result<[Vec<ListReceipt>; 2], dnc_history::Error> {
    let (history, prefixes) =
        (History::new(cluster.clone(), READ_TIMEOUT), [false, true].map(|is_held| source(registry, "", is_held)));
    let jobs = history
        .list_imports(owner(registry), |source| prefixes.iter().any(|prefix| source.starts_with(prefix)))
        .await?;
    Ok(prefixes.map(|prefix| {
        let jobs = jobs.iter().filter(|job| job.details.source.starts_with(&prefix));
        jobs.filter_map(|job| serde_json::from_str(&job.details.receipt).ok()).collect()
    }))
}

fn owner(registry: &Registry) -> TenantId {
    registry.owner.unwrap_or(DEFAULT_TENANT_ID)
}

fn source(registry: &Registry, version: impl std::fmt::Display, is_held: bool) -> String {
    format!("{}, {}version {version}", registry.name, if is_held { "held " } else { "" })
}
