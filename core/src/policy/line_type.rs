//! Whether a number is wireless, from the wireless block file and the two ported-number files.

use serde::{Deserialize, Serialize};

named_enum! {
    #[derive(Default)]
    LineType, "wireless, landline or unknown" {
        /// A file is missing or too old. The number is treated as wireless.
        #[default]
        Unknown = "unknown",
        /// A mobile phone.
        Wireless = "wireless",
        /// Not wireless, according to up-to-date files.
        Landline = "landline",
    }
}

/// The kind of file in a line type registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LineFile {
    /// The blocks of 1,000 numbers that are assigned to wireless carriers.
    WirelessBlocks,
    /// The numbers that were ported from a landline to wireless.
    PortedToWireless,
    /// The numbers that were ported from wireless to a landline.
    PortedToLandline,
}

impl LineFile {
    /// The grace period after a port to wireless: 47 CFR 64.1200(a)(1)(iv).
    pub const MAX_PORTED_AGE_DAYS: u16 = 15;

    /// Returns the maximum age at which the file can establish a landline, given the registry's `max_age_days` setting.
    pub fn max_age_days(self, setting: u16) -> u16 {
        if self == Self::WirelessBlocks { setting } else { setting.min(Self::MAX_PORTED_AGE_DAYS) }
    }
}
