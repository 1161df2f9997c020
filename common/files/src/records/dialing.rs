//! Reads whether the attempt in a row of a call log reached the carrier.

use crate::layout::vocabulary::Phrase;
use crate::{Field, Record};

/// The applications with which a dial plan rejects a call.
const REJECTING_APPLICATIONS: [&str; 3] = ["Hangup", "Congestion", "Busy"];

impl Record {
    /// Whether the row shows that its number was not dialed. A row that does not say counts as dialed.
    pub fn is_not_dialed(&self) -> bool {
        Phrase::new(self.get(Field::WasDialed)).yes_or_no() == Some(false) || self.ends_within_asterisk()
    }

    /// A call that is originated directly to a trunk has no destination channel either, but it runs the dial plan only once
    /// it is answered.
    fn ends_within_asterisk(&self) -> bool {
        let has_no_destination =
            self.layout.has(Field::DestinationChannel) && self.get(Field::DestinationChannel).is_empty();
        let is_unanswered = || ["NO ANSWER", "BUSY", "FAILED", "CONGESTION"].contains(&self.get(Field::Disposition));
        // The second half of a Local channel runs the dial plan, and has a row of its own.
        let is_first_half = |channel: &str| channel.starts_with("Local/") && channel.ends_with(";1");
        has_no_destination
            && is_unanswered()
            && (REJECTING_APPLICATIONS.contains(&self.get(Field::Application))
                || is_first_half(self.get(Field::SourceChannel)))
    }
}
