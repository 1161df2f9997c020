//! Replaces deleted list versions, so that a call can be evaluated for both things that its check may have found in them.

use dnc_core::catalog::Catalog;
use dnc_core::catalog::history::PastView;
use dnc_core::catalog::view::{ActiveVersion, ViewRegistry};
use dnc_core::registry::{Coverage, SourceFile};
use jiff::civil::Date;

/// The same view with an empty list of `day` for each deleted one. The call's check shows when the real one expired.
pub fn with_empty_lists(past: &PastView, catalog: &Catalog, day: Date) -> PastView {
    let (mut view, mut deleted) = (past.view.clone(), Vec::new());
    for &(id, version) in &past.deleted {
        let pair = view.registries.iter_mut().find(|registry| registry.id == id).zip(catalog.registries.get(&id));
        let Some((registry, stored)) = pair.filter(|(registry, _)| !registry.kind.is_line_type()) else {
            deleted.push((id, version));
            continue;
        };
        let source = SourceFile { list_date: day, file: String::new(), sha256: [0; 32], numbers: 0, last_change: None };
        let active = Some(ActiveVersion { id: version, coverage: Coverage::Everywhere(source) });
        let ViewRegistry { active, coverage, .. } =
            ViewRegistry::with_first_list(id, &registry.name, registry.kind, &stored.settings, active);
        (registry.active, registry.coverage) = (active, coverage);
    }
    PastView { view, deleted }
}
