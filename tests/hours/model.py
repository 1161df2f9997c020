"""A reference model of calling hours. It reads neither the service's rule table nor its generated zone table."""

from calendar import SATURDAY, SUNDAY
from collections import defaultdict
from datetime import UTC, date, datetime, timedelta
from functools import cache
from statistics import mode
from typing import NamedTuple
from zoneinfo import ZoneInfo, available_timezones, reset_tzpath

import zipcodes
from legal_holidays import holidays
from phonenumbers import PhoneNumber
from phonenumbers.timezone import time_zones_for_geographical_number
from phonenumbers.tzdata import TIMEZONE_DATA
from zones import AREAS, PREFIX_ADDITIONS, SPLIT_AREA_CODES, STATE_ZONES, ZIP_ADDITIONS

reset_tzpath([])  # Use the pinned tzdata package, not the system's files.

# Every window edge and every UTC offset in the sample is a multiple of STEP.
STEP = timedelta(minutes=30)
HORIZON = timedelta(days=14)
CLOSED = (0, 0)
ALL_DAY = (0, 24)
PURPOSES = ("marketing", "informational")
RECORDED = ("prerecorded", "ai_voice")
TECHNOLOGIES = ("manual", "autodialer", *RECORDED)
ALL_US_ZONES = {
    "America/Puerto_Rico", "America/New_York", "America/Chicago", "America/Denver", "America/Phoenix", "America/Los_Angeles",
    "America/Anchorage", "America/Adak", "Pacific/Honolulu", "Pacific/Pago_Pago", "Pacific/Guam",
}
# These states presume that a number with one of their area codes belongs to a resident.
PRESUMING = {"US-CT", "US-FL", "US-MD", "US-OK"}
ZONE_NAMES = available_timezones()
STATE_BY_ABBREVIATION = {state[3:]: state for state in STATE_ZONES}

PLACES: dict[str, list[str]] = {}
for line in AREAS.read_text().splitlines():
    if not line.startswith("#"):
        for area_code in line.split()[1:]:
            PLACES.setdefault(area_code, []).append(line.split()[0])

# The state and zone of each civilian ZIP code, by three-digit prefix.
ZIPS: dict[str, dict[str, tuple[str, str]]] = defaultdict(dict)
for record in zipcodes.list_all():
    if f"US-{record['state']}" in STATE_ZONES and not record["zip_code"].startswith("09"):
        ZIPS[record["zip_code"][:3]][record["zip_code"]] = f"US-{record['state']}", record["timezone"]


class Query(NamedTuple):
    phone: str
    at: datetime
    state: str | None = None
    zip: str | None = None
    time_zone: str | None = None
    technology: str | None = None
    purpose: str | None = None


class Result(NamedTuple):
    allowed: bool
    until: datetime | None
    next_allowed: datetime | None


def national_hours(state: str, day: date) -> tuple[float, float]:
    if state.startswith("CA-"):
        return (10, 18) if day.weekday() >= SATURDAY else (9, 21.5)
    return 8, 21


def state_hours(state: str, day: date, sales: bool, daylight_time: bool) -> tuple[float, float]:
    """The limits that a state or province sets for every technology."""
    if not sales and state not in ("US-LA", "US-MN", "US-NV"):
        return ALL_DAY
    saturday, sunday, holiday = day.weekday() == SATURDAY, day.weekday() == SUNDAY, day in holidays(state)
    match state.removeprefix("US-"):
        case "CA-BC" if holiday:
            return CLOSED
        case "FL" | "MA" | "MD" | "OK" | "WA" | "WY":
            return 8, 20
        case "OR" if day >= date(2026, 1, 1):
            return 8, 20
        case "MS":  # Miss. Code 77-3-723(1): 8-20, in both local and standard time.
            return CLOSED if sunday else (9 if daylight_time else 8, 20)
        case "AL" | "LA":
            return CLOSED if sunday or holiday else (8, 20)
        case "UT":
            return CLOSED if sunday or holiday else (8, 21)
        case "PA" if day >= date(2026, 10, 18):
            return CLOSED if sunday or holiday else (9, 19)
        case "PA":
            return CLOSED if holiday else (8, 21)
        case "RI":
            return CLOSED if sunday or holiday else (10, 17) if saturday else (9, 18)
        case "CT" | "NV":
            return 9, 20
        case "MI" | "MN" | "NM" | "PR":
            return 9, 21
        case "SD":
            return CLOSED if sunday else (9, 21)
        case "TX":
            return (12, 21) if sunday else (9, 21)
        case "KY":
            return 10, 21
    return ALL_DAY


def device_hours(state: str, day: date, sales: bool, technology: str | None) -> tuple[float, float]:
    """The limits on dialing and announcing devices."""
    recorded, weekend = technology is None or technology in RECORDED, day.weekday() >= SATURDAY
    match state.removeprefix("US-"):
        case "SD" if sales and (recorded or technology == "autodialer"):
            return CLOSED if weekend else (9, 21)
        case "CA" | "MS" | "OK" if recorded:
            return 9, 21
        case "IL" if recorded and sales:
            return 9, 21
        case "IN" if recorded:
            return 9, 20
        case "ME" if recorded:
            return CLOSED if weekend else (9, 17)
    return ALL_DAY


