//! Renders the `dnc top` screen, with the same text and columns as `dnc cluster status`. Does no I/O.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout};
use ratatui::style::Stylize;
use ratatui::text::Line;
use ratatui::widgets::{Paragraph, Row, Table, Wrap};

use super::super::show;
use super::Dashboard;
use crate::output::{self, thousands};

/// Draws the whole screen, with the shard table scrolled to `first_shard`.
pub fn draw(frame: &mut Frame<'_>, dashboard: &Dashboard, first_shard: usize) {
    let (summary, area) = (summary(dashboard), frame.area());
    let rows = |count: usize| Constraint::Length(u16::try_from(count).unwrap_or(u16::MAX).min(area.height / 2));
    let summary_height = summary.iter().map(|line| line.width() / usize::from(area.width.max(1)) + 1).sum::<usize>();
    let constraints =
        [rows(summary_height + 1), rows(dashboard.status.nodes.len() + 2), Constraint::Fill(1), Constraint::Length(1)];
    let [top, nodes, shards, footer] = Layout::vertical(constraints).areas(area);
    frame.render_widget(Paragraph::new(summary).wrap(Wrap { trim: false }), top);
    frame.render_widget(table(show::NODE_HEADER, dashboard.status.nodes.iter().map(show::node_row).collect()), nodes);
    let visible = dashboard.shards.iter().skip(first_shard);
    frame.render_widget(table(show::SHARD_HEADER, visible.map(show::shard_row).collect()), shards);
    frame.render_widget("q: quit   up/down: scroll shards".dim(), footer);
}

fn summary(dashboard: &Dashboard) -> Vec<Line<'static>> {
    let (status, headline) = (&dashboard.status, show::headline(&dashboard.status));
    let mut lines = vec![Line::from(match &dashboard.failure {
        Some(error) => format!("UNKNOWN: {error}. The data below is out of date.").yellow().bold(),
        None if status.healthy => headline.green().bold(),
        None => headline.red().bold(),
    })];
    lines.extend(show::summary_lines(status).map(Line::from));
    if let Some((_, today)) = dashboard.check_counts.back() {
        let rate = dashboard.rate().map_or_else(String::new, |rate| format!(", about {} per second", thousands(rate)));
        lines.push(format!("{} checks today{rate}", thousands(*today)).into());
    }
    lines.extend(status.problems.iter().flat_map(show::problem_lines).map(Line::from));
    lines
}

fn table(header: &'static [&'static str], rows: Vec<Vec<String>>) -> Table<'static> {
    let table = output::Table::new(header, rows);
    let widths = table.widths().into_iter().map(|width| u16::try_from(width).unwrap_or(u16::MAX));
    let rows = table.cells().into_iter().map(Row::new);
    Table::new(rows, widths).header(Row::new(header.iter().copied()).bold()).column_spacing(2)
}

#[cfg(test)]
mod tests {
    use dnc_proto::v1::{ClusterNode, ClusterProblem, ClusterShard, ClusterStatus};
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;

    fn render(dashboard: &Dashboard, width: u16, height: u16) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw(frame, dashboard, 0)).unwrap();
        terminal.backend().to_string()
    }

    #[test]
    fn shows_advice_and_never_labels_stale_data_healthy() {
        let problem = ClusterProblem {
            severity: "notice".into(),
            what: "node 4 is idle".into(),
            advice: "apply".into(),
            ..Default::default()
        };
        let nodes = vec![ClusterNode { node: 4, address: "n4:7420".into(), ..Default::default() }];
        let status = ClusterStatus { healthy: true, problems: vec![problem], nodes, ..Default::default() };
        let mut dashboard = Dashboard { status, shards: vec![ClusterShard::default()], ..Default::default() };
        let text = render(&dashboard, 80, 24);
        for expected in ["healthy", "node 4 is idle", "-> apply", "n4:7420", "no quorum"] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
        dashboard.failure = Some("no router responded".into());
        assert!(!render(&dashboard, 80, 24).contains("healthy") && render(&dashboard, 10, 3).contains("UNKNOWN"));
    }
}
