//! Reads what the text of a call log's row says about the call's technology, purpose and channel.

use dnc_core::policy::{Channel, Purpose};

use super::{Automation, Record};
use crate::Field;
use crate::layout::vocabulary::{Phrase, VOCABULARY};

/// What one value suggests about a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CallKind {
    pub automation: Option<Automation>,
    pub purpose: Option<Purpose>,
    pub channel: Option<Channel>,
}

impl CallKind {
    pub fn of(text: &str) -> Self {
        let (phrase, values) = (Phrase::new(text), &VOCABULARY.values);
        let automation = phrase.either(&values.possibly_recording, &values.possibly_dialer);
        let purpose = phrase.either(&values.marketing, &values.informational);
        Self {
            automation: automation
                .map(|is_recording| if is_recording { Automation::Recording } else { Automation::Dialer }),
            purpose: purpose.map(|is_marketing| if is_marketing { Purpose::Marketing } else { Purpose::Informational }),
            channel: phrase
                .either(&values.text, &values.voice)
                .map(|is_text| if is_text { Channel::Text } else { Channel::Voice }),
        }
    }
}

impl Record {
    /// The text of a call that no field takes, one value on each line. A yes stands for its column's name.
    pub fn other_text(&self) -> String {
        let mut text = String::new();
        if self.remarks.is_text {
            text.push_str("SMS\n");
        }
        for field in [Field::Unused, Field::NotPhone, Field::FreeText] {
            let cells = self.layout.columns.iter().zip(&self.cells);
            for (column, cell) in cells.filter(|(column, cell)| column.field == field && !cell.is_empty()) {
                let is_short = cell.len() <= "automatic".len() + 2;
                let (value, suffix) = match is_short.then(|| Phrase::new(cell).yes_or_no()).flatten() {
                    Some(true) => (&column.name, ""),
                    Some(false) => continue,
                    None if !cell.contains(char::is_alphabetic) => continue,
                    // `Auto` and `Power` can also be products.
                    None if is_short && VOCABULARY.names.dial_mode.matches(&column.name) => (cell, " dial"),
                    None => (cell, ""),
                };
                text.extend([value, "\n"]);
                text.extend([value, suffix, "\n"].into_iter().filter(|_| !suffix.is_empty()));
            }
        }
        text
    }
}
