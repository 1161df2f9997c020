//! Formats a comparison as Markdown: one column for each setup, and one group of rows for each workload.

use super::summary::{Comparison, Measurement, Medians};
use super::{ComparisonReport, thousands};

/// The table, with its conditions and legend.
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
    let legend: String =
        report.setups.iter().map(|setup| format!("- **{}**: {}\n", setup.name, setup.description())).collect();
    let setups: Vec<_> = report.setups.iter().map(|setup| setup.name).collect();
    let per_number = |(name, bytes): &(String, u64)| format!("{name} {:.1}", *bytes as f64 / report.numbers as f64);
    let memory: Vec<_> = report.memory_bytes.iter().map(per_number).collect();
    format!(
        "{}.\n\n{legend}\n{}\nMemory in bytes per listed number (for a cluster, the resident memory of all processes): {}.\n",
        sentences.join(". "),
        table(&setups, &report.results),
        memory.join("; ")
    )
}

fn table(setups: &[&str], results: &[Measurement]) -> String {
    let mut text = format!("| workload | compared with | {} |\n", setups.join(" | "));
    text += &format!("{}|\n", "| --- ".repeat(setups.len() + 2));
    for group in results.chunk_by(|a, b| a.workload == b.workload) {
        let row = |title: &str, with: &str, cell: &dyn Fn(&Measurement) -> Option<String>| {
            let cell_of = |setup: &&str| group.iter().find(|result| result.setup == *setup).and_then(cell);
            let cells: Vec<_> = setups.iter().map(|setup| cell_of(setup).unwrap_or_default()).collect();
            format!("| {title} | {with} | {} |\n", cells.join(" | "))
        };
        text += &row(group[0].title, "", &|result| Some(rate(&result.medians)));
        // The last setup has all comparisons of the others, and the one with the baseline.
        for Comparison { with, .. } in group.last().iter().flat_map(|result| &result.comparisons) {
            text += &row("", with, &|result| result.comparisons.iter().find(|other| other.with == *with).map(ratio));
        }
    }
    text
}

fn rate(medians: &Medians) -> String {
    format!("{}/s, p50 {}, p99 {}", thousands(medians.numbers_per_second), time(medians.p50_us), time(medians.p99_us))
}

fn ratio(comparison: &Comparison) -> String {
    format!("**{:.2}** × {}/s", comparison.ratio, thousands(comparison.medians.numbers_per_second))
}

fn time(us: f64) -> String {
    if us < 1_000.0 { format!("{us:.0} µs") } else { format!("{:.1} ms", us / 1_000.0) }
}

#[cfg(test)]
mod tests {
    use super::super::summary::tests::summarize;
    use super::*;

    #[test]
    fn each_setup_has_a_column_and_each_comparison_a_row() {
        let results = summarize("--production --only rest_check", &[&[2_000.0], &[4_000.0], &[500.0], &[2_500.0]]);
        let expected = "\
| workload | compared with | baseline | production |
| --- | --- | --- | --- |
| REST check, wrk |  | 2,000/s, p50 1 µs, p99 2.0 ms | 500/s, p50 1 µs, p99 2.0 ms |
|  | nginx return 204 | **0.50** × 4,000/s | **0.20** × 2,500/s |
|  | baseline |  | **0.25** × 2,000/s |
";
        assert_eq!(table(&["baseline", "production"], &results), expected);
    }
}
