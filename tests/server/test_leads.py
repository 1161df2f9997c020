"""Lead lists in use on `dnc server`, across days and across the loss of its disk."""

import shutil
from datetime import timedelta

from harness import wait_for

LISTED, FIRST, SECOND, THIRD = "2015550100", "2015550121", "2015550122", "2015550123"


def use_leads(server, tmp_path):
    server.api("PATCH", "/dnc/policies", {"hours": "off", "state_rules": "off"})
    server.processes.import_list(LISTED)
    (tmp_path / "leads.csv").write_text("\n".join(["phone", LISTED, FIRST, SECOND, THIRD]))
    server.processes.run("scrub", "leads.csv", "--out=out", "--brand=solar", "--in-use")


def opt_out(server, number):
    server.api("POST", "/dnc/suppression", {"phone_number": number, "reason": "asked", "added_by": "agent-7"})


def download(server, tmp_path, kind):
    server.processes.run("leads", kind, "numbers.txt")
    return (tmp_path / "numbers.txt").read_text().split()


def stored_files(directory):
    return sorted(path.name for path in directory.glob("leads/*/*"))


def test_a_list_is_checked_daily_and_an_expired_or_lost_one_is_a_finding(server, clock, tmp_path):
    def rechecks():
        records = server.api("GET", "/dnc/history?kind=scrub")["records"]
        return sum(record["source"] == "recheck" for record in records)

    def wait_for_finding(code):
        wait_for(code, lambda: server.finish_background_work() or code in [it["code"] for it in server.findings()])

    server.start()
    use_leads(server, tmp_path)
    assert rechecks() == 1
    server.skip_to(clock.now() + timedelta(hours=25))
    wait_for("the daily check has run", lambda: server.finish_background_work() or rechecks() == 2)
    assert not [it for it in server.findings() if it["code"].startswith("lead")]

    server.skip_to(clock.now() + timedelta(days=32))
    wait_for_finding("leads_to_pause")
    assert (download(server, tmp_path, "unknown"), download(server, tmp_path, "blocked")) == ([FIRST, SECOND, THIRD], [])

    server.processes.stop("server")
    shutil.rmtree(server.data / "leads")
    shutil.rmtree(server.data / "scrubs" / "leads")
    server.start()
    wait_for_finding("lead_list_unchecked")


def test_a_restore_on_a_new_disk_keeps_the_lists_and_their_confirmations(server, clock, tmp_path):
    server.start()
    use_leads(server, tmp_path)
    other_disk = tmp_path / "other-disk"
    other_disk.mkdir()
    server.move_to({"location": str(other_disk)})
    [location] = other_disk.iterdir()
    opt_out(server, FIRST)
    assert download(server, tmp_path, "blocked") == [FIRST]
    server.processes.run("leads", "confirm", "1")
    opt_out(server, SECOND)
    assert download(server, tmp_path, "blocked") == [SECOND]
    recovery_file, now = server.api("POST", "/cluster/server/recovery-file")["content"], clock.now()
    wait_for("the lists are copied", lambda: stored_files(location) == stored_files(server.data / "scrubs"))
    wait_for("backups are current", lambda: server.is_backed_up_to(now))

    server.processes.kill("server")
    shutil.rmtree(server.data)
    server.start()
    token, starts = server.setup_token(), server.starts()
    server.api("POST", "/setup", {"token": token, "recovery_file": recovery_file})
    server.wait_for_start(starts)
    wait_for("the server is restored", lambda: server.api("POST", "/setup", {"token": token})["state"] != "restoring")
    server.api("POST", "/cluster/backups/take-over")
    opt_out(server, THIRD)
    assert download(server, tmp_path, "blocked") == [SECOND, THIRD]
    [lead_list] = server.api("GET", "/dnc/leads/lists")["lists"]
    assert (lead_list["state"], lead_list["brand"], lead_list["confirmed"]) == ("current", "solar", 1)


def test_lists_that_cannot_be_backed_up_are_a_finding_until_they_can(server, tmp_path):
    def is_failing():
        return any(it["code"] == "backup_failing" and "lead lists" in it["message"] for it in server.findings())

    server.start()
    other_disk = tmp_path / "other-disk"
    other_disk.mkdir()
    server.move_to({"location": str(other_disk)})
    [location] = other_disk.iterdir()
    (location / "leads").touch()
    use_leads(server, tmp_path)
    wait_for("the failure is a finding", is_failing)
    assert "lead lists" in " ".join(server.api("GET", "/cluster/backups/status")["problems"])
    (location / "leads").unlink()
    wait_for("the finding is gone", lambda: not is_failing())
    assert stored_files(location) == stored_files(server.data / "scrubs")
