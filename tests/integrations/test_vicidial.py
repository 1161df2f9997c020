"""VICIdial's list filter and Dispo Call URL, as the manual configures them. test_calls.py has its check for each call."""

import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from calls import curl
from cluster import CLEAR, INVALID, LISTED, OPTED_OUT, UNKNOWN
from harness import LIMIT_S
from recipes import recipe
from relay import Fault, relay


def run_filter(target, numbers, timeout_s=LIMIT_S):
    """The statuses of new leads after a run. Like VICIdial, it ignores the HTTP status and a response whose transfer failed."""
    settings = dict(re.findall(r"(\w+) => ?(.*)", target.fill(recipe("vicidial", "Filter lists"))))
    names = {"loginId": "LOGIN_ID", "version": "VERSION", "projId": "PROJ_ID", "campaignId": "CAMPAIGN_ID"}
    fields = "".join(f"{field}={settings[name]}\n" for field, name in names.items()) + f"phoneList={','.join(numbers)}\n"
    command = ["perl", Path(__file__).with_name("scrub.pl"), settings["DNC_DOT_COM_URL"], str(timeout_s)]
    done = subprocess.run(command, input=fields.encode(), capture_output=True, check=False)
    assert not done.stderr
    if done.returncode != 0:
        return ["NEW"] * len(numbers)
    rows = done.stdout.decode().removesuffix("\n").split("\n")
    # VICIdial puts each row into an SQL string without escaping it.
    assert all(re.fullmatch(r"[\w ();:.,/-]{1,255}", row, re.ASCII) for row in rows)
    assert [row.split(",")[0] for row in rows] == numbers
    return [settings[f"STATUS_{row.split(',')[1]}"] for row in rows]


def dispose(target, number, status, **lead):
    fields = {"phone_number": number, "phone_code": "1", "dispo": status, "lead_id": "17", "user": "6666", "campaign": "TESTCAMP"}
    fields |= {"dialed_number": number} | lead
    url = target.fill(recipe("vicidial", "Send opt-outs to dnc")).strip().removeprefix("VAR")
    return curl(re.sub(r"--A--(\w+)--B--", lambda field: fields[field[1]], url), LIMIT_S)[1:]


def test_each_lead_gets_the_status_of_its_verdict(cluster):
    statuses = run_filter(cluster.plaintext, [LISTED, CLEAR, OPTED_OUT, UNKNOWN, INVALID, CLEAR, LISTED])
    assert statuses == ["DDNCCM", "CDNCCM", "PDNCCM", "BDNCCM", "IDNCCM", "CDNCCM", "DDNCCM"]


def test_the_largest_batch_keeps_its_order_and_duplicates(cluster):
    numbers = [LISTED if index % 7 == 0 else str(2016200000 + index * 7919 % 40_000) for index in range(50_999)]
    assert run_filter(cluster.plaintext, numbers) == ["DDNCCM" if number == LISTED else "CDNCCM" for number in numbers]


def test_a_bad_key_blocks_every_lead(cluster):
    assert run_filter(replace(cluster.plaintext, key=cluster.bad_key), [CLEAR, LISTED]) == ["BDNCCM"] * 2


def test_an_unavailable_node_blocks_every_lead(cluster):
    with cluster.paused("node"):
        assert run_filter(cluster.plaintext, [CLEAR, LISTED]) == ["BDNCCM"] * 2


@pytest.mark.parametrize("fault", ["stopped", "paused"])
def test_leads_keep_their_status_without_a_router_as_the_manual_warns(cluster, fault):
    with getattr(cluster, fault)("router"):
        assert run_filter(cluster.plaintext, [CLEAR, LISTED], timeout_s=2) == ["NEW"] * 2


def test_a_truncated_response_is_a_failed_transfer(cluster):
    with relay(cluster.plaintext.http, Fault("close")) as port:
        assert run_filter(replace(cluster.plaintext, http=port), [CLEAR, LISTED]) == ["NEW"] * 2


def test_only_a_dnc_disposition_opts_out(cluster):
    number = "2015550140"
    assert dispose(cluster.plaintext, number, "SALE") == (200, "IGNORED")
    assert cluster.verdict(number) == "CLEAR"
    assert dispose(cluster.plaintext, number, "DNC") == (200, "ADDED")
    assert dispose(cluster.plaintext, number, "DNC") == (200, "EXISTS")
    assert run_filter(cluster.plaintext, [number]) == ["PDNCCM"]


def test_an_opt_out_on_an_alternate_number_covers_it_and_the_main_number(cluster):
    assert dispose(cluster.plaintext, "2015550142", "DNC", dialed_number="2015550143") == (200, "ADDED")
    assert run_filter(cluster.plaintext, ["2015550142", "2015550143"]) == ["PDNCCM"] * 2


@pytest.mark.parametrize(("number", "dialed_number"), [("2015550144", ""), ("2015550145", "--A--dialed_number--B--")])
def test_the_main_number_is_opted_out_without_a_dialed_number(cluster, number, dialed_number):
    assert dispose(cluster.plaintext, number, "DNC", dialed_number=dialed_number) == (200, "ADDED")
    assert cluster.verdict(number) == "LISTED"


@pytest.mark.parametrize(("number", "phone_code"), [("2079460002", "44"), ("2079460003", "01144"), ("2079460004", "0044")])
def test_a_phone_code_may_have_an_international_prefix(cluster, number, phone_code):
    assert dispose(cluster.plaintext, number, "DNC", phone_code=phone_code) == (200, "ADDED")
    assert cluster.verdict(f"+44{number}") == "LISTED"


def test_the_filters_clean_status_is_not_an_opt_out(cluster):
    (clean,) = run_filter(cluster.plaintext, ["2015550146"])
    assert dispose(cluster.plaintext, "2015550146", clean) == (200, "IGNORED")
    assert cluster.verdict("2015550146") == "CLEAR"


def test_an_opt_out_that_is_not_stored_gets_an_error(cluster):
    assert dispose(replace(cluster.plaintext, key=cluster.bad_key), "2015550141", "DNC")[0] == 401
    with cluster.paused("node"):
        assert dispose(cluster.plaintext, "2015550141", "DNC")[0] == 503


def test_the_scrub_example_prints_what_the_manual_shows(cluster):
    output = subprocess.check_output(cluster.plaintext.fill(recipe("dncscrub", "Scrub")), shell=True, text=True)
    assert output == recipe("dncscrub", "Scrub", 1)
