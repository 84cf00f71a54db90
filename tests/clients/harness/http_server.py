"""A small threaded HTTP/1.1 server, on which the proxy and the scripted nodes are built."""

import contextlib
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass(frozen=True)
class Request:
    method: str
    target: str
    headers: Mapping[str, str]
    """Names are in lower case."""
    body: bytes

    def __str__(self) -> str:
        return f"{self.method} {self.target}"


@dataclass(frozen=True)
class Response:
    status: int
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes = b""
    missing_bytes: int = 0
    """Announces this many bytes more than the body has, and then closes the connection."""
    pause_s: float = 0
    """Sends the body byte by byte, with this pause before each."""


class Server:
    """Serves on a free loopback port until it is closed. If `answer` returns None, the connection is dropped."""

    def __init__(self, answer: Callable[[Request], Response | None]) -> None:
        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle(self) -> None:
                # Clients abandon attempts.
                with contextlib.suppress(ConnectionError):
                    super().handle()

            def log_message(self, *_: object) -> None:
                pass

            def read_body(self) -> bytes:
                if "Transfer-Encoding" not in self.headers:
                    return self.rfile.read(int(self.headers.get("Content-Length", 0)))
                body = b""
                while size := int(self.rfile.readline().strip() or b"0", 16):
                    body += self.rfile.read(size + 2)[:-2]
                self.rfile.readline()
                return body

            def serve(self) -> None:
                headers = {name.lower(): value for name, value in self.headers.items()}
                response = answer(Request(self.command, self.path, headers, self.read_body()))
                self.close_connection = response is None or response.missing_bytes > 0
                if response is None:
                    return
                self.send_response_only(response.status)
                for name, value in response.headers.items():
                    self.send_header(name, value)
                if response.status != 204:
                    self.send_header("Content-Length", str(len(response.body) + response.missing_bytes))
                self.end_headers()
                body = b"" if self.command == "HEAD" else response.body
                for part in [bytes([byte]) for byte in body] if response.pause_s else [body]:
                    time.sleep(response.pause_s)
                    self.wfile.write(part)

            do_GET = do_HEAD = do_PUT = do_POST = do_PATCH = do_DELETE = serve

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()
