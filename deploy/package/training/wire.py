"""Just enough Protocol Buffers and HTTP/2 for gRPC, because the CLI cannot send single calls at a high rate."""

import asyncio
import itertools
from collections import defaultdict
from typing import Any, TypeAlias

Message: TypeAlias = "dict[int, int | str | bytes | Message]"
DATA, HEADERS, RESET, SETTINGS, PING, GO_AWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
FRAME_BYTES = 16384
MULTIPLEXED_STREAM = 1


def _varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + _varint(value >> 7)


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    if data[at] < 128:
        return data[at], at + 1
    rest, end = _read_varint(data, at + 1)
    return data[at] & 127 | rest << 7, end


def encode(message: Message) -> bytes:
    parts = []
    for number, value in message.items():
        if isinstance(value, int):
            parts += [_varint(number << 3), _varint(value)]
        else:
            data = encode(value) if isinstance(value, dict) else value.encode() if isinstance(value, str) else value
            parts += [_varint(number << 3 | 2), _varint(len(data)), data]
    return b"".join(parts)


def decode(data: bytes) -> dict[int, Any]:
    """The last value of each field, by number. Nested messages remain bytes."""
    fields: dict[int, Any] = {}
    at = 0
    while at < len(data):
        tag, at = _read_varint(data, at)
        value, at = (8, at) if tag & 7 == 1 else _read_varint(data, at)
        fields[tag >> 3], at = (data[at : at + value], at + value) if tag & 7 else (value, at)
    return fields


class Channel:
    """One connection. It needs no flow control, because it is short-lived and has little data in flight."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, headers: dict[str, str]) -> None:
        self._reader, self._writer, self._headers = reader, writer, headers
        self._ids = itertools.count(MULTIPLEXED_STREAM + 2, 2)
        self._calls: defaultdict[int, asyncio.Future[dict[int, Any]]] = defaultdict(asyncio.Future)
        self._output: list[bytes] = []
        window = (2**31 - 2**16).to_bytes(4)
        writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self._frame(SETTINGS, 0, 0, b"\0\4" + window)
        self._frame(WINDOW_UPDATE, 0, 0, window)
        self._open(MULTIPLEXED_STREAM, "MultiplexService/Multiplex")

    async def multiplexed(self, method: int, request: Message) -> dict[int, Any]:
        call = next(self._ids)
        self._send(MULTIPLEXED_STREAM, encode({1: call, 2: method, 3: request, 4: "120S"}), 0)
        return await self._calls[call]

    async def call(self, method: str, request: bytes) -> dict[int, Any]:
        """The last response of a call, if any. Its status is not available, because that needs an HPACK decoder."""
        stream = next(self._ids)
        self._open(stream, method)
        self._send(stream, request, END_STREAM)
        return await self._calls[stream]

    async def receive(self) -> None:
        """Completes calls until it is canceled."""
        unread: dict[int, bytes] = {}
        last: dict[int, bytes] = {}
        while True:
            head = await self._reader.readexactly(9)
            kind, flags, stream = head[3], head[4], int.from_bytes(head[5:])
            payload = await self._reader.readexactly(int.from_bytes(head[:3]))
            ends = kind == RESET or (kind == HEADERS and flags & END_STREAM)
            if kind == GO_AWAY or (ends and stream == MULTIPLEXED_STREAM):
                raise RuntimeError(f"the server closed a gRPC connection or its multiplexed stream: {payload!r}")
            if kind == DATA:
                data = unread.get(stream, b"") + payload
                while len(data) >= (end := 5 + int.from_bytes(data[1:5])):
                    last[stream], data = data[5:end], data[end:]
                    if stream == MULTIPLEXED_STREAM:
                        response = decode(last[stream])
                        self._calls.pop(response[1]).set_result(response)
                unread[stream] = data
            elif ends and stream in self._calls:
                self._calls.pop(stream).set_result(decode(last.pop(stream, b"")))
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self._frame(kind, ACK, 0, payload if kind == PING else b"")

    def _open(self, stream: int, method: str) -> None:
        headers = {":method": "POST", ":path": f"/phoenixmldb.v1.{method}", **self._headers}
        headers |= {"content-type": "application/grpc", "te": "trailers", "grpc-timeout": "120S"}
        literals = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items())
        self._frame(HEADERS, END_HEADERS, stream, literals.encode("ascii"))

    def _send(self, stream: int, message: bytes, flags: int) -> None:
        data = len(message).to_bytes(5) + message
        for at in range(0, len(data), FRAME_BYTES):
            self._frame(DATA, flags if at + FRAME_BYTES >= len(data) else 0, stream, data[at : at + FRAME_BYTES])

    def _frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        # Concurrent calls share a write, so that the server sees the batches that a fast client produces.
        if not self._output:
            asyncio.get_running_loop().call_soon(self._flush)
        self._output.append(len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload)

    def _flush(self) -> None:
        self._writer.write(b"".join(self._output))
        self._output.clear()
