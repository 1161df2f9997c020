//! Renders the receipt of a scrub as a printable HTML page.

use askama::Template;
use dnc_core::registry::list_title;
use jiff::Timestamp;

use crate::{FileDigest, Receipt};

#[derive(Template)]
#[template(path = "receipt.html")]
struct ReceiptPage<'a> {
    receipt: &'a Receipt,
    sections: Vec<(&'static str, Vec<(String, String)>)>,
}

impl ReceiptPage<'_> {
    /// Adds a section of names and values. Empty values are left out.
    fn add_section(&mut self, title: &'static str, rows: impl IntoIterator<Item = (impl Into<String>, String)>) {
        let rows = rows.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name.into(), value));
        self.sections.push((title, rows.collect()));
    }
}

pub fn render(receipt: &Receipt) -> String {
    let Receipt { rows, input, .. } = receipt;
    let time = |timestamp: Timestamp| timestamp.strftime("%Y-%m-%d %H:%M:%S UTC").to_string();
    let mut page = ReceiptPage { receipt, sections: Vec::new() };
    let scrub = [
        ("Valid until", receipt.valid_until.map_or("not determined".into(), time)),
        ("Validity", receipt.valid_until_reason.clone()),
        ("Scrub ID", receipt.scrub_id.clone()),
        ("Tenant", receipt.tenant.clone()),
        ("Scrubbed by", receipt.checked_by.clone()),
        ("Brand", receipt.brand.clone()),
        ("Campaign", receipt.campaign.clone()),
        ("Started", time(receipt.started_at)),
        ("Finished", time(receipt.finished_at)),
    ];
    page.add_section("Scrub", scrub);
    let counts = [
        ("Rows", rows.total),
        ("Clean rows", rows.clean),
        ("Clean rows with warnings", receipt.rows_with_warnings),
        ("Blocked rows", rows.blocked),
        ("Numbers checked", receipt.numbers_checked),
        ("Numbers that could not be verified", receipt.numbers_unverified),
        ("Numbers removed from clean rows", receipt.numbers_blanked),
        ("Formulas escaped", receipt.formulas_escaped),
    ];
    page.add_section("Results", counts.map(|(name, count)| (name, count.to_string())));
    let warnings = receipt
        .warnings
        .iter()
        .map(|warning| (format!("In {} of the clean rows", warning.rows), warning.finding.to_string()));
    page.add_section("Warnings", warnings);
    let blocked = receipt.blocked_by_label().into_iter().map(|(label, rows)| (label, rows.to_string()));
    page.add_section("Blocked rows", blocked);
    let uncovered = receipt.uncovered_area_codes.iter().map(|(area, count)| (area, count.to_string()));
    page.add_section("Numbers in area codes without a list or subscription", uncovered);
    let lists = receipt
        .lists
        .iter()
        .map(|list| (list_title(&list.registry), format!("version {}, dated {}", list.version, list.list_date)));
    page.add_section("Lists", lists);
    page.add_section("Phone columns", receipt.tables.iter().map(|table| (&table.name, table.phone_columns.join(", "))));
    let file =
        |digest: &FileDigest| (digest.name.clone(), format!("{} bytes, SHA-256 {}", digest.bytes, digest.sha256));
    page.add_section("Files", [input].into_iter().chain(&receipt.outputs).map(file));
    let advice = receipt.unknown_advice.iter().map(|advice| ("Main cause of UNKNOWN", advice.clone()));
    page.add_section("Notes", advice.chain(receipt.notes.iter().map(|note| ("Note", note.clone()))));
    page.to_string()
}
