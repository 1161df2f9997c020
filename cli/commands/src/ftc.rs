//! `dnc ftc`: connects a federal registry to the FTC's download service.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use dnc_proto::v1::ConnectFtcRequest;

use crate::args::{ClientArgs, OutputFormat};
use crate::registry::settings::read_api_key;
use crate::{connect, output, user_error};

/// Arguments of `dnc ftc`.
#[derive(clap::Args)]
pub struct FtcArgs {
    /// Organization ID, which is not the subscription account number (SAN).
    #[arg(long, value_name = "ID")]
    organization_id: String,
    /// File with the downloader's password, or - for standard input.
    #[arg(long, value_name = "FILE")]
    password_file: PathBuf,
    /// Agree to the certification at telemarketing.donotcall.gov. It is sent in your name at each login.
    #[arg(long, required = true)]
    certify: bool,
    /// The password is the authorized representative's.
    #[arg(long)]
    representative: bool,
    /// The subscription is for all area codes.
    #[arg(long)]
    all_area_codes: bool,
    /// Registry name or ID.
    #[arg(long, value_name = "NAME", default_value = "federal")]
    registry: String,
    /// Another URL for the service, such as a mock's.
    #[arg(long, value_name = "URL", default_value = "")]
    service_url: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: FtcArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let FtcArgs { organization_id, certify, representative, all_area_codes, registry, service_url: url, .. } = args;
        let message = format!(
            "the login is saved, and the first download has started; for its result: dnc sync {registry} --history"
        );
        let password = read_api_key(&args.password_file)?;
        let request =
            ConnectFtcRequest { registry, organization_id, password, certify, representative, all_area_codes, url };
        let result = connect(&args.client_args)?.connect_ftc(request).await;
        let connection = result.map_err(user_error).context("failed to connect to the FTC")?;
        match args.client_args.output {
            OutputFormat::Text => output::line(message)?,
            _ => output::json(&connection)?,
        }
        Ok(ExitCode::SUCCESS)
    })
}
