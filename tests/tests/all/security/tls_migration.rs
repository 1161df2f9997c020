//! Migrates a plaintext cluster to TLS one process at a time, while it serves checks. The TLS mode `permitted` accepts
//! both TLS and plaintext, and `required` accepts only TLS.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use anyhow::{Context, Result, bail, ensure};
use dnc_client::{CaFile, Client};
use dnc_core::verdict::Verdict;
use dnc_tests::cluster::tls::test_ca;
use dnc_tests::cluster::{Cluster, ClusterSize, DeferredTlsEnv, ProcessRef, READY_TIMEOUT};
use dnc_tests::wait::until;

use crate::security::tls::{REACTION_TIMEOUT, all_metrics, check, import_list};

/// Restarts a process with `tls.mode` set to `mode`, and waits until the cluster is healthy.
async fn restart_with_tls_mode(cluster: &mut Cluster, process_ref: ProcessRef, mode: &str) -> Result<()> {
    cluster.use_certificate(process_ref, mode);
    let process = cluster.process(process_ref);
    let status = process.terminate(REACTION_TIMEOUT).await?;
    ensure!(status.success(), "{process_ref} exited with {status}");
    process.spawn()?;
    process.wait_ready(READY_TIMEOUT).await?;
    for router in &cluster.routers {
        until(READY_TIMEOUT, "a healthy cluster", async || {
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

/// Returns how many plaintext connections a TLS-enabled process still has. In the metric's name, "clear" means
/// cleartext, not the CLEAR verdict.
fn plaintext_connections(metrics: &str) -> f64 {
    let lines = metrics.lines().filter(|line| line.starts_with("dnc_clear_connections{"));
    lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_migration_to_tls_has_no_failed_checks() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut DeferredTlsEnv(test_ca(/* days */ 30)?)).await?;
    let (listed, clear) = import_list(&cluster, &Client::new(cluster.router_urls())?).await?;
    // Whether the clients have switched to HTTPS.
    let use_tls = Arc::new(AtomicBool::new(false));
    let (stop, checks) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let tasks: Vec<_> = (0..2)
        .map(|_| {
            let (plaintext_urls, tls_urls, ca) = (cluster.router_urls(), cluster.tls_urls(), CaFile::new(cluster.ca()));
            let use_tls = Arc::clone(&use_tls);
            let (stop, checks, listed, clear) = (stop.clone(), checks.clone(), listed.clone(), clear.clone());
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    let urls = if use_tls.load(Ordering::Relaxed) { &tls_urls } else { &plaintext_urls };
                    let client = Client::trusting(urls, Some(&ca))?;
                    for _ in 0..20 {
                        ensure!(check(&client, &listed).await? == Verdict::Listed, "expected LISTED");
                        ensure!(check(&client, &clear).await? == Verdict::Clear, "expected CLEAR");
                        checks.fetch_add(2, Ordering::Relaxed);
                    }
                }
                anyhow::Ok(())
            })
        })
        .collect();

    let process_refs = cluster.size().process_refs();
    for process_ref in &process_refs {
        restart_with_tls_mode(&mut cluster, *process_ref, "permitted").await?;
    }
    use_tls.store(true, Ordering::Relaxed);
    until(REACTION_TIMEOUT, "the last plaintext connection to close", async || {
        let remaining: f64 = all_metrics(&cluster).await?.iter().map(|metrics| plaintext_connections(metrics)).sum();
        if remaining > 0.0 {
            bail!("{remaining} are still open");
        }
        Ok(Some(()))
    })
    .await?;
    for process_ref in &process_refs {
        restart_with_tls_mode(&mut cluster, *process_ref, "required").await?;
    }

    stop.store(true, Ordering::Relaxed);
    for task in tasks {
        task.await?.context("no check may fail")?;
    }
    ensure!(checks.load(Ordering::Relaxed) > 100, "too few checks");
    let plaintext = Client::new(cluster.router_urls())?;
    ensure!(check(&plaintext, &clear).await.is_err(), "a router accepted a plaintext request");
    cluster.passed()
}
