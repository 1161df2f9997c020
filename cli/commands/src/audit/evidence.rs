//! `dnc audit evidence`: a printable page and a proof file for one number. An omission is a warning that records may be
//! missing, and a witness is a third party that co-signs the audit log.

use std::path::PathBuf;

use anyhow::{Context, Result};
use dnc_client::Client;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::EvidenceRequest;
use serde_json::json;

use super::omissions::OmissionWarnings;
use crate::args::ClientArgs;
use crate::atomic_output::AtomicOutput;
use crate::{call, output};

#[derive(clap::Args)]
pub struct EvidenceArgs {
    /// Phone number.
    number: String,
    /// Start date in the time zone, or a time such as 2026-12-21T14:30:00-05:00 (default: the first record).
    #[arg(long, value_name = "TIME", value_parser = crate::period::parse_time_or_age)]
    from: Option<String>,
    /// End date (inclusive) or time (default: now).
    #[arg(long, value_name = "TIME", value_parser = crate::period::parse_time_or_age)]
    until: Option<String>,
    /// The consumer's time zone, such as America/Chicago (default: the company's, or else UTC).
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Directory for the two files: evidence-NUMBER.html and evidence-NUMBER.proof.json. They replace earlier ones.
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
    /// Fail if the audit log does not cover the range, records are missing, or a rejected call log row has the number.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

impl EvidenceArgs {
    pub async fn run(self) -> Result<()> {
        let digits = PhoneNumber::parse(&self.number).map(PhoneNumber::to_u64).unwrap_or_default();
        let (from, until) = (self.from.unwrap_or_default(), self.until.unwrap_or_default());
        let time_zone = match self.time_zone {
            Some(name) => name,
            None => crate::report::company_time_zone(&crate::connect(&self.client_args)?).await?,
        };
        let request = EvidenceRequest { phone_number: self.number, from, until, time_zone };
        let send = async |client: &Client| client.evidence(request).await;
        let evidence = call(&self.client_args, "failed to collect the evidence", send).await?;
        let omissions = OmissionWarnings::default();
        evidence.omissions.iter().for_each(|omission| omissions.add(omission.clone()));
        omissions.finish(self.strict)?;
        for witness in &evidence.missing_witnesses {
            output::note(format_args!("witness {witness} has not signed the proofs"));
        }
        if evidence.proof_has_other_numbers {
            output::warning(
                "the proof file has digits that the page withholds, and they may be another person's number; read it with \
                 `dnc audit verify` before you share it",
            );
        }
        std::fs::create_dir_all(&self.out).with_context(|| format!("cannot create {}", self.out.display()))?;
        let [html, proof] =
            ["html", "proof.json"].map(|extension| self.out.join(format!("evidence-{digits}.{extension}")));
        for (path, text) in [(&proof, &evidence.proof), (&html, &evidence.html)] {
            let mut file = AtomicOutput::create(Some(path.clone()))?;
            file.write(text.as_bytes())?;
            file.finish()?;
        }
        let document = json!({
            "html": html.display().to_string(), "proof": proof.display().to_string(), "calls": evidence.calls,
            "violations": evidence.violations, "undetermined": evidence.undetermined, "omissions": evidence.omissions,
            "proof_has_other_numbers": evidence.proof_has_other_numbers, "log_started_at": evidence.log_started_at,
        });
        self.client_args.output.print(&document, |_| {
            output::fields([
                ("calls", evidence.calls.to_string()),
                ("violations", evidence.violations.to_string()),
                ("cannot be determined", evidence.undetermined.to_string()),
                ("audit log starts", evidence.log_started_at),
                ("page", html.display().to_string()),
                ("proof", proof.display().to_string()),
            ])
        })
    }
}
