//! Progress bars that count bytes or phone numbers. They draw on stderr, and only if it is a terminal.

use indicatif::{ProgressBar, ProgressStyle};

/// A bar for `total` bytes, with an ETA.
pub fn bytes(total: u64) -> ProgressBar {
    styled(ProgressBar::new(total), "[{bar:30}] {bytes}/{total_bytes}  {bytes_per_sec}  {eta} left")
}

/// A bar that counts phone numbers, with an ETA if `total` is known.
pub fn numbers(total: Option<u64>) -> ProgressBar {
    match total {
        Some(total) => {
            styled(ProgressBar::new(total), "[{bar:30}] {human_pos}/{human_len} done  {per_sec}  {eta} left")
        }
        None => styled(ProgressBar::no_length(), "{human_pos} done  {per_sec}"),
    }
}

/// A byte counter for a transfer of unknown size.
pub fn byte_counter() -> ProgressBar {
    styled(ProgressBar::no_length(), "{bytes}  {bytes_per_sec}")
}

fn styled(bar: ProgressBar, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    bar.set_style(style.progress_chars("=> "));
    bar
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_templates_are_valid() {
        bytes(10).set_position(5);
        byte_counter().set_position(5);
        numbers(Some(10)).set_position(5);
        numbers(None).set_position(5);
    }
}
