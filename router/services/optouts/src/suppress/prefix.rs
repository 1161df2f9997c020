//! Converts a phone number prefix to ranges of E.164 numbers, represented as integers.

use dnc_core::base::failure::InvalidField;

const MIN_PREFIX_DIGITS: usize = 3;
/// Number lengths in digits, including the country code. All North American (NANP) numbers have the same length.
const MIN_NUMBER_DIGITS: u32 = 7;
const MAX_NUMBER_DIGITS: u32 = 15;
const NANP_DIGITS: u32 = 11;

/// A range of numbers, both ends inclusive.
pub type NumberRange = (u64, u64);

/// Returns the ranges of numbers that start with `prefix`, in ascending order: one range per possible number length.
pub fn ranges(prefix: &str) -> Result<Vec<NumberRange>, InvalidField> {
    let invalid = |detail: &str| InvalidField::new("prefix", detail);
    let (international, digits) = match prefix.strip_prefix('+') {
        Some(digits) => (true, digits),
        None => (false, prefix),
    };
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(invalid("must be digits, with an optional leading plus sign"));
    }
    if digits.len() < MIN_PREFIX_DIGITS {
        return Err(invalid("must have at least 3 digits"));
    }
    let digits = match digits.as_bytes()[0] {
        b'0' => return Err(invalid("must not start with 0")),
        // A prefix with neither a plus sign nor a leading 1 starts with a North American area code.
        first if !international && first != b'1' => format!("1{digits}"),
        _ => digits.to_owned(),
    };
    let lengths =
        if digits.starts_with('1') { NANP_DIGITS..=NANP_DIGITS } else { MIN_NUMBER_DIGITS..=MAX_NUMBER_DIGITS };
    let prefix_len = u32::try_from(digits.len()).unwrap_or(u32::MAX);
    if prefix_len > *lengths.end() {
        return Err(invalid("has more digits than a phone number"));
    }
    let value: u64 = digits.parse().map_err(|_| invalid("has more digits than a phone number"))?;
    let range = |length: u32| {
        let step = 10_u64.pow(length - prefix_len);
        (value * step, value * step + (step - 1))
    };
    Ok(lengths.filter(|length| *length >= prefix_len).map(range).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_north_american_prefix_is_one_range_however_it_is_written() {
        let area = vec![(12_010_000_000, 12_019_999_999)];
        for text in ["201", "1201", "+1201"] {
            assert_eq!(ranges(text), Ok(area.clone()), "{text}");
        }
        assert_eq!(ranges("2015550100"), Ok(vec![(12_015_550_100, 12_015_550_100)]));
    }

    #[test]
    fn international_prefix_has_one_range_per_length() {
        let ranges = ranges("+442").expect("a prefix");
        assert_eq!(ranges.len(), 9);
        assert_eq!(ranges[0], (4_420_000, 4_429_999));
        assert_eq!(ranges[8], (442_000_000_000_000, 442_999_999_999_999));
        assert!(ranges.is_sorted());
    }

    #[test]
    fn invalid_prefix_is_rejected() {
        for invalid in
            ["", "+", "12", "20", "+44", "0201", "20a", "201-555", "120155501001", "20155501001", "+4412345678901234"]
        {
            assert_eq!(ranges(invalid).expect_err(invalid).field, "prefix");
        }
    }
}
