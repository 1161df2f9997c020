//! When two rows of call logs are the same call, and what follows for withdrawn and rejected rows.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::*;
use crate::calls::{RowKind, may_be_same_time};
use crate::violations::corrections::{Corrections, FixingCall, UnreadRow};
use crate::violations::events::StopRequest;
use crate::violations::identity::RowIdentity;
use crate::violations::readings::CallReport;
use crate::violations::withdrawn::WithdrawnReports;

const CURRENT: RequestId = RequestId(2);
const HOUR_S: i64 = 3_600;

/// A row: its file, line, call ID, and seconds after a time that has seconds.
#[derive(Clone, Copy, Debug)]
struct Row(&'static str, u32, &'static str, i64);

impl Row {
    fn at_ms(self) -> u64 {
        (CALLED_MS + 7_000).saturating_add_signed(self.3 * 1_000)
    }

    fn event(self, import: RequestId, facts: StatedFacts) -> CallEvent {
        let stored = StoredCall {
            cases: vec![Case::default()],
            import: Some(import),
            file: TextHash::new(self.0),
            ..Default::default()
        };
        let EventKind::Call(event) = call_with(self.2, facts, stored) else { unreachable!() };
        CallEvent { line: self.1, ..event }
    }

    fn identity(self) -> RowIdentity {
        let second = Some(self.at_ms() / 1_000);
        RowIdentity {
            origins: [TextHash::new(self.0), TextHash::default()],
            line: self.1,
            call_id: TextHash::new(self.2),
            second,
        }
    }
}

/// Whether each current call is lawful, if the person asked not to be called again in the withdrawn one.
fn lawful_after_request(withdrawn: Row, current: &[Row]) -> Vec<bool> {
    let request = StopRequest {
        at_ms: withdrawn.at_ms() + 999 + StopRequest::MARGIN_MS,
        import: Some(WITHDRAWN),
        ..Default::default()
    };
    let check = CheckEvent { stored: StoredCheck { result: CLEAR, ..Default::default() }, ..Default::default() };
    let events = [
        (0, EventKind::StopDisposition(request.into())),
        (0, EventKind::WithdrawnCall(withdrawn.at_ms(), withdrawn.event(WITHDRAWN, brand("")).into())),
        (CALLED_MS - DAY_MS, EventKind::Check(check)),
    ];
    let calls = current.iter().map(|row| (row.at_ms(), EventKind::Call(row.event(CURRENT, brand("")))));
    assessed_calls(events.into_iter().chain(calls)).iter().map(|call| !call.result.has_finding()).collect()
}

#[test]
fn a_withdrawn_request_moves_only_with_the_same_call() {
    let asked = Row("cdr", 3, "b", 0);
    let around =
        |file, shift_s| [Row(file, 2, "a", shift_s - 20), Row(file, 3, "b", shift_s), Row(file, 4, "c", shift_s + 20)];
    let cases: [(&str, &[Row], &[bool]); 6] = [
        ("the same file in another zone", &around("cdr", 5 * HOUR_S), &[true, true, false]),
        ("the same file, earlier", &around("cdr", -5 * HOUR_S), &[true, true, false]),
        ("another file with the same times", &around("export", 0), &[true, true, false]),
        ("another file in another zone", &around("export", 5 * HOUR_S), &[false; 3]),
        ("a redial with the same ID", &[Row("export", 3, "b", 900)], &[false]),
        ("a call that may follow it", &[Row("export", 3, "a", -200)], &[false]),
    ];
    for (name, current, expected) in cases {
        assert_eq!(lawful_after_request(asked, current), expected, "{name}");
    }
}

/// Row 2 of the file `cdr`, which the import `first` rejected. Its number is 1 unless that is what was wrong.
fn is_fixed(number: u64, call: FixingCall) -> bool {
    let row = Row("cdr", 2, "lead", 0);
    let mut corrections = Corrections::default();
    corrections.rows.push(Some(UnreadRow {
        number,
        times: [row.at_ms(); 2],
        line: row.1,
        call_id: TextHash::new(row.2),
        checksum: 0,
        origins: ["cdr", "first"].map(TextHash::new),
        is_dismissed: false,
        kind: RowKind::Rejected,
        record: RecordId(0, 0),
        import: Some(RequestId(9)),
        reported_ms: 0,
    }));
    corrections.finish_changes(0);
    corrections.fix_rows(&call);
    corrections.rows().next().is_none()
}

