//! Synthetic phone number lists for demos and benchmarks. They are derived from a seed, so independent processes agree
//! on a list's content. Start at [`NationalList`].
//!
//! This module uses no real list data.

mod national;
mod permutation;
mod random;
pub(crate) mod states;

pub use self::national::{ListSizeError, MAX_NUMBERS, NationalList};
pub use self::permutation::Permutation;
pub use self::random::{Random, mix};

/// Formats a 10-digit number as a line of an FTC list file: the area code, a comma, 7 digits and a line feed. Avoids
/// `format!`, which would take longer than writing the millions of lines.
pub fn ftc_line(number: u64) -> [u8; 12] {
    let mut line = *b"000,0000000\n";
    let mut rest = number;
    for index in (0..11).rev().filter(|index| *index != 3) {
        line[index] = b'0' + (rest % 10) as u8;
        rest /= 10;
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_area_code_and_seven_digits() {
        assert_eq!(&ftc_line(2_015_550_100), b"201,5550100\n");
        assert_eq!(&ftc_line(3_052_000_007), b"305,2000007\n");
    }
}
