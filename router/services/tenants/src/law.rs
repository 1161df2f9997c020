//! Imports a law table for all tenants, and undoes an import.

use dnc_cluster::commit;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::policy::{ImportedLaw, LAW, Law, LawChange, Rulebook};
use dnc_proto::v1;
use jiff::ToSpan;
use tracing::info;

use crate::{Error, Tenants};

/// The table that a request activates.
enum Target {
    /// `None` is the built-in one.
    Table(Option<ImportedLaw>),
    Previous,
}

impl Tenants {
    pub fn law_table(&self, request: &v1::GetLawTableRequest) -> v1::LawTable {
        let snapshot = self.cluster.snapshot();
        let default = snapshot.catalog.tenants.get(&DEFAULT_TENANT_ID).filter(|_| !request.built_in);
        let table = default.and_then(|tenant| tenant.law_tables.active.as_ref());
        let law = Law::or_built_in(table);
        v1::LawTable {
            version: law.version(),
            reviewed_on: law.reviewed_on.to_string(),
            imported: table.is_some(),
            text: law.text().into(),
        }
    }

    pub async fn import_law(&self, request: v1::ImportLawTableRequest) -> Result<v1::LawTableChange, Error> {
        let v1::ImportLawTableRequest { text, built_in, dry_run, allow_loosening, replaces } = request;
        if built_in && !text.is_empty() {
            return Err(InvalidField::new("text", "must be empty with built_in")
                .with_code("conflicting_fields")
                .into());
        }
        let table = (!built_in).then(|| ImportedLaw::try_from(text)).transpose()?;
        // A later date would keep the table from ever being reported as old.
        if table.as_ref().is_some_and(|table| table.reviewed_on > dnc_clock::today().saturating_add(1.day())) {
            return Err(InvalidField::new("text", "its `reviewed` date is in the future")
                .with_code("date_in_future")
                .into());
        }
        // A copy of the built-in table must not hold back the next release's.
        let table = table.filter(|table| table.text() != LAW.text());
        self.activate_law(Target::Table(table), v1::UndoLawImportRequest { dry_run, allow_loosening, replaces }).await
    }

    pub async fn undo_law_import(&self, request: v1::UndoLawImportRequest) -> Result<v1::LawTableChange, Error> {
        self.activate_law(Target::Previous, request).await
    }

    async fn activate_law(
        &self,
        target: Target,
        v1::UndoLawImportRequest { dry_run, allow_loosening, replaces }: v1::UndoLawImportRequest,
    ) -> Result<v1::LawTableChange, Error> {
        let deadline = commit::deadline();
        let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, deadline).await?;
        let tables = &snapshot.catalog.tenants.get(&DEFAULT_TENANT_ID).ok_or(Error::NotFound)?.law_tables;
        let (table, is_undo) = match target {
            Target::Table(table) => (table, false),
            Target::Previous => (tables.earlier.last().ok_or(Error::NoLawImport)?.clone(), true),
        };
        let (old, new) = (tables.law(), Law::or_built_in(table.as_ref()));
        let changes = Rulebook::for_tenant(&snapshot.view, DEFAULT_TENANT_ID).changes_to(new, dnc_clock::today());
        let result = v1::LawTableChange {
            previous_version: old.version(),
            version: new.version(),
            imported: table.is_some(),
            loosens: changes.iter().any(|change| change.loosens),
            changes: changes.into_iter().map(change_to_proto).collect(),
            applied: !dry_run,
        };
        if !replaces.is_empty() && replaces != result.previous_version && table != tables.active {
            return Err(CatalogRejection::ConcurrentChange.into());
        }
        if dry_run {
            return Ok(result);
        }
        if result.loosens && !allow_loosening {
            return Err(Error::LoosensLaw);
        }
        self.cluster.wait_for_level(LEVEL_7).await;
        let change = Change::SetLaw { edition: tables.edition, table, is_undo };
        commit::propose_and_confirm(&self.cluster, &change, deadline).await?;
        info!(version = result.version, "law table changed");
        Ok(result)
    }
}

fn change_to_proto(change: LawChange<'_>) -> v1::LawRowsChange {
    v1::LawRowsChange {
        place: change.jurisdiction.into(),
        kind: change.kind.as_str().into(),
        removed: change.removed.into_iter().map(String::from).collect(),
        added: change.added.into_iter().map(String::from).collect(),
        loosens: change.loosens,
    }
}
