//! Recognizes a lead or customer file that is loaded as a federal list. A national registry publishes no names or email
//! addresses, and a first list has no earlier version whose guard would stop the wrong file.

use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{Field, FileKind, FileSummary};

use super::error::Error;
use super::read::ParsedLists;

/// A smaller file gets only a warning, because it may be a sample.
const MIN_REJECTED_NUMBERS: u64 = 100;

/// Rejects such a file, or returns a warning about it.
pub fn check(lists: &ParsedLists, is_forced: bool) -> Result<Option<Diagnostic>, Error> {
    let mut all = lists.files.iter().flat_map(|file| &file.lists);
    let Some((file, column)) = all.find_map(|list| Some((&list.name, personal_column(list)?))) else { return Ok(None) };
    // Reference: The file has names or email addresses, which no national registry publishes; load the registry's own
    // file.
    let diagnostic = reason!("list_has_personal_data", file, column).warning(format!(
        "{file} has the column {column:?}, so it looks like leads or customers: a national DNC list has only numbers, and \
         with the wrong file, the people on that list would be CLEAR"
    ));
    if is_forced || lists.processed < MIN_REJECTED_NUMBERS {
        Ok(Some(diagnostic))
    } else {
        Err(Error::Incompatible(diagnostic))
    }
}

fn personal_column(list: &FileSummary) -> Option<&String> {
    list.read_as.layout.columns.iter().map(|column| &column.name).find(|name| {
        let field = Field::parse(FileKind::OptOuts, name);
        matches!(field, Ok(Field::ConsumerName | Field::FirstName | Field::LastName))
            || dnc_files::plain_name(name).contains("email")
    })
}
