#!/usr/bin/env python3
"""Overloads a secured PhoenixmlDb cluster whose nodes have 512 MiB each, and checks what survives.

Needs root and cgroup v1. Uses the ports from --port to --port + 2 * nodes - 1 on 127.0.0.1. Logs stay in the run's folder.
Errors are counted per attempt. Latencies are per request, and include retries. NET_* codes are the script's own.
Exit status: 0 if all checks pass, 1 if one fails, 2 if the run could not be completed, 130 after a signal.
"""

import argparse
import asyncio
import base64
import itertools
import json
import os
import random
import re
import resource
import secrets
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter, defaultdict
from pathlib import Path
from urllib.parse import urlencode

HOST, MIB = "127.0.0.1", 1 << 20
now = time.monotonic
INDEXES = {
    "inscriptions": [
        "idno as string",
        "placeName as string",
        "term as string",
        "repository as string",
        "abbr as string",
        "ab as text",
        "div/p as text",
    ],
    "photos": ["E42.Identifier as string"],
}
TEI = "declare namespace tei = 'http://www.tei-c.org/ns/1.0'; "
LOOKUP = (
    TEI
    + "declare variable $id as xs:string external; collection('inscriptions')/tei:TEI[.//tei:idno = $id]//tei:idno[@type = 'localID']/string()"
)
SIZED = "declare variable $n as xs:integer external; "
FILL = "let $pad := string-join((1 to 100) ! 'abcdefghij') let $m := map:merge((1 to %s) ! map:entry(., $pad || .)) return sum(map:keys($m) ! string-length($m(.)))"
HUNGRY = {  # query, and values of $n
    "hungry-map": (SIZED + FILL % "$n", (20000, 50000, 90000)),
    "hungry-copy": (
        SIZED
        + "let $all := <all>{subsequence(collection('inscriptions'), 1, $n)/*}</all> return (count($all//*), string-length(serialize($all)))",
        (300, 1000, 2000),
    ),
    "hungry-sort": (
        SIZED
        + "(for $d in collection('inscriptions') let $t := serialize($d) order by string($d) descending return $t)[position() mod $n = 0] ! string-length()",
        (97, 101),
    ),
}
NEVER = SIZED + FILL % "($n * 1000)"  # several gigabytes
LONG_RESULT = "let $pad := string-join((1 to 200) ! 'abcdefghij') for $i in 1 to 6000 return $pad || $i"  # 12 MB
FILES = {
    "record.xsl": """<xsl:stylesheet version="3.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform" xpath-default-namespace="http://www.tei-c.org/ns/1.0">
<xsl:output method="html"/>
<xsl:template match="/"><html><body><h1><xsl:value-of select="//titleStmt/title"/></h1><xsl:apply-templates select="//ab"/>
<ul><xsl:for-each-group select="//*" group-by="local-name()"><xsl:sort select="current-grouping-key()"/>
<li><xsl:value-of select="current-grouping-key(), count(current-group())"/></li></xsl:for-each-group></ul></body></html></xsl:template>
<xsl:template match="ex">(<xsl:apply-templates/>)</xsl:template><xsl:template match="lb"><br/></xsl:template>
</xsl:stylesheet>""",
    "scan.xsd": """<xs:schema xmlns:xs="http://www.w3.org/2001/XMLSchema"><xs:element name="scan"><xs:complexType><xs:sequence>
<xs:element name="part" type="xs:positiveInteger" maxOccurs="unbounded"/><xs:element name="total" type="xs:integer"/>
<xs:element name="image"><xs:simpleType><xs:restriction base="xs:base64Binary"><xs:maxLength value="30000"/></xs:restriction></xs:simpleType></xs:element>
</xs:sequence><xs:attribute name="id" type="xs:string" use="required"/></xs:complexType></xs:element></xs:schema>""",
    "scan.sch": """<schema xmlns="http://purl.oclc.org/dsdl/schematron" xmlns:xsl="http://www.w3.org/1999/XSL/Transform" queryBinding="xslt2">
<pattern><rule context="scan">
<xsl:variable name="parts"><xsl:for-each select="part"><xsl:sort select="number(.)"/><xsl:copy-of select="."/></xsl:for-each></xsl:variable>
<assert id="total" test="sum($parts/*) = number(total)">The parts <xsl:for-each select="part">[<xsl:value-of select="."/>]</xsl:for-each> do not add up to <value-of select="total"/>.</assert>
</rule></pattern></schema>""",
}


def say(*parts):
    print(*parts, flush=True)


def quantiles(values):
    values = sorted(values)
    at = lambda share: values[min(len(values) - 1, int(share * len(values)))] * 1000
    return f"p50 {at(0.5):.0f} p99 {at(0.99):.0f} max {at(1):.0f} ms" if values else "-"


