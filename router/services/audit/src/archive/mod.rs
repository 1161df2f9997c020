//! The archive: the files of the log, and how they are read and written. It decides nothing.
//!
//! | path | holds |
//! | --- | --- |
//! | `checkpoint`, `tile/` | the [`log`] |
//! | `witnessed` | the newest checkpoint that witnesses have signed |
//! | `public-key`, `cluster` | what verifies the log, and the id of the cluster that adds to it |
//! | `blocks/<tenant>/<day>/` | blocks, which never change ([`name`]) |
//! | `index/<tenant>/` | the [`index`] by number |
//! | `keys/`, or a place of their own | what opens them ([`keys`]) |

pub mod index;
mod inventory;
pub mod keys;
pub mod log;
pub mod name;
mod omissions;
pub mod place;
mod retention;
mod walk;

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::failure::Invalid;
use dnc_keyring::Keyring;
use dnc_proof::block::Block;
use dnc_remote::SyncOptions;
use jiff::civil::Date;

pub use self::inventory::{BlockInfo, Inventory};
use self::keys::Keys;
pub use self::log::Log;
use self::name::{BLOCKS, BlockName, day_folder};
pub use self::omissions::Omissions;
use self::place::Place;
pub use self::retention::Retention;
pub use self::walk::{Scope, Walk};
use crate::{AuditOptions, Error};

/// The file with the log's public key.
pub const PUBLIC_KEY: &str = "public-key";
/// The file with the id of the cluster that adds to the log.
pub const OWNER: &str = "cluster";
/// The folder of the keys, unless they have a place of their own.
pub const KEYS: &str = "keys";

/// An archive. Clones share it.
#[derive(Clone)]
pub struct Archive {
    /// Where the log and the blocks are.
    pub place: Place,
    /// What opens the blocks.
    pub keys: Keys,
}

// === impl Archive ===

impl Archive {
    /// The one that a router's settings name. Reads the key file.
    pub fn of(options: &AuditOptions, reaching: &SyncOptions) -> Result<Archive, Error> {
        let place = Place::at("audit.place", &options.place, reaching)?;
        let ring = Keyring::load(&options.key_file)?;
        if ring.is_empty() {
            return Err(Invalid::new(
                "audit.key_file",
                "is required with audit.place, because audit records contain phone numbers",
            )
            .into());
        }
        let keys = match options.keys_place.as_str() {
            "" => place.within(KEYS),
            url => Place::at("audit.keys_place", url, reaching)?,
        };
        Ok(Archive { place, keys: Keys { place: keys, ring } })
    }

    /// The days of which a tenant has blocks or keys.
    pub async fn days(&self, tenant: &str) -> Result<BTreeSet<Date>, Error> {
        let (blocks, keys) = (self.place.within(BLOCKS).list(tenant).await?, self.keys.place.list(tenant).await?);
        Ok(blocks.iter().chain(&keys).filter_map(|day| day.parse().ok()).collect())
    }

    /// The blocks of a day of which there is a file or a key, in the log or not, with the generations of their keys.
    pub async fn blocks(&self, tenant: &str, day: Date) -> Result<BTreeMap<BlockName, Vec<u32>>, Error> {
        let mut blocks = self.keys.of_day(tenant, day).await?;
        for file in self.place.within(BLOCKS).list(&day_folder(tenant, day)).await? {
            if let Some(name) = BlockName::parse(tenant, day, &file) {
                blocks.entry(name).or_default();
            }
        }
        Ok(blocks)
    }

    /// Opens a block, unless a number is looked for that is not in it.
    pub async fn open(&self, name: &BlockName, generation: u32, number: Option<u64>) -> Result<Option<Block>, Error> {
        let path = name.path();
        let (key, file) = tokio::try_join!(self.keys.key(name, generation), self.place.require(&path))?;
        tokio::task::spawn_blocking(move || key.open(file, number)).await?.map_err(|why| Error::damaged(path, why))
    }

    /// Deletes a block: its keys first, for they are what counts.
    pub async fn delete(&self, name: &BlockName, generations: &[u32]) -> Result<(), Error> {
        for generation in generations {
            self.keys.place.delete(&name.key_path(*generation)).await?;
        }
        self.place.delete(&name.path()).await
    }
}
