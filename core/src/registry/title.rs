//! What people call a registry's list. The console's `listName` follows the same rule.

use crate::number::jurisdiction::Jurisdiction;

/// The title of the list in the registry `name`, such as "National DNC list", "Texas DNC list" or "acme list".
///
/// It depends on the name alone, because results and audit records have nothing else.
pub fn list_title(name: &str) -> String {
    let state = format!("US-{name}").parse().ok().or_else(|| Jurisdiction::state_named(name));
    match state.and_then(Jurisdiction::state_name) {
        _ if name == "federal" => "National DNC list".into(),
        Some(state) => format!("{state} DNC list"),
        None => format!("{name} list"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_named_after_its_state() {
        let titles = ["federal", "tx", "texas", "in-house", "zz"].map(list_title);
        assert_eq!(titles, ["National DNC list", "Texas DNC list", "Texas DNC list", "in-house list", "zz list"]);
    }
}