def window(state: str, local: datetime, query: Query) -> tuple[float, float]:
    """The hours of the local day in which a call is allowed: start included, end excluded."""
    return shared_hours(state, local.date(), bool(local.dst()), query.purpose != "informational", query.technology)


@cache
def shared_hours(state: str, day: date, daylight_time: bool, sales: bool, technology: str | None) -> tuple[float, float]:
    limits = national_hours(state, day), state_hours(state, day, sales, daylight_time), device_hours(state, day, sales, technology)
    return CLOSED if CLOSED in limits else (max(start for start, _ in limits), min(end for _, end in limits))


@cache
def offsets(name: str) -> list[timedelta | None]:
    return [datetime(year, month, 15, tzinfo=ZoneInfo(name)).utcoffset() for year in (2026, 2027, 2028) for month in range(1, 13)]


@cache
def is_clock_of(zone: str, state: str) -> bool:
    return zone in ZONE_NAMES and any(offsets(zone) == offsets(legal) for legal in STATE_ZONES[state])


def number_pairs(phone: str) -> set[tuple[str, str]]:
    if not phone.startswith("+1"):
        return set()
    area_code, exchange = phone[2:5], phone[2:8]
    if area_code not in PLACES:
        return {("US", zone) for zone in ALL_US_ZONES}
    states = [place for place in PLACES[area_code] if place in STATE_ZONES]
    has_own_row = any(f"1{exchange[:length]}" in TIMEZONE_DATA for length in (4, 5, 6))
    zones: set[str] = set()
    if has_own_row or f"1{area_code}" in TIMEZONE_DATA:
        zones.update(time_zones_for_geographical_number(PhoneNumber(1, int(phone[2:]))))
    if (area_code in SPLIT_AREA_CODES and not has_own_row) or not any(is_clock_of(zone, state) for zone in zones for state in states):
        zones.update(zone for state in states for zone in STATE_ZONES[state])
    zones.update(PREFIX_ADDITIONS.get(area_code, ()), PREFIX_ADDITIONS.get(exchange, ()))
    return {(state, zone) for state in states for zone in zones}


@cache
def zip_place(code: str) -> tuple[str, set[str]]:
    neighbors = ZIPS[code[:3]]
    if code not in neighbors:
        return mode(state for state, _ in neighbors.values()), {zone for neighbor in neighbors for zone in zip_place(neighbor)[1]}
    state, zone = neighbors[code]
    return state, ({zone} if is_clock_of(zone, state) else STATE_ZONES[state]) | ZIP_ADDITIONS.get(code, set())


def pairs(query: Query) -> list[tuple[str, str]]:
    """Every (state, zone) whose hours apply. Empty outside the US and Canada."""
    address: dict[str, set[str]] = {}
    if query.zip:
        state, zones = zip_place(query.zip)
        address[state] = zones
    if query.state:
        state = STATE_BY_ABBREVIATION[query.state]
        # docs/reference/policies.md: a state alone keeps the zones of a number from that state.
        own_zones = {zone for own, zone in number_pairs(query.phone) if own == state and not query.zip and not query.time_zone}
        address.setdefault(state, own_zones or STATE_ZONES[state])
    possible = {(state, zone) for state, zones in address.items() for zone in zones} or number_pairs(query.phone)
    # A time zone that an address does not have, or one outside the US and Canada, counts in addition to the others.
    abroad = bool(query.time_zone) and not any(is_clock_of(query.time_zone or "", state) for state in STATE_ZONES)
    agreeing = {state for state, zone in possible if query.time_zone and offsets(zone) == offsets(query.time_zone)}
    contradicted = {(state, zone) for state, zone in possible if (address or abroad) and state not in agreeing}
    located = {(state, query.time_zone or zone) for state, zone in possible} | contradicted
    presumed = {state for state, _ in number_pairs(query.phone) if address and state in PRESUMING and state not in address}
    return sorted(located | {(state, zone) for state in presumed for _, zone in located})


def evaluate(query: Query) -> Result:
    """Steps forward until the verdict changes. `next_allowed` is None if no call is allowed within HORIZON."""
    possible = [(state, ZoneInfo(zone)) for state, zone in pairs(query)]
    if not possible:
        return Result(False, None, None)

    def is_allowed(at: datetime) -> bool:
        for state, zone in possible:
            local = at.astimezone(zone)
            start, end = window(state, local, query)
            if not start <= local.hour + local.minute / 60 < end:
                return False
        return True

    allowed = is_allowed(query.at)
    at = query.at.astimezone(UTC).replace(minute=0, second=0, microsecond=0)
    limit = query.at + HORIZON
    while at <= limit:
        if at > query.at and is_allowed(at) != allowed:
            return Result(True, at, None) if allowed else Result(False, None, at)
        at += STEP
    return Result(allowed, None, None)
