//! Fuzzes the reader for files of sales leads. Rows must arrive in order, and every phone number must be in a cell that
//! can be located again when the scrubbed file is written.

#![no_main]

use std::io::Cursor;

use dnc_files::{LeadRow, LeadSink, LeadTable, Options, SinkError, cell_spans, leads};
use dnc_fuzz::options_for;
use libfuzzer_sys::fuzz_target;

#[derive(Default)]
struct Checker {
    table: LeadTable,
    line: u64,
}

impl LeadSink for Checker {
    fn table(&mut self, table: LeadTable) -> Result<(), SinkError> {
        assert!(table.phone_columns.is_sorted_by(|previous, next| previous < next));
        assert!(table.phone_columns.last().is_some_and(|last| *last < table.names.len()));
        *self = Self { table, line: 0 };
        Ok(())
    }

    fn row(&mut self, row: LeadRow<'_>) -> Result<(), SinkError> {
        assert!(row.line > std::mem::replace(&mut self.line, row.line));
        let cells = self.table.delimiter.map_or(1, |delimiter| cell_spans(row.text, delimiter).count());
        assert!(row.phones.is_sorted_by_key(|phone| phone.column));
        assert!(
            row.phones.iter().all(|phone| phone.column < cells && self.table.phone_columns.contains(&phone.column))
        );
        Ok(())
    }
}

fuzz_target!(|content: &[u8]| {
    let csv_column = content.len().is_multiple_of(5).then(|| "2,1".to_owned());
    let options = Options { csv_column, ..options_for(content) };
    let _ = leads("leads.csv", Cursor::new(content), &options, &mut Checker::default(), &mut |_| {});
});
