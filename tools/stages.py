"""Groups the samples of a CPU profile by the stage of a check, and prints each stage's share.

Usage: perf script --no-inline --fields comm,ip,sym | python3 tools/stages.py

Record the profile with `perf record --call-graph dwarf,16384`, while a benchmark runs.
"""

import re
import sys
from collections import Counter

# A sample belongs to the first stage that matches its thread's name or any function in its stack. A deep stack lacks
# its outermost functions, so each pattern also names inner ones.
STAGES = {
    "idle": r"do_idle",
    "file checksums": r"FileDigest",
    "writing rows": r"dnc_scrub::(row_writer|sorter|format)",
    "reading rows": r"dnc_files::|dnc_scrub::",
    "proofs and archive": r"dnc_audit::archive|dnc_proof::(block|lanes|merkle|slot)",
    "building records": r"dnc_audit::",
    "Raft and RocksDB": r"\A\s*raft|rocksdb|openraft|dnc_consensus::(raft|storage|transport)|journal",
    "lookup": r"dnc_node::(service::check|shard::lookup|response)",
    "evaluation and response": r"dnc_read::|dnc_pipeline::|dnc_core::verdict",
    "TLS, HTTP/2 and TCP": r"rustls|ring::|aesni|h2::|hyper|tonic|dnc_(shortcut|tls|transport)|check_channel|tcp_",
    "scheduling and the rest": r"",
}


def stage_of(sample: str) -> str:
    return next(stage for stage, pattern in STAGES.items() if re.search(pattern, sample))


def main() -> None:
    counts = Counter(stage_of(sample) for sample in sys.stdin.read().split("\n\n") if sample.strip())
    del counts["idle"]
    for stage in filter(counts.get, STAGES):
        print(f"{counts[stage] / counts.total():4.0%}  {stage}")
    print(f"{counts.total()} samples")


if __name__ == "__main__":
    main()
