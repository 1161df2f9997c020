//! The screen of `dnc top`, in the words and columns of `dnc cluster status`. Pure.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout};
use ratatui::style::Stylize;
use ratatui::text::Line;
use ratatui::widgets::{Paragraph, Row, Table, Wrap};

use super::super::show;
use super::Seen;
use crate::output::{self, thousands};

/// Draws all of it, the shards from this one on.
pub fn draw(frame: &mut Frame<'_>, seen: &Seen, first_shard: usize) {
    let (summary, area) = (summary(seen), frame.area());
    let rows = |count: usize| Constraint::Length(u16::try_from(count).unwrap_or(u16::MAX).min(area.height / 2));
    let wrapped = summary.iter().map(|line| line.width() / usize::from(area.width.max(1)) + 1).sum::<usize>();
    let parts = [rows(wrapped + 1), rows(seen.status.nodes.len() + 2), Constraint::Fill(1), Constraint::Length(1)];
    let [top, nodes, shards, keys] = Layout::vertical(parts).areas(area);
    frame.render_widget(Paragraph::new(summary).wrap(Wrap { trim: false }), top);
    frame.render_widget(table(show::NODE_HEAD, seen.status.nodes.iter().map(show::node_row).collect()), nodes);
    let shown = seen.shards.iter().skip(first_shard);
    frame.render_widget(table(show::SHARD_HEAD, shown.map(show::shard_row).collect()), shards);
    frame.render_widget("q: quit   up/down: scroll shards".dim(), keys);
}

fn summary(seen: &Seen) -> Vec<Line<'static>> {
    let (status, headline) = (&seen.status, show::headline(&seen.status));
    let mut lines = vec![Line::from(match &seen.failure {
        Some(why) => format!("UNKNOWN: {why}. The data below is out of date.").yellow().bold(),
        None if status.healthy => headline.green().bold(),
        None => headline.red().bold(),
    })];
    lines.extend(show::counts(status).map(Line::from));
    if let Some((_, today)) = seen.checks.back() {
        let rate = seen.rate().map_or_else(String::new, |rate| format!(", about {} per second", thousands(rate)));
        lines.push(format!("{} checks today{rate}", thousands(*today)).into());
    }
    lines.extend(status.problems.iter().flat_map(show::problem).map(Line::from));
    lines
}

fn table(head: &'static [&'static str], rows: Vec<Vec<String>>) -> Table<'static> {
    let widths = output::widths(head, &rows).into_iter().map(|width| u16::try_from(width).unwrap_or(u16::MAX));
    Table::new(rows.into_iter().map(Row::new), widths).header(Row::new(head.iter().copied()).bold()).column_spacing(2)
}

#[cfg(test)]
mod tests {
    use dnc_proto::v1::{ClusterNode, ClusterProblem, ClusterShard, ClusterStatus};
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;

    fn screen(seen: &Seen, width: u16, height: u16) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw(frame, seen, 0)).unwrap();
        terminal.backend().to_string()
    }

    #[test]
    fn problems_come_with_their_advice_and_an_old_picture_is_not_called_healthy() {
        let problem = ClusterProblem {
            severity: "notice".into(),
            what: "node 4 is idle".into(),
            advice: "apply".into(),
            ..Default::default()
        };
        let nodes = vec![ClusterNode { node: 4, address: "n4:7420".into(), ..Default::default() }];
        let status = ClusterStatus { healthy: true, problems: vec![problem], nodes, ..Default::default() };
        let mut seen = Seen { status, shards: vec![ClusterShard::default()], ..Default::default() };
        let shown = screen(&seen, 80, 24);
        for words in ["healthy", "node 4 is idle", "-> apply", "n4:7420", "no quorum"] {
            assert!(shown.contains(words), "{words}\n{shown}");
        }
        seen.failure = Some("no router responded".into());
        assert!(!screen(&seen, 80, 24).contains("healthy") && screen(&seen, 10, 3).contains("UNKNOWN"));
    }
}
