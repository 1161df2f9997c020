//! Stores the audit log's signing key and the key of each block (file of records). Each key is a file, encrypted with
//! the router's keyring.
//!
//! To replace a block key, a router creates its next generation and then deletes the previous one. Creation is
//! exclusive, so only one router can succeed.

use std::collections::BTreeMap;
use std::sync::Arc;

use dnc_keyring::Keyring;
use dnc_proof::block::BlockKey;
use dnc_proof::merkle::{self, Hash};
use dnc_proof::note::{KeyRole, SigningKey};
use jiff::civil::Date;

use super::name::{BlockName, day_dir};
use super::storage::ArchiveStorage;
use crate::Error;

/// The file of the signing key. No tenant can have this name.
pub const SIGNING_KEY_FILE: &str = "_signing";
/// The first bytes of a key file. They are followed by the keyring key's ID, a nonce, the ciphertext, and the SHA-256
/// of all preceding bytes.
const MAGIC: &[u8] = b"dnckey1\n";

/// A handle to the archive's key files. Cheap to clone.
#[derive(Clone)]
pub struct KeyStore {
    /// The directory or bucket that contains the key files.
    pub storage: ArchiveStorage,
    /// Encrypts and decrypts the key files.
    pub keyring: Keyring,
}

// === impl KeyStore ===

impl KeyStore {
    /// The key that signs the log, if there is one.
    pub async fn read_signing_key(&self) -> Result<Option<SigningKey>, Error> {
        self.read(SIGNING_KEY_FILE).await?.map(|stored| self.parse_signing_key(SIGNING_KEY_FILE, &stored)).transpose()
    }

    /// Creates the archive's first signing key, or returns the one that another router has just created.
    pub async fn create_signing_key(&self) -> Result<SigningKey, Error> {
        self.parse_signing_key(SIGNING_KEY_FILE, &self.create_seed(SIGNING_KEY_FILE).await?)
    }

    /// Replaces the signing key once `prepare` has succeeded with the new one. All routers that pass the same
    /// `rotation_id` get the same key.
    pub async fn replace_signing_key<F: Future<Output = Result<(), Error>>>(
        &self,
        rotation_id: &str,
        prepare: impl FnOnce(Arc<SigningKey>) -> F,
    ) -> Result<SigningKey, Error> {
        let path = format!("{SIGNING_KEY_FILE}-{rotation_id}");
        let stored = self.create_seed(&path).await?;
        prepare(Arc::new(self.parse_signing_key(&path, &stored)?)).await?;
        self.storage.write(SIGNING_KEY_FILE, self.encrypt(SIGNING_KEY_FILE, &stored)).await?;
        self.parse_signing_key(&path, &stored)
    }

    /// Writes a random seed and log name unless the file exists. Returns the file's contents in either case.
    async fn create_seed(&self, path: &str) -> Result<Vec<u8>, Error> {
        let origin = format!("dnc/{:032x}", rand::random::<u128>());
        self.create(path, &[&rand::random::<[u8; 32]>(), origin.as_bytes()].concat()).await?;
        self.read(path).await?.ok_or_else(|| Error::missing(self.storage.full_path(path)))
    }

    fn parse_signing_key(&self, path: &str, stored: &[u8]) -> Result<SigningKey, Error> {
        let key = stored
            .split_first_chunk()
            .and_then(|(seed, origin)| SigningKey::new(std::str::from_utf8(origin).ok()?, KeyRole::Log, seed).ok());
        key.ok_or_else(|| self.corrupt(path, "it does not contain a valid key"))
    }

    /// Lists the day's blocks that have keys, each with its key generations in ascending order.
    pub async fn list_day(&self, tenant: &str, day: Date) -> Result<BTreeMap<BlockName, Vec<u32>>, Error> {
        let mut keys: BTreeMap<BlockName, Vec<u32>> = BTreeMap::new();
        for file in self.storage.list(&day_dir(tenant, day)).await? {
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
        Ok(self.list_day(&block.partition.tenant, block.partition.day).await?.remove(block).unwrap_or_default())
    }

    /// Reads a block's key. Fails with [`Error::Conflict`] if the key is gone, because it was then replaced or expired
    /// after it was listed.
    pub async fn block_key(&self, block: &BlockName, generation: u32) -> Result<BlockKey, Error> {
        let path = block.key_path(generation);
        BlockKey::decode(&self.read(&path).await?.ok_or(Error::Conflict)?)
            .ok_or_else(|| self.corrupt(&path, "it does not contain a valid key"))
    }

    /// Writes a generation of a block's key. Returns `false` if that generation already exists.
    pub async fn create_block_key(&self, block: &BlockName, generation: u32, key: &BlockKey) -> Result<bool, Error> {
        self.create(&block.key_path(generation), &key.encode()).await
    }

    /// Verifies a key file's format and checksum. Needs no keyring.
    pub async fn verify_checksum(&self, path: &str) -> Result<(), Error> {
        self.parse_file(path, &self.storage.read_required(path).await?).map(drop)
    }

    pub(super) async fn create(&self, path: &str, key: &[u8]) -> Result<bool, Error> {
        self.storage.create(path, self.encrypt(path, key)).await
    }

    fn encrypt(&self, path: &str, key: &[u8]) -> Vec<u8> {
        let sealed = self.keyring.seal(&associated_data(path), key).expect("an archive has a key file");
        let mut file = [MAGIC, &sealed.key_name.0, &sealed.nonce, &sealed.ciphertext].concat();
        file.extend(merkle::sha256(&file));
        file
    }

    pub(super) async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Error> {
        let Some(file) = self.storage.read(path).await? else { return Ok(None) };
        let (key_id, nonce, ciphertext) = self.parse_file(path, &file)?;
        match self.keyring.open(&associated_data(path), nonce, ciphertext) {
            Some(key) => Ok(Some(key.to_vec())),
            None => Err(self
                .corrupt(path, &format!("no key in the key file decrypts it; it was encrypted with key {key_id:08x}"))),
        }
    }

    pub(super) fn parse_file<'a>(&self, path: &str, file: &'a [u8]) -> Result<(u32, [u8; 12], &'a [u8]), Error> {
        let parts = || {
            let (body, sum): (_, &Hash) = file.split_last_chunk()?;
            let (key_id, rest) =
                body.strip_prefix(MAGIC).filter(|_| merkle::sha256(body) == *sum)?.split_first_chunk()?;
            let (nonce, ciphertext) = rest.split_first_chunk()?;
            Some((u32::from_be_bytes(*key_id), *nonce, ciphertext))
        };
        parts().ok_or_else(|| self.corrupt(path, "its format or checksum is invalid"))
    }

    fn corrupt(&self, path: &str, reason: &str) -> Error {
        Error::corrupt(self.storage.full_path(path), reason)
    }
}

/// Binds a key's ciphertext to its path, so that it does not decrypt as any other file.
fn associated_data(path: &str) -> Vec<u8> {
    [b"dnc/audit-key\0", path.as_bytes()].concat()
}
