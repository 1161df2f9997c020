"""The routine of a law-abiding call center. Each step records where dnc differs from the model, warns or needs help."""

import base64
import csv
import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from datetime import date, datetime, timedelta
from random import Random
from typing import NamedTuple
from zoneinfo import ZoneInfo

from clock import Clock
from harness import wait_for
from outside import Outside
from people import BOUGHT_LISTS, Person, Population
from server import Server, send

OFFICE_ZONE = ZoneInfo("America/Chicago")
TEXT_SECRET = "carrier:made-up-password"
DISPOSITIONS = ("No Answer", "Busy", "Voicemail", "Not Interested", "Callback", "Sale", "Not Homeowner")
REQUESTS = ("Do Not Call", "RMV")
# The answers for the dialer's own codes, which the office gives with its first call log.
OWN_DISPOSITIONS = ("--disposition=Not Homeowner=other", "--disposition=RMV=do_not_call")
CALL_COLUMNS = ("phone_number", "called_at", "call_id", "agent", "state", "was_dialed", "disposition")
# The violation that a call is, if it is dialed despite one of the model's obstacles.
VIOLATIONS = {"listing": "listed", "request by text": "opted_out", "hours": "outside_hours"}


class PlantedCall(NamedTuple):
    day: date
    phone: str
    call_id: str
    violation: str


def first_words(message: str) -> str:
    """Identifies a kind of message, because the command line and alerts print no codes."""
    return " ".join(re.findall("[A-Za-z][A-Za-z'-]*", message)[:4])


