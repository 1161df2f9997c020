//! Finds the codes in Rust source, with their parameters and their `Reference:` comments.

use std::collections::{BTreeMap, BTreeSet};

/// Starts the comment that describes the next code in the file. The sentence continues to the end of the comment.
const MARKER: &str = "Reference: ";

/// What the source declares about one code.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Entry {
    pub params: BTreeSet<String>,
    /// Each `Reference:` comment of the code. There must be exactly one.
    pub sentences: Vec<String>,
}

pub type Entries = BTreeMap<String, Entry>;

/// One place that gives a code to an error or a note.
struct Declaration<'a> {
    offset: usize,
    code: &'a str,
    params: Vec<&'a str>,
}

/// A `Reference:` comment, and the offset of the code that follows it.
struct Comment {
    offset: usize,
    sentence: String,
}

/// Adds the codes of one file, without its test module. Fails with the text of a comment that no code follows.
pub fn add_file(entries: &mut Entries, source: &str) -> Result<(), String> {
    let (text, comments) = separate_comments(source);
    let declarations = declarations(&text);
    for Declaration { code, params, .. } in &declarations {
        entries.entry((*code).into()).or_default().params.extend(params.iter().map(|name| (*name).into()));
    }
    for Comment { offset, sentence } in comments {
        let Some(next) = declarations.iter().find(|declaration| declaration.offset >= offset) else {
            return Err(sentence);
        };
        entries.entry(next.code.into()).or_default().sentences.push(sentence);
    }
    Ok(())
}

/// Returns the source without comment lines and tests, and its `Reference:` comments.
fn separate_comments(source: &str) -> (String, Vec<Comment>) {
    let mut text = String::new();
    let mut comments: Vec<Comment> = Vec::new();
    for line in source.lines().take_while(|line| *line != "mod tests {") {
        let Some(comment) = line.trim_start().strip_prefix("//") else {
            text.extend([line, "\n"]);
            continue;
        };
        let comment = comment.strip_prefix('/').unwrap_or(comment).trim();
        if let Some(sentence) = comment.strip_prefix(MARKER) {
            comments.push(Comment { offset: text.len(), sentence: sentence.into() });
        } else if let Some(open) = comments.last_mut().filter(|last| last.offset == text.len()) {
            open.sentence.extend([" ", comment]);
        }
    }
    (text, comments)
}

/// The uses of `reason!`, `InvalidField::with_code` and `#[failure(code = ...)]`, in order.
fn declarations(text: &str) -> Vec<Declaration<'_>> {
    let calls = |opening: &'static str| {
        text.match_indices(opening).map(move |(offset, _)| (offset, arguments(&text[offset + opening.len()..])))
    };
    let macros = calls("reason!(").filter_map(|(offset, arguments)| {
        let (code, params) = arguments.split_first()?;
        Some(Declaration { offset, code: literal(code)?, params: names(params) })
    });
    let fields = calls(".with_code(").filter_map(|(offset, arguments)| {
        Some(Declaration { offset, code: literal(arguments.first()?)?, params: vec!["field"] })
    });
    let attributes = calls("#[failure(").filter_map(|(offset, keys)| {
        let value = |key: &str| keys.iter().find_map(|text| text.strip_prefix(key));
        let params = value("params(").map(arguments).unwrap_or_default();
        Some(Declaration { offset, code: literal(value("code = ")?)?, params: names(&params) })
    });
    let mut declarations: Vec<_> = macros.chain(fields).chain(attributes).collect();
    declarations.sort_by_key(|declaration| declaration.offset);
    declarations
}

/// Splits the text after an opening parenthesis into the arguments before the closing one.
fn arguments(text: &str) -> Vec<&str> {
    let mut arguments = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    for (offset, character) in text.char_indices() {
        match character {
            '(' => depth += 1,
            ')' if depth > 0 => depth -= 1,
            ',' | ')' if depth == 0 => {
                arguments.push(text[start..offset].trim());
                if character == ')' {
                    break;
                }
                start = offset + 1;
            }
            _ => {}
        }
    }
    arguments
}

fn literal(argument: &str) -> Option<&str> {
    argument.strip_prefix('"')?.strip_suffix('"')
}

/// The names in arguments of the form `name` or `name = value`.
fn names<'a>(params: &[&'a str]) -> Vec<&'a str> {
    params.iter().filter_map(|param| param.split_whitespace().next()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(params: &[&str], sentences: &[&str]) -> Entry {
        Entry {
            params: params.iter().map(ToString::to_string).collect(),
            sentences: sentences.iter().map(ToString::to_string).collect(),
        }
    }

    #[test]
    fn each_form_of_declaration_gets_its_parameters_and_the_comment_above_it() {
        let source = r#"
            /// For maintainers.
            ///
            /// Reference: Too many jobs;
            /// retry later.
            #[failure(
                kind = kind_of(_0, _1),
                code = "busy",
                params(limit = max(_0, _1), resource)
            )]
            #[failure(kind = Invalid, reason_of = _0)]
            // reason!("in_comment")
            reason!("busy", tenant = name,);
            // Reference: The date is in the future.
            error.with_code("future");
            // Unrelated.
            reason!("undescribed");
        "#;
        let mut entries = Entries::new();
        add_file(&mut entries, source).unwrap();
        let expected = [
            ("busy".into(), entry(&["limit", "resource", "tenant"], &["Too many jobs; retry later."])),
            ("future".into(), entry(&["field"], &["The date is in the future."])),
            ("undescribed".into(), entry(&[], &[])),
        ];
        assert_eq!(entries, Entries::from(expected));
    }

    #[test]
    fn a_comment_that_no_code_follows_is_an_error() {
        let source = "reason!(\"early\");\n// Reference: Left over.\nmod tests {\nreason!(\"in_test\");";
        assert_eq!(add_file(&mut Entries::new(), source), Err("Left over.".into()));
    }
}
