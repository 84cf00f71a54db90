"""Operations on single documents, and transactions. The field numbers are those of proto/public."""

import json
import uuid

from data import RANDOM, logbook, shipment, vessel
from load import Client
from wire import Message, decode, encode

PUT, GET, EXISTS, DELETE, BEGIN, TRANSACTION_GET, TRANSACTION_PUT, COMMIT = 1, 2, 3, 4, 5, 6, 7, 9
STRONG, STALE = 1, 2
LIVE = "/v1/containers/live"
# Generated in advance, which leaves the CPU to the servers.
CONTENTS = [make(n).encode() for make, count in ((shipment, 850), (vessel, 120), (logbook, 30)) for n in range(count)]
# The name and shard of each document that `put` has created. None of them is ever deleted.
_stored: list[tuple[str, int]] = []


def _new_name() -> str:
    return f"{RANDOM.randrange(20)}/{RANDOM.getrandbits(48):x}"


async def put(client: Client) -> None:
    name, shard = RANDOM.choice(_stored) if len(_stored) > 200 and RANDOM.random() < 0.7 else (_new_name(), -1)
    response = await client.rpc(PUT, {1: "live", 2: name, 3: RANDOM.choice(CONTENTS), 6: client.write_id()}, shard)
    if shard < 0:
        _stored.append((name, decode(response[1]).get(9, 0)))


async def get(client: Client) -> None:
    name, shard = RANDOM.choice(_stored)
    await client.rpc(GET, {1: "live", 2: name, 3: STRONG}, shard)


async def other_calls(client: Client) -> None:
    document: Message = {1: "live", 2: _new_name()}
    write: Message = {**document, 3: RANDOM.choice(CONTENTS), 6: client.write_id()}
    for name, method, request in (("PutDocument", PUT, write), ("GetDocument", GET, document)):
        if not await client.channel.call(f"DocumentService/{name}", encode(request)):
            # Only a multiplexed call tells this client the reason for a failure.
            await client.rpc(method, request)
    await client.rpc(EXISTS, {**document, 3: STALE})
    await client.rpc(DELETE, {**document, 5: client.write_id()})


async def transaction(client: Client) -> None:
    begun = await client.rpc(BEGIN, {1: RANDOM.choice([1, 1, 2])})
    identifier = decode(begun[1])[2]
    for name, _ in RANDOM.choices(_stored, k=RANDOM.choice([1, 1, 2, 2, 4])):
        document: Message = {1: identifier, 2: "live", 3: name}
        await client.rpc(TRANSACTION_GET, document)
        await client.rpc(TRANSACTION_PUT, {**document, 4: RANDOM.choice(CONTENTS), 7: client.write_id()})
    await client.rpc(COMMIT, {1: identifier})


async def http_write(client: Client) -> None:
    path = f"{LIVE}/documents/{_new_name()}"
    headers = RANDOM.choice([{}, {}, {"phoenixml_metadata": '{"desk": "north"}'}, {"content_type": "image/png"}])
    await client.http("PUT", path, RANDOM.choice(CONTENTS), idempotency_key=uuid.uuid4().hex, **headers)
    if headers:
        await client.http(RANDOM.choice(["GET", "DELETE"]), path)


async def http_read(client: Client) -> None:
    encoding = "gzip" if RANDOM.random() < 0.1 else "identity"
    await client.http("GET", f"{LIVE}/documents/{RANDOM.choice(_stored)[0]}", accept_encoding=encoding)


async def http_transaction(client: Client) -> None:
    names = [_new_name() for _ in range(RANDOM.randint(1, 4))]
    puts = [{"op": "put", "container": "live", "name": name, "content": vessel(1)} for name in names]
    await client.http("POST", "/v1/batch", {"operations": puts})
    identifier = json.loads(await client.http("POST", "/v1/transactions"))["id"]
    path = f"{LIVE}/documents/{names[0]}?transaction={identifier}"
    await client.http("PATCH", path, {"tons": 5}, content_type="application/merge-patch+json")
    await client.http("POST", f"/v1/transactions/{identifier}/commit")


async def browse(client: Client) -> None:
    listings = [f"documents?prefix={RANDOM.randrange(20)}/&limit=100", "documents?delimiter=/"]
    for path in (*listings, f"history/{RANDOM.choice(_stored)[0]}"):
        await client.http("GET", f"{LIVE}/{path}")
    await client.http("GET", RANDOM.choice(["/metrics", "/ready", "/v1/cluster"]))
