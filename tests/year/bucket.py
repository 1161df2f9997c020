"""A mock of an S3 bucket, in memory and on the simulated clock. It checks the ID of the key, but no signature."""

import re
from collections import Counter
from collections.abc import Callable
from datetime import datetime
from email.utils import format_datetime
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit

from mock_server import MockServer, QuietHandler


class StoredObject(NamedTuple):
    content: bytes
    modified: datetime


class Bucket(MockServer):
    def __init__(self, now: Callable[[], datetime]) -> None:
        super().__init__(Handler)
        self.now = now
        self.key_id = "first-key"
        # Gets each request's operation and object name. If it returns True, the request fails with 503.
        self.fails: Callable[[str, str], bool] = lambda operation, name: False
        self.objects: dict[str, StoredObject] = {}
        self.parts: dict[str, dict[int, bytes]] = {}
        self.requests: Counter[str] = Counter()

    def key(self) -> dict[str, str]:
        return {"access_key_id": self.key_id, "secret_access_key": "made-up"}

    def location(self) -> dict[str, str]:
        """The request that moves a server's backups here."""
        return {"location": "s3://bucket/dnc", "endpoint": self.url} | self.key()

    def size(self, directory: str) -> int:
        return sum(len(stored.content) for name, stored in self.objects.copy().items() if f"/{directory}/" in name)

    def listing(self, prefix: str, delimiter: str) -> str:
        entries = {}
        for name, stored in sorted(item for item in self.objects.copy().items() if item[0].startswith(prefix)):
            if delimiter and delimiter in name[len(prefix) :]:
                directory = name[: name.index(delimiter, len(prefix)) + 1]
                entries[directory] = f"<CommonPrefixes><Prefix>{directory}</Prefix></CommonPrefixes>"
            else:
                details = f"<Size>{len(stored.content)}</Size><LastModified>{stored.modified:%FT%T}.000Z</LastModified>"
                entries[name] = f"<Contents><Key>{name}</Key>{details}</Contents>"
        return f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(sorted(entries.values()))}</ListBucketResult>"

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A server that is killed resets its connections."""


class Handler(QuietHandler):
    server: Bucket
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle_request(self) -> None:
        url, bucket = urlsplit(self.path), self.server
        name, query = unquote(url.path).removeprefix("/bucket").lstrip("/"), dict(parse_qsl(url.query, keep_blank_values=True))
        length = int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        operation = "LIST" if "list-type" in query else self.command
        bucket.requests[operation] += 1
        if len(body) < length or bucket.fails(operation, name):
            self.respond(503)
        elif f"Credential={bucket.key_id}/" not in self.headers.get("authorization", ""):
            self.respond(403, b"<Error><Code>InvalidAccessKeyId</Code></Error>")
        elif operation == "LIST":
            self.respond(200, bucket.listing(query.get("prefix", ""), query.get("delimiter", "")).encode())
        elif operation in ("GET", "HEAD"):
            self.read(name)
        else:
            self.change(name, query, body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_request

    def read(self, name: str) -> None:
        stored = self.server.objects.get(name)
        if stored is None:
            return self.respond(404, b"<Error><Code>NoSuchKey</Code></Error>")
        headers, size = {"last-modified": format_datetime(stored.modified, usegmt=True)}, len(stored.content)
        if match := re.fullmatch(r"bytes=(\d+)-(\d*)", self.headers.get("range", "")):
            first, last = int(match[1]), min(int(match[2] or size), size - 1)
            return self.respond(206, stored.content[first : last + 1], headers | {"content-range": f"bytes {first}-{last}/{size}"})
        return self.respond(200, stored.content, headers)

    def change(self, name: str, query: dict[str, str], body: bytes) -> None:
        bucket, result = self.server, b""
        if "uploads" in query:
            bucket.parts[name] = {}
            result = b"<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
        elif "partNumber" in query:
            bucket.parts[name][int(query["partNumber"])] = body
        elif "delete" in query:
            names = re.findall("<Key>(.*?)</Key>", body.decode())
            for deleted in names:
                bucket.objects.pop(deleted, None)
            result = f"<DeleteResult>{''.join(f'<Deleted><Key>{it}</Key></Deleted>' for it in names)}</DeleteResult>".encode()
        elif self.command == "DELETE":
            (bucket.parts if "uploadId" in query else bucket.objects).pop(name, None)
            return self.respond(204)
        elif self.headers.get("if-none-match") == "*" and name in bucket.objects:
            return self.respond(412)
        else:
            if "uploadId" in query:
                body = b"".join(part for _, part in sorted(bucket.parts.pop(name).items()))
                result = b"<CompleteMultipartUploadResult><ETag>1</ETag></CompleteMultipartUploadResult>"
            bucket.objects[name] = StoredObject(body, bucket.now())
        return self.respond(200, result)

    def respond(self, status: int, body: bytes = b"", headers: dict[str, str] | None = None) -> None:
        self.send_response(status)
        for name, value in ({"content-length": str(len(body)), "etag": '"1"'} | (headers or {})).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)
