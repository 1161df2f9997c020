//! Encodes opt-outs, exemptions, counters and jobs as JSON Lines. Each line has the tenant's name and the entry in its
//! REST form, so that a backup is readable without dnc.
//!
//! In that form, an opt-out is a `Suppression`, and `ground` is an exemption's legal basis.

use std::collections::BTreeMap;

use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::repeat::Repeats;
use dnc_core::optouts::suppression::Removal;
use dnc_core::optouts::undo::UndoState;
use dnc_core::shard::counts::Counts;
use dnc_core::shard::job::Job;
use dnc_core::shard::query::SuppressionEntry;
use dnc_core::shard::record::{Record, Table};
use dnc_proto::v1;
use jiff::civil::Date;
use prost::Message;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::deactivations::DeactivationLine;
use dnc_core::base::failure::InvalidField;
use dnc_optouts::exempt;
use dnc_optouts::suppress::{entry_to_proto, parse_number, parse_time, read_entry, request_id_or_new};

/// Maps tenant and registry IDs to names and back, to encode and decode backup lines.
#[derive(Clone, Debug, Default)]
pub struct NameMap {
    tenants: BTreeMap<TenantId, String>,
    registries: BTreeMap<RegistryId, String>,
    tenant_ids: BTreeMap<String, TenantId>,
    registry_ids: BTreeMap<String, RegistryId>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<T> {
    tenant: String,
    entry: T,
    /// The import that added the entry, from feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    import: Option<RequestId>,
    /// The undo state of the entry's removal, from feature level 6.
    #[serde(default, skip_serializing_if = "UndoState::is_final")]
    undo: UndoState,
    /// The later imports that had the opt-out too, from feature level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    repeats: Option<Box<Repeats>>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DailyCounts {
    day: Date,
    counts: Counts,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct NumberAnswers {
    phone_number: String,
    answers: dnc_core::optouts::reassigned::AnswerLog,
    /// Further numbers with these answers, each as its difference from the one before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    steps: Vec<u64>,
}

// === impl NameMap ===

impl NameMap {
    /// Builds the map from a catalog's tenants and registries.
    pub fn from_catalog(catalog: &Catalog) -> Self {
        let tenants = catalog.tenants.values().map(|tenant| (tenant.id, tenant.name.clone()));
        let registries = catalog.registries.values().map(|registry| (registry.id, registry.name.clone()));
        Self::new(tenants.collect(), registries.collect())
    }

    /// Builds the map, including the reverse lookups.
    pub fn new(tenants: BTreeMap<TenantId, String>, registries: BTreeMap<RegistryId, String>) -> Self {
        let tenant_ids = tenants.iter().map(|(id, name)| (name.clone(), *id)).collect();
        let registry_ids = registries.iter().map(|(id, name)| (name.clone(), *id)).collect();
        Self { tenants, registries, tenant_ids, registry_ids }
    }

    /// Whether the map contains the record's tenant and registry.
    pub fn can_resolve(&self, record: &Record) -> bool {
        self.tenants.contains_key(&record.tenant())
            && !matches!(record, Record::Suppression { registry, .. } if !self.registries.contains_key(registry))
    }

    /// Gives an entry the IDs that its tenant and registry have in `target`, another cluster. `None` if `target` lacks
    /// either name.
    pub fn translate(&self, mut record: Record, target: &NameMap) -> Option<Record> {
        let tenant = *target.tenant_ids.get(self.tenants.get(&record.tenant())?)?;
        match &mut record {
            Record::Suppression { registry, suppression, .. } => {
                (*registry, suppression.tenant) = (*target.registry_ids.get(self.registries.get(registry)?)?, tenant);
            }
            Record::Exemption { exemption, .. } => exemption.tenant = tenant,
            Record::Counts { tenant: owner, .. } | Record::Answers { tenant: owner, .. } => *owner = tenant,
            Record::Job(job) => job.tenant = tenant,
        }
        Some(record)
    }

    /// Encodes a record as a newline-terminated line. Returns `None` if its tenant or registry is unknown, which means
    /// that the record is newer than the catalog that the names came from.
    pub fn encode_line(&self, record: Record) -> Option<Vec<u8>> {
        self.encode(record, Vec::new())
    }

    pub fn encode_deactivations(&self, line: DeactivationLine) -> Option<Vec<u8>> {
        self.encode(line.first, line.steps)
    }

    fn encode(&self, mut record: Record, steps: Vec<u64>) -> Option<Vec<u8>> {
        let tenant = self.tenants.get(&record.tenant())?.clone();
        let undo = record.removal_mut().and_then(|removal| Some(removal.as_ref()?.undo.clone())).unwrap_or_default();
        Some(match record {
            Record::Suppression { number, registry, suppression, removal } => {
                let (name, import) = (self.registries.get(&registry)?, suppression.import);
                let repeats = suppression.repeats.clone();
                let entry = SuppressionEntry { sort_key: Vec::new(), number, registry, suppression, removal };
                to_json_line(&Line { tenant, entry: entry_to_proto(entry, name), import, undo, repeats })
            }
            Record::Exemption { number, exemption, removal } => {
                let import = exemption.import;
                to_json_line(&Line {
                    tenant,
                    import,
                    undo,
                    repeats: None,
                    entry: exempt::exemption_to_proto(number, exemption, removal),
                })
            }
            Record::Counts { tenant: _, day, counts } => to_json_line(&Line {
                tenant,
                entry: DailyCounts { day, counts: *counts },
                import: None,
                undo,
                repeats: None,
            }),
            Record::Answers { number, answers, .. } => to_json_line(&Line {
                tenant,
                entry: NumberAnswers { phone_number: number.to_string(), answers, steps },
                import: None,
                undo,
                repeats: None,
            }),
            Record::Job(job) => to_json_line(&Line { tenant, entry: job, import: None, undo, repeats: None }),
        })
    }

    /// Decodes one line of `table`. Active and removed opt-outs have separate tables. The error never quotes the line.
    pub fn decode_records(&self, table: Table, line: &[u8]) -> Result<Vec<Record>, String> {
        let mut steps = Vec::new();
        let record = match table {
            Table::Active | Table::Removed => {
                let Line { tenant, mut entry, import, undo, repeats }: Line<v1::Suppression> = parse(line)?;
                let removal = entry.removal.take().map(parse_removal).transpose().map_err(error_message)?;
                let registry =
                    *self.registry_ids.get(&entry.registry).ok_or("the entry's registry is not in the catalog")?;
                let (number, mut suppression) = read_entry(entry, self.tenant_id(&tenant)?).map_err(error_message)?;
                (suppression.import, suppression.repeats) = (import, repeats);
                let removal = removal.map(|removal| Removal { undo, ..removal });
                Record::Suppression { number, registry, suppression, removal }
            }
            Table::Exemptions => {
                let Line { tenant, entry, import, undo, .. }: Line<v1::Exemption> = parse(line)?;
                let (number, exemption, removal) =
                    parse_exemption(entry, self.tenant_id(&tenant)?).map_err(error_message)?;
                let removal = removal.map(|removal| Removal { undo, ..removal });
                Record::Exemption { number, exemption: Exemption { import, ..exemption }, removal }
            }
            Table::Answers => {
                let Line { tenant, entry, .. }: Line<NumberAnswers> = parse(line)?;
                let number = parse_number(&entry.phone_number).map_err(error_message)?;
                steps = entry.steps;
                Record::Answers { tenant: self.tenant_id(&tenant)?, number, answers: entry.answers }
            }
            Table::Jobs => {
                let Line { tenant, entry, .. }: Line<Job> = parse(line)?;
                Record::Job(Box::new(Job { tenant: self.tenant_id(&tenant)?, ..entry }))
            }
            Table::Counts => {
                let Line { tenant, entry: DailyCounts { day, counts }, .. }: Line<DailyCounts> = parse(line)?;
                Record::Counts { tenant: self.tenant_id(&tenant)?, day, counts: Box::new(counts) }
            }
        };
        let matches_table = match (table, &record) {
            (Table::Active, Record::Suppression { removal, .. }) => removal.is_none(),
            (Table::Removed, Record::Suppression { removal, .. }) => removal.is_some(),
            _ => true,
        };
        if !matches_table {
            return Err("the entry belongs to another table".into());
        }
        DeactivationLine { first: record, steps }.into_records().ok_or_else(|| "a step leads to no phone number".into())
    }

    fn tenant_id(&self, name: &str) -> Result<TenantId, String> {
        self.tenant_ids.get(name).copied().ok_or_else(|| "the entry's tenant is not in the catalog".into())
    }
}

fn parse_exemption(
    mut proto: v1::Exemption,
    tenant: TenantId,
) -> Result<(PhoneNumber, Exemption, Option<Removal>), InvalidField> {
    let basis: Basis = proto.ground.parse().map_err(|error| InvalidField::new("ground", format!("{error}")))?;
    let since: Date = proto.since.parse().map_err(|_| InvalidField::new("since", "must be a date"))?;
    let expires = Some(proto.expires_at.as_str()).filter(|text| !text.is_empty());
    let exemption = Exemption {
        id: request_id_or_new(&proto.exemption_id)?,
        tenant,
        basis,
        since,
        expires_ms: expires.map(|text| parse_time("expires_at", text)).transpose()?,
        granted_ms: parse_time("granted_at", &proto.granted_at)?,
        details: proto.take_details().encode_to_vec(),
        import: None,
    };
    Ok((parse_number(&proto.phone_number)?, exemption, proto.removal.map(parse_removal).transpose()?))
}

fn parse_removal(proto: v1::Removal) -> Result<Removal, InvalidField> {
    let request = Some(proto.request_id.as_str()).filter(|id| !id.is_empty());
    Ok(Removal {
        request: request.map(request_id_or_new).transpose()?,
        reason: proto.reason,
        removed_by: proto.removed_by,
        removed_ms: parse_time("removed_at", &proto.removed_at)?,
        opted_in_ms: Some(proto.opted_in_at.as_str())
            .filter(|text| !text.is_empty())
            .map(|text| parse_time("opted_in_at", text))
            .transpose()?,
        undo: UndoState::Final,
    })
}

fn parse<T: DeserializeOwned>(line: &[u8]) -> Result<T, String> {
    serde_json::from_slice(line).map_err(|error| format!("invalid entry at column {}", error.column()))
}

fn to_json_line(line: &impl Serialize) -> Vec<u8> {
    let mut bytes = serde_json::to_vec(line).expect("strings, numbers and maps always serialize to JSON");
    bytes.push(b'\n');
    bytes
}

fn error_message(error: InvalidField) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use dnc_core::optouts::suppression::{Origin, Scope, Suppression};
    use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
    use jiff::civil::date;
    use proptest::prelude::*;

    use super::*;

    impl NameMap {
        pub(crate) fn decode_line(&self, table: Table, line: &[u8]) -> Result<Record, String> {
            self.decode_records(table, line).map(|mut records| records.remove(0))
        }
    }

    const MAX_TIME_MS: u64 = 200_000_000_000_000;

    fn names() -> NameMap {
        let tenants = BTreeMap::from([(TenantId(1), "default".into()), (TenantId(7), "acme".into())]);
        NameMap::new(tenants, BTreeMap::from([(RegistryId(2), "internal".into())]))
    }

    fn arb_number() -> impl Strategy<Value = PhoneNumber> {
        (0u64..100).prop_map(|suffix| PhoneNumber::from_u64(12_015_550_100 + suffix).expect("a number"))
    }

    fn arb_removal() -> impl Strategy<Value = Removal> {
        (proptest::option::of(any::<u128>()), "\\PC{0,20}", "\\PC{0,20}", 0..MAX_TIME_MS).prop_map(
            |(request, reason, removed_by, removed_ms)| Removal {
                request: request.map(RequestId),
                undo: if removed_ms % 3 == 0 { UndoState::Undone } else { UndoState::after(request.map(RequestId)) },
                reason,
                removed_by,
                removed_ms,
                opted_in_ms: None,
            },
        )
    }

    fn arb_suppression() -> impl Strategy<Value = Record> {
        let texts = ("\\PC{0,20}", "\\PC{0,20}", "[\\x00-\\x7f]{0,20}");
        let scope = prop_oneof![
            Just(Scope::Tenant),
            "[a-z]{1,9} x".prop_map(Scope::Brand),
            "[a-z]{1,9}".prop_map(Scope::Campaign)
        ];
        let times = (0..MAX_TIME_MS, proptest::option::of(0..MAX_TIME_MS), 0..MAX_TIME_MS);
        let metadata = proptest::collection::btree_map("\\PC{0,5}", "\\PC{0,5}", 0..3);
        (arb_number(), any::<u128>(), any::<bool>(), texts, scope, times, metadata, proptest::option::of(arb_removal()))
            .prop_map(
                |(
                    number,
                    id,
                    company,
                    (reason, source, notes),
                    scope,
                    (added, expires, verified),
                    metadata,
                    removal,
                )| {
                    let origin = if company { Origin::Company } else { Origin::Consumer };
                    let details =
                        SuppressionDetails { reason, source, notes, metadata, ..SuppressionDetails::default() };
                    let suppression = Suppression {
                        scope,
                        expires_ms: expires,
                        verified_ms: verified,
                        import: company.then_some(RequestId(!id)),
                        details: details.encode_to_vec(),
                        ..Suppression::new(RequestId(id), TenantId(7), origin, added)
                    };
                    Record::Suppression { number, registry: RegistryId(2), suppression, removal }
                },
            )
    }

    fn arb_exemption() -> impl Strategy<Value = Record> {
        let bases = prop_oneof![Just(Basis::Purchase), Just(Basis::Inquiry), Just(Basis::WrittenConsent)];
        let expires = proptest::option::of(0..MAX_TIME_MS);
        (arb_number(), any::<u128>(), bases, expires, "\\PC{0,20}", 0..MAX_TIME_MS, proptest::option::of(arb_removal()))
            .prop_map(|(number, id, basis, expires_ms, proof, granted_ms, removal)| {
                let details = ExemptionDetails { proof, notes: "n".into(), ..ExemptionDetails::default() };
                let exemption = Exemption {
                    id: RequestId(id),
                    tenant: TenantId(1),
                    basis,
                    since: date(2026, 2, 28),
                    expires_ms,
                    granted_ms,
                    import: expires_ms.map(|_| RequestId(!id)),
                    details: details.encode_to_vec(),
                };
                Record::Exemption { number, exemption, removal }
            })
    }

    proptest! {
        #[test]
        fn entries_round_trip(record in prop_oneof![arb_suppression(), arb_exemption()]) {
            let table = match &record {
                Record::Suppression { removal: None, .. } => Table::Active,
                Record::Suppression { .. } => Table::Removed,
                _ => Table::Exemptions,
            };
            let line = names().encode_line(record.clone()).expect("known names");
            prop_assert_eq!(line.iter().filter(|byte| **byte == b'\n').count(), 1);
            prop_assert_eq!(names().decode_line(table, &line), Ok(record));
        }
    }

    #[test]
    fn counters_round_trip() {
        let mut counts = Counts { checks: 5, micros: u64::MAX, ..Counts::default() };
        counts.unknown.insert("stale".into(), 2);
        let record = Record::Counts { tenant: TenantId(7), day: date(2026, 11, 21), counts: Box::new(counts) };
        let line = names().encode_line(record.clone()).expect("known names");
        assert_eq!(names().decode_line(Table::Counts, &line), Ok(record));
    }

    #[test]
    fn unknown_tenant_is_skipped_and_wrong_table_is_rejected() {
        let day = Record::Counts { tenant: TenantId(9), day: date(2026, 11, 21), counts: Box::default() };
        assert_eq!(names().encode_line(day), None);
        let suppression = Suppression::new(RequestId(1), TenantId(1), Origin::Consumer, 5);
        let number = PhoneNumber::from_u64(12_015_550_100).expect("a number");
        let active = Record::Suppression { number, registry: RegistryId(2), suppression, removal: None };
        let line = names().encode_line(active).expect("known names");
        let error =
            names().decode_line(Table::Removed, &line).expect_err("an active opt-out should not decode as removed");
        assert!(!error.contains("5550100"), "{error}");
        assert!(names().decode_line(Table::Active, b"{}").is_err());
    }
}
