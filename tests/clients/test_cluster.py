"""The clients against a secured cluster."""

import io
import itertools
import threading
import uuid
import zipfile
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import UTC, datetime

import pytest
from cloudevents.v1.http import from_json
from cluster import CLEAR, LISTED, TENANT, UNKNOWN
from dnc_client import DncError, WebhookVerificationError
from harness import LIMIT_S, wait_for
from mock_router import response

SUPPRESSED = "dnc.number.suppressed"
NUMBERS = map("+1201{}".format, itertools.count(6_000_000))


@pytest.fixture
def dialer(cluster, connect):
    return lambda **options: connect(**{"routers": cluster.routers, "api_key": cluster.key, "ca_file": cluster.ca} | options)


def opt_out(client, number, **options):
    return client.opt_out(phone_number=number, reason="asked on a call", added_by="agent-7", **options)


def test_only_a_clear_number_may_be_called(dialer):
    client = dialer()
    numbers = [CLEAR, LISTED, UNKNOWN, "../not a number?"]
    assert [client.check(phone_number=number)["verdict"] for number in numbers[:3]] == ["CLEAR", "LISTED", "UNKNOWN"]
    assert client.check(phone_number=CLEAR, call_id="c-17")["call_id"] == "c-17"
    assert [client.gate(phone_number=number, call_id="c-17") for number in numbers] == [True, False, False, False]
    assert [result["may_call"] for result in client.check_bulk(phone_numbers=numbers * 250)["results"]] == [True, False, False, False] * 250


def test_a_recorded_consent_changes_the_decision_of_the_gate(cluster, dialer):
    client, number = dialer(), next(NUMBERS)
    denied = client.gate_decision(phone_number=LISTED)
    assert (bool(denied), denied.verdict, denied.cause, denied.state) == (False, "LISTED", "federal_dnc_registry", "US-NJ")
    assert client.gate_decision(phone_number="123").cause == "invalid_number"

    call = {"phone_number": number, "call_id": "c-18"}
    cluster.admin("policy", "set", "--consent=report", "--tenant", TENANT)
    assert "no_consent" in client.gate_decision(**call).warnings
    assert client.record_consent(phone_number=number, basis="consent", since="2026-12-01", granted_by="form")["ground"] == "consent"
    allowed = client.gate_decision(**call)
    assert allowed and "no_consent" not in allowed.warnings
    # No attempt limit applies, so nothing was reserved.
    assert client.not_dialed(**call) == {"released": False}


def test_a_scrub_splits_a_lead_file(dialer):
    leads = f"Name,Phone\nA,{LISTED}\nB,{CLEAR}\n".encode()
    archive = zipfile.ZipFile(io.BytesIO(dialer().scrub(file=leads, file_name="leads.csv", verbatim=True)))
    assert archive.read("clean.csv").decode().splitlines() == ["Name,Phone", f"B,{CLEAR}"]
    assert LISTED in archive.read("blocked.csv").decode()


def test_a_call_report_can_be_repeated(dialer):
    calls = [{"phone_number": number, "called_at": datetime.now(UTC).isoformat(), "call_id": str(uuid.uuid4())} for number in (CLEAR, CLEAR, LISTED)]
    client = dialer()
    assert [client.report_calls(calls=calls + calls[:1])["recorded"] for _ in range(2)] == [4, 4]


def test_an_opt_out_is_recorded_once_per_key_on_any_router(cluster, dialer):
    number, key = next(NUMBERS), str(uuid.uuid4())
    clients = [dialer(routers=router) for router in cluster.routers]
    with ThreadPoolExecutor() as pool:
        assert len(set(pool.map(lambda client: opt_out(client, number, idempotency_key=key)["suppression_id"], clients))) == 1
    with pytest.raises(DncError) as failure:
        clients[0].opt_out(phone_number=number, reason="another request", added_by="agent-7", idempotency_key=key)
    assert failure.value.code == "key-taken"


def test_a_cluster_wide_key_acts_for_the_configured_tenant(cluster, dialer):
    number = next(NUMBERS)
    opt_out(dialer(api_key=cluster.admin_key, tenant=TENANT), number)
    assert not dialer().gate(phone_number=number)
    assert dialer(api_key=cluster.admin_key, tenant="default").gate(phone_number=number)


