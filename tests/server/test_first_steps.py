"""What a developer meets first on `dnc server`: the gate's reasons, consent, and the command line."""

import json
from contextlib import closing
from datetime import UTC, datetime, time, timedelta

import pytest
from server import send

LISTED, LEAD = "2015550100", "2015550123"
AI_CALL = "purpose=marketing&technology=ai_voice"


@pytest.fixture
def agent(server, clock):
    """The authorization of a key with the role `consent`, at 3 AM or 4 AM in New Jersey."""
    clock.skip(datetime.combine(clock.now().date() + timedelta(days=1), time(8), UTC) - clock.now())
    server.start()
    server.processes.import_list(LISTED)
    return "Bearer " + server.api("POST", "/dnc/keys", {"name": "agent", "role": "consent"})["secret"]


def gate(server, authorization, number):
    with closing(server.connect()) as connection:
        connection.request("GET", f"/api/v1/dnc/gate/{number}?{AI_CALL}", headers={"authorization": authorization})
        response = connection.getresponse()
        assert not (response.headers["dnc-verdict"] == "LISTED" and response.headers["dnc-next-allowed"])
        return response.status, json.loads(response.read() or "{}").get("params"), response.headers["dnc-warnings"]


def test_the_gate_says_why_and_a_consent_key_records_only_consent(server, agent, clock):
    def status(route, body=None):
        with closing(server.connect()) as connection:
            return send(connection, *route.split(), agent, body).status

    assert gate(server, agent, "123")[:2] == (403, {"cause": "invalid_number"})
    assert gate(server, agent, LISTED)[:2] == (403, {"verdict": "LISTED", "cause": "federal_dnc_registry", "state": "US-NJ"})
    # Waiting would not help while consent is missing.
    assert "next_allowed" not in gate(server, agent, LEAD)[1]

    consent = {"phone_number": LEAD, "basis": "consent", "since": str(clock.now().date() - timedelta(days=1)), "granted_by": "form"}
    assert [status("POST /dnc/exemptions", consent | more) for more in ({"force": True}, {"basis": "purchase"}, {})] == [403, 403, 201]
    code, params, _ = gate(server, agent, LEAD)
    assert (code, params["verdict"], params["cause"], params["state"]) == (403, "UNKNOWN", "outside_hours", "US-NJ")
    assert clock.now() < datetime.fromisoformat(params["next_allowed"]) < clock.now() + timedelta(days=2)

    server.api("PATCH", "/dnc/policies", {"hours": "report"})
    assert gate(server, agent, LEAD) == (204, None, "outside_hours")
    assert status("POST /dnc/suppression", {"phone_number": LEAD, "reason": "asked", "added_by": "agent"}) == 201
    assert status(f"DELETE /dnc/suppression/{LEAD}?reason=mistake") == 403
    assert status("POST /dnc/exemptions", consent) == 409
    assert gate(server, agent, LEAD)[1]["cause"] == "consumer_opt_out"


def test_the_command_line_connects_as_the_server_says_and_records_the_name_of_its_key(server, tmp_path):
    server.launch()
    processes = server.processes
    processes.run("health", "--wait", f"127.0.0.1:{server.port}")
    server.wait_for_start(0)
    [exports] = (line.split()[1:] for line in processes.log("server").read_text().splitlines() if line.startswith("  export "))
    processes.cli_variables = dict(pair.split("=") for pair in exports)
    processes.import_list(LISTED)
    assert "federal" in processes.run("status", code=None).stdout
    processes.run("key", "add", "crm", "--role=compliance", "--out=crm.key")
    for name in "old", "twice":
        processes.run("key", "add", name, "--role=reader")
    assert "(old) is revoked" in processes.run("key", "remove", "old").stdout
    assert "nothing was changed" in processes.run("key", "rotate", "twice", "--out=crm.key", code=2).stderr
    assert "within 1m" in processes.run("key", "rotate", "twice", "--overlap=0s").stderr
    assert "several keys" in processes.run("key", "remove", "twice", code=2).stderr

    # The server's own CA stands in for the system's.
    processes.cli_variables |= {"SSL_CERT_FILE": processes.cli_variables.pop("DNC_CA"), "DNC_KEY_FILE": "crm.key"}
    processes.run("suppress", "add", LEAD, "--reason=asked")
    [entry] = json.loads(processes.run("suppress", "show", LEAD, "--output=json").stdout)["suppressions"]
    assert entry["added_by"] == "crm"
    today = entry["added_at"][:10]
    assert LEAD in processes.run("suppress", "list", f"--from={today}", f"--until={today}").stdout

    del processes.cli_variables["SSL_CERT_FILE"]
    assert "--ca" in processes.run("check", LEAD, code=2).stderr
    processes.run("health", f"127.0.0.1:{server.port}")
