//! Reads and writes the files of the audit archive. The archiver decides what to write. A block is an encrypted file
//! with records of one tenant, day and kind.
//!
//! | path | contents |
//! | --- | --- |
//! | `checkpoint`, `tile/` | the Merkle [`log`] |
//! | `witnessed` | the newest checkpoint that witnesses have signed |
//! | `public-key`, `cluster` | the key that verifies the log, and the ID of the cluster that appends to it |
//! | `blocks/<tenant>/<day>/` | immutable blocks ([`name`]) |
//! | `index/<tenant>/` | the phone number [`index`] |
//! | `keys/`, or a separate location | the decryption [`keys`] |

pub mod index;
mod inventory;
pub mod keys;
pub mod log;
pub mod name;
mod omissions;
mod retention;
mod scan;
pub mod storage;

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::failure::InvalidField;
use dnc_keyring::Keyring;
use dnc_proof::block::{Block, BlockKey, OpenBlockError};
use dnc_remote::SyncOptions;
use jiff::civil::Date;

pub use self::inventory::{BlockInfo, GapCounts, Inventory, LogOpening};
use self::keys::KeyStore;
pub use self::log::Log;
use self::name::{BLOCKS_DIR, BlockName, day_dir};
pub use self::omissions::Omissions;
pub use self::retention::Retention;
pub use self::scan::{BlockScan, ScanScope};
use self::storage::ArchiveStorage;
use crate::{AuditOptions, Error};

/// The file with the log's public key.
pub const PUBLIC_KEY_FILE: &str = "public-key";
/// The file with the ID of the cluster that appends to the log.
pub const OWNER_FILE: &str = "cluster";
/// The key directory, used if no separate location (`audit.keys_place`) is set.
pub const KEYS_DIR: &str = "keys";

/// A handle to the archive's files. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    /// Stores the log and the blocks.
    pub storage: ArchiveStorage,
    /// The keys that decrypt the blocks.
    pub keys: KeyStore,
}

// === impl Archive ===

impl Archive {
    /// Creates a handle from the router's settings. Reads the key file.
    pub fn from_options(options: &AuditOptions, remote_options: &SyncOptions) -> Result<Archive, Error> {
        let storage = ArchiveStorage::from_url("audit.place", &options.place, remote_options)?
            .observed_by(remote_options.own_storage.clone());
        let keyring = Keyring::load(&options.key_file)?;
        if keyring.is_empty() {
            return Err(InvalidField::new(
                "audit.key_file",
                "is required with audit.place, because audit records contain phone numbers",
            )
            .into());
        }
        let keys = match options.keys_place.as_str() {
            "" => storage.subdir(KEYS_DIR),
            url => ArchiveStorage::from_url("audit.keys_place", url, remote_options)?,
        };
        Ok(Archive { storage, keys: KeyStore { storage: keys, keyring } })
    }

    /// Lists the days for which a tenant has blocks or keys.
    pub async fn days(&self, tenant: &str) -> Result<BTreeSet<Date>, Error> {
        let (blocks, keys) =
            (self.storage.subdir(BLOCKS_DIR).list(tenant).await?, self.keys.storage.list(tenant).await?);
        Ok(blocks.iter().chain(&keys).filter_map(|day| day.parse().ok()).collect())
    }

    /// Lists a day's blocks with the generations of their keys (each erasure creates a new one). Includes every block
    /// that has a file or a key, even if it is not in the log.
    pub async fn blocks(&self, tenant: &str, day: Date) -> Result<BTreeMap<BlockName, Vec<u32>>, Error> {
        let mut blocks = self.keys.list_day(tenant, day).await?;
        for file in self.storage.subdir(BLOCKS_DIR).list(&day_dir(tenant, day)).await? {
            if let Some(name) = BlockName::parse(tenant, day, &file) {
                blocks.entry(name).or_default();
            }
        }
        Ok(blocks)
    }

    /// Reads and decrypts a block. Returns `None` if `number` is given and the block does not contain it.
    pub async fn open_block(
        &self,
        name: &BlockName,
        generation: u32,
        number: Option<u64>,
    ) -> Result<Option<Block>, Error> {
        self.read_block(name, generation, move |key, file| key.open(file, number)).await
    }

    async fn read_block<T: Send + 'static>(
        &self,
        name: &BlockName,
        generation: u32,
        open: impl FnOnce(BlockKey, Vec<u8>) -> Result<T, OpenBlockError> + Send + 'static,
    ) -> Result<T, Error> {
        let path = name.path();
        let (key, file) = tokio::try_join!(self.keys.block_key(name, generation), self.storage.read_required(&path))?;
        tokio::task::spawn_blocking(move || open(key, file)).await?.map_err(|error| Error::corrupt(path, error))
    }

    /// Deletes a block, keys first, because deleting the keys is what makes it unreadable.
    pub async fn delete_block(&self, name: &BlockName, generations: &[u32]) -> Result<(), Error> {
        for generation in generations {
            self.keys.storage.delete(&name.key_path(*generation)).await?;
        }
        self.storage.delete(&name.path()).await
    }
}
