//! Collects rows into batches, checks a few batches concurrently, and writes the rows in their original order.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use dnc_core::policy::StateSet;
use dnc_files::{LeadPhone, LeadRow, LeadSink, LeadTable, LineError, SinkError, text_of};
use tempfile::NamedTempFile;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::addresses::{LeadAddresses, PositionsByState, states_to_check};
use crate::checker::{BatchOutcomes, CheckError, CheckReason, Checker, RetryingChecker};
use crate::decision::{PhoneResult, ScrubOutcome};
use crate::format::cells;
use crate::receipt::Tally;
use crate::sorter::{CheckedRow, Sorter};
use crate::{Error, Scrub};

/// A batch is submitted when it reaches the limit on numbers, rows or bytes. Its last row may exceed them, but a row
/// always has fewer numbers than a request allows.
pub const MAX_BATCH_NUMBERS: usize = 5_000;
const MAX_BATCH_ROWS: usize = 10_000;
const MAX_BATCH_BYTES: usize = 1 << 20;
const MAX_BATCHES_IN_FLIGHT: usize = 4;

/// Receives the rows of a lead file, and checks them in batches.
pub struct RowBatcher<'a> {
    sorter: Sorter<'a>,
    checker: Arc<RetryingChecker>,
    cancel: &'a CancellationToken,
    delimiter: Option<u8>,
    addresses: LeadAddresses,
    batch: Batch,
    in_flight: VecDeque<(Batch, AbortOnDropHandle<Result<BatchOutcomes, CheckError>>)>,
}

#[derive(Default)]
struct Batch {
    text: Vec<u8>,
    phones: Vec<LeadPhone>,
    /// The valid numbers among `phones`.
    numbers: Vec<u64>,
    addresses: PositionsByState,
    marked: Vec<u64>,
    rows: Vec<BatchRow>,
}

struct BatchRow {
    line: u64,
    text: Range<usize>,
    phones: Range<usize>,
    error: Option<LineError>,
    has_unreadable_address: bool,
}

impl<'a> RowBatcher<'a> {
    pub fn new(
        scrub: &'a Scrub,
        directory: &'a Path,
        checker: Arc<dyn Checker>,
        cancel: &'a CancellationToken,
    ) -> Self {
        Self {
            sorter: Sorter::new(scrub, directory),
            checker: Arc::new(RetryingChecker::new(checker)),
            cancel,
            delimiter: None,
            addresses: LeadAddresses::default(),
            batch: Batch::default(),
            in_flight: VecDeque::new(),
        }
    }

    /// Writes the remaining rows, and returns the files with their final names.
    pub fn finish(mut self) -> Result<(Vec<(String, NamedTempFile)>, Tally), Error> {
        self.submit(0)?;
        self.sorter.finish()
    }

    /// Starts checking the current batch, and writes the oldest batches until at most `max_in_flight` remain.
    fn submit(&mut self, max_in_flight: usize) -> Result<(), Error> {
        let (mut batch, checker) = (std::mem::take(&mut self.batch), Arc::clone(&self.checker));
        let (numbers, marked) = (std::mem::take(&mut batch.numbers), std::mem::take(&mut batch.marked));
        let addresses = std::mem::take(&mut batch.addresses);
        let task = tokio::spawn(async move {
            checker.record(marked, CheckReason::Marked).await?;
            checker.check(numbers, addresses).await
        });
        self.in_flight.push_back((batch, AbortOnDropHandle::new(task)));
        while self.in_flight.len() > max_in_flight
            && let Some((batch, task)) = self.in_flight.pop_front()
        {
            let outcomes = Handle::current().block_on(self.cancel.run_until_cancelled(task));
            let outcomes = outcomes.and_then(Result::ok).ok_or(Error::Canceled)??;
            self.write(&batch, &outcomes)?;
        }
        Ok(())
    }

    fn write(&mut self, batch: &Batch, outcomes: &BatchOutcomes) -> Result<(), Error> {
        let invalid_cells =
            Vec::from_iter(batch.phones.iter().filter_map(|phone| phone.number.err().map(ScrubOutcome::from_error)));
        let (mut invalid_cells, mut index) = (invalid_cells.iter(), outcomes.index.iter());
        let mut hours_index = outcomes.hours_index.iter();
        let result = |phone: &LeadPhone| {
            let outcome = match phone.number {
                Ok(_) => index.next().map(|index| &outcomes.distinct[*index]),
                Err(_) => invalid_cells.next(),
            };
            let hours = phone.number.ok().and_then(|_| outcomes.hours.get((*hours_index.next()?)?));
            PhoneResult {
                column: phone.column,
                number: phone.number.ok(),
                outcome: outcome.expect("every phone cell has an outcome"),
                hours,
            }
        };
        let results: Vec<PhoneResult<'_>> = batch.phones.iter().map(result).collect();
        self.sorter.tally.add_batch(outcomes);
        for row in &batch.rows {
            let (error, results) = if row.has_unreadable_address && outcomes.may_enforce_policy {
                (Some(LineError::UnreadableAddress), &[][..])
            } else {
                self.sorter.tally.unreadable_addresses += u64::from(row.has_unreadable_address);
                (row.error, &results[row.phones.clone()])
            };
            let text = &batch.text[row.text.clone()];
            self.sorter.write_row(&CheckedRow { line: row.line, text, error, results })?;
        }
        Ok(())
    }
}

impl LeadSink for RowBatcher<'_> {
    fn table(&mut self, table: LeadTable) -> Result<(), SinkError> {
        self.submit(0)?;
        self.delimiter = table.delimiter;
        self.addresses = LeadAddresses::new(&table);
        Ok(self.sorter.start_table(&table)?)
    }

    fn row(&mut self, row: LeadRow<'_>) -> Result<(), SinkError> {
        let error = row.bad.or((row.phones.len() > MAX_BATCH_NUMBERS).then_some(LineError::TooManyDigits));
        let mut states = Some(StateSet::default());
        if error.is_none() {
            self.batch.marked.extend(row.marked.iter().map(|number| number.to_u64()));
            states = self.addresses.states(&row);
        }
        let Batch { text, phones, numbers, addresses, rows, .. } = &mut self.batch;
        let (text_start, phones_start) = (text.len(), phones.len());
        text.extend_from_slice(row.text);
        if error.is_none() {
            phones.extend(row.phones.iter().filter(|phone| is_dialable(&row, phone, self.delimiter)));
            for number in row.phones.iter().filter_map(|phone| phone.number.ok()) {
                states_to_check(states.unwrap_or_default(), number)
                    .for_each(|state| addresses.entry(state).or_default().push(numbers.len()));
                numbers.push(number.to_u64());
            }
        }
        rows.push(BatchRow {
            line: row.line,
            text: text_start..text.len(),
            phones: phones_start..phones.len(),
            error,
            has_unreadable_address: states.is_none(),
        });
        if phones.len() >= MAX_BATCH_NUMBERS || rows.len() >= MAX_BATCH_ROWS || text.len() >= MAX_BATCH_BYTES {
            self.submit(MAX_BATCHES_IN_FLIGHT - 1)?;
        }
        Ok(())
    }
}

/// Whether a phone cell has anything that a dialer could dial. `N/A` or `none` counts as an empty cell.
pub fn is_dialable(row: &LeadRow<'_>, phone: &LeadPhone, delimiter: Option<u8>) -> bool {
    let has_digit = |cell: &&[u8]| text_of(cell).chars().any(char::is_numeric);
    phone.number.is_ok() || cells(row.text, delimiter).get(phone.column).is_none_or(has_digit)
}
