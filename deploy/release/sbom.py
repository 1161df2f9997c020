"""Completes the CycloneDX SBOM of the crates on standard input with the binary's libraries that Cargo does not know."""

import json
import re
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]

# Each library's package type, name and license, and the file and pattern that give its version.
LIBRARIES = [
    ("generic", "rocksdb", "Apache-2.0", "Cargo.lock", r'name = "librocksdb-sys"\nversion = ".*\+(.*)"'),
    ("generic", "zig-libcxx", "Apache-2.0 WITH LLVM-exception", "deploy/release/zig.txt", r"ziglang==(\S+)"),
    ("generic", "rust-std", "MIT OR Apache-2.0", "rust-toolchain.toml", r'channel = "(.*)"'),
    ("npm", "lit-html", "BSD-3-Clause", "tests/console/package.json", r'"lit-html": "(.*)"'),
    ("npm", "uplot", "MIT", "tests/console/package.json", r'"uplot": "(.*)"'),
    ("npm", "rapidoc", "MIT", "router/transport/src/rest/docs_page/vendor/licenses.txt", r"RapiDoc (\S+)"),
]


def component(kind: str, name: str, license_expression: str, file: str, pattern: str) -> dict[str, object]:
    match = re.search(pattern, (ROOT / file).read_text())
    if not match:
        sys.exit(f"{file} does not have the version of {name}: update deploy/release/sbom.py")
    purl = f"pkg:{kind}/{name}@{match[1]}"
    return {"type": "library", "bom-ref": purl, "name": name, "version": match[1], "purl": purl, "licenses": [{"expression": license_expression}]}


if __name__ == "__main__":
    sbom = json.load(sys.stdin)
    sbom["components"] += [component(*library) for library in LIBRARIES]
    json.dump(sbom, sys.stdout, indent=2)
