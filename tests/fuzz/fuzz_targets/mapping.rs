//! Fuzzes the list reader with arbitrary mappings (descriptions of a custom file layout) and arbitrary content.

#![no_main]

use arbitrary::Arbitrary;
use dnc_core::codec;
use dnc_files::{Action, Entry, ListFileError, ListKind, Mapping, Options};
use dnc_fuzz::content::Row;
use dnc_fuzz::mapping::{ArbitraryMapping, write_rows};
use dnc_fuzz::{assert_no_line_lost, is_archive, read_twice, verify_net_changes, verify_preview};
use jiff::civil::date;
use libfuzzer_sys::fuzz_target;

#[derive(Arbitrary, Debug)]
struct Input<'a> {
    mapping: ArbitraryMapping,
    country: u8,
    allow_bad_lines: bool,
    rows: Option<Vec<Row>>,
    content: &'a [u8],
}

fuzz_target!(|input: Input<'_>| {
    let mapping = input.mapping.build();
    assert_eq!(codec::decode::<Mapping>(&codec::encode(&mapping)).ok().as_ref(), Some(&mapping));
    let validation = mapping.check();
    let (kind, skip_lines) = (mapping.kind(), u64::from(mapping.skip_lines));
    let options = Options {
        default_country: [1, 1, 65, 353][usize::from(input.country % 4)],
        max_bad_lines: if input.allow_bad_lines { 3 } else { 0 },
        list_date: Some(date(2026, 11, 9)),
        mapping: Some(mapping.clone()),
        max_line_bytes: 100,
        ..Options::default()
    };
    if let (Some(rows), Ok(())) = (&input.rows, validation)
        && let Some(content) = write_rows(&mapping, rows)
        && !rows.is_empty()
    {
        // Rows that are written in the mapping's layout must round-trip.
        let options = Options { default_country: 1, ..options.clone() };
        let (_, entries) =
            read_twice("list.txt", &content, &options).expect("a list in the mapping's layout should parse");
        let numbers: Vec<String> = entries.iter().map(|entry| entry.number().to_string()[2..].to_owned()).collect();
        assert!(numbers.into_iter().eq(rows.iter().map(|row| row.national())));
        for (entry, row) in entries.iter().zip(rows) {
            let action = if row.add { Action::Add } else { Action::Delete };
            assert!(matches!(entry, Entry::Number(_)) || matches!(entry, Entry::Change(c) if c.action == action));
        }
        verify_preview("list.txt", &content, &options, 4);
    }
    match (read_twice("list.txt", input.content, &options), validation) {
        (Ok((summary, entries)), Ok(())) => {
            assert_eq!(summary.kind, kind);
            if skip_lines == 0 {
                assert_no_line_lost(input.content, &summary);
            }
            if kind == ListKind::Changes {
                verify_net_changes(&entries);
            }
        }
        (Err(error), Err(_)) => {
            assert!(is_archive(input.content) || matches!(error, ListFileError::Mapping(_)), "{error}");
        }
        (Err(_), Ok(())) => {}
        (Ok(_), Err(mapping_error)) => panic!("an invalid mapping was accepted: {mapping_error}"),
    }
    verify_preview("list.txt", input.content, &options, 4);
});
