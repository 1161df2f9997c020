//! Draws each workload's ratio to its fastest peer as an SVG bar chart. No I/O.

use super::summary::Measurement;

const WORKLOADS: [&str; 5] = ["rest_check", "unary_frames", "stream", "packed_bulk", "json_bulk"];
const SETUPS: [(&str, &str); 2] = [("production", "#1b6ca8"), ("baseline", "#a0aec0")];
/// In pixels.
const LABEL_WIDTH: f64 = 250.0;
const MAX_BAR_WIDTH: f64 = 380.0;
const ROW_HEIGHT: usize = 50;

pub fn svg(results: &[Measurement]) -> String {
    let bar = |row: usize, index: usize| {
        let result =
            results.iter().find(|result| (result.workload, result.setup) == (WORKLOADS[row], SETUPS[index].0))?;
        let peers = result.comparisons.iter().filter(|comparison| comparison.with != "baseline");
        Some((
            40 + row * ROW_HEIGHT + index * 20,
            index,
            result.title,
            peers.min_by(|a, b| a.ratio.total_cmp(&b.ratio))?,
        ))
    };
    let bars = Vec::from_iter((0..WORKLOADS.len()).flat_map(|row| [bar(row, 0), bar(row, 1)]).flatten());
    let unit = MAX_BAR_WIDTH / bars.iter().map(|(.., peer)| peer.ratio).fold(1.0, f64::max);
    let (height, parity) = (40 + WORKLOADS.len() * ROW_HEIGHT, LABEL_WIDTH + unit);
    let mut lines = vec![
        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' width='760' height='{height}' font-family='sans-serif' font-size='12'>"
        ),
        format!("<rect width='100%' height='100%' fill='white'/><path d='M{parity:.0} 28V{height}' stroke='#ccc'/>"),
        format!("<text x='{parity:.0}' y='20' text-anchor='middle'>as fast as the peer</text>"),
    ];
    for (top, index, title, peer) in bars {
        let ((setup, color), width, y) = (SETUPS[index], peer.ratio * unit, top + 13);
        let server = peer.with.split(' ').next().unwrap_or_default();
        lines.extend((index == 0).then(|| format!("<text x='8' y='{}'>{title}</text>", y + 10)));
        lines.push(format!("<rect x='{LABEL_WIDTH}' y='{top}' width='{width:.0}' height='17' fill='{color}'/>"));
        let (x, anchor) =
            if width > MAX_BAR_WIDTH * 0.7 { (width - 6.0, "end") } else { (width.max(unit) + 6.0, "start") };
        let label = format!("{setup}: {:.2} × {server}", peer.ratio);
        lines.push(format!("<text x='{:.0}' y='{y}' text-anchor='{anchor}'>{label}</text>", LABEL_WIDTH + x));
    }
    lines.join("\n") + "\n</svg>\n"
}
