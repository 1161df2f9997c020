//! `Check`: what it is asked, and calls that came together judged together.

use std::time::Duration;

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_read::answer;
use dnc_shortcut::call::{Answer, EncodedReply};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use tokio::time::Instant;
use tonic::Status;

use super::direct::Admitted;
use super::status;
use crate::admission::Permit;
use crate::api::checks::Checks;
use crate::authentication::Session;
use crate::caller::{self, Caller};
use crate::telemetry::Api;

/// After so long those are answered that can be, and the others are asked about again.
const SOON: Duration = Duration::from_millis(50);

/// Who asks about which number.
pub(super) struct SingleCheck {
    pub caller: Caller,
    pub number: PhoneNumber,
    pub correlation_id: String,
}

/// A call that is to be judged.
pub(super) struct Single {
    call: Admitted,
    asked: SingleCheck,
}

// === impl SingleCheck ===

impl SingleCheck {
    /// Reads a request whose fields are all as they should be.
    pub fn read(
        tenant: TenantId,
        request_id: String,
        session: Option<&Session>,
        request: v1::CheckRequest,
    ) -> Result<SingleCheck, Invalid> {
        Invalid::limit("correlation_id", &request.correlation_id, MAX_ID_BYTES)?;
        let number = PhoneNumber::parse(&request.phone_number)
            .map_err(|error| Invalid::new("phone_number", answer::invalid_number(error).message))?;
        let asker = caller::asker(tenant, request.brand, request.campaign)?;
        let caller = Caller::new(Api::Grpc, request_id, asker, request.call_id, request.checked_by)?.of(session);
        Ok(SingleCheck { caller, number, correlation_id: request.correlation_id })
    }
}

/// Judges calls that came together, those that are alike as one.
pub(super) fn judge(checks: &Checks, calls: Vec<Single>) -> Vec<BoxStream<'static, Vec<Answer<Permit>>>> {
    let mut together: Vec<Vec<Single>> = Vec::new();
    // Whoever reads who asked what wants to read it of each call.
    let are_told_apart = Caller::is_looked_at();
    for call in calls {
        match together.iter_mut().find(|others| !are_told_apart && call.is_like(&others[0])) {
            Some(others) => others.push(call),
            None => together.push(vec![call]),
        }
    }
    together.into_iter().map(|calls| judge_alike(checks.clone(), calls).boxed()).collect()
}

/// Judges calls that are alike. What can be known is answered soon; a shard that nobody answers for holds up only whoever asks
/// about it.
fn judge_alike(checks: Checks, calls: Vec<Single>) -> impl Stream<Item = Vec<Answer<Permit>>> + Send {
    let deadline = Instant::now() + calls[0].call.time;
    stream::unfold((checks, calls, SOON), move |(checks, calls, patience)| async move {
        // If there are several, nobody looks at who asks, but for nodes: they are told the first one's request id.
        let caller = &calls.first()?.asked.caller;
        let numbers: Vec<PhoneNumber> = calls.iter().map(|call| call.asked.number).collect();
        let soon = Instant::now() + patience;
        let is_last = calls.len() == 1 || deadline <= soon;
        // Of several calls nobody looks at a span.
        let parent = calls[0].call.parent.clone();
        let asked: Vec<_> = calls.iter().map(|call| call.asked.caller.asked()).collect();
        let judged = parent.around(checks.each(caller, &asked, &numbers, deadline, (!is_last).then_some(soon))).await;
        let (mut answers, mut left) = (Vec::with_capacity(calls.len()), Vec::new());
        for (call, answer) in calls.into_iter().zip(judged) {
            if is_last || answer.verdict() != Verdict::Unknown(Cause::Unavailable) {
                answers.push(call.answered(answer));
            } else {
                left.push(call);
            }
        }
        Some((answers, (checks, left, patience * 2)))
    })
}

/// A time that is shorter than the usual one, less up to an eighth of it: callers say to the microsecond how long they still
/// wait, and those that wait about as long are judged together.
fn rounded(time: Duration, usual: Duration) -> Duration {
    let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    match micros.checked_ilog2() {
        Some(bits @ 3..) if time < usual => Duration::from_micros(micros >> (bits - 3) << (bits - 3)),
        _ => time,
    }
}

// === impl Single ===

impl Single {
    /// Reads what a call asks. `usual` is how long callers wait who do not say it.
    #[allow(clippy::result_large_err)] // tonic's own error type.
    pub fn read(mut call: Admitted, request: v1::CheckRequest, usual: Duration) -> Result<Single, Status> {
        let request_id = std::mem::take(&mut call.request_id);
        let asked =
            SingleCheck::read(call.tenant, request_id, call.session.as_ref(), request).map_err(|why| status(&why))?;
        call.time = rounded(call.time, usual);
        Ok(Single { call, asked })
    }

    fn answered(self, answer: answer::Answer) -> Answer<Permit> {
        let SingleCheck { caller, correlation_id, .. } = self.asked;
        let told = EncodedReply::new(caller.request_id, &answer.into_prepared(&correlation_id));
        self.call.answered(Ok(told))
    }

