//! Where the commands of bulks are applied: on as many threads as there are cores, at a low priority.
//!
//! A bulk has a command on its way in every shard. With a thread for each, a check would wait for a processor behind all of them.

use std::sync::LazyLock;

use dnc_meta_client::heavily;
use rayon_core::{ThreadPool, ThreadPoolBuilder};

/// Such a thread gets a quarter of a processor that another one wants too. With less, checks gain little more, and single opt-outs wait
/// longer for the command before them. So does a check or the log that needs a lock which the thread holds.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 5;

static POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let pool = ThreadPoolBuilder::new().thread_name(|_| "bulk-apply".into()).start_handler(|_| lower_priority());
    pool.build().inspect_err(|error| tracing::warn!(%error, "failed to start the threads for bulk writes")).ok()
});

/// Does work of some milliseconds there, and waits for it. Longer work would keep the commands of other shards waiting.
pub fn in_background<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    heavily(|| match &*POOL {
        Some(pool) => pool.install(work),
        None => work(),
    })
}

/// Only Linux has a priority for each thread. Elsewhere, and where it is refused, the work is done all the same.
fn lower_priority() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(NICENESS);
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    fn niceness() -> i32 {
        rustix::process::getpriority_process(None).expect("a thread has one")
    }

    #[test]
    fn the_work_has_a_low_priority_and_whoever_waits_for_it_keeps_theirs() {
        let own = niceness();
        assert_eq!(in_background(niceness), (own + NICENESS).min(19));
        assert_eq!(niceness(), own);
    }

    #[test]
    fn a_panic_reaches_whoever_waits_and_other_work_goes_on() {
        assert!(catch_unwind(|| in_background(|| panic!("broken"))).is_err());
        assert_eq!(in_background(|| 7), 7);
    }
}
