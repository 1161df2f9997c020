//! Fuzzes the parser for flat lists: lines of `NPA,7digits` or of digits only.

#![no_main]

use dnc_files::{Format, Options};
use dnc_fuzz::{assert_no_line_lost, options_for, read_twice};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|content: &[u8]| {
    let options = Options { format: Some(Format::Digits), ..options_for(content) };
    if let Ok((summary, _)) = read_twice("list.txt", content, &options) {
        assert_no_line_lost(content, &summary);
    }
    // A file whose name specifies an area code must yield only numbers in that area code.
    let options = Options { default_country: 1, ..options };
    if let Ok((_, entries)) = read_twice("2026-11-9_201_a.txt", content, &options) {
        assert!(entries.iter().all(|entry| entry.number().area().to_u16() == 1_201));
    }
});
