//! The progress bar of an import. It draws on stderr, and only if that is a terminal.

use std::sync::Mutex;

use dnc_proto::v1::{ImportPhase, ImportProgress};
use indicatif::{ProgressBar, ProgressStyle};

use crate::output;

/// A progress bar that restarts with each phase, because the phases count in different units.
pub struct ImportProgressBar {
    bar: ProgressBar,
    phase: Mutex<ImportPhase>,
}

impl ImportProgressBar {
    /// Creates a bar for the first phase, which counts uploaded bytes.
    pub fn new(total_bytes: u64) -> Self {
        // Draws nothing unless stderr is a terminal.
        let bar = ProgressBar::new(total_bytes);
        let progress = Self { bar, phase: Mutex::new(ImportPhase::Unspecified) };
        progress.enter_phase(ImportPhase::Receiving);
        progress
    }

    /// Applies a progress event.
    pub fn update(&self, event: &ImportProgress) {
        self.enter_phase(event.phase());
        if event.total > 0 {
            self.bar.set_length(event.total);
        }
        self.bar.set_position(event.done);
        if event.numbers > 0 {
            self.bar.set_message(format!("{} numbers", output::thousands(event.numbers)));
        }
    }

    /// Clears the bar.
    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }

    fn enter_phase(&self, phase: ImportPhase) {
        let mut current = self.phase.lock().expect("the lock is not poisoned");
        if *current == phase {
            return;
        }
        *current = phase;
        let counters = match phase {
            ImportPhase::Receiving | ImportPhase::Reading => "{bytes}/{total_bytes}  {bytes_per_sec}",
            _ => "{human_pos}/{human_len}  {per_sec}",
        };
        let template = format!("{{prefix:10}} [{{bar:30}}] {counters}  {{eta}} left  {{msg}}");
        let style = ProgressStyle::with_template(&template).expect("the template is valid");
        self.bar.set_style(style.progress_chars("=> "));
        self.bar.set_prefix(phase_label(phase));
        // Restart the rate and ETA for the new phase. This redraws the bar, so it must come last.
        self.bar.reset();
    }
}

fn phase_label(phase: ImportPhase) -> &'static str {
    match phase {
        ImportPhase::Unspecified => "working",
        ImportPhase::Receiving => "sending",
        ImportPhase::Reading => "reading",
        ImportPhase::Staging => "staging",
        ImportPhase::Sealing => "sealing",
        ImportPhase::Activating => "activating",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_phase_has_a_valid_template() {
        let progress = ImportProgressBar::new(100);
        for phase in [
            ImportPhase::Receiving,
            ImportPhase::Reading,
            ImportPhase::Staging,
            ImportPhase::Sealing,
            ImportPhase::Activating,
        ] {
            progress.update(&ImportProgress { phase: phase.into(), done: 1, total: 2, numbers: 3 });
        }
        progress.finish();
    }
}
