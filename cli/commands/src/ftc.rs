//! `dnc ftc`: connects a federal registry to the FTC's download service.

use std::path::PathBuf;
use std::process::ExitCode;

use dnc_client::Client;
use dnc_proto::v1::ConnectFtcRequest;

use crate::args::ClientArgs;
use crate::registry::settings::read_api_key;
use crate::{call_and_print, output};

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
        let send = async |client: &Client| client.connect_ftc(request).await;
        call_and_print(&args.client_args, "failed to connect to the FTC", send, |_| output::line(message)).await?;
        Ok(ExitCode::SUCCESS)
    })
}
