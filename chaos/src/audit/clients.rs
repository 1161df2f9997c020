//! A client that sends checks to one router. Each check has a unique call ID and is never retried, so it must have at
//! most one audit record.

use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use dnc_proto::v1;
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::grpc::verdict;
use jiff::Timestamp;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::ledger::CompletedCheck;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Alternates between `numbers` until stopped, with random pauses in `pause_ms`. Returns the checks that were CLEAR or
/// LISTED.
pub async fn run_checks(
    endpoint: RouterEndpoint,
    tenant: &'static str,
    numbers: [PhoneNumber; 2],
    pause_ms: Range<u64>,
    stop: CancellationToken,
) -> Result<Vec<CompletedCheck>> {
    let (router, mut completed, mut follows_error) = (endpoint.connect().await?, Vec::new(), false);
    for number in numbers.into_iter().cycle().take_while(|_| !stop.is_cancelled()) {
        let (call_id, sent_at) = (format!("{:016x}", rand::random::<u64>()), Timestamp::now());
        let request =
            v1::CheckRequest { phone_number: number.to_string(), call_id: call_id.clone(), ..Default::default() };
        match timeout(RESPONSE_TIMEOUT, router.check_for(tenant, request)).await {
            Ok(Ok(response)) => {
                if let verdict @ (Verdict::Clear | Verdict::Listed) = verdict(&response)? {
                    let follows_error = std::mem::take(&mut follows_error);
                    completed.push(CompletedCheck {
                        call_id,
                        number,
                        verdict,
                        sent_at,
                        received_at: Timestamp::now(),
                        follows_error,
                    });
                }
            }
            Ok(Err(_)) => follows_error = true,
            Err(_) => {}
        }
        sleep(Duration::from_millis(rand::random_range(pause_ms.clone()))).await;
    }
    Ok(completed)
}
