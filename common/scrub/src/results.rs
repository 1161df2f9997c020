//! The finished files of a scrub. They have temporary names, and are deleted unless they are published.

use std::fs::File;
use std::io::{self, BufWriter, Seek, Write};
use std::path::Path;

use dnc_diagnostic::Diagnostic;
use tempfile::NamedTempFile;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use crate::{CleanNumbers, Error, FileDigest, Receipt, html};

/// The files of a complete scrub.
pub struct ScrubResults {
    /// The content of `receipt.json`.
    pub receipt: Receipt,
    /// `None` unless they were requested and within their limit.
    pub clean_numbers: Option<CleanNumbers>,
    /// Each temporary file with its final name. `receipt.json` is last.
    files: Vec<(String, NamedTempFile)>,
}

/// Creates a hidden file that cannot be mistaken for a result, even if the process is killed. Only its owner can read
/// it.
pub fn temp_file(directory: &Path) -> io::Result<NamedTempFile> {
    tempfile::Builder::new().prefix(".scrub-").suffix(".part").tempfile_in(directory)
}

impl ScrubResults {
    /// Every name that a result file can have, in the order in which to delete them.
    pub const FILE_NAMES: [&str; 8] = [
        "receipt.json",
        "receipt.html",
        "clean.csv",
        "clean.xlsx",
        "blocked.csv",
        "blocked.xlsx",
        "annotated.csv",
        "annotated.xlsx",
    ];

    pub(crate) fn new(
        directory: &Path,
        files: Vec<(String, NamedTempFile)>,
        (input_name, input): (&str, File),
        receipt: impl FnOnce(FileDigest, Vec<FileDigest>) -> Receipt,
    ) -> Result<Self, Error> {
        let (input, outputs) = std::thread::scope(|scope| {
            let input = scope.spawn(|| FileDigest::compute(input_name, input));
            let outputs = files.iter().map(|(name, file)| FileDigest::compute(name, file.reopen()?));
            let outputs = outputs.collect::<io::Result<_>>();
            (input.join().expect("hashing does not panic"), outputs)
        });
        let receipt = receipt(input?, outputs?);
        Ok(Self::with_receipt(directory, files, receipt)?)
    }

    /// Adds warnings to the receipt, and writes its files again.
    pub fn with_warnings(self, directory: &Path, warnings: Vec<Diagnostic>) -> io::Result<Self> {
        let Self { mut receipt, clean_numbers, mut files } = self;
        receipt.notes.extend(warnings.iter().map(ToString::to_string));
        receipt.diagnostics.extend(warnings);
        files.retain(|(name, _)| !name.starts_with("receipt."));
        Ok(Self { clean_numbers, ..Self::with_receipt(directory, files, receipt)? })
    }

    fn with_receipt(directory: &Path, mut files: Vec<(String, NamedTempFile)>, receipt: Receipt) -> io::Result<Self> {
        let json = serde_json::to_string_pretty(&receipt).map_err(io::Error::other)? + "\n";
        for (name, text) in [("receipt.html", html::render(&receipt)), ("receipt.json", json)] {
            let mut file = temp_file(directory)?;
            file.write_all(text.as_bytes())?;
            files.push((name.into(), file));
        }
        Ok(Self { receipt, clean_numbers: None, files })
    }

    /// Opens each file for reading, with its name.
    pub fn open(&self) -> io::Result<Vec<(String, File)>> {
        self.files.iter().map(|(name, file)| Ok((name.clone(), file.reopen()?))).collect()
    }

    /// Gives the result files their final names in `directory`, where the scrub ran. Never replaces an existing file.
    ///
    /// They get the directory's read and write permissions, so that a dialer that can list it can also read them.
    pub fn publish(self, directory: &Path) -> io::Result<Receipt> {
        use std::os::unix::fs::PermissionsExt;
        let mode = directory.metadata()?.permissions().mode() & 0o664;
        for (_, file) in &self.files {
            // Some file systems have no permissions.
            let _ = file.as_file().set_permissions(PermissionsExt::from_mode(mode));
            file.as_file().sync_all()?;
        }
        for (name, file) in self.files {
            file.persist_noclobber(directory.join(name))?;
        }
        Ok(self.receipt)
    }

    /// Packs the files into an unnamed zip file in `directory`, positioned at its start.
    pub fn zip(&self, directory: &Path) -> io::Result<File> {
        let mut zip = ZipWriter::new(BufWriter::new(tempfile::tempfile_in(directory)?));
        for (name, mut file) in self.open()? {
            let options = SimpleFileOptions::default()
                .compression_method(CompressionMethod::Deflated)
                .compression_level(Some(1))
                .large_file(file.metadata()?.len() >= u64::from(u32::MAX / 2));
            zip.start_file(name, options)?;
            io::copy(&mut file, &mut zip)?;
        }
        let mut file = zip.finish()?.into_inner()?;
        file.rewind()?;
        Ok(file)
    }
}
