//! Runs random sequences of routine operator actions, and verifies every CLEAR verdict against a model of the lists.

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1;
use dnc_tests::cluster::Cluster;
use dnc_tests::ordinary::{ActionRunner, BRANDS, ListModel, ListSource, TENANTS, all_numbers, verify_clear};

/// Actions in the regular test.
const ACTIONS: usize = 100;
/// Actions per seed in the nightly tests.
const NIGHTLY_ACTIONS: usize = 1_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clear_verdicts_match_model() -> Result<()> {
    run_and_verify(1, ACTIONS).await
}

/// Defines one test per seed, so that they run in parallel and a timeout identifies its seed.
macro_rules! nightly {
    ($($name:ident: $seed:literal),*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "slow; run by `make nightly`"]
        async fn $name() -> anyhow::Result<()> {
            super::run_and_verify($seed, super::NIGHTLY_ACTIONS).await
        }
    )*};
}

mod clear_verdicts_match_model_nightly {
    nightly!(seed_2: 2, seed_3: 3, seed_4: 4, seed_5: 5);
}

async fn run_and_verify(seed: u64, actions: usize) -> Result<()> {
    let cluster = Cluster::start().await?;
    // Litigation additions and withdrawals of exemptions persist only at feature level 5 and above.
    cluster.wait_settled().await?;
    let client = Client::new(cluster.router_urls())?;
    let model = ListModel { seed };
    let mut runner = ActionRunner::new(model, client.clone(), cluster.router(0).await?);
    runner.set_up().await?;
    let mut clear = verify_clear_results(&client, model, &runner, "after the initial imports").await?;
    ensure!(clear > 20, "only {clear} numbers were CLEAR at first");
    let mut action_log = Vec::new();
    for _ in 0..actions {
        action_log.push(runner.step().await?);
        clear += verify_clear_results(&client, model, &runner, "")
            .await
            .with_context(|| format!("seed {seed}: {action_log:#?}"))?;
    }
    let (applied, rejected) = runner.counts;
    ensure!(applied > actions / 4 && rejected > 0, "{applied} actions applied, {rejected} rejected: {action_log:#?}");
    ensure!(clear > actions * 5, "only {clear} results were CLEAR, too few to prove anything: {action_log:#?}");
    cluster.passed()
}

/// Checks all numbers for each tenant and several brands. Verifies CLEAR results against `model` and returns their
/// count.
async fn verify_clear_results(client: &Client, model: ListModel, runner: &ActionRunner, phase: &str) -> Result<usize> {
    let (mut clear, mut listed_by_state) = (0, std::collections::BTreeSet::new());
    let calls = TENANTS
        .iter()
        .zip(&runner.entries)
        .flat_map(|tenant| [("", ""), BRANDS[1], BRANDS[4], BRANDS[5]].map(|brand| (tenant, brand)));
    for ((tenant, entries), (brand, canonical_brand)) in calls {
        let item = |number: &dnc_core::number::PhoneNumber| v1::BulkItem {
            phone_number: number.to_string(),
            ..v1::BulkItem::default()
        };
        let items = all_numbers().iter().map(item).collect();
        let request = v1::BulkCheckRequest { items, brand: brand.into(), ..v1::BulkCheckRequest::default() };
        let response = client.clone().for_tenant(tenant)?.bulk_check(request).await?;
        let is_on_state_list =
            |response: &v1::CheckResponse| response.evidence.iter().any(|entry| entry.registry == "tx" && entry.listed);
        listed_by_state.extend(
            all_numbers()
                .into_iter()
                .zip(&response.results)
                .filter(|(_, result)| is_on_state_list(result))
                .map(|(number, _)| number),
        );
        for (number, response) in
            all_numbers().into_iter().zip(&response.results).filter(|(_, response)| response.may_call)
        {
            // The other tenants are not subscribed to the state list, so their results have no evidence from it. Use
            // the first tenant's results to learn which numbers it lists.
            if *tenant != TENANTS[0] && ListSource::covering(number).count() > 1 {
                ensure!(
                    !listed_by_state.contains(&number) || entries.exempt.contains_key(&number),
                    "{number} is CLEAR, but is on a state list that the tenant has neither subscribed to nor declined"
                );
                continue;
            }
            let verified = verify_clear(model, entries, number, canonical_brand, response);
            verified.with_context(|| format!("{number} is CLEAR for {tenant} and brand {brand:?} {phase}"))?;
            clear += 1;
        }
    }
    Ok(clear)
}
