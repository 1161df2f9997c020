//! Collects rows into batches, starts their checks, and passes them to the writer.

use std::mem::take;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use dnc_core::policy::StateSet;
use dnc_files::{LeadPhone, LeadRow, LeadSink, LeadTable, LineError, SinkError, text_of};
use tokio_util::task::AbortOnDropHandle;

use crate::Error;
use crate::addresses::{LeadAddresses, PositionsByState, states_to_check};
use crate::checker::{CheckReason, Checker, RetryingChecker};
use crate::format::cells;
use crate::row_writer::{Batch, BatchRow, WriterTask};

/// A batch is submitted when it reaches the limit on numbers, rows or bytes. Its last row may exceed them, but a row
/// always has fewer numbers than a request allows.
pub const MAX_BATCH_NUMBERS: usize = 5_000;
const MAX_BATCH_ROWS: usize = 10_000;
const MAX_BATCH_BYTES: usize = 1 << 20;
const MAX_BATCHES_IN_FLIGHT: usize = 4;

/// Receives the rows of a lead file, and checks them in batches.
pub struct RowBatcher {
    writer: SyncSender<WriterTask>,
    checker: Arc<RetryingChecker>,
    delimiter: Option<u8>,
    addresses: LeadAddresses,
    batch: Batch,
    queries: BatchQueries,
}

/// What to check for a batch.
#[derive(Default)]
struct BatchQueries {
    /// The valid numbers among its phones.
    numbers: Vec<u64>,
    addresses: PositionsByState,
}

impl RowBatcher {
    pub fn new(checker: Arc<dyn Checker>) -> (Self, Receiver<WriterTask>) {
        // Each end of the channel holds one more.
        let (writer, tasks) = sync_channel(MAX_BATCHES_IN_FLIGHT - 2);
        let (checker, (addresses, batch, queries)) = (Arc::new(RetryingChecker::new(checker)), Default::default());
        (Self { writer, checker, delimiter: None, addresses, batch, queries }, tasks)
    }

    pub fn finish(&mut self) -> Result<(), Error> {
        self.submit()?;
        self.send(WriterTask::End)
    }

    fn submit(&mut self) -> Result<(), Error> {
        let (batch, BatchQueries { numbers, addresses }) = (take(&mut self.batch), take(&mut self.queries));
        let (checker, marked) = (Arc::clone(&self.checker), batch.marked.clone());
        let check = tokio::spawn(async move {
            checker.record(marked, CheckReason::Marked).await?;
            checker.check(numbers, addresses).await
        });
        self.batch.text.reserve(batch.text.len());
        self.send(WriterTask::Rows(batch, AbortOnDropHandle::new(check)))
    }

    /// Fails if the writer has stopped. Its own error has the cause.
    fn send(&self, task: WriterTask) -> Result<(), Error> {
        self.writer.send(task).map_err(|_| Error::Canceled)
    }
}

impl LeadSink for RowBatcher {
    fn table(&mut self, table: LeadTable) -> Result<(), SinkError> {
        self.submit()?;
        self.delimiter = table.delimiter;
        self.addresses = LeadAddresses::new(&table);
        // Wait, so that no number of a rejected table is checked and recorded.
        let (notify, accepted) = sync_channel(1);
        self.send(WriterTask::Table(Box::new(table), notify))?;
        Ok(accepted.recv().map_err(|_| Error::Canceled)?)
    }

    fn row(&mut self, row: LeadRow<'_>) -> Result<(), SinkError> {
        let error = row.bad.or((row.phones.len() > MAX_BATCH_NUMBERS).then_some(LineError::TooManyDigits));
        let mut states = Some(StateSet::default());
        if error.is_none() {
            self.batch.marked.extend(row.marked.iter().map(|number| number.to_u64()));
            states = self.addresses.states(&row);
        }
        let (Batch { text, phones, rows, .. }, BatchQueries { numbers, addresses }) =
            (&mut self.batch, &mut self.queries);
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
            states,
        });
        if phones.len() >= MAX_BATCH_NUMBERS || rows.len() >= MAX_BATCH_ROWS || text.len() >= MAX_BATCH_BYTES {
            self.submit()?;
        }
        Ok(())
    }
}

/// Whether a phone cell has anything that a dialer could dial. `N/A` or `none` counts as an empty cell.
pub fn is_dialable(row: &LeadRow<'_>, phone: &LeadPhone, delimiter: Option<u8>) -> bool {
    let has_digit = |cell: &&[u8]| text_of(cell).chars().any(char::is_numeric);
    phone.number.is_ok() || cells(row.text, delimiter).get(phone.column).is_none_or(has_digit)
}