def record(name):
    return f'<w id="{name}"><text>{(name + " ") * 20}</text></w>'.encode()


IMAGES = [
    base64.encodebytes(random.Random(size).randbytes(size)).decode() for size in (100, 3001, 29999)
]  # lines of 76 characters


def scan(name, part=2, total=6):
    return f'<scan id="{name}"><part>1</part><part>{part}</part><part>3</part><total>{total}</total><image>\n{IMAGES[sum(name.encode()) % 3]}</image></scan>'.encode()


class Node:
    def __init__(self, number):
        self.name, self.port = f"node{number + 1}", O.port + 2 * number
        self.process = self.cgroup = None
        self.planned_stop, self.deaths, self.peaks, self.minute_peak, self.peak_threads = False, [], [0, 0, 0], 0, 0

    def start(self):
        if not self.cgroup:
            own = next(
                line.split(":", 2)[2]
                for line in Path("/proc/self/cgroup").read_text().splitlines()
                if line.split(":")[1] == "memory"
            )
            self.cgroup = Path(f"/sys/fs/cgroup/memory{own}/soak-{os.getpid()}-{self.port}")
            self.cgroup.mkdir()
            for file in ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes"):
                if "memsw" not in file or (self.cgroup / file).exists():
                    (self.cgroup / file).write_text(str(512 * MIB))
        command = [
            "sh",
            "-c",
            'echo $$ > "$0" && exec "$@"',
            self.cgroup / "cgroup.procs",
            "setpriv",
            "--bounding-set",
            "-sys_nice",
            "--inh-caps",
            "-sys_nice",
            "--pdeathsig",
            "KILL",
            O.bin / "phoenixmldb-server",
            "--data",
            WORK / self.name,
            "--bind",
            HOST,
            "--port",
            self.port,
            "--secure-with",
            WORK / "admin.password",
        ]
        if len(NODES) > 1:
            command += [
                "--cluster",
                "--node-id",
                self.name,
                "--raft-port",
                self.port + 1,
                "--peers",
                ",".join(f"{HOST}:{node.port + 1}" for node in NODES if node is not self),
            ]
        with open(WORK / f"{self.name}.log", "ab") as log:
            self.process = subprocess.Popen(
                list(map(str, command)),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=ENV,
                start_new_session=True,
            )
        self.planned_stop = False

    def figure(self, file, key):
        found = re.search(rf"^{key}\s+(\d+)", (self.cgroup / file).read_text(), re.MULTILINE)
        return int(found[1]) if found else 0

    def threads(self):
        return self.figure(f"/proc/{self.process.pid}/status", "Threads:") if self.process.poll() is None else 0

    def cpu(self):
        if self.process.poll() is not None:
            return 0
        return sum(
            map(int, Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13])
        ) / os.sysconf("SC_CLK_TCK")

    def is_alive(self):
        if self.process.poll() is not None and not self.planned_stop:
            self.planned_stop = True
            self.deaths.append(f"status {self.process.returncode} at {time.strftime('%X')}")
            say(
                f"!!! {self.name} DIED with {self.deaths[-1]}, oom_kill {self.figure('memory.oom_control', 'oom_kill')}; its log ends:"
            )
            say((WORK / f"{self.name}.log").read_text(errors="replace")[-1200:])
        return self.process.returncode is None


class Failure(Exception):
    def __init__(self, code, message, problem=None):
        self.code, self.message, self.problem = code, message, problem or {}