fn fixing(row: Row) -> FixingCall {
    FixingCall {
        number: 1,
        at_ms: row.at_ms(),
        identity: row.identity(),
        import: Some(CURRENT),
        is_from_older_rejects: false,
    }
}

#[test]
fn a_rejected_row_is_fixed_only_by_the_same_call() {
    let exact = fixing(Row("other", 7, "lead", 0));
    let cases = [
        ("its reject file", 0, fixing(Row("first", 2, "", 60)), true),
        ("another row of its reject file", 0, fixing(Row("first", 3, "lead", 0)), false),
        ("the same file, read with a dial prefix", 0, fixing(Row("cdr", 2, "lead", 0)), true),
        ("its number, ID and time", 1, exact, true),
        ("without a number", 0, exact, false),
        ("without seconds", 1, FixingCall { identity: RowIdentity { second: None, ..exact.identity }, ..exact }, false),
        ("in its own import", 1, FixingCall { import: Some(RequestId(9)), ..exact }, false),
        ("a redial on the same line", 1, fixing(Row("other", 2, "lead", 30)), false),
        ("another ID", 1, fixing(Row("other", 2, "next", 0)), false),
        ("an older reject file", 0, FixingCall { is_from_older_rejects: true, ..fixing(Row("", 2, "lead", 0)) }, true),
    ];
    for (name, number, call, expected) in cases {
        assert_eq!(is_fixed(number, call), expected, "{name}");
    }
}

/// The withdrawn rows that release 0.4 compared a call with: those that resembled it most.
fn most_similar(withdrawn: &[Row], new: Row) -> Vec<u32> {
    let score = |old: &Row| {
        let is_same_time = may_be_same_time((old.at_ms() / 1_000) as i64, (new.at_ms() / 1_000) as i64);
        let has_same_id = !old.2.is_empty() && old.2 == new.2;
        [old.3.abs_diff(new.3) < 60, is_same_time, is_same_time, has_same_id, old.1 == new.1]
            .into_iter()
            .filter(|it| *it)
            .count()
    };
    let best = withdrawn.iter().map(score).max().unwrap_or(0).max(1);
    withdrawn.iter().filter(|old| score(old) == best).map(|old| old.1).collect()
}

/// Each withdrawn row that a call is compared with can only add doubt.
#[test]
fn a_call_is_compared_with_every_row_that_resembles_it_unless_its_own_is_known() {
    let (mut rng, dictionary, mut outcomes) = (StdRng::seed_from_u64(1), Dictionary::default(), [0; 2]);
    for _ in 0..5_000 {
        let mut row = |file, line| {
            let offset_s = rng.random_range(-2..3) * HOUR_S + [0, 0, 20, 900].choose(&mut rng).unwrap();
            Row(file, line, ["", "a", "b"].choose(&mut rng).unwrap(), offset_s)
        };
        let (withdrawn, new) =
            ([2, 3, 4].map(|line| row("cdr", line)), [row("cdr", 3), row("export", 3), row("export", 9)]);
        let (new, mut reports) = (*new.choose(&mut rng).unwrap(), WithdrawnReports::default());
        withdrawn
            .iter()
            .for_each(|old| reports.insert(old.at_ms(), RecordId(0, old.1 as usize), old.event(WITHDRAWN, brand(""))));
        let event = &new.event(CURRENT, brand(""));
        let report = CallReport { at_ms: new.at_ms(), record: RecordId(1, 0), event, stored: dictionary.stored(event) };
        let compared = Vec::from_iter(reports.matching(&dictionary, report).map(|old| old.event.line));
        let own = withdrawn.iter().filter(|old| (old.0, old.1) == (new.0, new.1) || (old.2, old.3) == (new.2, new.3));
        let own = Vec::from_iter(own.map(|old| old.1));
        outcomes[usize::from(own.is_empty())] += 1;
        let needed = if own.is_empty() { most_similar(&withdrawn, new) } else { own };
        assert!(needed.iter().all(|line| compared.contains(line)), "{withdrawn:?} {new:?}");
    }
    assert!(outcomes.iter().all(|count| *count > 1_000), "{outcomes:?}");
}
