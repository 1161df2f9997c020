//! Fuzzes the ZIP list reader with arbitrary bytes, and with valid archives that may be corrupted or truncated.

#![no_main]

use std::io::{Cursor, Write};

use arbitrary::Arbitrary;
use dnc_files::{Action, Entry, Format, ListFileError, Options};
use dnc_fuzz::content::Content;
use dnc_fuzz::{read_twice, verify_preview};
use libfuzzer_sys::fuzz_target;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

const NAMES: [&str; 8] =
    ["a.txt", "b.csv", "lists/c.xml", "2026-11-9_201_d.txt", "2026-11-9_212_e.txt", "__MACOSX/._a.txt", "f.zip", "g/"];

#[derive(Arbitrary, Debug)]
enum Input<'a> {
    Bytes(&'a [u8]),
    Files { files: Vec<(u8, bool, Content<'a>)>, bit_flips: Vec<(u16, u8)>, truncate_at: Option<u16> },
}

fuzz_target!(|input: Input<'_>| {
    let options = Options { max_bad_lines: 1, max_line_bytes: 100, ..Options::default() };
    match input {
        Input::Bytes(bytes) => {
            let bytes = [b"PK\x03\x04", bytes].concat();
            let _ = read_twice("list.zip", &bytes, &options);
            verify_preview("list.zip", &bytes, &options, 4);
        }
        Input::Files { files, bit_flips, truncate_at } => {
            let files: Vec<_> =
                files.into_iter().map(|(name, stored, content)| (name, stored, content.bytes())).collect();
            let Some(mut bytes) = build_archive(&files) else { return };
            let is_intact = bit_flips.iter().all(|(_, mask)| *mask == 0) && truncate_at.is_none();
            for (offset, mask) in bit_flips {
                let offset = usize::from(offset) % bytes.len();
                bytes[offset] ^= mask;
            }
            if let Some(truncate_at) = truncate_at {
                bytes.truncate(usize::from(truncate_at) % bytes.len());
            }
            let result = read_twice("list.zip", &bytes, &options);
            verify_preview("list.zip", &bytes, &options, 4);
            if let (true, Ok((summary, entries))) = (is_intact, result) {
                // An archive must yield the same entries as its files read in order.
                let mut expected = Vec::new();
                let has_addition =
                    entries.iter().any(|entry| matches!(entry, Entry::Change(change) if change.action == Action::Add));
                for file in &summary.files {
                    let content = files.iter().find(|(name, ..)| file_name(*name) == file.name);
                    let (.., content) = content.expect("the file should be in the archive");
                    let alone = match read_twice(&file.name, content, &options) {
                        // An A in another file of the archive shows that D means "delete".
                        Err(ListFileError::OnlyDeletions { .. }) if has_addition => {
                            let declared = Options { format: Some(Format::Change), ..options.clone() };
                            read_twice(&file.name, content, &declared)
                        }
                        result => result,
                    };
                    expected.extend(alone.expect("the file should also parse on its own").1);
                }
                assert_eq!(entries, expected);
            }
        }
    }
});

fn file_name(index: u8) -> &'static str {
    NAMES[usize::from(index) % NAMES.len()]
}

fn build_archive(files: &[(u8, bool, Vec<u8>)]) -> Option<Vec<u8>> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, stored, content) in files {
        let method = if *stored { CompressionMethod::Stored } else { CompressionMethod::Deflated };
        writer.start_file(file_name(*name), SimpleFileOptions::default().compression_method(method)).ok()?;
        writer.write_all(content).ok()?;
    }
    Some(writer.finish().ok()?.into_inner())
}
