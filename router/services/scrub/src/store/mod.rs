//! Keeps the results of uploaded scrubs, encrypted, in a directory or bucket that all routers share.
//!
//! A result is `results/TENANT/ID.GENERATION.STORED_MS.BYTES`. An erasure writes a new *generation* to
//! `generations/TENANT`, then deletes the tenant's results. A scrub reads the generation before its upload and after
//! its write, so either the erasure or the scrub deletes the file. Only the current generation is served.
//! A scrub's clean numbers are another result, whose ID has a suffix.

mod delete;
mod error;
mod lead_files;
mod options;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use dnc_audit::archive::storage::ArchiveStorage;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_keyring::Keyring;
use dnc_keyring::seal::{Decryptor, Encryptor};
use dnc_proto::v1;
use dnc_remote::SyncOptions;
use dnc_scrub::CleanNumbers;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use prost::Message;

pub use self::error::StoreError;
pub use self::options::ScrubResultOptions;

const CHUNK_BYTES: u64 = 1 << 20;
/// A result is encrypted in memory.
const MAX_RESULT_BYTES: u64 = 128 << 20;
const MAX_RESULTS_PER_TENANT: usize = 5_000;
const NUMBERS_SUFFIX: &str = "-numbers";
const MISSING: &str = "they expired, were erased or were never stored; only scrubs uploaded to a router are stored";

pub type Chunks = BoxStream<'static, Result<Vec<u8>, StoreError>>;

/// The stored results of all tenants. Cheap to clone.
#[derive(Clone)]
pub struct ResultStore {
    storage: ArchiveStorage,
    /// Has a copy of the files of lead lists.
    backup: Option<ArchiveStorage>,
    keys: Keyring,
    keep_ms: u64,
    max_tenant_bytes: u64,
}

struct StoredResult {
    path: String,
    id: String,
    generation: String,
    expires_ms: u64,
    bytes: u64,
}

/// What to encrypt. A file is read in chunks, so that only its ciphertext is in memory.
enum Content {
    /// With its length.
    File(File, u64),
    Bytes(Vec<u8>),
}

impl Content {
    fn len(&self) -> u64 {
        match self {
            Self::File(_, length) => *length,
            Self::Bytes(bytes) => bytes.len() as u64,
        }
    }

    fn read_at(&self, chunk: &mut [u8], offset: u64) -> io::Result<()> {
        match self {
            Self::File(file, _) => file.read_exact_at(chunk, offset),
            Self::Bytes(bytes) => io::Read::read_exact(&mut &bytes[offset as usize..], chunk),
        }
    }
}

impl ResultStore {
    /// Returns `None` if no location is set, and fails if a location has no key.
    pub fn open(options: &ScrubResultOptions, remote: &SyncOptions) -> Result<Option<Self>, InvalidField> {
        if ["", "none"].contains(&options.location.as_str()) {
            return Ok(None);
        }
        let keys = Keyring::load(&options.key_file)
            .map_err(|error| InvalidField::new("scrub_results.key_file", error.to_string()))?;
        if keys.is_empty() {
            return Err(InvalidField::new("scrub_results.key_file", "is required with scrub_results.location"));
        }
        let storage = ArchiveStorage::from_url("scrub_results.location", &options.location, remote)?;
        let keep_ms = options.keep_days.saturating_mul(dnc_clock::DAY_MS);
        let open_backup = |url: &String| ArchiveStorage::from_url("backup.place", url, remote);
        let backup = options.backup_location.as_ref().map(open_backup).transpose()?;
        Ok(Some(Self { storage, backup, keys, keep_ms, max_tenant_bytes: options.max_tenant_bytes }))
    }

