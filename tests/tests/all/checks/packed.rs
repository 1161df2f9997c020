//! `PackedCheck`, the compact form of a bulk check, returns the same results as `BulkCheck`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_tests::cluster::Cluster;
use dnc_tests::grpc::RouterClient;
use dnc_tests::numbers::TestNumbers;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};

/// Clears the fields of a bulk result that the packed form omits.
fn packed_fields_only(response: &v1::CheckResponse) -> v1::CheckResponse {
    v1::CheckResponse {
        phone_number: String::new(),
        revision: 0,
        checked_at: None,
        correlation_id: String::new(),
        shared_hours: None,
        shared_consent: None,
        shared_state_rules: None,
        ..response.clone()
    }
}

async fn packed_check(router: &RouterClient, numbers: &[u64]) -> Result<v1::PackedCheckResponse> {
    let mut request =
        tonic::Request::new(v1::PackedCheckRequest { numbers: numbers.to_vec(), ..v1::PackedCheckRequest::default() });
    request.set_timeout(Duration::from_secs(10));
    Ok(CheckServiceClient::new(router.channel()).packed_check(request).await?.into_inner())
}

/// Compares a bulk check on one router with a packed check on another. Returns a count for each `PackedVerdict` code: 1
/// clear, 2 listed, 3 not covered, 4 stale, 5 unavailable and 6 invalid.
async fn compare(bulk_router: &RouterClient, packed_router: &RouterClient, numbers: &[u64]) -> Result<[u64; 7]> {
    let texts: Vec<String> = numbers.iter().map(|digits| format!("+{digits}")).collect();
    let expected = bulk_router.bulk_check(&texts).await?;
    let packed = packed_check(packed_router, numbers).await?;
    ensure!(packed.verdicts.len() == numbers.len() && packed.revision == expected.revision, "{packed:?}");
    let mut counts = [0; 7];
    for (index, expected) in expected.results.iter().enumerate() {
        let result = packed.result(index).with_context(|| format!("number {index} has no result"))?;
        ensure!(result == packed_fields_only(expected), "number {index}: got {result:?}, expected {expected:?}");
        counts[usize::from(packed.verdicts[index])] += 1;
    }
    Ok(counts)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packed_results_match_bulk_results_before_and_after_node_crash() -> Result<()> {
    let mut cluster = Cluster::start().await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let routers = [cluster.router(0).await?, cluster.router(1).await?];
    let writable = &numbers.writable[0];
    for number in writable.iter().step_by(3).take(50) {
        routers[0].suppress(&number.to_string(), "").await?;
    }
    cluster.wait_settled().await?;
    let all: Vec<PhoneNumber> =
        [&numbers.listed, &numbers.clear, &numbers.uncovered, writable].into_iter().flatten().copied().collect();
    let mut rng = rand::rngs::StdRng::seed_from_u64(1);
    for round in 0..20 {
        if round == 10 {
            cluster.nodes[1].kill9()?;
        }
        let size = rng.random_range(1..2_500);
        let mut mix: Vec<u64> = (0..size).filter_map(|_| all.choose(&mut rng)).map(|number| number.to_u64()).collect();
        // Add invalid numbers: too short, too long, and with an impossible area code.
        mix.extend([5, u64::MAX, 11_115_550_100]);
        mix.shuffle(&mut rng);
        let counts = compare(&routers[round % 2], &routers[(round + 1) % 2], &mix).await?;
        ensure!(counts[6] == 3 && counts[5] == 0, "round {round}: {counts:?}");
        ensure!(size < 500 || counts[1..4].iter().all(|count| *count > 0), "round {round}: {counts:?}");
    }
    cluster.passed()
}
