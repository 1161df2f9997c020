//! Lays out the report's chart of calls by day.

use dnc_core::base::digits::thousands;
use dnc_proto::v1;
use jiff::civil::Date;

/// The size of the plot, in the units of the template's SVG.
const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 90.0;
const MAX_LABELS: usize = 16;

pub struct Chart {
    /// The count of calls at the top of the plot.
    pub max_calls: String,
    pub bar_width: f64,
    pub bars: Vec<Bar>,
    /// The count of past weekdays without a reported call.
    pub empty_weekdays: usize,
}

pub struct Bar {
    pub center: f64,
    pub height: f64,
    /// Empty for most days of a long period.
    pub label: String,
    pub violations: u64,
    pub description: String,
}

impl Chart {
    /// `None` if the period has no calls.
    pub fn new(period: &v1::Period, days: &[v1::CallDay]) -> Option<Self> {
        let max_calls = days.iter().map(|day| day.calls).max()?;
        let dates = std::iter::successors(period.start_date.parse::<Date>().ok(), |day| day.tomorrow().ok());
        let (count, none) = (period.days.max(1) as usize, v1::CallDay::default());
        let (step, label_step) = (WIDTH / count as f64, count.div_ceil(MAX_LABELS));
        let bar = |(index, date): (usize, Date)| {
            let day = days.iter().find(|day| day.date == date.to_string()).unwrap_or(&none);
            Bar {
                center: step * (index as f64 + 0.5),
                height: HEIGHT * day.calls as f64 / max_calls as f64,
                label: if index % label_step == 0 { date.strftime("%-m/%-d").to_string() } else { String::new() },
                violations: day.violations,
                description: format!(
                    "{date}: calls {}, violations {}",
                    thousands(day.calls),
                    thousands(day.violations)
                ),
            }
        };
        let is_empty_weekday = |date: &Date| {
            date.weekday().to_monday_one_offset() <= 5
                && *date < dnc_clock::today()
                && days.iter().all(|day| day.date != date.to_string())
        };
        let empty_weekdays = dates.clone().take(count).filter(is_empty_weekday).count();
        let bars = dates.take(count).enumerate().map(bar).collect();
        Some(Self { max_calls: thousands(max_calls), bar_width: (step * 0.7).min(40.0), bars, empty_weekdays })
    }
}
