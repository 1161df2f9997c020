//! `dnc policy document`: stores and returns the company's written DNC policy.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dnc_client::Client;
use dnc_compliance::MAX_DOCUMENT_BYTES;
use dnc_proto::v1::{GetPolicyDocumentRequest, PolicyDocument, StorePolicyDocumentRequest};
use jiff::civil::Date;

use crate::args::ClientArgs;
use crate::atomic_output::AtomicOutput;
use crate::{call, output};

#[derive(clap::Subcommand)]
pub enum DocumentCommand {
    /// Store a version of the policy in the audit log. Reports name it from its date on.
    Store {
        /// The document, in any format. At most 700 KiB.
        file: PathBuf,
        /// The date from which this version applies, as YYYY-MM-DD.
        #[arg(long, value_name = "DATE", value_parser = crate::args::parse_date)]
        date: Date,
        /// Person or system that stores it. Default: the API key's name, or your login name.
        #[arg(id = crate::author::ID, long = "by", alias = "stored-by", value_name = "NAME", default_value = "")]
        stored_by: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show the stored policy's name and date, and write it to a file.
    Show {
        /// The version that applied on this day (default: the latest).
        #[arg(long, value_name = "DATE", value_parser = crate::args::parse_date)]
        date: Option<Date>,
        /// Write the document to this file.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

pub async fn run(command: DocumentCommand) -> Result<()> {
    let (document, client_args) = match command {
        DocumentCommand::Store { file, date, stored_by, client_args } => {
            let content = std::fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
            ensure!(
                content.len() <= MAX_DOCUMENT_BYTES,
                "{} is larger than 700 KiB; save it without images",
                file.display()
            );
            let file_name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let request = StorePolicyDocumentRequest {
                file_name,
                date: date.to_string(),
                content: STANDARD.encode(content),
                stored_by,
            };
            let send = async |client: &Client| client.store_policy_document(request).await;
            (call(&client_args, "failed to store the policy", send).await?, client_args)
        }
        DocumentCommand::Show { date, out, client_args } => {
            let request = GetPolicyDocumentRequest { date: date.map(|date| date.to_string()).unwrap_or_default() };
            let send = async |client: &Client| client.get_policy_document(request).await;
            let document = call(&client_args, "failed to read the policy", send).await?;
            if out.is_some() {
                let mut file = AtomicOutput::create(out)?;
                file.write(&STANDARD.decode(&document.content)?)?;
                file.finish()?;
            }
            (PolicyDocument { content: String::new(), ..document }, client_args)
        }
    };
    client_args.output.print(&document, |PolicyDocument { file_name, date, sha256, stored_at, .. }| {
        output::fields(
            [("file", file_name), ("date", date), ("stored at", stored_at), ("SHA-256", sha256)]
                .map(|(name, value)| (name, value.clone())),
        )
    })
}
