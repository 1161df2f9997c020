"""The alerts of `dnc server`."""

from harness import wait_for
from outside import Outside


def test_an_acknowledged_warning_is_sent_again_when_it_returns(server, stack):
    server.start()
    outside = stack.enter_context(Outside())
    server.api("PUT", "/cluster/alerts", {"webhook_url": f"{outside.url}/alerts", "console_url": server.url})
    [finding] = [finding for finding in server.findings() if finding["code"] == "backup_on_same_disk"]

    def count_after_round():
        server.finish_background_work()
        return sum("New: Backups are not safe yet" in alert for alert in outside.alerts)

    def acknowledge(reason):
        server.api("PUT", f"/cluster/findings/{finding['id']}/acknowledgment", {"reason": reason})

    wait_for("it is sent", lambda: count_after_round() == 1)
    acknowledge("a bucket is ordered")
    assert [count_after_round() for _ in range(3)] == [1, 1, 1]
    acknowledge("")
    wait_for("it is sent again", lambda: count_after_round() == 2)
