//! What people call a registry's list. The console's `listName` follows the same rule.

use super::{Registry, RegistryKind};
use crate::number::jurisdiction::Jurisdiction;

/// The title of the list in the registry `name`, such as "National DNC list", "Texas DNC list" or "acme list".
///
/// A state's registry is recognized by its name, such as `tx`. Prefer [`Registry::title`], which does not guess.
pub fn list_title(name: &str) -> String {
    title(name, format!("US-{name}").parse().ok().or_else(|| Jurisdiction::state_named(name)))
}

fn title(name: &str, state: Option<Jurisdiction>) -> String {
    match state.and_then(Jurisdiction::state_name) {
        _ if name == "federal" => "National DNC list".into(),
        Some(state) => format!("{state} DNC list"),
        None => format!("{name} list"),
    }
}

impl Registry {
    /// The title of its list, as in [`list_title`].
    pub fn title(&self) -> String {
        let state = Jurisdiction::for_registry(self.kind, &self.settings);
        title(&self.name, state.filter(|_| self.kind == RegistryKind::State))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_named_after_its_state() {
        let titles = ["federal", "tx", "texas", "acme", "zz"].map(list_title);
        assert_eq!(titles, ["National DNC list", "Texas DNC list", "Texas DNC list", "acme list", "zz list"]);
    }
}
