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
        let Some(sealed) = self.read_or_restore(&path).await? else { return Ok(None) };
        let mut decryptor = Decryptor::new(self.keys.clone(), path);
        let decrypt = move || Some([decryptor.decrypt(&sealed).ok()?, decryptor.finish().ok()?].concat());
        run_blocking(decrypt).await?.map(Some).ok_or(StoreError::Key)
    }

    async fn read_or_restore(&self, path: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let own = self.storage.read(path).await?;
        let Some(backup) = self.backup.as_ref().filter(|_| own.is_none()) else { return Ok(own) };
        let copy = backup.read(path).await?;
        if let Some(sealed) = &copy {
            self.storage.write(path, sealed.clone()).await?;
        }
        Ok(copy)
    }

    pub(crate) fn has_backup(&self) -> bool {
        self.backup.is_some()
    }

    /// Copies the files in `names` that the backup lacks, and then deletes its others.
    pub(crate) async fn back_up_lead_files(&self, tenant: TenantId, names: &[String]) -> Result<(), StoreError> {
        let Some(backup) = &self.backup else { return Ok(()) };
        let copies = backup.list(&format!("leads/{tenant}")).await?;
        for name in names.iter().filter(|name| !copies.contains(name)) {
            let path = format!("leads/{tenant}/{name}");
            // A missing file is lost, which the list's check reports, or was just replaced, which the next call sees.
            if let Some(sealed) = self.storage.read(&path).await? {
                backup.write(&path, sealed).await?;
            }
        }
        for name in copies.iter().filter(|name| !names.contains(name)) {
            backup.delete(&format!("leads/{tenant}/{name}")).await?;
        }
        Ok(())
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
