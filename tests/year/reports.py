"""The monthly report and the evidence, which must have exactly the violations that the test planted."""

import json
from datetime import date
from typing import Any

from office import Office


def fetch_audit(office: Office, start: date, end: date) -> Any:
    done = office.server.processes.run("report", f"--start-date={start}", f"--end-date={end}", "--output=json")
    return json.loads(done.stdout)["audit"]


def review_gaps(office: Office, start: date, end: date) -> None:
    """The records of a lost server's last seconds may be missing, which only a person can rule out."""
    [gap] = (gap for gap in fetch_audit(office, start, end)["record_gaps"] if gap["needs_review"])
    reason = "--reason=The office was closed", "--reference=ticket 17", "--reviewed-by=manager"
    office.run("calls", "review", gap["finding_id"], "--explained", *reason)


def read_report(office: Office, start: date, end: date, had_outage: bool) -> None:
    audit = fetch_audit(office, start, end)
    print(f"report from {start}: {audit['calls']} calls:", "; ".join(item["result"] for item in audit["safe_harbor"]), flush=True)
    planted = {(call.call_id, call.violation) for call in office.planted_calls if start <= call.day <= end}
    found = {(call["call_id"], call["kind"]) for call in audit["first_violations"]}
    if found != planted:
        office.fault("report: other violations than the planted ones", f"{found} instead of {planted}")
    if audit["calls"] != sum(count for day, count in office.reported_calls.items() if start <= day <= end):
        office.fault("report: wrong count of calls", str(audit["days"]))
    if audit["undetermined"]:
        office.fault("report: undetermined calls", f"{audit['undetermined_by_cause']}, such as {audit['first_undetermined'][0]}")
    for item in audit["safe_harbor"]:
        is_faultless = item["state"] == item["result"] == "met" and not audit.get("reviews")
        if item["process"] != "met" or not (is_faultless or planted or had_outage):
            office.fault("report: a requirement is not shown as met", str(item))
    if planted and all(item["state"] != "not_met" for item in audit["safe_harbor"]):
        office.fault("report: the strict results miss a violation", str(audit["safe_harbor"]))


def read_evidence(office: Office) -> None:
    """Answers demand letters about a customer whom every export has had, and about each planted call."""
    customers = (person for person in office.population.people.values() if person.purchased_on and person.on_federal_list)
    for phone in {max(customers, key=lambda person: len(person.attempts)).phone, *(call.phone for call in office.planted_calls)}:
        [evidence] = office.server.processes.admin("audit", "evidence", phone)
        planted = sum(call.phone == phone for call in office.planted_calls)
        if not evidence["calls"] or (evidence["violations"], evidence["undetermined"]) != (planted, 0):
            office.fault("evidence: other findings than the planted ones", str(evidence))
