//! Encrypts exports that are stored where others can read them, in the same format as backups. Also implements
//! `dnc decrypt`.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, ensure};
use dnc_keyring::Keyring;
use dnc_keyring::seal::{Decryptor, Encryptor, MAGIC};
use serde_json::json;
use tonic::Streaming;

use super::atomic_output::AtomicOutput;
use super::bar;
use crate::args::OutputFormat;
use crate::output;

/// The name that every export's encryption is bound to. A backup uses its path instead, but an export must decrypt
/// under any file name.
const ENCRYPTION_CONTEXT: &str = "export";

/// The encryption flag of the export commands.
#[derive(clap::Args)]
pub struct EncryptionArgs {
    /// Encrypt the export with the first key in this file (create one with `openssl rand -hex 32`). Use `dnc decrypt`
    /// to read it.
    #[arg(long, value_name = "KEY_FILE")]
    encrypt_with: Option<PathBuf>,
}

/// Arguments of `dnc decrypt`.
#[derive(clap::Args)]
pub struct DecryptArgs {
    /// Encrypted export file.
    file: PathBuf,
    /// Output file. Only its owner can read it, and it appears under this name only after it is fully verified. With
    /// `-` (standard output), the output is complete only if the exit code is 0.
    out: PathBuf,
    /// Key file, with one key per line. Any of the keys can decrypt.
    #[arg(long, value_name = "KEY_FILE")]
    with: PathBuf,
}

/// Writes an export, and encrypts it if requested.
pub struct ExportWriter {
    out: AtomicOutput,
    encryptor: Option<Encryptor>,
}

/// Fails with advice if the file is an encrypted export, which would otherwise be rejected as a malformed table.
pub fn reject_encrypted(path: &Path) -> Result<()> {
    let mut prefix = [0; MAGIC.len()];
    // Only inspect regular files: reading from a pipe would consume its data.
    let has_prefix = path.is_file() && File::open(path).and_then(|mut file| file.read_exact(&mut prefix)).is_ok();
    ensure!(!has_prefix || prefix != *MAGIC, "{} is encrypted; run `dnc decrypt` on it first", path.display());
    Ok(())
}

// === impl EncryptionArgs ===

impl EncryptionArgs {
    /// Starts an export to `path`, or to stdout if it is `None`.
    pub fn create_writer(&self, path: Option<PathBuf>) -> Result<ExportWriter> {
        let Some(key_file) = &self.encrypt_with else {
            return Ok(ExportWriter { out: AtomicOutput::create(path)?, encryptor: None });
        };
        let (encryptor, header) = Encryptor::start(&Keyring::load(key_file)?, ENCRYPTION_CONTEXT)
            .context("the --encrypt-with file contains no key")?;
        let mut out = AtomicOutput::create(path)?;
        out.write(&header)?;
        Ok(ExportWriter { out, encryptor: Some(encryptor) })
    }
}

// === impl ExportWriter ===

impl ExportWriter {
    /// Appends `data` to the export.
    pub fn write(&mut self, data: &[u8]) -> Result<()> {
        match &mut self.encryptor {
            Some(encryptor) => self.out.write(&encryptor.encrypt(data)),
            None => self.out.write(data),
        }
    }

    /// Writes all chunks that a router streams. If the output is a file, prints its path and size.
    pub async fn write_stream<T>(
        mut self,
        mut stream: Streaming<T>,
        into_chunk: fn(T) -> Vec<u8>,
        format: OutputFormat,
    ) -> Result<()> {
        let (bar, mut bytes) = (bar::byte_counter(), 0);
        while let Some(data) = stream.message().await.context("the export is incomplete")?.map(into_chunk) {
            self.write(&data)?;
            bytes += data.len() as u64;
            bar.set_position(bytes);
        }
        bar.finish_and_clear();
        let Some(path) = self.finish()? else { return Ok(()) };
        let document = json!({ "file": path.display().to_string(), "bytes": bytes });
        format
            .print(&document, |_| output::line(format_args!("{}: {} bytes", path.display(), output::thousands(bytes))))
    }

    /// Completes the export. Returns its path, or `None` for stdout.
    pub fn finish(mut self) -> Result<Option<PathBuf>> {
        if let Some(encryptor) = self.encryptor {
            self.out.write(&encryptor.finish())?;
        }
        self.out.finish()
    }
}

// === impl DecryptArgs ===

impl DecryptArgs {
    /// Decrypts the export. On failure, no output file is left behind.
    pub fn run(&self) -> Result<ExitCode> {
        let decryptor = Decryptor::new(Keyring::load(&self.with)?, ENCRYPTION_CONTEXT.into());
        let mut out = AtomicOutput::with_mode(self.out.clone(), 0o600)?;
        if let Err(error) = self.decrypt_to(decryptor, &mut out) {
            out.discard();
            return Err(error.context(format!("failed to decrypt {}", self.file.display())));
        }
        out.finish().map(|_| ExitCode::SUCCESS)
    }

    fn decrypt_to(&self, mut decryptor: Decryptor, out: &mut AtomicOutput) -> Result<()> {
        let decrypt_error =
            |_| anyhow!("the file is modified or truncated, or its key is not in {}", self.with.display());
        let mut file = BufReader::new(File::open(&self.file)?);
        ensure!(file.fill_buf()?.starts_with(MAGIC), "the file is not an encrypted export");
        loop {
            let data = file.fill_buf()?;
            if data.is_empty() {
                return out.write(&decryptor.finish().map_err(decrypt_error)?);
            }
            out.write(&decryptor.decrypt(data).map_err(decrypt_error)?)?;
            let len = data.len();
            file.consume(len);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn decrypts_after_key_rotation_and_leaves_no_output_on_failure() {
        let dir = tempfile::tempdir().unwrap();
        let [file, out, key_file] = ["export", "clear", "keys"].map(|name| dir.path().join(name));
        let (old_key, new_key, text) = ("1".repeat(64), "2".repeat(64), "+12015550100,asked\n".repeat(10_000));
        fs::write(&key_file, &old_key).unwrap();
        let mut export =
            EncryptionArgs { encrypt_with: Some(key_file.clone()) }.create_writer(Some(file.clone())).unwrap();
        export.write(text.as_bytes()).unwrap();
        export.finish().unwrap();
        let ciphertext = fs::read(&file).unwrap();
        assert!(!String::from_utf8_lossy(&ciphertext).contains("5550100") && reject_encrypted(&file).is_err());

        let decrypt = DecryptArgs { file, out, with: key_file };
        let try_decrypt = |bytes: &[u8], keys: &str| {
            fs::write(&decrypt.file, bytes).and_then(|()| fs::write(&decrypt.with, keys)).unwrap();
            decrypt.run()
        };
        let mut flipped = ciphertext.clone();
        flipped[100_000] ^= 1;
        for (bytes, keys) in [
            (&ciphertext[..], &new_key),
            (&ciphertext[..150_000], &old_key),
            (&flipped, &old_key),
            (text.as_bytes(), &old_key),
        ] {
            assert!(try_decrypt(bytes, keys).is_err());
            assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "a plaintext file was left behind");
        }
        try_decrypt(&ciphertext, &format!("{new_key}\n{old_key}\n")).unwrap();
        assert_eq!(fs::read_to_string(&decrypt.out).unwrap(), text);
        assert!(reject_encrypted(&decrypt.out).is_ok());
    }
}
