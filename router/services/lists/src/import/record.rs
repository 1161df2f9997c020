//! Adds list imports to the import history of the registry's owner, or of the default tenant for a shared registry.
//!
//! The receipt of a full list identifies its numbers, so that it is recognized after its version has been deleted.

use std::collections::BTreeMap;

use dnc_cluster::SharedCluster;
use dnc_core::area::Area;
use dnc_core::registry::{Coverage, Registry};
use dnc_core::suppression::MAX_TEXT_BYTES;
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_diagnostic::Diagnostic;
use dnc_optouts::history::{History, RECORD_TIMEOUT};
use dnc_proto::v1;
use jiff::civil::Date;

use super::read::{Entries, ParsedLists};
use super::scope::area_checksums;

/// By area code, the checksum of a full list's numbers and the list's date.
pub type ListReceipt = BTreeMap<String, (u64, Date)>;

pub fn receipt(lists: &ParsedLists, coverage: &Coverage) -> ListReceipt {
    let Entries::Full(blocks) = &lists.entries else { return ListReceipt::new() };
    let entry = |(area, checksum): (Area, u64)| Some((area.to_string(), (checksum, coverage.source(area)?.list_date)));
    area_checksums(blocks).into_iter().filter_map(entry).collect()
}

/// Records an import that is active. Returns a warning if that fails.
pub async fn write(
    cluster: &SharedCluster,
    registry: &Registry,
    result: &v1::ImportResult,
    receipt: &ListReceipt,
) -> Vec<Diagnostic> {
    let names = Vec::from_iter(result.files.iter().map(|file| file.name.as_str())).join(", ");
    let start = v1::StartImportRecordRequest {
        kind: "list".into(),
        file_name: names[..names.floor_char_boundary(MAX_TEXT_BYTES)].into(),
        sha256: if let [file] = result.files.as_slice() { file.sha256.clone() } else { String::new() },
        source: format!("{}{}", source_prefix(registry), result.version),
        ..Default::default()
    };
    let counts = [
        ("processed", result.processed),
        ("added", result.added),
        ("removed", result.dropped),
        ("rejected", result.failed),
    ];
    let counts = counts.map(|(name, count)| v1::ImportCount { name: name.into(), count }).into();
    let receipt = serde_json::to_string(receipt).ok().filter(|_| !receipt.is_empty()).unwrap_or_default();
    let job = (start, v1::FinishImportRecordRequest { counts, receipt, ..Default::default() });
    let history = History::new(cluster.clone(), RECORD_TIMEOUT);
    history.record(registry.owner.unwrap_or(DEFAULT_TENANT_ID), job).await.diagnostics
}

/// The receipts of the registry's latest full lists.
pub async fn read_receipts(
    cluster: &SharedCluster,
    registry: &Registry,
) -> Result<Vec<ListReceipt>, dnc_optouts::suppress::Error> {
    let history = History::new(cluster.clone(), RECORD_TIMEOUT);
    let texts = history.list_receipts(registry.owner.unwrap_or(DEFAULT_TENANT_ID), &source_prefix(registry)).await?;
    Ok(texts.iter().filter_map(|text| serde_json::from_str(text).ok()).collect())
}

fn source_prefix(registry: &Registry) -> String {
    format!("{}, version ", registry.name)
}
