//! Parses and formats human-readable rates, sizes and durations.

use std::time::Duration;

use indicatif::HumanBytes;

/// Parses a byte count or a rate in bytes per second, such as `20MB`, `512KiB`, `20MB/s` or `1000`.
pub fn parse_rate(text: &str) -> Result<u64, String> {
    const UNITS: [(&str, u64); 7] = [
        ("", 1),
        ("kb", 1_000),
        ("mb", 1_000_000),
        ("gb", 1_000_000_000),
        ("kib", 1 << 10),
        ("mib", 1 << 20),
        ("gib", 1 << 30),
    ];
    let normalized = text.trim().to_ascii_lowercase();
    let normalized = normalized.strip_suffix("/s").unwrap_or(&normalized);
    let digits = normalized.find(|c: char| !c.is_ascii_digit()).unwrap_or(normalized.len());
    let (count, unit) = normalized.split_at(digits);
    let unit = UNITS.iter().find(|(name, _)| *name == unit.trim()).map(|(_, size)| *size);
    let parsed = count.parse::<u64>().ok().zip(unit).and_then(|(count, unit)| count.checked_mul(unit));
    parsed.ok_or_else(|| "expected a number of bytes, such as 20MB, 512KiB or 1000000".into())
}

/// Formats a size in binary units, such as `2.00 KiB`.
pub fn size(bytes: u64) -> String {
    HumanBytes(bytes).to_string()
}

/// Formats a duration in its 2 largest units, such as `2 h 1 min`.
pub fn duration(seconds: u64) -> String {
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, _) => format!("{minutes} min {} s", seconds % 60),
        (0, ..) => format!("{hours} h {minutes} min"),
        _ => format!("{days} d {hours} h"),
    }
}

/// Formats an estimate of the remaining time. `is_assumed` means that the transfer rate was not measured.
pub fn time_remaining(seconds: Option<u64>, is_assumed: bool) -> String {
    match seconds {
        Some(seconds) if is_assumed => format!("{} left at an assumed rate", duration(seconds)),
        Some(seconds) => format!("about {} left", duration(seconds)),
        None => "time left unknown".into(),
    }
}

/// Converts the value of a timeout flag.
pub fn timeout(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_rate_units_and_rejects_invalid_input() {
        for (text, bytes) in [("1000", 1_000), ("20MB", 20_000_000), ("512KiB", 512 << 10), ("3 gb/s", 3_000_000_000)] {
            assert_eq!(parse_rate(text), Ok(bytes), "{text}");
        }
        for text in ["", "MB", "20XB", "-1", "1.5MB", "99999999999999GB"] {
            assert!(parse_rate(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_have_at_most_two_units() {
        let cases = [(0, "0 s"), (59, "59 s"), (61, "1 min 1 s"), (7_260, "2 h 1 min"), (90_000, "1 d 1 h")];
        for (seconds, text) in cases {
            assert_eq!(duration(seconds), text);
        }
        assert_eq!(time_remaining(Some(61), /* is_assumed */ false), "about 1 min 1 s left");
        assert_eq!(time_remaining(Some(61), /* is_assumed */ true), "1 min 1 s left at an assumed rate");
    }
}
