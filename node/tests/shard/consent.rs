//! A model test of one person's consent in several sources. Each history has its own tenant, and one act a day.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::time::DAY_MS;
use dnc_core::optouts::exemption::{Basis, Exemption, Refusal};
use dnc_core::optouts::suppression::latest_day;
use dnc_core::shard::command::{Refusals, ShardCommand};
use dnc_core::shard::number_history::HistoryQuery;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::shard::record::Table;
use dnc_node::testing::TestReplica;

use crate::fixtures::{audited, exemption, number, removal};
use crate::restoring::{export_table, restore_copy};

const FIRST_DAY: u64 = 20_000;

/// The day of each source's active consent, and of the person's latest no.
#[derive(Default)]
struct Model {
    consents: BTreeMap<String, u64>,
    last_no: u64,
}

impl Model {
    fn consent(&mut self, source: &str, day: u64) {
        if day > self.last_no {
            let known = self.consents.entry(source.to_lowercase()).or_default();
            *known = day.max(*known);
        }
    }

    fn refuse(&mut self, day: u64) {
        self.last_no = self.last_no.max(day);
        self.consents.retain(|_, since| *since > day);
    }
}

fn active(replica: &TestReplica, tenant: TenantId) -> Vec<Exemption> {
    let query = ShardQuery::NumberHistory(HistoryQuery { tenant, numbers: vec![number(0)], versions: Vec::new() });
    let QueryResponse::NumberHistory(mut page) = replica.query(&query) else { panic!("expected a history") };
    page.numbers.remove(0).exemptions.into_iter().filter(|(_, end)| end.is_none()).map(|(entry, _)| entry).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_consents_dated_after_the_latest_no_are_active_in_any_source() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (replica, number, mut with_several) = (TestReplica::start(dirs[0].path()).await, number(0), 0);
    let date = |day| latest_day(day * DAY_MS);
    for seed in 0..60 {
        let (tenant, mut model, mut state) = (TenantId(seed), Model::default(), RequestId(seed.into()));
        let mut below = |bound: u64| {
            state = state.namespaced(b"next");
            state.0 as u64 % bound
        };
        for today in FIRST_DAY..FIRST_DAY + 16 {
            let (id, at_ms, day) = (RequestId(today.into()), today * DAY_MS, today - below(6));
            let source = ["crm", "CRM", "web", "shop"][below(4) as usize];
            let command = match below(12) {
                0 => ShardCommand::Erase { number, tenant, dry_run: false },
                1 => {
                    model.refuse(today);
                    let exemptions =
                        active(&replica, tenant).iter().map(|entry| entry.id).take(below(2) as usize).collect();
                    ShardCommand::Revoke { request: id, number, tenant, exemptions, removal: removal(id.0, at_ms) }
                }
                choice @ 2..5 => {
                    let day = (choice > 2).then_some(day);
                    model.refuse(day.unwrap_or(today));
                    let items =
                        vec![Refusal { id, number, date: day.map(date), brand: String::new(), is_do_not_call: false }];
                    // An undated refusal that one source repeats keeps its first date, so each has a source of its own.
                    let (source, author) = (format!("file {today}"), String::new());
                    ShardCommand::Refuse(Refusals { tenant, items, source, author, at_ms, import: Some(id) })
                }
                _ => {
                    model.consent(source, day);
                    let (basis, details) = (Basis::WrittenConsent, Exemption::details_with_source(source));
                    let row =
                        Exemption { tenant, basis, since: date(day), granted_ms: at_ms, details, ..exemption(id.0) };
                    ShardCommand::GrantMany { grants: vec![(number, row)], restore_withdrawn: below(2) == 0 }
                }
            };
            replica.write(ShardCommand::Level6(Box::new(audited(command.clone())))).await;
            let actual = active(&replica, tenant).into_iter().map(|entry| (entry.source().to_lowercase(), entry.since));
            let expected = model.consents.iter().map(|(source, day)| (source.clone(), date(*day)));
            assert_eq!(BTreeSet::from_iter(actual), BTreeSet::from_iter(expected), "seed {seed}, after {command:?}");
            with_several += usize::from(model.consents.len() > 1);
        }
    }
    assert!(with_several > 50, "only {with_several} states had several consents");
    let copy = restore_copy(&replica, &[], dirs[1].path()).await;
    assert_eq!(export_table(&copy, Table::Exemptions), export_table(&replica, Table::Exemptions));
    copy.stop().await;
    replica.stop().await;
}
