//! Polls for a condition, so that tests need no fixed sleeps.

use std::time::Duration;

use anyhow::{Result, bail};
use tokio::time::{Instant, sleep, timeout_at};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Calls `poll` until it returns `Ok(Some(..))`, retrying after errors. After `timeout`, fails with `description` and
/// the last poll's result.
pub async fn until<T, F, Fut>(timeout: Duration, description: &str, mut poll: F) -> Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<Option<T>>>,
{
    let deadline = Instant::now() + timeout;
    let mut last_status = String::from("no poll has completed");
    loop {
        match timeout_at(deadline, poll()).await {
            Ok(Ok(Some(value))) => return Ok(value),
            Ok(Ok(None)) => last_status = String::from("condition not met"),
            Ok(Err(error)) => last_status = format!("{error:#}"),
            Err(_) => {}
        }
        if Instant::now() + POLL_INTERVAL >= deadline {
            bail!("waited {timeout:?} for {description}: {last_status}");
        }
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn returns_value_once_available() {
        let mut polls = 0;
        let value = until(Duration::from_secs(5), "three polls", || {
            polls += 1;
            let result = (polls == 3).then_some(polls);
            async move { Ok(result) }
        });
        assert_eq!(value.await.expect("the wait should succeed"), 3);
    }

    #[tokio::test]
    async fn timeout_reports_description_and_last_error() {
        let error = until::<(), _, _>(Duration::from_millis(120), "a miracle", || async { bail!("none today") })
            .await
            .expect_err("the wait should time out");
        assert!(error.to_string().contains("for a miracle: none today"), "{error}");
    }

    #[tokio::test]
    async fn hanging_poll_times_out() {
        let error = until::<(), _, _>(Duration::from_millis(120), "an answer", std::future::pending)
            .await
            .expect_err("the wait should time out");
        assert!(error.to_string().contains("for an answer"), "{error}");
    }
}
