//! Exports for places that others can read: encrypted as backups are, and `dnc decrypt`.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, ensure};
use dnc_keyring::Keyring;
use dnc_keyring::seal::{MAGIC, Opener, Sealer};
use serde_json::json;
use tonic::Streaming;

use super::bar;
use super::whole::Whole;
use crate::args::Output;
use crate::output;

/// What every export is sealed as, in the place of a backup's path: it opens under any file name.
const EXPORT: &str = "export";

/// The flag of exports.
#[derive(clap::Args)]
pub struct Encryption {
    /// Encrypt the export with the first key in this file (create one with `openssl rand -hex 32`). Use `dnc decrypt`
    /// to read it.
    #[arg(long, value_name = "KEY_FILE")]
    encrypt_with: Option<PathBuf>,
}

/// Arguments of `dnc decrypt`.
#[derive(clap::Args)]
pub struct Decrypt {
    /// Encrypted export file.
    file: PathBuf,
    /// Output file. Only its owner can read it, and it appears under this name only after it is fully verified. With
    /// `-` (standard output), the output is complete only if the exit code is 0.
    out: PathBuf,
    /// Key file, with one key per line. Any of the keys can decrypt.
    #[arg(long, value_name = "KEY_FILE")]
    with: PathBuf,
}

/// An export under way, encrypted or not.
pub struct ExportWriter {
    out: Whole,
    sealer: Option<Sealer>,
}

/// Says what to do with an encrypted export, where it would be refused as a malformed table.
pub fn refuse_encrypted(path: &Path) -> Result<()> {
    let mut start = [0; MAGIC.len()];
    // What is read from a pipe would be missing afterwards.
    let is_read = path.is_file() && File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok();
    ensure!(!is_read || start != *MAGIC, "{} is encrypted; run `dnc decrypt` on it first", path.display());
    Ok(())
}

// === impl Encryption ===

impl Encryption {
    /// Begins an export into this file, or to standard output if there is none.
    pub fn create(&self, path: Option<PathBuf>) -> Result<ExportWriter> {
        let Some(keys) = &self.encrypt_with else {
            return Ok(ExportWriter { out: Whole::create(path)?, sealer: None });
        };
        let (sealer, head) =
            Sealer::begin(&Keyring::load(keys)?, EXPORT).context("the --encrypt-with file contains no key")?;
        let mut out = Whole::create(path)?;
        out.write(&head)?;
        Ok(ExportWriter { out, sealer: Some(sealer) })
    }
}

// === impl ExportWriter ===

impl ExportWriter {
    /// Adds the next piece.
    pub fn write(&mut self, piece: &[u8]) -> Result<()> {
        match &mut self.sealer {
            Some(sealer) => self.out.write(&sealer.seal(piece)),
            None => self.out.write(piece),
        }
    }

    /// Writes all that a router sends, and says where it is.
    pub async fn receive<T>(mut self, mut pieces: Streaming<T>, chunk: fn(T) -> Vec<u8>, how: Output) -> Result<()> {
        let (bar, mut bytes) = (bar::unknown(), 0);
        while let Some(piece) = pieces.message().await.context("the export is incomplete")?.map(chunk) {
            self.write(&piece)?;
            bytes += piece.len() as u64;
            bar.set_position(bytes);
        }
        bar.finish_and_clear();
        let Some(path) = self.finish()? else { return Ok(()) };
        match how {
            Output::Json | Output::Jsonl => {
                output::json(&json!({ "file": path.display().to_string(), "bytes": bytes }))
            }
            Output::Text => output::line(format_args!("{}: {} bytes", path.display(), output::thousands(bytes))),
        }
    }

    /// That was all. Where it is, if it is a file.
    pub fn finish(mut self) -> Result<Option<PathBuf>> {
        if let Some(sealer) = self.sealer {
            self.out.write(&sealer.finish())?;
        }
        self.out.finish()
    }
}

// === impl Decrypt ===

impl Decrypt {
    /// Writes the export in the clear, all of it or nothing.
    pub fn run(&self) -> Result<ExitCode> {
        let opener = Opener::new(Keyring::load(&self.with)?, EXPORT.into());
        let mut out = Whole::with_mode(self.out.clone(), 0o600)?;
        if let Err(why) = self.copy(opener, &mut out) {
            out.discard();
            return Err(why.context(format!("failed to decrypt {}", self.file.display())));
        }
        out.finish().map(|_| ExitCode::SUCCESS)
    }

    fn copy(&self, mut opener: Opener, out: &mut Whole) -> Result<()> {
        let closed = |_| anyhow!("the file is modified or truncated, or its key is not in {}", self.with.display());
        let mut file = BufReader::new(File::open(&self.file)?);
        ensure!(file.fill_buf()?.starts_with(MAGIC), "the file is not an encrypted export");
        loop {
            let piece = file.fill_buf()?;
            if piece.is_empty() {
                return out.write(&opener.finish().map_err(closed)?);
            }
            out.write(&opener.open(piece).map_err(closed)?)?;
            let read = piece.len();
            file.consume(read);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn an_export_opens_after_a_change_of_keys_and_leaves_nothing_if_it_was_harmed() {
        let folder = tempfile::tempdir().unwrap();
        let [file, out, with] = ["export", "clear", "keys"].map(|name| folder.path().join(name));
        let (old, new, text) = ("1".repeat(64), "2".repeat(64), "+12015550100,asked\n".repeat(10_000));
        fs::write(&with, &old).unwrap();
        let mut export = Encryption { encrypt_with: Some(with.clone()) }.create(Some(file.clone())).unwrap();
        export.write(text.as_bytes()).unwrap();
        export.finish().unwrap();
        let sealed = fs::read(&file).unwrap();
        assert!(!String::from_utf8_lossy(&sealed).contains("5550100") && refuse_encrypted(&file).is_err());

        let decrypt = Decrypt { file, out, with };
        let open = |bytes: &[u8], keys: &str| {
            fs::write(&decrypt.file, bytes).and_then(|()| fs::write(&decrypt.with, keys)).unwrap();
            decrypt.run()
        };
        let mut flipped = sealed.clone();
        flipped[100_000] ^= 1;
        for (bytes, keys) in
            [(&sealed[..], &new), (&sealed[..150_000], &old), (&flipped, &old), (text.as_bytes(), &old)]
        {
            assert!(open(bytes, keys).is_err());
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2, "something was left in the clear");
        }
        open(&sealed, &format!("{new}\n{old}\n")).unwrap();
        assert_eq!(fs::read_to_string(&decrypt.out).unwrap(), text);
        assert!(refuse_encrypted(&decrypt.out).is_ok());
    }
}
