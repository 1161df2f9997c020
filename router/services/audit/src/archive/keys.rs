//! The keys of blocks, and the one that signs the log. Each is a file, encrypted with the router's keys.
//!
//! A key is replaced by writing its next generation, which only one router can do, and deleting the one before.

use std::collections::BTreeMap;
use std::sync::Arc;

use dnc_keyring::Keyring;
use dnc_proof::block::Key;
use dnc_proof::merkle::{self, Hash};
use dnc_proof::note::{Role, SigningKey};
use jiff::civil::Date;

use super::name::{BlockName, day_folder};
use super::place::Place;
use crate::Error;

/// The file of the key that signs. No tenant has this name.
pub const SIGNING: &str = "_signing";
/// What a file begins with; then the name of the router's key, a nonce, the ciphertext, and SHA-256 of all before.
const MAGIC: &[u8] = b"dnckey1\n";

/// The keys in their place. Clones share them.
#[derive(Clone)]
pub struct Keys {
    /// Where they are.
    pub place: Place,
    /// What opens them.
    pub ring: Keyring,
}

// === impl Keys ===

impl Keys {
    /// The key that signs the log, if there is one.
    pub async fn signing(&self) -> Result<Option<SigningKey>, Error> {
        self.read(SIGNING).await?.map(|stored| self.signing_key(SIGNING, &stored)).transpose()
    }

    /// Creates the key of the first log, unless another router has just done so.
    pub async fn create_signing(&self) -> Result<SigningKey, Error> {
        self.signing_key(SIGNING, &self.create_seed(SIGNING).await?)
    }

    /// Replaces the key that signs, once `prepare` has succeeded with the new one. All routers that name the same `occasion` get the same
    /// key.
    pub async fn replace_signing<F: Future<Output = Result<(), Error>>>(
        &self,
        occasion: &str,
        prepare: impl FnOnce(Arc<SigningKey>) -> F,
    ) -> Result<SigningKey, Error> {
        let path = format!("{SIGNING}-{occasion}");
        let stored = self.create_seed(&path).await?;
        prepare(Arc::new(self.signing_key(&path, &stored)?)).await?;
        self.place.write(SIGNING, self.seal(SIGNING, &stored)).await?;
        self.signing_key(&path, &stored)
    }

    /// A random seed and log name, or those that the file has already.
    async fn create_seed(&self, path: &str) -> Result<Vec<u8>, Error> {
        let origin = format!("dnc/{:032x}", rand::random::<u128>());
        self.create(path, &[&rand::random::<[u8; 32]>(), origin.as_bytes()].concat()).await?;
        self.read(path).await?.ok_or_else(|| Error::missing(self.place.name(path)))
    }

    fn signing_key(&self, path: &str, stored: &[u8]) -> Result<SigningKey, Error> {
        let key = stored
            .split_first_chunk()
            .and_then(|(seed, origin)| SigningKey::new(std::str::from_utf8(origin).ok()?, Role::Log, seed).ok());
        key.ok_or_else(|| self.damaged(path, "it does not contain a valid key"))
    }

    /// The blocks of a day that have keys, with the generations of these, ascending.
    pub async fn of_day(&self, tenant: &str, day: Date) -> Result<BTreeMap<BlockName, Vec<u32>>, Error> {
        let mut keys: BTreeMap<BlockName, Vec<u32>> = BTreeMap::new();
        for file in self.place.list(&day_folder(tenant, day)).await? {
            let Some((name, generation)) = file.rsplit_once('.') else { continue };
            if let (Some(name), Ok(generation)) = (BlockName::parse(tenant, day, name), generation.parse()) {
                keys.entry(name).or_default().push(generation);
            }
        }
        keys.values_mut().for_each(|generations| generations.sort_unstable());
        Ok(keys)
    }

    /// The generations of one block's key, ascending.
    pub async fn generations(&self, block: &BlockName) -> Result<Vec<u32>, Error> {
        Ok(self.of_day(&block.shelf.tenant, block.shelf.day).await?.remove(block).unwrap_or_default())
    }

    /// The key of a block. If it is gone, it was replaced or has expired since it was listed.
    pub async fn key(&self, block: &BlockName, generation: u32) -> Result<Key, Error> {
        let path = block.key_path(generation);
        Key::decode(&self.read(&path).await?.ok_or(Error::Overtaken)?)
            .ok_or_else(|| self.damaged(&path, "it does not contain a valid key"))
    }

    /// Writes a generation of a block's key, unless that is there. Whether it was written.
    pub async fn create_key(&self, block: &BlockName, generation: u32, key: &Key) -> Result<bool, Error> {
        self.create(&block.key_path(generation), &key.encode()).await
    }

    /// Whether a file is as it was written. It takes no key.
    pub async fn check(&self, path: &str) -> Result<(), Error> {
        self.sealed(path, &self.place.require(path).await?).map(drop)
    }

    pub(super) async fn create(&self, path: &str, key: &[u8]) -> Result<bool, Error> {
        self.place.create(path, self.seal(path, key)).await
    }

    fn seal(&self, path: &str, key: &[u8]) -> Vec<u8> {
        let sealed = self.ring.seal(&named(path), key).expect("an archive has a key file");
        let mut file = [MAGIC, &sealed.key.0, &sealed.nonce, &sealed.ciphertext].concat();
        file.extend(merkle::sha256(&file));
        file
    }

    pub(super) async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Error> {
        let Some(file) = self.place.read(path).await? else { return Ok(None) };
        let (name, nonce, ciphertext) = self.sealed(path, &file)?;
        match self.ring.open(&named(path), nonce, ciphertext) {
            Some(key) => Ok(Some(key.to_vec())),
            None => Err(self
                .damaged(path, &format!("no key in the key file decrypts it; it was encrypted with key {name:08x}"))),
        }
    }

    pub(super) fn sealed<'a>(&self, path: &str, file: &'a [u8]) -> Result<(u32, [u8; 12], &'a [u8]), Error> {
        let parts = || {
            let (body, sum): (_, &Hash) = file.split_last_chunk()?;
            let (name, rest) =
                body.strip_prefix(MAGIC).filter(|_| merkle::sha256(body) == *sum)?.split_first_chunk()?;
            let (nonce, ciphertext) = rest.split_first_chunk()?;
            Some((u32::from_be_bytes(*name), *nonce, ciphertext))
        };
        parts().ok_or_else(|| self.damaged(path, "its format or checksum is invalid"))
    }

    fn damaged(&self, path: &str, why: &str) -> Error {
        Error::damaged(self.place.name(path), why)
    }
}

/// What a key opens as: that of this file, and of no other.
fn named(path: &str) -> Vec<u8> {
    [b"dnc/audit-key\0", path.as_bytes()].concat()
}
