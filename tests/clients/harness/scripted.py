"""Imitations of nodes that answer from a script, as described in tests/clients/shared/retries.toml."""

import json
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Self
from urllib.parse import parse_qs, unquote, urlsplit

from .http_server import Request, Response, Server

JSON = {"Content-Type": "application/json"}

# Longer than a client waits before it checks a node's health.
SLOW_RESPONSE_S = 2.0

# Shorter than any timeout of a client, which the pauses of one body exceed together.
TRICKLE_PAUSE_S = 0.3

# The HTTP status and the retry advice of the codes that scripts use.
PROBLEMS = {
    "CLOCK_UNAVAILABLE": (503, "after"),
    "CONTAINER_NOT_FOUND": (404, "never"),
    "CONTROL_UNAVAILABLE": (503, "after"),
    "DEADLINE_EXCEEDED": (504, "never"),
    "DOCUMENT_NOT_FOUND": (404, "never"),
    "FORMING": (503, "after"),
    "FROM_A_LATER_RELEASE": (409, "never"),
    "INVALID_ARGUMENT": (400, "never"),
    "NOT_LEADER": (503, "elsewhere"),
    "NO_QUORUM": (503, "elsewhere"),
    "OUTCOME_UNKNOWN": (504, "ask"),
    "OVERLOADED": (429, "after"),
    "PERMISSION_DENIED": (403, "never"),
    "QUERY_DYNAMIC": (422, "never"),
    "QUERY_LIMIT": (422, "never"),
    "REFUSED": (409, "never"),
    "SHARD_UNAVAILABLE": (503, "after"),
    "SHUTTING_DOWN": (503, "elsewhere"),
    "STANDBY": (503, "never"),
    "TOO_LARGE": (413, "never"),
    "TXN_ABORTED": (409, "transaction"),
    "TXN_CONFLICT": (409, "transaction"),
    "TXN_NOT_FOUND": (404, "never"),
    "UNAUTHENTICATED": (401, "never"),
    "UNIQUE_VIOLATION": (409, "never"),
    "VERSION_CONFLICT": (412, "never"),
    "WRONG_CLUSTER": (503, "never"),
}

DOCUMENT = {
    "version": "7",
    "createdMs": 1,
    "modifiedMs": 1,
    "bytes": 4,
    "nodes": 1,
    "contentHash": "0" * 16,
    "shard": 0,
}
SUMMARY = {
    "items": 1,
    "truncated": False,
    "elapsedUs": 1,
    "documentsChanged": 0,
    "shardsQueried": 1,
    "shardsTotal": 1,
    "missingShards": [],
    "shards": [],
}
TRANSACTION = {
    "id": "t1@node1",
    "node": "node1",
    "isolation": "snapshot",
    "readOnly": False,
    "startTimestamp": "5",
    "timeoutMs": 60000,
    "ageMs": 1,
    "writes": 0,
    "locks": 0,
    "shards": [],
    "stuck": False,
}


@dataclass(frozen=True)
class Received:
    node: int
    route: str
    request: Request
    arrived_s: float


def _route(request: Request) -> str:
    path = unquote(urlsplit(request.target).path)
    if path.startswith("/v1/transactions/"):
        return {"POST": "commit", "DELETE": "rollback", "GET": "settle"}[request.method]
    if "/documents/" in path:
        return request.method.lower()
    if "/metadata/" in path:
        return "metadata"
    return {"/v1/transactions": "begin", "/v1/containers/c": "container"}.get(path, path.rpartition("/")[2])


def option(request: Request, name: str) -> object:
    """The value of a URL parameter, or of the member of a JSON body with that name."""
    if values := parse_qs(urlsplit(request.target).query).get(name):
        return values[0]
    return json.loads(request.body).get(name) if request.body.startswith(b"{") else None


def _json(status: int, value: object) -> Response:
    return Response(status, JSON, json.dumps(value).encode())


def _result(request: Request, ending: Mapping[str, object] | None) -> Response:
    item = {"kind": "xs:integer", "text": "1"}
    if "ndjson" not in request.headers.get("accept", ""):
        return _json(200, {"items": [item], **(ending or {})})
    lines = "".join(f"{json.dumps(line)}\n" for line in (item, ending) if line)
    return Response(200, {"Content-Type": "application/x-ndjson"}, lines.encode())


