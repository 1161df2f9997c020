//! The receipt as a page that can be printed and filed.

use jiff::Timestamp;

use crate::{FileDigest, Receipt};

const STYLE: &str = "body{font:15px/1.5 system-ui,sans-serif;max-width:56rem;margin:2rem auto;padding:0 1rem}\
    table{border-collapse:collapse;width:100%}th,td{text-align:left;vertical-align:top;padding:.3rem .6rem;border-bottom:1px solid #ccc}\
    td{overflow-wrap:anywhere}th{width:16rem;font-weight:600}";

pub fn page(receipt: &Receipt) -> String {
    let Receipt { rows, input, .. } = receipt;
    let time = |at: Timestamp| at.strftime("%Y-%m-%d %H:%M:%S UTC").to_string();
    let title = escaped(&format!("Do Not Call scrub receipt for {}", input.name));
    let mut body = format!("<h1>{title}</h1>\n<p>{}</p>\n", receipt.limits);
    let scrub = [
        ("Valid until", receipt.valid_until.map_or("not determined".into(), time)),
        ("Scrub ID", receipt.scrub_id.clone()),
        ("Tenant", receipt.tenant.clone()),
        ("Scrubbed by", receipt.checked_by.clone()),
        ("Brand", receipt.brand.clone()),
        ("Campaign", receipt.campaign.clone()),
        ("Started", time(receipt.started_at)),
        ("Finished", time(receipt.finished_at)),
    ];
    body += &table("Scrub", scrub);
    let counts = [
        ("Rows", rows.total),
        ("Clean rows", rows.clean),
        ("Blocked rows", rows.blocked),
        ("Numbers checked", receipt.numbers_checked),
        ("Numbers that could not be verified (UNKNOWN)", receipt.numbers_unknown),
        ("Numbers removed from clean rows", receipt.numbers_blanked),
        ("Formulas escaped", receipt.formulas_escaped),
    ];
    body += &table("Results", counts.map(|(name, count)| (name, count.to_string())));
    body += &table("Blocked rows by reason", receipt.blocked_by_reason.iter().map(|(name, it)| (name, it.to_string())));
    let lists =
        receipt.lists.iter().map(|it| (&it.registry, format!("version {}, dated {}", it.version, it.list_date)));
    body += &table("Lists", lists);
    body += &table("Phone columns", receipt.tables.iter().map(|it| (&it.name, it.phone_columns.join(", "))));
    let file = |it: &FileDigest| (it.name.clone(), format!("{} bytes, SHA-256 {}", it.bytes, it.sha256));
    body += &table("Files", [input].into_iter().chain(&receipt.outputs).map(file));
    let advice = receipt.unknown_advice.iter().map(|advice| ("Main cause of UNKNOWN", advice.clone()));
    body += &table("Notes", advice.chain(receipt.notes.iter().map(|note| ("Note", note.clone()))));
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title}</title>\n<style>{STYLE}</style>\n<main>\n{body}</main>\n</html>\n"
    )
}

/// A section of names and values. Empty values are left out, and so is a section without any.
fn table(title: &str, rows: impl IntoIterator<Item = (impl AsRef<str>, String)>) -> String {
    let row = |name: &str, value: &str| {
        format!("<tr><th scope=\"row\">{}</th><td>{}</td></tr>\n", escaped(name), escaped(value))
    };
    let rows: String = rows.into_iter().filter(|it| !it.1.is_empty()).map(|it| row(it.0.as_ref(), &it.1)).collect();
    if rows.is_empty() { rows } else { format!("<h2>{title}</h2>\n<table>\n{rows}</table>\n") }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
