"""A reference model of state lists, established business relationships (EBRs) and consent. It does not read the service's rule tables.

Every line is of unknown type, which counts as wireless. Outright bans on recordings are not modeled.
"""

from calendar import SATURDAY, monthrange
from datetime import date
from itertools import product
from typing import NamedTuple

from legal_holidays import DAY
from model import PRESUMING, PURPOSES, RECORDED, TECHNOLOGIES

CHANNELS = VOICE, TEXT = "voice", "text"
AUTOMATED = ("autodialer", *RECORDED)
NO_CONSENT, EXPRESS, WRITTEN = range(3)
CONSENTS = {"express_consent": EXPRESS, "consent": WRITTEN}
NOT_CHECKED, WAIVED, NOT_RECOGNIZED = "state_list_not_checked", "state_list_waived", "state_relationship_not_recognized"
LIST_STATES = {"CO", "FL", "IN", "LA", "MA", "MO", "OK", "PA", "TN", "TX", "WY"}


class Period(NamedTuple):
    months: int = 0
    days: int = 0
    business_days: int = 0

    def end(self, since: date) -> date:
        """The first UTC day outside the period."""
        year, month = divmod(since.year * 12 + since.month - 1 + self.months, 12)
        day = date(year, month + 1, min(since.day, monthrange(year, month + 1)[1])) + self.days * DAY
        for _ in range(self.business_days):
            day += DAY
            while day.weekday() >= SATURDAY:
                day += DAY
        return day


NEVER = Period()
RELATIONSHIPS = PURCHASE, INQUIRY, CONTRACT = "purchase", "inquiry", "open contract"
CUSTOMER = (PURCHASE, CONTRACT)
# In the order of RELATIONSHIPS. Where sources differ, the shorter period applies.
# An open contract counts as an ordinary purchase unless a verified source names it.
FEDERAL = Period(18), Period(3), Period(18)
PERIODS = {
    "CA": (Period(18), Period(business_days=30), Period(18)),  # Bus. & Prof. Code 17592(e)
    "CO": (Period(18), Period(days=30), Period(18)),  # C.R.S. 6-1-903
    "CT": (Period(12), Period(3), Period(12)),  # Gen. Stat. 42-284, 42-288a
    "IN": (NEVER, NEVER, NEVER),  # IC 24-4.7-1-1
    "LA": (Period(6), Period(6), Period(18)),  # R.S. 45:844.12
    "MI": (Period(12), NEVER, Period(12)),  # MCL 445.111
    "MO": (Period(days=180), Period(days=180), Period(18)),  # RSMo 407.1095(3)(b)
    "MS": (Period(6), Period(6), Period(18)),  # Miss. Code 77-3-705
    "MT": (Period(days=180), Period(days=180), Period(days=180)),  # MCA 30-14-1601(4)
    "ND": (Period(24), NEVER, Period(24)),  # N.D.C.C. 51-28-01
    "NJ": (NEVER, NEVER, Period(18)),  # N.J.A.C. 13:45D-1.3
    "NM": (Period(12), Period(12), Period(12)),  # NMSA 57-12-22
    "NV": (Period(18), NEVER, Period(18)),  # NRS 228.600
    "OK": (Period(24), Period(24), Period(18)),  # 15 O.S. 775B.2(3)
    "PA": (Period(12), NEVER, Period(18)),  # 73 P.S. 2242
    "TN": (Period(12), Period(12), Period(18)),  # Rule 1220-04-11-.01
    "TX": (Period(12), Period(12), Period(18)),  # Bus. & Com. Code 304.004(2)
    "WA": (Period(12), Period(12), Period(12)),  # RCW 80.36.390(1)
    "WI": (NEVER, NEVER, Period(18)),  # ATCP 127.80
}


class ConsentRule(NamedTuple):
    state: str
    channels: tuple[str, ...]
    level: int
    excused_by: tuple[str, ...] = ()


# Rules for sales with any technology. Those for dialers and recordings (AZ, FL, IN, MD, NM, OK, PA) are omitted:
# on a wireless line, federal law already requires as much consent, and no relationship excuses it.
CONSENT_RULES = [
    ConsentRule("AZ", (VOICE,), EXPRESS),  # A.R.S. 44-1278(B)(3)
    ConsentRule("CA", (TEXT,), EXPRESS, CUSTOMER),  # Bus. & Prof. Code 17538.41
    ConsentRule("CT", CHANNELS, WRITTEN, CUSTOMER),  # Gen. Stat. 42-288a
    ConsentRule("LA", (VOICE,), EXPRESS),  # PSC Order R-29617
    ConsentRule("NJ", (TEXT,), EXPRESS),  # N.J.S.A. 2A:65D-3
    ConsentRule("NJ", (VOICE,), WRITTEN, (CONTRACT,)),  # N.J.S.A. 56:8-130
    ConsentRule("RI", (TEXT,), EXPRESS, CUSTOMER),  # Gen. Laws 5-61-3.5
    ConsentRule("WA", (TEXT,), EXPRESS),  # RCW 19.190.060
    ConsentRule("WY", (VOICE,), EXPRESS, RELATIONSHIPS),  # Stat. 40-12-302(e)
]


