"""The voice agent of clients/python/examples, with a telephony key."""

import asyncio
import itertools
from pathlib import Path

import pytest
from cluster import LISTED, TENANT, UNKNOWN, Cluster
from dnc_client import AsyncClient, Timeouts
from harness import LIMIT_S, wait_for
from mock_router import problem, response
from voice_agent import OptOut, Talk, VoiceAgent

NUMBERS = map("+1201{}".format, itertools.count(8_000_000))
PATIENT = Timeouts(failover=5, check=20)
BRIEF = Timeouts(failover=5, check=1, opt_out=0.2)


@pytest.fixture(scope="module")
def key(running_cluster: Cluster) -> str:
    running_cluster.heal()
    running_cluster.admin("key", "create", "voice-agent", "--role", "telephony", "--tenant", TENANT, "--out", "voice.key")
    key = (running_cluster.directory / "voice.key").read_text().strip()
    for router in running_cluster.routers:
        wait_for("the router accepts the key", lambda at=router: running_cluster.get(f"{at}/api/v1/dnc/check/{LISTED}", key))
    return key


def connect(cluster: Cluster, key: str) -> AsyncClient:
    return AsyncClient(cluster.routers, api_key=key, ca_file=cluster.ca, timeouts=PATIENT)


async def must_not_dial(number: str, opt_out: OptOut) -> str:
    pytest.fail("the agent dialed")


async def asks_to_stop(number: str, opt_out: OptOut) -> str:
    await opt_out("Stop calling me.\n" + "🛑" * 2000)
    return "opted out"


def call(dnc: AsyncClient, outbox: Path, *calls: tuple[str, Talk]) -> list[bool]:
    """Starts an agent, places the calls in order, and returns which were placed."""

    async def run() -> list[bool]:
        async with dnc:
            agent = VoiceAgent(dnc, outbox)
            await agent.flush()
            return [await agent.call(number, talk) for number, talk in calls]

    return asyncio.run(run())


def reported_calls(cluster: Cluster, number: str) -> list[str]:
    def search() -> list[str]:
        return [str(record) for record in cluster.admin("audit", "search", "--tenant", TENANT, "--kind", "calls", "--number", number)]

    wait_for("the call is in the audit log", search)
    return search()


def test_a_number_that_is_not_clear_is_not_dialed(cluster: Cluster, key: str, tmp_path: Path) -> None:
    assert call(connect(cluster, key), tmp_path, (LISTED, must_not_dial), (UNKNOWN, must_not_dial)) == [False, False]
    with pytest.raises(ValueError):
        call(connect(cluster, key), tmp_path, (f"{next(NUMBERS)};x={LISTED}", must_not_dial))


def test_nothing_is_dialed_if_the_gate_fails(mock, tmp_path: Path) -> None:
    for reply in (problem(503, "unavailable"), problem(401, "not-authenticated"), response(200), b""):
        assert call(AsyncClient(mock(reply).url, timeouts=BRIEF), tmp_path, (next(NUMBERS), must_not_dial)) == [False]


def test_an_opt_out_is_in_force_before_the_call_ends_and_the_call_is_reported(cluster: Cluster, key: str, tmp_path: Path) -> None:
    number, dnc = next(NUMBERS), connect(cluster, key)

    async def talk(dialed: str, opt_out: OptOut) -> str:
        assert dialed == number
        disposition = await asks_to_stop(dialed, opt_out)
        async with asyncio.timeout(LIMIT_S):
            while (await dnc.check(phone_number=number))["verdict"] != "LISTED":
                pass
        return disposition

    assert call(dnc, tmp_path, (number, talk), (number, must_not_dial)) == [True, False]
    assert not any(tmp_path.iterdir())
    (record,) = reported_calls(cluster, number)
    assert "opted out" in record


def test_a_call_that_fails_is_reported(cluster: Cluster, key: str, tmp_path: Path) -> None:
    async def talk(number: str, opt_out: OptOut) -> str:
        raise ConnectionError

    number = next(NUMBERS)
    with pytest.raises(ConnectionError):
        call(connect(cluster, key), tmp_path, (number, talk))
    (record,) = reported_calls(cluster, number)
    assert "failed" in record


def test_an_opt_out_during_an_outage_blocks_the_number_and_is_delivered_after_a_restart(cluster: Cluster, key: str, mock, tmp_path: Path) -> None:
    # This router allows every call, and records nothing.
    number, router = next(NUMBERS), mock(response(204, dnc_verdict="CLEAR"))
    assert call(AsyncClient(router.url, timeouts=BRIEF), tmp_path, (number, asks_to_stop), (number, must_not_dial)) == [True, False]
    assert sorted(path.suffix for path in tmp_path.iterdir()) == [".call", ".opt-out"]

    assert call(connect(cluster, key), tmp_path, (number, must_not_dial)) == [False]
    assert not any(tmp_path.iterdir())
    assert len(reported_calls(cluster, number)) == 1
