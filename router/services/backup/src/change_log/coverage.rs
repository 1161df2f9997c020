//! Computes how far a backup plus the readable change log segments is complete. It compares only feed positions and
//! catalog revisions, because a clock can be set back. Does no I/O.
//!
//! Each shard numbers its changes in a *feed*, and starts a new *generation* of it when it is recovered without a
//! quorum.

use super::{Checkpoint, FeedPosition, is_at_or_past};

/// The range of feed positions, per shard, that one segment or the log's head file covers.
#[derive(Clone, Debug)]
pub struct Span {
    pub from: Vec<FeedPosition>,
    pub to: Checkpoint,
    /// If it has a copy of the catalog (the cluster metadata): the revision that the copy applies to, or 0 if it is whole.
    pub catalog_since: Option<u64>,
}

/// The furthest feed positions and catalog revision that can be reached from a backup without a gap.
pub struct Coverage {
    positions: Vec<FeedPosition>,
    catalog_revision: u64,
    /// The time of the furthest checkpoint that is reached. Changes after it may be missing.
    pub through_ms: u64,
}

impl Coverage {
    /// Whether a restore would contain everything up to `checkpoint`.
    pub fn reaches(&self, checkpoint: &Checkpoint) -> bool {
        checkpoint.catalog_revision <= self.catalog_revision && is_at_or_past(&self.positions, &checkpoint.positions)
    }
}

/// Follows `spans` from `start`. They may overlap and come in any order, but of two checkpoints at the same positions,
/// the later one in `spans` provides the time, so the head must come last.
pub fn follow(start: &Checkpoint, spans: &[Span]) -> Coverage {
    let shards = start.positions.len();
    let spans: Vec<&Span> =
        spans.iter().filter(|span| [span.from.len(), span.to.positions.len()] == [shards; 2]).collect();
    let contiguous_end = |shard: usize| {
        let mut ranges: Vec<_> = spans.iter().map(|span| (span.from[shard], span.to.positions[shard])).collect();
        ranges.sort_unstable();
        ranges.into_iter().fold(start.positions[shard], |end, (from, to)| if from <= end { end.max(to) } else { end })
    };
    let mut copies =
        Vec::from_iter(spans.iter().filter_map(|span| Some((span.catalog_since?, span.to.catalog_revision))));
    copies.sort_unstable();
    let extend = |end: u64, (since, to)| if since <= end { end.max(to) } else { end };
    let mut coverage = Coverage {
        positions: (0..shards).map(contiguous_end).collect(),
        catalog_revision: copies.into_iter().fold(start.catalog_revision, extend),
        through_ms: start.through_ms,
    };
    let reached = spans.iter().map(|span| &span.to).filter(|to| coverage.reaches(to) && to.rank() >= start.rank());
    let furthest = reached.max_by_key(|to| (to.rank(), to.catalog_revision)).map(|to| to.through_ms);
    coverage.through_ms = furthest.unwrap_or(start.through_ms);
    coverage
}

#[cfg(test)]
mod tests {
    use super::*;

    fn positions(after: [u64; 2]) -> Vec<FeedPosition> {
        after.map(|after| FeedPosition { generation: 0, after }).into()
    }

    fn span(from: [u64; 2], to: [u64; 2], through_ms: u64) -> Span {
        Span {
            from: positions(from),
            to: Checkpoint { through_ms, catalog_revision: 5, positions: positions(to) },
            catalog_since: None,
        }
    }

    fn start() -> Checkpoint {
        Checkpoint { through_ms: 100, catalog_revision: 5, positions: positions([10, 10]) }
    }

    fn complete_through(start: &Checkpoint, spans: &[Span]) -> u64 {
        follow(start, spans).through_ms
    }

    #[test]
    fn time_comes_from_the_furthest_checkpoint_after_the_clock_is_set_back() {
        let spans = [span([10, 10], [12, 10], 110), span([12, 10], [13, 10], 20), span([13, 10], [13, 10], 25)];
        assert_eq!(complete_through(&start(), &spans), 25);
    }

    #[test]
    fn overlapping_segments_merge_in_any_order() {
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
    fn gap_in_one_shard_stops_coverage() {
        let spans = [span([10, 10], [12, 10], 110), span([12, 11], [15, 11], 130), span([15, 11], [15, 11], 140)];
        assert_eq!(complete_through(&start(), &spans), 110);
    }

    #[test]
    fn missing_catalog_copy_stops_coverage_until_a_later_copy() {
        let with_revision = |catalog_revision, has_catalog: bool, through_ms| {
            let base = span([10, 10], [10, 10], through_ms);
            Span {
                to: Checkpoint { catalog_revision, ..base.to },
                catalog_since: has_catalog.then_some(0),
                from: base.from,
            }
        };
        let spans = [with_revision(5, false, 110), with_revision(6, false, 120), with_revision(7, true, 130)];
        assert_eq!((complete_through(&start(), &spans[..2]), complete_through(&start(), &spans)), (110, 130));
    }

    #[test]
    fn a_recovered_shard_continues_in_its_new_generation() {
        let mut recovered = span([10, 10], [10, 10], 120);
        recovered.to.positions[1] = FeedPosition { generation: 1, after: 4 };
        assert_eq!(complete_through(&start(), &[recovered]), 120);
    }
}
