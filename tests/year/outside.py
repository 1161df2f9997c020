"""Mocks of what is outside the office: the FTC's SOAP download service, and the chat that receives alerts."""

import base64
import io
import re
import zipfile
from datetime import date

from mock_server import MockServer, QuietHandler

NAMESPACE = "https://telemarketing.donotcall.gov/DownloadSvc/"


class Outside(MockServer):
    def __init__(self) -> None:
        super().__init__(Handler)
        self.alerts: list[str] = []
        # Today's files by URL. Each is served once, and is then None.
        self.files: dict[str, bytes | None] = {}

    def publish(self, day: date, lists: dict[str, list[str]]) -> None:
        """Replaces the FTC's files with a full list for each area code."""
        files: dict[str, bytes | None] = {}
        for area_code, numbers in lists.items():
            name = f"{day.year}-{day.month}-{day.day}_{area_code}_1B4E28BA.txt"
            content = io.BytesIO()
            with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
                archive.writestr(name, "".join(f"{area_code},{number[3:]}\n" for number in sorted(numbers)))
            files[f"{self.url}/full/{name}.zip"] = content.getvalue()
        self.files = files

    def soap_result(self, operation: str, request: str) -> str:
        if operation == "Login":
            return "<code>LoginOK</code><value>token</value>"
        if operation == "GetURLS":
            entries = (url if content else f"{url.split('_')[1]}: Already downloaded today." for url, content in self.files.items())
            return "".join(f"<string>{entry}</string>" for entry in entries)
        [url] = re.findall("<fileUrl>(.*?)</fileUrl>", request)
        content = self.files[url]
        self.files[url] = None
        if content is None:
            return "<code>AlreadyDownloadedToday</code><value></value>"
        return f"<code>DownloadOK</code><value>{base64.b64encode(content).decode()}</value>"


class Handler(QuietHandler):
    server: Outside

    def do_POST(self) -> None:
        request = self.rfile.read(int(self.headers["content-length"])).decode()
        response = ""
        if self.path == "/alerts":
            self.server.alerts.append(request)
        else:
            operation = self.headers["soapaction"].strip('"').removeprefix(NAMESPACE)
            response = (
                '<soap:Envelope xmlns:soap="http://schemas.xmlsoap.org/soap/envelope/"><soap:Body>'
                f'<{operation}Response xmlns="{NAMESPACE}"><{operation}Result>{self.server.soap_result(operation, request)}'
                f"</{operation}Result></{operation}Response></soap:Body></soap:Envelope>"
            )
        self.send_response(200)
        self.send_header("content-type", "text/xml; charset=utf-8")
        self.send_header("content-length", str(len(response)))
        self.end_headers()
        self.wfile.write(response.encode())