class Client:
    """One HTTP/1.1 connection over TLS."""

    def __init__(self, user, number=0, narrow=False):
        self.user, self.at, self.narrow, self.writer = user, number, narrow, None

    def close(self):
        if self.writer:
            self.writer.transport.abort()
            self.writer = None

    async def connect(self):
        sock = socket.socket()
        try:
            sock.setblocking(False)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.narrow:  # so that the server notices a slow reader
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
            await asyncio.get_running_loop().sock_connect(sock, (HOST, NODES[self.at % len(NODES)].port))
        except BaseException:
            sock.close()
            raise
        self.reader, self.writer = await asyncio.open_connection(sock=sock, ssl=TLS, server_hostname=HOST)

    async def pieces(self, headers):
        chunked = headers.get("transfer-encoding") == "chunked"
        while True:
            left = size = (
                int(await self.reader.readuntil(b"\r\n"), 16) if chunked else int(headers.get("content-length", 0))
            )
            while left:
                piece = await self.reader.readexactly(min(left, 65536))
                left -= len(piece)
                yield piece
            if chunked:
                await self.reader.readexactly(2)
            if not chunked or not size:
                return

    async def once(self, method, path, body=b"", headers=None, consume=None, limit=75):
        """Returns the body, or raises Failure. `consume` gets the pieces of a successful response instead."""
        headers = headers or {}
        stage = "CONNECT"
        try:
            async with asyncio.timeout(limit):
                if self.writer and (self.reader.at_eof() or self.writer.is_closing()):
                    self.close()
                if not self.writer:
                    await self.connect()
                stage = "NO_RESPONSE"
                lines = {
                    "Host": HOST,
                    "Authorization": f"Bearer {KEYS[self.user]}",
                    "Content-Length": len(body),
                    **headers,
                }
                self.writer.write(
                    f"{method} {path} HTTP/1.1\r\n".encode()
                    + "".join(f"{k}: {v}\r\n" for k, v in lines.items()).encode()
                    + b"\r\n"
                    + body
                )
                first, *rest = (await self.reader.readuntil(b"\r\n\r\n")).decode("latin-1").strip().split("\r\n")
                status, got = (
                    int(first.split()[1]),
                    {k.lower(): v.strip() for k, _, v in (line.partition(":") for line in rest)},
                )
                stage = "BODY_CUT"
                if consume and status < 300:
                    data = await consume(self.pieces(got))
                    self.close()
                else:
                    data = b"".join([piece async for piece in self.pieces(got)])
        except (OSError, EOFError) as error:
            self.close()
            code = f"NET_TIMEOUT_{stage}" if isinstance(error, TimeoutError) else f"NET_{stage}"
            raise Failure(code, f"{type(error).__name__}: {error}", {"retry": "elsewhere"}) from None
        except BaseException:
            self.close()
            raise
        if got.get("connection") == "close" or status >= 300 and len(body) > 16384:
            self.close()
        if status >= 300:
            try:
                problem = json.loads(data)
            except ValueError:
                problem = {}
            raise Failure(
                problem.get("code", f"HTTP_{status}"),
                f"HTTP {status}, Retry-After {got.get('retry-after')}: {data.decode(errors='replace')}",
                problem,
            )
        if "ndjson" in got.get("content-type", "") and not consume:
            *items, last = data.splitlines() or [b"{}"]
            if problem := json.loads(last).get("error"):
                raise Failure(problem["code"], "within the result: " + last.decode(), problem)
            if "summary" not in json.loads(last):
                raise Failure("NO_SUMMARY", last.decode())
            return items
        return data

    async def call(self, kind, *request, expect=None, check=None, patience=30, **options):
        """Retries as the manual says. Returns None if it gave up, or got the expected error."""
        started = now()
        for attempt in itertools.count():
            try:
                data = await self.once(*request, **options)
                if expect or check and not check(data):
                    FAULTS[f"wrong answer to {kind}"] += 1
                    raise Failure("WRONG_ANSWER", f"{request[1]} {request[2:3]!r:.400} gave {data!r:.300}")
                count(kind, "ok", now() - started)
                if kind == "QUIET-USER":
                    count(f"QUIET-USER via {NODES[self.at % len(NODES)].name}", "ok", now() - started)
                return data
            except Failure as failure:
                example(kind, failure)
                if failure.code == expect:
                    return count(kind, f"{expect}(expected)", now() - started)
                count(kind, failure.code)
                retry = failure.problem.get("retry")
                delay = (
                    int(failure.problem.get("retryAfterMs") or min(2000, 50 << min(attempt, 6)))
                    / 1000
                    * random.uniform(1, 1.5)
                )
                if retry == "elsewhere":
                    self.close()
                    self.at += 1
                gives_up = (
                    retry not in ("after", "elsewhere") or now() + delay > started + patience or "consume" in options
                )
                if gives_up:
                    count(kind, "gave-up")
                await asyncio.sleep(delay)
                if gives_up:
                    return None

    def query(self, kind, text, variables=None, route="/v1/query", **options):
        variables = variables or {}
        headers = {"Content-Type": "application/json", "Accept": "application/x-ndjson"}
        if route == "/v1/update":
            headers["Idempotency-Key"] = secrets.token_hex(12)
        return self.call(
            kind, "POST", route, json.dumps({"query": text, "variables": variables}).encode(), headers, **options
        )

    def put(self, kind, container, name, body, media="application/xml", **options):
        return self.call(
            kind,
            "PUT",
            f"/v1/containers/{container}/documents/{name}",
            body,
            {"Content-Type": media, "Idempotency-Key": secrets.token_hex(12)},
            **options,
        )


class Tally:
    def __init__(self):
        self.counts, self.times = defaultdict(Counter), defaultdict(list)

    def show(self):
        for kind, counts in sorted(self.counts.items(), key=lambda pair: (pair[0] != "QUIET-USER", pair[0])):
            errors = " ".join(f"{code}={number}" for code, number in sorted(counts.items()) if code != "ok")
            say(f"  {kind:<26} ok {counts['ok']:<7} {quantiles(self.times[kind]):<36} {errors}")


