"""A proxy for one node that loses chosen requests, or their responses after the node has executed them."""

import http.client
import json
import re
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from typing import Self

from .http_server import Request, Response, Server
from .scripted import PROBLEMS

HOP_BY_HOP_HEADERS = {"connection", "content-length", "expect", "transfer-encoding"}


@dataclass
class Loss:
    pattern: str
    forwards: bool
    afterwards: Callable[[], object]
    has_happened: bool = False
    replacement: Response | None = None


class LossyProxy:
    def __init__(self, node_address: str) -> None:
        self.node_address = node_address
        self.requests: list[Request] = []
        self.aliases: dict[str, str] = {}
        """Addresses to replace in JSON responses, so that a topology names the proxies instead of their nodes."""
        self._losses: list[Loss] = []
        self._server = Server(self._answer)
        self.address = self._server.address
        self.url = f"http://{self.address}"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._server.close()

    def lose_response(self, pattern: str, afterwards: Callable[[], object] = lambda: None) -> Loss:
        """Forwards the next request whose "METHOD target" matches, runs `afterwards`, and drops the connection."""
        self._losses.append(Loss(pattern, True, afterwards))
        return self._losses[-1]

    def repeat(self, pattern: str, code: str) -> Loss:
        """Forwards the next matching request, but answers as another node would that has failed a repetition of it."""
        status, retry = PROBLEMS[code]
        problem = {"status": status, "code": code, "detail": "the repetition failed", "retry": retry, "metadata": {}}
        response = Response(status, {"Content-Type": "application/problem+json"}, json.dumps(problem).encode())
        self._losses.append(Loss(pattern, True, lambda: None, replacement=response))
        return self._losses[-1]

    def lose_request(self, pattern: str) -> Loss:
        """Drops the connection of the next matching request without forwarding it."""
        self._losses.append(Loss(pattern, False, lambda: None))
        return self._losses[-1]

    def _answer(self, request: Request) -> Response | None:
        self.requests.append(request)
        pending = (loss for loss in self._losses if not loss.has_happened)
        loss = next((loss for loss in pending if re.search(loss.pattern, str(request))), None)
        if loss is None:
            return self._forward(request)
        loss.has_happened = True
        if loss.forwards:
            self._forward(request)
        loss.afterwards()
        return loss.replacement

    def _forward(self, request: Request) -> Response:
        headers = {name: value for name, value in request.headers.items() if name not in HOP_BY_HOP_HEADERS}
        try:
            with closing(http.client.HTTPConnection(self.node_address, timeout=60)) as connection:
                connection.request(request.method, request.target, request.body or None, headers)
                response = connection.getresponse()
                kept = {name: value for name, value in response.getheaders() if name.lower() not in HOP_BY_HOP_HEADERS}
                body = response.read()
                for address, alias in self.aliases.items():
                    body = body.replace(f'"{address}"'.encode(), f'"{alias}"'.encode())
                return Response(response.status, kept, body)
        except (OSError, http.client.HTTPException):
            return Response(502)
