//! The cluster status problems that mean that opt-outs may be missing: restores, shard recoveries, and replacement by
//! another cluster (the *successor*). Does no I/O.

use dnc_core::catalog::{Catalog, Fence, PredecessorEvidence, ReplacementState, RestoreKind};
use dnc_diagnostic::{Diagnose, reason};

use crate::health::{Problem, Severity, format_shards};

/// The problems that the catalog records, for all routers.
pub fn problems(catalog: &Catalog) -> impl Iterator<Item = Problem> {
    let problems = [
        catalog.fence().map(|fence| fenced(fence, catalog)),
        restore_in_progress(catalog),
        awaiting_restore(catalog),
        restore_unconfirmed(catalog),
        recovery_unconfirmed(catalog),
    ];
    problems
        .into_iter()
        .flatten()
        .chain(catalog.successors_in(ReplacementState::Contested).map(|(id, _)| contested(id, catalog)))
}

fn own_id(catalog: &Catalog) -> String {
    format!("{:032x}", catalog.bootstrap.as_ref().map_or(0, |config| config.cluster))
}

/// Reports why a router returns UNKNOWN for every number and rejects writes.
pub fn fenced(fence: Fence, catalog: &Catalog) -> Problem {
    let advice = match fence {
        Fence::Starting => "wait a few seconds",
        Fence::UnexpectedCluster { .. } => {
            "correct expected_cluster_id or the meta addresses, and restart this router; other routers are not affected"
        }
        Fence::Replaced { .. } => &format!(
            "send clients to that cluster, and bring this one's last changes there by running this against it: dnc backup \
            restore LOCATION --latest --cluster {}; or, to use this cluster instead, run dnc backup reinstate here, and import that \
            cluster's opt-outs before you call",
            own_id(catalog)
        ),
    };
    let diagnostic = fence.reason().message(format!("{fence}: every check is UNKNOWN, and writes are rejected"));
    Problem { severity: Severity::Down, diagnostic, advice: advice.into() }
}

/// Reports a `dnc server` that withholds CLEAR.
pub fn replacement_unchecked() -> Problem {
    Problem {
        severity: Severity::Down,
        diagnostic: reason!("replacement_unchecked").message(
            "calls are blocked, because the server has not been able to read its backup location since it started: \
             another server may have been restored from it. Opt-outs are still accepted",
        ),
        advice:
            "reconnect the location; or, in the console, open System, then Backups, and confirm that no other server \
            was restored"
                .into(),
    }
}

pub fn handover_pending() -> Problem {
    Problem {
        severity: Severity::Down,
        diagnostic: reason!("handover_pending")
            .message("calls are blocked, because the old server is back and is handing over its last changes"),
        advice: "leave both servers running; this takes up to a minute".into(),
    }
}

/// Reports a cluster that was restored from this one, and inferred that it is the replacement.
fn contested(successor: u128, catalog: &Catalog) -> Problem {
    let cluster_id = format!("{successor:032x}");
    Problem {
        severity: Severity::Degraded,
        // Reference: Another cluster was restored to replace this one, which kept serving, so each lacks the other's
        // new opt-outs.
        diagnostic: reason!("replacement_contested", cluster_id).message(format!(
            "cluster {cluster_id} was restored from this one's backup and took it for lost, but this one kept serving: each \
             lacks the other's new opt-outs, and this one stops after its next break in service"
        )),
        advice: format!("if that cluster is only a copy, run dnc backup reinstate here; if it is the replacement, run this against \
            it: dnc backup restore LOCATION --latest --cluster {} --replaces", own_id(catalog)),
    }
}

/// Reports an unfinished restore, whether it is still running or was interrupted.
fn restore_in_progress(catalog: &Catalog) -> Option<Problem> {
    catalog.restoring.as_ref()?;
    Some(Problem {
        severity: Severity::Down,
        diagnostic: reason!("restore_in_progress").message(
            "a backup is being restored: until the restore finishes, no check returns CLEAR and only new opt-outs \
            are accepted",
        ),
        advice: "wait for the restore; if it was interrupted, run the same command again: dnc backup restore".into(),
    })
}

