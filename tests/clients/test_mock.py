"""The clients against routers that misbehave."""

import io
import json
import time
import zipfile
from itertools import islice

import pytest
from cluster import CLEAR
from dnc_client import DncError
from harness import LIMIT_S, free_port
from mock_router import Hang, problem, response

ANSWER = {"phone_number": CLEAR, "verdict": "CLEAR", "may_call": True, "on_dnc_list": False}
UNAVAILABLE = {"phone_number": CLEAR, "verdict": "UNKNOWN", "may_call": False, "on_dnc_list": True, "unknown_cause": "unavailable"}
OPT_OUT = {"phone_number": CLEAR, "reason": "asked on a call", "added_by": "agent-7"}
ADDED = response(201, {"suppression_id": "1"})
# For tests that must not depend on the speed of the machine.
PATIENT = {"failover": 10, "check": 20}
BRIEF = {"check": 0.15}

BAD_ANSWERS = {
    "empty object": {},
    "null": None,
    "true": True,
    "may_call alone": {"may_call": True},
    "may_call as a string": ANSWER | {"may_call": "false"},
    "may_call as a number": ANSWER | {"may_call": 1},
    "may_call with LISTED": ANSWER | {"verdict": "LISTED"},
    "may_call with on_dnc_list": ANSWER | {"on_dnc_list": True},
}


def broken_responses(valid):
    body = json.dumps(valid).encode()
    return {
        "no response": Hang(),
        "closed connection": b"",
        "not HTTP": b"may_call: true\r\n\r\n",
        "empty body": response(200),
        "HTML": response(200, b"<html>Sign in</html>"),
        "truncated JSON": response(200, body[:-1], missing=None),
        "fewer bytes than announced": response(200, body, missing=1),
        "stalled body": Hang(response(200, body, missing=1)),
        "invalid compression": response(200, body, content_encoding="gzip"),
        "204 from a proxy": response(204),
        "error status": response(500, body),
        "permission denied": problem(403, "not-allowed"),
    }


def assert_all_fail(connect, mock, responses, call):
    for name, reply in responses.items():
        with pytest.raises(DncError):
            pytest.fail(f"{name}: returned {call(connect(mock(reply).url, BRIEF))}")


def event(cursor, kind="dnc.number.suppressed", **data):
    return f"id: {cursor}\ndata: {json.dumps({'type': kind, 'cursor': cursor, 'data': data}, ensure_ascii=False)}\n\n".encode()


def stream(*parts):
    return response(200, b"".join(parts), missing=None, content_type="text/event-stream")


def test_a_check_fails_closed(connect, mock):
    assert connect(mock(response(200, ANSWER)).url, PATIENT).check(phone_number=CLEAR)["may_call"]
    responses = broken_responses(ANSWER) | {name: response(200, answer) for name, answer in BAD_ANSWERS.items()}
    assert_all_fail(connect, mock, responses, lambda client: client.check(phone_number=CLEAR))


def test_a_bulk_check_fails_closed(connect, mock):
    valid = {"results": [ANSWER, ANSWER]}
    assert connect(mock(response(200, valid)).url, PATIENT).check_bulk(phone_numbers=[CLEAR, CLEAR]) == valid
    responses = broken_responses(valid) | {name: response(200, {"results": [ANSWER, answer]}) for name, answer in BAD_ANSWERS.items()}
    responses |= {f"{count} results": response(200, {"results": [ANSWER] * count}) for count in (0, 1, 3)}
    assert_all_fail(connect, mock, responses, lambda client: client.check_bulk(phone_numbers=[CLEAR, CLEAR]))


def test_the_gate_fails_closed(connect, mock):
    assert connect(mock(response(204, dnc_verdict="CLEAR")).url, PATIENT).gate(phone_number=CLEAR) is True
    responses = broken_responses(ANSWER) | {"200": response(200, ANSWER, dnc_verdict="CLEAR")}
    assert_all_fail(connect, mock, responses, lambda client: client.gate(phone_number=CLEAR))


def test_a_call_report_fails_unless_every_call_is_recorded(connect, mock):
    calls, valid = [{"phone_number": CLEAR, "called_at": "2026-12-21T14:30:00-05:00"}] * 2, {"recorded": 2}
    assert connect(mock(response(200, valid)).url, PATIENT).report_calls(calls=calls) == valid
    for reply in (response(200, {}), response(200, {"recorded": 1}), response(500, valid), Hang()):
        with pytest.raises(DncError):
            connect(mock(reply).url, {"opt_out": 0.15}).report_calls(calls=calls)


def test_a_redirect_is_not_followed(connect, mock):
    target = mock(response(204, dnc_verdict="CLEAR"))
    with pytest.raises(DncError):
        connect(mock(response(307, location=target.url)).url).gate(phone_number=CLEAR)
    assert not target.requests


def test_a_check_fails_when_no_router_listens(connect):
    with pytest.raises(DncError) as failure:
        connect(f"http://127.0.0.1:{free_port()}", BRIEF).check(phone_number=CLEAR)
    assert failure.value.retryable


