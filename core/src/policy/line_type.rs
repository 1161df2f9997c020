//! Whether a number is wireless, from the wireless block file and the two ported-number files.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::ids::RegistryId;
use crate::number::PhoneNumber;
use crate::registry::RegistryKind;
use crate::tenant::Tenant;
use crate::view::View;

named_enum! {
    /// The type of a number's line.
    #[derive(Default)]
    LineType, "wireless, landline or unknown" {
        /// A file is missing or too old. It counts as wireless.
        #[default]
        Unknown = "unknown",
        /// A mobile phone.
        Wireless = "wireless",
        /// Not wireless, by current files.
        Landline = "landline",
    }
}

/// The file that a line type registry holds.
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

    /// The greatest age at which the file can show a landline, for a registry with this setting.
    pub fn max_age_days(self, setting: u16) -> u16 {
        if self == Self::WirelessBlocks { setting } else { setting.min(Self::MAX_PORTED_AGE_DAYS) }
    }
}

impl LineType {
    /// The line type of a number that `listed_by` list. For a landline, also the days after today for which its files stay current.
    pub fn of(
        number: PhoneNumber,
        listed_by: &[RegistryId],
        view: &View,
        tenant: &Tenant,
        today: Date,
    ) -> (Self, Option<i64>) {
        // By file: whether a registry lists the number, and the days left of the one that stays current the longest.
        let (mut is_listed, mut days_left) = ([false; 3], [None; 3]);
        for registry in &view.registries {
            let RegistryKind::LineType(file) = registry.kind else { continue };
            if !registry.answers(tenant, number) {
                continue;
            }
            let source = registry.source(number).filter(|source| source.list_date <= today);
            let left =
                source.map(|source| i64::from(file.max_age_days(registry.max_age_days)) - source.age_days(today));
            let left = left.filter(|days| *days >= 0);
            days_left[file as usize] = days_left[file as usize].max(left);
            // An old file can still make a number wireless.
            is_listed[file as usize] |=
                listed_by.contains(&registry.id) && (file != LineFile::PortedToLandline || left.is_some());
        }
        let [is_in_wireless_block, is_ported_in, is_ported_out] = is_listed;
        match days_left.into_iter().min().flatten() {
            _ if is_ported_in || (is_in_wireless_block && !is_ported_out) => (Self::Wireless, None),
            Some(days) => (Self::Landline, Some(days)),
            None => (Self::Unknown, None),
        }
    }
}