/// Reports a new cluster that replaces another one and has not been restored from its backup yet.
fn awaiting_restore(catalog: &Catalog) -> Option<Problem> {
    let (predecessor, clue) = catalog.predecessors.awaited.first_key_value().filter(|_| catalog.restoring.is_none())?;
    let evidence = match clue {
        PredecessorEvidence::Archive => "the audit archive belongs to",
        PredecessorEvidence::ExpectedId => "a router's expected_cluster_id names",
        PredecessorEvidence::BackupLocation => "the backup location has backups of the stopped",
    };
    let others: Vec<String> = catalog.predecessors.awaited.keys().skip(1).map(|id| format!("{id:032x}")).collect();
    let (others, choice) = match others.is_empty() {
        true => (String::new(), ""),
        false => (
            format!(", as are those of {}", others.join(", ")),
            " --cluster ID (without --cluster, it lists the clusters and labels staging copies)",
        ),
    };
    Some(Problem {
        severity: Severity::Down,
        diagnostic: reason!("awaiting_restore", cluster_id = format!("{predecessor:032x}")).message(format!(
            "{evidence} cluster {predecessor:032x}, whose opt-outs are missing here{others}: unlisted numbers are UNKNOWN, and no backups \
             are made"
        )),
        advice: format!(
            "restore it: dnc backup restore LOCATION --latest --with-keys --replaces{choice}; or, if this cluster does not \
             need its data: dnc backup start-fresh"
        ),
    })
}

/// Reports a restored cluster until an operator confirms that the changes since the backup were re-entered.
fn restore_unconfirmed(catalog: &Catalog) -> Option<Problem> {
    let restored = catalog.restored.as_ref().filter(|restored| restored.unconfirmed && catalog.restoring.is_none())?;
    let is_replacement = matches!(catalog.restore_kind(), Some(RestoreKind::Replaces { .. }));
    let since = restored.details.as_ref().map(|details| dnc_clock::format_rfc3339(details.complete_through_ms));
    let others: Vec<String> = catalog.predecessors.unrelated.iter().map(|id| format!("{id:032x}")).collect();
    let caution = match others.is_empty() {
        true => String::new(),
        false => format!(
            "make sure that the cluster that you lost is not {}, whose opt-outs are NOT restored; ",
            others.join(" or ")
        ),
    };
    let kind = if is_replacement { "replacement" } else { "copy" };
    Some(Problem {
        severity: Severity::Down,
        diagnostic: reason!("restore_unconfirmed", since = since.clone().unwrap_or_default(), kind).message(format!(
            "calls are blocked, because the cluster was restored from a backup, and opt-outs since {} may be missing",
            since.as_deref().unwrap_or("then")
        )),
        advice: format!(
            "{caution}re-enter the opt-outs, revocations, list changes, rules, settings and legal holds since {} (see \
             docs/backup.md), resolve any finding about the old cluster, then run: dnc backup {}",
            since.as_deref().unwrap_or("the backup"),
            if is_replacement { "take-over" } else { "confirm" }
        ),
    })
}

/// Reports recovered shards until an operator confirms that they have all opt-outs again.
fn recovery_unconfirmed(catalog: &Catalog) -> Option<Problem> {
    let recovery = catalog.recoveries.unconfirmed.as_ref()?;
    let shards = format_shards(&Vec::from_iter(recovery.shards.iter().copied()));
    let (diagnostic, advice) = match recovery.complete_through_ms.filter(|_| recovery.is_replayed) {
        None => (
            reason!("recovery_not_replayed").message(format!(
                "the change log has not been replayed on recovered {shards} yet: unlisted numbers there are UNKNOWN"
            )),
            "wait for a router with backup.place to replay it (dnc doctor shows any error); if the backups are lost too, \
             re-import opt-outs from your dialers' records, then run: dnc cluster confirm-recovery --without-replay"
                .into(),
        ),
        Some(ms) => {
            let since = dnc_clock::format_rfc3339(ms);
            (
                // Reference: Recovered shards may lack changes from `since` onward, so unlisted numbers there are
                // UNKNOWN; re-enter those opt-outs, and confirm.
                reason!("recovery_unconfirmed", since).message(format!(
                    "the change log was replayed on recovered {shards}, but changes from {since} until the quorum was \
                     lost may be missing: unlisted numbers there are UNKNOWN"
                )),
                format!(
                    "re-enter the opt-outs and revocations since {since}, and repeat recent erasures, then run: dnc \
                     cluster confirm-recovery"
                ),
            )
        }
    };
    Some(Problem { severity: Severity::Down, diagnostic, advice })
}
