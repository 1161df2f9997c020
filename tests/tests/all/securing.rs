//! A cluster that runs in the clear is secured process by process, while it serves.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use anyhow::{Context, Result, bail, ensure};
use dnc_client::{CaFile, Client};
use dnc_core::verdict::Verdict;
use dnc_tests::cluster::secured::authority;
use dnc_tests::cluster::{Cluster, READY_LIMIT, Securable, Size, Victim};
use dnc_tests::wait::until;

use crate::tls::{NOTICE, check, load, shown};

/// Starts a process again as `tls.mode` says it, and waits until all of the cluster is well.
async fn restart(cluster: &mut Cluster, victim: Victim, mode: &str) -> Result<()> {
    cluster.use_certificate(victim, mode);
    let process = cluster.process(victim);
    let status = process.terminate(NOTICE).await?;
    ensure!(status.success(), "{victim} ended with {status}");
    process.run()?;
    process.wait_ready(READY_LIMIT).await?;
    for router in &cluster.routers {
        until(READY_LIMIT, "a healthy cluster", async || {
            let status = router.get("/api/v1/cluster/status").await?.json()?;
            if status["healthy"] != true {
                bail!("{}", status["problems"]);
            }
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// The clear connections that processes which have certificates still have, by their metrics.
fn clear_connections(metrics: &str) -> f64 {
    let lines = metrics.lines().filter(|line| line.starts_with("dnc_clear_connections{"));
    lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clear_cluster_gets_tls_process_by_process_without_a_failed_check() -> Result<()> {
    let mut cluster = Cluster::start_in(Size::default(), &mut Securable(authority(30)?)).await?;
    let (listed, clear) = load(&cluster, &Client::new(cluster.router_urls())?).await?;
    // Whether callers have moved to https.
    let moved = Arc::new(AtomicBool::new(false));
    let (stop, checks) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let callers: Vec<_> = (0..2)
        .map(|_| {
            let (before, after, ca) = (cluster.router_urls(), cluster.secured_urls(), CaFile::new(cluster.ca()));
            let moved = Arc::clone(&moved);
            let (stop, checks, listed, clear) = (stop.clone(), checks.clone(), listed.clone(), clear.clone());
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    let urls = if moved.load(Ordering::Relaxed) { &after } else { &before };
                    let client = Client::trusting(urls, Some(&ca))?;
                    for _ in 0..20 {
                        ensure!(check(&client, &listed).await? == Verdict::Listed, "a listed number");
                        ensure!(check(&client, &clear).await? == Verdict::Clear, "a clear number");
                        checks.fetch_add(2, Ordering::Relaxed);
                    }
                }
                anyhow::Ok(())
            })
        })
        .collect();

    let victims = cluster.size().victims();
    for victim in &victims {
        restart(&mut cluster, *victim, "permitted").await?;
    }
    moved.store(true, Ordering::Relaxed);
    until(NOTICE, "the last clear connection to end", async || {
        let left: f64 = shown(&cluster).await?.iter().map(|metrics| clear_connections(metrics)).sum();
        if left > 0.0 {
            bail!("{left} are left");
        }
        Ok(Some(()))
    })
    .await?;
    for victim in &victims {
        restart(&mut cluster, *victim, "required").await?;
    }

    stop.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await?.context("no check may fail")?;
    }
    ensure!(checks.load(Ordering::Relaxed) > 100, "too few checks");
    let plain = Client::new(cluster.router_urls())?;
    ensure!(check(&plain, &clear).await.is_err(), "a router answers in the clear");
    cluster.passed()
}
