//! A change that one router has acknowledged is immediately visible through every other router.

use std::time::Duration;

use anyhow::{Result, ensure};
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_tests::cluster::Cluster;
use dnc_tests::grpc::{Upload, forced_import_header};
use dnc_tests::numbers::{self, TestNumbers};
use dnc_tests::wait;

const ROUNDS: usize = 500;

/// Area codes of the United States that no sample list covers.
const UNCOVERED_AREA_CODES: [u16; 20] =
    [301, 302, 303, 304, 305, 307, 308, 309, 310, 312, 313, 314, 315, 316, 317, 318, 319, 320, 321, 323];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suppression_is_immediately_visible_on_other_router() -> Result<()> {
    let cluster = Cluster::start().await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let routers = [cluster.router(0).await?, cluster.router(1).await?];
    for (number, round) in numbers.writable[0].iter().take(ROUNDS).zip(0..) {
        let (writer, reader) = (&routers[round % 2], &routers[(round + 1) % 2]);
        ensure!(reader.check(*number).await? == Verdict::Clear, "round {round}: expected CLEAR before the suppression");
        writer.suppress(&number.to_string(), "").await?;
        let actual = reader.check(*number).await?;
        ensure!(actual == Verdict::Listed, "round {round}: {actual:?} after the suppression was acknowledged");
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_is_immediately_visible_on_other_router() -> Result<()> {
    let cluster = Cluster::start().await?;
    let routers = [cluster.router(0).await?, cluster.router(1).await?];
    for (area, round) in UNCOVERED_AREA_CODES.into_iter().zip(0..) {
        let (writer, reader) = (&routers[round % 2], &routers[(round + 1) % 2]);
        let (listed, clear) = (numbers::number(area, 100), numbers::number(area, 101));
        let before = reader.check(listed).await?;
        ensure!(before == Verdict::Unknown(Cause::NotCovered), "round {round}: {before:?} before");
        let file = numbers::list_file(numbers::today(), area, &[listed]);
        let imported = writer.import(forced_import_header("federal"), &[Upload::from(file)]).await?;
        let response = reader.check_text(&listed.to_string()).await?;
        ensure!(dnc_tests::grpc::verdict(&response)? == Verdict::Listed, "round {round}: {response:?}");
        ensure!(response.revision >= imported.revision, "evaluated with an older catalog: {response:?} {imported:?}");
        ensure!(reader.check(clear).await? == Verdict::Clear, "round {round}");
        // The area code from the first import is still covered.
        ensure!(reader.check(numbers::number(301, 100)).await? == Verdict::Listed, "round {round}");
        // Replace the area code's list with one that lacks the number. The other router sees the change immediately.
        let file = numbers::list_file(numbers::today(), area, &[clear]);
        let imported = writer.import(forced_import_header("federal"), &[Upload::from(file)]).await?;
        ensure!((imported.added, imported.dropped) == (1, 1), "{imported:?}");
        ensure!(reader.check(clear).await? == Verdict::Listed, "round {round}");
        ensure!(reader.check(listed).await? == Verdict::Clear, "round {round}");
        let file = numbers::list_file(numbers::today(), area, &[listed]);
        writer.import(forced_import_header("federal"), &[Upload::from(file)]).await?;
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delayed_duplicate_removal_keeps_newer_suppression() -> Result<()> {
    let cluster = Cluster::start().await?;
    let numbers = TestNumbers::for_clients(1);
    cluster.import(&numbers.list_files()).await?;
    let (paused, healthy) = (cluster.router(0).await?, cluster.router(1).await?);
    for number in &numbers.writable[0][..20] {
        let text = number.to_string();
        healthy.suppress(&text, "").await?;
        let removal = v1::RemoveSuppressionRequest {
            phone_number: text.clone(),
            reason: "entered by mistake".into(),
            request_id: uuid::Uuid::now_v7().to_string(),
            ..v1::RemoveSuppressionRequest::default()
        };
        // Send the removal to a paused router, and then complete it through the other one.
        cluster.routers[0].pause()?;
        let mut client = SuppressionServiceClient::new(paused.channel());
        let delayed = {
            let removal = removal.clone();
            tokio::spawn(async move { client.remove_suppression(removal).await })
        };
        let mut client = SuppressionServiceClient::new(healthy.channel());
        ensure!(client.remove_suppression(removal).await?.into_inner().removed == 1);
        // A replica that has not applied the removal yet may list the number a moment longer.
        wait::until(Duration::from_secs(5), "the removed number to be clear", async || {
            Ok((healthy.check(*number).await? == Verdict::Clear).then_some(()))
        })
        .await?;
        // The consumer opts out again. The delayed removal must not delete this opt-out when the first router resumes.
        healthy.suppress(&text, "").await?;
        cluster.routers[0].resume()?;
        let delayed_result = delayed.await?;
        let actual = healthy.check(*number).await?;
        ensure!(actual == Verdict::Listed, "{actual:?} after the delayed removal returned {delayed_result:?}");
    }
    cluster.passed()
}
