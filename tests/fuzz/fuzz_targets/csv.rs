//! Fuzzes the parser for CSV lists with a header row.

#![no_main]

use dnc_files::{Format, Options};
use dnc_fuzz::{options_for, read_twice};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|content: &[u8]| {
    let csv_column = content.len().is_multiple_of(3).then(|| "c".to_owned());
    let options = Options { csv_column, ..options_for(content) };
    let csv_options = Options { format: Some(Format::Csv), ..options.clone() };
    let _ = read_twice("list.csv", content, &csv_options);
    // Bad rows must be reported as rejects, and their retained text must stay within the limit.
    let csv_options = Options { max_reject_bytes: 1_000, max_bad_lines: u64::MAX, ..csv_options };
    if let Ok((summary, _)) = read_twice("list.csv", content, &csv_options) {
        assert!(summary.rejects.rows + summary.rejects.left_out >= summary.bad_count.min(1));
        assert!(summary.rejects.text.len() <= 1_000);
    }
    let _ = read_twice("list.csv", content, &options);
});
