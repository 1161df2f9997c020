//! Advice that a front end (the CLI or the REST API) appends to a diagnostic, such as the flag that resolves it.

use crate::{Diagnostic, distinct};

/// Lines of space-separated codes, a tab, and their advice. `{name}` in the advice is replaced by that parameter.
/// Advice is appended to the whole message, so it must name the problem that it solves if the message can have several
/// problems or remedies.
pub struct AdviceTable(pub &'static str);

impl AdviceTable {
    /// The message, followed by the advice for each of its [codes](Diagnostic::codes).
    pub fn render(&self, diagnostic: &Diagnostic) -> String {
        // The search is far cheaper than parsing the rows, and the gate renders an error for each call that it denies.
        let advice =
            distinct(diagnostic.codes().into_iter().filter(|code| self.0.contains(*code)).filter_map(|code| {
                let (_, template) = self.rows().find(|(row_code, _)| *row_code == code)?;
                fill(template, diagnostic)
            }));
        if advice.is_empty() { diagnostic.to_string() } else { format!("{diagnostic} ({})", advice.join("; ")) }
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = (&str, &str)> {
        let lines = self.0.lines().filter_map(|line| line.split_once('\t'));
        lines.flat_map(|(codes, template)| codes.split(' ').map(move |code| (code, template)))
    }
}

/// Replaces each `{name}` with that parameter. Returns `None` if one is missing.
fn fill(template: &str, diagnostic: &Diagnostic) -> Option<String> {
    let part = |(index, part): (usize, &str)| {
        if index % 2 == 0 { Some(part.to_owned()) } else { diagnostic.params.get(part).map(ToString::to_string) }
    };
    template.split(['{', '}']).enumerate().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason;

    #[test]
    fn advice_is_added_only_for_a_known_code_with_all_of_its_parameters() {
        let render =
            |reason: crate::Reason| AdviceTable("a b\tload {name}\nc\tretry").render(&reason.message("failed"));
        assert_eq!(render(reason!("b", name = "{name}")), "failed (load {name})");
        assert_eq!(render(reason!("a", name = 7, cause = "c")), "failed (retry; load 7)");
        assert_eq!(render(reason!("c", name = 7, causes = vec!["new", "a", "b"])), "failed (load 7; retry)");
        assert_eq!(render(reason!("a")), "failed");
        assert_eq!(render(reason!("new")), "failed");
    }
}