def _success(route: str, request: Request, state: str, home: object = None) -> Response:
    located = {} if home is None else {"home": home}
    is_stale = option(request, "consistency") == "stale"
    match route:
        case "get":
            headers = {"Content-Type": "application/xml", "ETag": '"7"', "Phoenixml-Document": json.dumps(DOCUMENT)}
            return Response(200, headers | ({"Phoenixml-Stale-Ms": "5"} if is_stale else {}), b"<a/>")
        case "metadata":
            return Response(200, JSON | {"Phoenixml-Document": json.dumps(DOCUMENT)}, b"{}")
        case "container":
            return _json(200, {"name": "c", "createdMs": 1, "preserveWhitespace": True, "indexes": []})
        case "put":
            return _json(200, {"container": "c", "name": "a.xml", **DOCUMENT})
        case "patch":
            return Response(204, {"ETag": '"7"'})
        case "delete":
            return _json(200, {"deleted": True})
        case "health":
            return _json(200, {"status": "healthy"})
        case "query" if is_stale:
            read = {"consistency": "stale", "timestamp": "5", "staleMs": 5}
            return _result(request, {"summary": {**SUMMARY, "read": read, **located}})
        case "query" | "update":
            return _result(request, {"summary": SUMMARY | located})
        case "begin":
            return _json(201, {**TRANSACTION, "state": "open"})
        case "commit":
            return _json(200, {"commitTimestamp": "7", "documents": 1, "shards": 1, **located})
        case "rollback":
            return _json(200, {"rolledBack": True})
        case "settle":
            timestamp = {"commitTimestamp": "7"} if state == "committed" else {}
            return _json(200, {**TRANSACTION, "state": state, **timestamp})
    raise ValueError(f"no scripted success for {request}")


