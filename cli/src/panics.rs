//! Keeps phone numbers out of panics. Their messages are not all ours: a slice in the middle of a character quotes its text.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::{panic, thread};

use dnc_core::privacy::masked;

/// Has panics of this process reported in the usual form, but for runs of digits.
pub fn mask_numbers() {
    panic::set_hook(Box::new(|info| {
        let place = info.location().map(ToString::to_string).unwrap_or_default();
        let message = masked(info.payload_as_str().unwrap_or_default(), None);
        let name = thread::current().name().unwrap_or("<unnamed>").to_owned();
        let trace = Backtrace::capture();
        let trace = if trace.status() == BacktraceStatus::Captured { trace.to_string() } else { String::new() };
        // A second panic would abort the process.
        let _ = write!(io::stderr(), "thread '{name}' panicked at {place}:\n{message}\n{trace}");
    }));
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    /// The hook is that of a whole process, so the test runs itself in another one.
    #[test]
    fn a_panic_names_its_place_and_no_number() {
        if let Ok(text) = std::env::var("PANIC_WITH") {
            super::mask_numbers();
            panic!("cannot read {text}");
        }
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["a_panic_names_its_place", "--nocapture"]).env("PANIC_WITH", "201-555-0100");
        let said = String::from_utf8(child.output().unwrap().stderr).unwrap();
        assert!(
            said.contains("panics.rs:") && said.contains("cannot read <digits>") && !said.contains("555-"),
            "{said}"
        );
    }
}
