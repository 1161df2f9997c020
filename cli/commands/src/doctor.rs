//! `dnc doctor`: lists the findings, which are the problems in a cluster that need attention.

use std::process::ExitCode;

use dnc_client::Client;
use dnc_proto::v1::{AcknowledgeFindingRequest, Finding};

use crate::args::ClientArgs;
use crate::{call, output, sanitize};

/// Arguments of `dnc doctor`.
#[derive(clap::Args)]
pub struct DoctorArgs {
    /// Also exit with 1 if there is a warning.
    #[arg(long)]
    strict: bool,
    /// Acknowledge the warning with this ID, so that it counts as information until it gets worse.
    #[arg(long, value_name = "ID", requires = "reason")]
    acknowledge: Option<String>,
    /// Why the warning needs no action. An empty reason withdraws the acknowledgment.
    #[arg(long, requires = "acknowledge")]
    reason: Option<String>,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Prints the findings.
pub fn run(DoctorArgs { strict, acknowledge, reason, client_args }: DoctorArgs) -> crate::CommandFuture {
    Box::pin(async move {
        if let Some((id, reason)) = acknowledge.zip(reason) {
            let request = AcknowledgeFindingRequest { id, reason };
            let send = async |client: &Client| client.acknowledge_finding(request).await;
            call(&client_args, "failed to acknowledge the warning", send).await?;
        }
        let response = call(&client_args, "failed to get the findings", Client::list_findings).await?;
        client_args.output.print_list(&response, &response.findings, |response| {
            output::line(summary(&response.findings).unwrap_or_else(|| "nothing needs attention".into()))?;
            response.findings.iter().flat_map(finding_lines).try_for_each(output::line)?;
            if response.omitted > 0 {
                output::line(format_args!("and {} more", output::thousands(response.omitted)))?;
            }
            Ok(())
        })?;
        let is_failure =
            |finding: &Finding| finding.severity == "critical" || (strict && finding.severity == "warning");
        Ok(if response.findings.iter().any(is_failure) { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    })
}

/// The count of findings by severity; `None` if there are none.
pub fn summary(findings: &[Finding]) -> Option<String> {
    let count = |severity: &str| match findings.iter().filter(|finding| finding.severity == severity).count() {
        0 => None,
        count if count > 1 && severity == "warning" => Some(format!("{count} warnings")),
        count => Some(format!("{count} {severity}")),
    };
    let counts: Vec<String> = ["critical", "warning", "info"].into_iter().filter_map(count).collect();
    (!counts.is_empty()).then(|| format!("findings: {}", counts.join(", ")))
}

/// Formats a finding as 2 lines: the problem and its fix.
pub fn finding_lines(finding: &Finding) -> [String; 2] {
    let Finding { severity, message, fix, tenant, .. } = finding;
    let tenant = if tenant.is_empty() { String::new() } else { format!(" (tenant {})", sanitize(tenant)) };
    let next = match &finding.acknowledgment {
        Some(known) => format!("acknowledged by {}: {}", known.principal, known.reason),
        None if severity == "warning" && !finding.id.is_empty() => format!("{fix} [{}]", finding.id),
        None => fix.clone(),
    };
    [format!("  {severity}{tenant}: {}", sanitize(message)), format!("    -> {}", sanitize(&next))]
}
