#!/usr/bin/env python3
"""Compares the latency of a stored page with that of the same query through /v1/query.

Usage: tests/bench/endpoints.py BINARIES

It starts a standalone database on the loopback interface, with the binaries in that directory, and prints JSON.
"""

import http.client
import json
import os
import statistics
import sys
import time
from pathlib import Path
from urllib.parse import urlencode

ROOT = Path(__file__).resolve().parents[2]
DOCUMENTS = 1_000
ROUNDS = 10
REQUESTS_PER_ROUND = 200

VIEW = """module namespace view = "urn:bench:view";
declare function view:page($id as xs:string) {
  let $letter := doc("bench-letters/" || $id || ".xml")/letter
  return <html><body><h1>{ string($letter/title) }</h1>{ $letter/p ! <p>{ string() }</p> }</body></html>
};"""
FUNCTION = """declare %rest:GET %rest:path("/function/{$id}") %output:method("html")
function view:route($id as xs:string) { view:page($id) };"""
QUERY = """import module namespace view = "urn:bench:view"; declare option output:method "html";
declare option rest:path "/module/{$id}"; declare variable $id as xs:string external; view:page($id)"""


def send(connection: http.client.HTTPConnection, method: str, path: str, body: str | None = None) -> bytes:
    connection.request(method, path, body, {"Content-Type": "application/json"} if body else {})
    response = connection.getresponse()
    content = response.read()
    if response.status != 200:
        sys.exit(f"{method} {path}: {response.status} {content!r}")
    return content


def url(form: str, number: int) -> str:
    if form == "query":
        return "/v1/query?" + urlencode({"query": QUERY, "var.id": number})
    return f"/app/bench/{form}/{number}"


def measure(connection: http.client.HTTPConnection) -> dict[str, float]:
    files = {"application.json": '{"path": "/bench"}', "view.xqm": VIEW + FUNCTION, "bench-page.xq": QUERY}
    for number in range(DOCUMENTS):
        paragraphs = f"<p>{'A line of the letter. ' * 10}</p>" * 10
        files[f"data/bench-letters/{number}.xml"] = f"<letter><title>Letter {number}</title>{paragraphs}</letter>"
    deployment = {"files": [{"path": path, "text": text} for path, text in files.items()]}
    send(connection, "PUT", "/v1/applications/bench", json.dumps(deployment))

    urls = {form: [url(form, number) for number in range(DOCUMENTS)] for form in ("query", "function", "module")}
    for pages in zip(*urls.values(), strict=True):
        if len({send(connection, "GET", page).strip() for page in pages}) != 1:
            sys.exit(f"these differ: {pages}")
    means_us: dict[str, list[float]] = {form: [] for form in urls}
    for round_number in range(ROUNDS):
        first = round_number * REQUESTS_PER_ROUND % DOCUMENTS
        for form, pages_of_form in urls.items():
            began = time.perf_counter()
            for page in pages_of_form[first : first + REQUESTS_PER_ROUND]:
                send(connection, "GET", page)
            means_us[form].append((time.perf_counter() - began) / REQUESTS_PER_ROUND * 1e6)
    return {form: statistics.mean(means) for form, means in means_us.items()}


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    os.environ["PHOENIXMLDB_BIN"] = str(Path(sys.argv[1]).resolve())
    sys.path.insert(0, str(ROOT / "tests/clients"))
    from harness import Cluster

    with Cluster(1, shards=None) as cluster:
        mean_us = measure(http.client.HTTPConnection(cluster.endpoints))
    print(json.dumps({"requests": ROUNDS * REQUESTS_PER_ROUND, "mean_us": mean_us}, indent=2))


if __name__ == "__main__":
    main()
