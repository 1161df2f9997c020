"""Measures the server's memory and disk once a week, and finds what keeps growing."""

from contextlib import suppress
from pathlib import Path
from statistics import median

from server import Server

MIB = 1 << 20
# The weeks in which caches and Raft logs fill, and the busy month.
WARM_UP_WEEKS = 12
# The most by which the median of the last quarter of the remaining weeks may exceed that of their first, in MiB.
LIMITS = {"memory": 32, "data": 32, "backups": 16}


def size_on_disk(directory: Path) -> int:
    total = 0
    for path in directory.rglob("*"):
        # The server deletes files meanwhile.
        with suppress(FileNotFoundError):
            status = path.stat()
            # RocksDB reserves space for its logs.
            total += min(status.st_size, status.st_blocks * 512)
    return total


class Growth:
    def __init__(self, server: Server, backup_location: Path) -> None:
        self._server = server
        [own] = backup_location.iterdir()
        self._directories = {"data": server.data, "backups": own / "backups", "audit": own / "audit"}
        self._weeks: list[dict[str, float]] = []

    def measure(self) -> dict[str, float]:
        """Returns the sizes in MiB."""
        sizes = {"memory": self._server.memory_bytes()} | {name: size_on_disk(path) for name, path in self._directories.items()}
        assert all(sizes.values()), sizes
        self._weeks.append({name: round(size / MIB, 1) for name, size in sizes.items()})
        return self._weeks[-1]

    def faults(self) -> list[str]:
        weeks = self._weeks[WARM_UP_WEEKS:]
        quarter = len(weeks) // 4
        if not quarter:
            return []
        growth = {name: median(it[name] for it in weeks[-quarter:]) - median(it[name] for it in weeks[:quarter]) for name in LIMITS}
        return [f"{name} grew by {mib:.1f} MiB" for name, mib in growth.items() if mib > LIMITS[name]]
