//! Determines a number's line type from the lists in the view.

use jiff::civil::Date;

use crate::base::ids::RegistryId;
use crate::catalog::tenant::Tenant;
use crate::catalog::view::View;
use crate::number::PhoneNumber;
use crate::policy::{LineFile, LineType};
use crate::registry::RegistryKind;

impl LineType {
    /// Determines a number's line type from the registries that list it (`listed_by`). For a landline, also returns how
    /// many days after `today` the files stay current.
    pub fn for_number(
        number: PhoneNumber,
        listed_by: &[RegistryId],
        view: &View,
        tenant: &Tenant,
        today: Date,
    ) -> (Self, Option<i64>) {
        // Indexed by `LineFile`: whether any registry lists the number, and the most days until a registry's file
        // expires.
        let (mut is_listed, mut days_remaining) = ([false; 3], [None; 3]);
        for registry in &view.registries {
            let RegistryKind::LineType(file) = registry.kind else { continue };
            if !registry.applies_to(tenant, number) {
                continue;
            }
            let source = registry.source(number).filter(|source| source.list_date <= today);
            let remaining = source
                .map(|source| i64::from(file.max_age_days(registry.age_limit.max_age_days)) - source.age_days(today));
            let remaining = remaining.filter(|days| *days >= 0);
            days_remaining[file as usize] = days_remaining[file as usize].max(remaining);
            // An expired file can still make a number wireless, but not a landline.
            is_listed[file as usize] |=
                listed_by.contains(&registry.id) && (file != LineFile::PortedToLandline || remaining.is_some());
        }
        let [is_in_wireless_block, is_ported_to_wireless, is_ported_to_landline] = is_listed;
        match days_remaining.into_iter().min().flatten() {
            _ if is_ported_to_wireless || (is_in_wireless_block && !is_ported_to_landline) => (Self::Wireless, None),
            Some(days) => (Self::Landline, Some(days)),
            None => (Self::Unknown, None),
        }
    }
}
