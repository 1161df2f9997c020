//! Nothing that people ordinarily do makes a number CLEAR without proof.

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1;
use dnc_tests::cluster::Cluster;
use dnc_tests::ordinary::{Acts, BRANDS, Source, TENANTS, Truth, all, proven};

/// Acts in the test of every day.
const ACTS: usize = 100;
/// Acts in the test of every night, for each of its seeds.
const MANY_ACTS: usize = 1_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whatever_people_do_clear_has_proof() -> Result<()> {
    clear_has_proof(1, ACTS).await
}

/// One test for each seed, so that they run side by side and a timeout names its seed.
macro_rules! nightly {
    ($($name:ident: $seed:literal),*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "takes long: make nightly"]
        async fn $name() -> anyhow::Result<()> {
            super::clear_has_proof($seed, super::MANY_ACTS).await
        }
    )*};
}

mod whatever_people_do_all_night_clear_has_proof {
    nightly!(seed_2: 2, seed_3: 3, seed_4: 4, seed_5: 5);
}

async fn clear_has_proof(seed: u64, acts: usize) -> Result<()> {
    let cluster = Cluster::start().await?;
    // Litigation additions and withdrawals of exemptions last only from feature level 5 on.
    cluster.wait_settled().await?;
    let client = Client::new(cluster.router_urls())?;
    let truth = Truth { seed };
    let mut people = Acts::new(truth, client.clone(), cluster.router(0).await?);
    people.begin().await?;
    let mut clear = judge(&client, truth, &people, "the first lists").await?;
    ensure!(clear > 20, "only {clear} numbers were CLEAR at first");
    let mut story = Vec::new();
    for _ in 0..acts {
        story.push(people.one().await?);
        clear += judge(&client, truth, &people, "").await.with_context(|| format!("seed {seed}: {story:#?}"))?;
    }
    let (done, refused) = people.done;
    ensure!(done > acts / 4 && refused > 0, "{done} acts were done, {refused} refused: {story:#?}");
    ensure!(clear > acts * 5, "only {clear} answers were CLEAR, which shows little: {story:#?}");
    cluster.passed()
}

/// Holds every answer that says CLEAR against the truth; how many there were.
async fn judge(client: &Client, truth: Truth, people: &Acts, when: &str) -> Result<usize> {
    let (mut clear, mut listed_by_state) = (0, std::collections::BTreeSet::new());
    let calls = TENANTS
        .iter()
        .zip(&people.entries)
        .flat_map(|tenant| [("", ""), BRANDS[1], BRANDS[4], BRANDS[5]].map(|brand| (tenant, brand)));
    for ((tenant, entries), (brand, meant)) in calls {
        let item = |number: &dnc_core::number::PhoneNumber| v1::BulkItem {
            phone_number: number.to_string(),
            ..v1::BulkItem::default()
        };
        let items = all().iter().map(item).collect();
        let request = v1::BulkCheckRequest { items, brand: brand.into(), ..v1::BulkCheckRequest::default() };
        let answer = client.clone().for_tenant(tenant)?.bulk_check(request).await?;
        let is_on_state_list =
            |answer: &v1::CheckResponse| answer.evidence.iter().any(|one| one.registry == "tx" && one.listed);
        listed_by_state.extend(
            all().into_iter().zip(&answer.results).filter(|(_, it)| is_on_state_list(it)).map(|(number, _)| number),
        );
        for (number, answer) in all().into_iter().zip(&answer.results).filter(|(_, answer)| answer.may_call) {
            // Without a subscription there is no evidence from the state's list. The first tenant's results show what is on it.
            if *tenant != TENANTS[0] && Source::of(number).count() > 1 {
                ensure!(
                    !listed_by_state.contains(&number) || entries.exempt.contains_key(&number),
                    "{number} is on an undecided list"
                );
                continue;
            }
            let proof = proven(truth, entries, number, meant, answer);
            proof.with_context(|| format!("{number} is CLEAR for {tenant} and brand {brand:?} {when}"))?;
            clear += 1;
        }
    }
    Ok(clear)
}