KEYS, EXAMPLES, FAULTS, CHILDREN, NODES, IDS, ACKED, BACKUPS, FEEDS = {}, {}, Counter(), set(), [], [], [], [], []
MINUTE, TOTAL, SERIAL = Tally(), Tally(), itertools.count()


def count(kind, outcome, seconds=None):
    for tally in (MINUTE, TOTAL):
        tally.counts[kind][outcome] += 1
        if seconds is not None:
            tally.times[kind].append(seconds)


def example(kind, failure):
    """Keeps one message per code, and up to five if their wording differs."""
    known = EXAMPLES.setdefault(failure.code, {})
    if len(known) < 5:
        known.setdefault(
            re.sub(r"\S*\d\S*", "", failure.problem.get("detail", ""))[:90], f"[{kind}] {failure.message[:900]}"
        )


async def cli(*arguments, user="admin", allow=(0,), limit=900):
    env = {
        **ENV,
        "PHOENIXMLDB_ENDPOINTS": ",".join(f"{HOST}:{node.port}" for node in NODES),
        "PHOENIXMLDB_TLS_CA": str(WORK / "ca.crt"),
    }
    env |= (
        {"PHOENIXMLDB_SECRET": KEYS[user]}
        if user in KEYS
        else {"PHOENIXMLDB_USER": "admin", "PHOENIXMLDB_SECRET_FILE": str(WORK / "admin.password")}
    )
    with tempfile.TemporaryFile("w+", dir=WORK) as out, tempfile.TemporaryFile("w+", dir=WORK) as err:
        child = subprocess.Popen(  # noqa: ASYNC220 (returns at once)
            [O.bin / "phoenixmldb-cluster", *map(str, arguments)],
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=err,
            env=env,
            start_new_session=True,
        )
        CHILDREN.add(child)
        try:
            until = now() + limit
            while child.poll() is None and now() < until:
                await asyncio.sleep(0.05)
        finally:
            child.kill()
            child.wait()
            CHILDREN.discard(child)
        out.seek(0), err.seek(0)
        output, errors = out.read().rstrip(), err.read().rstrip()
    with open(WORK / "cli.log", "a") as log:  # noqa: ASYNC230 (a few lines)
        print(
            time.strftime("%X"),
            "$",
            *arguments,
            f"-> {child.returncode}\n{'' if arguments[0] == 'key' else output}\n{errors}",
            file=log,
        )
    if allow and child.returncode not in allow:
        raise RuntimeError(f"{' '.join(map(str, arguments))} exited with {child.returncode}: {output}\n{errors}")
    return child.returncode, output, errors


