//! `dnc doctor`: everything that needs attention.

use std::process::ExitCode;

use anyhow::Context;
use dnc_proto::v1::Finding;

use super::{client, explain, plain};
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc doctor`.
#[derive(clap::Args)]
pub struct Doctor {
    /// Also exit with 1 if there is a warning.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    caller: Caller,
}

/// Prints the findings.
pub fn run(Doctor { strict, caller }: Doctor) -> crate::Run {
    Box::pin(async move {
        let found = client(&caller)?.list_findings().await.map_err(explain).context("failed to get the findings")?;
        if caller.output == Output::Text {
            output::line(summary(&found.findings).unwrap_or_else(|| "nothing needs attention".into()))?;
            found.findings.iter().flat_map(lines).try_for_each(output::line)?;
            if found.omitted > 0 {
                output::line(format_args!("and {} more", output::thousands(found.omitted)))?;
            }
        } else {
            output::list(caller.output, &found, &found.findings)?;
        }
        let fails = |finding: &Finding| finding.severity == "critical" || (strict && finding.severity == "warning");
        Ok(if found.findings.iter().any(fails) { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    })
}

/// The count of findings by severity; `None` if there are none.
pub fn summary(findings: &[Finding]) -> Option<String> {
    let count = |severity: &str| match findings.iter().filter(|finding| finding.severity == severity).count() {
        0 => None,
        count => Some(format!("{count} {severity}")),
    };
    let counts: Vec<String> = ["critical", "warning", "info"].into_iter().filter_map(count).collect();
    (!counts.is_empty()).then(|| format!("findings: {}", counts.join(", ")))
}

/// A line for what is wrong, and one for the fix.
pub fn lines(finding: &Finding) -> [String; 2] {
    let Finding { severity, message, fix, tenant, .. } = finding;
    let tenant = if tenant.is_empty() { String::new() } else { format!(" (tenant {})", plain(tenant)) };
    [format!("  {severity}{tenant}: {}", plain(message)), format!("    -> {}", plain(fix))]
}
