"""Worked examples that check the model itself. All times are UTC. These tests need no binary."""

from datetime import datetime

import pytest
from model import Query, Result, evaluate

# Number prefix, parameters, time, verdict, and when the verdict changes.
CASES: dict[str, tuple[str, dict[str, str], str, bool, str]] = {
    "before the start": ("201555", {}, "2026-01-14T12:59:59", False, "2026-01-14T13:00"),
    "start is included": ("201555", {}, "2026-01-14T13:00", True, "2026-01-15T02:00"),
    "end is excluded": ("201555", {}, "2026-01-15T02:00", False, "2026-01-15T13:00"),
    "spring forward": ("201555", {}, "2026-03-08T02:00", False, "2026-03-08T12:00"),
    "fall back": ("201555", {}, "2026-11-01T01:00", False, "2026-11-01T13:00"),
    "Phoenix in summer": ("602555", {}, "2026-07-15T15:00", True, "2026-07-16T04:00"),
    "Arizona includes the Navajo Nation": ("201555", {"state": "AZ"}, "2026-07-15T15:00", True, "2026-07-16T03:00"),
    "Chattanooga exchange": ("423265", {}, "2026-01-14T13:00", True, "2026-01-15T02:00"),
    "split overlay": ("448555", {}, "2026-01-14T13:00", False, "2026-01-14T14:00"),
    "Orlando is on Eastern Time": ("689555", {}, "2026-01-14T15:00", True, "2026-01-15T01:00"),
    "Pennsylvania's last long day": ("215555", {}, "2026-10-18T00:30", True, "2026-10-18T01:00"),
    "Pennsylvania's first closed Sunday": ("215555", {}, "2026-10-18T01:00", False, "2026-10-19T13:00"),
    "Saturday holiday in Rhode Island": ("401555", {}, "2026-07-02T22:00", False, "2026-07-07T13:00"),
    "New Year's Day observed in the old year": ("205555", {}, "2027-12-31T18:00", False, "2028-01-03T14:00"),
    "Mardi Gras": ("504555", {}, "2027-02-09T18:00", False, "2027-02-10T14:00"),
    "Nebraska has no Sunday limit": ("201555", {"zip": "68102"}, "2026-01-11T14:00", True, "2026-01-12T03:00"),
    "South Dakota dialer on Saturday": ("605555", {"technology": "autodialer", "zip": "57104"}, "2026-01-10T18:00", False, "2026-01-12T15:00"),
    "South Dakota manual call": ("605555", {"technology": "manual", "zip": "57104"}, "2026-01-10T18:00", True, "2026-01-11T03:00"),
    "Oklahoma recording": ("405555", {"technology": "ai_voice"}, "2026-01-14T14:00", False, "2026-01-14T15:00"),
    "Oklahoma recorded reminder": ("405555", {"purpose": "informational"}, "2026-01-14T15:00", True, "2026-01-15T03:00"),
    "Mississippi has no holidays": ("601555", {"technology": "manual"}, "2026-12-25T14:00", True, "2026-12-26T02:00"),
    "Mississippi starts in standard time": ("601555", {"technology": "manual"}, "2026-07-15T13:00", False, "2026-07-15T14:00"),
    "Mississippi ends in local time": ("601555", {"technology": "manual"}, "2026-07-15T14:00", True, "2026-07-16T01:00"),
    "Puerto Rico": ("787555", {}, "2026-01-14T12:00", False, "2026-01-14T13:00"),
    "Victoria Day": ("604555", {}, "2026-05-18T19:00", False, "2026-05-19T16:00"),
    "no Memorial Day in British Columbia": ("604555", {}, "2026-05-25T19:00", True, "2026-05-26T04:30"),
    "Canada Day observed on Monday": ("604555", {}, "2029-07-01T19:00", False, "2029-07-03T16:00"),
    "live agent on a dialer in Maine": ("207555", {"technology": "autodialer"}, "2026-01-10T15:00", True, "2026-01-11T02:00"),
    "Illinois recorded reminder": ("312555", {"purpose": "informational"}, "2026-01-14T14:00", True, "2026-01-15T03:00"),
    "Sunday reminder in Alabama": ("205555", {"purpose": "informational"}, "2026-01-11T18:00", True, "2026-01-12T03:00"),
    "Sunday reminder in Louisiana": ("504555", {"purpose": "informational"}, "2026-01-11T18:00", False, "2026-01-12T14:00"),
    "recorded by default": ("207555", {}, "2026-01-10T15:00", False, "2026-01-12T14:00"),
    "manual call": ("207555", {"technology": "manual"}, "2026-01-10T15:00", True, "2026-01-11T02:00"),
    "toll-free waits for Guam": ("800555", {}, "2026-01-14T20:00", False, "2026-01-14T22:00"),
    "toll-free ends with Puerto Rico": ("800555", {}, "2026-01-14T22:00", True, "2026-01-15T01:00"),
    "Canada": ("416555", {}, "2026-01-14T14:00", True, "2026-01-15T02:30"),
    "ZIP code narrows its state": ("201555", {"state": "TX", "zip": "75201"}, "2026-01-14T15:00", True, "2026-01-15T03:00"),
    "ZIP code in another state": ("201555", {"state": "TX", "zip": "07030"}, "2026-01-14T15:00", False, "2026-01-14T16:00"),
    "Florida's hours follow its number": ("305555", {"zip": "75201"}, "2026-01-14T15:00", True, "2026-01-15T02:00"),
    "Massachusetts' hours do not": ("617555", {"zip": "75201"}, "2026-01-14T15:00", True, "2026-01-15T03:00"),
    "time zone keeps the state's rule": ("305555", {"time_zone": "America/Denver"}, "2026-01-14T15:00", True, "2026-01-15T03:00"),
}


def utc(text: str) -> datetime:
    return datetime.fromisoformat(f"{text}Z")


@pytest.mark.parametrize("name", CASES)
def test_worked_example(name: str) -> None:
    prefix, parameters, at, allowed, change = CASES[name]
    expected = Result(True, utc(change), None) if allowed else Result(False, None, utc(change))
    assert evaluate(Query(f"+1{prefix}0123", utc(at), **parameters)) == expected


def test_other_countries_are_never_allowed() -> None:
    for phone in ("+442079460123", "+18765550123"):
        assert evaluate(Query(phone, utc("2026-01-14T16:00"))) == Result(False, None, None)