async def set_up():
    global TLS
    (WORK / "admin.password").touch(0o600)
    (WORK / "admin.password").write_text(secrets.token_hex(16) + "\n")
    for node in NODES:
        node.start()
    until, authority = now() + 240, WORK / "node1/tls/ca.crt"
    while True:
        if not all(node.is_alive() for node in NODES) or now() > until:
            raise RuntimeError("the cluster did not start and secure itself; see the logs")
        if authority.exists():
            shutil.copy(authority, WORK / "ca.crt")
            try:  # without a login, because failed logins are delayed
                TLS, KEYS["nobody"] = ssl.create_default_context(cafile=WORK / "ca.crt"), "none"
                for number in range(len(NODES)):
                    client = Client("nobody", number)
                    await client.once("GET", "/ready?caught-up", limit=10)
                    client.close()
                break
            except Failure:
                client.close()
        await asyncio.sleep(0.5)
    await cli("status", "--wait", "healthy", "--timeout", "2m")
    for user, roles in (
        ("admin", ()),
        ("flood", ("writer",)),
        ("quiet", ("reader",)),
        ("backup", ("reader", "monitor")),
    ):
        if roles:
            await cli("user", "add", user, "--no-password", *(f"--role={role}" for role in roles))
        KEYS[user] = (await cli("key", "create", user))[1].strip()
    say((await cli("secure"))[1])
    for container in ("inscriptions", "photos", "assets", "writes", "large", "downloads"):
        await cli("container", "create", container)
    for container, folder, number in (
        ("inscriptions", "inscriptions", O.documents),
        ("photos", "image_metadata", O.documents // 2),
    ):
        files = sorted(
            os.path.join(path, name)
            for path, _, names in os.walk(O.corpus / folder)
            for name in names
            if name.endswith(".xml")
        )
        stage, number = WORK / "stage", min(number, len(files))
        stage.mkdir()
        for at in range(number):
            shutil.copy(files[at * len(files) // number], stage)
        say(f"{container}:", (await cli("import", container, stage, allow=(0, 9)))[1][-300:])
        shutil.rmtree(stage)
        for definition in INDEXES[container]:
            await cli("index", "create", container, definition, "--no-wait")
        await cli("ops", "wait", f"index-{container}", "--timeout", "10m")
    await cli("module", "put", O.portal / "app.xqm")
    for name, text in FILES.items():
        (WORK / name).write_text(text)
        await cli("put", "assets", name, WORK / name)
    await cli("container", "create", "scans", "--schema", "assets/scan.xsd", "--schema", "assets/scan.sch")
    client = Client("admin")
    stored = await client.put(
        "setup", "downloads", "film.bin?binary=true", random.randbytes(12 * MIB), "application/octet-stream"
    )
    items = await client.query(
        "setup",
        TEI + "collection('inscriptions')//tei:idno[@type = 'localID']/string()",
        route="/v1/query?maxResults=1000000&timeout=1m",
    )
    client.close()
    if not stored or not items:
        raise RuntimeError(f"setup failed: {EXAMPLES}")
    IDS.extend(json.loads(item)["text"] for item in items)
    for file in sorted((O.portal / "shown").glob("*.xq")):
        header, text = file.read_text("utf-8").split(" :)\n", 1)
        constants = json.loads(header.split("constants:")[1])
        PORTAL.append(
            (
                file.stem,
                re.sub(r"«(.*?)\|(.*?)»", r"\1", text).partition("(: check :)")[0],
                constants,
                "(: check :)" in text,
            )
        )


# Each function below is one step of a client, and returns the seconds until its next one.
PORTAL = []


async def portal(client):
    name, text, constants, is_update = random.choice(PORTAL)
    variables = {key: random.choice(IDS if key == "id" else values) for key, values in constants.items()}
    await client.query(f"portal-{name[:19]}", text, variables, "/v1/update" if is_update else "/v1/query")
    return 0.02


async def lookup(client, kind="lookup"):
    wanted = random.choice(IDS)
    await client.query(
        kind, LOOKUP, {"id": wanted}, check=lambda items: wanted in [json.loads(item)["text"] for item in items]
    )
    return 0.1


async def quiet(client):
    await lookup(client, "QUIET-USER")
    return len(NODES) / 3  # one client per node: three lookups a second in total


async def hungry(client):
    kind, (text, sizes) = random.choice(list(HUNGRY.items()))
    await client.query(kind, text, {"n": random.choice(sizes)})
    return 0.5


async def never_fits(client):
    await client.query("never-fits", NEVER, {"n": 5000}, expect="QUERY_LIMIT")
    return 3


async def transform(client):
    await client.call(
        "xslt",
        "GET",
        f"/v1/containers/inscriptions/documents/{random.choice(IDS)}.xml?transform=assets/record.xsl",
        check=lambda page: b"<h1>" in page,
    )
    return 0.1


async def put(client):
    name = f"w{next(SERIAL)}.xml"
    if await client.put("put", "writes", name, record(name)):
        ACKED.append(("writes", name))
    return 0.25


async def put_validated(client):
    name, draw = f"s{next(SERIAL)}.xml", random.random()
    if draw < 0.1:
        await client.put("put-invalid-xsd", "scans", name, scan(name, part=0, total=4), expect="SCHEMA_VIOLATION")
    elif draw < 0.2:
        await client.put("put-invalid-schematron", "scans", name, scan(name, total=7), expect="SCHEMA_VIOLATION")
    elif await client.put("put-validated", "scans", name, scan(name)):
        ACKED.append(("scans", name))
    return 0.7


LARGE = ("<large>" + "".join(f"<p>{number} {'lorem ipsum ' * 80}</p>" for number in range(640)) + "</large>").encode()


async def put_large(client):
    """Above 512 KiB. These also give the stalled feeds enough to fill their sockets."""
    await client.put("put-620k", "large", f"l{next(SERIAL) % 50}.xml", LARGE)
    return 5


async def feed(client, wait="10s"):
    if not hasattr(client, "seen"):
        client.seen, client.version, client.position = set(), 0, {"since": SINCE}
        FEEDS.append(client)
    page = await client.call(
        "feed",
        "GET",
        "/v1/containers/writes/changes?" + urlencode({**client.position, "wait": wait, "content": "true"}),
    )
    if page:
        page = json.loads(page)
        for event in page["events"]:
            if event["name"] in client.seen or int(event["version"]) < client.version:
                FAULTS["feed event repeated or out of order"] += 1
                example("feed", Failure("WRONG_EVENT", str(event)))
            client.seen.add(event["name"])
            client.version = int(event["version"])
        client.position = {"after": page["cursor"]}
    return 0 if page and page.get("more") else 1


def reader(stall, rate, seconds, size=0):
    """Reads one piece, stalls, and then reads at `rate` bytes a second for at most `seconds`."""

    async def consume(pieces):
        total, tail = len(await anext(pieces, b"")), b""
        await asyncio.sleep(stall)
        until = now() + seconds
        async for piece in pieces:
            total, tail = total + len(piece), tail[-2000:] + piece
            if now() > until:
                return b"enough"
            await asyncio.sleep(len(piece) / rate)
        if found := re.search(rb"\{[^\n]*urn:phoenixmldb:error:(\w+)[^\n]*", tail):
            raise Failure(found[1].decode(), "within the stream: " + found[0].decode(errors="replace"))
        if total < size:
            FAULTS["response ended early without an error"] += 1
            raise Failure("WRONG_ANSWER", f"{total} of {size} bytes, ending in {tail[-200:]}")
        return b"all"

    return consume


def stall_time():
    return random.choice((20, 75, 90)) * min(1, O.minutes / 4)


async def feed_stalled(client):
    since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(max(STARTED_WALL, time.time() - 180)))
    await client.call(
        "feed-stalled",
        "GET",
        f"/v1/containers/large/changes?content=true&since={since}",
        b"",
        {"Accept": "text/event-stream"},
        consume=reader(stall_time(), 2 * MIB, min(8, O.minutes * 6)),
        limit=200,
    )
    return 1


async def download(client):
    stall = random.choice((0, 0, stall_time()))
    options = {"consume": reader(stall, 4 * MIB if stall or O.minutes < 2 else 200_000, 300, 12_000_000), "limit": 450}
    kind = "stalled" if stall else "slow"
    if random.random() < 0.5:
        await client.call(f"download-{kind}-doc", "GET", "/v1/containers/downloads/documents/film.bin", **options)
    else:
        await client.query(
            f"download-{kind}-query", LONG_RESULT, route="/v1/query" if stall else "/v1/query?timeout=5m", **options
        )
    return 1


MIX = {
    portal: 80,
    lookup: 16,
    hungry: 12,
    never_fits: 2,
    transform: 8,
    put: 10,
    put_validated: 5,
    put_large: 1,
    feed: 4,
    feed_stalled: 6,
    download: 6,
}


async def drive(step, client):
    home = client.at
    try:
        await asyncio.sleep(random.uniform(0, 2))
        while True:
            await asyncio.sleep(await step(client) * random.uniform(0.5, 1.5))
            if client.at != home and random.random() < 0.1:  # return to a node that has restarted
                client.close()
                client.at = home
    finally:
        client.close()


async def back_up(when):
    started = now()
    status, output, errors = await cli(
        "backup", "--repository", WORK / "backups", "--full-every", "12m", user="backup", allow=None
    )
    BACKUPS.append((when, status))
    count("backup", f"exit-{status}" if status else "ok", now() - started)
    if status:
        example("backup", Failure(f"backup exit {status}", errors))
    say(f"backup {when}: exit {status} after {now() - started:.0f} s: {output[-400:]} {errors[-600:]}")


async def backups(until):
    while now() + (pause := min(180, O.minutes * 15)) < until:
        await asyncio.sleep(pause)
        await back_up("under load")


async def restart():
    await asyncio.sleep(O.minutes * 30)
    node, started = NODES[-1], now()
    node.planned_stop = True
    node.process.terminate()
    while node.process.poll() is None and now() < started + 90:
        await asyncio.sleep(0.1)
    node.process.kill()
    if node.process.wait():
        FAULTS[f"{node.name} ended with status {node.process.returncode} after SIGTERM"] += 1
    say(f"restart: {node.name} ended with status {node.process.returncode}, {now() - started:.1f} s after SIGTERM")
    node.start()
    client, started = Client("backup", len(NODES) - 1), now()
    while now() < started + 300:
        try:
            await client.once("GET", "/ready?caught-up", limit=10)
            client.close()
            return say(f"restart: {node.name} has caught up after {now() - started:.1f} s")
        except Failure:
            await asyncio.sleep(1)
    FAULTS[f"{node.name} did not catch up within 5 minutes"] += 1


async def sample(started):
    while True:
        third = min(2, int((now() - started) / (O.minutes * 20)))
        for node in NODES:
            if node.is_alive():
                rss = node.figure("memory.stat", "rss")
                node.peaks[third], node.minute_peak = max(node.peaks[third], rss), max(node.minute_peak, rss)
                node.peak_threads = max(node.peak_threads, node.threads())
        await asyncio.sleep(0.25)


async def node_line(number, node):
    line = (
        f"  {node.name}: rss {node.figure('memory.stat', 'rss') / MIB:.0f} MiB (peak {node.minute_peak / MIB:.0f}), "
        f"page cache {node.figure('memory.stat', 'cache') / MIB:.0f} MiB, threads {node.threads()}, cpu {node.cpu():.0f} s"
    )
    node.minute_peak, client, sums = 0, Client("backup", number), Counter()
    try:
        text = (await client.once("GET", "/metrics", limit=15)).decode()
    except Failure as failure:
        return f"{line}; no metrics: {failure.code}"
    finally:
        client.close()
    for name, value in re.findall(
        r"^phoenixmldb_((?:admission|memory|stalled|raft_elections|raft_leader)\w*)(?:\{.*\})? (\S+)$",
        text,
        re.MULTILINE,
    ):
        sums[name] += float(value)
    for groups in (("admission", "stalled"), ("memory",), ("raft",)):
        line += "\n      " + " ".join(
            f"{name[:-6]}={value / MIB:.0f}MiB" if name.endswith("_bytes") else f"{name}={value:.0f}"
            for name, value in sums.items()
            if name.startswith(groups)
        )
    return line


async def report(title):
    global MINUTE
    tally, MINUTE = MINUTE, Tally()
    lines = await asyncio.gather(*(node_line(*pair) for pair in enumerate(NODES)))
    say(
        f"\n== {title}, {time.strftime('%X')}, load {os.getloadavg()[0]:.1f}, script cpu {time.process_time():.0f} s (metrics are cumulative)",
        *(f"\n{line}" for line in lines),
    )
    tally.show()


async def read_back():
    pending, good, until = iter(ACKED), 0, now() + 600

    async def work(client):
        nonlocal good
        for container, name in pending:
            wanted = record(name) if container == "writes" else scan(name)
            if now() < until and await client.call(
                "read-back",
                "GET",
                f"/v1/containers/{container}/documents/{name}",
                check=lambda got, wanted=wanted: got.strip() == wanted,
            ):
                good += 1
        client.close()

    alive = [number for number, node in enumerate(NODES) if node.is_alive()]
    await asyncio.gather(*(work(Client("quiet", number)) for number in alive * 4))
    say(f"acknowledged writes: {len(ACKED)}; read back unchanged: {good}")
    if good < len(ACKED) or not ACKED:
        FAULTS["acknowledged writes not read back" if ACKED else "no write was acknowledged"] += len(ACKED) - good or 1
    names, until = {name for container, name in ACKED if container == "writes"}, now() + 90
    for client in FEEDS:
        while names - client.seen and now() < until:
            await feed(client, "2s")
        client.close()
    missing = [len(names - client.seen) for client in FEEDS]
    say(f"acknowledged puts that each feed consumer has not seen: {missing}")
    if any(missing):
        FAULTS["puts missing from feeds"] += sum(missing)


async def soak():
    global SINCE, STARTED_WALL, TOTAL
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, asyncio.current_task().cancel)
    started = now()
    await set_up()
    client = Client("admin")
    SINCE = json.loads(await client.call("setup", "GET", "/v1/containers/writes/changes?since=now"))[
        "completeTimestamp"
    ]
    client.close()
    await report(f"loaded {len(IDS)} inscriptions in {now() - started:.0f} s")
    TOTAL, STARTED_WALL, started = Tally(), time.time(), now()
    until = started + O.minutes * 60
    steps = [step for step, share in MIX.items() for _ in range(max(1, round(share * O.clients / 150)))]
    # Evenly spread, 150 clients would not fill the 32 places per core of any node. So most portal clients use the first one.
    homes = [0 if step is portal and number % 7 < 5 and not O.even else number for number, step in enumerate(steps)]
    load = [
        asyncio.create_task(drive(step, Client("flood", home, step in (feed_stalled, download))))
        for home, step in zip(homes, steps)
    ]
    load += [asyncio.create_task(drive(quiet, Client("quiet", number))) for number in range(len(NODES))]
    load.append(asyncio.create_task(sample(started)))
    chores = [asyncio.create_task(chore) for chore in [backups(until), *([restart()] if O.restart else [])]]
    for minute in itertools.count(1):
        done, _ = await asyncio.wait(
            load, timeout=max(0, min(until, started + 60 * minute) - now()), return_when=asyncio.FIRST_COMPLETED
        )
        for task in done:  # a bug in this script: say so, and continue with the other clients
            load.remove(task)
            FAULTS["a client of the script crashed"] += 1
            traceback.print_exception(task.exception())
        if done:
            await asyncio.sleep(min(until, started + 60 * minute) - now())
        await report(f"minute {minute}")
        if started + 60 * minute >= until - 0.01:
            break
    for task in load:
        task.cancel()
    await asyncio.gather(*load, return_exceptions=True)
    say("\n== whole run")
    TOTAL.show()
    await asyncio.gather(*chores)

    say("\n== checks")
    status, output, errors = await cli("status", "--wait", "healthy", "--timeout", "90s", allow=None)
    say(output, errors)
    if status:
        FAULTS["the cluster is not healthy after the load"] += 1
    await read_back()
    if not BACKUPS or BACKUPS[-1][1]:
        await back_up("after the load")
    status, output, errors = await cli("backup", "verify", WORK / "backups", allow=None)
    say(f"last backup {'DOES NOT VERIFY' if status else 'verifies'}: {output} {errors}")
    FAULTS["the last backup does not verify"] += bool(status)
    FAULTS["backups failed"] += sum(bool(status) for _, status in BACKUPS)
    for sort in ((), ("--sort", "memory", "--limit", "5")):
        status, output, errors = await cli("queries", "--top", *sort, allow=None)
        say("\n$ queries --top", *sort, f"(exit {status})\n{output}\n{errors}")
        if status:
            break
    await asyncio.sleep(10)
    await report("idle, after the load")
    say("\n== example messages")
    for code, messages in sorted(EXAMPLES.items()):
        say(code, *(f"\n    {message}" for message in messages.values()))
    say("\n== nodes")
    for node in NODES:
        node.is_alive()
        kills, log = (
            node.figure("memory.oom_control", "oom_kill"),
            (WORK / f"{node.name}.log").read_text(errors="replace"),
        )
        say(
            f"{node.name}: died: {node.deaths or 'no'}; OOM kills: {kills}; peak rss by third: {' / '.join(f'{peak / MIB:.0f}' for peak in node.peaks)} MiB; "
            f"peak threads {node.peak_threads}; log: {log.count(' WARN ')} warnings, {log.count(' ERROR ')} errors, {log.count('panicked')} panics"
        )
        FAULTS[f"{node.name} died or was OOM-killed"] += bool(node.deaths or kills)
    say("quiet user:", dict(TOTAL.counts["QUIET-USER"]), quantiles(TOTAL.times["QUIET-USER"]))
    say(f"RESULT: FAIL {dict(+FAULTS)}" if +FAULTS else "RESULT: PASS")
    return 1 if +FAULTS else 0


def clean_up():
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    processes = [*CHILDREN, *(node.process for node in NODES if node.process)]
    for process in processes:
        process.kill()
    for process in processes:
        process.wait()
    for folder in () if O.keep else [*(node.name for node in NODES), "backups", "stage"]:
        shutil.rmtree(WORK / folder, ignore_errors=True)
    for node in NODES:
        for _ in range(50):
            try:
                if node.cgroup and node.cgroup.exists():
                    node.cgroup.rmdir()
                break
            except OSError:
                time.sleep(0.1)
        else:
            say(f"could not remove {node.cgroup}")
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    say(
        f"cleaned up; logs are in {WORK}; cpu: script {time.process_time():.0f} s, nodes and commands {used.ru_utime + used.ru_stime:.0f} s"
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=lambda text: Path(text).resolve(), required=True)
    parser.add_argument(
        "--corpus", type=Path, required=True, help="a checkout of the Epigraphic Database Heidelberg's data"
    )
    parser.add_argument(
        "--portal", type=Path, required=True, help="a directory with the module app.xqm and the queries shown/*.xq"
    )
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--port", type=int, default=37000)
    parser.add_argument("--documents", type=int, default=8000)
    parser.add_argument("--clients", type=int, default=150, help="of the flooding user; at least one of each kind")
    parser.add_argument("--restart", action="store_true", help="restart the last node with SIGTERM halfway")
    parser.add_argument(
        "--even",
        action="store_true",
        help="spread the portal clients evenly, instead of sending most to node1 to fill its queue",
    )
    parser.add_argument("--keep", action="store_true", help="keep the data directories and backups")
    O = parser.parse_args()
    WORK = Path(tempfile.mkdtemp(prefix="phoenixmldb-soak-"))
    ENV = {key: value for key, value in os.environ.items() if not key.startswith("PHOENIXMLDB_")}
    ENV |= {"PHOENIXMLDB_CONTEXTS": str(WORK / "contexts.toml"), "NO_COLOR": "1"}
    NODES.extend(Node(number) for number in range(O.nodes))
    try:
        code = asyncio.run(soak())
    except (asyncio.CancelledError, KeyboardInterrupt):
        code = 130
    except Exception:  # noqa: BLE001 (becomes exit status 2)
        traceback.print_exc()
        code = 2
    finally:
        clean_up()
    sys.exit(code)
