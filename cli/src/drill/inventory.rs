//! Hashes a cluster's data, read through the public API, so that two clusters can be compared.

use std::collections::{BTreeMap, HashMap};

use dnc_client::{Client, Error};
use dnc_commands::pages::PAGE_SIZE;
use dnc_proto::v1;
use jiff::Timestamp;
use serde::Serialize;
use sha2::{Digest, Sha256};

/// For each kind of data, maps the hash of an item's identity to the hash of its content.
#[derive(Default)]
pub struct Inventory(BTreeMap<&'static str, HashMap<u64, u64>>);

/// How the items of one kind compare.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Comparison {
    pub kind: &'static str,
    pub same: u64,
    pub missing: u64,
    pub different: u64,
    pub extra: u64,
    /// Items that changed in the running cluster during the drill, and so cannot be compared.
    pub changed_meanwhile: u64,
}

fn hash(value: &impl Serialize) -> u64 {
    let digest = Sha256::digest(serde_json::to_vec(value).expect("API messages serialize to JSON"));
    digest[..8].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

/// Expired entries are not compared, because each cluster removes them at a different time.
fn has_expired(expires_at: &str) -> bool {
    expires_at.parse::<Timestamp>().is_ok_and(|end| end <= dnc_clock::timestamp())
}

impl Inventory {
    /// Reads every tenant's settings, policies, registry metadata, rules, webhooks, opt-outs and exemptions. API keys,
    /// counters and the settings' `edition` (resource version) are not compared.
    pub async fn read(client: &Client) -> Result<Self, Error> {
        let mut inventory = Self::default();
        for tenant in client.list_tenants().await?.tenants {
            inventory.read_tenant(&client.clone().for_tenant(&tenant.name)?, &tenant.name).await?;
        }
        Ok(inventory)
    }

    async fn read_tenant(&mut self, client: &Client, tenant: &str) -> Result<(), Error> {
        let settings = client.get_tenant_settings().await?;
        self.add("tenants", &tenant, &v1::TenantSettings { edition: 0, ..settings });
        self.add_policies(tenant, client.get_policies().await?);
        for item in client.list_registries().await?.registries {
            let content = (&item.settings, item.active_version, item.numbers, &item.coverage, &item.owner);
            self.add("registries", &item.name, &content);
        }
        for rule in client.list_rules("").await?.rules {
            self.add("rules", &rule.id, &rule);
        }
        for item in client.webhooks().await?.webhooks {
            self.add("webhooks", &(tenant, &item.name), &(&item.kind, &item.url, &item.filter, &item.scope));
        }
        // Read active entries first, so that an entry that is removed during the scan appears in the second pass.
        for inactive in [false, true] {
            let mut cursor = Some(String::new());
            while let Some(after) = cursor {
                let request = v1::SearchSuppressionsRequest {
                    removed: inactive,
                    limit: PAGE_SIZE,
                    cursor: after,
                    ..Default::default()
                };
                let page = client.search_suppressions(request).await?;
                for item in page.suppressions.iter().filter(|item| !has_expired(&item.expires_at)) {
                    self.add("opt-outs", &(tenant, &item.phone_number, &item.registry, &item.suppression_id), item);
                }
                cursor = Some(page.cursor).filter(|next| !next.is_empty());
            }
            let mut cursor = Some(String::new());
            while let Some(after) = cursor {
                let request = v1::SearchExemptionsRequest {
                    ended: inactive,
                    limit: PAGE_SIZE,
                    cursor: after,
                    ..Default::default()
                };
                let page = client.search_exemptions(request).await?;
                for item in page.exemptions.iter().filter(|item| !has_expired(&item.expires_at)) {
                    self.add("exemptions", &(tenant, &item.phone_number, &item.exemption_id), item);
                }
                cursor = Some(page.cursor).filter(|next| !next.is_empty());
            }
        }
        Ok(())
    }

    /// Adds a tenant's policies and closures (blackout dates). Skips built-in rules, which have no ID and come from the
    /// binary instead of a backup.
    fn add_policies(&mut self, tenant: &str, mut policies: v1::Policies) {
        policies.hours_rules.retain(|rule| !rule.id.is_empty());
        policies.consent_rules.retain(|rule| !rule.id.is_empty());
        policies.attempt_rules.retain(|rule| !rule.id.is_empty());
        // A router of release 0.3 returns no mode for these, which means the default.
        let modes = [policies.state_rules.replace("report", ""), policies.attempts.replace("off", "")];
        let newer = (modes, policies.state_waivers, policies.attempt_rules);
        let v1::Policies { hours, consent, defaults, hours_rules, consent_rules, closures, .. } = policies;
        self.add("policies", &tenant, &(hours, consent, defaults, hours_rules, consent_rules, closures, newer));
    }

    fn add(&mut self, kind: &'static str, identity: &impl Serialize, content: &impl Serialize) {
        self.0.entry(kind).or_default().insert(hash(identity), hash(content));
    }

    /// Compares a restored cluster with the running one, as it was before and after the restore.
    pub fn compare(&self, before: &Inventory, after: &Inventory) -> Vec<Comparison> {
        let empty = HashMap::new();
        let compare = |kind: &'static str| {
            let [restored, before, after] =
                [self, before, after].map(|inventory| inventory.0.get(kind).unwrap_or(&empty));
            let mut comparison = Comparison { kind, ..Comparison::default() };
            let added = after.keys().filter(|id| !before.contains_key(id));
            let only_restored = restored.keys().filter(|id| !before.contains_key(id) && !after.contains_key(id));
            for id in before.keys().chain(added).chain(only_restored) {
                *match (before.get(id), restored.get(id)) {
                    (running, _) if running != after.get(id) => &mut comparison.changed_meanwhile,
                    (running, restored) if running == restored => &mut comparison.same,
                    (_, None) => &mut comparison.missing,
                    (None, _) => &mut comparison.extra,
                    _ => &mut comparison.different,
                } += 1;
            }
            comparison
        };
        ["tenants", "registries", "rules", "webhooks", "opt-outs", "exemptions", "policies"].map(compare).into()
    }
}

