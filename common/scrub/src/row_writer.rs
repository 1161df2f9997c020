//! Waits for the checks of each batch, and writes its rows in their original order. It has its own thread, because
//! reading a row takes as long as writing it.

use std::ops::Range;
use std::sync::mpsc::{Receiver, SyncSender};

use dnc_core::policy::StateSet;
use dnc_files::{LeadPhone, LeadTable, LineError};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::Error;
use crate::checker::{BatchOutcomes, CheckError};
use crate::decision::{PhoneResult, ScrubOutcome};
use crate::sorter::{CheckedRow, SortedRows, Sorter};

pub enum WriterTask {
    /// The sender is notified if the table is accepted.
    Table(Box<LeadTable>, SyncSender<()>),
    Rows(Batch, AbortOnDropHandle<Result<BatchOutcomes, CheckError>>),
    /// The whole file was read.
    End,
}

#[derive(Default)]
pub struct Batch {
    pub text: Vec<u8>,
    pub phones: Vec<LeadPhone>,
    pub rows: Vec<BatchRow>,
    /// The numbers that the file marks as do-not-call.
    pub marked: Vec<u64>,
}

pub struct BatchRow {
    pub line: u64,
    pub text: Range<usize>,
    pub phones: Range<usize>,
    pub error: Option<LineError>,
    /// `None` if its address cannot be read.
    pub states: Option<StateSet>,
}

/// The scrub is canceled if `tasks` stop before their end.
pub fn write_all(
    mut sorter: Sorter<'_>,
    tasks: Receiver<WriterTask>,
    runtime: &Handle,
    cancel: &CancellationToken,
) -> Result<SortedRows, Error> {
    for task in tasks {
        match task {
            WriterTask::Table(table, accepted) => {
                sorter.start_table(&table)?;
                accepted.send(()).map_err(|_| Error::Canceled)?;
            }
            WriterTask::Rows(batch, check) => {
                let outcomes = runtime.block_on(cancel.run_until_cancelled(check));
                batch.write(&mut sorter, &outcomes.and_then(Result::ok).ok_or(Error::Canceled)??)?;
            }
            WriterTask::End => return sorter.finish(),
        }
    }
    Err(Error::Canceled)
}

impl Batch {
    fn write(&self, sorter: &mut Sorter<'_>, outcomes: &BatchOutcomes) -> Result<(), Error> {
        let invalid_cells =
            Vec::from_iter(self.phones.iter().filter_map(|phone| phone.number.err().map(ScrubOutcome::from_error)));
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
        let results: Vec<PhoneResult<'_>> = self.phones.iter().map(result).collect();
        sorter.tally.add_batch(outcomes);
        sorter.clean.iter_mut().for_each(|clean| clean.add_marked(&self.marked));
        for row in &self.rows {
            let (error, results) = if row.states.is_none() && outcomes.may_enforce_policy {
                (Some(LineError::UnreadableAddress), &[][..])
            } else {
                sorter.tally.unreadable_addresses += u64::from(row.states.is_none());
                (row.error, &results[row.phones.clone()])
            };
            let text = &self.text[row.text.clone()];
            sorter.write_row(&CheckedRow {
                line: row.line,
                text,
                error,
                results,
                states: row.states.unwrap_or_default(),
            })?;
        }
        Ok(())
    }
}