    /// Whether one answer would do for both if they asked about the same number.
    fn is_like(&self, other: &Single) -> bool {
        self.call.time == other.call.time && self.asked.caller.asker == other.asked.caller.asker
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use dnc_cluster::testing::{Fake, clear, listed, number};
    use dnc_shortcut::Judge;
    use dnc_shortcut::call::{Call, CallMetadata, Request};
    use tokio_util::sync::CancellationToken;
    use tonic::Code;

    use super::*;
    use crate::api::grpc::direct::ShortcutHandler;
    use crate::api::state::State;
    use crate::options::Options;

    fn direct(fake: &Fake) -> ShortcutHandler {
        let options = Options { max_in_flight: 4, ..Options::default() };
        let state = State::new(fake.shared(), Arc::new(options), CancellationToken::new());
        ShortcutHandler { state, peer: Arc::default() }
    }

    fn call(stream: u32, phone_number: &str) -> Call {
        let request = v1::CheckRequest {
            phone_number: phone_number.into(),
            correlation_id: stream.to_string(),
            ..v1::CheckRequest::default()
        };
        Call { stream, metadata: CallMetadata::default(), request: Ok(Request::Check(request)) }
    }

    async fn all(direct: &ShortcutHandler, calls: Vec<Call>) -> Vec<Answer<Permit>> {
        direct.judge(calls).flat_map(stream::iter).collect().await
    }

    /// The answers by their streams: verdict and correlation id, or the code of the error.
    async fn judged(direct: &ShortcutHandler, calls: Vec<Call>) -> Vec<(u32, Result<(v1::Verdict, String), Code>)> {
        let told = |told: Result<EncodedReply, Box<Status>>| match told {
            Ok(told) => {
                let message: v1::CheckResponse = told.message();
                Ok((message.verdict(), message.correlation_id))
            }
            Err(status) => Err(status.code()),
        };
        let mut answers: Vec<_> =
            all(direct, calls).await.into_iter().map(|answer| (answer.stream, told(answer.told))).collect();
        answers.sort_by_key(|answer| answer.0);
        answers
    }

    #[tokio::test]
    async fn calls_that_came_together_are_judged_together_and_each_gets_its_own_answer() {
        let fake = Fake::founded();
        fake.judge(number("2015550100"), listed("federal"));
        fake.judge(number("2015550101"), clear("federal"));
        let calls = vec![call(1, "2015550101"), call(3, "2015550100"), call(5, "nonsense"), call(7, "2015550100")];
        let answers = judged(&direct(&fake), calls).await;
        assert_eq!(
            answers,
            [
                (1, Ok((v1::Verdict::Clear, "1".into()))),
                (3, Ok((v1::Verdict::Listed, "3".into()))),
                (5, Err(Code::InvalidArgument)),
                (7, Ok((v1::Verdict::Listed, "7".into()))),
            ]
        );
        assert_eq!(fake.asked(), [["2015550101", "2015550100", "2015550100"].map(number)]);
    }

    #[tokio::test]
    async fn calls_for_other_brands_or_by_callers_with_less_time_are_judged_by_themselves() {
        let fake = Fake::founded();
        (0..4).for_each(|at| fake.judge(number(&format!("201555010{at}")), clear("federal")));
        let mut calls: Vec<Call> = (0..4).map(|at| call(2 * at + 1, &format!("201555010{at}"))).collect();
        let branded =
            v1::CheckRequest { phone_number: "2015550101".into(), brand: "acme".into(), ..v1::CheckRequest::default() };
        calls[1].request = Ok(Request::Check(branded));
        calls[2].metadata.timeout = Some(Duration::from_millis(9));
        calls[3].metadata.timeout = Some(Duration::from_micros(8_999));
        judged(&direct(&fake), calls).await;
        let mut sizes: Vec<usize> = fake.asked().iter().map(Vec::len).collect();
        sizes.sort_unstable();
        assert_eq!(sizes, [1, 1, 2]);
    }

    #[tokio::test]
    async fn who_asks_about_what_nobody_knows_holds_up_nobody_else() {
        let fake = Fake::founded();
        fake.judge(number("2015550100"), clear("federal"));
        let calls = vec![call(1, "2015550101"), call(3, "2015550100"), call(5, "2015550102"), call(7, "nonsense")];
        let answers: Vec<Vec<u32>> = direct(&fake)
            .judge(calls)
            .map(|answers| answers.iter().map(|answer| answer.stream).collect::<Vec<u32>>())
            .filter(|streams| std::future::ready(!streams.is_empty()))
            .collect()
            .await;
        assert_eq!(answers, [vec![7], vec![3], vec![1, 5]]);
    }

    #[tokio::test]
    async fn calls_beyond_the_bound_are_refused_and_leave_room_once_they_are_answered() {
        let direct = direct(&Fake::founded());
        let five = || (0..5).map(|at| call(2 * at + 1, "2015550100")).collect();
        let answers = all(&direct, five()).await;
        let refused: Vec<&Status> =
            answers.iter().filter_map(|answer| answer.told.as_ref().err().map(|s| &**s)).collect();
        assert_eq!(refused.len(), 1);
        assert_eq!(refused[0].code(), Code::ResourceExhausted);
        drop(answers);
        assert_eq!(all(&direct, five()).await.iter().filter(|answer| answer.told.is_ok()).count(), 4);
    }

    #[test]
    fn times_are_rounded_down_by_an_eighth_at_most_and_the_usual_one_is_not() {
        let usual = Duration::from_millis(500);
        assert_eq!(rounded(usual, usual), usual);
        for micros in [0, 1, 7, 8, 9, 1_000, 8_100, 123_456, 499_999] {
            let (time, least) = (Duration::from_micros(micros), Duration::from_micros(micros - micros / 8));
            assert!((least..=time).contains(&rounded(time, usual)), "{micros}");
        }
    }
}
