//! Fuzzes parsing change lists (lines of `number,time,A|D`) and reducing them to their net changes.

#![no_main]

use dnc_files::{Format, ListKind, Options};
use dnc_fuzz::{assert_no_line_lost, options_for, read_twice, verify_net_changes};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|content: &[u8]| {
    let options = Options { format: Some(Format::Change), ..options_for(content) };
    if let Ok((summary, entries)) = read_twice("list.txt", content, &options) {
        assert_eq!(summary.kind, ListKind::Changes);
        assert_no_line_lost(content, &summary);
        verify_net_changes(&entries);
    }
    // Without an explicit format, any format may be detected, but both reads must agree.
    let _ = read_twice("list.txt", content, &Options::default());
});
