//! A test cluster that uses TLS and also requires API keys.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use dnc_proto::v1::CreateKeyRequest;
use dnc_tls::issue::Authority;
use dnc_tls::{CaFile, Role as TlsRole, Tls};

use super::credentials::{Credentials, RouterEndpoint};
use super::environment::{ClusterEnv, Placement};
use super::tls::{self, CertSubject, place_on_own_address, test_ca, tls_files};
use super::{Cluster, ProcessRef, READY_TIMEOUT};
use crate::binary::dnc;
use crate::process::Role;
use crate::wait::until;

/// The name of the initial admin key's file in the cluster's directory.
const ADMIN_KEY_FILE: &str = "first.key";

/// Gives each process a certificate, and makes routers require API keys. As a [`ClusterEnv`], it also gives each
/// process its own loopback address.
pub struct AuthenticatedEnv {
    ca: Authority,
    /// Created when the first process is placed, because the cluster's directory is unknown until then.
    credentials: Option<Credentials>,
}

// === impl AuthenticatedEnv ===

impl AuthenticatedEnv {
    /// Creates the environment with a new CA that is valid for 30 days.
    pub fn new() -> Result<AuthenticatedEnv> {
        Ok(AuthenticatedEnv { ca: test_ca(30)?, credentials: None })
    }

    /// Adds TLS and authentication settings to a process's placement.
    pub fn secure(&mut self, process: ProcessRef, data_dir: &Path, mut placement: Placement) -> Result<Placement> {
        let key_file = data_dir.with_file_name(ADMIN_KEY_FILE);
        if self.credentials.is_none() {
            self.credentials = Some(self.make_credentials(&key_file)?);
        }
        CertSubject::for_process(process, placement.grpc.ip()).write_tls_files(data_dir, &self.ca)?;
        let mut env_vars = tls::tls_env_vars(data_dir).to_vec();
        if process.role == Role::Router {
            env_vars.push(("DNC_AUTHENTICATION", "required".into()));
            env_vars.push(("DNC_ADMIN_KEY_FILE", key_file.display().to_string()));
        }
        placement.options.env_vars.retain(|(name, _)| name != "DNC_INSECURE");
        placement.options.env_vars.extend(env_vars.into_iter().map(|(name, value)| (name.into(), value)));
        Ok(placement)
    }

    /// Makes a router present an operator's certificate after its next restart.
    pub fn issue_operator_certificate(&self, cluster: &Cluster, router: usize) -> Result<()> {
        let router = &cluster.routers[router];
        CertSubject::operator(router.grpc.ip()).write_tls_files(&router.data_dir, &self.ca)
    }

    fn make_credentials(&self, key_file: &Path) -> Result<Credentials> {
        let output = Command::new(dnc()?).args(["key", "generate", "--out"]).arg(key_file).output()?;
        ensure!(output.status.success(), "dnc key generate: {}", String::from_utf8_lossy(&output.stderr));
        let operator_dir = key_file.with_file_name("operator");
        CertSubject::operator([127, 0, 0, 1].into()).write_tls_files(&operator_dir, &self.ca)?;
        let files = tls_files(&operator_dir);
        Ok(Credentials {
            operator: Tls::load(&files, &[TlsRole::Operator])?,
            ca: CaFile::new(files.ca),
            key: fs::read_to_string(key_file)?.trim().to_owned(),
        })
    }
}

impl ClusterEnv for AuthenticatedEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        self.secure(process, data_dir, place_on_own_address(process, data_dir)?)
    }

    fn credentials(&self) -> Option<Credentials> {
        self.credentials.clone()
    }
}

// === impl Cluster ===

impl Cluster {
    /// The file that contains the initial admin key.
    pub fn admin_key_file(&self) -> PathBuf {
        self.dir().join(ADMIN_KEY_FILE)
    }

    /// Switches the test's credentials to a new API key stored in the catalog, like those of real clients. Routers read
    /// the initial key from a file, so no cluster failure affects that one.
    pub async fn use_catalog_key(&mut self) -> Result<()> {
        let client = RouterEndpoint::client(&self.router_endpoints())?;
        let request =
            CreateKeyRequest { name: "tests".into(), role: "admin".into(), whole_cluster: true, ..Default::default() };
        let created = until(READY_TIMEOUT, "an API key to be created", || async {
            Ok(Some(client.create_key(request.clone()).await?))
        })
        .await?;
        self.credentials.as_mut().context("the cluster is not secured")?.key = created.secret;
        self.wait_settled().await
    }
}
