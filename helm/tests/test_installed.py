"""What is refused because of what is installed already."""

import helm_python

from chart import RELEASE, render


def stateful(role, replicas):
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": f"{RELEASE}-{role}"}, "spec": {"replicas": replicas}}


def told(values):
    """What a person is told who upgrades three voters and fourteen nodes."""
    try:
        render(values, upgrade=True, installed=[stateful("meta", 3), stateful("node", 14)])
    except helm_python.HelmError as error:
        return str(error)
    return ""


def test_voters_come_and_go_in_an_order_that_keeps_a_majority():
    def meta(replicas, gate=True, **values):
        return told({"meta": {"replicas": replicas, **values}, "nodes": {"replicas": 14}, "upgradeGate": {"enabled": gate}})

    assert "2 meta voters would be stopped while they still count toward the quorum" in meta(1, gate=False)
    assert "only 3 voters until the new ones are added, so evictions could break the quorum: raise it in a later upgrade" in meta(5, maxUnavailable=2)
    assert not any([meta(1), meta(3, gate=False), meta(5), meta(7, gate=False)])


def test_no_more_nodes_leave_than_the_gate_empties():
    assert "cannot remove 11 nodes in one upgrade: the limit is 8" in told({"nodes": {"replicas": 3}})
    assert not told({"nodes": {"replicas": 6}})


def test_no_node_leaves_without_the_gate():
    gate = {"enabled": False}
    assert "1 nodes would be stopped while they still store replicas" in told({"nodes": {"replicas": 13}, "upgradeGate": gate})
    assert not told({"nodes": {"replicas": 14}, "upgradeGate": gate})
