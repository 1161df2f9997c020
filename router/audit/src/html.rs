//! Printable pages that load nothing.

use dnc_core::digits::thousands;

const STYLE: &str = "body{font:11pt/1.45 system-ui,sans-serif;max-width:60em;margin:2em auto;padding:0 1em;color:#111}\
    h1{font-size:18pt;margin-bottom:.2em}h2{font-size:13pt;margin:1.6em 0 .4em;break-after:avoid}h3{font-size:11pt;margin:0}\
    table{border-collapse:collapse;width:100%}tr,.box{break-inside:avoid}\
    th,td{text-align:left;vertical-align:top;padding:.25em .8em .25em 0;border-bottom:1px solid #bbb;overflow-wrap:break-word}.time{white-space:nowrap}\
    pre,small{white-space:pre-wrap;overflow-wrap:anywhere;font-size:9pt}small{color:#444}dt{font-weight:600}dd{margin:0 0 .4em 1.5em}\
    .box{border:1px solid #888;border-left-width:8px;padding:.6em 1em;margin:1em 0}.box p{margin:.3em 0}\
    .box.bad{border-color:#a00000;background:#fdf0f0}.box.doubt{border-color:#8a5a00;background:#fff8e6}\
    b.bad,b.doubt{white-space:nowrap;padding:0 .35em;border:2px solid}b.bad{color:#a00000}b.doubt{color:#6b4600;border-style:dashed}\
    @page{margin:18mm}@media print{body{margin:0;max-width:none;font-size:9.5pt}}";

/// The terms that every page uses.
pub const TERMS: &str = "<p>A check (scrub) compares one phone number with the Do Not Call (DNC) lists configured for this \
    company, such as the National DNC Registry, state lists and its internal DNC list. CLEAR means that these lists \
    allowed a call, which includes a federal or state listing overridden by an established business relationship (EBR) \
    or written consent on file. It does not mean that the call was lawful. LISTED means that a list, opt-out or \
    blocking rule prohibited a call. UNKNOWN means that the number could not be verified.</p>\n";

/// The limits that every page has.
pub const LIMITS: &str = "<li>Only calls that were reported to this system are evaluated. Each is judged by the lists, opt-outs, \
    exemptions and settings in force at its time, and that verdict is stored when the call is reported. An opt-out that is \
    entered later with an earlier date amends the result, and the amendment is dated.</li>\n\
    <li>Each call is also matched to a check of its number in the preceding 31 days that was made for the same brand and \
    campaign, or for none: the one with its call ID, or else the nearest in time. A check up to 2 seconds after the call \
    also counts, to allow for clock differences. A check that was made while recording was off, or whose record \
    was erased or lost in a gap, cannot be matched.</li>\n\
    <li>A violation here is a finding from these records, not a legal conclusion. A call outside the calling hours \
    or without consent is shown as such unless that policy was off, and counts as a violation only if it was enforced. Frequency caps, \
    state consent laws and reassigned numbers are not checked.</li>\n";

/// Statuses that stand out, also in black and white.
pub const NOT_MET: &str = "NOT MET";
pub const UNDETERMINED: &str = "cannot be determined";

/// One table of a page.
pub struct Table {
    /// What it is about.
    pub title: &'static str,
    /// Its columns.
    pub head: &'static [&'static str],
    /// Its rows; there is one at least.
    pub rows: Vec<Vec<String>>,
}

/// A whole page. `body` is HTML.
pub fn document(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{}</title>\n<style>{STYLE}</style>\n<main>\n{body}</main>\n</html>\n",
        escaped(title)
    )
}

pub fn table(table: &Table) -> String {
    let head: String = table.head.iter().map(|name| format!("<th scope=\"col\">{name}</th>")).collect();
    let cell = |cell: &String| match cell.as_str() {
        NOT_MET => format!("<td><b class=\"bad\">{cell}</b></td>"),
        UNDETERMINED => format!("<td><b class=\"doubt\">{cell}</b></td>"),
        time if time.parse::<jiff::Timestamp>().is_ok() || time.parse::<jiff::civil::Date>().is_ok() => {
            format!("<td class=\"time\">{}</td>", escaped(cell))
        }
        _ => format!("<td>{}</td>", escaped(cell)),
    };
    let rows: String =
        table.rows.iter().map(|row| format!("<tr>{}</tr>\n", row.iter().map(cell).collect::<String>())).collect();
    format!("<h2>{}</h2>\n<table>\n<thead><tr>{head}</tr></thead>\n<tbody>\n{rows}</tbody>\n</table>\n", table.title)
}

pub fn paragraphs(texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    texts.into_iter().map(|text| format!("<p>{}</p>\n", escaped(text.as_ref()))).collect()
}

/// For the text of an element.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// The sentence that sums up some calls.
pub fn call_counts(calls: u64, violations: u64, undetermined: u64) -> String {
    let [calls, violations, undetermined, clear] =
        [calls, violations, undetermined, calls - violations - undetermined].map(thousands);
    format!(
        "Calls reported: {calls}. Violations: {violations}. Cannot be determined: {undetermined}. CLEAR and scrubbed: {clear}."
    )
}

/// A reason for LISTED or a cause of UNKNOWN, as a clause about the number.
pub fn reason(name: &str) -> &str {
    match name {
        "consumer_opt_out" => "the consumer had asked not to be called",
        "internal_suppression" => "the company had put it on its internal DNC list",
        "litigation_list" => "it was on a litigator list",
        "matched_suppression_rule" => "it matched one of the company's blocking rules",
        "state_dnc_registry" => "it was on a state DNC list",
        "federal_dnc_registry" => "it was on the national DNC list",
        "wireless_list" => "it was on a wireless list",
        "partner_list" => "it was on a partner's list",
        "not_covered" => "no current subscription or list covered its area code",
        "stale" => "a required list was too old",
        "unavailable" => "a part of the system was unavailable",
        "restored" => "the system had been restored from a backup that was not confirmed yet",
        "outside_hours" => "it was outside the calling hours",
        "no_consent" => "the consent that the call needed was not on record",
        other => other,
    }
}
