//! Adds the flag or command that resolves an error or a note, from `advice.tsv`.

use dnc_diagnostic::{AdviceTable, Diagnose, Diagnostic, Reason};
use dnc_proto::v1::{BadLine, Objection};

const ADVICE: AdviceTable = AdviceTable(include_str!("advice.tsv"));
const OTHER_ANSWERS: &str = "For other answers, use --column FIELD=COLUMN, --where COLUMN=VALUE, --ignore-column COLUMN or \
                             --value COLUMN:VALUE=MEANING.";

/// Renders a diagnostic's message, followed by its advice.
pub fn render(diagnostic: &Diagnostic) -> String {
    ADVICE.render(diagnostic)
}

/// Describes a rejected line of a list file, with advice.
pub fn render_invalid_line(line: &BadLine) -> String {
    render(&Reason::new(&line.reason).message(format!("bad line: {}:{}: {}", line.file, line.line, line.error)))
}

/// Advice on avoiding `--force`, if one of the `objections` (failed safety checks) is that the list would remove too
/// many numbers.
pub fn force_alternative(registry: &str, objections: &[Objection]) -> Option<&'static str> {
    objections
        .iter()
        .any(|objection| objection.kind == "drops" && registry != "federal")
        .then_some("to add to a partner, litigation or wireless list instead of replacing it, use dnc import --add")
}

/// Renders a note. Only a warning has a prefix.
pub fn note(note: &Diagnostic) -> String {
    if note.is_warning() { format!("warning: {}", render(note)) } else { render(note) }
}

/// Renders the notes of a response, from its `diagnostics` and `notes` fields.
pub fn notes(diagnostics: &[Diagnostic], notes: &[String]) -> Vec<String> {
    dnc_diagnostic::from_response(diagnostics, notes).iter().map(note).collect()
}

/// Renders an error with its causes and advice.
pub fn error(error: &anyhow::Error) -> String {
    match error.chain().find_map(reason_of) {
        Some(reason) => {
            let diagnostic = reason.message(format!("{error:#}"));
            let arguments = std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned());
            match crate::layout::proposed_command(&diagnostic, arguments) {
                Some(command) => {
                    format!(
                        "{diagnostic}\n{OTHER_ANSWERS}\nCheck these answers, replace any placeholder in capitals, and run:\n  {command}"
                    )
                }
                None => render(&diagnostic),
            }
        }
        None => format!("{error:#}"),
    }
}

fn reason_of(error: &(dyn std::error::Error + 'static)) -> Option<Reason> {
    (error.downcast_ref().map(Diagnostic::reason))
        .or_else(|| error.downcast_ref().map(dnc_files::ListFileError::reason))
        .or_else(|| error.downcast_ref().map(dnc_scrub::Error::reason))
        .or_else(|| error.downcast_ref().map(dnc_compliance::Error::reason))
        .or_else(|| Some(error.downcast_ref::<dnc_client::Error>()?.diagnostic()?.reason()))
}

#[cfg(test)]
mod tests {
    use dnc_diagnostic::reason;
    use dnc_proto::status::with_reason;
    use tonic::{Code, Status};

    use super::*;

    #[test]
    fn local_and_remote_errors_name_the_flag_once() {
        let local = dnc_files::ListFileError::ChangeTime { file: "a".into() };
        let remote =
            |code| crate::user_error(with_reason(&Status::new(code, "no date"), reason!("list_date_missing")).into());
        for cause in [local.into(), remote(Code::InvalidArgument), remote(Code::Unavailable)] {
            let text = error(&cause.context("import failed"));
            assert_eq!(text.matches("--list-date").count(), 1, "{text}");
        }
    }

    #[test]
    fn notes_without_diagnostic_codes_are_still_shown() {
        assert_eq!(notes(&[], &["the list may be incomplete".into()]), ["warning: the list may be incomplete"]);
    }

    #[test]
    fn only_a_warning_has_a_prefix() {
        let both = [reason!("file_layout").info("a fact"), reason!("filter_unused").warning("a risk")];
        assert_eq!(notes(&both, &[]), ["a fact", "warning: a risk"]);
    }
}