def test_only_the_first_check_waits_for_a_router_that_hangs(connect, mock):
    hanging, healthy = mock(Hang()), mock(response(200, ANSWER))
    client = connect([hanging.url, healthy.url])
    start = time.monotonic()
    for _ in range(10):
        assert client.check(phone_number=CLEAR)["may_call"]
    assert 0.29 <= healthy.requests[0].time - start < 1
    assert len(hanging.requests) == 1


def test_a_rejected_request_is_not_retried(connect, mock):
    router = mock(problem(400, "invalid-number"))
    with pytest.raises(DncError) as failure:
        connect([router.url, router.url], PATIENT).check(phone_number="1")
    assert (failure.value.status, failure.value.code, failure.value.retryable) == (400, "invalid-number", False)
    assert len(router.requests) == 1


def test_a_retry_waits_as_long_as_the_router_requests(connect, mock):
    router = mock(problem(429, "too-much", retry_after_ms=200, retry_after=LIMIT_S), response(200, ANSWER))
    assert connect(router.url, PATIENT).check(phone_number=CLEAR)["may_call"]
    assert router.requests[1].time - router.requests[0].time >= 0.2


def test_an_unavailable_shard_is_tried_on_another_router_and_is_otherwise_unknown(connect, mock):
    isolated, healthy = mock(response(200, UNAVAILABLE)), mock(response(200, ANSWER))
    assert connect([isolated.url, healthy.url], PATIENT).check(phone_number=CLEAR) == ANSWER
    assert connect(isolated.url).check(phone_number=CLEAR) == UNAVAILABLE


def test_retries_of_an_opt_out_share_one_idempotency_key(connect, mock):
    routers = [mock(Hang()), mock(problem(503, "unavailable"), response(201, b"{"), ADDED)]
    client = connect([router.url for router in routers])
    client.opt_out(**OPT_OUT)
    sent = {(request.headers["idempotency-key"], request.body) for router in routers for request in router.requests}
    assert len(sent) == 1
    client.opt_out(**OPT_OUT)
    assert routers[1].requests[-1].headers["idempotency-key"] != sent.pop()[0]


def test_a_failed_opt_out_can_be_retried_with_its_key(connect, mock):
    down, healthy = mock(problem(503, "unavailable")), mock(ADDED)
    with pytest.raises(DncError) as failure:
        connect(down.url, {"opt_out": 0.5}).opt_out(**OPT_OUT)
    connect(healthy.url).opt_out(idempotency_key=failure.value.idempotency_key, **OPT_OUT)
    assert healthy.requests[0].headers["idempotency-key"] == down.requests[0].headers["idempotency-key"]


def test_a_scrub_skips_a_router_that_hangs_and_rejects_a_truncated_zip(connect, mock):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        archive.writestr("clean.csv", CLEAR)
    whole = buffer.getvalue()
    assert connect([mock(Hang()).url, mock(response(200, whole)).url]).scrub(file=b"leads") == whole
    with pytest.raises(DncError):
        connect(mock(response(200, whole[:-1], missing=None)).url).scrub(file=b"leads")


def test_a_subscriber_resumes_after_the_last_complete_event(connect, mock):
    router = mock(stream(event("a"), event("b")[:-1]), Hang(stream(event("b"))), Hang(stream(event("c"))))
    events = connect(router.url, {"stream_idle": 1}).subscribe(cursor="start", severities=["HIGH", "LOW"])
    assert [one["cursor"] for one in islice(events, 3)] == ["a", "b", "c"]
    assert [request.query for request in router.requests] == [{"cursor": [cursor], "severities": ["HIGH", "LOW"]} for cursor in ("start", "a", "b")]


def test_a_subscriber_tries_again_after_a_response_with_only_a_retry_line(connect, mock):
    router = mock(stream(b"retry: 200\n\n"), stream(b"retry: 200\n"), Hang(stream(event("a"))))
    assert next(connect(router.url).subscribe(cursor="start"))["cursor"] == "a"
    assert [request.query["cursor"] for request in router.requests] == [["start"]] * 3
    assert router.requests[1].time - router.requests[0].time >= 0.2


def test_a_subscriber_passes_unknown_events_through(connect, mock):
    text = "no m\u00e1s\u2028\u0085"
    router = mock(Hang(stream(b": comment\n\nevent: new\n", event("a", "dnc.future", text=text).replace(b"\n", b"\r\n"))))
    assert next(connect(router.url).subscribe()) == {"type": "dnc.future", "cursor": "a", "data": {"text": text}}


@pytest.mark.parametrize("reply", [problem(409, "not-possible"), stream(b"id: a\ndata: {\n\n", event("b"))], ids=["rejected cursor", "bad event"])
def test_a_subscriber_fails_rather_than_skip_events(connect, mock, reply):
    with pytest.raises(DncError) as failure:
        next(connect(mock(reply).url).subscribe(cursor="start"))
    assert not failure.value.retryable


def test_a_subscriber_fails_when_no_router_accepts_it_in_time(connect, mock):
    with pytest.raises(DncError) as failure:
        next(connect(mock(problem(503, "not-ready")).url, {"reconnect": 0.3}).subscribe())
    assert failure.value.retryable
