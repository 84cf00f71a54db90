"""The framing of HTTP/1.1 and the reuse of connections, against a node that answers with given bytes."""

import asyncio
import contextlib
import inspect
import io
import json
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
import uvloop

import phoenixmldb
from harness.ports import free_ports
from harness.scripted import DOCUMENT
from phoenixmldb import AsyncClient, Client, _asyncio_transport, _limits
from phoenixmldb._wire import Incoming, encode_head

HEAD = b"HTTP/1.1 200 OK\r\nPHOENIXML-Document: %b\r\n" % json.dumps(DOCUMENT).encode()
WHOLE = HEAD + b"Content-Length: 4\r\n\r\n<a/>"
CHUNKED = HEAD + b"Transfer-Encoding: chunked\r\n\r\n1\r\n<\r\n3;x=y\r\na/>\r\n"
FRAMINGS = {
    "length": WHOLE,
    "chunks": CHUNKED + b"0\r\n\r\n",
    "trailer": CHUNKED + b"0\r\nPhoenixml-Document: {}\r\n\r\n",
    "interim": b"HTTP/1.1 103 Early Hints\r\nPhoenixml-Stale-Ms: 5\r\n\r\n" + WHOLE,
    "until closed": HEAD + b"\r\n<a/>",
}


class RawNode(socketserver.ThreadingTCPServer):
    """Answers as soon as the headers of a request have arrived, and closes the connection if `hangs_up` is set."""

    allow_reuse_address = True
    daemon_threads = True

    def __init__(self) -> None:
        (port,) = free_ports(1)
        super().__init__(("127.0.0.1", port), socketserver.BaseRequestHandler)
        self.address = f"127.0.0.1:{port}"
        self.answer = WHOLE
        self.hangs_up = False
        self.connections: list[socket.socket] = []
        self.has_closed = threading.Event()

    def verify_request(self, request: Any, _: object) -> bool:
        self.connections.append(request)
        return True

    def finish_request(self, request: Any, _: object) -> None:
        with contextlib.suppress(ConnectionError), request.makefile("rb") as lines:
            for line in lines:
                if line == b"\r\n":
                    request.sendall(self.answer)
                    if self.hangs_up:
                        break
        self.has_closed.set()


@pytest.fixture
def node() -> Iterator[RawNode]:
    with RawNode() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


Call = Callable[..., Any]


@pytest.fixture(params=[Client, AsyncClient])
def call(request: pytest.FixtureRequest, node: RawNode) -> Iterator[Call]:
    """Calls a method of a container, without retries. The event loop stands still between calls."""
    db = request.param(node.address, discovery=False, max_retries=0)
    with asyncio.Runner() as runner:

        def finish(result: Any) -> Any:
            return runner.run(result) if inspect.iscoroutine(result) else result

        yield lambda method, *arguments: finish(getattr(db.container("c"), method)("a.xml", *arguments))
        finish(db.close())


@pytest.mark.parametrize("framing", FRAMINGS)
def test_every_framing_is_read(node: RawNode, call: Call, framing: str) -> None:
    node.answer, node.hangs_up = FRAMINGS[framing], framing == "until closed"
    for _ in range(2):
        document = call("get")
        assert (document.content, document.version, document.stale_ms) == (b"<a/>", 7, None)
    assert len(node.connections) == (2 if node.hangs_up else 1)


@pytest.mark.parametrize("framing", FRAMINGS)
def test_a_response_may_arrive_byte_by_byte(framing: str) -> None:
    incoming = Incoming()
    for byte in FRAMINGS[framing]:
        assert not incoming.is_complete
        incoming.feed(bytes([byte]))
    incoming.feed_eof()
    assert (incoming.is_complete, incoming.status, b"".join(incoming.chunks)) == (True, 200, b"<a/>")
    assert json.loads(incoming.headers["phoenixml-document"]) == DOCUMENT


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        pytest.param(b"", "without a response", id="nothing"),
        pytest.param(HEAD, "without a response", id="cut in the headers"),
        pytest.param(WHOLE[:-1], "before the end", id="cut in the body"),
        pytest.param(CHUNKED, "before the end", id="no last chunk"),
        pytest.param(CHUNKED + b"zz\r\n", "not valid HTTP", id="invalid chunk"),
        pytest.param(b"SSH-2.0-OpenSSH\r\n\r\n", "not valid HTTP", id="another protocol"),
        pytest.param(HEAD + b"A: " + b"a" * (1 << 20), "too long", id="endless header"),
        pytest.param(CHUNKED + b"0\r\nA: " + b"a" * (1 << 20), "too long", id="endless trailer"),
    ],
)
def test_a_broken_response_is_a_lost_one(node: RawNode, call: Call, answer: bytes, reason: str) -> None:
    node.answer, node.hangs_up = answer, True
    with pytest.raises(phoenixmldb.Unavailable, match=reason):
        call("get")
    with pytest.raises(phoenixmldb.OutcomeUnknown):
        call("delete")


