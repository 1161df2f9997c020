#!/usr/bin/env python3
"""Verifies an audit log proof with only the Python standard library. This is a second implementation of docs/audit/format.md.

    deploy/verify_proof.py PROOF PUBLIC_KEY

PROOF is the proof file. PUBLIC_KEY is the text of the public key from `dnc audit status`, not a file name.
If the proof is valid, prints each record and exits with 0. Otherwise, exits with 1.
"""

import json
import sys
from base64 import b64decode
from functools import cache
from hashlib import sha256, sha512
from pathlib import Path
from typing import Any

# Ed25519, RFC 8032: the field, the order of the base point, and the curve's constant.
P = 2**255 - 19
ORDER = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P

Point = tuple[int, int]


def require(holds: bool, what: str) -> None:
    if not holds:
        sys.exit(f"the proof is NOT valid: {what}")


def add(a: Point, b: Point) -> Point:
    both = D * a[0] * b[0] * a[1] * b[1]
    return (a[0] * b[1] + b[0] * a[1]) * pow(1 + both, -1, P) % P, (a[1] * b[1] + a[0] * b[0]) * pow(1 - both, -1, P) % P


def times(factor: int, base: Point) -> Point:
    result = (0, 1)
    for bit in bin(factor)[2:]:
        result = add(result, result)
        if bit == "1":
            result = add(result, base)
    return result


def point(encoded: int) -> Point:
    sign, y = divmod(encoded, 2**255)
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    if x * x % P != square:
        x = x * pow(2, (P - 1) // 4, P) % P
    require(x * x % P == square, "a point is not on the curve")
    return (x if x % 2 == sign else P - x), y


@cache
def is_signed(key: bytes, message: bytes, signature: bytes) -> bool:
    a, r, s = (int.from_bytes(part, "little") for part in (key, signature[:32], signature[32:]))
    h = int.from_bytes(sha512(signature[:32] + key + message).digest(), "little") % ORDER
    return s < ORDER and times(s, point(4 * pow(5, -1, P) % P)) == add(point(r), times(h, point(a)))


def root(leaf: bytes, index: int, size: int, path: list[str]) -> bytes:
    """The root that an inclusion path leads to, RFC 6962."""
    require(0 <= index < size and (size == 1) == (not path), "an inclusion path does not match its tree")
    if size == 1:
        return sha256(b"\0" + leaf).digest()
    left, other = 1 << ((size - 1).bit_length() - 1), b64decode(path[-1])
    if index < left:
        return sha256(b"\1" + root(leaf, index, left, path[:-1]) + other).digest()
    return sha256(b"\1" + other + root(leaf, index - left, size - left, path[:-1])).digest()


def verify(proof: dict[str, Any], public_key: str) -> dict[str, Any]:
    require(proof["format"] == "dnc-proof/1", "its format is not dnc-proof/1")
    name, _, key = public_key.strip().split("+", 2)
    body, lines = proof["checkpoint"].split("\n\n", 1)
    origin, size, log_root = body.split("\n")[:3]
    signatures = [b64decode(line.split(" ")[2])[4:] for line in lines.splitlines() if line.split(" ")[1] == name]
    signed = any(is_signed(b64decode(key)[1:], f"{body}\n".encode(), signature) for signature in signatures)
    require(origin == name and signed, "the checkpoint is not signed by this key")

    entry = json.loads(proof["entry"])
    in_log = root(proof["entry"].encode(), proof["index"], int(size), proof["log_path"]) == b64decode(log_root)
    require(in_log and entry["type"] == "block", "the block is not in the log")

    salt, (outcome, context) = b64decode(proof["salt"]), (sha256(proof[fact].encode()).digest() for fact in ("outcome", "context"))
    number, at_ms, micros = (proof[field].to_bytes(width, "big") for field, width in (("number", 8), ("at_ms", 8), ("micros", 4)))
    leaf = salt + number + outcome + context + at_ms + micros + proof["id"].encode()
    in_block = root(leaf, proof["row"], entry["records"], proof["block_path"]) == b64decode(entry["root"])
    require(in_block and len(salt) == 16, "the record is not in its block")

    record = {field: proof[field] for field in ("number", "at_ms", "id")}
    return {"tenant": entry["tenant"], **record, **json.loads(proof["context"]), **json.loads(proof["outcome"])}


def main(file: str, public_key: str) -> None:
    content = json.loads(Path(file).read_text(encoding="utf-8-sig"))
    proofs = content["proofs"] if content["format"] == "dnc-proofs/1" else [content]
    require(len(proofs) > 0, "it has no records")
    print("\n".join([json.dumps(verify(proof, public_key)) for proof in proofs]))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2])
