//! Low-priority thread pools, with one thread per core, that load shards and apply the commands of bulk writes and
//! list imports.
//!
//! A bulk write has a command in flight in every shard. With a thread per command, a check would wait for a CPU behind
//! all of them.

use std::sync::LazyLock;

use dnc_meta_client::run_blocking;
use dnc_priority::CpuShare;
use rayon_core::{ThreadPool, ThreadPoolBuilder};

static ENTRY_POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| start_pool("bulk-apply"));
static LIST_POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| start_pool("list-apply"));
static LOAD_POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| start_pool("shard-load"));

fn start_pool(name: &'static str) -> Option<ThreadPool> {
    let pool = ThreadPoolBuilder::new().thread_name(move |_| name.into()).start_handler(|_| CpuShare::Quarter.apply());
    pool.build().inspect_err(|error| tracing::warn!(%error, "failed to start the low-priority threads")).ok()
}

/// Runs `work` on a pool and waits for it. It should take only a few milliseconds, or it delays the commands of other
/// shards.
pub fn run_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    run_on(ENTRY_POOL.as_ref(), work)
}

/// The same for a step of a list import. It can take a second, so it must not occupy the threads for opt-outs.
pub fn run_import_step<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    run_on(LIST_POOL.as_ref(), work)
}

/// The same for loading a shard into memory. A node that starts loads all of its shards together, for seconds each.
pub fn run_shard_load<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    run_on(LOAD_POOL.as_ref(), work)
}

fn run_on<T: Send>(pool: Option<&ThreadPool>, work: impl FnOnce() -> T + Send) -> T {
    run_blocking(|| match pool {
        Some(pool) => pool.install(work),
        None => work(),
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::collections::HashSet;
    use std::panic::catch_unwind;
    use std::thread;

    use super::*;

    fn niceness() -> i32 {
        rustix::process::getpriority_process(None).expect("get the thread's priority")
    }

    #[test]
    fn only_pool_threads_have_low_priority() {
        let original = niceness();
        assert_eq!(run_low_priority(niceness), (original + CpuShare::Quarter as i32).min(19));
        assert_eq!(niceness(), original);
    }

    #[test]
    fn shard_loads_share_one_thread_for_each_core_and_leave_the_other_pools_free() {
        let load = || run_shard_load(|| (thread::current().id(), run_import_step(|| thread::current().id())));
        let (loads, imports): (HashSet<_>, HashSet<_>) =
            [(); 128].map(|()| thread::spawn(load)).into_iter().map(|thread| thread.join().unwrap()).unzip();
        assert!(loads.len() <= thread::available_parallelism().unwrap().get() && loads.is_disjoint(&imports));
    }

    #[test]
    fn panic_propagates_to_caller_and_pool_survives() {
        assert!(catch_unwind(|| run_low_priority(|| panic!("broken"))).is_err());
        assert_eq!(run_low_priority(|| 7), 7);
    }
}
