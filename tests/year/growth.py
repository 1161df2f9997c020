"""Measures the server's memory and disk once a week, and finds what keeps growing."""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from statistics import median

from bucket import Bucket
from server import Server

MIB = 1 << 20
# The weeks in which caches and Raft logs fill, and the busy month.
WARM_UP_WEEKS = 12
# In MiB per week. Each of the 7 backups has the history of imports. The stores also have their Raft logs, with every audit
# record and imported file, until a log reaches its limit of 256 MiB: that is still to be fixed.
MAX_GROWTH = {"memory": 1.0, "stores": 1.0, "backups": 1.0, "audit": 0.5}
# RocksDB's write-ahead logs grow until they are flushed, at 256 MiB for each of the 2 stores.
MAX_WRITE_AHEAD_MIB = 512


def total_size(paths: Iterable[Path]) -> int:
    total = 0
    for path in paths:
        # The server deletes files meanwhile.
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


class Growth:
    def __init__(self, server: Server, bucket: Bucket) -> None:
        self._server = server
        self._bucket = bucket
        self._weeks: list[dict[str, float]] = []

    def measure(self) -> dict[str, float]:
        """Returns the sizes in MiB."""
        files = list(self._server.data.rglob("*"))
        sizes = {
            "memory": self._server.memory_bytes(),
            # These two are parts of the memory, and have limits of their own.
            "block cache": self._server.gauge("dnc_node_block_cache_bytes"),
            "memtables": self._server.gauge("dnc_node_memtable_bytes"),
            "stores": total_size(file for file in files if file.suffix != ".log"),
            "write-ahead": total_size(file for file in files if file.suffix == ".log"),
            "backups": self._bucket.size("backups"),
            "audit": self._bucket.size("audit"),
        }
        assert all(sizes.values()) and sizes["write-ahead"] < MAX_WRITE_AHEAD_MIB * MIB, sizes
        self._weeks.append({name: round(size / MIB, 1) for name, size in sizes.items()})
        return self._weeks[-1]

    def faults(self) -> list[str]:
        """Compares the medians of the first and the last quarter of the weeks. A short run has too few."""
        weeks = self._weeks[WARM_UP_WEEKS:]
        quarter = len(weeks) // 4
        faults = []
        for name, limit in MAX_GROWTH.items() if quarter else ():
            first, last = (median(week[name] for week in part) for part in (weeks[:quarter], weeks[-quarter:]))
            if (rate := (last - first) / (len(weeks) - quarter)) > limit:
                faults.append(f"{name} grew by {rate:.2f} MiB per week")
        return faults
