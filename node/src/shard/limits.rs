//! Size limits for the content of commands, checked identically on every replica when a command is applied. A record
//! that is too large for the store would stop all replicas permanently, so it is rejected first. No I/O.

use std::collections::BTreeMap;

use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::{MAX_DETAILS_BYTES, MAX_TEXT_BYTES, Removal, Scope, Suppression};
use dnc_core::optouts::undo::{MAX_LISTINGS, UndoState};
use dnc_core::shard::command::ShardRejection;
use dnc_core::shard::counts::Counts;
use dnc_core::shard::job::{Job, MAX_JOB_BYTES};
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;

/// Maximum suppressions per tenant, number and registry, and maximum exemptions per tenant and number.
pub const MAX_TENANT_ENTRIES: usize = 64;

/// Maximum active suppressions and exemptions per number across all tenants. Bounds the data that a check reads and
/// sends for one number.
pub const MAX_ENTRIES_PER_NUMBER: usize = 4_096;

/// Maximum length of a version's ancestry, and of the list of versions that pruning keeps.
pub const MAX_VERSIONS: usize = 10_000;

/// Maximum number of labels in each map of a day's counters.
const MAX_LABELS: usize = 256;
const MAX_LABEL_BYTES: usize = 64;

/// No real increment is larger than this. A day with a counter above `MAX_SUM` accepts no more increments.
const MAX_INCREMENT: u64 = 1 << 40;
const MAX_SUM: u64 = 1 << 62;

/// Checks that a suppression is within the size limits and that its details, which indexes need, can be decoded.
pub fn check_suppression(suppression: &Suppression) -> Result<(), ShardRejection> {
    let scope = match &suppression.scope {
        Scope::Tenant => "",
        Scope::Brand(name) | Scope::Campaign(name) => name,
    };
    check_texts(&[scope])?;
    check_details::<SuppressionDetails>(&suppression.details)
}

/// Checks that an exemption's details are within the size limit and can be decoded.
pub fn check_exemption(exemption: &Exemption) -> Result<(), ShardRejection> {
    check_details::<ExemptionDetails>(&exemption.details)
}

/// Checks only the total size and the encoding. Routers validate the individual fields.
fn check_details<M: Message + Default>(bytes: &[u8]) -> Result<(), ShardRejection> {
    if bytes.len() > MAX_DETAILS_BYTES {
        return Err(ShardRejection::TooLarge);
    }
    M::decode(bytes).map(drop).map_err(|_| ShardRejection::InvalidDetails)
}

/// Checks the length of a removal's text fields.
pub fn check_removal(removal: &Removal) -> Result<(), ShardRejection> {
    let Removal { request: _, reason, removed_by, removed_ms: _, undo, opted_in_ms: _ } = removal;
    if matches!(undo, UndoState::Restorable { listed_by, .. } if listed_by.len() > MAX_LISTINGS) {
        return Err(ShardRejection::TooLarge);
    }
    check_texts(&[reason, removed_by])
}

/// Checks the size of the record of an import or scrub.
pub fn check_job(job: &Job) -> Result<(), ShardRejection> {
    if dnc_core::codec::encode(job).len() <= MAX_JOB_BYTES { Ok(()) } else { Err(ShardRejection::TooLarge) }
}

/// Checks that adding `increments` to a day's `totals` neither overflows nor creates too many labels.
pub fn check_increments(totals: &Counts, increments: &Counts) -> Result<(), ShardRejection> {
    let fits = labels_fit(totals, increments)
        && counter_values(increments).all(|count| count <= MAX_INCREMENT)
        && counter_values(totals).all(|sum| sum <= MAX_SUM);
    if fits { Ok(()) } else { Err(ShardRejection::TooLarge) }
}

/// Checks that a day's totals could have resulted from valid increments.
pub fn check_totals(counts: &Counts) -> Result<(), ShardRejection> {
    let fits =
        labels_fit(&Counts::default(), counts) && counter_values(counts).all(|sum| sum <= MAX_SUM + MAX_INCREMENT);
    if fits { Ok(()) } else { Err(ShardRejection::TooLarge) }
}

/// Checks the length of a list of versions.
pub fn check_versions<T>(versions: &[T]) -> Result<(), ShardRejection> {
    if versions.len() <= MAX_VERSIONS { Ok(()) } else { Err(ShardRejection::TooLarge) }
}

fn check_texts(texts: &[&str]) -> Result<(), ShardRejection> {
    if texts.iter().all(|text| text.len() <= MAX_TEXT_BYTES) { Ok(()) } else { Err(ShardRejection::TooLarge) }
}

/// Whether the labels stay within the count and length limits after `increments` is added.
fn labels_fit(totals: &Counts, increments: &Counts) -> bool {
    let fit = |labels: &BTreeMap<String, u64>, increments: &BTreeMap<String, u64>, limit| {
        let new = increments.keys().filter(|label| !labels.contains_key(*label)).count();
        labels.len() + new <= limit && increments.keys().all(|label| label.len() <= MAX_LABEL_BYTES)
    };
    fit(&totals.unknown, &increments.unknown, MAX_LABELS)
        && fit(&totals.reasons, &increments.reasons, MAX_LABELS)
        && fit(&totals.gate, &increments.gate, MAX_LABELS + dnc_core::catalog::MAX_REGISTRIES)
        && fit(&totals.hours, &increments.hours, dnc_core::shard::counts::HourlyCounter::MAX_KEYS)
}

fn counter_values(counts: &Counts) -> impl Iterator<Item = u64> + '_ {
    let Counts {
        checks,
        clear,
        listed,
        unknown,
        reasons,
        exempted,
        errors,
        micros,
        requests,
        suppressions_added,
        suppressions_removed,
        gate,
        hours,
    } = counts;
    let scalars = [checks, clear, listed, exempted, errors, micros, requests, suppressions_added, suppressions_removed];
    scalars
        .into_iter()
        .chain(unknown.values())
        .chain(reasons.values())
        .chain(gate.values())
        .chain(hours.values())
        .copied()
}

