//! Formats a comparison as Markdown: one table for each setup, with the baseline last.

use super::summary::{Comparison, Measurement};
use super::{ComparisonReport, thousands};

/// The row titles and values for one size. The first is the heading.
pub type Column = Vec<(&'static str, String)>;

/// A table with a few sizes side by side.
pub fn column_table(columns: &[Column]) -> String {
    let row = |(index, (title, _)): (usize, &(&str, String))| {
        let cells: String = columns.iter().map(|column| format!(" {} |", column[index].1)).collect();
        let rule = if index == 0 { "| --- ".repeat(columns.len() + 1) + "|\n" } else { String::new() };
        format!("| {title} |{cells}\n{rule}")
    };
    columns.iter().take(1).flatten().enumerate().map(row).collect()
}

/// The tables, with their conditions.
pub fn section(report: &ComparisonReport) -> String {
    let ComparisonReport { rounds, seconds, date, commit, machine, .. } = report;
    let numbers = thousands(report.numbers as f64);
    let sentences = [
        format!("{numbers} listed numbers; medians of {rounds} rounds of {seconds} s"),
        format!("{date}, commit {commit}, {machine}"),
        report.versions.join(", "),
        report.note.clone(),
    ];
    let sentences: Vec<_> = sentences.into_iter().filter(|sentence| !sentence.is_empty()).collect();
    let setups = report.setups.iter().skip(1).chain(report.setups.first());
    let tables: String = setups
        .map(|setup| format!("**{}**: {}\n\n{}\n", setup.name, setup.description(), table(setup.name, &report.results)))
        .collect();
    let per_number = |(name, bytes): &(String, u64)| format!("{name} {:.1}", *bytes as f64 / report.numbers as f64);
    let memory: Vec<_> = report.memory_bytes.iter().map(per_number).collect();
    format!(
        "{}.\n\n{tables}Memory in bytes per listed number (for a cluster, the resident memory of all processes): {}.\n",
        sentences.join(". "),
        memory.join("; ")
    )
}

fn table(setup: &str, results: &[Measurement]) -> String {
    let mut text = format!("| workload | numbers/s | p50 | p99 | ratio |\n{}|\n", "| --- ".repeat(5));
    for Measurement { title, medians, comparisons, .. } in results.iter().filter(|result| result.setup == setup) {
        let (rate, p50, p99) = (thousands(medians.numbers_per_second), time(medians.p50_us), time(medians.p99_us));
        text += &format!("| {title} | {rate} | {p50} | {p99} | {} |\n", ratios(comparisons));
    }
    text
}

/// Of the loads on Redis and Valkey, only the fastest is shown. The baseline is shown if there is nothing else.
fn ratios(comparisons: &[Comparison]) -> String {
    let (key_value, others): (Vec<_>, Vec<_>) = comparisons
        .iter()
        .filter(|comparison| comparison.with != "baseline" || comparisons.len() == 1)
        .partition(|comparison| comparison.is_key_value);
    let shown = key_value.into_iter().min_by(|a, b| a.ratio.total_cmp(&b.ratio)).into_iter().chain(others);
    Vec::from_iter(shown.map(|comparison| format!("**{:.2}** × {}", comparison.ratio, comparison.with))).join("; ")
}

fn time(us: f64) -> String {
    if us < 1_000.0 { format!("{us:.0} µs") } else { format!("{:.1} ms", us / 1_000.0) }
}

#[cfg(test)]
mod tests {
    use super::super::summary::tests::summarize;
    use super::*;

    #[test]
    fn a_setup_has_its_own_rates_and_ratios() {
        let results = summarize("--production --only rest_check", &[&[2_000.0], &[4_000.0], &[500.0], &[2_500.0]]);
        let expected = "| REST check, wrk | 500 | 1 µs | 2.0 ms | **0.20** × nginx return 204 |";
        assert_eq!(Vec::from_iter(table("production", &results).lines().skip(2)), [expected]);
    }

    #[test]
    fn the_faster_of_redis_and_valkey_is_shown() {
        let results = summarize("--only packed_bulk", &[&[2_000.0], &[1_000.0], &[4_000.0]]);
        assert_eq!(ratios(&results[0].comparisons), "**0.50** × Valkey SMISMEMBER");
    }
}
