//! Finds the leads whose address is in another state than their area code.
//!
//! These numbers get a second check with their state, and the stricter result decides. Its record also lets a compliance
//! report evaluate calls to them where the person lives.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use dnc_core::jurisdiction::Jurisdiction;
use dnc_core::policy::Address;
use dnc_files::{AddressPart, LeadRow, LeadTable, text_of};

use crate::format::cells;

/// More than there are ZIP codes.
const MAX_KNOWN_CELLS: usize = 100_000;

/// For each state, the positions in a batch of the numbers to check with it.
pub type PositionsByState = BTreeMap<Jurisdiction, Vec<usize>>;

#[derive(Default)]
pub struct LeadAddresses {
    delimiter: Option<u8>,
    columns: Vec<usize>,
    known_cells: HashMap<Vec<u8>, Option<Jurisdiction>>,
}

impl LeadAddresses {
    pub fn start_table(&mut self, table: &LeadTable) {
        let has_address = |index: &usize| table.layout.columns[*index].may_have_address();
        self.columns = (0..table.layout.columns.len()).filter(has_address).collect();
        self.delimiter = table.delimiter;
    }

    /// If the row has addresses in several states, its numbers are checked with each. `first` is the position of its first
    /// valid number.
    pub fn find(&mut self, row: &LeadRow<'_>, first: usize, found: &mut PositionsByState) {
        if self.columns.is_empty() {
            return;
        }
        let (cells, known) = (cells(row.text, self.delimiter), &mut self.known_cells);
        let states = self.columns.iter().filter_map(|index| cells.get(*index)).filter_map(|cell| {
            known.get(*cell).copied().unwrap_or_else(|| {
                let state = parse_state(cell);
                known.extend((known.len() < MAX_KNOWN_CELLS).then(|| (cell.to_vec(), state)));
                state
            })
        });
        let states = BTreeSet::from_iter(states);
        let numbers = row.phones.iter().filter_map(|phone| phone.number.ok());
        for (position, number) in (first..).zip(numbers) {
            let is_needed =
                |state: &&Jurisdiction| states.len() > 1 || !Jurisdiction::for_area(number.area()).contains(state);
            for state in states.iter().filter(is_needed) {
                found.entry(*state).or_default().push(position);
            }
        }
    }
}

fn parse_state(cell: &[u8]) -> Option<Jurisdiction> {
    let address = match AddressPart::parse(text_of(cell).trim().trim_matches('"'), /* expects_zone */ false)? {
        AddressPart::State(state) => Address::parse(state, "", ""),
        AddressPart::Zip(zip) => Address::parse("", zip, ""),
        AddressPart::Zone(_) | AddressPart::UtcOffset(_) => return None,
    };
    address.ok()?.states().iter().next()
}
