//! A secured cluster whose routers need API keys, too.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use dnc_proto::v1::CreateKeyRequest;
use dnc_tls::issue::Authority;
use dnc_tls::{CaFile, Role as TlsRole, Tls};

use super::credentials::{Contact, Credentials};
use super::places::{Place, Places};
use super::secured::{self, Holder, apart, authority, files};
use super::{Cluster, READY_LIMIT, Victim};
use crate::binary::dnc;
use crate::process::Role;
use crate::wait::until;

/// The file of the first key, in the cluster's folder.
const FIRST_KEY: &str = "first.key";

/// Gives each process a certificate, and has routers ask for keys. As [`Places`], it puts each on an address of its own.
pub struct Guarded {
    ca: Authority,
    /// Made with the first place, which tells the cluster's folder.
    credentials: Option<Credentials>,
}

// === impl Guarded ===

impl Guarded {
    /// With a new CA.
    pub fn new() -> Result<Guarded> {
        Ok(Guarded { ca: authority(30)?, credentials: None })
    }

    /// Secures a process that has its place.
    pub fn secure(&mut self, process: Victim, data: &Path, mut place: Place) -> Result<Place> {
        let first_key = data.with_file_name(FIRST_KEY);
        if self.credentials.is_none() {
            self.credentials = Some(self.make_credentials(&first_key)?);
        }
        Holder::of(process, place.grpc.ip()).equip(data, &self.ca)?;
        let mut variables = secured::variables(data).to_vec();
        if process.role == Role::Router {
            variables.push(("DNC_AUTHENTICATION", "required".into()));
            variables.push(("DNC_ADMIN_KEY_FILE", first_key.display().to_string()));
        }
        place.around.variables.retain(|(name, _)| name != "DNC_INSECURE");
        place.around.variables.extend(variables.into_iter().map(|(name, value)| (name.into(), value)));
        Ok(place)
    }

    /// Has a router show a person's certificate from its next start on.
    pub fn promote(&self, cluster: &Cluster, router: usize) -> Result<()> {
        let router = &cluster.routers[router];
        Holder::operator(router.grpc.ip()).equip(&router.data, &self.ca)
    }

    fn make_credentials(&self, first_key: &Path) -> Result<Credentials> {
        let made = Command::new(dnc()?).args(["key", "generate", "--out"]).arg(first_key).output()?;
        ensure!(made.status.success(), "dnc key generate: {}", String::from_utf8_lossy(&made.stderr));
        let own = first_key.with_file_name("operator");
        Holder::operator([127, 0, 0, 1].into()).equip(&own, &self.ca)?;
        let files = files(&own);
        Ok(Credentials {
            operator: Tls::load(&files, &[TlsRole::Operator])?,
            ca: CaFile::new(files.ca),
            key: fs::read_to_string(first_key)?.trim().to_owned(),
        })
    }
}

impl Places for Guarded {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        self.secure(process, data, apart(process, data)?)
    }

    fn credentials(&self) -> Option<Credentials> {
        self.credentials.clone()
    }
}

// === impl Cluster ===

impl Cluster {
    /// The file with the key of the first admin.
    pub fn first_key(&self) -> PathBuf {
        self.folder().join(FIRST_KEY)
    }

    /// Calls with a key of the catalog from here on, as real callers do. Routers know the first key from a file, whatever fails.
    pub async fn use_catalog_key(&mut self) -> Result<()> {
        let client = Contact::client(&self.contacts())?;
        let wanted =
            CreateKeyRequest { name: "tests".into(), role: "admin".into(), whole_cluster: true, ..Default::default() };
        let made = until(READY_LIMIT, "a key", || async { Ok(Some(client.create_key(wanted.clone()).await?)) }).await?;
        self.credentials.as_mut().context("the cluster is not secured")?.key = made.secret;
        self.wait_settled().await
    }
}
