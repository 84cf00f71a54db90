"""Operations that run queries, stylesheets and the sample application."""

from functools import partial
from pathlib import Path

from data import PORTS, RANDOM, VOCABULARY, day
from load import Operation

from client import Client

QUERIES = Path(__file__).with_name("queries")
PROLOG = "declare namespace l = 'urn:log'; declare namespace m = 'urn:meta';\n"
FORMATS = ["application/json", "application/x-ndjson", "application/xml", "text/plain"]


def queries(*topics: str) -> list[Operation]:
    """One operation for each query in the files of these topics, where blank lines separate the queries."""
    return [
        partial(_query, text, "update" if topic == "updates" else "query")
        for topic in topics
        for text in (QUERIES / f"{topic}.xq").read_text(encoding="utf-8").split("\n\n")
    ]


async def _query(text: str, route: str, client: Client) -> None:
    offered = [
        ("number", "xs:integer", str(RANDOM.randrange(1000))),
        ("port", "xs:string", RANDOM.choice(PORTS)),
        ("day", "xs:date", day()),
        ("common", "xs:string", RANDOM.choice(VOCABULARY[10:60])),
        ("rare", "xs:string", RANDOM.choice(VOCABULARY[200:5000])),
    ]
    used = [variable for variable in offered if f"${variable[0]}" in text]
    source = PROLOG + "".join(f"declare variable ${name} as {kind} external;\n" for name, kind, _ in used) + text
    if RANDOM.random() < 0.2:
        # A new text misses the cache of compiled queries, which trains the parser and the planner.
        source += f" (: {RANDOM.random()} :)"
    values = {name: {"type": kind, "value": value} for name, kind, value in used}
    try:
        if route == "query" and RANDOM.random() < 0.5:
            variables = [{"name": name, "values": [value]} for name, value in values.items()]
            await client.connection.call("Execute", {"query": source, "variables": variables, "accepts_packed": True})
            return
        request = {"query": source, "variables": values}
        result = await client.http("POST", f"/v1/{route}?timeout=2m", request, accept=RANDOM.choice(FORMATS))
        # A streamed result reports a late failure at its end.
        if b"urn:phoenixmldb:error:" in result:
            raise RuntimeError(result[-2000:].decode(errors="replace"))
    except RuntimeError as error:
        error.add_note(text)
        raise


async def render(client: Client) -> None:
    path = f"/v1/containers/logbooks/documents/logbooks/{RANDOM.randint(1, 20)}.xml"
    await client.http("GET", f"{path}?transform=resources/logbook.xsl")


async def visit_edition(client: Client) -> None:
    word = RANDOM.choice(["fox", "lion", "water", "hungry+wolf", ""])
    fable = RANDOM.choice(["fox-and-crow", "sick-lion", "town-mouse", "golden-eggs"])
    for path in (f"?q={word}", f"fables/{fable}?q={word}", f"api/fables?q={word}", f"api/fables/{fable}"):
        await client.http("GET", f"/edition/{path}", host="app.localhost")
