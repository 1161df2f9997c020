//! Client credentials for a cluster that requires API keys.

use std::time::Duration;

use anyhow::{Context, Result};
use dnc_client::{CaFile, Client};
use dnc_load::Credentials;
use dnc_proto::v1;
use dnc_tests::cluster::Cluster;
use dnc_tests::wait::until;

/// How long a new cluster may take until all of its members support API keys.
const CREATE_KEY_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns credentials with the cluster's initial admin key.
pub fn admin(cluster: &Cluster) -> Result<Credentials> {
    let file = cluster.admin_key_file();
    let key = std::fs::read_to_string(&file).with_context(|| format!("read {}", file.display()))?;
    Ok(Credentials { ca: Some(CaFile::new(cluster.ca())), key: Some(key.trim().to_owned()), tenant: None })
}

/// Creates a `telephony` key and returns credentials with it. The key is stored in the catalog, like that of a real
/// dialer.
pub async fn dialer(admin: &Credentials, client: &Client) -> Result<Credentials> {
    let request = v1::CreateKeyRequest { name: "dialer".into(), role: "telephony".into(), ..Default::default() };
    let created = until(CREATE_KEY_TIMEOUT, "an API key for the load generator", || async {
        Ok(client.create_key(request.clone()).await.map(Some)?)
    });
    Ok(Credentials { key: Some(created.await?.secret), ..admin.clone() })
}