#[cfg(test)]
mod tests {
    use dnc_consensus::PAIR_BYTES_MAX;
    use dnc_core::base::ids::{RequestId, TenantId, VersionId};
    use dnc_core::codec;
    use dnc_core::optouts::exemption::Basis;
    use dnc_core::optouts::suppression::Origin;
    use dnc_core::shard::command::SealSummary;

    use super::super::versions::{VersionMeta, VersionPhase};
    use super::*;

    fn longest_text() -> String {
        "x".repeat(MAX_TEXT_BYTES)
    }

    /// Returns encoded details that are exactly `bytes` long.
    fn details(bytes: usize) -> Vec<u8> {
        let encode =
            |length| SuppressionDetails { notes: "x".repeat(length), ..SuppressionDetails::default() }.encode_to_vec();
        let details = encode(bytes - (encode(bytes).len() - bytes));
        assert_eq!(details.len(), bytes);
        details
    }

    /// The largest valid suppression.
    fn largest() -> Suppression {
        Suppression {
            scope: Scope::Brand(longest_text()),
            expires_ms: Some(u64::MAX),
            details: details(MAX_DETAILS_BYTES),
            ..Suppression::new(RequestId(u128::MAX), TenantId(u32::MAX), Origin::Company, u64::MAX)
        }
    }

    fn largest_removal() -> Removal {
        Removal {
            request: Some(RequestId(u128::MAX)),
            reason: longest_text(),
            removed_by: longest_text(),
            removed_ms: u64::MAX,
            undo: UndoState::Final,
            opted_in_ms: None,
        }
    }

    #[test]
    fn largest_valid_records_fit_in_store() {
        let (largest, removal) = (largest(), largest_removal());
        assert_eq!((check_suppression(&largest), check_removal(&removal)), (Ok(()), Ok(())));
        assert!(codec::encode(&(&largest, &removal)).len() < PAIR_BYTES_MAX / 64);

        let exemption = Exemption {
            id: RequestId(u128::MAX),
            tenant: TenantId(u32::MAX),
            basis: Basis::WrittenConsent,
            since: jiff::civil::date(9_999, 12, 31),
            expires_ms: Some(u64::MAX),
            granted_ms: u64::MAX,
            details: details(MAX_DETAILS_BYTES),
            import: None,
        };
        assert_eq!(check_exemption(&exemption), Ok(()));
        assert!(codec::encode(&(&exemption, Some(&removal))).len() < PAIR_BYTES_MAX / 64);

        let ancestry = vec![VersionId(u64::MAX); MAX_VERSIONS];
        assert_eq!(check_versions(&ancestry), Ok(()));
        let summary = SealSummary { checksum: u64::MAX, numbers: u64::MAX };
        let meta = VersionMeta { ancestry, state: VersionPhase::Sealed(summary) };
        assert!(codec::encode(&meta).len() < PAIR_BYTES_MAX / 4);

        let labels = (0..MAX_LABELS).map(|i| (format!("{i:0>MAX_LABEL_BYTES$}"), MAX_SUM)).collect::<BTreeMap<_, _>>();
        let full = Counts { unknown: labels.clone(), reasons: labels, checks: MAX_SUM, ..Counts::default() };
        assert_eq!(check_increments(&full, &Counts::default()), Ok(()));
        assert!(codec::encode(&full).len() < PAIR_BYTES_MAX / 64);
    }

    #[test]
    fn oversized_input_is_rejected() {
        let long = Suppression { details: details(MAX_DETAILS_BYTES + 1), ..largest() };
        assert_eq!(check_suppression(&long), Err(ShardRejection::TooLarge));
        let malformed = Suppression { details: vec![255], ..largest() };
        assert_eq!(check_suppression(&malformed), Err(ShardRejection::InvalidDetails));
        let scope = Suppression { scope: Scope::Campaign("x".repeat(MAX_TEXT_BYTES + 1)), ..largest() };
        assert_eq!(check_suppression(&scope), Err(ShardRejection::TooLarge));
        assert_eq!(
            check_removal(&Removal { reason: "x".repeat(MAX_TEXT_BYTES + 1), ..largest_removal() }),
            Err(ShardRejection::TooLarge)
        );
        assert_eq!(check_versions(&[(); MAX_VERSIONS + 1]), Err(ShardRejection::TooLarge));
    }

    #[test]
    fn counter_overflow_and_excess_labels_are_rejected() {
        let totals = Counts { checks: MAX_SUM, ..Counts::default() };
        let mut increments = Counts { checks: MAX_INCREMENT, ..Counts::default() };
        assert_eq!(check_increments(&totals, &increments), Ok(()));
        increments.micros = MAX_INCREMENT + 1;
        assert_eq!(check_increments(&totals, &increments), Err(ShardRejection::TooLarge));
        let over = Counts { listed: MAX_SUM + 1, ..Counts::default() };
        assert_eq!(check_increments(&over, &Counts::default()), Err(ShardRejection::TooLarge));
        let labels = (0..=MAX_LABELS).map(|i| (i.to_string(), 1)).collect();
        assert_eq!(
            check_increments(&totals, &Counts { reasons: labels, ..Counts::default() }),
            Err(ShardRejection::TooLarge)
        );
        let label = BTreeMap::from([("x".repeat(MAX_LABEL_BYTES + 1), 1)]);
        assert_eq!(
            check_increments(&totals, &Counts { unknown: label, ..Counts::default() }),
            Err(ShardRejection::TooLarge)
        );
    }
}