impl Comparison {
    /// Whether the restored cluster has exactly what the running one has.
    pub fn matches(&self) -> bool {
        self.missing + self.different + self.extra == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_rules(rules: &[(u8, &str)]) -> Inventory {
        let mut inventory = Inventory::default();
        rules.iter().for_each(|(id, content)| inventory.add("rules", id, content));
        inventory
    }

    #[test]
    fn policy_comparison_ignores_only_built_in_rules() {
        let matches = |policies| {
            let (mut restored, mut running) = (Inventory::default(), Inventory::default());
            restored.add_policies("default", v1::Policies::default());
            running.add_policies("default", policies);
            restored.compare(&running, &running).iter().all(Comparison::matches)
        };
        assert!(!matches(v1::Policies { hours: "enforce".into(), ..Default::default() }));
        assert!(!matches(v1::Policies { attempts: "enforce".into(), ..Default::default() }));
        assert!(!matches(v1::Policies { closures: vec![v1::Closure::default()], ..Default::default() }));
        assert!(matches(v1::Policies { hours_rules: vec![v1::HoursRule::default()], ..Default::default() }));
    }

    #[test]
    fn only_items_that_did_not_change_during_the_drill_count_as_differences() {
        let before = with_rules(&[(1, "a"), (2, "a"), (3, "a"), (4, "a")]);
        let after = with_rules(&[(1, "a"), (2, "a"), (3, "a"), (4, "b"), (5, "a")]);
        let comparisons = with_rules(&[(1, "a"), (3, "b"), (6, "a")]).compare(&before, &after);
        assert_eq!(
            comparisons[2],
            Comparison { kind: "rules", same: 1, missing: 1, different: 1, extra: 1, changed_meanwhile: 2 }
        );
        assert!(before.compare(&before, &after).iter().all(Comparison::matches));
    }
}