    pub(crate) async fn generation(&self, tenant: TenantId) -> Result<String, StoreError> {
        let bytes = self.storage.read(&format!("generations/{tenant}")).await?;
        Ok(bytes.map_or_else(|| "first".into(), |bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    async fn list(&self, tenant: TenantId) -> Result<Vec<StoredResult>, StoreError> {
        let names = self.storage.list(&format!("results/{tenant}")).await?;
        let parse = |name: String| {
            let mut parts = name.split('.');
            Some(StoredResult {
                path: format!("results/{tenant}/{name}"),
                id: parts.next()?.into(),
                generation: parts.next()?.into(),
                expires_ms: self.keep_ms.saturating_add(parts.next()?.parse().ok()?),
                bytes: parts.next()?.parse().ok()?,
            })
        };
        Ok(names.into_iter().filter_map(parse).collect())
    }

    /// Stores the zip of a scrub that started in `generation`. The file's position does not change.
    pub(crate) async fn put(&self, tenant: TenantId, id: &str, generation: &str, zip: File) -> Result<(), StoreError> {
        let length = zip.metadata()?.len();
        if length > MAX_RESULT_BYTES {
            return Err(StoreError::NotKept("their zip is larger than 128 MiB"));
        }
        self.put_content(tenant, id, generation, Content::File(zip, length)).await
    }

    pub(crate) async fn put_clean_numbers(
        &self,
        tenant: TenantId,
        id: &str,
        generation: &str,
        numbers: CleanNumbers,
    ) -> Result<(), StoreError> {
        let content = Content::Bytes(encode_numbers(numbers).await?);
        self.put_content(tenant, &format!("{id}{NUMBERS_SUFFIX}"), generation, content).await
    }

    pub(crate) async fn clean_numbers(&self, tenant: TenantId, id: &str) -> Result<CleanNumbers, StoreError> {
        let chunks = self.get(tenant, &format!("{id}{NUMBERS_SUFFIX}"), dnc_clock::now_ms()).await?;
        decode_numbers(chunks.try_concat().await?).await
    }

    async fn put_content(
        &self,
        tenant: TenantId,
        id: &str,
        generation: &str,
        content: Content,
    ) -> Result<(), StoreError> {
        let stored = self.list(tenant).await?;
        let used: u64 = stored.iter().map(|result| result.bytes).sum();
        let is_full = count_scrubs(&stored) >= MAX_RESULTS_PER_TENANT && !id.ends_with(NUMBERS_SUFFIX);
        if is_full || used + content.len() > self.max_tenant_bytes {
            return Err(StoreError::NotKept("the tenant's storage for scrub results is full"));
        }
        self.require_unversioned(&format!("generations/{tenant}")).await?;
        let name = format!("results/{tenant}/{id}");
        let sealed = self.encrypt(&name, content).await?;
        let path = format!("{name}.{generation}.{}.{}", dnc_clock::now_ms(), sealed.len());
        if self.generation(tenant).await? == generation {
            self.storage.write(&path, sealed).await?;
            if self.generation(tenant).await? == generation {
                return Ok(());
            }
            self.storage.delete(&path).await?;
        }
        Err(StoreError::NotKept("a number was erased during the scrub"))
    }

    async fn encrypt(&self, name: &str, content: Content) -> Result<Vec<u8>, StoreError> {
        let (mut encryptor, mut sealed) = Encryptor::start(&self.keys, name).ok_or(StoreError::Key)?;
        let encrypt = move || {
            for offset in (0..content.len()).step_by(CHUNK_BYTES as usize) {
                let mut chunk = vec![0; CHUNK_BYTES.min(content.len() - offset) as usize];
                content.read_at(&mut chunk, offset)?;
                sealed.extend(encryptor.encrypt(&chunk));
            }
            sealed.extend(encryptor.finish());
            Ok(sealed)
        };
        run_blocking(encrypt).await?
    }

    async fn require_unversioned(&self, path: &str) -> Result<(), StoreError> {
        if self.storage.keeps_versions(path).await? { Err(StoreError::Versioned) } else { Ok(()) }
    }

    /// Streams a decrypted zip, unless it has expired or was erased.
    pub(crate) async fn get(&self, tenant: TenantId, id: &str, now_ms: u64) -> Result<Chunks, StoreError> {
        let generation = self.generation(tenant).await?;
        let stored = self.list(tenant).await?;
        let StoredResult { path, bytes, .. } = stored
            .into_iter()
            .find(|result| result.id == id && result.generation == generation && now_ms < result.expires_ms)
            .ok_or(StoreError::NotKept(MISSING))?;
        let decryptor = Some(Decryptor::new(self.keys.clone(), format!("results/{tenant}/{id}")));
        let download = Download { storage: self.storage.clone(), path, offset: 0, bytes, decryptor };
        let mut chunks = stream::try_unfold(download, Download::next_chunk).boxed();
        // A wrong key fails the request, instead of cutting off its response.
        let first = chunks.try_next().await?;
        Ok(stream::iter(first.map(Ok)).chain(chunks).boxed())
    }
}

fn count_scrubs(stored: &[StoredResult]) -> usize {
    stored.iter().filter(|result| !result.id.ends_with(NUMBERS_SUFFIX)).count()
}

pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StoreError> {
    Ok(tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?)
}

pub(crate) async fn encode_numbers(numbers: CleanNumbers) -> Result<Vec<u8>, StoreError> {
    run_blocking(|| v1::CleanNumbers::from(numbers).encode_to_vec()).await
}

pub(crate) async fn decode_numbers(bytes: Vec<u8>) -> Result<CleanNumbers, StoreError> {
    run_blocking(move || v1::CleanNumbers::decode(&*bytes).ok()?.try_into().ok()).await?.ok_or(StoreError::Key)
}

struct Download {
    storage: ArchiveStorage,
    path: String,
    offset: u64,
    bytes: u64,
    /// `None` after the last chunk.
    decryptor: Option<Decryptor>,
}

impl Download {
    async fn next_chunk(mut self) -> Result<Option<(Vec<u8>, Self)>, StoreError> {
        let Some(mut decryptor) = self.decryptor.take() else { return Ok(None) };
        let end = self.bytes.min(self.offset + CHUNK_BYTES);
        let sealed =
            self.storage.read_range(&self.path, self.offset..end).await?.ok_or(StoreError::NotKept(MISSING))?;
        let mut chunk = decryptor.decrypt(&sealed).map_err(|_| StoreError::Key)?;
        if end == self.bytes {
            chunk.extend(decryptor.finish().map_err(|_| StoreError::Key)?);
        } else {
            (self.offset, self.decryptor) = (end, Some(decryptor));
        }
        Ok(Some((chunk, self)))
    }
}
