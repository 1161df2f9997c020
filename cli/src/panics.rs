//! Keeps phone numbers out of panic messages. We do not control all of those: for example, slicing a string in the
//! middle of a character panics with the string's contents.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::{panic, thread};

use dnc_core::number::privacy::masked;

/// Installs a panic hook that prints the usual report with runs of digits masked.
pub fn mask_numbers() {
    panic::set_hook(Box::new(|info| {
        let location = info.location().map(ToString::to_string).unwrap_or_default();
        let message = masked(info.payload_as_str().unwrap_or_default(), None);
        let name = thread::current().name().unwrap_or("<unnamed>").to_owned();
        let trace = Backtrace::capture();
        let trace = if trace.status() == BacktraceStatus::Captured { trace.to_string() } else { String::new() };
        // A second panic would abort the process.
        let _ = write!(io::stderr(), "thread '{name}' panicked at {location}:\n{message}\n{trace}");
    }));
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    /// The hook is process-wide, so this test reruns itself in a child process.
    #[test]
    fn panic_shows_location_and_masks_numbers() {
        if let Ok(text) = std::env::var("PANIC_WITH") {
            super::mask_numbers();
            panic!("cannot read {text}");
        }
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["panic_shows_location", "--nocapture"]).env("PANIC_WITH", "201-555-0100");
        let stderr = String::from_utf8(child.output().unwrap().stderr).unwrap();
        assert!(
            stderr.contains("panics.rs:") && stderr.contains("cannot read <digits>") && !stderr.contains("555-"),
            "{stderr}"
        );
    }
}
