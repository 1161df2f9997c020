//! Renders line charts as SVG, with 2 panels per row. No I/O.

use std::fmt::Write;

/// The size of a panel's plotting area and its margin, in pixels.
const WIDTH: f64 = 340.0;
const HEIGHT: f64 = 200.0;
const MARGIN: f64 = 60.0;
const LINE_COLORS: [&str; 4] = ["#1b6ca8", "#c05621", "#2f855a", "#6b46c1"];

/// One data series of a panel.
pub struct Line {
    pub name: &'static str,
    /// The `(x, y)` values.
    pub points: Vec<(f64, f64)>,
}

/// One chart with its own axes.
pub struct Panel {
    pub title: &'static str,
    pub x_label: &'static str,
    /// Whether the x axis is logarithmic.
    pub log_x: bool,
    pub lines: Vec<Line>,
}

/// Renders all panels as one image.
pub fn render_svg(panels: &[Panel]) -> String {
    let (cell_width, cell_height) = (WIDTH + 2.0 * MARGIN, HEIGHT + 2.0 * MARGIN);
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{0}\" height=\"{1}\" viewBox=\"0 0 {0} {1}\" font-family=\"sans-serif\" font-size=\"11\">\n<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n",
        2.0 * cell_width,
        panels.len().div_ceil(2) as f64 * cell_height
    );
    for (index, panel) in panels.iter().enumerate() {
        let (left, top) = ((index % 2) as f64 * cell_width + MARGIN, (index / 2) as f64 * cell_height + MARGIN);
        push_line(&mut text, format_args!("<g transform=\"translate({left},{top})\">"));
        panel.draw(&mut text);
        push_line(&mut text, format_args!("</g>"));
    }
    text.push_str("</svg>\n");
    text
}

fn push_line(text: &mut String, line: std::fmt::Arguments<'_>) {
    writeln!(text, "{line}").expect("writing to a String cannot fail");
}

/// Rounds up to 1, 2, 2.5 or 5 times a power of 10.
fn round_up(value: f64) -> f64 {
    let unit = 10f64.powf(value.max(f64::MIN_POSITIVE).log10().floor());
    [1.0, 2.0, 2.5, 5.0, 10.0].into_iter().map(|step| step * unit).find(|round| *round >= value).unwrap_or(value)
}

/// Rounds to 3 decimals to hide floating-point error.
fn round_label(value: f64) -> f64 {
    (value * 1_000.0).round() / 1_000.0
}

// === impl Panel ===

impl Panel {
    fn draw(&self, text: &mut String) {
        let all_points = || self.lines.iter().flat_map(|line| &line.points);
        let scale = |x_value: f64| if self.log_x { x_value.ln() } else { x_value };
        let x_min = if self.log_x { all_points().map(|(x, _)| scale(*x)).fold(f64::INFINITY, f64::min) } else { 0.0 };
        let x_max = all_points().map(|(x, _)| scale(*x)).fold(f64::NEG_INFINITY, f64::max);
        let y_max = round_up(all_points().map(|(_, y)| *y).fold(0.0, f64::max));
        let x = |x_value: f64| WIDTH * (scale(x_value) - x_min) / (x_max - x_min).max(f64::MIN_POSITIVE);
        let y = |y_value: f64| HEIGHT * (1.0 - y_value / y_max);
        push_line(text, format_args!("<text x=\"0\" y=\"-12\" font-weight=\"bold\">{}</text>", self.title));
        for step in 0..=4 {
            let y_value = y_max * f64::from(step) / 4.0;
            push_line(
                text,
                format_args!("<line x1=\"0\" x2=\"{WIDTH}\" y1=\"{0:.1}\" y2=\"{0:.1}\" stroke=\"#ddd\"/>", y(y_value)),
            );
            push_line(
                text,
                format_args!(
                    "<text x=\"-6\" y=\"{:.1}\" text-anchor=\"end\">{}</text>",
                    y(y_value) + 4.0,
                    round_label(y_value)
                ),
            );
        }
        for (x_value, _) in self.lines.first().map_or(&[][..], |line| &line.points) {
            let label_x = x(*x_value);
            push_line(
                text,
                format_args!(
                    "<text x=\"{label_x:.1}\" y=\"{}\" text-anchor=\"middle\">{x_value}</text>",
                    HEIGHT + 16.0
                ),
            );
        }
        let (middle, below) = (WIDTH / 2.0, HEIGHT + 34.0);
        push_line(
            text,
            format_args!("<text x=\"{middle}\" y=\"{below}\" text-anchor=\"middle\">{}</text>", self.x_label),
        );
        for (line, color) in self.lines.iter().zip(LINE_COLORS.iter().cycle()) {
            let points: Vec<String> =
                line.points.iter().map(|(x_value, y_value)| format!("{:.1},{:.1}", x(*x_value), y(*y_value))).collect();
            let path = points.join(" ");
            push_line(
                text,
                format_args!("<polyline points=\"{path}\" fill=\"none\" stroke=\"{color}\" stroke-width=\"2\"/>"),
            );
            for (x_value, y_value) in &line.points {
                push_line(
                    text,
                    format_args!(
                        "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"3\" fill=\"{color}\"/>",
                        x(*x_value),
                        y(*y_value)
                    ),
                );
            }
            if let Some((x_value, y_value)) = line.points.last() {
                let (label_x, y_value) = (x(*x_value), y(*y_value) - 7.0);
                push_line(
                    text,
                    format_args!(
                        "<text x=\"{label_x:.1}\" y=\"{y_value:.1}\" text-anchor=\"end\" fill=\"{color}\">{}</text>",
                        line.name
                    ),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_maximum_is_a_round_number() {
        assert_eq!([0.3, 7.0, 10.0, 101.0].map(round_up), [0.5, 10.0, 10.0, 200.0]);
    }
}
