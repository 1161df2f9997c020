//! Keeps the numbers of lead lists in use, encrypted. These files never change, and do not expire.
//!
//! A file is `leads/TENANT/VERSION.RANDOM`, where `VERSION` is the version of the tenant's index that its writer had
//! read. Only the next version can start to refer to it. So a file that a later index does not refer to is garbage.

use dnc_core::base::ids::TenantId;
use dnc_keyring::seal::Decryptor;

use super::{Content, ResultStore, StoreError, run_blocking};

impl ResultStore {
    /// Returns the new file's name.
    pub(crate) async fn write_lead_file(
        &self,
        tenant: TenantId,
        version: u64,
        bytes: Vec<u8>,
    ) -> Result<String, StoreError> {
        let name = format!("{version}.{:016x}", rand::random::<u64>());
        let path = format!("leads/{tenant}/{name}");
        self.require_unversioned(&path).await?;
        self.storage.write(&path, self.encrypt(&path, Content::Bytes(bytes)).await?).await?;
        Ok(name)
    }

    pub(crate) async fn read_lead_file(&self, tenant: TenantId, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let path = format!("leads/{tenant}/{name}");
        let Some(sealed) = self.storage.read(&path).await? else { return Ok(None) };
        let mut decryptor = Decryptor::new(self.keys.clone(), path);
        let decrypt = move || Some([decryptor.decrypt(&sealed).ok()?, decryptor.finish().ok()?].concat());
        run_blocking(decrypt).await?.map(Some).ok_or(StoreError::Key)
    }

    /// Deletes the garbage, given a version of the index and the files that it refers to.
    pub(crate) async fn delete_lead_files(
        &self,
        tenant: TenantId,
        version: u64,
        kept: &[&str],
    ) -> Result<(), StoreError> {
        for name in self.storage.list(&format!("leads/{tenant}")).await? {
            let base = name.split('.').next().and_then(|base| base.parse::<u64>().ok());
            if base.is_some_and(|base| base < version) && !kept.contains(&name.as_str()) {
                self.storage.delete(&format!("leads/{tenant}/{name}")).await?;
            }
        }
        Ok(())
    }
}
