//! Finds the leads whose address is in another state than their area code.
//!
//! A scrub's verdicts follow the area code. These numbers get a second check with their state, so that a compliance report
//! evaluates calls to them where the person lives.

use std::collections::{BTreeMap, HashMap};

use dnc_core::jurisdiction::Jurisdiction;
use dnc_core::policy::Address;
use dnc_files::{AddressPart, Field, LeadRow, LeadTable, plain_name, text_of};

use crate::format::cells;

/// More than there are ZIP codes.
const MAX_KNOWN_CELLS: usize = 100_000;
/// A column with one of these in its name is about the company.
const OWN_PLACES: [&str; 5] = ["agent", "office", "store", "branch", "dealer"];

#[derive(Default)]
pub struct LeadAddresses {
    delimiter: Option<u8>,
    columns: Vec<usize>,
    known_cells: HashMap<Vec<u8>, Option<Jurisdiction>>,
    /// The numbers that are not checked with their state yet.
    pending: BTreeMap<Jurisdiction, Vec<u64>>,
}

impl LeadAddresses {
    pub fn start_table(&mut self, table: &LeadTable) {
        let has_address = |index: &usize| {
            let (column, name) = (&table.layout.columns[*index], plain_name(&table.layout.columns[*index].name));
            let is_named = name == "st"
                || ["state", "province", "zip", "postal", "address"].iter().any(|part| name.contains(part));
            is_named && column.field != Field::Ignore && !OWN_PLACES.iter().any(|part| name.contains(part))
        };
        self.columns = (0..table.layout.columns.len()).filter(has_address).collect();
        self.delimiter = table.delimiter;
    }

    /// Uses the first column that has a readable address.
    pub fn add(&mut self, row: &LeadRow<'_>) {
        if self.columns.is_empty() {
            return;
        }
        let (cells, known) = (cells(row.text, self.delimiter), &mut self.known_cells);
        let state = self.columns.iter().filter_map(|index| cells.get(*index)).find_map(|cell| {
            known.get(*cell).copied().unwrap_or_else(|| {
                let state = parse_state(cell);
                known.extend((known.len() < MAX_KNOWN_CELLS).then(|| (cell.to_vec(), state)));
                state
            })
        });
        let Some(state) = state else { return };
        let numbers = row.phones.iter().filter_map(|phone| phone.number.ok());
        for number in numbers.filter(|number| !Jurisdiction::for_area(number.area()).contains(&state)) {
            self.pending.entry(state).or_default().push(number.to_u64());
        }
    }

    /// Removes the states that have at least `min_numbers` pending.
    pub fn take(&mut self, min_numbers: usize) -> Vec<(Jurisdiction, Vec<u64>)> {
        self.pending.extract_if(.., |_, numbers| numbers.len() >= min_numbers).collect()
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