class Grant(NamedTuple):
    basis: str  # One of RELATIONSHIPS or CONSENTS.
    since: date
    informational: bool = False


class Consumer(NamedTuple):
    phone: str
    state: str  # The state of the area code.
    listed: bool
    grants: tuple[Grant, ...]
    refused_on: date | None = None


class Call(NamedTuple):
    state: str | None = None
    channel: str | None = None
    purpose: str | None = None
    technology: str | None = None


class Outcome(NamedTuple):
    list_verdict: str
    consent_allowed: bool | None
    state_rules_allowed: bool | None  # None without findings.
    findings: list[tuple[str, str]]  # Sorted (state, code) pairs.


def is_current(grant: Grant, state: str, today: date) -> bool:
    """Whether a relationship is within both the federal period and the state's. The state "US" has only the federal one."""
    return all(today < periods[RELATIONSHIPS.index(grant.basis)].end(grant.since) for periods in (FEDERAL, PERIODS.get(state, FEDERAL)))


def has_relationship(consumer: Consumer, state: str, today: date, bases: tuple[str, ...] = RELATIONSHIPS) -> bool:
    return any(grant.basis in bases and is_current(grant, state, today) for grant in consumer.grants)


def is_refused(consumer: Consumer, grant: Grant) -> bool:
    return grant.basis in CONSENTS and consumer.refused_on is not None and grant.since <= consumer.refused_on


def consent_level(consumer: Consumer, purpose: str) -> int:
    valid = [grant for grant in consumer.grants if not is_refused(consumer, grant) and (purpose == "informational" or not grant.informational)]
    return max((CONSENTS.get(grant.basis, NO_CONSENT) for grant in valid), default=NO_CONSENT)


def consent_states(consumer: Consumer, call: Call) -> set[str]:
    return {call.state or consumer.state} | ({consumer.state} if f"US-{consumer.state}" in PRESUMING else set())


def has_consent(consumer: Consumer, call: Call, today: date) -> bool:
    rules = [rule for rule in CONSENT_RULES if rule.state in consent_states(consumer, call)]
    # Where the rules of two states apply, a relationship counts only if both recognize it.
    grants = [grant for grant in consumer.grants if all(has_relationship(consumer._replace(grants=(grant,)), rule.state, today) for rule in rules)]
    unexcused = [rule for rule in rules if not has_relationship(consumer._replace(grants=tuple(grants)), rule.state, today, rule.excused_by)]

    def required(channel: str, purpose: str, technology: str) -> int:
        if purpose == "informational":
            return EXPRESS if technology in AUTOMATED else NO_CONSENT
        return WRITTEN if technology in AUTOMATED else max((rule.level for rule in unexcused if channel in rule.channels), default=NO_CONSENT)

    return all(
        consent_level(consumer, purpose) >= required(channel, purpose, technology)
        for channel, purpose, technology in product(CHANNELS, PURPOSES, TECHNOLOGIES)
        if call.channel in (None, channel) and call.purpose in (None, purpose) and call.technology in (None, technology)
    )


def evaluate(consumer: Consumer, call: Call, today: date, loaded: set[str], waived: set[str]) -> Outcome:
    """`loaded` and `waived` are the states whose lists the tenant has imported and waived."""
    consent = has_consent(consumer, call, today)
    # A state's list covers only unsolicited calls, as in Fla. Stat. 501.059(1)(k)1 and (4), so written consent needs none.
    needs_lists = consent_level(consumer, "marketing") < WRITTEN
    needs_relationship = consumer.listed and needs_lists
    if needs_relationship and not has_relationship(consumer, "US", today):
        return Outcome("LISTED", consent, None, [])
    findings = []
    for state in {consumer.state, call.state or consumer.state}:
        if needs_lists and state in LIST_STATES - loaded:
            findings.append((f"US-{state}", WAIVED if state in waived else NOT_CHECKED))
        if needs_relationship and not has_relationship(consumer, state, today):
            findings.append((f"US-{state}", NOT_RECOGNIZED))
    return Outcome("CLEAR", consent, all(code == WAIVED for _, code in findings) if findings else None, sorted(findings))
