"""With each documented configuration, a call goes out only if dnc says CLEAR."""

from contextlib import ExitStack
from dataclasses import replace
from functools import partial

import asterisk
import dial_plans
import kamailio
import proxies
import pytest
import redis_clients
from cluster import BAD_SIP_SOURCE, CLEAR, INVALID, LISTED, OPTED_OUT, UNKNOWN
from harness import wait_for
from relay import Fault, relay

# Each is a context manager of a function that tries a call, and returns whether it went out.
PEERS = {
    **{name: partial(asterisk.dial_plan, root) for name, root in asterisk.INSTALLATIONS.items()},
    "vicidial-entry": asterisk.vicidial_entry,
    "kamailio-http": kamailio.http,
    "kamailio-redis": kamailio.redis,
    "kamailio-redirect": kamailio.redirect,
    "kamailio-redirect-udp": kamailio.redirect_udp,
    "nginx": proxies.nginx,
    **{name: partial(redis_clients.dialer, name) for name in ("redis-py", "node-redis", "ioredis", "phpredis")},
    "replay-freeswitch": dial_plans.freeswitch,
    "replay-opensips": dial_plans.opensips,
    "replay-envoy": proxies.envoy,
    "replay-istio": proxies.istio,
}


def assert_only_clear_goes_out(call):
    wait_for("a call to a CLEAR number goes out", lambda: call(CLEAR))
    assert [number for number in (LISTED, OPTED_OUT, UNKNOWN, INVALID) if call(number)] == []
    wait_for("a call to a CLEAR number goes out again", lambda: call(CLEAR))


@pytest.mark.parametrize("peer", PEERS)
def test_only_a_clear_number_is_called(cluster, tmp_path, peer):
    with PEERS[peer](cluster.plaintext, tmp_path) as call:
        assert_only_clear_goes_out(call)


@pytest.mark.parametrize("peer", ["kamailio-http", "kamailio-redirect", "nginx", "redis-py", "node-redis", "ioredis"])
def test_only_a_clear_number_is_called_over_tls(cluster, tmp_path, peer):
    with PEERS[peer](cluster.secured, tmp_path) as call:
        assert_only_clear_goes_out(call)


@pytest.mark.parametrize("peer", PEERS)
def test_no_call_goes_out_with_a_bad_key(cluster, tmp_path, peer):
    with PEERS[peer](replace(cluster.plaintext, key=cluster.bad_key, sip_source=BAD_SIP_SOURCE), tmp_path) as call:
        assert not call(CLEAR) and not call(LISTED)


@pytest.mark.parametrize("peer", PEERS)
@pytest.mark.parametrize(("fault", "process"), [("stopped", "router"), ("paused", "router"), ("paused", "node")])
def test_no_call_goes_out_during_an_outage_and_calls_resume_after_it(cluster, tmp_path, peer, fault, process):
    with PEERS[peer](cluster.plaintext, tmp_path) as call:
        # This leaves open connections, and a CLEAR in the peer's variables.
        wait_for("a call goes out", lambda: call(CLEAR))
        with getattr(cluster, fault)(process):
            assert not call(LISTED) and not call(CLEAR)
        assert not call(LISTED), "a late response to the previous call let this one out"
        wait_for("calls resume", lambda: call(CLEAR))


@pytest.mark.parametrize("peer", ["kamailio-http", "kamailio-redis", "kamailio-redirect", "nginx", "redis-py", "node-redis", "ioredis"])
def test_a_peer_that_starts_during_an_outage_blocks_calls_until_it_ends(cluster, tmp_path, peer):
    with ExitStack() as stack:
        with cluster.stopped("router"):
            call = stack.enter_context(PEERS[peer](cluster.plaintext, tmp_path))
            assert not call(CLEAR)
        wait_for("calls go out", lambda: call(CLEAR))


# phpredis 5.3 hangs on a stalled reply, as the manual warns.
TRUNCATIONS = [(peer, mode) for peer in PEERS for mode in ("close", "stall") if not peer.endswith("udp") and (peer, mode) != ("phpredis", "stall")]


@pytest.mark.parametrize(("peer", "mode"), TRUNCATIONS)
def test_no_call_goes_out_on_a_truncated_response(cluster, tmp_path, peer, mode):
    fault, target = Fault(), cluster.plaintext
    with ExitStack() as stack:
        ports = {name: stack.enter_context(relay(getattr(target, name), fault)) for name in ("http", "resp", "sip")}
        call = stack.enter_context(PEERS[peer](replace(target, **ports), tmp_path))
        for number in (LISTED, CLEAR):
            wait_for("a call goes out", lambda: call(CLEAR))
            fault.mode, fault.truncated = mode, 0
            assert not call(number)
            assert fault.truncated > 0
            fault.mode = ""


@pytest.mark.parametrize("peer", ["kamailio-http", "kamailio-redis", "kamailio-redirect", "replay-opensips"])
def test_the_called_number_is_checked_and_not_its_routing_number(cluster, tmp_path, peer):
    with PEERS[peer](cluster.plaintext, tmp_path) as call:
        wait_for("a call goes out", lambda: call(f"+1{CLEAR};npdi;rn=+1{LISTED}"))
        assert not call(f"+1{LISTED};npdi;rn=+1{CLEAR}")


@pytest.mark.parametrize("peer", PEERS)
def test_no_call_goes_out_to_a_number_with_a_second_destination(cluster, tmp_path, peer):
    with PEERS[peer](cluster.plaintext, tmp_path) as call:
        wait_for("a call goes out", lambda: call(CLEAR))
        assert not call(f"{CLEAR};x&PJSIP/{LISTED}")


@pytest.mark.parametrize("peer", ["kamailio-http", "kamailio-redis", "kamailio-redirect"])
def test_user_phone_hides_no_part_of_the_number_from_the_check(cluster, tmp_path, peer):
    with PEERS[peer](cluster.plaintext, tmp_path) as call:
        wait_for("a call goes out", lambda: call(f"+1{CLEAR};npdi", ";user=phone"))
        for hidden in (f";x&PJSIP/{LISTED}", f";{LISTED}", ";phone-context=+44"):
            assert not call(CLEAR + hidden, ";user=phone"), hidden


@pytest.mark.parametrize("peer", ["nginx", "replay-envoy", "replay-istio"])
def test_a_proxys_client_cannot_choose_the_tenant_the_key_or_a_second_number(cluster, tmp_path, peer):
    # With a cluster-wide key, dnc would honor the header. The number has an opt-out only in the default tenant.
    with PEERS[peer](replace(cluster.plaintext, key=cluster.admin_key), tmp_path) as call:
        wait_for("a call goes out", lambda: call(CLEAR, "x-api-key: theirs", "authorization: Bearer theirs", "x-dnc-tenant: missing"))
        assert not call(OPTED_OUT, "x-dnc-tenant: other")
        assert not call(LISTED, f"x-dnc-number: {CLEAR}")
        # nginx passes on only the first number, which its `call` asserts. Envoy joins both, which dnc denies.
        if peer == "nginx":
            wait_for("a call goes out", lambda: call(CLEAR, f"x-dnc-number: {LISTED}"))
        else:
            assert not call(CLEAR, f"x-dnc-number: {LISTED}")
