//! Records consent with the Rust client.

use anyhow::Result;
use dnc_tests::dev_cli::DevCli;
use dnc_tests::ordinary::days_ago;

/// On the federal list.
const CUSTOMER: &str = "3125550100";

#[tokio::test]
async fn the_rust_client_overrides_a_listing_only_with_a_written_consent() -> Result<()> {
    let cli = DevCli::start().await?;
    let client = dnc_client::Client::new([format!("http://{}", cli.dev.grpc_addr())])?;
    for (is_written, verdict) in [(false, "listed"), (true, "clear")] {
        let (phone_number, since, granted_by) = (CUSTOMER.into(), days_ago(1).to_string(), "form".into());
        let (proof, brand) = ("form 81".into(), String::new());
        client
            .record_consent(dnc_client::Consent { phone_number, is_written, since, proof, granted_by, brand })
            .await?;
        cli.check(CUSTOMER, verdict)?;
    }
    cli.dev.stop().await
}