@pytest.mark.parametrize(
    "answer",
    [HEAD + b"Connection: close\r\nContent-Length: 4\r\n\r\n<a/>", WHOLE + WHOLE.replace(b"<a", b"<b"), WHOLE + b"?"],
    ids=["announced end", "second response", "surplus"],
)
def test_a_connection_in_doubt_is_not_reused(node: RawNode, call: Call, answer: bytes) -> None:
    node.answer = answer
    assert [call("get").content for _ in range(2)] == [b"<a/>"] * 2
    assert len(node.connections) == 2


def test_an_idle_connection_that_the_node_has_closed_costs_no_retry(node: RawNode, call: Call) -> None:
    call("get")
    node.connections[0].shutdown(socket.SHUT_RDWR)
    assert call("get").content == b"<a/>"


def test_an_idle_connection_expires(node: RawNode, call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_limits, "IDLE_CONNECTION_S", 0)
    call("get")
    call("get")
    assert len(node.connections) == 2


def test_a_dropped_asyncio_client_closes_its_connections(node: RawNode, monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> bool:
        await AsyncClient(node.address, discovery=False).container("c").get("a.xml")
        return await asyncio.to_thread(node.has_closed.wait, 60)

    monkeypatch.setattr(_limits, "IDLE_CONNECTION_S", 0)
    assert asyncio.run(run())


def test_a_rejection_that_cuts_off_an_upload_is_reported(node: RawNode) -> None:
    node.answer, node.hangs_up = b"HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n", True
    with Client(node.address, discovery=False) as db, pytest.raises(phoenixmldb.PhoenixmlError, match="status 413"):
        db.container("c").put("a.xml", b"x" * (32 << 20))


def test_an_upload_whose_source_fails_closes_its_connection(node: RawNode, call: Call) -> None:
    class Failing(io.RawIOBase):
        def read(self, size: int = -1) -> bytes:
            raise OSError("unreadable")

    with pytest.raises(OSError, match="unreadable"):
        call("put", Failing())
    call("get")
    assert len(node.connections) == 2


@pytest.mark.parametrize("new_loop", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_both_event_loops_connect_by_address_and_by_name(
    node: RawNode, new_loop: Callable[[], asyncio.AbstractEventLoop], host: str
) -> None:
    async def run() -> None:
        async with AsyncClient(node.address.replace("127.0.0.1", host), discovery=False) as db:
            assert (await db.container("c").get("a.xml")).content == b"<a/>"

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(run())


def test_an_asyncio_connection_pauses_below_tls_while_its_reader_is_behind() -> None:
    async def run() -> None:
        transport = Mock()
        loop = Mock(create_future=asyncio.Future, start_tls=AsyncMock(return_value=Mock()))
        channel = _asyncio_transport._Channel(Mock(loop=loop))
        channel.connection_made(transport)
        await channel.start_tls(Mock(), "localhost")
        channel.data_received(WHOLE[:-3])
        transport.pause_reading.assert_not_called()
        channel.data_received(b"a")
        transport.pause_reading.assert_called_once()
        asyncio.get_running_loop().call_soon(channel.data_received, b"/>")
        await channel.receive()
        transport.resume_reading.assert_called_once()

    asyncio.run(run())


def test_an_interrupt_during_parsing_is_not_taken_for_a_broken_response(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Incoming, "on_headers_complete", Mock(side_effect=KeyboardInterrupt))
    with pytest.raises(KeyboardInterrupt):
        Incoming().feed(WHOLE)


def test_a_line_break_cannot_enter_a_request() -> None:
    with pytest.raises(ValueError, match="control character"):
        encode_head("GET", "/", {"A": "a\r\nB: b"})


@pytest.mark.parametrize("path", ["/a b", "/é"])
def test_the_path_of_a_url_must_be_escaped(path: str) -> None:
    with pytest.raises(ValueError, match="invalid address"):
        Client(f"http://127.0.0.1{path}")