class ScriptedNodes:
    """Three nodes that share one script. A route's last answer is repeated, and a route without answers succeeds."""

    def __init__(self, script: Mapping[str, Sequence[str]]) -> None:
        self.script = {route: list(answers) for route, answers in script.items()}
        self._stopped: set[int] = set()
        self._closing = threading.Event()
        self._lock = threading.Lock()
        self._servers = [Server(partial(self._answer, node)) for node in range(3)]
        self.addresses = [server.address for server in self._servers]
        self.received: list[Received] = []
        """Every request that a node executed, except health checks and discovery."""
        self.seen: list[Received] = []
        """Every request."""
        self.advertised = list(self.addresses)
        """The data nodes in the topology."""
        self.shards: list[tuple[int, int, int]] = []
        """The first hash, the last hash and the leader of each shard in the topology."""
        self.original_names: dict[str, str] = {}
        self.compact_containers: list[str] = []
        self.home: object = None
        """The member `home` of successful queries, updates and commits."""
        self.release = threading.Event()
        """Lets held answers go."""
        self.incarnations = ["ours"] * 3
        self.sites: dict[int, dict[str, object]] = {}
        """The member `site` of a node's topology. A standby refuses all requests but stale reads."""
        self.requires_login = False
        self.keeps_connections = True
        self.frozen: set[int] = set()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._closing.set()
        self.release.set()
        closers = [threading.Thread(target=server.close) for server in self._servers]
        for closer in closers:
            closer.start()
        for closer in closers:
            closer.join()

    def stop(self, node: int) -> None:
        """Makes the node refuse connections and further requests. It finishes those in progress."""
        self._stopped.add(node)
        self._servers[node].close()

    def _answer(self, node: int, request: Request) -> Response | None:
        if node in self._stopped:
            return None
        route = _route(request)
        answer = self._next_answer(Received(node, route, request, time.monotonic()))
        if answer == "freeze":
            self.frozen.add(node)
        if node in self.frozen or answer == "hang":
            self._closing.wait()
            return None
        response = self._perform(answer, node, route, request)
        if response is None or answer.startswith("status"):
            return response
        closing = {} if self.keeps_connections else {"Connection": "close"}
        return replace(response, headers={**response.headers, **closing, "Phoenixml-Cluster": self.incarnations[node]})

    def _next_answer(self, received: Received) -> str:
        self.seen.append(received)
        headers = received.request.headers
        incarnation = self.incarnations[received.node]
        if received.route == "health":
            return "ok"
        if headers.get("phoenixml-cluster", incarnation) != incarnation:
            return "WRONG_CLUSTER"
        if self.requires_login and "authorization" not in headers:
            return "UNAUTHENTICATED"
        is_standby = self.sites.get(received.node, {}).get("standby")
        if is_standby and received.route != "topology" and option(received.request, "consistency") != "stale":
            return "STANDBY changing=false"
        with self._lock:
            if received.route != "topology":
                self.received.append(received)
            answers = self.script.get(received.route, ["ok"])
            return answers.pop(0) if len(answers) > 1 else answers[0]

    def _perform(self, answer: str, node: int, route: str, request: Request) -> Response | None:
        match answer.split():
            case ["ok"] if route == "topology":
                return _json(200, self._topology(node))
            case ["ok"]:
                return _success(route, request, "committed", self.home)
            case ["empty"]:
                return _json(200, {"commitTimestamp": "7", "documents": 0, "shards": 0})
            case ["held", *rest]:
                self.release.wait()
                return self._perform(" ".join(rest) or "drop", node, route, request)
            case ["id", transaction_id]:
                return _json(201, {**TRANSACTION, "id": transaction_id, "state": "open"})
            case ["document", media_type, content]:
                headers = {**_success(route, request, "committed").headers, "Content-Type": media_type}
                return Response(200, headers, content.encode())
            case ["minority"]:
                is_stale = option(request, "consistency") == "stale"
                return self._perform("ok" if is_stale else "NO_QUORUM answering=a silent=b,c", node, route, request)
            case ["via", *rest]:
                relayed = self._perform(" ".join(rest), node, route, request)
                return relayed and replace(relayed, headers={**relayed.headers, "Via": "1.1 proxy"})
            case ["omitted", changed]:
                response = _result(request, {"summary": {**SUMMARY, "documentsChanged": int(changed)}})
                return replace(response, headers={**response.headers, "Phoenixml-Result-Omitted": "true"})
            case ["state", state]:
                return _success(route, request, state)
            case ["slow"]:
                self._closing.wait(SLOW_RESPONSE_S)
                return _success(route, request, "committed")
            case ["stopping"]:
                self.stop(node)
                return self._perform("slow", node, route, request)
            case ["trickle"]:
                return replace(_success(route, request, "committed"), pause_s=TRICKLE_PAUSE_S)
            case ["drop"]:
                return None
            case ["cut"]:
                whole = _success(route, request, "committed")
                return Response(whole.status, whole.headers, whole.body[:2], missing_bytes=len(whole.body) - 2)
            case ["no-summary"]:
                return _result(request, None)
            case ["status", status]:
                return Response(int(status), {"Content-Type": "text/html"}, b"<h1>From a proxy</h1>")
            case ["late", code]:
                return _result(request, {"error": self._problem(node, code, [])})
            case [code, *details]:
                problem = self._problem(node, code, details)
                headers = {"Content-Type": "application/problem+json"}
                return Response(problem["status"], headers, json.dumps(problem).encode())
        raise ValueError(answer)

    def _topology(self, node: int) -> dict[str, Any]:
        nodes = [{"name": address, "clientAddress": address, "data": True} for address in self.advertised]
        shards = [
            {"hashFirst": str(first), "hashLast": str(last), "replicas": self.addresses, "leader": self.addresses[at]}
            for first, last, at in self.shards
        ]
        cluster = {"clusterId": "c", "incarnation": self.incarnations[node], "epoch": 1, "formed": True}
        placement = {"originalNames": self.original_names, "compactContainers": self.compact_containers}
        return {**cluster, "nodes": nodes, "shards": shards, "site": self.sites.get(node), **placement}

    def _problem(self, node: int, code: str, details: Sequence[str]) -> dict[str, Any]:
        status, retry = PROBLEMS[code]
        metadata = dict(detail.split("=") for detail in details)
        if "leader_address" in metadata:
            metadata["leader_address"] = self.addresses[(node + int(metadata["leader_address"])) % 3]
        detail = metadata.pop("detail", "scripted")
        problem = {"type": f"urn:phoenixmldb:error:{code}", "title": code, "status": status, "detail": detail}
        return (
            problem
            | {"code": code, "retry": retry, "metadata": metadata}
            | ({"retryAfterMs": int(metadata.get("retry_after_ms", 20))} if retry == "after" else {})
        )
