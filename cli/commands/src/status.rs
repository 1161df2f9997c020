//! `dnc status`: the server, its lists, today's checks and what needs attention.

use std::process::ExitCode;

use dnc_proto::v1::StatsRequest;
use serde_json::json;

use crate::args::ClientArgs;
use crate::connection::ConnectionSettings;
use crate::output::{self, thousands};
use crate::{UserContext, doctor, report};

pub fn run(client_args: ClientArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let connection = ConnectionSettings::from_args(&client_args)?;
        let client = connection.open(client_args.connect_timeout)?;
        let stats = client.stats(StatsRequest::default()).await.user_context("failed to read the statistics")?;
        let findings = client.list_findings().await.user_context("failed to get the findings")?.findings;
        let document = json!({ "routers": connection.routers, "stats": stats, "findings": findings });
        client_args.output.print(&document, |_| {
            output::fields([
                ("server", connection.routers.join(", ")),
                ("active opt-outs", thousands(stats.suppressions.unwrap_or_default().live)),
                ("checked today", thousands(stats.checks_today)),
            ])?;
            output::line("")?;
            report::print_lists(&stats)?;
            output::line("")?;
            output::line(doctor::summary(&findings).unwrap_or_else(|| "nothing needs attention".into()))?;
            let urgent = findings.iter().filter(|finding| finding.severity != "info");
            urgent.flat_map(doctor::finding_lines).try_for_each(output::line)
        })?;
        Ok(ExitCode::from(u8::from(findings.iter().any(|finding| finding.severity == "critical"))))
    })
}