class Office:
    def __init__(self, server: Server, clock: Clock, outside: Outside, population: Population, random: Random) -> None:
        self.server = server
        self.clock = clock
        self.population = population
        self._outside = outside
        self._random = random
        self._directory = server.processes.directory
        self._dialer_key = ""
        self._unreported_calls: list[Sequence[str]] = []
        # The dialer does not redial these numbers, although dnc has not read their calls yet.
        self._unreported_requests: set[str] = set()
        self._call_log_flags: Sequence[str] = OWN_DISPOSITIONS
        self._queried_numbers: set[str] = set()
        # The lead list in the hosted dialer, and the numbers of it that the dialer's own DNC list has.
        self._leads_in_use: list[Person] = []
        self._dialer_dnc_list: set[str] = set()
        self.newly_blocked_leads = 0
        self.gate_requests = 0
        self.calls = 0
        self.reported_calls: Counter[date] = Counter()
        # An agent will ignore the gate's next refusal for each of these obstacles.
        self.mistakes: list[str] = []
        self.planted_calls: list[PlantedCall] = []
        # The examples of each kind of fault.
        self.faults: dict[str, list[str]] = defaultdict(list)

    def today(self) -> date:
        return self.clock.now().date()

    def fault(self, kind: str, example: str) -> None:
        self.faults[kind].append(f"{self.clock.now():%a %F %R}: {example}")
        if len(self.faults[kind]) == 1:
            print(f"first {kind}: {self.faults[kind][0][:1000]}", flush=True)

    def run(self, *arguments: str, expected: str | None = None) -> None:
        """Runs a routine command, which should succeed without a warning, apart from one that starts with `expected`."""
        done = self.server.processes.run(*arguments, code=None)
        assert done.returncode in (0, 1), done
        if done.returncode:
            self.fault(f"exit code 1 from {arguments[0]}", done.stderr + done.stdout)
        for warning in re.findall("warning: (.*)", done.stderr + done.stdout, re.IGNORECASE):
            if not (expected and warning.startswith(expected)):
                self.fault(f"warning from {arguments[0]}: {first_words(warning)}", warning)

    def write(self, name: str, header: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
        with (self._directory / name).open("w", newline="") as file:
            csv.writer(file).writerows([header, *rows])
        return name

    def set_up(self, backup_location: dict[str, str], get_certificate: Callable[[], None]) -> str:
        """Does what Get started asks for, and returns the recovery file."""
        server = self.server
        run = server.processes.run
        server.api("POST", "/setup", {"token": server.setup_token(), "name": "manager@example.com", "password": "planning tulip gravel"})
        server.move_to(backup_location)
        get_certificate()
        server.api("PATCH", "/dnc/settings", {"company_name": "Acme Solar LLC", "time_zone": OFFICE_ZONE.key})
        run("policy", "defaults", "--channel=voice", "--purpose=marketing", "--technology=manual")
        run("policy", "set", "--consent=enforce", "--attempts=enforce")
        self._dialer_key = server.api("POST", "/dnc/keys", {"name": "dialer", "role": "telephony"})["secret"]
        (self._directory / "text-secret").write_text(TEXT_SECRET)
        run("webhook", "add-inbound", "texts", "--provider=bandwidth", "--secret-file=text-secret")
        self.publish_federal_lists(self.today())
        login = {"organization_id": "10000000-00000", "password": "made-up", "certify": True, "url": f"{self._outside.url}/DownloadSvc.asmx"}
        server.api("PUT", "/dnc/registries/federal/ftc", login)
        self.wait_for_federal_lists()
        for state in BOUGHT_LISTS:
            run("registry", "create", state.lower(), "--type=state", f"--jurisdiction={state}", "--covers=all")
        self.import_state_lists()
        self.take_leads(self.today() - timedelta(1))
        self.import_crm_exports()
        self.replace_lead_list()
        now = self.clock.now()
        wait_for("backups are current", lambda: server.is_backed_up_to(now))
        recovery_file: str = server.api("POST", "/cluster/server/recovery-file")["content"]
        server.api("PUT", "/cluster/alerts", {"webhook_url": f"{self._outside.url}/alerts", "console_url": server.url})
        # Setup may warn.
        self.faults.clear()
        return recovery_file

    def publish_federal_lists(self, day: date) -> None:
        self.population.register_strangers()
        self._outside.publish(day, self.population.federal_lists())

    def wait_for_federal_lists(self) -> None:
        def recent_syncs() -> list[dict[str, str]]:
            syncs = self.server.api("GET", "/dnc/registries/federal/syncs")["syncs"]
            return [sync for sync in syncs if self.clock.now() - datetime.fromisoformat(sync["started_at"]) < timedelta(hours=1)]

        wait_for("today's download from the FTC has ended", recent_syncs)
        assert recent_syncs()[0]["status"] == "done", recent_syncs()

    def import_state_lists(self) -> None:
        """Imports the lists that were published on the first day of this quarter."""
        published = self.today().replace(month=(self.today().month - 1) // 3 * 3 + 1, day=1)
        for state in BOUGHT_LISTS:
            file = self.write(f"{state}-{published}.csv", ["phone"], ([number] for number in self.population.state_list(state)))
            self.run("import", file, f"--registry={state.lower()}")

    def take_leads(self, yesterday: date) -> None:
        """Yesterday, some people filled in the web form, one bought something, and one wrote to ask not to be called."""
        for _ in range(3):
            self.population.add_lead().consented_on = yesterday
        self.population.add_lead().purchased_on = yesterday
        [person] = self.population.sample(1)
        # The customer file's box has no date, so only a review could show that a recent call preceded the request.
        was_called = any(self.clock.now() - attempt < timedelta(days=4) for attempt in person.attempts)
        self._record_request(person, "customer file" if person.purchased_on and not was_called else "crm")

    def import_crm_exports(self, *flags: str) -> None:
        """The CRM exports whole tables. It leaves the people who opted out in it out of the other two."""
        people = self.population.people.values()
        requests = [(person.phone, person.requested_at) for person in people if person.request == "crm"]
        self.run("suppress", "bulk-add", self.write("opt-outs.csv", ["Phone", "Opt-Out Date"], requests), "--reason=CRM", "--added-by=crm")
        others = [person for person in people if person.request != "crm"]
        customers = ((it.phone, it.purchased_on, "Yes" if it.request == "customer file" else "No") for it in others if it.purchased_on)
        self.write("customers.csv", ["Phone", "Purchase Date", "Do Not Call"], customers)
        self.write("consents.csv", ["Phone", "Consent Date"], ((it.phone, it.consented_on) for it in others if it.consented_on))
        for source in "customers", "consents":
            self.run("exempt", "import", f"{source}.csv", f"--source={source}", "--granted-by=crm", *flags)

    def scrub(self, leads: list[Person], *flags: str) -> list[Person]:
        """Returns the clean leads."""
        file = self.write("leads.csv", ["Phone", "State"], ((lead.phone, lead.state) for lead in leads))
        # The exit code is 1 if the policies block a row, which is routine.
        assert self.server.processes.run("scrub", file, "--out=scrubbed", "--overwrite", *flags, code=None).returncode in (0, 1)
        with (self._directory / "scrubbed/blocked.csv").open() as blocked:
            reasons = {row["Phone"]: row["dnc_reason"] for row in csv.DictReader(blocked)}
        for lead in leads:
            self._compare(lead, lead.obstacle(self.clock.now(), is_scrub=True), reasons.get(lead.phone))
        return [lead for lead in leads if lead.phone not in reasons]

    def replace_lead_list(self) -> None:
        """Gives the hosted dialer a new list, as it gets each week."""
        for old in self.server.api("GET", "/dnc/leads/lists")["lists"]:
            self.run("leads", "end", old["id"])
        self._leads_in_use = self.scrub(self.population.newest(300), "--in-use")
        self._dialer_dnc_list.clear()

    def update_dialer(self) -> None:
        """The file must have exactly the leads in use who have opted out or are listed, and whom the dialer would still call."""
        download = json.loads(self.server.processes.run("leads", "blocked", "newly-blocked.csv", "--output=json").stdout)
        numbers = set((self._directory / "newly-blocked.csv").read_text().split())
        obstacles = {lead.phone: lead.obstacle(self.clock.now(), is_scrub=True) or "" for lead in self._leads_in_use}
        blocked = {phone for phone, obstacle in obstacles.items() if obstacle.startswith(("request", "listing"))}
        for phone in blocked - self._dialer_dnc_list - numbers:
            self.fault(f"not newly blocked despite {obstacles[phone]}", str(self.population.people[phone]))
        for phone in numbers - (blocked - self._dialer_dnc_list):
            self.fault("newly blocked without a cause", str(self.population.people[phone]))
        self._dialer_dnc_list = blocked
        self.newly_blocked_leads += len(numbers)
        self.run("leads", "confirm", download["download_id"])

    def call(self, leads: list[Person]) -> None:
        """Asks the gate about every lead, lawful or not, so that faults in both directions show."""
        with closing(self.server.connect()) as connection:
            for lead in (lead for lead in leads if lead.phone not in self._unreported_requests):
                self.gate_requests += 1
                call_id = f"call-{self.gate_requests}"
                obstacle = lead.obstacle(self.clock.now())
                response = send(connection, "GET", f"/dnc/gate/{lead.phone}?call_id={call_id}&state={lead.state}", f"Bearer {self._dialer_key}")
                assert response.status in (204, 403), response
                self._compare(lead, obstacle, response.text if response.status == 403 else None)
                if response.status == 204:
                    lead.attempts.append(self.clock.now())
                    if not obstacle:
                        self._dial(lead, call_id)
                else:
                    self._log_refusal(lead, call_id, obstacle)

    def _compare(self, lead: Person, obstacle: str | None, refusal: str | None) -> None:
        if obstacle and not refusal:
            self.fault(f"allowed despite {obstacle}", str(lead))
        if refusal and not obstacle:
            cause = re.search("state_rules|attempt_limit|outside_hours|no_consent|stale|not_covered|restored|unavailable|$", refusal)
            self.fault(f"blocked in {lead.state} by {cause and cause[0] or 'a listing'}", f"{lead}: {refusal}")

    def _dial(self, lead: Person, call_id: str) -> None:
        disposition = self._random.choice(REQUESTS if self._random.random() < 0.01 else DISPOSITIONS)
        if disposition in REQUESTS:
            self._unreported_requests.add(lead.phone)
        self._log_attempt(lead, call_id, True, disposition)

    def _log_refusal(self, lead: Person, call_id: str, obstacle: str | None) -> None:
        # In Florida, a planted call would also put later ones over the attempt limit.
        is_planted = obstacle in self.mistakes and lead.state != "FL"
        if obstacle and is_planted:
            self.mistakes.remove(obstacle)
            self.planted_calls.append(PlantedCall(self.clock.now().astimezone(OFFICE_ZONE).date(), lead.phone, call_id, VIOLATIONS[obstacle]))
        self._log_attempt(lead, call_id, is_planted, "No Answer")

    def _log_attempt(self, lead: Person, call_id: str, was_dialed: bool, disposition: str) -> None:
        self.calls += was_dialed
        agent = f"agent-{self.calls % 5}"
        self._unreported_calls.append((lead.phone, self._timestamp(), call_id, agent, lead.state, "Yes" if was_dialed else "No", disposition))

    def receive_stop_text(self) -> None:
        [person] = self.population.sample(1)
        message = {"id": f"text-{self.today()}", "from": f"+1{person.phone}", "text": "STOP", "time": self._timestamp()}
        authorization = f"Basic {base64.b64encode(TEXT_SECRET.encode()).decode()}"
        self.server.api("POST", "/dnc/inbound/default/texts", [{"type": "message-received", "message": message}], authorization)
        self._record_request(person, "text")
        wait_for("the webhook shows the message", lambda: not any(it.get("waiting") for it in self.server.api("GET", "/dnc/webhooks")["webhooks"]))

    def import_call_log(self) -> None:
        """dnc must honor the requests in a log from when it has read them."""
        calls, self._unreported_calls = self._unreported_calls, []
        self._unreported_requests.clear()
        if calls:
            listed = {planted.call_id for planted in self.planted_calls if planted.violation != "outside_hours"}
            expected = "calls to a number that was LISTED" if any(call[2] in listed for call in calls) else None
            file = self.write(f"calls-{self.gate_requests}.csv", CALL_COLUMNS, calls)
            self.run("calls", "import", file, *self._call_log_flags, expected=expected)
            self._call_log_flags = ()
        for phone, called_at, *_, was_dialed, disposition in calls:
            self.reported_calls[datetime.fromisoformat(called_at).astimezone(OFFICE_ZONE).date()] += was_dialed == "Yes"
            if disposition in REQUESTS:
                self._record_request(self.population.people[phone], "disposition")

    def import_reassigned_answers(self) -> None:
        self.server.processes.run("reassigned", "export", f"--out=queries-{self.today()}")
        queries = [line.split(",") for file in (self._directory / f"queries-{self.today()}").iterdir() for line in file.read_text().split()]
        due = (self.population.people[phone] for phone, _ in sorted(queries))
        reassigned = self._random.choice([it for it in due if it.on_federal_list and not it.request and self._were_calls_covered(it)])
        self._queried_numbers = {phone for phone, _ in queries}
        reassigned.purchased_on = reassigned.consented_on = None
        answers = ((phone, day, "Yes" if phone == reassigned.phone else "No") for phone, day in queries)
        file = self.write("answers.csv", ["Phone Number", "Date of Consent", "Disconnected"], answers)
        self.run("reassigned", "import", file, f"--date={self.today()}", "--source=reseller")
        # The former owner's automatic payment. dnc rightly asks who has the number now.
        file = self.write("billing.csv", ["Phone", "Purchase Date"], [(reassigned.phone, self.today())])
        assert "confirm-owner" in self.server.processes.run("exempt", "import", file, "--source=billing", "--granted-by=billing").stdout
        self.scrub([reassigned])

    def _were_calls_covered(self, person: Person) -> bool:
        """Last month's `no` covers calls until the 16th. Any other call may have reached the number's new owner."""
        uncovered_from = self.today().replace(day=16) if person.phone in self._queried_numbers else date.min
        return all(attempt.date() < uncovered_from for attempt in person.attempts)

    def review_law_table(self) -> None:
        """Counsel reads the table shortly before it is a year old, and finds nothing to change."""
        table = self.server.api("GET", "/dnc/policies/law")
        if self.today() - date.fromisoformat(table["reviewed_on"]) > timedelta(350):
            (self._directory / "law.txt").write_text(table["text"].replace(f"reviewed | {table['reviewed_on']}", f"reviewed | {self.today()}"))
            self.run("policy", "import", "law.txt")

    def import_wrong_file_and_undo(self) -> None:
        file = self.write("leads.csv", ["Phone"], ([lead.phone] for lead in self.population.sample(50)))
        done = self.server.processes.run("suppress", "bulk-add", file, "--reason=CRM", "--added-by=manager")
        import_id = re.findall(r"dnc imports undo (\w+)", done.stderr + done.stdout)[0]
        self.server.processes.run("imports", "undo", import_id, "--reason=wrong file", "--undone-by=manager")

    def look_at_overview(self, is_after_outage: bool) -> None:
        """Records the findings and alerts. A crash or a restore rightly causes alerts, and a gap in the audit log."""
        for finding in self.server.findings():
            if finding["severity"] != "info" and not (is_after_outage and finding["code"] == "audit_records_missing"):
                self.fault(f"finding {finding['code']}", finding["message"])
        while self._outside.alerts:
            for problem in re.findall("^(?:- )?(?:New|Worse): (.*)", json.loads(self._outside.alerts.pop(0))["text"], re.MULTILINE):
                if not is_after_outage:
                    self.fault(f"alert: {first_words(problem)}", problem)

    def _record_request(self, person: Person, way: str) -> None:
        if person.request in (None, "disposition"):
            person.request, person.requested_at = way, self._timestamp()

    def _timestamp(self) -> str:
        """A time without milliseconds would stand for its whole second, in which a simulated shift has many events."""
        now = self.clock.now()
        return now.replace(microsecond=max(now.microsecond, 1_000)).isoformat(timespec="milliseconds")
