//! Units for times and durations in milliseconds. Crates that read the clock get them from `dnc_clock`.

pub const MINUTE_MS: u64 = 60_000;
pub const HOUR_MS: u64 = 60 * MINUTE_MS;
pub const DAY_MS: u64 = 24 * HOUR_MS;
