"""A dialer's existing set commands work with each client library."""

import pytest
from cluster import CLEAR, INVALID, LISTED, UNKNOWN
from redis_clients import client

# SISMEMBER, SMISMEMBER, a pipeline, SADD and SREM, and a number to opt out.
COMMANDS = {
    "redis-py": (
        "dnc.sismember('dnc', '{}')", "dnc.smismember('dnc', {})", "dnc.pipeline().sismember('dnc', '{}').sismember('dnc', '{}').execute()",
        "dnc.sadd('dnc', '{}')", "dnc.srem('dnc', '{}')", "2015550130",
    ),
    "node-redis": (
        "dnc.sIsMember('dnc', '{}')", "dnc.smIsMember('dnc', {})", "dnc.multi().sIsMember('dnc', '{}').sIsMember('dnc', '{}').exec()",
        "dnc.sAdd('dnc', '{}')", "dnc.sRem('dnc', '{}')", "2015550131",
    ),
    "ioredis": (
        "dnc.sismember('dnc', '{}')", "dnc.smismember('dnc', {})",
        "dnc.pipeline().sismember('dnc', '{}').sismember('dnc', '{}').exec().then((all) => all.map(([, reply]) => reply))",
        "dnc.sadd('dnc', '{}')", "dnc.srem('dnc', '{}')", "2015550132",
    ),
}


@pytest.mark.parametrize("name", COMMANDS)
def test_every_number_but_a_clear_one_is_a_member(cluster, tmp_path, name):
    one, many, pipeline, *_ = COMMANDS[name]
    with client(name, cluster.plaintext, tmp_path) as evaluate:
        assert [evaluate(one.format(number)) for number in (CLEAR, LISTED, UNKNOWN, INVALID)] == [0, 1, 1, 1]
        assert evaluate(many.format([LISTED, CLEAR, UNKNOWN, CLEAR, INVALID])) == [1, 0, 1, 0, 1]
        assert evaluate(pipeline.format(LISTED, CLEAR)) == [1, 0]
        with cluster.paused("node"):
            assert evaluate(one.format(CLEAR)) == 1


@pytest.mark.parametrize("name", COMMANDS)
def test_sadd_opts_out_and_srem_fails(cluster, tmp_path, name):
    one, _, _, add, remove, number = COMMANDS[name]
    with client(name, cluster.plaintext, tmp_path) as evaluate:
        assert evaluate(add.format(number)) == 1
        assert evaluate(add.format(number)) == 0
        assert "error" in evaluate(remove.format(number))
        assert evaluate(one.format(number)) == 1
    assert cluster.verdict(number) == "LISTED"


def test_phpredis_finds_every_number_but_a_clear_one_in_a_hash_or_sorted_set(cluster, tmp_path):
    numbers = [CLEAR, LISTED, UNKNOWN, INVALID]
    with client("phpredis", cluster.plaintext, tmp_path) as evaluate:
        assert [evaluate(f"connect()->hGet('dnc', '{number}')") for number in numbers] == [False, "1", "1", "1"]
        assert [evaluate(f"connect()->zScore('dnc', '{number}')") for number in numbers] == [False, 1, 1, 1]
        assert list(evaluate(f"connect()->hMGet('dnc', {numbers})").values()) == [False, "1", "1", "1"]


# Where phpredis expects an array, it returns false for any error reply, and throws only if the connection closes.
@pytest.mark.parametrize(
    "command", [f"set('dnc:{CLEAR}', 1)", f"zRank('dnc', '{LISTED}')", "sMembers('dnc')", "hGetAll('dnc')", "keys('dnc:*')", "sAdd('dnc', '12')"]
)
def test_phpredis_throws_for_an_unsupported_or_failed_command(cluster, tmp_path, command):
    with client("phpredis", cluster.plaintext, tmp_path) as evaluate:
        assert evaluate(f"connect()->sIsMember('dnc', '{LISTED}')") is True
        result = evaluate(f"connect()->{command}")
        assert isinstance(result, dict) and "error" in result, result
