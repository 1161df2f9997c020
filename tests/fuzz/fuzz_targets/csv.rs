//! Tables with a header.

#![no_main]

use dnc_files::{Format, Options};
use dnc_fuzz::{options_for, read_twice};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|content: &[u8]| {
    let csv_column = content.len().is_multiple_of(3).then(|| "c".to_owned());
    let options = Options { csv_column, ..options_for(content) };
    let told = Options { format: Some(Format::Csv), ..options.clone() };
    let _ = read_twice("list.csv", content, &told);
    // Rows give back what they were, and one number or more each, or a reason.
    let told = Options { max_reject_bytes: 1_000, max_bad_lines: u64::MAX, ..told };
    if let Ok((summary, _)) = read_twice("list.csv", content, &told) {
        assert!(summary.rejects.rows + summary.rejects.left_out >= summary.bad_count.min(1));
        assert!(summary.rejects.text.len() <= 1_000);
    }
    let _ = read_twice("list.csv", content, &options);
});
