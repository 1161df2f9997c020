//! The time up to which a backup and the readable segments are complete. Pure.

use super::{Checkpoint, FeedPosition};

/// What one segment, or the head, contains.
#[derive(Clone, Debug)]
pub struct Span {
    pub from: Vec<FeedPosition>,
    pub to: Checkpoint,
    pub has_catalog: bool,
}

/// The time of the last checkpoint that can be reached from `start` without a gap. Spans may overlap and come in any order.
pub fn complete_through(start: &Checkpoint, spans: &[Span]) -> u64 {
    let shards = start.positions.len();
    let spans: Vec<&Span> =
        spans.iter().filter(|span| [span.from.len(), span.to.positions.len()] == [shards; 2]).collect();
    let reach = |shard: usize| {
        let mut ranges: Vec<_> = spans.iter().map(|span| (span.from[shard], span.to.positions[shard])).collect();
        ranges.sort_unstable();
        ranges.into_iter().fold(start.positions[shard], |end, (from, to)| if from <= end { end.max(to) } else { end })
    };
    let reached: Vec<FeedPosition> = (0..shards).map(reach).collect();
    // A copy is the whole catalog, so only the newest one matters.
    let copies = spans.iter().filter(|span| span.has_catalog).map(|span| span.to.catalog_revision);
    let revision = copies.fold(start.catalog_revision, u64::max);
    let is_reached = |to: &&Checkpoint| {
        to.catalog_revision <= revision && to.positions.iter().zip(&reached).all(|(to, end)| to <= end)
    };
    spans.iter().map(|span| &span.to).filter(is_reached).map(|to| to.through_ms).fold(start.through_ms, u64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(after: [u64; 2]) -> Vec<FeedPosition> {
        after.map(|after| FeedPosition { generation: 0, after }).into()
    }

    fn span(from: [u64; 2], to: [u64; 2], through_ms: u64) -> Span {
        Span {
            from: at(from),
            to: Checkpoint { through_ms, catalog_revision: 5, positions: at(to) },
            has_catalog: false,
        }
    }

    fn start() -> Checkpoint {
        Checkpoint { through_ms: 100, catalog_revision: 5, positions: at([10, 10]) }
    }

    #[test]
    fn overlapping_segments_of_two_routers_join_in_any_order() {
        let mut spans = vec![
            span([8, 10], [12, 10], 110),
            span([12, 10], [15, 11], 120),
            span([12, 10], [14, 11], 119),
            span([14, 11], [20, 30], 130),
        ];
        assert_eq!(complete_through(&start(), &spans), 130);
        spans.reverse();
        assert_eq!(complete_through(&start(), &spans), 130);
        assert_eq!(complete_through(&start(), &[span([0, 0], [5, 5], 50)]), 100);
    }

    #[test]
    fn a_missing_segment_of_one_shard_ends_the_complete_time_whatever_follows() {
        let spans = [span([10, 10], [12, 10], 110), span([12, 11], [15, 11], 130), span([15, 11], [15, 11], 140)];
        assert_eq!(complete_through(&start(), &spans), 110);
    }

    #[test]
    fn a_missing_copy_of_the_catalog_ends_it_until_a_later_copy() {
        let with = |catalog_revision, has_catalog, through_ms| {
            let plain = span([10, 10], [10, 10], through_ms);
            Span { to: Checkpoint { catalog_revision, ..plain.to }, has_catalog, from: plain.from }
        };
        let spans = [with(5, false, 110), with(6, false, 120), with(7, true, 130)];
        assert_eq!((complete_through(&start(), &spans[..2]), complete_through(&start(), &spans)), (110, 130));
    }

    #[test]
    fn a_recovered_shard_continues_in_its_new_generation() {
        let mut recovered = span([10, 10], [10, 10], 120);
        recovered.to.positions[1] = FeedPosition { generation: 1, after: 4 };
        assert_eq!(complete_through(&start(), &[recovered]), 120);
    }
}
