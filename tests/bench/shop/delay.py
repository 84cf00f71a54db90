"""A relay on loopback that adds a fixed round-trip time."""

import asyncio
import contextlib
import multiprocessing
from collections.abc import Iterator

from harness import free_ports

CHUNK_BYTES = 1 << 18


async def _forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay_s: float) -> None:
    loop = asyncio.get_running_loop()
    with contextlib.suppress(OSError):
        while chunk := await reader.read(CHUNK_BYTES):
            loop.call_later(delay_s, writer.write, chunk)
    loop.call_later(delay_s, writer.close)


def _serve(port: int, target: int, delay_s: float) -> None:
    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        back, out = await asyncio.open_connection("127.0.0.1", target)
        await asyncio.gather(_forward(reader, out, delay_s), _forward(back, writer, delay_s))

    async def listen() -> None:
        await (await asyncio.start_server(connect, "127.0.0.1", port)).serve_forever()

    asyncio.run(listen())


@contextlib.contextmanager
def distant(target: int, round_trip_ms: int) -> Iterator[int]:
    """Yields a port that leads to the port `target`."""
    (port,) = free_ports(1)
    process = multiprocessing.get_context("spawn").Process(target=_serve, args=(port, target, round_trip_ms / 2000))
    process.start()
    try:
        yield port
    finally:
        process.kill()
        process.join()
