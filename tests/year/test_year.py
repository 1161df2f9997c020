"""Runs a law-abiding call center on `dnc server` for $DAYS simulated days, and compares every decision with a model."""

import os
import shutil
from calendar import FRIDAY, MONDAY, SUNDAY
from contextlib import ExitStack
from datetime import UTC, date, datetime, time, timedelta
from random import Random

from authority import Authority
from bucket import Bucket
from clock import Clock
from growth import Growth
from harness import Processes, wait_for
from incidents import Incidents
from office import OFFICE_ZONE, Office
from outside import Outside
from people import Population
from reports import read_evidence, read_report, review_gaps
from server import Server

DAYS = int(os.environ["DAYS"])
SEED = 1
# The last shift is after 8 p.m. in Florida, and the first before 8 a.m. in California.
SHIFTS = time(9, 20), time(14, 0), time(19, 10)

# Daylight saving time starts on March 14.
FIRST_DAY = date(2027, 3, 10)
WRONG_FILE = date(2027, 3, 11)
NEW_BUCKET_KEY = date(2027, 3, 11)
CERTIFICATE_RENEWAL = date(2027, 3, 13)
FULL_DISK = date(2027, 3, 13)
BUCKET_OUTAGE = date(2027, 3, 14)
POWER_CUT = date(2027, 3, 15)
RESTORE = date(2027, 3, 17)
LONG_WEEKEND = {date(2027, 3, 19), date(2027, 3, 20), date(2027, 3, 21)}

LAST_DAY = FIRST_DAY + timedelta(DAYS - 1)
# After this day, each day has only one of the shifts.
LAST_FULL_DAY = date(2027, 3, 23)
REASSIGNED_QUERY_DAY = 18
# Its 22 weekdays have a campaign to a bought list.
BUSY_MONTH = date(2027, 4, 1)
BUSY_CALLS = 200_000
HAS_BUSY_MONTH = BUSY_MONTH + timedelta(45) <= LAST_DAY
COLD_LEADS = 26_000 if HAS_BUSY_MONTH else 0

# From these days on, an agent dials a number that the gate has refused for this reason.
MISTAKES = {
    date(2027, 3, 12): ["listing"],
    date(2027, 6, 9): ["request by text"],
    date(2027, 8, 10): ["hours"],
    date(2027, 11, 9): ["listing", "request by text"],
}


def at(day, local_time):
    return datetime.combine(day, local_time, OFFICE_ZONE).astimezone(UTC)


def restore(office, recovery_file, bucket):
    """Loses the server's disk, and follows docs/server.md."""
    server = office.server
    # The last shift is over, so its checks are archived.
    server.skip_to(office.clock.now() + timedelta(minutes=10))
    server.finish_background_work()
    server.processes.kill("server")
    shutil.rmtree(server.data)
    office.clock.skip(timedelta(hours=1))
    server.start()
    token, starts = server.setup_token(), server.starts()
    server.api("POST", "/setup", {"token": token, "recovery_file": recovery_file} | bucket.key())
    server.wait_for_start(starts)
    wait_for("the server is restored", lambda: server.api("POST", "/setup", {"token": token})["state"] == "done")
    server.api("POST", "/cluster/backups/take-over")
    office.import_call_log()
    server.processes.run("policy", "accept-attempt-gap")
    office.update_dialer()


def monthly_report(office, last_day):
    first_day = max(last_day.replace(day=1), FIRST_DAY)
    had_outage = first_day <= RESTORE <= last_day
    if had_outage:
        review_gaps(office, first_day, last_day)
    read_report(office, first_day, last_day, had_outage)


def morning(office, day):
    office.take_leads(day - timedelta(1))
    office.server.finish_background_work()
    office.publish_federal_lists(day)
    if day.day == 1 and day.month % 3 == 1:
        # From noon UTC, dnc rightly warns about last quarter's lists. The FTC's download is due at 5 here.
        office.server.skip_to(at(day, time(4)))
        office.import_state_lists()
    office.server.skip_to(at(day, time(6)))
    if not office.server.processes.is_started("server"):
        office.server.start()
        wait_for("NTP has confirmed the clock", lambda: all(it["code"] != "clock_blocks_calls" for it in office.server.findings()))
    office.wait_for_federal_lists()
    office.import_crm_exports("--replace")
    if day.weekday() == MONDAY:
        office.import_call_log()
    if day.day == REASSIGNED_QUERY_DAY:
        office.import_reassigned_answers()
    if day.weekday() == MONDAY and 1 < day.day <= 8:
        monthly_report(office, day.replace(day=1) - timedelta(1))
        office.review_law_table()
    if day == WRONG_FILE:
        office.import_wrong_file_and_undo()
    office.update_dialer()
    if day.weekday() == MONDAY:
        office.replace_lead_list()


