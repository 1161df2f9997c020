//! The description of every metric, for the `# HELP` lines of `/metrics` and for `docs/reference/metrics.md`.

/// One metric per line: name, type, roles that export it, labels and description.
const CATALOG: &str = include_str!("metrics.tsv");

fn rows() -> impl Iterator<Item = [&'static str; 5]> {
    CATALOG.lines().filter_map(|line| Vec::from_iter(line.split('\t')).try_into().ok())
}

/// Registers all descriptions with the installed recorder.
pub fn describe() {
    for [name, kind, _, _, description] in rows() {
        match kind {
            "counter" => metrics::describe_counter!(name, description),
            "histogram" => metrics::describe_histogram!(name, description),
            _ => metrics::describe_gauge!(name, description),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write;
    use std::path::Path;

    use super::*;

    const INTRODUCTION: &str = "# Metrics

Generated from the code by `make reference`. Every process serves its metrics at `/metrics` in the Prometheus format. A metric appears \
once it has a value. For the alerts that use them, see the [runbooks](../runbooks/README.md).

| metric | type | process | labels | description |
| --- | --- | --- | --- | --- |
";

    /// Collects the `dnc_` and `process_` string literals of all source files that record metrics.
    fn collect_metric_names(path: &Path, names: &mut BTreeSet<String>) {
        if path.is_dir() {
            path.read_dir().unwrap().for_each(|entry| collect_metric_names(&entry.unwrap().path(), names));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = std::fs::read_to_string(path).unwrap();
            let source = source.split("\nmod tests {").next().unwrap();
            if ["counter!(", "gauge!(", "histogram!("].iter().any(|call| source.contains(call)) {
                let is_name = |text: &&str| text.starts_with("dnc_") || text.starts_with("process_");
                names.extend(source.split('"').filter(is_name).map(String::from));
            }
        }
    }

    #[test]
    fn the_catalog_has_exactly_the_metrics_that_the_code_records() {
        let mut names = BTreeSet::new();
        for directory in ["cli", "common", "consensus", "core", "node", "proto", "raft-meta", "router"] {
            collect_metric_names(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(directory), &mut names);
        }
        let cataloged: BTreeSet<String> = rows().map(|[name, ..]| name.to_owned()).collect();
        assert_eq!(Vec::from_iter(names.symmetric_difference(&cataloged)), [""; 0]);
    }

    #[test]
    fn the_metrics_reference_is_current() {
        let mut page = INTRODUCTION.to_owned();
        for [name, kind, roles, labels, description] in rows() {
            writeln!(page, "| `{name}` | {kind} | {roles} | {labels} | {description} |").unwrap();
        }
        expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md")]
            .assert_eq(&page);
    }
}