def test_a_missing_key_or_an_untrusted_certificate_is_an_error(dialer):
    with pytest.raises(DncError) as failure:
        dialer(api_key=None).gate(phone_number=CLEAR)
    assert failure.value.code == "not-authenticated"
    with pytest.raises(DncError):
        dialer(ca_file=None).gate(phone_number=CLEAR)


def test_a_real_webhook_is_verified_and_an_altered_one_is_not(adapter, cluster, dialer, mock, cleanup):
    receiver = mock(response(204))
    secret = cluster.admin("webhook", "add", "crm", receiver.url, "--type", SUPPRESSED, "--tenant", TENANT)[0]["secret"]
    cleanup.callback(cluster.admin, "webhook", "remove", "crm", "--tenant", TENANT)
    number = next(NUMBERS)
    opt_out(dialer(), number)
    wait_for("the webhook is delivered", lambda: receiver.requests)
    request = receiver.requests[0]

    event = adapter.verify_webhook(secret, request.body, request.headers)
    assert (event["type"], event["subject"]) == (SUPPRESSED, number)
    assert from_json(request.body)["id"] == event["id"]
    for body, headers in [(request.body.replace(number.encode(), CLEAR.encode()), request.headers), (request.body, {})]:
        with pytest.raises(WebhookVerificationError):
            adapter.verify_webhook(secret, body, headers)


@pytest.mark.parametrize("faults", [("kill", "pause"), ("pause", "kill")], ids="-then-".join)
def test_nothing_fails_or_is_lost_while_one_router_is_killed_and_another_is_paused(cluster, dialer, faults):
    client = dialer()
    # The default would take 40 s to leave the paused router. The administrator's key has a higher event rate limit.
    subscriber = dialer(api_key=cluster.admin_key, tenant=TENANT, timeouts={"stream_idle": 2})
    events = subscriber.subscribe(event_types=[SUPPRESSED])
    assert next(events)["type"] == "dnc.stream.subscribed"
    last, acknowledged, received, checks = next(NUMBERS), [], set(), []
    done = threading.Event()

    def check():
        while not done.is_set():
            assert client.check(phone_number=CLEAR)["may_call"]
            assert client.gate(phone_number=LISTED) is False
            assert [result["verdict"] for result in client.check_bulk(phone_numbers=[CLEAR, LISTED])["results"]] == ["CLEAR", "LISTED"]
            checks.append(True)

    def write():
        while not done.is_set():
            number = next(NUMBERS)
            opt_out(client, number)
            acknowledged.append(number)
            assert client.check(phone_number=number)["verdict"] == "LISTED"

    def listen():
        while not (last in received and received.issuperset(acknowledged)):
            event = next(events)
            assert event["type"] != "dnc.stream.gap"
            if event["type"] == SUPPRESSED:
                received.add(event["subject"])

    workers = [in_background(work) for work in (check, check, write)]
    listener = in_background(listen)

    def wait_for_progress():
        goals = [(progress, len(progress) + 25) for progress in (checks, acknowledged, received)]

        def has_progressed():
            for worker in (*workers, listener):
                if worker.done():
                    worker.result()
            return all(len(progress) >= goal for progress, goal in goals)

        wait_for("checks, opt-outs and events continue", has_progressed)

    try:
        wait_for_progress()
        # Clients use the routers in order, so each fault hits the one that is in use.
        for index, fault in enumerate(faults):
            getattr(cluster, fault)(f"router-{index}")
            wait_for_progress()
    finally:
        done.set()
    for worker in workers:
        worker.result(LIMIT_S)
    opt_out(client, last)
    listener.result(LIMIT_S)

    # A new client starts with the failed routers.
    assert dialer().check(phone_number=CLEAR)["may_call"]
    for start in range(0, len(acknowledged), 1000):
        assert {result["verdict"] for result in client.check_bulk(phone_numbers=acknowledged[start : start + 1000])["results"]} == {"LISTED"}
    print(f"{len(checks) * 3 + len(acknowledged)} checks, {len(acknowledged)} opt-outs")


def in_background(work):
    """Runs in a daemon thread, so that a subscriber that waits forever fails the test instead of blocking the exit."""
    future = Future()

    def run():
        try:
            future.set_result(work())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future