def shifts(office, day):
    office.mistakes += MISTAKES.get(day, [])
    leads = office.population.sample(80)
    office.scrub(leads)
    is_busy = HAS_BUSY_MONTH and day.replace(day=1) == BUSY_MONTH
    if is_busy:
        cold_leads = office.scrub(office.population.cold_leads)
        office.server.skip_to(at(day, time(13)))
        office.call(cold_leads[: BUSY_CALLS // 22 + 1])
    for shift in SHIFTS if day <= LAST_FULL_DAY else [SHIFTS[-1 if is_busy else day.toordinal() % len(SHIFTS)]]:
        # No call is within a minute of the end of an earlier one's 24 hours.
        office.server.skip_to(at(day, shift) + timedelta(minutes=3 * (day.toordinal() % 5)))
        # Some leads are tried twice in each shift, which exceeds Florida's limit.
        office.call(leads + leads[:30])
    office.receive_stop_text()


def have_incidents(incidents, day):
    for when, incident in [
        (NEW_BUCKET_KEY, incidents.replace_bucket_key),
        (CERTIFICATE_RENEWAL - timedelta(1), incidents.shorten_certificate),
        (CERTIFICATE_RENEWAL, incidents.renew_certificate_late),
        (FULL_DISK, incidents.fill_disk),
        (BUCKET_OUTAGE, incidents.restart_without_bucket),
    ]:
        if day == when:
            incident()


def test_lawful_calls_go_through_and_no_others(tmp_path):
    random = Random(SEED)
    with ExitStack() as stack:
        clock = Clock(tmp_path, at(FIRST_DAY - timedelta(1), time(15)))
        server = Server(Processes(tmp_path, stack), clock)
        outside = stack.enter_context(Outside())
        office = Office(server, clock, outside, Population(random, 400, COLD_LEADS, FIRST_DAY), random)
        server.start()
        bucket = stack.enter_context(Bucket(clock.now))
        incidents = Incidents(server, outside, bucket, stack.enter_context(Authority(tmp_path, clock)))
        recovery_file = office.set_up(bucket.location(), lambda: incidents.get_certificate(90))
        growth = Growth(server, bucket)
        for day in (FIRST_DAY + timedelta(offset) for offset in range(DAYS)):
            if day in LONG_WEEKEND:
                continue
            morning(office, day)
            if day.weekday() <= FRIDAY:
                shifts(office, day)
            else:
                server.skip_to(at(day, time(18)))
            have_incidents(incidents, day)
            office.look_at_overview(is_after_outage=day - timedelta(1) in (POWER_CUT, RESTORE))
            if day.weekday() == SUNDAY:
                print(day, f"{office.calls} calls, {len(office.faults)} kinds of fault, MiB:", growth.measure(), flush=True)
            if day == POWER_CUT:
                # The shift is over. A call whose check was lost could not be evaluated after the restore.
                server.finish_background_work()
                server.processes.kill("server")
            if day == RESTORE:
                restore(office, recovery_file, bucket)
            if day + timedelta(1) in LONG_WEEKEND:
                server.processes.stop("server")
        office.import_call_log()
        monthly_report(office, day)
        read_evidence(office)
    print(f"{office.gate_requests} requests to the gate, {office.calls} calls")
    for kind, examples in office.faults.items():
        print(f"{len(examples)} x {kind}")
    assert office.calls > max(office.gate_requests / 4, BUSY_CALLS if HAS_BUSY_MONTH else 0)
    assert len(office.planted_calls) == sum(len(obstacles) for day, obstacles in MISTAKES.items() if day <= LAST_DAY)
    assert office.newly_blocked_leads > 0
    assert list(office.faults) == []
    assert growth.faults() == []
