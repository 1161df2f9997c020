"""The people whom the office may want to call, and the model that says which calls are lawful under the documented policy.

Calling hours, consent and the states' rules come from the independent models in tests/hours. Nothing here reads a response of dnc.
"""

from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from random import Random

import model as hours
import state_model
from state_model import PURCHASE, Call, Consumer, Grant, Period

STATES = {"201": "NJ", "212": "NY", "214": "TX", "303": "CO", "305": "FL", "314": "MO", "404": "GA", "415": "CA"}
# The state lists that the office buys, and how long each exempts a customer. Missouri has a list too.
# C.R.S. 6-1-903(7) has 18 months. Fla. Stat. 501.059(1)(k)3 has no limit, so the federal one applies.
BOUGHT_LISTS = {"TX": Period(months=12), "CO": Period(months=18), "FL": Period(months=18)}
# Fla. Stat. 501.616(6)(b). A reservation counts for a minute longer.
FLORIDA_ATTEMPTS = 3
FLORIDA_WINDOW = timedelta(hours=24, minutes=1)


@dataclass
class Person:
    phone: str
    on_federal_list: bool
    on_state_list: bool = False
    purchased_on: date | None = None
    consented_on: date | None = None
    # How the person asked not to be called: "crm", "customer file", "text" or "disposition".
    request: str | None = None
    requested_at: str | None = None
    attempts: list[datetime] = field(default_factory=list)

    @property
    def state(self) -> str:
        return STATES[self.phone[:3]]

    def obstacle(self, at: datetime, is_scrub: bool = False) -> str | None:
        """Why a manual sales call at this time is unlawful, if it is. A scrub ignores the time of day."""
        today = at.date()
        grants = tuple(Grant(basis, since) for basis, since in [(PURCHASE, self.purchased_on), ("consent", self.consented_on)] if since)
        consumer = Consumer(f"+1{self.phone}", self.state, self.on_federal_list or self.on_state_list, grants)
        outcome = state_model.evaluate(consumer, Call(self.state, "voice", "marketing", "manual"), today, set(BOUGHT_LISTS), set())
        if self.request:
            return f"request by {self.request}"
        if outcome.list_verdict == "LISTED" or self._is_blocked_by_state_list(today):
            return "listing"
        if outcome.state_rules_allowed is False:
            return "state rules"
        if not outcome.consent_allowed:
            return "no consent"
        if self.state == "FL" and sum(at - attempt < FLORIDA_WINDOW for attempt in self.attempts) >= FLORIDA_ATTEMPTS:
            return "attempt limit"
        query = hours.Query(f"+1{self.phone}", at, state=self.state, technology="manual", purpose="marketing")
        return None if is_scrub or hours.evaluate(query).allowed else "hours"

    def _is_blocked_by_state_list(self, today: date) -> bool:
        if not self.on_state_list or self.consented_on:
            return False
        return not self.purchased_on or today >= BOUGHT_LISTS[self.state].end(self.purchased_on)


class Population:
    def __init__(self, random: Random, size: int, cold_size: int, today: date) -> None:
        self._random = random
        self.people: dict[str, Person] = {}
        # The numbers on each area code's lists that belong to no one in the population.
        self._strangers = {area_code: [self._stranger(area_code) for _ in range(1_000)] for area_code in STATES}
        self._state_strangers: dict[str, set[str]] = {state: set() for state in BOUGHT_LISTS}
        # A bought list of people who have never dealt with the office.
        self.cold_leads = [self._add_person() for _ in range(cold_size)]
        self._leads: list[Person] = []
        for _ in range(size):
            person = self.add_lead()
            person.on_state_list = person.state in BOUGHT_LISTS and random.random() < 0.2
            person.purchased_on = self._past_day(today, 0.4)
            person.consented_on = self._past_day(today, 0.25)

    def add_lead(self) -> Person:
        self._leads.append(self._add_person())
        return self._leads[-1]

    def _add_person(self) -> Person:
        area_code = self._random.choice(list(STATES))
        while (phone := self._number(area_code, self._random.randrange(5_000))) in self.people:
            pass
        self.people[phone] = Person(phone, on_federal_list=self._random.random() < 0.4)
        return self.people[phone]

    def sample(self, count: int) -> list[Person]:
        return self._random.sample(self._leads, count)

    def newest(self, count: int) -> list[Person]:
        return self._leads[-count:]

    def register_strangers(self) -> None:
        """No list is the same as on the day before."""
        for area_code, numbers in self._strangers.items():
            numbers.append(self._stranger(area_code))

    def federal_lists(self) -> dict[str, list[str]]:
        listed = [person.phone for person in self.people.values() if person.on_federal_list]
        return {code: list({*strangers, *(phone for phone in listed if phone[:3] == code)}) for code, strangers in self._strangers.items()}

    def state_list(self, state: str) -> list[str]:
        """The next quarter's list, which has a few more strangers."""
        strangers = self._state_strangers[state]
        count = 2 if strangers else 100
        strangers.update(self._stranger(code) for code, places in hours.PLACES.items() if f"US-{state}" in places for _ in range(count))
        return sorted({*strangers, *(person.phone for person in self.people.values() if person.on_state_list and person.state == state)})

    def _past_day(self, today: date, probability: float) -> date | None:
        return today - timedelta(self._random.randint(1, 700)) if self._random.random() < probability else None

    def _stranger(self, area_code: str) -> str:
        return self._number(area_code, self._random.randrange(5_000, 10_000))

    def _number(self, area_code: str, line: int) -> str:
        # Exchanges that end in 5 are never service codes such as 411.
        return f"{area_code}{self._random.randrange(20, 100)}5{line:04}"
