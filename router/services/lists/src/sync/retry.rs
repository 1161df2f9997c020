//! The retry policy for requests to a list's source.

use std::time::Duration;

use dnc_remote::{RetryHint, SourceError, SyncOptions};
use dnc_retry::RetryPolicy;

/// Builds the backoff policy from the `[sync]` settings.
pub fn policy(options: &SyncOptions) -> RetryPolicy {
    let max = Duration::from_millis(options.max_pause_ms);
    RetryPolicy::jittered(Duration::from_millis(options.pause_ms).min(max), max)
}

/// Returns the delay after a failed attempt (the first is 0), given the policy's `backoff`. `None` means no retry.
pub fn delay(options: &SyncOptions, attempt: u32, error: &SourceError, backoff: Duration) -> Option<Duration> {
    match error.retry {
        _ if attempt + 1 >= options.attempts => None,
        RetryHint::Never => None,
        RetryHint::Later => Some(backoff),
        RetryHint::After(requested) if requested > options.max_retry_after() => None,
        // `Retry-After` is a minimum. Extra jitter keeps routers from retrying at the same moment.
        RetryHint::After(requested) => Some(requested + backoff.min(requested / 10)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_temporary_errors_are_retried_and_only_up_to_the_attempt_limit() {
        let options = SyncOptions { attempts: 3, ..SyncOptions::default() };
        let delays = [0, 1, 2].map(|attempt| delay(&options, attempt, &SourceError::transient("x"), SECOND));
        assert_eq!(delays, [Some(SECOND), Some(SECOND), None]);
        assert_eq!(delay(&options, 0, &SourceError::permanent("x"), SECOND), None);
    }

    #[test]
    fn retry_after_is_honored_up_to_a_limit() {
        let after = |seconds: u32| {
            let error = SourceError { message: "x".into(), retry: RetryHint::After(SECOND * seconds) };
            delay(&SyncOptions::default(), 0, &error, SECOND)
        };
        assert_eq!([after(20), after(601)], [Some(SECOND * 21), None]);
    }
}
